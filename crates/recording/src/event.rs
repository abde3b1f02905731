//! Events ("facts" in the API and file names): the append-only stream from which every file, metric
//! and chart of a run is derived.
//!
//! An event is an observation with its time and source; the conclusions about an application can be
//! derived again from its history. `recording::files` and `analysis` get the same result whether they
//! read the stream live or from `facts.jsonl`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use crate::apps::AppEnvelope;
pub use crate::audit::{AuditCounts, AuditPair};
pub(crate) use crate::audit::{AuditEnded, AuditPartition, LostRecords};
use crate::broker_second::BrokerSecond;
pub use crate::consumers::{ConsumerInfo, ConsumerSecond};
pub(crate) use crate::groups::GroupEnvelope;
use crate::layer_events::{BrokerReport, ControllerImage, ControllerRecord, ProbeSecond};
pub use crate::phase::Phase;
pub use crate::process::{ClientProcess, GeneratorSecond};
pub use crate::requesters::{RequesterInfo, RequesterSecond};
pub use crate::run::GroupInfo;
pub use crate::run::RunStarted;
pub use crate::second::GroupSecond;
pub use crate::second::Totals;
pub use crate::step::StepOutcome;
pub(crate) use crate::steps::RunEnvelope;
use crate::steps::{Effect, EndCause, Subject};
pub(crate) use crate::workers::WorkerEnvelope;
use chaos_common::ids::{
    BrokerId, LeaderEpoch, PartitionIndex, ProducerIndex, StepNumber, TopicId, TopicName,
    UpdateVersion,
};

/// An event with its time and the process that observed it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TimedEvent {
    /// Microseconds since the start of `steady`; negative before it.
    pub time_us: i64,
    /// The process: 0 for the coordinator, and workers from 1.
    pub worker: u32,
    /// The event itself.
    #[serde(flatten)]
    pub event: Event,
}

