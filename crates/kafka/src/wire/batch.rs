//! Builds record batches in format v2 (KIP-98), and restamps or decompresses closed ones.
//!
//! The builder appends to one buffer, and fills in the header on closing. It keeps no list of
//! records, and knows the batch size (an estimate, if compressed) at every append.

use bytes::{Bytes, BytesMut};

use crate::wire::compression::{BlockCodec, Codec};
use crate::wire::headers::Headers;
use chaos_common::ids::ProducerIdAndEpoch;

/// Bytes before the first record.
pub(crate) const HEADER_BYTES: usize = 61;

/// The Java client's upper bound on a record's framing: length, timestamp and offset deltas,
/// attributes.
const RECORD_OVERHEAD_BYTES_MAX: usize = 21;

/// Room for all varints before a record's value: the framing, and the lengths of the key and the
/// value.
const VARINTS_BYTES_MAX: usize = 32;

/// Byte offsets of the header fields.
pub(super) mod at {
    pub(in crate::wire) const LENGTH: usize = 8;
    pub(in crate::wire) const CRC: usize = 17;
    pub(in crate::wire) const ATTRIBUTES: usize = 21;
    pub(in crate::wire) const LAST_OFFSET_DELTA: usize = 23;
    pub(in crate::wire) const BASE_TIMESTAMP: usize = 27;
    pub(in crate::wire) const MAX_TIMESTAMP: usize = 35;
    pub(in crate::wire) const PRODUCER_ID: usize = 43;
    pub(in crate::wire) const PRODUCER_EPOCH: usize = 51;
    pub(in crate::wire) const BASE_SEQUENCE: usize = 53;
    pub(in crate::wire) const RECORD_COUNT: usize = 57;
}

/// The minimum initial buffer. Small, so that thousands of idle producers use little memory.
const FIRST_BUFFER_BYTES_MIN: usize = 256;

/// The idempotence fields of a batch (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The producer ID and epoch.
    pub(crate) producer: ProducerIdAndEpoch,
    /// Sequence number of the first record.
    pub(crate) base_sequence: i32,
}

impl Stamp {
    fn write(self, header: &mut [u8]) {
        header[at::PRODUCER_ID..][..8].copy_from_slice(&self.producer.id.to_be_bytes());
        header[at::PRODUCER_EPOCH..][..2].copy_from_slice(&self.producer.epoch.to_be_bytes());
        header[at::BASE_SEQUENCE..][..4].copy_from_slice(&self.base_sequence.to_be_bytes());
    }
}

/// Replaces the stamp of a closed batch.
pub(crate) fn restamped(batch: Bytes, stamp: Stamp) -> Bytes {
    // Copy the bytes if an earlier send still holds them.
    let mut buffer = batch
        .try_into_mut()
        .unwrap_or_else(|shared| BytesMut::from(&shared[..]));
    stamp.write(&mut buffer);
    write_crc(&mut buffer);
    buffer.freeze()
}

fn write_crc(batch: &mut [u8]) {
    let crc = crc_fast::crc32_iscsi(&batch[at::ATTRIBUTES..]);
    batch[at::CRC..][..4].copy_from_slice(&crc.to_be_bytes());
}

/// An upper bound on the size of a batch with only this record. It is compared with `buffer.memory`
/// and `max.request.size`.
#[inline]
pub(crate) fn single_record_bytes_max(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: Headers<'_>,
) -> usize {
    let value = value.unwrap_or_default();
    let key_bytes = key.map_or(1, |key| varint_bytes(key.len()) + key.len());
    HEADER_BYTES
        + RECORD_OVERHEAD_BYTES_MAX
        + key_bytes
        + varint_bytes(value.len())
        + value.len()
        + headers.encoded().len()
}

/// The same for a record that has only a value.
#[inline]
pub(crate) fn value_record_bytes_max(value_bytes: usize) -> usize {
    single_record_bytes_max(None, None, Headers::default()) - varint_bytes(0)
        + varint_bytes(value_bytes)
        + value_bytes
}

/// How a batch is compressed when it closes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Packing {
    /// The compression codec.
    pub codec: Codec,
    /// Expected compressed bytes per byte.
    pub expected_ratio: f32,
}

impl Packing {
    /// Estimates the compressed size of a batch of `plain_bytes`, header included, with the Java
    /// client's margin.
    fn estimate(self, plain_bytes: usize) -> usize {
        const MARGIN: f32 = 1.05;
        HEADER_BYTES + ((plain_bytes - HEADER_BYTES) as f32 * self.expected_ratio * MARGIN) as usize
    }
}

