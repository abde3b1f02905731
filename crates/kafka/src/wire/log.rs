//! Reads record batches (format v2) from fetched log data, without copying.
//!
//! Declared lengths are checked against the available bytes and never used for allocation. The
//! metadata log is uncompressed, so [`next_batch`] rejects compressed batches. [`next_unpacked`]
//! decompresses those of topics.

use bytes::Bytes;

use crate::wire::batch::{HEADER_BYTES, at};
use crate::wire::batch_header::{
    CONTROL_BIT, MAGIC, MAGIC_AT, PREFIX_BYTES, TRANSACTIONAL_BIT, fingerprint, i16_at, i32_at,
    i64_at,
};
use crate::wire::compression::decompress;
use crate::wire::frame::FRAME_BYTES_MAX;
use crate::wire::headers::{Headers, varint};

/// The limit on a decompressed batch: hundreds of times the default `message.max.bytes`.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;
const CODEC_BITS: i16 = 0b111;
/// The batch uses `LogAppendTime` instead of the records' timestamps.
const LOG_APPEND_TIME_BIT: i16 = 1 << 3;

/// Why log data cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// The declared length is shorter than a header or longer than the largest response.
    #[error("the batch at offset {offset} has an invalid length of {bytes} bytes")]
    Length {
        /// The batch's base offset.
        offset: i64,
        /// The declared length.
        bytes: i32,
    },
    /// The message format is not v2.
    #[error("the batch at offset {offset} has message format {magic}; only 2 is supported")]
    Magic {
        /// The batch's base offset.
        offset: i64,
        /// Its format.
        magic: u8,
    },
    /// The checksum does not match.
    #[error("the batch at offset {offset} is corrupt: checksum mismatch")]
    Checksum {
        /// The batch's base offset.
        offset: i64,
    },
    /// Decompression failed.
    #[error("cannot decompress the batch at offset {offset} (codec {codec}): {what}")]
    Unpack {
        /// The batch's base offset.
        offset: i64,
        /// The codec ID.
        codec: i16,
        /// The decompression error.
        what: String,
    },
    /// A metadata log batch is compressed.
    #[error(
        "the batch at offset {offset} is compressed with codec {codec}, but metadata log batches \
         must be uncompressed"
    )]
    Compressed {
        /// The batch's base offset.
        offset: i64,
        /// The codec ID.
        codec: i16,
    },
    /// Its offsets or counts contradict each other.
    #[error(
        "the batch at offset {offset} has {records} records, but its last offset delta is \
         {last_delta}"
    )]
    Counts {
        /// The batch's base offset.
        offset: i64,
        /// The declared record count.
        records: i32,
        /// Its last offset, as a delta.
        last_delta: i32,
    },
    /// A record is malformed.
    #[error("a record of the batch at offset {offset} is malformed: {what}")]
    Record {
        /// The batch's base offset.
        offset: i64,
        /// A description of the problem.
        what: &'static str,
    },
}

/// A record batch: its header fields and its encoded records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogBatch {
    /// Offset of its first record.
    pub base_offset: i64,
    /// The first offset after the batch.
    pub next_offset: i64,
    /// Epoch of the leader that wrote it.
    pub leader_epoch: i32,
    /// Whether it holds control records.
    pub is_control: bool,
    /// The producer ID, if the batch is part of a transaction or ends one.
    pub txn_producer_id: Option<i64>,
    /// See [`BatchHeader`](super::batch_header::BatchHeader).
    pub fingerprint: u64,
    /// If set, the log append time, which replaces each record's timestamp.
    append_time_ms: Option<i64>,
    base_timestamp_ms: i64,
    record_count: i32,
    records: Bytes,
    /// The records as they are stored, which may be compressed.
    stored: Bytes,
}

