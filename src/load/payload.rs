//! Record values of exactly the planned size, with an identity for the audit.
//!
//! Layout (little endian). A field is present only if it fits completely:
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | magic `KCv2` |
//! | 4..8 | index of the producer in its group |
//! | 8..16 | sequence number of the record, from 0, over all topics of the producer |
//! | 16..20 | hash of the group's name |
//! | 20..28 | due time in microseconds since the start of `steady` (signed) |
//! | 28..32 | CRC-32C of all other bytes of the value |
//! | 32.. | filler |
//!
//! A value of at least [`FULL_HEADER`] bytes has every field. [`IDENTITY`] bytes identify the group, producer and record, 16 bytes the
//! producer and record, and 8 bytes the producer. A value below 4 bytes is only filler. The filler is pseudo-random and differs between
//! records, so it does not compress, unless the plan asks for zeros at its end.

use crate::ids::ProducerIndex;
use crate::kafka::wire::log::RecordEntry;
use crate::kafka::wire::step_marker::{STEP_HEADER, StepMarker};
use crate::load::id;
use crate::load::seed::group_hash;

/// Shortest value that holds the whole header.
pub const FULL_HEADER: usize = 32;

/// Shortest value that identifies the group, the producer and the record.
pub const IDENTITY: usize = GROUP_END;

const MAGIC: [u8; 4] = *b"KCv2";
const PRODUCER_END: usize = 8;
const SEQUENCE_END: usize = 16;
const GROUP_END: usize = 20;
const DUE_END: usize = 28;
const CHECKSUM_BYTES: usize = FULL_HEADER - DUE_END;

/// Generates the values of one producer, reusing one buffer.
#[derive(Clone, Debug)]
pub struct Payload {
    producer: ProducerIndex,
    group_hash: u32,
    filler_seed: u64,
    size_bytes: usize,
    /// The share of the filler that is random. The rest is zeros.
    random_share: f64,
    /// The value starts at [`CHECKSUM_BYTES`], so that the checksum is computed over aligned words.
    buffer: Vec<u8>,
}

impl Payload {
    /// Values of `size_bytes` for a producer of a group.
    #[must_use]
    pub fn new(size_bytes: usize, group: &str, producer: ProducerIndex, filler_seed: u64) -> Self {
        let buffer = vec![0; CHECKSUM_BYTES + size_bytes];
        Self { producer, group_hash: group_hash(group), filler_seed, size_bytes, random_share: 1.0, buffer }
    }

    /// Values of any size up to `max_size_bytes`, of whose filler only a share is random.
    pub(crate) fn varied(mut self, max_size_bytes: Option<usize>, random_share: f64) -> Self {
        self.buffer.resize(CHECKSUM_BYTES + max_size_bytes.unwrap_or(0).max(self.size_bytes), 0);
        Self { random_share, ..self }
    }

    pub(crate) fn size_bytes_max(&self) -> usize {
        self.buffer.len() - CHECKSUM_BYTES
    }

    /// The value of the record with this sequence number, due at `due_us` (since the start of `steady`).
    pub fn write(&mut self, sequence: u64, due_us: i64) -> &[u8] {
        let state = self.filler_seed ^ sequence.wrapping_mul(GOLDEN);
        let sizes = (self.buffer.len() - CHECKSUM_BYTES - self.size_bytes + 1) as u64;
        let size_bytes = self.size_bytes + if sizes > 1 { (mix(state) % sizes) as usize } else { 0 };
        let value = &mut self.buffer[CHECKSUM_BYTES..CHECKSUM_BYTES + size_bytes];
        let put_header = |bytes: &mut [u8]| {
            put(bytes, 0, MAGIC);
            put(bytes, MAGIC.len(), self.producer.0.to_le_bytes());
            put(bytes, PRODUCER_END, sequence.to_le_bytes());
            put(bytes, SEQUENCE_END, self.group_hash.to_le_bytes());
            put(bytes, GROUP_END, due_us.to_le_bytes());
        };
        let header_end = header_end(value.len());
        let mut filler = &mut value[header_end..];
        if self.random_share < 1.0 {
            let (random, zeros) = filler.split_at_mut((filler.len() as f64 * self.random_share).round() as usize);
            zeros.fill(0);
            filler = random;
        }
        fill(filler, state);
        if header_end < FULL_HEADER {
            put_header(value);
            return value;
        }
        // One pass is twice as fast as two, so the header is first put next to the filler.
        put_header(&mut value[CHECKSUM_BYTES..FULL_HEADER]);
        let checksum = crc_fast::crc32_iscsi(&value[CHECKSUM_BYTES..]);
        put_header(&mut value[..FULL_HEADER]);
        put(value, DUE_END, checksum.to_le_bytes());
        value
    }
}

