//! Reads the keys and values of a closed batch back, with the codec crate. `log` also reads
//! headers.

use bytes::Bytes;
use kafka_protocol::records::RecordBatchDecoder;

use crate::wire::batch::decompressed;

/// A record of a closed batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenRecord {
    /// Its timestamp in Unix milliseconds.
    pub(crate) timestamp_ms: i64,
    /// Its key.
    pub(crate) key: Option<Bytes>,
    /// Its value.
    pub(crate) value: Bytes,
}

/// The records of one batch, in order; `None` if these bytes are not one.
pub(crate) fn records_of(batch: Bytes) -> Option<Vec<WrittenRecord>> {
    let mut batch = decompressed(batch)?;
    let set = RecordBatchDecoder::decode(&mut batch)
        .ok()
        .filter(|_| batch.is_empty())?;
    let records = set.records.into_iter();
    Some(
        records
            .map(|record| WrittenRecord {
                timestamp_ms: record.timestamp,
                key: record.key,
                value: record.value.unwrap_or_default(),
            })
            .collect(),
    )
}
