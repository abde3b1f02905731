//! Chart data for a run: time series, percentile curves, state lanes and an outage map.
//!
//! Times are in milliseconds since the start of `steady`. `None` means unknown and is drawn as a
//! gap, never as 0. The report's script reads these field names, so they must stay stable.

use std::collections::BTreeMap;

use serde::Serialize;

use super::number::Number;

/// A time series with one value per bucket.
pub type Points<F> = Vec<Option<F>>;

/// All chart data of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct SeriesFinding {
    /// Start of the time axis.
    pub from_ms: i64,
    /// End of the time axis.
    pub to_ms: i64,
    /// Phases in order.
    pub phases: Vec<PhaseSpan>,
    /// Load over time.
    pub timeline: Timeline,
    /// Nodes over time.
    pub brokers: NodeLines,
    /// Latency by percentile.
    pub percentiles: Vec<PercentileCurve>,
    /// Partition state from the metadata log, with high watermarks.
    pub partitions: Lanes,
    /// Producers' metadata caches.
    pub caches: Caches,
    /// Outages by step and producer-partition pair.
    pub outages: OutageMap,
}

/// The time range of a phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PhaseSpan {
    /// Such as `warm-up`.
    pub name: &'static str,
    /// Start time.
    pub from_ms: i64,
    /// End time, or the time of the last event if the run was interrupted.
    pub to_ms: i64,
}

/// Load over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Timeline {
    /// Start of each bucket.
    pub time_ms: Vec<i64>,
    /// Length of a bucket.
    pub(crate) bucket_ms: i64,
    /// Groups in plan order.
    pub groups: Vec<GroupLines>,
    /// Number of groups omitted because of the limit.
    pub(crate) groups_left_out: u64,
    /// Requester groups in plan order.
    pub requesters: Vec<RequesterLines>,
    /// Number of requester groups omitted because of the limit.
    pub(crate) requesters_left_out: u64,
    /// The load generator.
    pub generator: GeneratorLines,
}

/// A producer group over time. Counts are per second; gauges and maxima are the highest value in
/// the bucket.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct GroupLines {
    /// Group name.
    pub name: String,
    /// Records that became due.
    pub due: Points<Number>,
    /// Records acknowledged.
    pub ok: Points<Number>,
    /// Records that failed.
    pub failed: Points<Number>,
    /// Records with an unknown outcome.
    pub indeterminate: Points<Number>,
    /// Records sent but not yet completed.
    pub in_flight: Points<u64>,
    /// Producer-partition pairs in an outage.
    pub stalled_pairs: Points<u64>,
    /// Metadata requests by reason; `None`: the client never counts them.
    pub requests: Option<BTreeMap<String, Points<Number>>>,
    /// Median response time.
    pub response_p50_us: Points<u64>,
    /// p99 response time.
    pub response_p99_us: Points<u64>,
    /// Maximum response time.
    pub response_max_us: Points<u64>,
    /// Median service time.
    pub service_p50_us: Points<u64>,
    /// p99 service time.
    pub service_p99_us: Points<u64>,
    /// Maximum service time.
    pub service_max_us: Points<u64>,
}

/// A requester group over time, in requests per second.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct RequesterLines {
    /// Group name.
    pub name: String,
    /// Requests sent.
    pub sent: Points<Number>,
    /// Requests that failed.
    pub failed: Points<Number>,
}

/// The load generator over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct GeneratorLines {
    /// Median send lateness.
    pub lateness_p50_us: Points<u64>,
    /// p99 send lateness.
    pub lateness_p99_us: Points<u64>,
    /// Maximum send lateness.
    pub lateness_max_us: Points<u64>,
    /// CPU usage in percent of one core.
    pub cpu_percent: Points<Number>,
    /// Peak resident memory in the bucket.
    pub rss_bytes: Points<u64>,
}

/// Nodes over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct NodeLines {
    /// Start of each bucket.
    pub time_ms: Vec<i64>,
    /// Length of a bucket.
    pub(crate) bucket_ms: i64,
    /// Sorted by node ID.
    pub nodes: Vec<NodeLine>,
    /// Number of nodes omitted because of the limit.
    pub(crate) left_out: u64,
}

/// A node over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct NodeLine {
    /// `node.id`.
    pub node: i32,
    /// Container state. A multi-second bucket has the last state other than `running`, if any.
    pub state: Points<String>,
    /// CPU usage in percent of one core.
    pub cpu_percent: Points<Number>,
    /// Peak memory in the bucket.
    pub memory_bytes: Points<u64>,
    /// Peak number of under-replicated partitions led by this node in the bucket.
    pub under_replicated: Points<u64>,
    /// Number of partitions led at the end of the bucket.
    pub leaders: Points<u64>,
}

/// Latencies of a group by percentile.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct PercentileCurve {
    /// Group name.
    pub group: String,
    /// `baseline` or `after`.
    pub window: &'static str,
    /// `response` or `service`.
    pub kind: &'static str,
    /// Number of records.
    pub count: u64,
    /// Percentile and value, ascending. The last point is 100 with the exact maximum.
    pub points: Vec<(f64, u64)>,
}

