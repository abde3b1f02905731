//! gzip for callers that compress many small inputs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;

use flate2::{Compress, Compression, FlushCompress, Status};

/// The standard window of 32 KiB.
const WINDOW_BITS: u8 = 15;

thread_local! {
    /// One per level. A compressor is a large aligned allocation, and making one for each input
    /// fragments glibc's heap by tens of MB.
    static COMPRESSORS: RefCell<BTreeMap<u32, Compress>> = const { RefCell::new(BTreeMap::new()) };
}

/// Appends `plain` to `target` as one complete gzip member.
pub fn append_member(plain: &[u8], level: u32, target: &mut Vec<u8>) -> io::Result<()> {
    COMPRESSORS.with_borrow_mut(|compressors| {
        let compressor = compressors
            .entry(level)
            .or_insert_with(|| Compress::new_gzip(Compression::new(level), WINDOW_BITS));
        compressor.reset();
        loop {
            target.reserve(plain.len() / 4 + 64);
            let rest = &plain[compressor.total_in() as usize..];
            if compressor.compress_vec(rest, target, FlushCompress::Finish)? == Status::StreamEnd {
                return Ok(());
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_does_not_depend_on_earlier_ones() {
        let long = (0..50_000_u64)
            .map(|number| number.pow(3).to_string())
            .collect::<String>();
        for plain in [&long, "", "a", &long] {
            for level in 0..=9 {
                let mut member = Vec::new();
                append_member(plain.as_bytes(), level, &mut member).unwrap();
                assert_eq!(
                    io::read_to_string(flate2::read::GzDecoder::new(&member[..])).unwrap(),
                    plain,
                    "level {level}"
                );
                // Level 0 only stores its input.
                assert_eq!(
                    member.len() < plain.len(),
                    level > 0 && plain == long,
                    "level {level}"
                );
            }
        }
    }
}
