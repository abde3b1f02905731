//! The IDs that `chaos` generates, and the header that carries one.
//!
//! An ID has the form of a UUID, so that it fits fields of that type:
//! `9092GGGG-GGGG-4KKK-8PPP-PPSSSSSSSSSS`. G is the hash of the group's name, K the low bits of the
//! seed, P the producer and S the record's sequence number. The header is `ID.DUE.CRC`: the
//! scheduled send time in microseconds as 48 bits, and the CRC-32C of the value followed by what
//! precedes the checksum, both in hexadecimal.

use super::payload::Identity;
use chaos_common::ids::ProducerIndex;

pub const ID_HEADER: &str = "chaos-id";

pub(crate) const ID_BYTES: usize = 36;
const DUE_END: usize = ID_BYTES + 13;
const HEADER_BYTES: usize = DUE_END + 9;

/// It has no letters, so a search finds IDs in either case.
const PREFIX: &[u8; 4] = b"9092";
const SEED_MASK: u64 = 0xfff;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, derive_more::Display)]
#[display("{}", String::from_utf8_lossy(&self.text()))]
pub struct RecordId {
    pub author: ProducerKey,
    pub sequence: u64,
}

/// Identifies a producer by its group, plan seed and index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProducerKey {
    pub(crate) group_hash: u32,
    seed: u16,
    producer: u32,
}

impl ProducerKey {
    pub fn new(group_hash: u32, seed: u64, producer: ProducerIndex) -> Self {
        Self {
            group_hash,
            seed: (seed & SEED_MASK) as u16,
            producer: producer.0,
        }
    }

    pub fn has_seed(self, seed: u64) -> bool {
        u64::from(self.seed) == seed & SEED_MASK
    }
}

impl RecordId {
    #[inline]
    pub(crate) fn text(self) -> [u8; ID_BYTES] {
        let ProducerKey {
            group_hash,
            seed,
            producer,
        } = self.author;
        let high = 0x9092 << 48 | u64::from(group_hash) << 16 | 0x4000 | u64::from(seed);
        uuid_text(
            high,
            8 << 60 | u64::from(producer & 0xf_ffff) << 40 | self.sequence & 0xff_ffff_ffff,
        )
    }

    /// The ID at the start of these bytes.
    fn at(bytes: &[u8]) -> Option<Self> {
        let text = bytes
            .first_chunk::<ID_BYTES>()
            .filter(|text| text.starts_with(PREFIX) && text[14] == b'4' && text[19] == b'8')?;
        let (high, low) = uuid::Uuid::try_parse_ascii(text).ok()?.as_u64_pair();
        let author = ProducerKey {
            group_hash: (high >> 16) as u32,
            seed: (high & SEED_MASK) as u16,
            producer: (low >> 40) as u32 & 0xf_ffff,
        };
        Some(Self {
            author,
            sequence: low & 0xff_ffff_ffff,
        })
    }

    /// Every ID in these bytes.
    pub fn all_in(bytes: &[u8]) -> impl Iterator<Item = Self> {
        // The first hyphen is rarer than the first digit.
        let starts = memchr::memchr_iter(b'-', bytes).filter_map(|hyphen| hyphen.checked_sub(8));
        starts.filter_map(|start| Self::at(&bytes[start..]))
    }

    /// The ID of a default binary value, which does not hold the seed.
    pub fn of(identity: Identity, seed: u64) -> Option<Self> {
        Some(Self {
            author: ProducerKey::new(identity.group_hash?, seed, identity.producer),
            sequence: identity.sequence?,
        })
    }
}

#[inline]
pub(super) fn uuid_text(high: u64, low: u64) -> [u8; ID_BYTES] {
    let mut text = [0; ID_BYTES];
    uuid::Uuid::from_u64_pair(high, low)
        .hyphenated()
        .encode_lower(&mut text);
    text
}

#[inline]
fn put_hex(digits: &mut [u8], mut value: u64) {
    for digit in digits.iter_mut().rev() {
        *digit = b"0123456789abcdef"[value as usize & 0xf];
        value >>= 4;
    }
}

/// The value of [`ID_HEADER`], from the CRC-32C of the record's value.
#[inline]
pub(super) fn header(id: &[u8; ID_BYTES], due_us: i64, value_crc: u32) -> [u8; HEADER_BYTES] {
    let mut header = [b'.'; HEADER_BYTES];
    header[..ID_BYTES].copy_from_slice(id);
    put_hex(&mut header[ID_BYTES + 1..DUE_END], due_us.cast_unsigned());
    let checksum = checksum(&header, value_crc);
    put_hex(&mut header[DUE_END + 1..], checksum.into());
    header
}

#[inline]
fn checksum(header: &[u8; HEADER_BYTES], value_crc: u32) -> u32 {
    crc32c::crc32c_append(value_crc, &header[..DUE_END])
}

/// Of up to 16 digits.
#[inline]
fn hex(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0, |value, digit| {
        Some(value << 4 | u64::from(char::from(*digit).to_digit(16)?))
    })
}

pub(super) fn due_us(header: &[u8]) -> Option<i64> {
    Some((hex(header.get(ID_BYTES + 1..DUE_END)?)? << 16).cast_signed() >> 16)
}

pub(super) fn identity(header: &[u8], value: &[u8]) -> Option<Identity> {
    let header: &[u8; HEADER_BYTES] = header.try_into().ok()?;
    let RecordId { author, sequence } = RecordId::at(header)?;
    Some(Identity {
        producer: ProducerIndex(author.producer),
        sequence: Some(sequence),
        group_hash: Some(author.group_hash),
        due_us: due_us(header),
        is_intact: Some(
            hex(&header[DUE_END + 1..]) == Some(checksum(header, crc32c::crc32c(value)).into()),
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "9092dead-beef-4007-8000-030000000100";

    fn id() -> RecordId {
        RecordId {
            author: ProducerKey::new(0xdead_beef, 7, ProducerIndex(3)),
            sequence: 256,
        }
    }

    #[test]
    fn an_id_is_found_anywhere_and_in_either_case() {
        assert_eq!(id().to_string(), TEXT);
        let text = format!(
            "-{TEXT}\u{0}invoice-9092{} 90920000-0000-1000-8000-000000000000 {}",
            TEXT.to_uppercase(),
            &TEXT[..35]
        );
        assert_eq!(
            Vec::from_iter(RecordId::all_in(text.as_bytes())),
            [id(), id()]
        );
    }

    /// The Java driver's tests have the same header.
    #[test]
    fn the_header_holds_the_identity_and_detects_another_value() {
        let header = header(&id().text(), -5, crc32c::crc32c(b"value"));
        assert_eq!(
            str::from_utf8(&header).unwrap(),
            format!("{TEXT}.fffffffffffb.fbe8e78d")
        );
        let expected = |is_intact| Identity {
            producer: ProducerIndex(3),
            sequence: Some(256),
            group_hash: Some(0xdead_beef),
            due_us: Some(-5),
            is_intact,
        };
        assert_eq!(
            [identity(&header, b"value"), identity(&header, b"other")],
            [Some(expected(Some(true))), Some(expected(Some(false)))]
        );
    }
}