/// The part of a large batch that is compressed already. Compressing each block when it is full
/// keeps the records in the CPU's cache.
#[derive(Debug)]
struct Blocks {
    codec: BlockCodec,
    /// It begins with room for the batch's header.
    output: Vec<u8>,
    plain_bytes: usize,
}

impl Blocks {
    /// Takes the full blocks that follow the header.
    fn take_from(&mut self, buffer: &mut Vec<u8>) {
        let waiting = buffer.len() - HEADER_BYTES;
        let block = self.codec.block_bytes();
        if waiting >= block {
            let full = HEADER_BYTES..buffer.len() - waiting % block;
            self.plain_bytes += full.len();
            self.codec.append(&buffer[full.clone()], &mut self.output);
            buffer.drain(full);
        }
    }
}

/// A batch under construction.
#[derive(Debug)]
pub struct BatchBuilder {
    buffer: Vec<u8>,
    packing: Option<Packing>,
    blocks: Option<Box<Blocks>>,
    limit_bytes: usize,
    count: i32,
    base_timestamp_ms: i64,
    max_timestamp_ms: i64,
}

impl BatchBuilder {
    /// An empty batch that accepts records up to `limit_bytes` in total, and always at least one.
    /// The initial buffer holds `expected_bytes`.
    #[must_use]
    pub fn new(limit_bytes: usize, expected_bytes: usize) -> Self {
        let capacity = (expected_bytes + expected_bytes / 8)
            .max(FIRST_BUFFER_BYTES_MIN)
            .min(
                limit_bytes
                    .max(HEADER_BYTES)
                    .saturating_add(VARINTS_BYTES_MAX),
            );
        let mut buffer = Vec::with_capacity(capacity);
        buffer.resize(HEADER_BYTES, 0);
        Self {
            buffer,
            packing: None,
            blocks: None,
            limit_bytes,
            count: 0,
            base_timestamp_ms: 0,
            max_timestamp_ms: 0,
        }
    }

    /// Enables compression. From now on, the batch size is an estimate.
    pub fn pack_with(&mut self, packing: Packing) {
        self.packing = Some(packing);
    }

    /// Like [`Self::pack_with`], for an empty batch that is expected to get this many bytes before
    /// compression.
    pub(crate) fn pack_expecting(&mut self, packing: Packing, expected_bytes: usize) {
        self.pack_with(packing);
        let mut plain_bytes = expected_bytes;
        if let Some(codec) = packing
            .codec
            .in_blocks()
            .filter(|codec| expected_bytes > codec.block_bytes())
        {
            let mut output = std::mem::replace(&mut self.buffer, vec![0; HEADER_BYTES]);
            codec.begin(&mut output);
            self.blocks = Some(Box::new(Blocks {
                codec,
                output,
                plain_bytes: 0,
            }));
            plain_bytes = codec.block_bytes();
        }
        self.buffer.reserve_exact(plain_bytes + plain_bytes / 8);
    }

    /// Whether its records will be compressed.
    pub(crate) fn is_packed(&self) -> bool {
        self.packing.is_some()
    }

    /// Bytes of the batch so far, header included; an estimate if it will be compressed.
    #[must_use]
    #[inline]
    pub fn bytes(&self) -> usize {
        self.packing.map_or(self.buffer.len(), |packing| {
            packing.estimate(self.plain_bytes())
        })
    }

    /// Bytes written so far, header included, before compression.
    #[must_use]
    #[inline]
    pub fn plain_bytes(&self) -> usize {
        self.buffer.len() + self.blocks.as_ref().map_or(0, |blocks| blocks.plain_bytes)
    }

    #[inline]
    pub(crate) fn free_bytes(&self) -> usize {
        self.limit_bytes.saturating_sub(self.bytes())
    }

