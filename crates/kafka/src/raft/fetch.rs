//! Builds Fetch and FetchSnapshot requests for `__cluster_metadata` and converts their responses.
//! `machine` schedules them, and `tail` sends them.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use kafka_protocol::messages::{
    FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::local_log::OffsetAndEpoch;
use crate::wire::error::ErrorCode;

const TOPIC: &str = "__cluster_metadata";
/// Its topic ID, which is the same in every cluster.
const TOPIC_ID: Uuid = Uuid::from_u128(1);
/// The size limit of a response, unless a single batch is larger.
const BYTES_MAX: i32 = 8 * 1024 * 1024;
/// From this version on, a Fetch carries the known high watermark and returns as soon as that
/// advances.
const HIGH_WATERMARK_SINCE: i16 = 18;
/// How long a controller may hold a Fetch when it has nothing new. Active controllers write twice a
/// second.
pub(super) const WAIT: Duration = Duration::from_millis(500);
/// The wait while a commit is pending, in versions where a commit does not end the Fetch. Short, so
/// that the commit is seen promptly.
const COMMIT_WAIT: Duration = Duration::from_millis(5);
/// The wait once a commit has been pending for longer than [`COMMIT_SOON`].
const LATE_COMMIT_WAIT: Duration = Duration::from_millis(50);
/// The longest time that a commit takes in a healthy quorum.
const COMMIT_SOON: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FetchParams {
    pub(super) leader_epoch: i32,
    /// The position to fetch from.
    pub(super) from: OffsetAndEpoch,
    pub(super) high_watermark: Option<i64>,
    pub(super) uncommitted_for: Option<Duration>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct FetchResult {
    pub(super) error: Option<ErrorCode>,
    /// The first uncommitted offset, or `None` if the controller does not know it yet.
    pub(super) high_watermark: Option<i64>,
    /// Set if the controller's log diverges from ours: this epoch ends at this offset.
    pub(super) diverging: Option<OffsetAndEpoch>,
    /// Set if the offset precedes the log start: a snapshot covers everything before this point.
    pub(super) snapshot: Option<OffsetAndEpoch>,
    /// Record batches. The last may be truncated.
    pub(super) records: Bytes,
}

pub(super) fn fetch_request(params: &FetchParams, version: i16) -> FetchRequest {
    let wait = match params.uncommitted_for {
        Some(_) if version >= HIGH_WATERMARK_SINCE => WAIT,
        Some(waiting) if waiting < COMMIT_SOON => COMMIT_WAIT,
        Some(_) => LATE_COMMIT_WAIT,
        None => WAIT,
    };
    let mut partition = FetchPartition::default()
        .with_current_leader_epoch(params.leader_epoch)
        .with_fetch_offset(params.from.offset)
        .with_last_fetched_epoch(params.from.epoch)
        .with_partition_max_bytes(BYTES_MAX);
    if version >= HIGH_WATERMARK_SINCE {
        partition = partition.with_high_watermark(params.high_watermark.unwrap_or(-1));
    }
    let topic = FetchTopic::default()
        .with_topic(topic_name())
        .with_topic_id(TOPIC_ID)
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_max_wait_ms(i32::try_from(wait.as_millis()).unwrap_or(i32::MAX))
        .with_max_bytes(BYTES_MAX)
        .with_topics(vec![topic])
}

/// Converts a Fetch response. Returns `None` if it lacks the partition.
pub(super) fn fetch_result(response: FetchResponse) -> Option<FetchResult> {
    if let Some(code) = ErrorCode::from_wire(response.error_code) {
        return Some(FetchResult {
            error: Some(code),
            ..FetchResult::default()
        });
    }
    let partition = response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next()?;
    let point = |epoch: i32, offset: i64| {
        (epoch >= 0 && offset >= 0).then_some(OffsetAndEpoch { offset, epoch })
    };
    Some(FetchResult {
        error: ErrorCode::from_wire(partition.error_code),
        high_watermark: Some(partition.high_watermark).filter(|offset| *offset >= 0),
        diverging: point(
            partition.diverging_epoch.epoch,
            partition.diverging_epoch.end_offset,
        ),
        snapshot: point(
            partition.snapshot_id.epoch,
            partition.snapshot_id.end_offset,
        ),
        records: partition.records.unwrap_or_default(),
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SnapshotParams {
    pub(super) leader_epoch: i32,
    /// The snapshot ID.
    pub(super) at: OffsetAndEpoch,
    pub(super) position: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SnapshotChunk {
    pub(super) error: Option<ErrorCode>,
    pub(super) position: i64,
    pub(super) size: i64,
    pub(super) bytes: Bytes,
}

pub(super) fn snapshot_request(params: &SnapshotParams) -> FetchSnapshotRequest {
    let id = SnapshotId::default()
        .with_end_offset(params.at.offset)
        .with_epoch(params.at.epoch);
    let partition = PartitionSnapshot::default()
        .with_current_leader_epoch(params.leader_epoch)
        .with_snapshot_id(id)
        .with_position(params.position);
    let topic = TopicSnapshot::default()
        .with_name(topic_name())
        .with_partitions(vec![partition]);
    FetchSnapshotRequest::default()
        .with_max_bytes(BYTES_MAX)
        .with_topics(vec![topic])
}

/// Converts a FetchSnapshot response. Returns `None` if it lacks the partition.
pub(super) fn snapshot_chunk(response: FetchSnapshotResponse) -> Option<SnapshotChunk> {
    if let Some(code) = ErrorCode::from_wire(response.error_code) {
        return Some(SnapshotChunk {
            error: Some(code),
            ..SnapshotChunk::default()
        });
    }
    let partition = response
        .topics
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next()?;
    Some(SnapshotChunk {
        error: ErrorCode::from_wire(partition.error_code),
        position: partition.position,
        size: partition.size,
        bytes: partition.unaligned_records,
    })
}

fn topic_name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}