/// Partitions over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Lanes {
    /// Sorted by topic and partition.
    pub topics: Vec<Lane>,
    /// Number of partitions omitted because of the limit. Those with the fewest changes are omitted
    /// first.
    pub(crate) left_out: u64,
}

/// Time, leader, leader epoch, ISR and replica count. No leader and no epoch means that the topic
/// was deleted.
pub type PartitionEvent = (i64, Option<i32>, Option<i32>, Vec<i32>, usize);

/// A partition over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Lane {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Changes from the metadata log, including uncommitted ones.
    pub events: Vec<PartitionEvent>,
    /// Number of events omitted because of the limit.
    pub events_left_out: u64,
    /// When the state becomes unknown, because an event was dropped or the metadata log was no
    /// longer followed. `None` if the last event is valid until the end.
    pub known_until_ms: Option<i64>,
    /// As reported by the leader at the end of a second.
    pub high_watermark: Vec<(i64, Option<i64>)>,
}

/// Producers' metadata caches over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Caches {
    /// Partition counts of topics.
    pub counts: Vec<CountLane>,
    /// Number of partition count lanes stored but not shown.
    pub(crate) counts_left_out: u64,
    /// Number of partition count events dropped because their lane was not stored.
    pub(crate) counts_refused: u64,
    /// Leaders of partitions.
    pub leaders: Vec<LeaderLane>,
    /// Number of leader lanes stored but not shown.
    pub(crate) leaders_left_out: u64,
    /// Number of leader events dropped because their lane was not stored.
    pub(crate) leaders_refused: u64,
    /// Groups in which some producers never reported their cache, in plan order.
    #[serde(rename = "untold")]
    pub(crate) unreported: Vec<UnreportedCaches>,
}

/// The clients of a group that never reported their cache.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct UnreportedCaches {
    /// Group name.
    pub(crate) group: String,
    /// Number of clients. Producers that share a client count once.
    pub(crate) clients: u64,
    /// Clients that never reported a partition count.
    pub(crate) counts: u64,
    /// Clients that never reported a leader.
    pub(crate) leaders: u64,
}

/// A topic in a producer's cache.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct CountLane {
    /// Group name.
    pub group: String,
    /// Producer index.
    pub producer: u32,
    /// Topic name.
    pub topic: String,
    /// Time, partition count and the reason for the Metadata request that returned it.
    pub events: Vec<(i64, u32, Option<String>)>,
    /// Number of events omitted because of the limit.
    pub events_left_out: u64,
    /// When the state becomes unknown, because an event was dropped or the producer stopped. `None`
    /// if the last event is valid until the end.
    pub known_until_ms: Option<i64>,
}

/// A partition in a producer's cache.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct LeaderLane {
    /// Group name.
    pub group: String,
    /// Producer index.
    pub producer: u32,
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Time and leader.
    pub events: Vec<(i64, Option<i32>)>,
    /// Number of events omitted because of the limit.
    pub events_left_out: u64,
    /// When the state becomes unknown, as in [`CountLane`].
    pub known_until_ms: Option<i64>,
}

/// Outages by step, producer and partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct OutageMap {
    /// Producers.
    pub rows: Vec<OutageRow>,
    /// Number of producers omitted because of the limit. Those with the shortest maximum outage are
    /// omitted first.
    pub rows_left_out: u64,
    /// Partitions.
    pub columns: Vec<OutageColumn>,
    /// Number of partitions omitted, chosen in the same way.
    pub columns_left_out: u64,
    /// When each pair's first record was due, by row and column. `None` if the pair had no records
    /// and so cannot have an outage.
    pub first_due_ms: Vec<Points<i64>>,
    /// Steps with outages, in firing order.
    pub steps: Vec<OutageStep>,
    /// Number of steps omitted: those with the shortest maximum outage, and those with outages only
    /// in omitted rows or columns.
    pub steps_left_out: u64,
    /// Number of outages omitted because of any of these limits.
    pub left_out: u64,
}

/// A producer in the outage map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OutageRow {
    /// Group name.
    pub group: String,
    /// Producer index.
    pub producer: u32,
    /// The last time at which the group had records due; `None` if it reported none.
    pub due_until_ms: Option<i64>,
}

/// A partition in the outage map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OutageColumn {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
}

/// Row, column, duration of the longest outage, and whether all outages ended.
pub type OutageCell = (usize, usize, i64, bool);

/// The outages attributed to a step. Pairs without an outage are omitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OutageStep {
    /// Step number.
    pub step: u32,
    /// When it was requested.
    pub requested_ms: i64,
    /// End of the interval in which outages are attributed to the step; `None` means the end of the
    /// run.
    pub until_ms: Option<i64>,
    /// By row and column.
    pub cells: Vec<OutageCell>,
}
