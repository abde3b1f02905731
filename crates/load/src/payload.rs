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
//! A value of at least [`FULL_HEADER`] bytes has every field. [`IDENTITY`] bytes identify the
//! group, producer and record, 16 bytes the producer and record, and 8 bytes the producer. A value
//! below 4 bytes is only filler. The filler is pseudo-random and differs between records, so it
//! does not compress, unless the plan asks for zeros at its end.

use crate::id;
use crate::seed::group_hash;
use chaos_common::ids::ProducerIndex;
use chaos_kafka::wire::log::RecordEntry;
use chaos_kafka::wire::step_marker::{STEP_HEADER, StepMarker};

/// Shortest value that holds the whole header.
pub(crate) const FULL_HEADER: usize = 32;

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
    size_bytes_max: usize,
    /// The value starts at [`CHECKSUM_BYTES`], so that the checksum is computed over aligned words.
    buffer: Vec<u8>,
}

impl Payload {
    /// Values of `size_bytes` for a producer of a group.
    #[must_use]
    pub fn new(size_bytes: usize, group: &str, producer: ProducerIndex, filler_seed: u64) -> Self {
        let group_hash = group_hash(group);
        let buffer = buffer_for(size_bytes);
        Self {
            producer,
            group_hash,
            filler_seed,
            size_bytes,
            random_share: 1.0,
            size_bytes_max: size_bytes,
            buffer,
        }
    }

    /// Values of any size up to `max_size_bytes`, of whose filler only a share is random.
    pub fn varied(self, max_size_bytes: Option<usize>, random_share: f64) -> Self {
        match max_size_bytes.filter(|max| *max > self.size_bytes) {
            Some(size_bytes_max) => Self {
                random_share,
                size_bytes_max,
                buffer: buffer_for(size_bytes_max),
                ..self
            },
            None => Self {
                random_share,
                ..self
            },
        }
    }

    pub fn size_bytes_max(&self) -> usize {
        self.size_bytes_max
    }

    /// The value of the record with this sequence number, due at `due_us` (since the start of
    /// `steady`).
    pub fn write(&mut self, sequence: u64, due_us: i64) -> &[u8] {
        let state = self.filler_seed ^ sequence.wrapping_mul(GOLDEN);
        let sizes = (self.size_bytes_max - self.size_bytes + 1) as u64;
        let size_bytes = self.size_bytes
            + if sizes > 1 {
                (mix(state) % sizes) as usize
            } else {
                0
            };
        let header_end = header_end(size_bytes);
        let filler_bytes = size_bytes - header_end;
        let random_bytes = if self.random_share < 1.0 {
            (filler_bytes as f64 * self.random_share).round() as usize
        } else {
            filler_bytes
        };
        let due_us = due_us.cast_unsigned();
        let magic = u64::from(u32::from_le_bytes(MAGIC));
        let header = [
            magic | u64::from(self.producer.0) << 32,
            sequence,
            u64::from(self.group_hash) | due_us << 32,
        ];

        // The header is first put next to the filler, so that the checksum takes one pass. Writing
        // the same words that it reads saves the processor from waiting for each store.
        let value = &mut self.buffer[CHECKSUM_BYTES..];
        let (words, _) = value[CHECKSUM_BYTES..].as_chunks_mut();
        let (header_words, filler_words) = words.split_at_mut(header.len());
        put_words(header_words, header);
        fill(
            &mut filler_words[..(4 + random_bytes).div_ceil(8)],
            due_us >> 32,
            state,
        );
        if random_bytes < filler_bytes {
            value[FULL_HEADER + random_bytes..FULL_HEADER + filler_bytes].fill(0);
        }
        let checksum = if header_end == FULL_HEADER {
            crc_fast::crc32_iscsi(&value[CHECKSUM_BYTES..size_bytes])
        } else {
            0
        };

        put_words(
            value.as_chunks_mut().0,
            [
                header[0],
                header[1],
                header[2],
                due_us >> 32 | u64::from(checksum) << 32,
            ],
        );
        if header_end < FULL_HEADER {
            value.copy_within(FULL_HEADER..FULL_HEADER + filler_bytes, header_end);
        }
        &value[..size_bytes]
    }
}

/// Even a short value is built with a full header, and the filler is written in whole words.
fn buffer_for(size_bytes: usize) -> Vec<u8> {
    vec![0; CHECKSUM_BYTES + size_bytes.max(FULL_HEADER + 8) + 8]
}

#[inline]
fn put_words<const COUNT: usize>(target: &mut [[u8; 8]], words: [u64; COUNT]) {
    for index in 0..COUNT {
        target[index] = words[index].to_le_bytes();
    }
}

