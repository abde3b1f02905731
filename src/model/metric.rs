//! The metrics of a run that expectations and comparisons can name.
//!
//! Only their names and what they are; `analyze::figures` measures them. Names are an interface: plans, facts and result files hold them.

mod groups;
mod table;

pub(crate) use groups::GroupMetric;

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::Window;

/// A metric of a run. The table describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricId {
    Records(Fate),
    Audited(Audited),
    RecordsFailedPercent,
    RecordsOkPerSecond,
    Outage(Point),
    OutageStalled,
    OutageHang,
    Latency(Since, Quantile),
    Requests(Asker, Asked),
    RequestsByReason(&'static str),
    RequestsPerProducerMax,
    RequestsPerProducerMedian,
    RequestsByAgePerProducerMax,
    RequestsPerProducerSecondMax,
    EndToEnd(Quantile),
    ConsumersRecords,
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
    GeneratorLateness(Quantile),
    /// Of consumer groups or transactions.
    Group(GroupMetric),
}

/// What became of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fate {
    /// It became due.
    Due,
    /// It was handed to the client.
    Sent,
    /// It was acknowledged.
    Ok,
    /// It is certainly not in the log.
    Failed,
    /// It may be in the log.
    Indeterminate,
}

/// What the audit found of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Audited {
    /// They are there.
    Found,
    /// Acknowledged, and not there.
    Lost,
    /// Copies beyond the first.
    Duplicated,
    /// Behind one that was sent later.
    OutOfOrder,
    /// Certainly failed, and there all the same.
    FailedFound,
    /// Indeterminate, and there.
    IndeterminateFound,
    /// With a broken checksum; of no group.
    Corrupt,
    /// Of nobody in this run; of no group.
    Foreign,
}

/// A point of several values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Point {
    /// The middle one.
    Median,
    /// The one that 99 % do not exceed.
    P99,
    /// The greatest.
    Max,
}

/// A quantile of very many values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Quantile {
    /// Half of them are not above it.
    P50,
    /// 90 %.
    P90,
    /// 99 %.
    P99,
    /// 99.9 %.
    P999,
    /// 99.99 %.
    P9999,
    /// The greatest, exact.
    Max,
}

/// Since when a record's latency is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Since {
    /// It was due: response time.
    Due,
    /// It was sent: service time.
    Sent,
}

/// Who asks for metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Asker {
    /// Producers.
    Producers,
    /// Requesters.
    Requesters,
}

/// What is told of Metadata requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Asked {
    /// How many were sent.
    Total,
    /// How many per second.
    PerSecond,
    /// Most in one second, of one group.
    PerSecondMax,
    /// How many per second, of 1,000 clients.
    PerSecondPer1000Clients,
    /// Bytes sent.
    RequestBytes,
    /// Bytes received.
    ResponseBytes,
    /// Bytes received per second.
    ResponseBytesPerSecond,
    /// From send to answer.
    RoundTrip(Quantile),
}

/// A stage of a producer's way to its first acknowledged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// The first connection is up.
    Connected,
    /// Its ApiVersions are answered.
    Ready,
    /// The first topic is in the snapshot.
    Metadata,
    /// The producer id is there.
    ProducerId,
    /// The first record is acknowledged.
    Acknowledged,
}

/// What a figure is counted in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Unit {
    /// A plain number.
    #[serde(rename = "count")]
    Count,
    /// Milliseconds.
    #[serde(rename = "ms")]
    Ms,
    /// Per cent; of CPU: of one core.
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

/// Windows that a metric knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Windows {
    /// Every one.
    Any,
    /// Those of steps.
    OfSteps,
    /// `baseline`, `after` and `run`.
    Phases,
    /// `run` alone.
    Run,
}

/// Whose figure a metric can be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Groups {
    /// Of all groups of producers, or of one.
    Producers,
    /// Of all groups of requesters, or of one.
    Requesters,
    /// Of all consumers, or of one.
    Consumers,
    /// Of no group.
    None,
}

/// What a metric is.
#[derive(Clone, Debug)]
pub(crate) struct MetricRow {
    pub(crate) metric: MetricId,
    /// Its name in plans and files.
    pub(crate) name: &'static str,
    pub(crate) unit: Unit,
    pub(crate) windows: Windows,
    /// The default window.
    pub(crate) window: Window,
    pub(crate) groups: Groups,
    pub(crate) about: &'static str,
}

impl MetricId {
    /// In the order of the documentation.
    pub(crate) fn all() -> &'static [MetricRow] {
        static ALL: LazyLock<Vec<MetricRow>> = LazyLock::new(|| [table::metrics().as_slice(), groups::METRICS].concat());
        &ALL
    }

    pub(crate) fn find(name: &str) -> Option<Self> {
        Self::all().iter().find(|info| info.name == name).map(|info| info.metric)
    }

    #[allow(clippy::expect_used, reason = "metrics are made from the table")]
    pub(crate) fn info(self) -> &'static MetricRow {
        Self::all().iter().find(|info| info.metric == self).expect("every metric is in the table")
    }

    pub(crate) fn name(self) -> &'static str {
        self.info().name
    }
}

impl Windows {
    /// Whether it holds this one.
    #[must_use]
    pub fn know(self, window: &Window) -> bool {
        match self {
            Self::Any => true,
            Self::OfSteps => window.is_of_steps(),
            Self::Phases => matches!(window, Window::Baseline | Window::After | Window::Run),
            Self::Run => *window == Window::Run,
        }
    }

    /// Whether what happened in this window can be left out of another.
    #[must_use]
    pub fn can_leave_out(self, window: &Window) -> bool {
        matches!(self, Self::Any | Self::OfSteps) && self.know(window) && *window != Window::Run
    }
}

impl Unit {
    /// Its name in files.
    #[must_use]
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
    #[must_use]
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

impl Quantile {
    /// The share of values that are not above it.
    #[must_use]
    pub fn share(self) -> f64 {
        match self {
            Self::P50 => 0.5,
            Self::P90 => 0.9,
            Self::P99 => 0.99,
            Self::P999 => 0.999,
            Self::P9999 => 0.9999,
            Self::Max => 1.0,
        }
    }
}