/// An event of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "fact", rename_all = "snake_case")]
pub enum Event {
    /// The run and its plan. Always the first event.
    RunStarted(Box<RunStarted>),
    /// One expectation of the plan, in plan order. Recording them lets the verdict be recomputed
    /// from the events alone.
    Expected {
        /// The metric's name in plans.
        metric: String,
        /// The group. `None` means all groups.
        group: Option<String>,
        /// The window. `None` means the metric's default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        window: Option<String>,
        /// The excluded windows.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        except: Vec<String>,
        /// The comparison operator, as written in plans.
        comparison: String,
        /// The bound that the metric is compared with.
        value: f64,
    },
    /// A phase began. `End` is the end of the load.
    PhaseStarted {
        /// The new phase.
        phase: Phase,
    },
    /// A step is about to run. The time is taken just before the call.
    StepRequested {
        /// The step's number.
        step: StepNumber,
        /// The enclosing step, if this is a part of one.
        parent: Option<StepNumber>,
        /// Round of a `repeat` or position in a `rolling`, from 1.
        round: Option<u32>,
        /// Such as `kill`, `start`, `rolling`, `add-partitions`.
        action: String,
        /// The target as written in the plan, such as `leader-of(orders/0)` or `orders 3 -> 6`.
        target: String,
        /// The nodes that the target resolved to. Empty for steps without nodes.
        nodes: Vec<BrokerId>,
        /// Whether the node was the active controller. `None` if unknown or not applicable.
        was_controller: Option<bool>,
        /// Stored with the subject in the preceding `RunEvent::Step`.
        #[serde(skip)]
        effect: Effect,
        #[serde(skip)]
        subject: Subject,
    },
    /// The call to the container engine or the admin client returned.
    StepAcknowledged {
        /// The step's number.
        step: StepNumber,
    },
    /// The change was confirmed from outside.
    StepObserved {
        /// The step's number.
        step: StepNumber,
        /// A description of the observation.
        detail: String,
    },
    /// The step has finished.
    StepFinished {
        /// The step's number.
        step: StepNumber,
        /// Its result.
        outcome: StepOutcome,
        /// A description of the result.
        #[serde(deserialize_with = "chaos_common::masking::read_masked")]
        detail: String,
    },
    /// A group's producers are about to start.
    GroupStarted {
        /// The group.
        group: String,
        /// Configured keys that have no effect in this engine, and other remarks for the reader.
        warnings: Vec<String>,
    },
    /// A producer's startup milestones, up to its first acknowledged record, in microseconds since
    /// its construction.
    FirstAck {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The first connection is up.
        connected_us: Option<u64>,
        /// The ApiVersions response has arrived.
        ready_us: Option<u64>,
        /// The first topic is in the metadata cache.
        metadata_us: Option<u64>,
        /// The producer ID has arrived. `None` without idempotence, or if the engine does not
        /// report it.
        producer_id_us: Option<u64>,
        /// The first record is acknowledged.
        ack_us: u64,
    },
    /// A producer's first acknowledged record on a partition.
    PartitionFirstUsed {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// That record's scheduled send time.
        due_us: i64,
    },
    /// A producer's Metadata request completed or was abandoned.
    MetadataRequest {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The trigger: `start`, `new_topic`, `age`, `disconnect`, `produce_error`,
        /// `metadata_error`, `no_leader`, `rebootstrap` or `producer_id`. [`UNKNOWN_REASON`] if the
        /// client does not report it.
        reason: String,
        /// The error code behind `produce_error` and `metadata_error`.
        code: Option<i16>,
        /// Whether it covered all topics in use, or only new ones. `None` if not reported.
        full: Option<bool>,
        /// The number of topics that it named. `None` if not reported.
        topics: Option<u32>,
        /// Bytes sent. `None` if not reported.
        request_bytes: Option<u64>,
        /// Bytes received, or 0 without a response. `None` if not reported.
        response_bytes: Option<u64>,
        /// The time from sending to the response or the failure.
        round_trip_us: u64,
        /// The node that it was sent to. Negative for a bootstrap address.
        node: BrokerId,
        /// The client's update version afterwards.
        update_version: UpdateVersion,
        /// `updated`, `empty`, `disconnected`, `timed_out`, `rebootstrap_required`, `malformed`, or
        /// `unanswered` at the end of the run.
        outcome: String,
    },
    /// A topic's partition count changed in a producer's cache. For a third-party client, the
    /// change is seen at its next status report.
    PartitionCount {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The cached topic ID. `None` if not reported, or if the topic is no longer cached.
        topic_id: Option<TopicId>,
        /// The previous count.
        from: u32,
        /// The new count.
        to: u32,
        /// The node that reported it. `None` if the client rebootstrapped.
        node: Option<BrokerId>,
        /// The reason of the request that brought it, as in `metadata_request`.
        reason: Option<String>,
        /// The client's update version, if it has one.
        update_version: Option<UpdateVersion>,
    },
    /// A partition's leader or epoch changed in a producer's cache.
    LeaderSeen {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The cached topic ID. `None` if not reported, or if the topic is no longer cached.
        topic_id: Option<TopicId>,
        /// The previous leader.
        from: Option<BrokerId>,
        /// The new leader.
        to: Option<BrokerId>,
        /// The new epoch.
        epoch: Option<LeaderEpoch>,
        /// The node that reported it. If `update_version` is unchanged from the previous event, it
        /// came in a Produce response, not in Metadata.
        node: Option<BrokerId>,
        /// The client's update version. A leader hint in a Produce response does not increment it.
        update_version: UpdateVersion,
    },
    /// A producer's requests for a partition go to another node.
    RouteChanged {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The previous node.
        from: Option<BrokerId>,
        /// The new node.
        to: BrokerId,
    },
    /// A producer's first acknowledged record on a partition after its cached leader or its route
    /// changed.
    DeliveredAfterChange {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The node that requests went to, according to the last route change. `None` if unknown.
        node: Option<BrokerId>,
        /// That record's scheduled send time.
        due_us: i64,
    },
    /// A producer's connection was closed or could not be established.
    Disconnected {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The node at the other end.
        node: BrokerId,
        /// As in `kafka::event::DisconnectCause`, in snake case.
        cause: String,
        /// The number of requests that were in flight.
        in_flight: u32,
        /// Whether a Metadata request was among them.
        metadata_in_flight: bool,
        /// How long the connection had been connecting or waiting for its ApiVersions response, in
        /// microseconds. `None` if it had become ready, or if not reported.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        not_ready_us: Option<u64>,
    },
    /// A producer fell back to its bootstrap servers.
    Rebootstrapped {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The client's update version.
        update_version: UpdateVersion,
    },
    /// A Produce response had an error for a batch.
    BatchError {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The node that the batch was sent to.
        node: BrokerId,
        /// The Kafka error code.
        code: i16,
        /// Whether the batch is retried.
        retried: bool,
        /// The number of records in the batch.
        records: u32,
    },
    /// An interval without acknowledgements on a producer's partition: from the first record
    /// scheduled after the last acknowledgement until the next one. Only intervals of at least
    /// [`GAP_MIN_US`] are recorded; `analysis` decides which are outages.
    Gap {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// Last acknowledgement before it; `None`: there was none.
        last_ok_us: Option<i64>,
        /// The scheduled send time of the first record after that acknowledgement.
        first_due_us: i64,
        /// The time of the partition's first batch error since then, whether retried or not.
        first_error_us: Option<i64>,
        /// The acknowledgement that ended it; `None`: the run ended first.
        first_ok_us: Option<i64>,
    },
    /// Acknowledgements of a producer's partition between two gaps.
    AckRun {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// First acknowledgement.
        first_ok_us: i64,
        /// Last acknowledgement.
        last_ok_us: i64,
        /// The number of acknowledged records.
        records: u64,
    },
    /// Record errors of one kind, since the group's previous event of that kind.
    RecordErrors {
        /// The group.
        group: String,
        /// `failed` or `indeterminate`. `late_ok`, `late_failed` and `late_indeterminate` are
        /// outcomes that arrived after the sender had stopped waiting. `early` is an outcome dated
        /// before the record was scheduled or sent, whose latency is recorded as 0.
        outcome: String,
        /// The Java client's exception class.
        kind: String,
        /// The Kafka error code, if there is one.
        code: Option<i16>,
        /// The first error's message.
        #[serde(deserialize_with = "chaos_common::masking::read_masked")]
        text: String,
        /// The number of records.
        count: u64,
        /// The time of the first error.
        first_us: i64,
        /// The time of the last error.
        last_us: i64,
    },
    /// A producer group's metrics for one second.
    Second(Box<GroupSecond>),
    /// A requester group's metrics for one second.
    RequesterSecond(Box<RequesterSecond>),
    /// A consumer's metrics for one second.
    ConsumerSecond(Box<ConsumerSecond>),
    /// An observation of a consumer group or of transactions.
    ConsumerGroup(Box<GroupEnvelope>),
    /// An observation of an application.
    App(Box<AppEnvelope>),
    /// A producer's lifetime totals, emitted when it ends.
    ProducerTotals {
        /// The group.
        group: String,
        /// The producer.
        producer: ProducerIndex,
        /// Its record counts.
        totals: Totals,
        /// Its Metadata requests by reason, including abandoned ones. Those without a reported
        /// reason are under [`UNKNOWN_REASON`]. `None` if the client reports no count.
        metadata_requests: Option<BTreeMap<String, u64>>,
        /// Time that its sends waited for metadata; `None`: unknown.
        blocked_metadata_us: Option<u64>,
        /// Time that its sends waited for memory; `None`: unknown.
        blocked_memory_us: Option<u64>,
        /// Partition count of each topic in its cache at the end; `None`: unknown.
        cached_partitions: Option<BTreeMap<String, u32>>,
    },
    /// The load generator's own health in one second.
    Generator(Box<GeneratorSecond>),
    /// The resource usage of the process that runs a group's third-party clients.
    ClientProcess(Box<ClientProcess>),
    /// One node's metrics for one second.
    Broker(Box<BrokerSecond>),
    /// The state of the metadata log after the tail's first read, or after it loaded a snapshot.
    ControllerImage(Box<ControllerImage>),
    /// The tail received a metadata log record, which may not be committed yet.
    ControllerRecord(Box<ControllerRecord>),
    /// The high watermark of the metadata log advanced past recorded records.
    ControllerCommitted {
        /// First offset that is not committed.
        high_watermark: i64,
        /// The time of the last response with a lower high watermark.
        not_before_us: Option<i64>,
    },
    /// Recorded metadata log records were truncated, because a new active controller does not have
    /// them. An image without them follows.
    ControllerTruncated {
        /// The first truncated offset.
        end_offset: i64,
        /// The number of truncated records, including those of other topics.
        records: u64,
    },
    /// The tail switched to another active controller, or lost it.
    ControllerFollowed {
        /// The controller. `None` if no controller reports being active.
        node: Option<BrokerId>,
        /// Its epoch.
        epoch: Option<LeaderEpoch>,
        /// A description of the evidence.
        detail: String,
    },
    /// A node has fetched past recorded metadata log records, according to the active controller.
    NodeFetched {
        /// The node that fetched.
        node: BrokerId,
        /// Whether it is a voter.
        is_voter: bool,
        /// Its log end offset.
        log_end_offset: i64,
        /// The send time of the last request that showed it without those records, if there was
        /// one.
        not_before_us: Option<i64>,
    },
    /// A broker's Metadata response has changed.
    #[serde(rename = "broker_shows")]
    BrokerReported {
        /// The broker that was polled.
        node: BrokerId,
        /// The send time of the previous request, which returned the old state or failed. `None` if
        /// this is the first.
        not_before_us: Option<i64>,
        /// The part of its metadata that changed.
        #[serde(rename = "shows")]
        report: BrokerReport,
    },
    /// A leader's ListOffsets result has changed, for a request that carries the leader epoch.
    Servable {
        /// The broker that was polled.
        node: BrokerId,
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The leader epoch in the request.
        leader_epoch: LeaderEpoch,
        /// The send time of the previous request with this epoch, if there was one.
        not_before_us: Option<i64>,
        /// The error code, such as 6 (NOT_LEADER_OR_FOLLOWER) or 74 (FENCED_LEADER_EPOCH); `None`:
        /// it serves.
        error: Option<i16>,
        /// First offset that consumers cannot read yet.
        high_watermark: Option<i64>,
    },
    /// The probes' overhead in one second.
    ProbeSecond(Box<ProbeSecond>),
    /// The proxy could not accept or forward client connections, because this process ran out of
    /// file descriptors. The brokers are not at fault.
    #[serde(rename = "relay_refused")]
    ProxyRefused {
        /// The number of connections.
        connections: u64,
    },
    /// A partition, as the audit read it.
    AuditPartition(Box<AuditPartition>),
    /// A producer's records on a partition: the reported outcomes, and what the audit found.
    AuditPair(Box<AuditPair>),
    /// Acknowledged records that are not in the log.
    LostRecords(Box<LostRecords>),
    /// The audit was skipped.
    AuditSkipped {
        /// The reason.
        why: String,
    },
    /// The audit has finished.
    AuditEnded(Box<AuditEnded>),
    /// Events were dropped because the stream was full.
    #[serde(rename = "facts_lost")]
    EventsLost {
        /// The number of dropped events.
        count: u64,
    },
    /// The load has ended, and every record has an outcome or has been abandoned.
    RunEnded {
        /// Why the run ended early, if it did.
        interrupted: Option<String>,
        /// The kind of that reason. Stored in the preceding `RunEvent::Stopped`.
        #[serde(skip)]
        cause: EndCause,
    },
    /// An observation of a worker process.
    Worker(Box<WorkerEnvelope>),
    /// Typed details of a later event, such as the effect of a step.
    Run(Box<RunEnvelope>),
}

/// The reason of a Metadata request whose client does not report one.
pub const UNKNOWN_REASON: &str = "unknown";

/// The shortest interval without acknowledgements that is recorded as a [`Event::Gap`].
pub const GAP_MIN_US: i64 = 100_000;
pub const GAP_MIN: std::time::Duration =
    std::time::Duration::from_micros(GAP_MIN_US.unsigned_abs());
