//! The header of a record batch (format v2), read without touching its records.

use std::hash::BuildHasher;

use bytes::Buf;
use rustc_hash::FxBuildHasher;
use serde::{Deserialize, Serialize};

use super::batch::{HEADER_BYTES, at};

/// The base offset and length fields, which the length excludes.
pub(super) const PREFIX_BYTES: usize = 12;
pub(super) const MAGIC_AT: usize = 16;
/// The only format that is read.
pub(super) const MAGIC: u8 = 2;
pub(super) const TRANSACTIONAL_BIT: i16 = 1 << 4;
pub(super) const CONTROL_BIT: i16 = 1 << 5;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchHeader {
    pub bytes: usize,
    pub next_offset: i64,
    /// 0 for a control batch.
    pub records: u32,
    /// That of its first record.
    pub timestamp_ms: i64,
    pub fingerprint: u64,
    /// The producer ID, if the batch is part of a transaction or ends one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub txn_producer_id: Option<i64>,
    /// A checksum of the records of an idempotent batch in a Produce request, whose fingerprint
    /// covers only their sequence numbers.
    pub records_crc: u32,
}

/// Identifies a batch by fields that a broker never changes. The checksum is not among them:
/// brokers correct the maximum timestamp.
pub(super) fn fingerprint(header: &[u8]) -> u64 {
    let is_idempotent = i64_at(header, at::PRODUCER_ID) >= 0;
    let identity = if is_idempotent {
        at::PRODUCER_ID..at::RECORD_COUNT
    } else {
        at::BASE_TIMESTAMP..at::MAX_TIMESTAMP
    };
    FxBuildHasher.hash_one((&header[identity], &header[at::RECORD_COUNT..HEADER_BYTES]))
}

/// The complete batches at the start of `log`. They end at the first one that is cut off or
/// malformed.
pub(crate) fn batch_headers(mut log: &[u8]) -> impl Iterator<Item = BatchHeader> {
    std::iter::from_fn(move || {
        let header = log.get(..HEADER_BYTES)?;
        if header[MAGIC_AT] != MAGIC {
            return None;
        }
        let bytes = PREFIX_BYTES + usize::try_from(i32_at(header, at::LENGTH)).ok()?;
        if bytes < HEADER_BYTES {
            return None;
        }
        log = log.get(bytes..)?;
        let is_control = i16_at(header, at::ATTRIBUTES) & CONTROL_BIT != 0;
        let last_delta = i32_at(header, at::LAST_OFFSET_DELTA);
        Some(BatchHeader {
            bytes,
            next_offset: i64_at(header, 0).saturating_add(i64::from(last_delta) + 1),
            records: if is_control {
                0
            } else {
                u32::try_from(i32_at(header, at::RECORD_COUNT)).ok()?
            },
            timestamp_ms: i64_at(header, at::BASE_TIMESTAMP),
            fingerprint: fingerprint(header),
            txn_producer_id: (i16_at(header, at::ATTRIBUTES) & TRANSACTIONAL_BIT != 0)
                .then(|| i64_at(header, at::PRODUCER_ID)),
            records_crc: 0,
        })
    })
}

/// The batch of one partition in a Produce request. Brokers accept exactly one.
pub(crate) fn produced_batch(records: &[u8]) -> Option<BatchHeader> {
    let header = batch_headers(records).next()?;
    let is_idempotent = i64_at(records, at::PRODUCER_ID) >= 0;
    Some(BatchHeader {
        records_crc: if is_idempotent {
            crc32c::crc32c(&records[HEADER_BYTES..header.bytes])
        } else {
            0
        },
        ..header
    })
}

pub(super) fn i16_at(bytes: &[u8], at: usize) -> i16 {
    (&bytes[at..]).get_i16()
}

pub(super) fn i32_at(bytes: &[u8], at: usize) -> i32 {
    (&bytes[at..]).get_i32()
}

pub(super) fn i64_at(bytes: &[u8], at: usize) -> i64 {
    (&bytes[at..]).get_i64()
}
