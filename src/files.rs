//! Reads and replaces whole files.

use std::io::{self, Read};

/// Reads to the end. A pipe or a device has no size, so the limit applies to what is read.
pub fn read_up_to(reader: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        let limit = if bytes_max.is_multiple_of(1 << 20) { format!("{} MiB", bytes_max >> 20) } else { format!("{bytes_max} bytes") };
        return Err(io::Error::other(format!("it exceeds the limit of {limit}")));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_may_reach_its_limit_but_not_exceed_it() {
        assert_eq!(read_up_to(&b"abc"[..], 3).unwrap(), b"abc");
        assert_eq!(read_up_to(&b"abcd"[..], 3).unwrap_err().to_string(), "it exceeds the limit of 3 bytes");
        assert_eq!(read_up_to(io::repeat(0), 1 << 20).unwrap_err().to_string(), "it exceeds the limit of 1 MiB");
    }
}
