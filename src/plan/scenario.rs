//! The crate's own view of a plan. The public [`Plan`] is closed, so new kinds of step and new sections belong here.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::compat::step::from_released;
use crate::fault::operation::Timed;
use crate::model::{AppSpec, ExistingSpec, Expectation, GroupSpec, NodeMap, Plan, TransactionSpec, WatchSpec};

/// What a plan holds beyond the fields of [`Plan`].
#[derive(Default)]
pub(crate) struct Scenario {
    /// One for each of `Plan::steps`, in the same order.
    pub(crate) steps: Vec<Timed>,
    pub(crate) groups: Vec<GroupSpec>,
    pub(crate) apps: Vec<AppSpec>,
    /// The producer and consumer groups with `observe = "wire"`.
    pub(crate) observed: Vec<String>,
    /// By the name of the producer group.
    pub(crate) transactions: BTreeMap<String, TransactionSpec>,
    pub(crate) outage_threshold: Option<Duration>,
    pub(crate) gzip_events: bool,
    /// Conditions that abort the run when they hold.
    pub(crate) abort_if: Vec<Expectation>,
    pub(crate) existing: Option<ExistingSpec>,
    pub(crate) node_map: NodeMap,
    pub(crate) watch: Option<WatchSpec>,
}

impl Scenario {
    /// The public fields take precedence, since a program may have edited them. What they cannot express is read from `Plan::source`.
    pub(crate) fn of(plan: &Plan) -> Self {
        // A plan that was built in code has no valid source, and so none of these parts.
        let source = super::read(&plan.source.path, &plan.source.text).map(|(_, source)| source).unwrap_or_default();
        Self { steps: from_released(&plan.steps, &source.steps), ..source }
    }

    /// Begins the names of the run's topics, groups and transactional IDs. Empty on a cluster that chaos started.
    pub(crate) fn prefix(&self) -> String {
        self.existing.as_ref().map(|existing| existing.prefix.clone()).unwrap_or_default()
    }

    /// Whether the plan can run only with `--bootstrap`.
    pub(crate) fn needs_existing_cluster(&self) -> bool {
        self.existing.is_some() || self.watch.is_some() || !self.node_map.is_empty()
    }
}