/// A record of a [`LogBatch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRecord<'a> {
    /// Its offset.
    pub offset: i64,
    /// Its timestamp in Unix milliseconds.
    pub timestamp_ms: i64,
    /// Its key, or `None` for null.
    pub key: Option<&'a [u8]>,
    /// Its value, or `None` for null.
    pub value: Option<&'a [u8]>,
}

/// A record with its headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordEntry<'a> {
    pub record: LogRecord<'a>,
    pub headers: Headers<'a>,
}

impl<'a> RecordEntry<'a> {
    /// Empty for a tombstone.
    #[inline]
    pub fn value(&self) -> &'a [u8] {
        self.record.value.unwrap_or_default()
    }
}

impl LogRecord<'_> {
    /// For a transaction marker, whether it commits. `None` for other control records.
    pub fn commits(&self) -> Option<bool> {
        // The key holds a version and the type.
        match self.key?.get(2..4)? {
            [0, 0] => Some(false),
            [0, 1] => Some(true),
            _ => None,
        }
    }
}

/// Removes the next complete batch from the front of metadata log data. Returns `None` if the batch
/// is incomplete.
///
/// # Errors
/// The batch is invalid or compressed. The rest of the data is unusable.
pub fn next_batch(log: &mut Bytes) -> Result<Option<LogBatch>, LogError> {
    match next_raw(log)? {
        Some((batch, 0)) => Ok(Some(batch)),
        Some((batch, codec)) => Err(LogError::Compressed {
            offset: batch.base_offset,
            codec,
        }),
        None => Ok(None),
    }
}

/// Removes the next complete batch from the front of any log data, and decompresses it if
/// necessary.
///
/// # Errors
/// The batch is invalid. The rest of the data is unusable.
pub fn next_unpacked(log: &mut Bytes) -> Result<Option<LogBatch>, LogError> {
    match next_raw(log)? {
        Some((mut batch, codec)) if codec != 0 => {
            // The codec ID has only three bits.
            let decompressed = decompress(codec as u8, &batch.records, DECOMPRESSED_BYTES_MAX);
            let to_error = |source: std::io::Error| LogError::Unpack {
                offset: batch.base_offset,
                codec,
                what: source.to_string(),
            };
            batch.records = decompressed.map_err(to_error)?.into();
            Ok(Some(batch))
        }
        other => Ok(other.map(|(batch, _)| batch)),
    }
}

/// Removes the next batch without decompressing it, and returns it with its codec ID.
fn next_raw(log: &mut Bytes) -> Result<Option<(LogBatch, i16)>, LogError> {
    let Some(prefix) = log.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let offset = i64_at(prefix, 0);
    let bytes = i32_at(prefix, at::LENGTH);
    let length = usize::try_from(bytes)
        .ok()
        .filter(|bytes| (HEADER_BYTES - PREFIX_BYTES..=FRAME_BYTES_MAX).contains(bytes));
    let Some(length) = length else {
        return Err(LogError::Length { offset, bytes });
    };
    if log.len() < PREFIX_BYTES + length {
        return Ok(None);
    }
    let mut batch = log.split_to(PREFIX_BYTES + length);
    check(offset, &batch)?;
    let header = batch.split_to(HEADER_BYTES);
    let records = i32_at(&header, at::RECORD_COUNT);
    let last_delta = i32_at(&header, at::LAST_OFFSET_DELTA);
    let next_offset = offset.checked_add(i64::from(last_delta) + 1);
    let Some(next_offset) = next_offset
        .filter(|_| offset >= 0 && records >= 0 && last_delta >= 0 && records - 1 <= last_delta)
    else {
        return Err(LogError::Counts {
            offset,
            records,
            last_delta,
        });
    };
    let attributes = i16_at(&header, at::ATTRIBUTES);
    let batch = LogBatch {
        base_offset: offset,
        next_offset,
        leader_epoch: i32_at(&header, PREFIX_BYTES),
        is_control: attributes & CONTROL_BIT != 0,
        txn_producer_id: (attributes & TRANSACTIONAL_BIT != 0)
            .then(|| i64_at(&header, at::PRODUCER_ID)),
        fingerprint: fingerprint(&header),
        append_time_ms: (attributes & LOG_APPEND_TIME_BIT != 0)
            .then(|| i64_at(&header, at::MAX_TIMESTAMP)),
        base_timestamp_ms: i64_at(&header, at::BASE_TIMESTAMP),
        record_count: records,
        records: batch.clone(),
        stored: batch,
    };
    Ok(Some((batch, attributes & CODEC_BITS)))
}

