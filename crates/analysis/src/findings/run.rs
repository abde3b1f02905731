//! All findings of a run. The types of their parts are beside the folds that compute them.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{
    CheckFinding, ConsumerFinding, ExpectationFinding, GeneratorFinding, GroupFinding,
    GrowthFinding, OutageMetrics, RequesterFinding, StepFinding, UnplannedFinding, Verdict,
};
use crate::account::Account;
use crate::apps::model::App;
use crate::audit::findings::AuditFinding;
use crate::by_setting::BySetting;
use crate::consumers::ConsumerError;
use crate::effects::{Command, Flow};
use crate::errors::Errors;
use crate::explanation::model::Change;
use crate::groups::model::ConsumerGroup;
use crate::incident::advice::command::Repetition;
use crate::incident::damage::model::Damage;
use crate::incident::model::{Incident, IncidentRow};
use crate::labels::Labelled;
use crate::lateness::Lateness;
use crate::layers::results::{LayerFinding, ProbeFinding};
use crate::load_test::model::{Backlog, LoadTest, Overload};
use crate::metrics::traffic::Traffic;
use crate::problems::model::Problem;
use crate::roles::Roles;
use crate::storm::findings::StormFinding;
use crate::verdict::class::ReasonCode;
use crate::workers::Worker;
use chaos_common::ids::TopicName;
use chaos_recording::event::Totals;
use chaos_recording::groups::TransactionCounts;
use chaos_recording::steps::Watched;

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
