//! The results of a run that `run.json` has beside its findings.

pub(crate) mod errors;

use std::collections::BTreeMap;

use serde::Serialize;

use super::apps::model::App;
use super::consumers::ConsumerError;
use super::effects::{Command, Flow};
use super::groups::model::ConsumerGroup;
use super::incident::damage::model::Damage;
use super::incident::model::Incident;
use super::labels::Labelled;
use super::load_test::model::{Backlog, LoadTest, Overload};
use super::metrics::traffic::Traffic;
use super::verdict::class::ReasonCode;
use super::workers::Worker;
use crate::ids::TopicName;
use crate::judge::cause::Cause;
use crate::ordering::Order;
use crate::record::course::Watched;
use crate::record::groups::TransactionCounts;

/// Results beyond the public [`Findings`](crate::analyze::findings::Findings), which cannot gain fields.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Diagnosis {
    /// One for each of the verdict's reasons, in their order.
    pub(crate) reason_codes: Vec<ReasonCode>,
    /// The clients that each reason concerns.
    #[serde(skip)]
    pub(crate) reason_clients: Vec<Vec<String>>,
    /// The worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) damage: Vec<Damage>,
    /// In order of time.
    pub(crate) incidents: Vec<Incident>,
    /// Lasting problems of clients that no incident lists.
    pub(crate) other_changes: Vec<super::incident::parts::Change>,
    pub(crate) traffic: Traffic,
    pub(crate) consumer_errors: Vec<ConsumerError>,
    pub(crate) consumer_groups: Vec<ConsumerGroup>,
    pub(crate) apps: Vec<App>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) flows: Vec<Flow>,
    /// Checks and helpers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) commands: Vec<Command>,
    /// By producer group or consumer group.
    pub(crate) transactions: BTreeMap<String, TransactionCounts>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) workers: Vec<Worker>,
    /// The steps that ran, by the plan's `label`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) step_labels: BTreeMap<String, Labelled>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) load_test: Option<LoadTest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) watch: Option<Watched>,
    #[serde(skip)]
    pub(crate) overload: Option<Overload>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) backlogs: Vec<Backlog>,
    #[serde(skip)]
    pub(crate) main_error: errors::Errors,
    /// The plan's producers write what an application reads.
    #[serde(skip)]
    pub(crate) has_feeder: bool,
    /// The writers whose losses the plan chose not to check.
    #[serde(skip)]
    pub(crate) unaudited: Vec<String>,
    #[serde(skip)]
    pub(crate) is_unoptimised: bool,
    /// Those of the run's warnings that a hunt repeats.
    #[serde(skip)]
    pub(crate) program_warnings: Vec<String>,
    #[serde(skip)]
    pub(crate) deleted_topics: BTreeMap<TopicName, u32>,
}

impl Diagnosis {
    /// With [`Incident::rows`] in place of each incident.
    pub(crate) fn in_rows(&self) -> Self {
        Self { incidents: self.incidents.iter().flat_map(Incident::rows).collect(), ..self.clone() }
    }

    /// The errors behind the run's failures, the earliest first. `None` without failures.
    pub(crate) fn errors(&self) -> Option<String> {
        self.main_error.sentence(&self.apps)
    }

    /// A reason for the run's failure, followed by its errors.
    pub(crate) fn with_errors(&self, mut reason: String) -> String {
        reason.extend(self.errors().map(|errors| format!("; {errors}")));
        reason
    }

    /// The incidents that affected clients, the worst first.
    pub(crate) fn by_severity(&self) -> Vec<&Incident> {
        let mut incidents: Vec<&Incident> = self.incidents.iter().filter(|incident| incident.cause != Cause::None).collect();
        incidents.order_by_key(|incident| (!incident.has_skips(), !incident.is_open(), -incident.longest_outage_ms));
        incidents
    }
}
