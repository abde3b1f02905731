//! The simulated state of the cluster at a point of the plan: which nodes and topics exist, and
//! which nodes are down.
//!
//! `sequence` advances it step by step. Every reference to a node, topic or partition is checked
//! against it.

pub mod members;
pub mod nodes;
pub mod release;
pub mod targets;
pub mod topics;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::Releases;
use crate::link::{clients::ClientLinkState, nodes::NodeLinkState};
use chaos_common::ids::BrokerId;
use chaos_config::grammar::problem::{Collector, Problem};
use chaos_config::grammar::raw::At;
use chaos_model::{ClientAccess, ClusterConfig, Layout, NetworkMode, SecuritySpec, describe};

use self::members::MemberStates;
use self::nodes::NodeStates;

/// As many as the pairs of producer and partition that a run can track.
const EXPANDED_MAX: usize = 2_000_000;

/// What the plan's cluster and topics look like when a step begins, as far as the earlier steps
/// show it. Steps are checked against it, and report their problems to it.
#[derive(Debug)]
pub struct PlanState<'p> {
    pub problems: &'p Collector,
    /// The offset of each line feed in the plan.
    line_ends: Vec<usize>,
    /// `None` if `[cluster]` is invalid, in which case nodes are not checked.
    pub(crate) layout: Option<Layout>,
    pub(crate) network: NetworkMode,
    /// The Kafka version. Empty if it is invalid.
    pub(crate) kafka: String,
    pub(crate) racks: Vec<String>,
    pub(crate) heap_bytes: u64,
    pub(crate) min_in_sync_replicas: Option<u64>,
    pub security: Option<SecuritySpec>,
    /// The brokers' `super.users`, if the plan sets them.
    pub(crate) super_users: Option<String>,
    /// The permissions that `acl` steps have revoked.
    pub(crate) revoked: BTreeSet<String>,
    pub releases: Releases,
    pub topics: TopicStates,
    pub nodes: NodeStates,
    /// Whether the nodes are pods, which Kubernetes restarts by itself.
    pub has_pods: bool,
    pub members: MemberStates,
    pub(crate) links: NodeLinkState,
    pub client_links: ClientLinkState,
    pub(crate) depth: usize,
    pub has_producers: bool,
    /// The applications and groups behind the protocol-aware proxy.
    pub proxied: Vec<String>,
    /// Of each of those.
    pub access: BTreeMap<String, ClientAccess>,
}

#[derive(Debug, Default)]
pub struct TopicStates {
    /// Partition counts by topic; `None` if the count is invalid.
    existing: BTreeMap<String, Option<u32>>,
    /// Replication factors by topic, where known.
    replicas: BTreeMap<String, usize>,
    /// The topics that each `[[topic]]` with `count` expands to.
    families: BTreeMap<String, Vec<String>>,
    /// Deleted topics, each with the line of the step that deleted it.
    deleted: BTreeMap<String, usize>,
    /// All topics that exist at any point.
    ever: BTreeSet<String>,
    /// The topics that family names in the lists of clients have expanded to so far.
    expanded: Cell<usize>,
    /// Whether all topic names were valid. If not, no topic is reported as unknown.
    pub complete: bool,
}

impl<'p> PlanState<'p> {
    pub fn new(
        problems: &'p Collector,
        text: &str,
        layout: Option<Layout>,
        cluster: &ClusterConfig,
    ) -> Self {
        Self {
            problems,
            line_ends: text.match_indices('\n').map(|(offset, _)| offset).collect(),
            layout,
            network: cluster.network,
            kafka: cluster.kafka.clone(),
            racks: cluster.racks.clone(),
            heap_bytes: cluster.heap_bytes,
            min_in_sync_replicas: cluster
                .config
                .get("min.insync.replicas")
                .and_then(|value| value.trim().parse().ok()),
            security: cluster.security.clone(),
            super_users: cluster.config.get("super.users").cloned(),
            revoked: BTreeSet::new(),
            releases: Releases::new(cluster.release()),
            topics: TopicStates {
                complete: true,
                ..TopicStates::default()
            },
            nodes: NodeStates::new(layout).with_zookeeper(cluster.uses_zookeeper),
            has_pods: false,
            members: MemberStates::default(),
            links: NodeLinkState::new(layout),
            client_links: ClientLinkState::default(),
            depth: 0,
            has_producers: false,
            proxied: Vec::new(),
            access: BTreeMap::new(),
        }
    }

    pub fn report(&self, problem: Problem) {
        self.problems.push(problem);
    }

    pub(super) fn error(
        &self,
        span: Range<usize>,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) {
        self.report(Problem::error(span, message).hint(hint));
    }