fn check(offset: i64, batch: &[u8]) -> Result<(), LogError> {
    let magic = batch[MAGIC_AT];
    if magic != MAGIC {
        return Err(LogError::Magic { offset, magic });
    }
    if i32_at(batch, at::CRC).cast_unsigned() != crc_fast::crc32_iscsi(&batch[at::ATTRIBUTES..]) {
        return Err(LogError::Checksum { offset });
    }
    Ok(())
}

impl LogBatch {
    /// Whether it has a record for each of its offsets.
    pub fn is_whole(&self) -> bool {
        i64::from(self.record_count) == self.next_offset - self.base_offset
    }

    /// Equals the `records_crc` of the produced batch, unless the broker has compressed the records
    /// again.
    pub fn records_crc(&self) -> u32 {
        crc32c::crc32c(&self.stored)
    }

    /// Its records, in order. An error is the last item.
    pub fn records(&self) -> impl Iterator<Item = Result<LogRecord<'_>, LogError>> {
        self.entries().map(|entry| entry.map(|entry| entry.record))
    }

    /// Like `records`, with the headers.
    #[inline]
    pub fn entries(&self) -> impl Iterator<Item = Result<RecordEntry<'_>, LogError>> {
        let mut rest = &self.records[..];
        let mut left = self.record_count;
        let malformed = |what| LogError::Record {
            offset: self.base_offset,
            what,
        };
        std::iter::from_fn(move || {
            if left == 0 {
                let surplus = !std::mem::take(&mut rest).is_empty();
                return surplus.then(|| Err(malformed("trailing bytes after the last record")));
            }
            let read = self.record(&mut rest);
            left = if read.is_ok() { left - 1 } else { 0 };
            if read.is_err() {
                rest = &[];
            }
            Some(read.map_err(malformed))
        })
    }

    #[inline(always)]
    fn record<'a>(&self, rest: &mut &'a [u8]) -> Result<RecordEntry<'a>, &'static str> {
        let length = usize::try_from(number(rest)?).map_err(|_| "its length is negative")?;
        let (record, after) = rest.split_at_checked(length).ok_or("it is truncated")?;
        *rest = after;
        let (_attributes, mut record) = record.split_first().ok_or("it is empty")?;
        let timestamp_delta = number(&mut record)?;
        let offset_delta = number(&mut record)?;
        let offset = self
            .base_offset
            .checked_add(offset_delta)
            .filter(|offset| (self.base_offset..self.next_offset).contains(offset));
        let read = LogRecord {
            offset: offset.ok_or("its offset lies outside its batch")?,
            timestamp_ms: self
                .append_time_ms
                .unwrap_or_else(|| self.base_timestamp_ms.saturating_add(timestamp_delta)),
            key: nullable(&mut record)?,
            value: nullable(&mut record)?,
        };
        Ok(RecordEntry {
            record: read,
            headers: Headers(record),
        })
    }
}

#[inline(always)]
fn nullable<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, &'static str> {
    let length = number(rest)?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| "a length is negative")?;
    let (bytes, after) = rest
        .split_at_checked(length)
        .ok_or("a key or value is truncated")?;
    *rest = after;
    Ok(Some(bytes))
}