    /// Whether nothing more fits.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.count > 0 && self.bytes() >= self.limit_bytes
    }

    /// Rejects further records, even if there is room.
    pub(crate) fn close_for_appends(&mut self) {
        self.limit_bytes = 0;
    }

    /// Appends a record unless it would exceed the limit, and returns whether it did. The first
    /// record always fits.
    #[inline(always)]
    pub fn try_append(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: Headers<'_>,
    ) -> bool {
        let is_tombstone = value.is_none();
        let value = value.unwrap_or_default();
        let headers = headers.encoded();
        if self.count == 0 {
            self.base_timestamp_ms = timestamp_ms;
            self.max_timestamp_ms = timestamp_ms;
        }
        let timestamp_delta = zigzag(timestamp_ms.wrapping_sub(self.base_timestamp_ms));
        let offset_delta = zigzag(i64::from(self.count));
        let body_bytes = 1
            + varint_u64_bytes(timestamp_delta)
            + varint_u64_bytes(offset_delta)
            + key.map_or(1, |key| varint_bytes(key.len()) + key.len())
            + varint_bytes(value.len())
            + value.len()
            + headers.len();
        let record_bytes = varint_bytes(body_bytes) + body_bytes;
        if self.count > 0 && self.bytes() + record_bytes > self.limit_bytes {
            return false;
        }
        let length = (body_bytes as u64) << 1;
        // The record's attributes are unused.
        let attributes = 0;
        let value_length = if is_tombstone {
            zigzag(-1)
        } else {
            (value.len() as u64) << 1
        };
        match key {
            Some(key) => {
                push_varints(
                    &mut self.buffer,
                    [
                        length,
                        attributes,
                        timestamp_delta,
                        offset_delta,
                        (key.len() as u64) << 1,
                    ],
                );
                self.buffer.extend_from_slice(key);
                push_varints(&mut self.buffer, [value_length]);
            }
            None => push_varints(
                &mut self.buffer,
                [
                    length,
                    attributes,
                    timestamp_delta,
                    offset_delta,
                    zigzag(-1),
                    value_length,
                ],
            ),
        }
        self.buffer.extend_from_slice(value);
        match headers {
            [count] => self.buffer.push(*count),
            _ => self.buffer.extend_from_slice(headers),
        }
        if let Some(blocks) = &mut self.blocks {
            blocks.take_from(&mut self.buffer);
        }
        self.count += 1;
        self.max_timestamp_ms = self.max_timestamp_ms.max(timestamp_ms);
        true
    }

    /// Closes the batch: header, counts, CRC. Without a stamp (idempotence off) its fields are -1,
    /// as the Java client writes them.
    #[must_use]
    pub fn finish(self, stamp: Option<Stamp>) -> Bytes {
        let Self {
            mut buffer,
            packing,
            blocks,
            count,
            base_timestamp_ms,
            max_timestamp_ms,
            ..
        } = self;
        if let Some(packing) = packing {
            buffer = compressed(&buffer, packing, blocks.map(|blocks| *blocks));
        }
        let length = i32::try_from(buffer.len() - at::LENGTH - 4).unwrap_or(i32::MAX);
        let mut header = [0_u8; HEADER_BYTES];
        header[at::LENGTH..][..4].copy_from_slice(&length.to_be_bytes());
        header[12..16].copy_from_slice(&(-1_i32).to_be_bytes());
        header[16] = 2;
        header[at::ATTRIBUTES + 1] = packing.map_or(0, |packing| packing.codec.id());
        header[at::LAST_OFFSET_DELTA..][..4].copy_from_slice(&(count - 1).to_be_bytes());
        header[at::BASE_TIMESTAMP..][..8].copy_from_slice(&base_timestamp_ms.to_be_bytes());
        header[at::MAX_TIMESTAMP..][..8].copy_from_slice(&max_timestamp_ms.to_be_bytes());
        match stamp {
            Some(stamp) => stamp.write(&mut header),
            None => header[at::PRODUCER_ID..][..14].fill(0xff),
        }
        header[at::RECORD_COUNT..][..4].copy_from_slice(&count.to_be_bytes());
        buffer[..HEADER_BYTES].copy_from_slice(&header);
        write_crc(&mut buffer);
        Bytes::from(buffer)
    }
}

/// Decompresses the records of a closed batch. Returns `None` on failure.
#[cfg(test)]
pub(super) fn decompressed(batch: Bytes) -> Option<Bytes> {
    const CODEC_BITS: u8 = 0b111;
    let codec_id = batch.get(at::ATTRIBUTES + 1)? & CODEC_BITS;
    if codec_id == 0 {
        return Some(batch);
    }
    let records =
        super::compression::decompress(codec_id, batch.get(HEADER_BYTES..)?, i32::MAX as usize)
            .ok()?;
    let mut plain = BytesMut::from(&batch[..HEADER_BYTES]);
    plain.extend_from_slice(&records);
    plain[at::ATTRIBUTES + 1] &= !CODEC_BITS;
    let length = i32::try_from(plain.len() - at::LENGTH - 4).ok()?;
    plain[at::LENGTH..][..4].copy_from_slice(&length.to_be_bytes());
    write_crc(&mut plain);
    Some(plain.freeze())
}

