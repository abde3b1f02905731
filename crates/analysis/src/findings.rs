//! The results of the analysis as plain values, for the text report and `run.json`.
//!
//! Field names are an interface: `docs/reference/output.md` lists them.

mod clients;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use self::clients::{
    ConsumerFinding, LatencyFinding, RequestFinding, RequesterFinding, StageFinding,
};
pub use self::clients::{GroupFinding, ProcessFinding, Quantiles, WindowFinding};
use crate::account::Account;
use crate::apps::model::App;
use crate::audit::findings::AuditFinding;
use crate::by_setting::BySetting;
use crate::consumers::ConsumerError;
use crate::effects::{Command, Flow};
use crate::errors::Errors;
use crate::explanation::model::Change;
use crate::groups::model::ConsumerGroup;
use crate::incident::Repetition;
use crate::incident::damage::model::Damage;
use crate::incident::model::{Incident, IncidentRow};
use crate::labels::Labelled;
use crate::lateness::Lateness;
use crate::layers::results::{LayerFinding, ProbeFinding};
use crate::load_test::model::{Backlog, LoadTest, Overload};
use crate::metrics::traffic::Traffic;
pub use crate::outage::OutageMetrics;
use crate::problems::Problem;
use crate::roles::Roles;
use crate::spread::Spread;
use crate::storm::findings::StormFinding;
use crate::verdict::class::ReasonCode;
use crate::workers::Worker;
use chaos_common::ids::TopicName;
use chaos_model::MetricId;
use chaos_recording::event::Totals;
use chaos_recording::groups::TransactionCounts;
use chaos_recording::steps::Watched;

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

