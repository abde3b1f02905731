//! A whole checked plan.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::command::FileSettings;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_model::{
    AppSpec, AuditSpec, ClientAccess, ClusterConfig, ConsumerSpec, ContentSpec, ExistingSpec,
    Expectation, FlowSpec, FlowsAndCommands, GroupSpec, NodeMap, Phases, PlanSource, ProducerSpec,
    RequesterGroup, RuleSpec, SizeLimit, TopicSpec, TransactionSpec, WatchSpec,
};
use chaos_steps::fault::operation::TimedStep;
use chaos_steps::fault::operation::{Operation, flatten};

/// Defaults are applied, and names are resolved. Lists are in the order of the file.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub name: String,
    pub about: String,
    pub seed: u64,
    pub cluster: ClusterConfig,
    /// The Kafka version that its properties were checked against. `--kafka` applies later.
    pub checked_kafka: String,
    /// Created before the load begins, with `count` expanded.
    pub topics: Vec<TopicSpec>,
    /// Topics of an existing cluster that clients use. The run neither creates, prefixes nor
    /// deletes them.
    pub existing_topics: BTreeSet<TopicName>,
    pub producers: Vec<ProducerSpec>,
    pub requesters: Vec<RequesterGroup>,
    pub consumers: Vec<ConsumerSpec>,
    pub groups: Vec<GroupSpec>,
    pub apps: Vec<AppSpec>,
    pub rules: Vec<RuleSpec>,
    /// The plan's `namespace`. On an existing cluster, programs are confined without it too.
    pub namespace: Option<String>,
    pub effects: FlowsAndCommands,
    /// The producer and consumer groups with `observe = "wire"`.
    pub observed: Vec<String>,
    /// By the name of the application or the observed group.
    pub access: BTreeMap<String, ClientAccess>,
    pub phases: Phases,
    /// In order of `at`.
    pub steps: Vec<TimedStep>,
    pub expectations: Vec<Expectation>,
    /// Conditions that abort the run when they hold.
    pub abort_if: Vec<Expectation>,
    pub audit: AuditSpec,
    pub outage_threshold: Option<Duration>,
    /// Lost or skipped records and client bugs fail the run without an expectation.
    pub is_strict: bool,
    pub gzip_events: bool,
    pub existing: Option<ExistingSpec>,
    /// What the file of `--command-config` changed in the built-in clients.
    pub file_settings: Vec<FileSettings>,
    pub node_map: NodeMap,
    pub watch: Option<WatchSpec>,
    pub source: PlanSource,
    /// The plan's `directory`.
    pub own_directory: Option<PathBuf>,
}

impl Scenario {
    /// The base directory of its relative paths.
    pub fn directory(&self) -> PathBuf {
        let of_file = Path::new(&self.source.path)
            .parent()
            .unwrap_or(Path::new(""));
        match &self.own_directory {
            Some(directory) => of_file.join(directory),
            None => of_file.to_owned(),
        }
    }

