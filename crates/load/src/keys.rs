//! Generates record keys.

use std::num::NonZeroU32;

/// Cycles through the keys `key-0` to `key-<count - 1>`, so each occurs once in any `count`
/// consecutive records that a producer sends to a topic. With enough keys, all partitions are used
/// evenly. The producers of a group start at different keys.
#[derive(Clone, Debug)]
pub struct Keys {
    count: NonZeroU32,
    first: u32,
    hot_ratio: f64,
    /// The next position in the cycle, and its key's number. They save a division for each record.
    next: (u64, u32),
    text: [u8; 16],
}

const PREFIX: [u8; 4] = *b"key-";

impl Keys {
    /// Keys for one producer. `producer_seed` selects the first.
    pub fn new(count: NonZeroU32, producer_seed: u64) -> Self {
        let first = u32::try_from(producer_seed % u64::from(count.get())).unwrap_or(0);
        Self {
            count,
            first,
            hot_ratio: 0.0,
            next: (0, first),
            text: [0; 16],
        }
    }

    /// This share of the records gets `key-0`, evenly spaced. The others go on cycling.
    pub fn with_hot_key(self, hot_ratio: f64) -> Self {
        Self { hot_ratio, ..self }
    }

    /// The key of the `round`-th record that the producer sends to a topic.
    #[inline]
    pub fn key(&mut self, round: u64) -> &[u8] {
        let mut number = if self.hot_ratio == 0.0 {
            self.number_at(round)
        } else {
            self.number_with_hot_key(round)
        };
        // The text is built in registers. Reading bytes that were just stored one by one would
        // stall the CPU.
        let mut digits = 0_u128;
        let mut length = PREFIX.len();
        loop {
            digits = digits << 8 | u128::from(b'0' + (number % 10) as u8);
            length += 1;
            number /= 10;
            if number == 0 {
                break;
            }
        }
        self.text = (digits << 32 | u128::from(u32::from_le_bytes(PREFIX))).to_le_bytes();
        &self.text[..length]
    }

    fn number_with_hot_key(&mut self, round: u64) -> u32 {
        let [before, after] =
            [round, round.saturating_add(1)].map(|round| (round as f64 * self.hot_ratio) as u64);
        if after > before {
            0
        } else {
            self.number_at(round.saturating_sub(before))
        }
    }

    #[inline]
    fn number_at(&mut self, position: u64) -> u32 {
        let count = u64::from(self.count.get());
        let number = if position == self.next.0 {
            self.next.1
        } else {
            ((u64::from(self.first) + position % count) % count) as u32
        };
        if let Some(next) = position.checked_add(1) {
            self.next = (
                next,
                if number + 1 == self.count.get() {
                    0
                } else {
                    number + 1
                },
            );
        }
        number
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_hot_key_has_its_share_and_the_other_records_use_every_key() {
        let mut keys = Keys::new(NonZeroU32::new(10).unwrap(), 3).with_hot_key(0.5);
        let all: Vec<Vec<u8>> = (0..200).map(|round| keys.key(round).to_vec()).collect();
        let count = |key: &[u8]| all.iter().filter(|candidate| *candidate == key).count();
        assert_eq!(
            [count(b"key-0"), count(b"key-1"), count(b"key-2")],
            [110, 10, 10]
        );
    }

    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_key_comes_once_per_round() {
        let mut keys = Keys::new(NonZeroU32::new(12).unwrap(), 7);
        assert_eq!(keys.key(0), b"key-7");
        assert_eq!(keys.key(4), b"key-11");
        assert_eq!(keys.key(5), b"key-0");
        let seen: BTreeSet<Vec<u8>> = (100..112).map(|round| keys.key(round).to_vec()).collect();
        assert_eq!(seen.len(), 12);
        assert_eq!(keys.key(12 * 1_000_000_007), b"key-7");
    }
}
