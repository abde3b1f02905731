//! The results of the audit: per partition, per producer and partition, and for lost records.

use serde::{Deserialize, Serialize};

use crate::ids::{LeaderEpoch, PartitionIndex, ProducerIndex, TopicName, TopicPartition};

/// A partition, read from its beginning to its end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditPartition {
    /// The topic.
    pub(crate) topic: TopicName,
    /// The partition.
    pub(crate) partition: PartitionIndex,
    /// The log start offset.
    pub(crate) log_start_offset: i64,
    /// The offset after the last record that was read.
    pub(crate) end_offset: i64,
    /// The number of data records in that range.
    pub(crate) records: u64,
    /// The size of its record batches. Runs before 2.0.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bytes: Option<u64>,
    /// The number of control records.
    pub(crate) control_records: u64,
    /// Offsets in that range without a record, because of compaction or a gap.
    pub(crate) missing_offsets: u64,
    /// Records that do not identify a producer of this run.
    pub(crate) foreign: u64,
    /// Records with a wrong checksum.
    pub(crate) corrupt: u64,
    /// Records that are too short to have a checksum.
    pub(crate) unchecked: u64,
    /// The leader epochs in the log, with their first offsets. The list is bounded.
    pub(crate) epochs: Vec<EpochStart>,
    /// Why the partition could not be read to its end. If set, the counts and offsets are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unread: Option<String>,
}

impl AuditPartition {
    /// An empty log that begins at this offset.
    pub(crate) fn empty(partition: TopicPartition, log_start_offset: i64) -> Self {
        Self {
            topic: partition.topic,
            partition: partition.partition,
            log_start_offset,
            end_offset: log_start_offset,
            records: 0,
            bytes: None,
            control_records: 0,
            missing_offsets: 0,
            foreign: 0,
            corrupt: 0,
            unchecked: 0,
            epochs: Vec::new(),
            unread: None,
        }
    }
}

/// The start of a leader epoch in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EpochStart {
    /// The epoch.
    pub(crate) epoch: LeaderEpoch,
    /// First offset written in it.
    pub(crate) start_offset: i64,
}

/// A producer's records on one partition: the outcomes that its client reported, compared with the
/// log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPair {
    /// The group.
    pub(crate) group: String,
    /// The producer.
    pub(crate) producer: ProducerIndex,
    /// The topic.
    pub(crate) topic: TopicName,
    /// The partition. -1, with `found` 0, is for records that failed before they were assigned one.
    pub(crate) partition: PartitionIndex,
    /// The record counts.
    #[serde(flatten)]
    pub(crate) counts: AuditCounts,
}

/// Record counts by reported outcome and presence in the log. Except in `duplicated`, a record
/// counts once, even if it has copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AuditCounts {
    /// Records that the client reported as written.
    pub(crate) acknowledged: u64,
    /// Records in the log, whatever the client reported.
    pub(crate) found: u64,
    /// Acknowledged records that are not in the log.
    pub(crate) lost: u64,
    /// Copies beyond the first.
    pub(crate) duplicated: u64,
    /// Records that follow one that was sent later.
    pub(crate) out_of_order: u64,
    /// Records that the client reported as definitely not written.
    pub(crate) failed: u64,
    /// Failed records that are in the log anyway.
    pub(crate) failed_found: u64,
    /// Records whose outcome the client could not determine.
    pub(crate) indeterminate: u64,
    /// Indeterminate records that are in the log.
    pub(crate) indeterminate_found: u64,
    /// Records in the log for which the client reported no outcome on this partition.
    #[serde(rename = "untold_found")]
    pub(crate) unreported_found: u64,
}

impl AuditCounts {
    /// All counts, in the order of the CSV columns.
    pub(crate) fn in_order(&self) -> [u64; 10] {
        [
            self.acknowledged,
            self.found,
            self.lost,
            self.duplicated,
            self.out_of_order,
            self.failed,
            self.failed_found,
            self.indeterminate,
            self.indeterminate_found,
            self.unreported_found,
        ]
    }

    /// Adds another set of counts.
    pub(crate) fn add(&mut self, other: &Self) {
        self.acknowledged += other.acknowledged;
        self.found += other.found;
        self.lost += other.lost;
        self.duplicated += other.duplicated;
        self.out_of_order += other.out_of_order;
        self.failed += other.failed;
        self.failed_found += other.failed_found;
        self.indeterminate += other.indeterminate;
        self.indeterminate_found += other.indeterminate_found;
        self.unreported_found += other.unreported_found;
    }
}

/// Consecutive records of one producer that were acknowledged on a partition but are not in its
/// log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRecords {
    /// The group.
    pub(crate) group: String,
    /// The producer.
    pub(crate) producer: ProducerIndex,
    /// The topic.
    pub(crate) topic: TopicName,
    /// The partition.
    pub(crate) partition: PartitionIndex,
    /// The sequence number of the first.
    pub(crate) first_sequence: u32,
    /// The sequence number of the last. Records in between that went to other partitions, or were
    /// not acknowledged, are not lost.
    pub(crate) last_sequence: u32,
    /// The number of lost records.
    pub(crate) records: u64,
    /// The scheduled send time of the producer's preceding record in the log, if there is one.
    pub(crate) due_after_us: Option<i64>,
    /// The scheduled send time of its next record in the log, if there is one.
    pub(crate) due_before_us: Option<i64>,
    /// Where in the log they should have been.
    pub(crate) place: LostPlace,
}

/// Where lost records belong in a partition's log, inferred from the records around them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "at", rename_all = "snake_case")]
pub(crate) enum LostPlace {
    /// At the start of a leader epoch: the new leader did not have them, and the other replicas
    /// truncated to this offset.
    LeaderChange {
        /// The epoch of the producer's preceding record, if there is one.
        epoch_before: Option<LeaderEpoch>,
        /// The next epoch in the log.
        epoch: LeaderEpoch,
        /// Its first offset.
        start_offset: i64,
    },
    /// Before the log start offset: deleted by request or by retention.
    BeforeStart {
        /// The partition's first remaining offset.
        log_start_offset: i64,
    },
    /// Within one leader epoch.
    WithinEpoch {
        /// That epoch.
        epoch: LeaderEpoch,
    },
    /// In this epoch or a later one. The log has more epochs than the audit tracks.
    SinceEpoch {
        /// The earliest possible epoch.
        epoch: LeaderEpoch,
    },
    /// After the producer's last record in the log, with no later epoch.
    AtEnd {
        /// The epoch of that record.
        epoch: LeaderEpoch,
        /// The log end offset.
        end_offset: i64,
    },
    /// The log has no record of the producer, as when the topic was recreated.
    Nowhere,
    /// The topic or partition no longer exists.
    NoPartition,
}

/// The totals of a finished audit, over all producers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEnded {
    /// The audit's duration, in microseconds.
    pub(crate) took_us: u64,
    /// Records read.
    pub(crate) records: u64,
    /// Bytes read.
    pub(crate) bytes: u64,
    /// Records that producers passed to their clients.
    pub(crate) sent: u64,
    /// Outcomes that the clients reported for them.
    pub(crate) outcomes: u64,
    /// Records whose outcomes were dropped because of the audit's tracking limit.
    pub(crate) refused: u64,
    /// Lost records that are counted but not listed, because there were too many ranges.
    #[serde(rename = "lost_untold")]
    pub(crate) lost_unlisted: u64,
    /// Groups whose records are too short to identify their producer, and so were not audited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unidentified: Vec<String>,
}
