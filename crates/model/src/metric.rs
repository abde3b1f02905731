//! Defines the metrics that expectations and comparisons can name. `analysis::metrics` computes
//! them.
//!
//! The names are a stable interface: they appear in plans, events and result files.

mod groups;
mod table;

pub use groups::GroupMetric;

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::Window;
use super::problem::Kind;

/// A metric of a run. `table` describes each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricId {
    Records(Fate),
    /// The records that the audit finds lost, duplicated or reordered.
    Harmed(Kind),
    Audited(Audited),
    RecordsFailedPercent,
    RecordsOkPerSecond,
    Outage(Point),
    OutageStalled,
    OutageHang,
    Latency(Since, Statistic),
    Requests(RequestSource, RequestMeasure),
    RequestsByReason(&'static str),
    RequestsPerProducerMax,
    RequestsPerProducerMedian,
    RequestsByAgePerProducerMax,
    RequestsPerProducerSecondMax,
    EndToEnd(Statistic),
    ConsumersRecords,
    ConsumersRecordsPerSecond,
    Backlog(BacklogMetric),
    RequestersOk,
    RequestersFailed,
    Layer(&'static str, Point),
    GrowthCached(Point),
    GrowthFirstUse(Point),
    GrowthNever,
    FirstAck(Stage, Point),
    PartitionsCachedMin,
    PartitionsCachedMax,
    BlockedMetadata,
    BlockedMemory,
    BrokerCpuPercent,
    BrokerCpuPercentMax,
    GeneratorLateness(Statistic),
    Group(GroupMetric),
    Flow(FlowMetric),
}

/// A measure of the time from the first read of a backlog until its consumer has caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BacklogMetric {
    Drain,
    RecordsPerSecond,
    BytesPerSecond,
}

/// A count of inputs, over all flows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlowMetric {
    Missing,
    Duplicated,
    OutOfOrder,
}

/// The state or outcome of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fate {
    /// Its scheduled send time was reached.
    Due,
    /// It was passed to the client.
    Sent,
    /// It was acknowledged.
    Ok,
    /// It is certainly not in the log.
    Failed,
    /// It may be in the log.
    Indeterminate,
}

/// The audit's classification of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Audited {
    /// Present in the log.
    Found,
    /// Reported as failed, but present in the log.
    FailedFound,
    /// Indeterminate, and present in the log.
    IndeterminateFound,
    /// The checksum is invalid. Not attributed to a group.
    Corrupt,
    /// Not produced by this run. Not attributed to a group.
    Foreign,
}

/// A summary statistic of a small sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Point {
    /// The median.
    Median,
    /// The 99th percentile.
    P99,
    /// The maximum.
    Max,
}

/// A summary statistic of a histogram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Statistic {
    /// The arithmetic mean.
    Mean,
    /// The median.
    P50,
    /// The 90th percentile.
    P90,
    /// The 95th percentile.
    P95,
    /// The 99th percentile.
    P99,
    /// The 99.9th percentile.
    P999,
    /// The 99.99th percentile.
    P9999,
    /// The exact maximum.
    Max,
}

/// The starting point of a latency measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Since {
    /// The scheduled send time, which gives response time.
    Due,
    /// The actual send time, which gives service time.
    Sent,
}

/// The kind of client that sends Metadata requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestSource {
    /// The plan's producers.
    Producers,
    /// Clients that send only Metadata requests.
    Requesters,
}

/// A measure of Metadata requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestMeasure {
    /// The number sent.
    Total,
    /// The rate per second.
    PerSecond,
    /// The most that one group sent in one second.
    PerSecondMax,
    /// The rate per second, scaled to 1,000 clients.
    PerSecondPer1000Clients,
    /// Bytes sent.
    RequestBytes,
    /// Bytes received.
    ResponseBytes,
    /// Bytes received per second.
    ResponseBytesPerSecond,
    /// The time from request to response.
    RoundTrip(Statistic),
}

