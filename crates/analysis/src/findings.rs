//! The results of the analysis as plain values, for the text report and `run.json`.
//!
//! Field names are an interface: `docs/reference/output.md` lists them.

mod clients;
pub(crate) mod run;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::spread::Spread;
use chaos_model::MetricId;

pub(crate) use self::clients::{
    ConsumerFinding, LatencyFinding, RequestFinding, RequesterFinding, StageFinding,
};
pub use self::clients::{GroupFinding, ProcessFinding, Quantiles, WindowFinding};
pub use crate::outage::OutageMetrics;

/// The outcome of a run in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    /// Every expectation was met, every step was executed and observed, and everything recovered.
    Pass,
    /// An expectation was not met, or a step changed nothing, failed or was not observed.
    Fail,
    /// A producer's partition had not recovered by the end.
    Hang,
    /// The metrics cannot be trusted, or an expectation could not be checked.
    #[default]
    Unknown,
    /// The run was stopped before its end.
    Interrupted,
}

impl Verdict {
    /// The name used in files and on the screen.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Hang => "HANG",
            Self::Unknown => "UNKNOWN",
            Self::Interrupted => "INTERRUPTED",
        }
    }
}

/// An expectation and its result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExpectationFinding {
    /// The expectation as written in the plan, such as
    /// `records.failed == 0 (steady) except step 1`.
    pub text: String,
    /// `None` if this version does not know it.
    #[serde(skip)]
    pub(crate) metric: Option<MetricId>,
    /// The metric's value; `None`: it could not be measured.
    pub value: Option<f64>,
    /// Whether it is met; `None`: could not be checked.
    pub met: Option<bool>,
    /// The formatted value, such as `13204 ms`.
    pub value_in_words: String,
    /// Why the value is unknown, if it is.
    #[serde(default)]
    pub(crate) unknown: Option<String>,
}

impl ExpectationFinding {
    pub fn is_unmet_latency(&self) -> bool {
        self.met == Some(false)
            && matches!(
                self.metric,
                Some(MetricId::Latency(..) | MetricId::EndToEnd(_))
            )
    }
}

/// One of the checks that determine the verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckFinding {
    /// The kind of check.
    pub check: Check,
    /// What was checked, such as ``step 4 `kill 3` `` or the text of an expectation.
    pub name: String,
    /// The verdict of this check alone.
    pub verdict: Verdict,
    /// Why it is not PASS, most severe first.
    pub reasons: Vec<String>,
    /// For a step, the time from its request until its effect was observed. `None` if the check has
    /// no duration or never ended.
    pub for_ms: Option<i64>,
    /// The problems behind its reasons, by their positions in the run's list.
    #[serde(skip)]
    pub problems: Vec<usize>,
}

impl CheckFinding {
    /// Whether it is a step that did not have the planned effect, so that the run did not test the
    /// planned fault.
    #[must_use]
    pub fn is_unconfirmed_step(&self) -> bool {
        self.check == Check::Step && self.verdict != Verdict::Pass
    }
}

/// The kinds of check that determine the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Check {
    /// The run reached its end.
    End,
    /// The run's metrics can be trusted.
    Trust,
    /// No pair of a group hangs, unless the plan allows it.
    Recovery,
    /// A step had the planned effect.
    Step,
    /// An expectation is met.
    Expect,
}

impl Check {
    /// The name used in files.
    pub fn name(self) -> &'static str {
        match self {
            Self::End => "end",
            Self::Trust => "trust",
            Self::Recovery => "recovery",
            Self::Step => "step",
            Self::Expect => "expect",
        }
    }
}

/// A step and its effects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StepFinding {
    /// The step's number.
    pub step: u32,
    /// The step that contains this one.
    pub parent: Option<u32>,
    /// Round or position, from 1.
    pub round: Option<u32>,
    /// Such as `kill`.
    pub action: String,
    /// The target as written in the plan.
    pub target: String,
    /// What the target was resolved to.
    pub nodes: Vec<i32>,
    /// Whether the node was the active controller.
    pub was_controller: Option<bool>,
    /// The time just before the action was called.
    pub requested_ms: i64,
    /// When the call returned.
    pub acknowledged_ms: Option<i64>,
    /// When its effect was observed.
    pub observed_ms: Option<i64>,
    /// How it ended. `None` if it never did.
    pub outcome: Option<String>,
    /// A description of the outcome.
    pub detail: String,
    /// Whether it has child steps. Its outages are then those of its children.
    pub has_parts: bool,
    /// Its outages for each group that was sending at the time.
    pub outages: Vec<OutageMetrics>,
}

impl StepFinding {
    pub fn is_kind(&self, name: &str) -> bool {
        self.action == name
    }
}

/// How one group's metadata caches followed a step that added partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrowthFinding {
    /// The step's number.
    pub step: u32,
    /// The topic.
    pub topic: String,
    /// The partition count before the step, if known.
    pub from: Option<u32>,
    /// The partition count after the step.
    pub to: u32,
    /// The group's name.
    pub group: String,
    /// Producers that had the topic in their caches before the step.
    pub producers: u64,
    /// Producers whose cache never showed the new count.
    pub never: u64,
    /// Time from the step's observation (or else acknowledgement, or request) until the cache
    /// showed it. 0 if the cache was first.
    pub cached_ms: Option<Spread>,
    /// Producers by the reason for the Metadata request that showed them the new count.
    pub by_reason: BTreeMap<String, u64>,
    /// Time from the cache update to the first acknowledged record on a new partition, over the
    /// producers that had one.
    pub first_use_ms: Option<Spread>,
    /// The sum of both times, for each producer.
    #[serde(skip)]
    pub(crate) used_ms: Option<Spread>,
}

/// A node that was stopped by something other than a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnplannedFinding {
    /// The node's ID.
    pub(crate) node: i32,
    /// `exited`, `paused` or `absent`, as reported by the container engine.
    pub(crate) state: String,
    /// The end of the second in which this state was first observed, in milliseconds since the
    /// start of `steady`.
    pub(crate) seen_ms: i64,
}

/// The load generator's own health.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GeneratorFinding {
    /// Median lateness of sends over the whole load.
    pub(crate) lateness_p50_us: Option<u64>,
    /// The 99th percentile of lateness.
    pub lateness_p99_us: Option<u64>,
    /// The maximum lateness.
    pub lateness_max_us: Option<u64>,
    /// CPU time of the process, over all workers.
    pub cpu_seconds: f64,
    /// Peak resident memory of any worker.
    pub rss_bytes_max: u64,
    /// Peak number of threads of any worker.
    pub threads_max: u64,
    /// Lateness in the baseline alone.
    pub baseline_lateness: Option<Quantiles>,
    /// Lateness after the baseline alone.
    pub(crate) after_lateness: Option<Quantiles>,
    /// The longest stall of the whole process after the warm-up, a sign of a frozen or starved
    /// machine.
    #[serde(default)]
    pub(crate) standstill_max_us: u64,
    /// The largest jump of the wall clock from one second to the next.
    #[serde(default)]
    pub(crate) clock_step_max_us: u64,
    /// Connections to brokers that failed because of the open-file limit.
    #[serde(default)]
    pub(crate) refused_connections: u64,
    /// CPU time in the baseline, in percent of one core, over all workers.
    pub baseline_cpu_percent: Option<f64>,
}
