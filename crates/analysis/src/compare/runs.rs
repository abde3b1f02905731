//! The input of a comparison: runs with their metrics, grouped into variants. A variant
//! (`VariantRuns`) is one setting and its repeated runs.
//!
//! Filled in by the code that starts or loads the runs, and read by [`compare`](super::compare) and
//! the tables.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::compare::harm::RunHarm;
use crate::count::Count;
use crate::findings::Verdict;
pub use chaos_model::Unit;
use chaos_recording::unapplied::Unapplied;

/// A variant: one setting and its runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VariantRuns {
    /// A short, unique name. Controls use the first variant's name.
    pub name: String,
    /// The varied keys and their values, in the same order in every variant. Empty if unknown.
    pub settings: Vec<(String, String)>,
    /// Whether these runs only repeat the first variant at the start and end to detect drift. They
    /// contribute to no variant's metrics.
    pub is_control: bool,
    /// The runs in any order, including those without a usable verdict.
    pub runs: Vec<RunMetrics>,
}

/// The metrics and metadata of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunMetrics {
    /// The name of the run's directory.
    pub name: String,
    /// Its position in the sequence of all compared runs, including controls, from 1.
    pub order: u32,
    /// Start of its baseline, RFC 3339 in UTC.
    pub started_at: String,
    /// SHA-256 of its plan.
    pub plan_sha256: String,
    /// SHA-256 of its plan without the varied values. `None` if it is unknown what was varied.
    pub common_plan_sha256: Option<String>,
    /// As in [`RunStarted`](chaos_recording::run::RunStarted).
    pub versions: BTreeMap<String, String>,
    /// As in [`RunStarted`](chaos_recording::run::RunStarted).
    pub machine: BTreeMap<String, String>,
    /// UNKNOWN and INTERRUPTED runs are excluded from all metrics.
    pub verdict: Verdict,
    /// The first step that did not have the planned effect, and why. Such a run had a different
    /// fault, so it is excluded too, as is a run in which the cluster did not apply the variant's
    /// own value. `None` if there was neither.
    pub unconfirmed: Option<String>,
    /// The settings of its topics that the cluster did not apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unapplied: Vec<Unapplied>,
    /// Whether one of those is a value that distinguishes its variant.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_variant_unapplied: bool,
    /// It is UNKNOWN only because its audit did not finish.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_only_audit: bool,
    /// What the file of `--command-config` changed in the built-in clients.
    #[serde(skip)]
    pub file_settings: Vec<chaos_plan::command::FileSettings>,
    #[serde(skip)]
    pub harm: RunHarm,
    /// The longest outage of each incident.
    #[serde(skip)]
    pub outages_ms: Vec<Count>,
    /// Every metric, most important first. Names are unique.
    #[serde(rename = "figures")]
    pub metrics: Vec<RunMetric>,
    /// Per-second series, used when a variant has a single run. May be empty.
    pub series: Vec<RunSeries>,
    /// Latency by percentile, for charts. May be empty.
    pub latencies: Vec<LatencyPoints>,
}

/// Identifies a metric across runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MetricName {
    /// Such as `outage.max`.
    pub metric: String,
    /// The group, or `None` for all groups.
    pub group: Option<String>,
    /// The part of the run, such as `baseline` or `step 2`.
    pub window: String,
}

impl fmt::Display for MetricName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.metric)?;
        if let Some(group) = &self.group {
            write!(f, " of {group}")?;
        }
        if self.window != "run" {
            write!(f, " ({})", self.window)?;
        }
        Ok(())
    }
}

