//! The released forms of metrics, expectations and their values.
//!
//! `Metric` is closed, so every metric that it lacks is released as a `Layer` with the metric's full name.

use std::fmt;
use std::sync::LazyLock;

use crate::analyze::findings::Findings;
use crate::analyze::metrics::{MetricValue, Unknown};
use crate::analyze::{Analysis, expected};
use crate::model::{
    self, Audited, Comparison, Fate, Groups, MetricId, Point, Quantile, RequestMeasure, RequestSource, Since, Stage, Unit, Window, Windows,
};
use crate::record::event::Event;

/// A metric of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Metric {
    /// Records by outcome.
    Records(Fate),
    /// Records by audit result.
    Audited(Audited),
    /// Failed records as a percentage of those with a known outcome.
    RecordsFailedPercent,
    /// Acknowledged records per second.
    RecordsOkPerSecond,
    /// Outages; 0 without any.
    Outage(Point),
    /// Producer-partition pairs that had an outage.
    OutageStalled,
    /// Producer-partition pairs that never recovered.
    OutageHang,
    /// Latency of acknowledged records.
    Latency(Since, Quantile),
    /// Metadata requests and responses.
    Requests(RequestSource, RequestMeasure),
    /// Producers' Metadata requests with one reason, named as in events.
    RequestsByReason(&'static str),
    /// Most Metadata requests of any producer.
    RequestsPerProducerMax,
    /// Median of producers' Metadata requests.
    RequestsPerProducerMedian,
    /// Most periodic (age-triggered) Metadata requests of any producer.
    RequestsByAgePerProducerMax,
    /// Most Metadata requests of any one producer in any one second.
    RequestsPerProducerSecondMax,
    /// From a record's due time to its arrival at a consumer.
    EndToEnd(Quantile),
    /// Records that arrived at consumers.
    ConsumersRecords,
    /// Requester requests that got a response.
    RequestersOk,
    /// Requester requests that failed.
    RequestersFailed,
    /// Time from a step's request until a layer showed the change. The layer is named as in events.
    Layer(&'static str, Point),
    /// Time from a step's observation until producers' caches showed the new partitions.
    GrowthCached(Point),
    /// Time from a producer's cache showing a new partition until its first acknowledged record there.
    GrowthFirstUse(Point),
    /// Producers whose caches never showed the new partitions.
    GrowthNever,
    /// Time from a producer's construction to a stage before its first acknowledged record.
    FirstAck(Stage, Point),
    /// Smallest partition count of a topic in any producer's cache at the end.
    PartitionsCachedMin,
    /// Largest partition count of a topic in any producer's cache at the end.
    PartitionsCachedMax,
    /// Time that sends waited for metadata, over all producers.
    BlockedMetadata,
    /// Time that sends waited for memory, over all producers.
    BlockedMemory,
    /// CPU of a node, the mean over nodes.
    BrokerCpuPercent,
    /// CPU of a node in its worst second, the greatest of all nodes.
    BrokerCpuPercentMax,
    /// Lateness of the load generator's own sends.
    GeneratorLateness(Quantile),
}

/// Converts the variants that both enums have.
macro_rules! mirror {
    ($($variant:ident $(($($field:ident),*))?)*) => {
        fn released(metric: MetricId) -> Metric {
            match metric {
                $(MetricId::$variant $(($($field),*))? => Metric::$variant $(($($field),*))?,)*
                _ => Metric::Layer(metric.name(), Point::Max),
            }
        }

        fn internal(metric: Metric) -> MetricId {
            let encoded = if let Metric::Layer(name, Point::Max) = metric { MetricId::find(name) } else { None };
            encoded.filter(|found| released(*found) == metric).unwrap_or(match metric {
                $(Metric::$variant $(($($field),*))? => MetricId::$variant $(($($field),*))?,)*
            })
        }
    };
}

mirror! {
    Records(a) Audited(a) RecordsFailedPercent RecordsOkPerSecond Outage(a) OutageStalled OutageHang Latency(a, b) Requests(a, b)
    RequestsByReason(a) RequestsPerProducerMax RequestsPerProducerMedian RequestsByAgePerProducerMax RequestsPerProducerSecondMax
    EndToEnd(a) ConsumersRecords RequestersOk RequestersFailed Layer(a, b) GrowthCached(a) GrowthFirstUse(a) GrowthNever FirstAck(a, b)
    PartitionsCachedMin PartitionsCachedMax BlockedMetadata BlockedMemory BrokerCpuPercent BrokerCpuPercentMax GeneratorLateness(a)
}

/// A metric's definition.
#[derive(Clone, Debug)]
pub struct MetricInfo {
    /// The metric described.
    pub metric: Metric,
    /// Its name in plans and files.
    pub name: &'static str,
    /// Its unit.
    pub unit: Unit,
    /// The windows that it supports.
    pub windows: Windows,
    /// The default window.
    pub window: Window,
    /// The kinds of group that it applies to.
    pub groups: Groups,
    /// A short description.
    pub about: &'static str,
}

impl Metric {
    /// All metrics, in the order of the documentation.
    #[must_use]
    pub fn all() -> &'static [MetricInfo] {
        static ALL: LazyLock<Vec<MetricInfo>> = LazyLock::new(|| {
            let info = |row: &model::MetricRow| {
                let model::MetricRow { metric, name, unit, windows, window, groups, about, .. } = row.clone();
                MetricInfo { metric: released(metric), name, unit, windows, window, groups, about }
            };
            MetricId::all().iter().map(info).collect()
        });
        &ALL
    }

    /// Looks a metric up by name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::all().iter().find(|info| info.name == name).map(|info| info.metric)
    }

    /// Its definition.
    ///
    /// # Panics
    /// Never for a metric that was looked up by name: a test checks that all of those are in the table.
    #[must_use]
    #[allow(clippy::expect_used, reason = "metrics are made from the table")]
    pub fn info(self) -> &'static MetricInfo {
        Self::all().iter().find(|info| info.metric == self).expect("every metric is in the table")
    }

    /// Its name in plans and files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.info().name
    }
}