fn compressed(plain: &[u8], packing: Packing, blocks: Option<Blocks>) -> Vec<u8> {
    let mut buffer;
    if let Some(Blocks { codec, output, .. }) = blocks {
        buffer = output;
        codec.finish(&plain[HEADER_BYTES..], &mut buffer);
    } else {
        buffer = Vec::with_capacity(packing.estimate(plain.len()));
        buffer.resize(HEADER_BYTES, 0);
        packing.codec.compress(&plain[HEADER_BYTES..], &mut buffer);
    }
    // A codec reserves room for its worst case, and the batch may wait for a long time.
    buffer.shrink_to_fit();
    buffer
}

#[inline]
fn zigzag(value: i64) -> u64 {
    (value.cast_unsigned() << 1) ^ (value >> 63).cast_unsigned()
}

#[inline]
fn varint_bytes(length: usize) -> usize {
    varint_u64_bytes((length as u64) << 1)
}

/// Comparisons are faster than counting bits, because their outcome rarely changes from one record
/// to the next.
#[inline]
fn varint_u64_bytes(value: u64) -> usize {
    match value {
        0..0x80 => 1,
        0x80..0x4000 => 2,
        0x4000..0x20_0000 => 3,
        _ => value.ilog2() as usize / 7 + 1,
    }
}

