//! The results of the audit: per partition, per producer and partition, and for lost records.

use serde::{Deserialize, Serialize};

use chaos_common::ids::{LeaderEpoch, PartitionIndex, ProducerIndex, TopicName, TopicPartition};

/// A partition, read from its beginning to its end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The log start offset.
    pub log_start_offset: i64,
    /// The offset after the last record that was read.
    pub end_offset: i64,
    /// The number of data records in that range.
    pub records: u64,
    /// The size of its record batches. Runs before 2.0.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The number of control records.
    pub control_records: u64,
    /// Offsets in that range without a record, because of compaction or a gap.
    pub missing_offsets: u64,
    /// Records that do not identify a producer of this run.
    pub foreign: u64,
    /// Records with a wrong checksum.
    pub corrupt: u64,
    /// Records that are too short to have a checksum.
    pub unchecked: u64,
    /// The leader epochs in the log, with their first offsets. The list is bounded.
    pub epochs: Vec<EpochStart>,
    /// Why the partition could not be read to its end. If set, the counts and offsets are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
}

impl AuditPartition {
    /// An empty log that begins at this offset.
    pub fn empty(partition: TopicPartition, log_start_offset: i64) -> Self {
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
pub struct EpochStart {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// First offset written in it.
    pub start_offset: i64,
}

/// A producer's records on one partition: the outcomes that its client reported, compared with the
/// log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPair {
    /// The group.
    pub group: String,
    /// The producer.
    pub producer: ProducerIndex,
    /// The topic.
    pub topic: TopicName,
    /// The partition. -1, with `found` 0, is for records that failed before they were assigned one.
    pub partition: PartitionIndex,
    /// The record counts.
    #[serde(flatten)]
    pub counts: AuditCounts,
}

/// Record counts by reported outcome and presence in the log. Except in `duplicated`, a record
/// counts once, even if it has copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditCounts {
    /// Records that the client reported as written.
    pub acknowledged: u64,
    /// Records in the log, whatever the client reported.
    pub found: u64,
    /// Acknowledged records that are not in the log.
    pub lost: u64,
    /// Copies beyond the first.
    pub duplicated: u64,
    /// Records that follow one that was sent later.
    pub out_of_order: u64,
    /// Records that the client reported as definitely not written.
    pub failed: u64,
    /// Failed records that are in the log anyway.
    pub failed_found: u64,
    /// Records whose outcome the client could not determine.
    pub indeterminate: u64,
    /// Indeterminate records that are in the log.
    pub indeterminate_found: u64,
    /// Records in the log for which the client reported no outcome on this partition.
    #[serde(rename = "untold_found")]
    pub unreported_found: u64,
}

impl AuditCounts {
    /// All counts, in the order of the CSV columns.
    pub fn in_order(&self) -> [u64; 10] {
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
    pub fn add(&mut self, other: &Self) {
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
    pub group: String,
    /// The producer.
    pub producer: ProducerIndex,
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The sequence number of the first.
    pub first_sequence: u32,
    /// The sequence number of the last. Records in between that went to other partitions, or were
    /// not acknowledged, are not lost.
    pub last_sequence: u32,
    /// The number of lost records.
    pub records: u64,
    /// The scheduled send time of the producer's preceding record in the log, if there is one.
    pub due_after_us: Option<i64>,
    /// The scheduled send time of its next record in the log, if there is one.
    pub due_before_us: Option<i64>,
    /// Where in the log they should have been.
    pub place: LostPlace,
}

/// Where lost records belong in a partition's log, inferred from the records around them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "at", rename_all = "snake_case")]
pub enum LostPlace {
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
    pub took_us: u64,
    /// Records read.
    pub records: u64,
    /// Bytes read.
    pub bytes: u64,
    /// Records that producers passed to their clients.
    pub sent: u64,
    /// Outcomes that the clients reported for them.
    pub outcomes: u64,
    /// Records whose outcomes were dropped because of the audit's tracking limit.
    pub refused: u64,
    /// Lost records that are counted but not listed, because there were too many ranges.
    #[serde(rename = "lost_untold")]
    pub lost_unlisted: u64,
    /// Groups whose records are too short to identify their producer, and so were not audited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unidentified: Vec<String>,
}