/// The end of the last field that fits completely into `length` bytes.
#[inline]
fn header_end(length: usize) -> usize {
    [
        FULL_HEADER,
        DUE_END,
        GROUP_END,
        SEQUENCE_END,
        PRODUCER_END,
        MAGIC.len(),
    ]
    .into_iter()
    .find(|end| *end <= length)
    .unwrap_or(0)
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

/// Writes the four bytes of `carry` and then SplitMix64 output, at about 1 ns per word.
#[inline]
fn fill(words: &mut [[u8; 8]], mut carry: u64, mut state: u64) {
    for word in words {
        state = state.wrapping_add(GOLDEN);
        let random = mix(state);
        *word = (carry | random << 32).to_le_bytes();
        carry = random >> 32;
        // This prevents vectorisation, which is slower: SSE2 has no 64-bit multiplication.
        std::hint::black_box(());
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

/// Parses a value. Returns `None` if `chaos` did not generate it, or if it is too short to identify
/// the producer.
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

/// The identity in a record's ID header or else in its value. A record that a step has written has
/// none.
pub fn identity(entry: &RecordEntry<'_>) -> Option<Identity> {
    if StepMarker::of(entry.headers).is_some() {
        return None;
    }
    entry.headers.get(id::ID_HEADER).map_or_else(
        || parse(entry.value()),
        |header| id::identity(header, entry.value()),
    )
}

/// The scheduled send time alone. The checksum of the record's batch has shown that the record is
/// intact.
#[inline]
pub fn due_us_of(entry: &RecordEntry<'_>) -> Option<i64> {
    if entry.headers.is_empty() {
        due_us_in(entry.value())
    } else {
        due_us(entry.value(), entry.headers.iter())
    }
}

pub fn due_us<'a>(
    value: &[u8],
    headers: impl Iterator<Item = (impl AsRef<[u8]>, Option<&'a [u8]>)>,
) -> Option<i64> {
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
    let header = value
        .first_chunk::<DUE_END>()
        .filter(|header| header.first_chunk() == Some(&MAGIC))?;
    header.last_chunk().copied().map(i64::from_le_bytes)
}

/// Distinguishes records that had the same offset at different times.
pub fn fingerprint(value: &[u8]) -> u32 {
    crc32c::crc32c(if value.starts_with(&MAGIC) {
        &value[..value.len().min(DUE_END)]
    } else {
        value
    })
}

/// A consumer group's copy of a record keeps the value. Its key is this prefix followed by
/// `GROUP/TOPIC/PARTITION/OFFSET`.
pub const COPY_KEY_PREFIX: &str = "chaos-copy/";

/// `GROUP/TOPIC/PARTITION` and the offset, if the key is that of a copy.
pub fn source_of_copy(key: &[u8]) -> Option<(&str, u64)> {
    let (source, offset) = str::from_utf8(key.strip_prefix(COPY_KEY_PREFIX.as_bytes())?)
        .ok()?
        .rsplit_once('/')?;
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
            assert_eq!(
                (parse(value).unwrap().is_intact, &value[38..40]),
                (Some(true), &[0, 0][..])
            );
            counts[value.len() - 40] += 1;
        }
        // Four standard deviations of a binomial count.
        assert!(
            counts.iter().all(|count| count.abs_diff(1_000) < 110),
            "{counts:?}"
        );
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
            let identity = Identity {
                producer: ProducerIndex(3),
                sequence,
                group_hash,
                due_us,
                is_intact,
            };
            assert_eq!(parse(value), Some(identity), "{size} bytes");
        }
    }

    #[test]
    fn any_bit_that_differs_breaks_the_checksum() {
        let good = Payload::new(45, "steady", ProducerIndex(3), 1)
            .write(77, -5)
            .to_vec();
        // Skip the magic, without which the value is not recognised at all.
        for bit in MAGIC.len() * 8..good.len() * 8 {
            let mut value = good.clone();
            value[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse(&value).unwrap().is_intact, Some(false), "bit {bit}");
        }
    }

    #[test]
    fn the_filler_of_every_size_is_splitmix64_output_and_then_zeros() {
        // The generator's published output for the seed 1234567.
        let random = [
            6_457_827_717_110_365_317_u64,
            3_203_168_211_198_807_973,
            9_817_491_932_198_370_423,
        ]
        .map(u64::to_le_bytes)
        .concat();
        for (size, share) in
            (0..=FULL_HEADER + random.len()).flat_map(|size| [(size, 1.0), (size, 0.5)])
        {
            let mut payload =
                Payload::new(size, "steady", ProducerIndex(3), 1_234_567).varied(None, share);
            let filler = &payload.write(0, -5)[header_end(size)..];
            let (head, tail) = filler.split_at((filler.len() as f64 * share).round() as usize);
            assert!(
                random.starts_with(head) && tail.iter().all(|byte| *byte == 0),
                "{size} bytes: {filler:?}"
            );
        }
    }

    #[test]
    fn short_and_foreign_values_have_no_identity() {
        for size in 0..8 {
            assert_eq!(
                parse(Payload::new(size, "steady", ProducerIndex(3), 1).write(0, 0)),
                None
            );
        }
        assert_eq!(parse(b"another program's record of some size"), None);
    }

    #[test]
    fn filler_differs_between_records_and_is_not_constant() {
        let mut payload = Payload::new(100, "steady", ProducerIndex(0), 9);
        let first = payload.write(0, 0).to_vec();
        let second = payload.write(1, 0).to_vec();
        assert_ne!(first[FULL_HEADER..], second[FULL_HEADER..]);
        assert!(
            first[FULL_HEADER..]
                .iter()
                .filter(|byte| **byte == 0)
                .count()
                < 8
        );
        assert_eq!(first, payload.write(0, 0));
    }
}
