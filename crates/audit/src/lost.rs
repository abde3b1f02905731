//! Locates where in a log the missing records should have been. No I/O.
//!
//! Every batch carries its leader epoch. If an acknowledged record was truncated because the new
//! leader did not have it, the producer's records before the gap are from one epoch and those after
//! it from a later one.

use chaos_common::ids::LeaderEpoch;
use chaos_recording::audit::{AuditPartition, LostPlace, LostRecords};

use super::check::EPOCHS_MAX;
use super::ledger::{Outcomes, ProducerEntry};
use super::sequences::Sequences;

/// A record that is in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FoundRecord {
    pub(super) sequence: u32,
    pub(super) offset: i64,
    pub(super) due_us: Option<i64>,
}

/// A producer's first and last record in one epoch, by sequence number.
#[derive(Clone, Copy, Debug)]
struct EpochSpan {
    epoch: LeaderEpoch,
    first: FoundRecord,
    last: FoundRecord,
    /// Whether it also covers later epochs, because the epoch limit was reached.
    covers_later: bool,
}

/// A producer's records on a partition, by the epoch in which they were written.
#[derive(Debug, Default)]
pub(super) struct EpochSpans(Vec<EpochSpan>);

impl EpochSpans {
    pub(super) fn add(&mut self, epoch: LeaderEpoch, record: FoundRecord) {
        let is_full = self.0.len() >= EPOCHS_MAX;
        match self
            .0
            .last_mut()
            .filter(|last| last.epoch == epoch || is_full)
        {
            Some(last) => {
                last.covers_later |= last.epoch != epoch;
                if record.sequence < last.first.sequence {
                    last.first = record;
                }
                if record.sequence > last.last.sequence {
                    last.last = record;
                }
            }
            None => self.0.push(EpochSpan {
                epoch,
                first: record,
                last: record,
                covers_later: false,
            }),
        }
    }

    fn before(&self, sequence: u32) -> Option<&EpochSpan> {
        self.0
            .iter()
            .rev()
            .find(|span| span.first.sequence < sequence)
    }

    fn following(&self, sequence: u32) -> Option<&EpochSpan> {
        self.0.iter().find(|span| span.last.sequence > sequence)
    }
}

/// Groups a producer's lost records into ranges that contain no surviving acknowledged record of
/// this partition.
pub(super) fn lost_ranges<'a>(
    producer: &'a ProducerEntry,
    missing: &'a Sequences,
    outcomes: &'a Outcomes,
    found: &'a EpochSpans,
    log: &'a AuditPartition,
) -> impl Iterator<Item = LostRecords> + 'a {
    let mut ranges = missing.ranges().peekable();
    std::iter::from_fn(move || {
        let (first, mut last) = ranges.next()?.into_inner();
        let mut records = u64::from(last - first) + 1;
        // Sequence numbers on one partition have gaps where records went to other partitions.
        while let Some(next) =
            ranges.next_if(|next| outcomes.acknowledged.count_between(last, *next.start()) == 0)
        {
            records += u64::from(next.end() - next.start()) + 1;
            last = *next.end();
        }
        Some(lost_range(producer, first, last, records, found, log))
    })
}

fn lost_range(
    producer: &ProducerEntry,
    first: u32,
    last: u32,
    records: u64,
    found: &EpochSpans,
    log: &AuditPartition,
) -> LostRecords {
    let before = found.before(first);
    let following = found.following(last);
    let next_epoch = |after: LeaderEpoch| log.epochs.iter().find(|start| start.epoch > after);
    let change = |epoch_before: Option<LeaderEpoch>, at: &chaos_recording::audit::EpochStart| {
        LostPlace::LeaderChange {
            epoch_before,
            epoch: at.epoch,
            start_offset: at.start_offset,
        }
    };
    // The start offsets of epochs beyond the limit are unknown.
    let last_stored = log
        .epochs
        .last()
        .map(|start| start.epoch)
        .filter(|_| log.epochs.len() >= EPOCHS_MAX);
    let place = match (before, following) {
        (Some(before), Some(following))
            if before.epoch >= following.epoch && !before.covers_later =>
        {
            LostPlace::WithinEpoch {
                epoch: before.epoch,
            }
        }
        (Some(before), _)
            if before.covers_later || last_stored.is_some_and(|last| before.epoch >= last) =>
        {
            LostPlace::SinceEpoch {
                epoch: before.epoch,
            }
        }
        (Some(before), _) => match next_epoch(before.epoch) {
            Some(next) => change(Some(before.epoch), next),
            None => LostPlace::AtEnd {
                epoch: before.epoch,
                end_offset: log.end_offset,
            },
        },
        (None, _) if log.log_start_offset > 0 => LostPlace::BeforeStart {
            log_start_offset: log.log_start_offset,
        },
        (None, Some(following)) => match log
            .epochs
            .iter()
            .find(|start| start.epoch == following.epoch)
        {
            Some(start) if start.epoch.0 > 0 => change(None, start),
            Some(_) => LostPlace::Nowhere,
            None => last_stored.map_or(LostPlace::Nowhere, |epoch| LostPlace::SinceEpoch { epoch }),
        },
        (None, None) => LostPlace::Nowhere,
    };
    LostRecords {
        group: producer.group.clone(),
        producer: producer.producer,
        topic: log.topic.clone(),
        partition: log.partition,
        first_sequence: first,
        last_sequence: last,
        records,
        due_after_us: before.and_then(|span| span.last_below(first)),
        due_before_us: following.and_then(|span| span.first_above(last)),
        place,
    }
}

impl EpochSpan {
    /// Due time of the last record if it precedes `sequence`, otherwise of the first, which is the
    /// nearest one known.
    fn last_below(&self, sequence: u32) -> Option<i64> {
        if self.last.sequence < sequence {
            self.last.due_us
        } else {
            self.first.due_us
        }
    }

    fn first_above(&self, sequence: u32) -> Option<i64> {
        if self.first.sequence > sequence {
            self.first.due_us
        } else {
            self.last.due_us
        }
    }
}