/// A stage between a producer's creation and its first acknowledged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// The first connection is up.
    Connected,
    /// The first ApiVersions response has arrived.
    Ready,
    /// The first topic is in the metadata cache.
    Metadata,
    /// The producer ID has been assigned.
    ProducerId,
    /// The first record is acknowledged.
    Acknowledged,
}

/// The unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Unit {
    /// A plain number.
    #[serde(rename = "count")]
    Count,
    /// Milliseconds.
    #[serde(rename = "ms")]
    Ms,
    /// Percent. CPU usage is relative to one core.
    #[serde(rename = "%")]
    Percent,
    /// Per second.
    #[serde(rename = "per second")]
    PerSecond,
    /// Bytes.
    #[serde(rename = "bytes")]
    Bytes,
    /// Bytes per second.
    #[serde(rename = "bytes per second")]
    BytesPerSecond,
}

/// The windows that a metric supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Windows {
    /// All windows.
    Any,
    /// Only step windows.
    OfSteps,
    /// `baseline`, `after` and `run`.
    Phases,
    /// Only `run`.
    Run,
}

/// The groups for which a metric can be computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Groups {
    /// All producer groups, or one.
    Producers,
    /// All requester groups, or one.
    Requesters,
    /// All consumers, or one.
    Consumers,
    /// The metric is not per group.
    None,
}

/// Which values of a metric are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Lower,
    Higher,
    /// An amount that the plan decides. Less is a regression, but a variant that has more is not
    /// better.
    AsPlanned,
}

impl Direction {
    /// How much worse a change makes the results of the same plan. Negative for an improvement.
    pub fn worse_by(self, change: f64) -> f64 {
        match self {
            Self::Lower => change,
            Self::Higher | Self::AsPlanned => -change,
        }
    }
}

#[derive(Clone, Debug)]
pub struct MetricRow {
    pub metric: MetricId,
    /// Its name in plans and files.
    pub name: &'static str,
    pub unit: Unit,
    pub direction: Direction,
    pub windows: Windows,
    pub window: Window,
    pub groups: Groups,
    pub about: &'static str,
}

impl MetricId {
    /// In the order of the documentation.
    pub fn all() -> &'static [MetricRow] {
        static ALL: LazyLock<Vec<MetricRow>> =
            LazyLock::new(|| [table::metrics().as_slice(), groups::METRICS].concat());
        &ALL
    }

    pub fn find(name: &str) -> Option<Self> {
        Self::all()
            .iter()
            .find(|info| info.name == name)
            .map(|info| info.metric)
    }

    #[allow(clippy::expect_used, reason = "metrics are made from the table")]
    pub fn info(self) -> &'static MetricRow {
        Self::all()
            .iter()
            .find(|info| info.metric == self)
            .expect("every metric is in the table")
    }

    pub fn name(self) -> &'static str {
        self.info().name
    }
}

impl Windows {
    /// Whether `window` is supported.
    pub fn know(self, window: &Window) -> bool {
        match self {
            Self::Any => true,
            Self::OfSteps => window.is_of_steps(),
            Self::Phases => matches!(window, Window::Baseline | Window::After | Window::Run),
            Self::Run => *window == Window::Run,
        }
    }

    /// Whether `window` can be excluded from another window.
    pub fn can_leave_out(self, window: &Window) -> bool {
        matches!(self, Self::Any | Self::OfSteps) && self.know(window) && *window != Window::Run
    }
}

impl Unit {
    /// Its name in files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Ms => "ms",
            Self::Percent => "%",
            Self::PerSecond => "per second",
            Self::Bytes => "bytes",
            Self::BytesPerSecond => "bytes per second",
        }
    }

    /// The unit as it follows a number, with the space before it; empty for a plain number.
    pub fn suffix(self) -> &'static str {
        match self {
            Self::Count => "",
            Self::Ms => " ms",
            Self::Percent => " %",
            Self::PerSecond => " /s",
            Self::Bytes => " B",
            Self::BytesPerSecond => " B/s",
        }
    }
}