/// Writes a field if it fits completely. `copy_from_slice` would be a call without link-time optimisation.
#[inline]
fn put<const BYTES: usize>(bytes: &mut [u8], at: usize, field: [u8; BYTES]) {
    if let Some(room) = bytes.get_mut(at..).and_then(<[u8]>::first_chunk_mut) {
        *room = field;
    }
}

/// The end of the last field that fits completely into `length` bytes.
#[inline]
fn header_end(length: usize) -> usize {
    [FULL_HEADER, DUE_END, GROUP_END, SEQUENCE_END, PRODUCER_END, MAGIC.len()].into_iter().find(|end| *end <= length).unwrap_or(0)
}

/// The checksum of a value with a full header, excluding the checksum field.
fn checksum(value: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&value[..DUE_END]), &value[FULL_HEADER..])
}

pub(super) const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// The output function of SplitMix64.
#[inline]
pub(super) fn mix(mut word: u64) -> u64 {
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// Fills `bytes` with SplitMix64 output, at about 1 ns per eight bytes.
#[inline]
fn fill(bytes: &mut [u8], mut state: u64) {
    let mut next = || {
        state = state.wrapping_add(GOLDEN);
        mix(state)
    };
    let (words, rest) = bytes.as_chunks_mut::<8>();
    for word in words {
        *word = next().to_le_bytes();
        // This prevents vectorisation, which is slower: SSE2 has no 64-bit multiplication.
        std::hint::black_box(());
    }
    let mut last = next();
    for byte in rest {
        *byte = last as u8;
        last >>= 8;
    }
}

/// The identity in a record's value. Fields that do not fit in the value are `None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Index of the producer in its group.
    pub producer: ProducerIndex,
    /// Sequence number of the record.
    pub sequence: Option<u64>,
    /// Hash of the group's name, as in [`group_hash`].
    pub group_hash: Option<u32>,
    /// Due time in microseconds since the start of `steady`.
    pub due_us: Option<i64>,
    /// Whether the checksum matches.
    pub is_intact: Option<bool>,
}

/// Parses a value. Returns `None` if `chaos` did not generate it, or if it is too short to identify the producer.
#[must_use]
pub fn parse(value: &[u8]) -> Option<Identity> {
    let (magic, rest) = value.split_first_chunk::<4>()?;
    if *magic != MAGIC {
        return None;
    }
    let (producer, rest) = rest.split_first_chunk::<4>()?;
    let sequence = rest.split_first_chunk::<8>();
    let group = sequence.and_then(|(_, rest)| rest.split_first_chunk::<4>());
    let due = group.and_then(|(_, rest)| rest.split_first_chunk::<8>());
    let sum = due.and_then(|(_, rest)| rest.first_chunk::<4>());
    Some(Identity {
        producer: ProducerIndex(u32::from_le_bytes(*producer)),
        sequence: sequence.map(|(bytes, _)| u64::from_le_bytes(*bytes)),
        group_hash: group.map(|(bytes, _)| u32::from_le_bytes(*bytes)),
        due_us: due.map(|(bytes, _)| i64::from_le_bytes(*bytes)),
        is_intact: sum.map(|bytes| u32::from_le_bytes(*bytes) == checksum(value)),
    })
}

/// The identity in a record's ID header or else in its value. A record that a step has written has none.
pub(crate) fn identity(entry: &RecordEntry<'_>) -> Option<Identity> {
    if StepMarker::of(entry.headers).is_some() {
        return None;
    }
    entry.headers.get(id::ID_HEADER).map_or_else(|| parse(entry.value()), |header| id::identity(header, entry.value()))
}

/// The scheduled send time alone. The checksum of the record's batch has shown that the record is intact.
#[inline]
pub(crate) fn due_us_of(entry: &RecordEntry<'_>) -> Option<i64> {
    if entry.headers.is_empty() { due_us_in(entry.value()) } else { due_us(entry.value(), entry.headers.iter()) }
}

