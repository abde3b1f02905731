//! A whole checked plan.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::fault::operation::Timed;
use crate::model::{
    AppSpec, AuditSpec, ClusterConfig, ConsumerGroup, ExistingSpec, Expectation, GroupSpec, NodeMap, Phases, PlanSource, ProducerSpec,
    RequesterGroup, TopicSpec, TransactionSpec, WatchSpec,
};

/// The only form in which the crate works with a plan. Lists are in the order of the file.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) name: String,
    pub(crate) about: String,
    pub(crate) seed: u64,
    pub(crate) cluster: ClusterConfig,
    /// Created before the load begins, with `count` expanded.
    pub(crate) topics: Vec<TopicSpec>,
    pub(crate) producers: Vec<ProducerSpec>,
    pub(crate) requesters: Vec<RequesterGroup>,
    pub(crate) consumers: Vec<ConsumerGroup>,
    pub(crate) groups: Vec<GroupSpec>,
    pub(crate) apps: Vec<AppSpec>,
    /// The producer and consumer groups with `observe = "wire"`.
    pub(crate) observed: Vec<String>,
    /// By the name of the producer group.
    pub(crate) transactions: BTreeMap<String, TransactionSpec>,
    pub(crate) phases: Phases,
    /// In order of `at`.
    pub(crate) steps: Vec<Timed>,
    pub(crate) expectations: Vec<Expectation>,
    /// Conditions that abort the run when they hold.
    pub(crate) abort_if: Vec<Expectation>,
    pub(crate) audit: AuditSpec,
    pub(crate) outage_threshold: Option<Duration>,
    /// Lost or skipped records and client bugs fail the run without an expectation.
    pub(crate) is_strict: bool,
    pub(crate) gzip_events: bool,
    pub(crate) existing: Option<ExistingSpec>,
    pub(crate) node_map: NodeMap,
    pub(crate) watch: Option<WatchSpec>,
    pub(crate) source: PlanSource,
}

impl Scenario {
    /// Begins the names of the run's topics, groups and transactional IDs. Empty on a cluster that chaos started.
    pub(crate) fn prefix(&self) -> String {
        self.existing.as_ref().map(|existing| existing.prefix.clone()).unwrap_or_default()
    }

    /// Whether the plan can run only with `--bootstrap`.
    pub(crate) fn needs_existing_cluster(&self) -> bool {
        self.existing.is_some() || self.watch.is_some() || !self.node_map.is_empty()
    }
}
