//! The released forms of metrics, expectations and their values.
//!
//! `Metric` is closed, so every metric that it lacks is released as a `Layer` with the metric's full name.

use std::fmt;
use std::sync::LazyLock;

use crate::analyze::figures::{MetricValue, Unknown};
use crate::analyze::findings::Findings;
use crate::analyze::{Analysis, expected};
use crate::model::{self, Asked, Asker, Audited, Comparison, Fate, Groups, MetricId, Point, Quantile, Since, Stage, Unit, Window, Windows};
use crate::record::fact::Fact;

/// A figure of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Metric {
    /// Records by what became of them.
    Records(Fate),
    /// Records by what the topics held afterwards.
    Audited(Audited),
    /// Share of failed records in those of which it is known what became of them.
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
    /// Metadata requests and their answers.
    Requests(Asker, Asked),
    /// Metadata requests of producers for one reason, by its name in facts.
    RequestsByReason(&'static str),
    /// Most Metadata requests of any producer.
    RequestsPerProducerMax,
    /// Median of producers' Metadata requests.
    RequestsPerProducerMedian,
    /// Most Metadata requests for age alone of any producer.
    RequestsByAgePerProducerMax,
    /// Most Metadata requests of any one producer in any one second.
    RequestsPerProducerSecondMax,
    /// From a record's due time to its arrival at a consumer.
    EndToEnd(Quantile),
    /// Records that arrived at consumers.
    ConsumersRecords,
    /// Requests of requesters that were answered.
    RequestersOk,
    /// Requests of requesters that were not.
    RequestersFailed,
    /// When a layer showed a change, by the layer's name in facts: since the step's request.
    Layer(&'static str, Point),
    /// When producers' caches showed new partitions: since the step was observed.
    GrowthCached(Point),
    /// When producers got a record acknowledged on a new partition: since their caches showed it.
    GrowthFirstUse(Point),
    /// Producers whose caches never showed the new partitions.
    GrowthNever,
    /// A producer's way to its first acknowledged record, since its construction.
    FirstAck(Stage, Point),
    /// Least partition count of a topic in any producer's cache at the end.
    PartitionsCachedMin,
    /// Greatest.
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

/// What a metric is.
#[derive(Clone, Debug)]
pub struct MetricInfo {
    /// Which.
    pub metric: Metric,
    /// Its name in plans and files.
    pub name: &'static str,
    /// What it is counted in.
    pub unit: Unit,
    /// Which windows it knows.
    pub windows: Windows,
    /// The window that is meant where none is given.
    pub window: Window,
    /// Whose it can be.
    pub groups: Groups,
    /// What it is, in a few words.
    pub about: &'static str,
}

impl Metric {
    /// All metrics, in the order of the documentation.
    #[must_use]
    pub fn all() -> &'static [MetricInfo] {
        static ALL: LazyLock<Vec<MetricInfo>> = LazyLock::new(|| {
            let info = |row: &model::MetricRow| {
                let model::MetricRow { metric, name, unit, windows, window, groups, about } = row.clone();
                MetricInfo { metric: released(metric), name, unit, windows, window, groups, about }
            };
            MetricId::all().iter().map(info).collect()
        });
        &ALL
    }

    /// The metric of a name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::all().iter().find(|info| info.name == name).map(|info| info.metric)
    }

    /// What it is.
    ///
    /// # Panics
    /// Never: a test finds every metric that can be made from a name in the table, and metrics come from names.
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
    /// Which figure.
    pub metric: Metric,
    /// Of which group; `None`: over all groups.
    pub group: Option<String>,
    /// Over which window.
    pub window: Window,
    /// What happened in these windows does not count.
    pub except: Vec<Window>,
    /// How it is compared.
    pub comparison: Comparison,
    /// With what: in the metric's unit.
    pub value: f64,
    /// Line in the plan, from 1.
    pub line: usize,
}

/// How an expectation reads, before a run and after it: `outage.max <= 12000 ms (steady) in baseline except the plan's step 1`.
///
/// A run numbers steps and their parts in one row, the plan its own steps alone: these are named as the plan's.
#[derive(Clone, Copy, Debug)]
pub struct ExpectationText<'a> {
    /// The metric's name, also if this build knows none of that name.
    pub name: &'a str,
    /// The comparison's sign.
    pub comparison: &'a str,
    /// The bound.
    pub value: f64,
    /// The metric.
    pub metric: Option<Metric>,
    /// `None`: over all groups.
    pub group: Option<&'a str>,
    /// `None`: the metric's usual one, which is not told.
    pub window: Option<&'a Window>,
    /// Windows that do not count.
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

/// An expectation as a fact: whoever runs a plan tells these right after [`Fact::RunStarted`], so that the verdict follows from facts.
#[must_use]
pub fn expectation_fact(expectation: &Expectation) -> Fact {
    expected(&expectation.internal())
}

/// Which figure.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FigureKey {
    /// What is measured.
    pub metric: Metric,
    /// Of which group; `None`: of all groups together, or the metric is of no group.
    pub group: Option<String>,
    /// Over which window.
    pub window: Window,
}

/// A figure of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Figure {
    /// Which.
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

    /// What it is counted in.
    #[must_use]
    pub fn unit(&self) -> Unit {
        self.key.metric.info().unit
    }
}

impl FigureKey {
    /// A metric over all groups and its usual window.
    #[must_use]
    pub fn of(metric: Metric) -> Self {
        Self { metric, group: None, window: metric.info().window.clone() }
    }

    /// Whether its window is the one that is meant where none is given.
    #[must_use]
    pub fn is_usual(&self) -> bool {
        self.window == self.metric.info().window
    }
}

/// `outage.max (steady) in step 2`; the usual window is not named.
impl fmt::Display for FigureKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.metric.name())?;
        self.group.iter().try_for_each(|group| write!(f, " ({group})"))?;
        if self.is_usual() { Ok(()) } else { write!(f, " in {}", self.window) }
    }
}

impl Analysis {
    /// All figures of the run, known or not: each metric over all groups and for each of them, over every window that it knows. Steps have windows
    /// of their own up to the first 50. `findings` are this analysis's own.
    #[must_use]
    pub fn figures(&self, findings: &Findings) -> Vec<Figure> {
        let figure = |MetricValue { key, value }| Figure {
            key: FigureKey { metric: released(key.metric), group: key.group, window: key.window },
            value,
        };
        self.metrics(findings).into_iter().map(figure).collect()
    }
}