/// All findings of a run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Findings {
    /// The worst first. Every view of the run derives from this list.
    pub problems: Vec<Problem>,
    /// What became of the records of each client.
    pub accounts: Vec<Account>,
    /// The outcome in one word.
    pub verdict: Verdict,
    /// Why it is not PASS, most severe first.
    pub reasons: Vec<String>,
    /// What happened, in sentences.
    pub summary: Vec<String>,
    /// Records of all groups.
    pub totals: Totals,
    /// The plan's expectations, in its order.
    pub expectations: Vec<ExpectationFinding>,
    /// The checks that determine the verdict, each with its own verdict.
    pub checks: Vec<CheckFinding>,
    /// Groups in plan order.
    pub groups: Vec<GroupFinding>,
    /// Requester groups in plan order.
    pub requesters: Vec<RequesterFinding>,
    /// Consumers in plan order.
    pub consumers: Vec<ConsumerFinding>,
    /// Metadata requests and CPU by part of the run: warm-up, baseline, and each step.
    pub storm: Vec<StormFinding>,
    /// Steps in the order in which they fired.
    pub steps: Vec<StepFinding>,
    /// Stalls that no step explains, by group; only groups that had any.
    pub outside_steps: Vec<OutageMetrics>,
    /// Stalls that began in the warm-up, while brokers and clients were cold. They are not part of
    /// the baseline.
    pub warm_up_stalls: Vec<OutageMetrics>,
    /// How each group's metadata caches followed each step that added partitions.
    pub growth: Vec<GrowthFinding>,
    /// The producer groups side by side, if they differ in one setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by_setting: Option<BySetting>,
    /// How each step propagated through the layers. Empty if the metadata log was not read.
    pub layers: Vec<LayerFinding>,
    /// The cost of probing the layers. `None` if no probe ran.
    pub probes: Option<ProbeFinding>,
    /// The topics' contents compared with the outcomes that clients reported. `None` if they were
    /// not read back.
    pub audit: Option<AuditFinding>,
    /// The load generator's own health.
    pub generator: GeneratorFinding,
    /// Absent if the generator was on time.
    #[serde(skip_serializing_if = "Lateness::is_on_time")]
    pub lateness: Lateness,
    /// The share of this machine's CPU time that was in use during the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) machine_busy_percent: Option<u64>,
    /// Producer-partition pairs and outage intervals that exceeded the tracking limit.
    pub(crate) stretches_not_kept: u64,
    /// Nodes found in a state that no step caused.
    pub(crate) unplanned: Vec<UnplannedFinding>,
    /// Events dropped because the event stream was full.
    #[serde(rename = "facts_lost")]
    pub(crate) events_lost: u64,
    /// Client connections that the proxy could not accept or forward because of the open-file
    /// limit.
    #[serde(rename = "relay_refused")]
    pub(crate) proxy_refused: u64,
    /// Warnings that do not change the verdict.
    pub warnings: Vec<String>,
    /// End of the run in milliseconds since the start of `steady`; `None`: it was cut off.
    pub ended_ms: Option<i64>,
    /// One for each of the verdict's reasons, in their order.
    pub reason_codes: Vec<ReasonCode>,
    /// The worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) damage: Vec<Damage>,
    /// In order of time.
    pub incidents: Vec<Incident>,
    /// Lasting problems of clients that no incident lists.
    pub(crate) other_changes: Vec<Change>,
    pub traffic: Traffic,
    pub consumer_errors: Vec<ConsumerError>,
    pub consumer_groups: Vec<ConsumerGroup>,
    pub apps: Vec<App>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub flows: Vec<Flow>,
    /// Checks and helpers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<Command>,
    /// By producer group or consumer group.
    pub transactions: BTreeMap<String, TransactionCounts>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub workers: Vec<Worker>,
    /// The steps that ran, by the plan's `label`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) step_labels: BTreeMap<String, Labelled>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_test: Option<LoadTest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watch: Option<Watched>,
    #[serde(skip)]
    pub(crate) overload: Option<Overload>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backlogs: Vec<Backlog>,
    /// What the file of `--command-config` changed in the built-in clients.
    #[serde(rename = "command_config", skip_serializing_if = "Vec::is_empty")]
    pub file_settings: Vec<chaos_plan::command::FileSettings>,
    /// The built-in producers with `acks=0`, whose outages are only lower bounds.
    #[serde(skip)]
    pub unacknowledged: Vec<String>,
    #[serde(skip)]
    pub(crate) main_error: Errors,
    /// The plan's producers write what an application reads.
    #[serde(skip)]
    pub has_feeder: bool,
    #[serde(skip)]
    pub repetition: Option<Repetition>,
    #[serde(skip)]
    pub roles: Roles,
    /// The writers whose losses the plan chose not to check.
    #[serde(skip)]
    pub unaudited: Vec<String>,
    #[serde(skip)]
    pub is_unoptimised: bool,
    /// Those of the run's warnings that a hunt repeats.
    #[serde(skip)]
    pub program_warnings: Vec<String>,
    #[serde(skip)]
    pub(crate) deleted_topics: BTreeMap<TopicName, u32>,
}

impl Findings {
    /// The producer groups, applications and consumer groups.
    pub(crate) fn clients(&self) -> impl Iterator<Item = &str> {
        let consumer_groups = self
            .consumer_groups
            .iter()
            .filter(|group| !group.is_app)
            .map(|group| group.name.as_str());
        self.groups
            .iter()
            .map(|group| group.name.as_str())
            .chain(consumer_groups)
    }

    pub fn account(&self, client: &str) -> Option<&Account> {
        self.accounts
            .iter()
            .find(|account| account.client == client)
    }

    /// The [rows](Incident::rows) of all incidents.
    pub fn incident_rows(&self) -> Vec<IncidentRow<'_>> {
        self.incidents.iter().flat_map(Incident::rows).collect()
    }

    /// The errors behind the run's failures, the earliest first. `None` without failures.
    pub fn errors(&self) -> Option<String> {
        self.main_error.sentence(&self.apps)
    }

    /// A reason for the run's failure, followed by its errors.
    pub(crate) fn with_errors(&self, mut reason: String) -> String {
        reason.extend(self.errors().map(|errors| format!("; {errors}")));
        reason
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