/// A condition on a metric of the run.
#[derive(Clone, Debug, PartialEq)]
pub struct Expectation {
    /// The metric to check.
    pub metric: Metric,
    /// The group; `None`: all groups.
    pub group: Option<String>,
    /// The window to evaluate; `None`: the metric's default.
    pub window: Option<Window>,
    /// Windows to exclude.
    pub except: Vec<Window>,
    /// The comparison operator.
    pub comparison: Comparison,
    /// The bound, in the metric's unit.
    pub value: f64,
    /// Line in the plan, from 1.
    pub line: usize,
}

/// Formats an expectation, before or after a run: `outage.max <= 12000 ms (steady) in baseline except the plan's step 1`.
///
/// A run numbers steps and their parts in one sequence, but a plan numbers only its own steps. The text says "the plan's" to distinguish
/// them.
#[derive(Clone, Copy, Debug)]
pub struct ExpectationText<'a> {
    /// The metric's name, even if this build does not know it.
    pub name: &'a str,
    /// The comparison operator.
    pub comparison: &'a str,
    /// The bound.
    pub value: f64,
    /// The metric.
    pub metric: Option<Metric>,
    /// `None`: over all groups.
    pub group: Option<&'a str>,
    /// `None`: the metric's default window, which is not printed.
    pub window: Option<&'a Window>,
    /// Windows to exclude.
    pub except: &'a [Window],
}

impl model::Expectation {
    pub(super) fn released(&self) -> Expectation {
        let Self { metric, group, window, except, comparison, value, line } = self.clone();
        Expectation { metric: released(metric), group, window, except, comparison, value, line }
    }
}

impl Expectation {
    pub(super) fn internal(&self) -> model::Expectation {
        let Self { metric, group, window, except, comparison, value, line } = self.clone();
        model::Expectation { metric: internal(metric), group, window, except, comparison, value, line }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.internal().fmt(f)
    }
}

impl fmt::Display for ExpectationText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, comparison, value, metric, group, window, except } = *self;
        model::ExpectationText { name, comparison, value, metric: metric.map(internal), group, window, except }.fmt(f)
    }
}

/// An expectation as an event. The runner emits these right after [`Event::RunStarted`], so that the verdict depends only on events.
#[must_use]
pub fn expectation_fact(expectation: &Expectation) -> Event {
    expected(&expectation.internal())
}

/// Identifies a metric value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FigureKey {
    /// What is measured.
    pub metric: Metric,
    /// The group; `None`: all groups, or a metric without groups.
    pub group: Option<String>,
    /// The window that the value covers.
    pub window: Window,
}

/// A metric value of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Figure {
    /// The metric, group and window.
    pub key: FigureKey,
    /// The number in the metric's unit, or why there is none.
    pub value: Result<f64, Unknown>,
}

impl Figure {
    /// The number; `None`: unknown.
    #[must_use]
    pub fn known(&self) -> Option<f64> {
        self.value.as_ref().ok().copied()
    }

    /// The metric's unit.
    #[must_use]
    pub fn unit(&self) -> Unit {
        self.key.metric.info().unit
    }
}

impl FigureKey {
    /// A metric over all groups and its default window.
    #[must_use]
    pub fn of(metric: Metric) -> Self {
        Self { metric, group: None, window: metric.info().window.clone() }
    }

    /// Whether its window is the metric's default.
    #[must_use]
    pub fn is_usual(&self) -> bool {
        self.window == self.metric.info().window
    }
}

/// `outage.max (steady) in step 2`; the default window is omitted.
impl fmt::Display for FigureKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.metric.name())?;
        self.group.iter().try_for_each(|group| write!(f, " ({group})"))?;
        if self.is_usual() { Ok(()) } else { write!(f, " in {}", self.window) }
    }
}

impl Analysis {
    /// All metric values of the run, including unknown ones: each metric for all groups and for each group, over every window that it
    /// supports. Only the first 50 steps have their own windows. `findings` must come from this analysis.
    #[must_use]
    pub fn figures(&self, findings: &Findings) -> Vec<Figure> {
        let metric = |MetricValue { key, value }| Figure {
            key: FigureKey { metric: released(key.metric), group: key.group, window: key.window },
            value,
        };
        self.metrics(findings).into_iter().map(metric).collect()
    }
}