    /// Reports an error that leaves its reader without a value. Always `None`.
    pub(super) fn reject<T>(
        &self,
        span: Range<usize>,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> Option<T> {
        self.error(span, message, hint);
        None
    }

    /// Rejects something that needs KRaft, if the cluster runs in ZooKeeper mode. `what` is the
    /// subject of the message.
    pub(crate) fn require_kraft(&self, span: Range<usize>, what: &str, hint: &str) {
        if self.nodes.uses_zookeeper {
            self.error(
                span,
                format!("{what} requires KRaft, but the cluster uses ZooKeeper"),
                hint,
            );
        }
    }

    /// The line on which a span starts, from 1.
    pub fn line(&self, span: &Range<usize>) -> usize {
        self.line_ends.partition_point(|end| *end < span.start) + 1
    }

    /// Checks that a node exists at this point. Any ID is accepted if the layout is unknown.
    pub(crate) fn node(&self, id: &At<u64>) -> Option<BrokerId> {
        let node = BrokerId(i32::try_from(id.value).unwrap_or(i32::MAX));
        if self.nodes.has(node) {
            return Some(node);
        }
        let problem = Problem::error(
            id.span.clone(),
            format!("node {} does not exist at this step", id.value),
        )
        .hint(self.describe_nodes());
        self.report(if node == self.nodes.next() {
            problem.hint("add it with an earlier `add-broker` step")
        } else {
            problem
        });
        None
    }

    /// Checks that a node exists at this point and is a broker.
    pub fn broker(&self, id: &At<u64>) -> Option<BrokerId> {
        let node = self.node(id)?;
        if self.is_broker(node) {
            return Some(node);
        }
        self.reject(
            id.span.clone(),
            format!(
                "node {node} is a {}, not a broker",
                self.nodes.dedicated_role()
            ),
            self.describe_nodes(),
        )
    }

    /// Whether an existing node is a broker. Always true if the layout is unknown.
    pub(crate) fn is_broker(&self, node: BrokerId) -> bool {
        let is_unknown = self.layout.is_none() && self.nodes.count() == 0;
        is_unknown || self.nodes.brokers().contains(&node)
    }

    pub(crate) fn describe_nodes(&self) -> String {
        let Some(layout) = self.layout else {
            return format!(
                "the cluster has brokers {}",
                describe::join(self.nodes.brokers())
            );
        };
        let first = layout.first_free();
        let added: Vec<String> = self
            .nodes
            .brokers()
            .iter()
            .filter(|broker| **broker >= first)
            .map(ToString::to_string)
            .collect();
        let added = if added.is_empty() {
            String::new()
        } else {
            format!("; `add-broker` adds {}", added.join(", "))
        };
        format!(
            "the cluster has {}{added}",
            layout.describe(self.nodes.uses_zookeeper)
        )
    }

    /// Checks that a topic exists at this point, and returns its partition count; `Some(None)` if
    /// the count is unknown.
    pub(crate) fn topic(&self, name: &At<&str>) -> Option<Option<u32>> {
        if let Some(partitions) = self.topics.existing.get(name.value) {
            return Some(*partitions);
        }
        if !self.topics.complete || self.problems.is_full() {
            return None;
        }
        let problem = Problem::error(
            name.span.clone(),
            format!("topic `{}` does not exist at this step", name.value),
        );
        self.report(
            match (
                self.topics.deleted.get(name.value),
                self.topics.families.get(name.value),
            ) {
                (Some(line), _) => problem.hint(format!("the step on line {line} deleted it")),
                (None, Some(members)) => problem.hint(format!(
                    "`count` creates {}; use one of these names",
                    span_of_names(members)
                )),
                (None, None) => problem
                    .did_you_mean(name.value, self.topics.existing.keys().map(String::as_str)),
            },
        );
        None
    }

    /// Expands a name in a producer group's `topics` to that topic, or to its whole family. Topics
    /// that a later step creates are accepted.
    pub fn topics_named(&self, name: &At<&str>) -> Vec<String> {
        if self.topics.ever.contains(name.value) || !self.topics.complete || self.problems.is_full()
        {
            return vec![name.value.to_owned()];
        }
        if let Some(members) = self.topics.families.get(name.value) {
            let before = self
                .topics
                .expanded
                .replace(self.topics.expanded.get() + members.len());
            if (before..before + members.len()).contains(&EXPANDED_MAX) {
                let message =
                    format!("the groups of a plan can list at most {EXPANDED_MAX} topics in all");
                self.error(
                    name.span.clone(),
                    message,
                    "use fewer groups with a higher `count`",
                );
            }
            return if before < EXPANDED_MAX {
                members.clone()
            } else {
                Vec::new()
            };
        }
        let known = self
            .topics
            .ever
            .iter()
            .chain(self.topics.families.keys())
            .map(String::as_str);
        let problem = Problem::error(name.span.clone(), format!("unknown topic `{}`", name.value));
        self.report(problem.did_you_mean(name.value, known));
        Vec::new()
    }
}

impl TopicStates {
    /// Whether a topic of this name exists now.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.existing.contains_key(name)
    }

    /// Whether the plan ever creates a topic or a topic family of this name.
    pub fn is_ever_created(&self, name: &str) -> bool {
        self.ever.contains(name) || self.families.contains_key(name)
    }

    pub(crate) fn create(&mut self, name: &str, partitions: Option<u32>) {
        self.existing.insert(name.to_owned(), partitions);
        self.ever.insert(name.to_owned());
        self.deleted.remove(name);
    }

    pub(crate) fn replicas_of(&self, name: &str) -> Option<usize> {
        self.replicas.get(name).copied()
    }

    pub(crate) fn set_replicas(&mut self, name: &str, replicas: Option<usize>) {
        match replicas {
            Some(replicas) => self.replicas.insert(name.to_owned(), replicas),
            None => self.replicas.remove(name),
        };
    }

    pub(crate) fn create_family(
        &mut self,
        name: &str,
        members: &[String],
        partitions: Option<u32>,
    ) {
        for member in members {
            self.create(member, partitions);
        }
        self.families.insert(name.to_owned(), members.to_vec());
    }

    pub(crate) fn delete(&mut self, name: &str, line: usize) {
        self.existing.remove(name);
        self.deleted.insert(name.to_owned(), line);
    }

    pub(crate) fn grow(&mut self, name: &str, partitions: u32) {
        self.existing.insert(name.to_owned(), Some(partitions));
    }
}

fn span_of_names(members: &[String]) -> String {
    match members {
        [] => String::new(),
        [only] => format!("`{only}`"),
        [first, .., last] => format!("`{first}` to `{last}`"),
    }
}
