//! The local copy of the metadata log: a committed image, a latest image, and the uncommitted
//! records between them.
//!
//! A controller failover can truncate uncommitted records. The latest image is then rebuilt from
//! the committed one.

use std::collections::{BTreeMap, VecDeque};

use super::event::{LogEntry, TailRecord};
use super::image::{Change, Image};
use super::record::{ControlRecord, MetadataRecord};
use crate::wire::log::{LogBatch, LogError, LogRecord};
use chaos_common::ids::LeaderEpoch;

/// A position between two log records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct OffsetAndEpoch {
    /// Offset of the next record.
    pub(super) offset: i64,
    /// Epoch of the record before it; 0 at the beginning.
    pub(super) epoch: i32,
}

/// Counts of skipped records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    /// Records that the image does not need, by Kafka's record type ID.
    pub(crate) by_kind: BTreeMap<i16, u64>,
    /// Records that could not be decoded or applied.
    pub(crate) refused: u64,
}

#[derive(Debug, Default)]
pub(super) struct LocalLog {
    committed: Image,
    committed_to: OffsetAndEpoch,
    latest: Image,
    end: OffsetAndEpoch,
    /// Records between `committed_to` and `end`, in order.
    pending: VecDeque<PendingRecord>,
    skipped: Skipped,
}