#[inline(always)]
fn number(rest: &mut &[u8]) -> Result<i64, &'static str> {
    let is_short = rest.len() < 10;
    varint(rest).ok_or(if is_short {
        "a number is truncated"
    } else {
        "a number has more than 64 bits"
    })
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use kafka_protocol::records::{
        Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
    };
    use proptest::prelude::*;

    use super::*;

    fn record(offset: i64, timestamp: i64, key: Option<Vec<u8>>, value: Vec<u8>) -> Record {
        Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: 5,
            producer_id: -1,
            producer_epoch: -1,
            timestamp_type: TimestampType::Creation,
            offset,
            // The codec starts a new batch wherever sequence numbers and offsets are out of step.
            sequence: offset as i32,
            timestamp,
            key: key.map(Bytes::from),
            value: Some(Bytes::from(value)),
            headers: Default::default(),
        }
    }

    /// A batch as the codec crate writes it.
    fn batch(records: &[Record], compression: Compression) -> BytesMut {
        let mut bytes = BytesMut::new();
        RecordBatchEncoder::encode(
            &mut bytes,
            records,
            &RecordEncodeOptions {
                version: 2,
                compression,
            },
        )
        .unwrap();
        bytes
    }

    fn two() -> BytesMut {
        batch(
            &[
                record(40, 1_000, Some(b"key".to_vec()), b"one".to_vec()),
                record(41, 1_005, None, b"two".to_vec()),
            ],
            Compression::None,
        )
    }

    /// Overwrites bytes and recomputes the checksum.
    fn patched(mut bytes: BytesMut, at: usize, with: &[u8]) -> Bytes {
        bytes[at..at + with.len()].copy_from_slice(with);
        let crc = crc32c::crc32c(&bytes[at::ATTRIBUTES..]);
        bytes[at::CRC..at::CRC + 4].copy_from_slice(&crc.to_be_bytes());
        bytes.freeze()
    }

    #[test]
    fn batches_are_read_one_by_one_and_an_incomplete_one_remains() {
        let mut log = [&two()[..], &two()[..]].concat();
        log.truncate(log.len() - 1);
        let mut log = Bytes::from(log);
        let first = next_batch(&mut log).unwrap().unwrap();
        assert_eq!(
            (
                first.base_offset,
                first.next_offset,
                first.leader_epoch,
                first.is_control
            ),
            (40, 42, 5, false)
        );
        let records: Vec<_> = first.records().map(Result::unwrap).collect();
        assert_eq!(
            records[0],
            LogRecord {
                offset: 40,
                timestamp_ms: 1_000,
                key: Some(b"key"),
                value: Some(b"one")
            }
        );
        assert_eq!(
            records[1],
            LogRecord {
                offset: 41,
                timestamp_ms: 1_005,
                key: None,
                value: Some(b"two")
            }
        );
        assert_eq!(next_batch(&mut log), Ok(None));
        assert_eq!(log.len(), two().len() - 1);
    }

    #[test]
    fn an_invalid_batch_is_reported() {
        let rows = [
            (
                patched(two(), at::LENGTH, &[0, 0, 0, 9]),
                "the batch at offset 40 has an invalid length of 9 bytes",
            ),
            (
                patched(two(), at::LENGTH, &[0x7f; 4]),
                "the batch at offset 40 has an invalid length of 2139062143 bytes",
            ),
            (patched(two(), 16, &[1]), "has message format 1"),
            (
                patched(two(), at::LAST_OFFSET_DELTA, &[0; 4]),
                "has 2 records, but its last offset delta is 0",
            ),
            (
                patched(two(), at::RECORD_COUNT, &[0xff; 4]),
                "has -1 records",
            ),
            (
                patched(two(), 0, &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]),
                "has 2 records",
            ),
            (
                batch(&[record(40, 0, None, vec![7; 90])], Compression::Gzip).freeze(),
                "is compressed with codec 1",
            ),
        ];
        for (mut log, expected) in rows {
            let error = next_batch(&mut log).unwrap_err();
            assert!(error.to_string().contains(expected), "{expected}: {error}");
        }
        let mut damaged = two();
        damaged[HEADER_BYTES + 3] ^= 1;
        assert_eq!(
            next_batch(&mut damaged.freeze()),
            Err(LogError::Checksum { offset: 40 })
        );
    }

    #[test]
    fn an_invalid_record_is_reported_and_ends_the_batch() {
        let at = HEADER_BYTES;
        let rows: [(usize, &[u8], &str); 6] = [
            (at, &[0x7f], "its length is negative"),
            (at, &[0xfe, 0x01], "it is truncated"),
            (at, &[0], "it is empty"),
            (at + 3, &[4], "its offset lies outside its batch"),
            (at + 4, &[40], "a key or value is truncated"),
            (at, &[0xff; 10], "a number has more than 64 bits"),
        ];
        for (at, bytes, expected) in rows {
            let batch = next_batch(&mut patched(two(), at, bytes)).unwrap().unwrap();
            let read: Vec<_> = batch.records().collect();
            let error = read.last().unwrap().clone().unwrap_err();
            assert!(error.to_string().contains(expected), "{expected}: {error}");
            assert!(read.len() <= 2);
        }
        let fewer = next_batch(&mut patched(two(), at::RECORD_COUNT, &[0, 0, 0, 1]))
            .unwrap()
            .unwrap();
        let error = fewer.records().last().unwrap().unwrap_err();
        assert!(
            error.to_string().contains("after the last record"),
            "{error}"
        );
    }

    #[test]
    fn compressed_batches_are_decompressed_and_corrupt_ones_reported() {
        let written = [
            record(40, 1_000, Some(b"key".to_vec()), vec![7; 90]),
            record(41, 1_005, None, vec![8; 90]),
        ];
        for codec in [Compression::None, Compression::Gzip, Compression::Snappy] {
            let mut log = batch(&written, codec).freeze();
            let read = next_unpacked(&mut log).unwrap().unwrap();
            let values: Vec<_> = read
                .records()
                .map(|record| record.unwrap().value.unwrap().to_vec())
                .collect();
            assert_eq!(values, [vec![7; 90], vec![8; 90]], "{codec:?}");
        }
        let mut broken = patched(batch(&written, Compression::Gzip), HEADER_BYTES, &[0]);
        let error = next_unpacked(&mut broken).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("cannot decompress the batch at offset 40 (codec 1)"),
            "{error}"
        );
        let mut unknown = patched(two(), at::ATTRIBUTES, &[0, 7]);
        let error = next_unpacked(&mut unknown).unwrap_err();
        assert!(
            error.to_string().contains("codec 7 is not built in"),
            "{error}"
        );
    }

    proptest! {
        #[test]
        fn batches_from_the_codec_crate_are_read(
            records in prop::collection::vec(
                (
                    0_i64..2_000_000_000_000,
                    prop::option::of(prop::collection::vec(any::<u8>(), 0..40)),
                    prop::collection::vec(any::<u8>(), 0..300)
                ),
                1..20,
            ),
            base in 0_i64..1_000_000_000_000,
        ) {
            let written: Vec<_> = (base..)
                .zip(&records)
                .map(|(offset, (at, key, value))| record(offset, *at, key.clone(), value.clone()))
                .collect();
            let mut log = batch(&written, Compression::None).freeze();
            let batch = next_batch(&mut log).unwrap().unwrap();
            prop_assert!(log.is_empty());
            prop_assert_eq!(
                (batch.base_offset, batch.next_offset),
                (base, base + records.len() as i64)
            );
            for (read, written) in batch.records().zip(&written) {
                let read = read.unwrap();
                prop_assert_eq!(
                    (read.offset, read.timestamp_ms),
                    (written.offset, written.timestamp)
                );
                prop_assert_eq!(
                    (read.key, read.value),
                    (written.key.as_deref(), written.value.as_deref())
                );
            }
            prop_assert_eq!(batch.records().count(), records.len());
        }
    }
}