/// Extends the buffer once and then shortens it, which is faster than a push for each byte.
#[inline(always)]
fn push_varints<const COUNT: usize>(buffer: &mut Vec<u8>, values: [u64; COUNT]) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; VARINTS_BYTES_MAX]);
    let bytes = &mut buffer[start..][..VARINTS_BYTES_MAX];
    let mut written = 0;
    for mut value in values {
        while value >= 0x80 {
            bytes[written] = value as u8 | 0x80;
            written += 1;
            value >>= 7;
        }
        bytes[written] = value as u8;
        written += 1;
    }
    buffer.truncate(start + written);
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::records::RecordBatchDecoder;
    use proptest::prelude::*;

    type Written = (i64, Option<Vec<u8>>, Vec<u8>);

    fn batch_of(records: &[Written], limit_bytes: usize) -> (Bytes, usize) {
        let mut builder = BatchBuilder::new(limit_bytes, 0);
        let taken = records
            .iter()
            .take_while(|(at, key, value)| {
                builder.try_append(*at, key.as_deref(), Some(value), Headers::default())
            })
            .count();
        (builder.finish(None), taken)
    }

    #[test]
    fn the_size_of_a_varint_is_that_of_its_encoding() {
        for value in (0..64)
            .flat_map(|bits| [(1 << bits) - 1, 1 << bits])
            .chain([u64::MAX])
        {
            let mut encoded = Vec::new();
            push_varints(&mut encoded, [value]);
            assert_eq!(varint_u64_bytes(value), encoded.len(), "{value}");
        }
    }

    #[test]
    fn a_stamp_is_written_and_replaced_and_the_crc_follows() {
        let stamp = |id, epoch, base_sequence| Stamp {
            producer: ProducerIdAndEpoch { id, epoch },
            base_sequence,
        };
        let mut builder = BatchBuilder::new(usize::MAX, 0);
        assert!(
            builder.try_append(5, None, Some(b"one"), Headers::default())
                && builder.try_append(6, None, Some(b"two"), Headers::default())
        );
        let first = builder.finish(Some(stamp(7_000, 0, 40)));
        let kept = first.clone();
        let second = restamped(first, stamp(7_000, 1, 0));
        // The codec checks the CRC.
        for (mut bytes, epoch, sequences) in [(kept, 0, [40, 41]), (second, 1, [0, 1])] {
            let records = RecordBatchDecoder::decode_all(&mut bytes)
                .unwrap()
                .remove(0)
                .records;
            assert_eq!(
                records
                    .iter()
                    .map(|record| record.sequence)
                    .collect::<Vec<_>>(),
                sequences
            );
            assert!(
                records
                    .iter()
                    .all(|record| (record.producer_id, record.producer_epoch) == (7_000, epoch))
            );
        }
    }

    #[test]
    fn a_batch_that_will_be_compressed_is_full_by_estimate() {
        let records = |expected_ratio: f32| {
            let mut builder = BatchBuilder::new(1_061, 0);
            builder.pack_with(Packing {
                codec: Codec::Snappy,
                expected_ratio,
            });
            (0..1_000)
                .take_while(|_| builder.try_append(0, None, Some(&[7; 93]), Headers::default()))
                .count()
        };
        // Each record takes 102 bytes, plus a 5% margin. The record being appended counts
        // uncompressed.
        assert_eq!((records(1.0), records(0.5), records(0.1)), (9, 17, 84));
    }

    #[test]
    fn a_batch_is_the_same_if_its_blocks_are_compressed_early() {
        for codec in [Codec::Snappy, Codec::Lz4] {
            let [early, late] = [1_000_000, 0].map(|expected_bytes| {
                let mut builder = BatchBuilder::new(400_000, expected_bytes);
                builder.pack_expecting(
                    Packing {
                        codec,
                        expected_ratio: 0.5,
                    },
                    expected_bytes,
                );
                let value = |index: usize| {
                    index
                        .to_string()
                        .repeat(if index == 7 { 200_000 } else { 300 })
                };
                let count = (0..)
                    .take_while(|index| {
                        builder.try_append(
                            0,
                            None,
                            Some(value(*index).as_bytes()),
                            Headers::default(),
                        )
                    })
                    .count();
                (
                    builder.buffer.len(),
                    (count, builder.plain_bytes(), builder.finish(None)),
                )
            });
            assert!(
                early.0 < HEADER_BYTES + 65_536 && late.0 > 700_000,
                "{codec:?}"
            );
            assert!(early.1 == late.1, "{codec:?}");
        }
    }

    proptest! {
        #[test]
        fn written_records_are_read_back(
            records in prop::collection::vec(
                (
                    0_i64..2_000_000_000_000,
                    prop::option::of(prop::collection::vec(any::<u8>(), 0..40)),
                    prop::collection::vec(any::<u8>(), 0..300)
                ),
                1..40,
            )
        ) {
            let (bytes, taken) = batch_of(&records, usize::MAX);
            prop_assert_eq!(taken, records.len());
            let mut bytes = bytes;
            let sets = RecordBatchDecoder::decode_all(&mut bytes).unwrap();
            prop_assert_eq!(sets.len(), 1, "one batch");
            let read: Vec<Written> = sets[0]
                .records
                .iter()
                .map(|record| {
                    (
                        record.timestamp,
                        record.key.as_ref().map(|key| key.to_vec()),
                        record.value.as_ref().unwrap().to_vec(),
                    )
                })
                .collect();
            prop_assert_eq!(read, records);
            for (offset, record) in sets[0].records.iter().enumerate() {
                prop_assert_eq!(record.offset, offset as i64);
                prop_assert_eq!(record.producer_id, -1);
            }
        }

        #[test]
        fn a_compressed_batch_is_read_back(words in prop::collection::vec("[a-d]{0,20}", 1..400)) {
            let codecs = [Codec::Gzip { level: 6 }, Codec::Snappy];
            for codec in codecs {
                let mut builder = BatchBuilder::new(usize::MAX, 0);
                builder.pack_with(Packing {
                    codec,
                    expected_ratio: 1.0,
                });
                for word in &words {
                    assert!(builder.try_append(5, None, Some(word.as_bytes()), Headers::default()));
                }
                let plain_bytes = builder.plain_bytes();
                prop_assert!(builder.bytes() >= plain_bytes);
                let mut bytes = builder.finish(None);
                let sets = RecordBatchDecoder::decode_all(&mut bytes).unwrap();
                let read: Vec<String> = sets[0]
                    .records
                    .iter()
                    .map(|record| {
                        String::from_utf8(record.value.clone().unwrap().to_vec()).unwrap()
                    })
                    .collect();
                prop_assert_eq!(&read, &words);
            }
        }

        #[test]
        fn a_batch_keeps_its_limit_but_takes_the_first_record(
            sizes in prop::collection::vec(0_usize..400, 1..40), limit_bytes in 0_usize..2_000
        ) {
            let records: Vec<Written> =
                sizes.iter().map(|size| (0, None, vec![7; *size])).collect();
            let (bytes, taken) = batch_of(&records, limit_bytes);
            prop_assert!(taken >= 1);
            prop_assert!(taken == 1 || bytes.len() <= limit_bytes);
            let (alone, _) = batch_of(&records[..1], usize::MAX);
            prop_assert!(
                alone.len()
                    <= single_record_bytes_max(None, Some(&records[0].2), Headers::default())
            );
        }
    }
}