#[derive(Debug)]
struct PendingRecord {
    offset: i64,
    epoch: i32,
    timestamp_ms: i64,
    entry: LogEntry,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum AppendError {
    /// The batch starts after the end of the log.
    #[error("a batch begins at offset {offset}, expected {end}")]
    Gap { offset: i64, end: i64 },
    #[error(transparent)]
    Log(#[from] LogError),
}

impl LocalLog {
    /// A log that begins with a snapshot.
    pub(super) fn loaded(image: Image, at: OffsetAndEpoch, skipped: Skipped) -> Self {
        Self {
            committed: image.clone(),
            committed_to: at,
            latest: image,
            end: at,
            pending: VecDeque::new(),
            skipped,
        }
    }

    pub(super) fn end(&self) -> OffsetAndEpoch {
        self.end
    }

    /// The first uncommitted offset.
    pub(super) fn committed_to(&self) -> i64 {
        self.committed_to.offset
    }

    pub(super) fn pending(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn committed(&self) -> &Image {
        &self.committed
    }

    pub(super) fn latest(&self) -> &Image {
        &self.latest
    }

    pub(super) fn skipped(&self) -> &Skipped {
        &self.skipped
    }

    /// Appends a batch and passes each new record to `emit`.
    pub(super) fn append(
        &mut self,
        batch: &LogBatch,
        mut emit: impl FnMut(&TailRecord),
    ) -> Result<(), AppendError> {
        if batch.base_offset > self.end.offset {
            return Err(AppendError::Gap {
                offset: batch.base_offset,
                end: self.end.offset,
            });
        }
        for record in batch.records() {
            let record = record?;
            if record.offset < self.end.offset {
                continue;
            }
            let entry = decode_entry(batch.is_control, &record);
            let change = apply_entry(&mut self.latest, &entry);
            self.count(&entry, &change);
            self.end = OffsetAndEpoch {
                offset: record.offset + 1,
                epoch: batch.leader_epoch,
            };
            let LogRecord {
                offset,
                timestamp_ms,
                ..
            } = record;
            let emitted = TailRecord {
                offset,
                controller_epoch: LeaderEpoch(batch.leader_epoch),
                timestamp_ms,
                entry,
                change,
            };
            emit(&emitted);
            self.pending.push_back(PendingRecord {
                offset,
                epoch: batch.leader_epoch,
                timestamp_ms,
                entry: emitted.entry,
            });
        }
        self.end.offset = self.end.offset.max(batch.next_offset);
        Ok(())
    }

    /// Commits all records before this offset. Returns whether the committed offset advanced.
    pub(super) fn commit(&mut self, high_watermark: i64) -> bool {
        let to = high_watermark.min(self.end.offset);
        if to <= self.committed_to.offset {
            return false;
        }
        let committed = self.pending.partition_point(|record| record.offset < to);
        for record in self.pending.drain(..committed) {
            apply_entry(&mut self.committed, &record.entry);
            self.committed_to.epoch = record.epoch;
        }
        self.committed_to.offset = to;
        true
    }

    pub(super) fn emit_pending(&self, mut emit: impl FnMut(&TailRecord)) {
        let mut image = self.committed.clone();
        for record in &self.pending {
            let controller_epoch = LeaderEpoch(record.epoch);
            let entry = record.entry.clone();
            let change = apply_entry(&mut image, &entry);
            emit(&TailRecord {
                offset: record.offset,
                controller_epoch,
                timestamp_ms: record.timestamp_ms,
                entry,
                change,
            });
        }
    }

    /// The offset at which our log diverges from that of a controller whose `epoch` ends at
    /// `end_offset`. See Java's `ReplicatedLog.truncateToEndOffset`.
    pub(super) fn divergence(&self, epoch: i32, end_offset: i64) -> i64 {
        if epoch == 0 {
            return end_offset;
        }
        let of_epoch = self.end_of(epoch);
        if of_epoch.epoch == epoch {
            of_epoch.offset.min(end_offset)
        } else {
            of_epoch.offset
        }
    }

    /// The end of the largest epoch that is at most `epoch`.
    fn end_of(&self, epoch: i32) -> OffsetAndEpoch {
        let mut before = self.committed_to.epoch;
        for record in &self.pending {
            if record.epoch > epoch {
                return OffsetAndEpoch {
                    offset: record.offset,
                    epoch: before,
                };
            }
            before = record.epoch;
        }
        self.end
    }

    /// Removes all records from this offset on, which must be uncommitted, and returns their
    /// number.
    pub(super) fn truncate(&mut self, to_offset: i64) -> u64 {
        let kept = self
            .pending
            .partition_point(|record| record.offset < to_offset);
        let removed = self.pending.split_off(kept).len();
        self.latest = self.committed.clone();
        for record in &self.pending {
            apply_entry(&mut self.latest, &record.entry);
        }
        let epoch = self
            .pending
            .back()
            .map_or(self.committed_to.epoch, |record| record.epoch);
        self.end = OffsetAndEpoch {
            offset: to_offset,
            epoch,
        };
        removed as u64
    }

    fn count(&mut self, entry: &LogEntry, change: &Change) {
        if let LogEntry::Metadata(MetadataRecord::Other { api_key }) = entry {
            *self.skipped.by_kind.entry(*api_key).or_default() += 1;
        }
        self.skipped.refused += u64::from(matches!(change, Change::Refused { .. }));
    }
}

pub(super) fn decode_entry(is_control: bool, record: &LogRecord<'_>) -> LogEntry {
    let value = record.value.unwrap_or_default();
    let entry = if is_control {
        ControlRecord::decode(record.key.unwrap_or_default(), value).map(LogEntry::Control)
    } else {
        MetadataRecord::decode(value).map(LogEntry::Metadata)
    };
    entry.unwrap_or_else(|error| LogEntry::Unreadable {
        reason: error.to_string(),
    })
}

pub(super) fn apply_entry(image: &mut Image, entry: &LogEntry) -> Change {
    match entry {
        LogEntry::Metadata(record) => {
            image
                .replay(record)
                .unwrap_or_else(|error| Change::Refused {
                    reason: error.to_string(),
                })
        }
        LogEntry::Control(ControlRecord::LeaderChange { leader }) => {
            Change::ControllerElected { node: *leader }
        }
        LogEntry::Control(_) => Change::Nothing,
        LogEntry::Unreadable { reason } => Change::Refused {
            reason: reason.clone(),
        },
    }
}
