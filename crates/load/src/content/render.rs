//! Fills the placeholders of a template. Pure.

use std::io::Write as _;

use crate::id::{ID_BYTES, uuid_text};
use crate::payload::{GOLDEN, mix};
use chaos_model::template::{Piece, Template};

pub(super) struct Placeholders<'a> {
    pub(super) id: &'a [u8; ID_BYTES],
    pub(super) counter: u64,
    pub(super) unix_ms: i64,
    /// The state of SplitMix64.
    pub(super) random: u64,
}

impl Placeholders<'_> {
    #[inline]
    fn draw(&mut self) -> u64 {
        self.random = self.random.wrapping_add(GOLDEN);
        mix(self.random)
    }

    /// From 0 to `count - 1`.
    #[inline]
    fn below(&mut self, count: u128) -> u64 {
        ((u128::from(self.draw()) * count) >> 64) as u64
    }

    /// Replaces the content of `out`.
    #[inline]
    pub(super) fn render(&mut self, template: &Template, key: &[u8], out: &mut Vec<u8>) {
        out.clear();
        for piece in &template.0 {
            match piece {
                Piece::Text(text) => out.extend_from_slice(text.as_bytes()),
                Piece::Id => out.extend_from_slice(self.id),
                Piece::Counter => put_number(out, self.counter.cast_signed(), 0),
                Piece::Key => out.extend_from_slice(key),
                Piece::Uuid => {
                    // Changing the first digit ensures that it never looks like a record ID.
                    let high = self.draw() & !0xf000 | 0x4000;
                    let high = if high >> 48 == 0x9092 {
                        high ^ 1 << 60
                    } else {
                        high
                    };
                    out.extend_from_slice(&uuid_text(high, self.draw() >> 2 | 2 << 62));
                }
                Piece::Timestamp => put_number(out, self.unix_ms, 0),
                // Writing to a vector cannot fail.
                Piece::IsoTimestamp => {
                    _ = write!(
                        out,
                        "{:.3}",
                        jiff::Timestamp::from_millisecond(self.unix_ms).unwrap_or_default()
                    );
                }
                Piece::Number {
                    low,
                    high,
                    decimals,
                } => {
                    put_number(
                        out,
                        low.wrapping_add_unsigned(self.below(u128::from(high.abs_diff(*low)) + 1)),
                        *decimals,
                    );
                }
                Piece::Choice(choices) => out.extend_from_slice(
                    choices[self.below(choices.len() as u128) as usize].as_bytes(),
                ),
            }
        }
    }
}

/// `number` is in units of the last decimal place.
#[inline]
fn put_number(out: &mut Vec<u8>, number: i64, decimals: usize) {
    let mut buffer = itoa::Buffer::new();
    if decimals == 0 {
        return out.extend_from_slice(buffer.format(number).as_bytes());
    }
    let digits = buffer.format(number.unsigned_abs()).as_bytes();
    if number < 0 {
        out.push(b'-');
    }
    out.resize(
        out.len() + (decimals + 1).saturating_sub(digits.len()),
        b'0',
    );
    out.extend_from_slice(digits);
    out.insert(out.len() - decimals, b'.');
}
