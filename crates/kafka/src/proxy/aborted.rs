//! Finds the records of a Fetch response that a consumer must process.

use std::collections::BTreeSet;

use kafka_protocol::messages::fetch_response;

use crate::wire::batch_header::batch_headers;

/// See [`super::PartitionReply::data_end`]. An aborted transaction lasts from its first offset to
/// its producer's next marker.
pub(super) fn data_end(log: &[u8], aborted: &[fetch_response::AbortedTransaction]) -> Option<i64> {
    let mut coming: Vec<(i64, i64)> = aborted
        .iter()
        .map(|transaction| (transaction.first_offset, transaction.producer_id.0))
        .collect();
    coming.sort_unstable_by(|first, other| other.cmp(first));
    let mut open = BTreeSet::new();
    let mut end = None;
    for batch in batch_headers(log) {
        while let Some((_, producer)) =
            coming.pop_if(|(first_offset, _)| *first_offset < batch.next_offset)
        {
            open.insert(producer);
        }
        match batch.txn_producer_id {
            Some(producer) if batch.records == 0 => {
                open.remove(&producer);
            }
            Some(producer) if open.contains(&producer) => {}
            _ if batch.records == 0 => {}
            _ => end = Some(batch.next_offset),
        }
    }
    end
}