    /// Those of its steps, also within a `repeat`.
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        flatten(&self.steps).into_iter().map(|step| &step.operation)
    }

    /// The size of a producer group's values. `None` if it varies, or if they come from a template
    /// or a file.
    pub(crate) fn value_bytes(&self, group: &str) -> Option<usize> {
        let spec = self.producer(group)?;
        (spec.profile.max_size_bytes.is_none() && spec.content.is_none())
            .then_some(spec.record.size_bytes)
    }

    /// The limit that the brokers apply to each topic when the load begins, with its value in bytes.
    /// It leaves out the topics whose limit the plan does not show.
    pub fn topic_size_limits(&self) -> BTreeMap<&TopicName, (SizeLimit, u64)> {
        self.topics
            .iter()
            .filter_map(|spec| Some((&spec.name, self.size_limit_of(spec)?)))
            .collect_tree()
    }

    fn size_limit_of(&self, spec: &TopicSpec) -> Option<(SizeLimit, u64)> {
        if SizeLimit::Topic.set_in(&spec.config).is_some() {
            return Some((SizeLimit::Topic, SizeLimit::Topic.bytes(&spec.config)?));
        }
        // An existing cluster may not have reported its value.
        if self.existing.is_some() {
            SizeLimit::Brokers.set_in(&self.cluster.config)?;
        }
        let bytes = SizeLimit::Brokers.bytes(&self.cluster.config)?;
        Some((SizeLimit::Brokers, bytes))
    }

    pub fn producer(&self, group: &str) -> Option<&ProducerSpec> {
        self.producers.iter().find(|spec| spec.name == group)
    }

    pub fn content_of(&self, group: &str) -> Option<&ContentSpec> {
        self.producer(group)?.content.as_ref()
    }

    /// The producer groups that send a template or a file.
    pub fn contents(&self) -> impl Iterator<Item = (&ProducerSpec, &ContentSpec)> {
        self.producers
            .iter()
            .filter_map(|group| Some((group, group.content.as_ref()?)))
    }

    /// The producer groups with transactions.
    pub fn transactions(&self) -> impl Iterator<Item = (&ProducerSpec, TransactionSpec)> {
        self.producers
            .iter()
            .filter_map(|group| Some((group, group.transaction?)))
    }

    pub fn has_transactional_producers(&self) -> bool {
        self.transactions().next().is_some()
    }

    pub fn access_of(&self, client: &str) -> ClientAccess {
        self.access.get(client).copied().unwrap_or_default()
    }

    pub fn has_writers(&self) -> bool {
        !self.producers.is_empty() || !self.apps.is_empty()
    }

    /// Whether it measures a cluster in one state: it has no application, and its steps only set
    /// limits that stay in force.
    pub fn is_load_test(&self) -> bool {
        self.apps.is_empty()
            && self.watch.is_none()
            && self.steps.iter().all(|step| step.operation.sets_limit())
    }

    /// Whether the load ends as soon as its records are sent, and its backlogs drained.
    pub fn ends_with_its_work(&self) -> bool {
        let has_backlog = self
            .consumers
            .iter()
            .any(|consumer| consumer.backlog_records.is_some());
        let has_records = self
            .producers
            .iter()
            .all(|group| group.profile.records.is_some());
        self.is_load_test() && self.steps.is_empty() && (has_backlog || has_records)
    }

    /// The first existing topic that a producer writes to.
    pub fn written_existing_topic(&self) -> Option<&TopicName> {
        self.producers
            .iter()
            .flat_map(|group| &group.topics)
            .find(|topic| self.existing_topics.contains(*topic))
    }

    /// The existing topics that programs reach by their own names. A topic of the run with the same
    /// name comes first.
    pub fn existing_topics_of_programs(&self) -> BTreeSet<TopicName> {
        self.existing_topics
            .iter()
            .filter(|topic| !self.has_own_topic(topic.as_str()))
            .cloned()
            .collect()
    }

    /// Whether a `[[topic]]` or a flow has this name, before the prefix is added.
    pub fn has_own_topic(&self, name: &str) -> bool {
        let qualified = TopicName::from(format!("{}{name}", self.prefix()).as_str());
        let is_end = |flow: &FlowSpec| {
            [
                flow.from.topic(),
                flow.to.topic(),
                flow.dead_letter.as_ref(),
            ]
            .contains(&Some(&qualified))
        };
        self.topics.iter().any(|topic| topic.name == qualified)
            || self.effects.flows.iter().any(is_end)
    }

    /// The first table that runs a program or changes a schema registry, other than the
    /// applications.
    pub fn other_program(&self) -> Option<&str> {
        let registering = self.contents().find(|(_, spec)| {
            spec.registry()
                .is_some_and(|registry| registry.may_register)
        });
        self.effects
            .programs()
            .map(|(name, _)| name)
            .next()
            .or(registering.map(|(group, _)| group.name.as_str()))
    }

    /// The prefix of the run's topics, groups and transactional IDs. It is empty if the run has the
    /// cluster to itself.
    pub fn prefix(&self) -> String {
        self.existing
            .as_ref()
            .map(|existing| existing.prefix.clone())
            .or_else(|| self.namespace.clone())
            .unwrap_or_default()
    }

    /// Whether a fault can hit an application while it starts, so that no time is free of faults. The
    /// trials of a hunt without rules must be comparable with those that have some.
    pub fn may_inject_at_start(&self) -> bool {
        !self.rules.is_empty() || self.namespace.is_some()
    }

    /// Whether a `delete-records` step removes records of this topic.
    pub fn deletes_records_of(&self, topic: &TopicName) -> bool {
        let kind = chaos_steps::delete_records::KIND.kind();
        self.operations()
            .any(|operation| operation.kind == kind && operation.subject.topic() == Some(topic))
    }

    /// Whether the plan can run only with `--bootstrap`.
    pub fn needs_existing_cluster(&self) -> bool {
        self.existing.is_some()
            || self.watch.is_some()
            || !self.node_map.is_empty()
            || !self.existing_topics.is_empty()
    }
}