pub(crate) fn due_us<'a>(value: &[u8], headers: impl Iterator<Item = (impl AsRef<[u8]>, Option<&'a [u8]>)>) -> Option<i64> {
    let mut id = None;
    for (name, value) in headers {
        if name.as_ref() == id::ID_HEADER.as_bytes() {
            id = value;
        } else if name.as_ref() == STEP_HEADER.as_bytes() {
            return None;
        }
    }
    id.map_or_else(|| due_us_in(value), id::due_us)
}

#[inline]
fn due_us_in(value: &[u8]) -> Option<i64> {
    let header = value.first_chunk::<DUE_END>().filter(|header| header.first_chunk() == Some(&MAGIC))?;
    header.last_chunk().copied().map(i64::from_le_bytes)
}

/// Distinguishes records that had the same offset at different times.
pub(crate) fn fingerprint(value: &[u8]) -> u32 {
    crc32c::crc32c(if value.starts_with(&MAGIC) { &value[..value.len().min(DUE_END)] } else { value })
}

/// A consumer group's copy of a record keeps the value. Its key is this prefix followed by `GROUP/TOPIC/PARTITION/OFFSET`.
pub(crate) const COPY_KEY_PREFIX: &str = "chaos-copy/";

/// `GROUP/TOPIC/PARTITION` and the offset, if the key is that of a copy.
pub(crate) fn source_of_copy(key: &[u8]) -> Option<(&str, u64)> {
    let (source, offset) = str::from_utf8(key.strip_prefix(COPY_KEY_PREFIX.as_bytes())?).ok()?.rsplit_once('/')?;
    Some((source, offset.parse().ok()?))
}

#[cfg(test)]
mod tests {
    #[test]
    fn sizes_cover_their_range_evenly_and_every_value_is_intact() {
        let mut payload = Payload::new(40, "g", ProducerIndex(0), 9).varied(Some(43), 0.5);
        let mut counts = [0_u32; 4];
        for sequence in 0..4_000 {
            let value = payload.write(sequence, 0);
            assert_eq!((parse(value).unwrap().is_intact, &value[38..40]), (Some(true), &[0, 0][..]));
            counts[value.len() - 40] += 1;
        }
        // Four standard deviations of a binomial count.
        assert!(counts.iter().all(|count| count.abs_diff(1_000) < 110), "{counts:?}");
    }

    use super::*;

    #[test]
    fn a_value_holds_every_header_field_that_fits() {
        let group = Some(group_hash("steady"));
        for (size, sequence, group_hash, due_us, is_intact) in [
            (8, None, None, None, None),
            (15, None, None, None, None),
            (16, Some(77), None, None, None),
            (IDENTITY, Some(77), group, None, None),
            (27, Some(77), group, None, None),
            (28, Some(77), group, Some(-5), None),
            (31, Some(77), group, Some(-5), None),
            (FULL_HEADER, Some(77), group, Some(-5), Some(true)),
            (1_000, Some(77), group, Some(-5), Some(true)),
        ] {
            let mut payload = Payload::new(size, "steady", ProducerIndex(3), 1);
            let value = payload.write(77, -5);
            assert_eq!(value.len(), size);
            let identity = Identity { producer: ProducerIndex(3), sequence, group_hash, due_us, is_intact };
            assert_eq!(parse(value), Some(identity), "{size} bytes");
        }
    }

    #[test]
    fn any_bit_that_differs_breaks_the_checksum() {
        let good = Payload::new(45, "steady", ProducerIndex(3), 1).write(77, -5).to_vec();
        // Skip the magic, without which the value is not recognised at all.
        for bit in MAGIC.len() * 8..good.len() * 8 {
            let mut value = good.clone();
            value[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse(&value).unwrap().is_intact, Some(false), "bit {bit}");
        }
    }

    #[test]
    fn short_and_foreign_values_have_no_identity() {
        for size in 0..8 {
            assert_eq!(parse(Payload::new(size, "steady", ProducerIndex(3), 1).write(0, 0)), None);
        }
        assert_eq!(parse(b"another program's record of some size"), None);
    }

    #[test]
    fn filler_differs_between_records_and_is_not_constant() {
        let mut payload = Payload::new(100, "steady", ProducerIndex(0), 9);
        let (first, second) = (payload.write(0, 0).to_vec(), payload.write(1, 0).to_vec());
        assert_ne!(first[FULL_HEADER..], second[FULL_HEADER..]);
        assert!(first[FULL_HEADER..].iter().filter(|byte| **byte == 0).count() < 8);
        assert_eq!(first, payload.write(0, 0));
    }
}
