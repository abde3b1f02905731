//! Compares the ranges that a group processed on one partition with the partition's log.

use std::ops::Range;

use roaring::RoaringTreemap;

use super::shape::LogShape;
use super::{PartitionHistory, ProcessedRange};
use chaos_common::ids::TopicPartition;
use chaos_recording::groups::{Anomaly, AnomalyKind};

/// Anomalies of one kind that begin within this time are reported as one.
const MERGE_WINDOW_US: i64 = 1_000_000;

pub(super) struct OffsetFindings {
    pub(super) anomalies: Vec<Anomaly>,
    pub(super) unread: u64,
}

fn set(offsets: Range<u64>) -> RoaringTreemap {
    let mut set = RoaringTreemap::new();
    if !offsets.is_empty() {
        set.insert_range(offsets);
    }
    set
}

pub(super) fn check(
    partition: &TopicPartition,
    history: &PartitionHistory,
    log: &LogShape,
    reads_committed: bool,
) -> OffsetFindings {
    let mut anomalies: Vec<Anomaly> = Vec::new();
    let mut found = |kind, offsets: RoaringTreemap, at_us: i64| {
        let Some((first_offset, last_offset)) = offsets.min().zip(offsets.max()) else {
            return;
        };
        let last = anomalies.iter_mut().rfind(|last| last.kind == kind);
        match last
            .filter(|last| at_us - last.at_us < MERGE_WINDOW_US && last.last_offset < first_offset)
        {
            Some(last) => {
                last.last_offset = last_offset;
                last.records += offsets.len();
            }
            None => {
                anomalies.push(Anomaly {
                    kind,
                    partition: partition.clone(),
                    first_offset,
                    last_offset,
                    records: offsets.len(),
                    at_us,
                });
            }
        }
    };
    let records = log.visible(false);
    let mut processed = RoaringTreemap::new();
    // Where the group moved forward without reading. It may come back for those offsets.
    let mut furthest = 0;
    let mut jumps = Vec::new();
    for (at, segment) in history.segments.iter().enumerate() {
        let Range { start, end } = segment.offsets.clone();
        let [from_us, until_us] = segment.times_us;
        let cut = truncation(segment, history.segments.get(at + 1), log);
        found(AnomalyKind::Truncated, set(cut..end), until_us);
        if cut == start {
            continue;
        }
        let read = set(start..cut) & &records;
        found(AnomalyKind::Reprocessed, &read & &processed, from_us);
        found(
            AnomalyKind::OutOfOrder,
            (set(start..cut.min(furthest)) & &records) - &processed,
            from_us,
        );
        found(AnomalyKind::AbortedSeen, &read & &log.aborted, from_us);
        processed |= read;
        jumps.push((furthest..start, from_us));
        furthest = furthest.max(cut);
    }
    // An offset past the end is left over from a truncated log, and the client will reset it.
    let passed = history
        .committed
        .into_iter()
        .chain(history.segments.is_empty().then_some(history.position))
        .filter(|offset| *offset <= log.offsets.end);
    let frontier = passed.fold(furthest.max(log.offsets.start), u64::max);
    let missing = log.visible(reads_committed) - processed;
    for (offsets, at_us) in jumps
        .into_iter()
        .chain([(furthest..frontier, history.last_us)])
    {
        found(AnomalyKind::Skipped, set(offsets) & &missing, at_us);
    }
    OffsetFindings {
        anomalies,
        unread: (set(frontier..log.offsets.end) & missing).len(),
    }
}

/// The first offset of a segment that no longer holds the record that was read, or the segment's
/// end.
///
/// Truncation removes a suffix of the log, and the new leader's epoch begins where it was cut.
fn truncation(segment: &ProcessedRange, next: Option<&ProcessedRange>, log: &LogShape) -> u64 {
    let Range { start, end } = segment.offsets;
    let differs = |offset: u64, at: usize| {
        let replaced = |read: [u32; 2]| {
            log.fingerprints
                .get(&offset)
                .is_some_and(|found| *found != read[at])
        };
        offset >= log.offsets.end || segment.fingerprints.is_some_and(replaced)
    };
    if differs(start, 0) {
        start
    } else if differs(end - 1, 1) {
        let within = |offset: &u64| (start.max(log.offsets.start) + 1..end).contains(offset);
        // If several epochs qualify, the offset at which the client resumed identifies the right
        // one.
        let resumed = next
            .map(|next| next.offsets.start)
            .filter(|offset| within(offset) && log.epochs.contains(offset));
        resumed
            .or(log.epochs.iter().copied().rfind(within))
            .unwrap_or(log.offsets.end.min(end - 1))
    } else {
        end
    }
}