/// The main metrics and their windows: the cost of a change in outages, records and latency, and
/// the cost of metadata refreshes in requests and CPU.
const MAIN: [(&str, &[&str]); 23] = [
    ("flow.missing", &["run"]),
    ("flow.duplicated", &["run"]),
    ("outage.max", &["steps"]),
    ("outage.median", &["steps"]),
    ("records.failed", &["run"]),
    ("records.indeterminate", &["run"]),
    ("latency.p50", &["baseline", "after"]),
    ("latency.p99", &["baseline", "after"]),
    ("latency.p99.9", &["baseline", "after"]),
    (
        "metadata-requests.per-second-per-1000-clients",
        &["baseline", "run"],
    ),
    ("metadata-requests.by-age.per-producer", &["run"]),
    ("growth.cached.median", &["steps"]),
    ("growth.cached.max", &["steps"]),
    ("layer.client-cache.max", &["steps"]),
    ("broker.cpu-percent", &["baseline", "run"]),
    ("first-ack.median", &["run"]),
    ("first-ack.max", &["run"]),
    ("group.pause.max", &["run"]),
    ("group.skipped", &["run"]),
    ("group.reprocessed", &["run"]),
    ("group.rebalances", &["run"]),
    ("group.revoked", &["run"]),
    ("group.output.duplicated", &["run"]),
];

impl MetricName {
    /// Whether it is a main metric. Those always cover all groups.
    pub fn is_main(&self) -> bool {
        self.main_place().is_some()
    }

    /// Its position among the main metrics, if it is one.
    pub fn main_place(&self) -> Option<usize> {
        let is_match = |(metric, windows): &(&str, &[&str])| {
            *metric == self.metric && windows.contains(&self.window.as_str())
        };
        if self.group.is_none() {
            MAIN.iter().position(is_match)
        } else {
            None
        }
    }
}

/// One metric of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunMetric {
    /// The metric, group and window.
    pub name: MetricName,
    /// The unit of its value.
    pub unit: Unit,
    /// A finite value. `None` if it is unknown or there was nothing to measure.
    pub value: Option<f64>,
    /// A lower bound, if only that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<f64>,
    /// Whether it is a main metric.
    pub is_main: bool,
    /// A short description.
    pub about: String,
}

/// A metric's value in each of a series of consecutive seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunSeries {
    /// The metric, group and window.
    pub name: MetricName,
    /// The unit of its values.
    pub unit: Unit,
    /// One value per second, finite.
    pub seconds: Vec<f64>,
}

/// Latency of one group in one window by percentile.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LatencyPoints {
    /// Such as `latency`, with group and window.
    pub name: MetricName,
    /// Ascending percentiles, such as 99.9, with the latency in milliseconds. Every run has the
    /// same percentiles.
    pub points: Vec<(f64, f64)>,
}

impl RunMetrics {
    pub fn has_sound_measurements(&self) -> bool {
        self.lacks_only_audit || !matches!(self.verdict, Verdict::Unknown | Verdict::Interrupted)
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl RunMetrics {
    pub fn sample(order: u32, metrics: Vec<RunMetric>) -> Self {
        Self {
            name: format!("run-{order:03}"),
            order,
            started_at: format!("2026-01-01T00:{:02}:00Z", order % 60),
            plan_sha256: "a".to_owned(),
            common_plan_sha256: Some("b".to_owned()),
            versions: BTreeMap::from([("kafka".to_owned(), "4.3.0".to_owned())]),
            machine: BTreeMap::from([("cores".to_owned(), "2".to_owned())]),
            verdict: Verdict::Pass,
            unconfirmed: None,
            unapplied: Vec::new(),
            is_variant_unapplied: false,
            lacks_only_audit: false,
            file_settings: Vec::new(),
            harm: RunHarm::default(),
            outages_ms: Vec::new(),
            metrics,
            series: Vec::new(),
            latencies: Vec::new(),
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl RunMetric {
    /// A main metric of the whole run.
    pub fn sample(metric: &str, unit: Unit, value: Option<f64>) -> Self {
        let name = MetricName {
            metric: metric.to_owned(),
            group: None,
            window: "run".to_owned(),
        };
        Self {
            name,
            unit,
            value,
            at_least: None,
            is_main: true,
            about: String::new(),
        }
    }
}
