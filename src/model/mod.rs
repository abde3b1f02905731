//! The parts of a checked plan: no optional values left to guess, no spans, every name resolved.
//!
//! `plan::Scenario` holds them together. Public types are released, and so cannot change; the others are free to.

mod apps;
mod bootstrap;
mod client_links;
mod cluster;
mod consumers;
mod content;
pub(crate) mod describe;
mod effects;
mod engine;
mod estimate;
mod existing;
mod expectation;
mod groups;
mod link;
mod metric;
mod requesters;
mod reserved;
mod rules;
pub(crate) mod secret;
mod security;
mod step;
pub(crate) mod suite;
mod target;
pub(crate) mod template;
mod topic_change;
pub mod units;
mod window;

pub(crate) use apps::{AppSpec, ComposeService, Feature, Program, Usage};
pub(crate) use bootstrap::BootstrapServer;
pub use client_links::ClientLinks;
pub(crate) use cluster::{ClusterConfig, Release, supports_zookeeper};
pub use cluster::{Layout, NODES_MAX, NetworkMode, SmallDisk};
pub use consumers::ConsumerGroup;
pub(crate) use content::{AvroSpec, ContentSpec, FileFormat, RegistrySpec, SchemaId, ValueSpec};
pub(crate) use effects::{CheckSpec, Effects, FlowSpec, Guarantee, HelperRole, HelperSpec, IdSource, Readiness, Sink};
pub use engine::EngineKind;
pub use estimate::Estimate;
pub(crate) use estimate::Length;
pub(crate) use existing::{ExistingSpec, NodeAction, NodeControl, NodeMap, PodSelector, WatchSpec, check_kubernetes_name};
pub use expectation::Comparison;
pub(crate) use expectation::{Expectation, ExpectationText, plain};
pub(crate) use groups::{Commit, GroupSpec, MEMBERS_MAX, TransactionSpec};
pub use link::{ClientFault, LinkAct, LinkNeeds, Pace};
pub use metric::{Asked, Asker, Audited, Fate, Groups, Point, Quantile, Since, Stage, Unit, Windows};
pub(crate) use metric::{GroupMetric, MetricId, MetricRow};
pub use requesters::{RequesterGroup, TopicList};
pub use reserved::RESERVED_PROPERTIES;
pub(crate) use reserved::is_script_setting;
pub(crate) use rules::{RequestFault, RuleAction, RuleSpec};
pub(crate) use security::CLIENT_NAME;
pub use security::{Login, NODE_USER, PasswordSource, SecuritySpec};
pub(crate) use step::Condition;
pub use step::{Ceiling, Down, LimitChange};
pub(crate) use target::{Coordinator, Rack, Target};
pub use topic_change::{Election, PropertyChange, Reassignment, Reshape};
pub use window::Window;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::Deref;
use std::time::Duration;

use crate::ids::{BrokerId, HostPort, TopicName};

/// Where a plan came from.
#[derive(Clone, Debug)]
pub struct PlanSource {
    /// File name as given by the user.
    pub path: String,
    /// The file's text.
    pub text: String,
    /// SHA-256 of the text, in hexadecimal.
    pub sha256: String,
}

/// One topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicSpec {
    /// Its name.
    pub name: TopicName,
    /// How many partitions.
    pub partitions: u32,
    /// Where the replicas go.
    pub replication: Replication,
    /// Topic properties.
    pub config: BTreeMap<String, String>,
}

/// Placement of replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replication {
    /// Kafka places so many replicas.
    Factor(u16),
    /// Brokers per partition, preferred leader first.
    Assignment(Vec<Vec<BrokerId>>),
}

impl Replication {
    /// How many replicas each partition has.
    #[must_use]
    pub fn count(&self) -> usize {
        match self {
            Self::Factor(factor) => usize::from(*factor),
            Self::Assignment(rows) => rows.iter().map(Vec::len).min().unwrap_or_default(),
        }
    }
}

/// A `[[producers]]` section.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ProducerSpec {
    /// What engines get. Its own `bootstrap` is `None` until a run has resolved the one below.
    pub(crate) group: ProducerGroup,
    /// Replaces the cluster's bootstrap servers.
    pub(crate) bootstrap: Option<Vec<BootstrapServer>>,
}

impl ProducerSpec {
    /// Java enables idempotence unless `acks` or `retries` rule it out. librdkafka does only if it is asked to.
    pub(crate) fn is_idempotent(&self) -> bool {
        let has =
            |name: &str, values: &[&str]| self.config.get(name).is_some_and(|set| values.contains(&&*set.trim().to_ascii_lowercase()));
        let is_ruled_out = has("enable.idempotence", &["false"]) || has("acks", &["0", "1"]) || has("retries", &["0"]);
        has("enable.idempotence", &["true"]) || (self.engine != EngineKind::Librdkafka && !is_ruled_out)
    }
}

impl Deref for ProducerSpec {
    type Target = ProducerGroup;

    fn deref(&self) -> &ProducerGroup {
        &self.group
    }
}

/// Producers alike.
#[derive(Clone, Debug, PartialEq)]
pub struct ProducerGroup {
    /// The group's name; client ids are `NAME-0`, `NAME-1`, ...
    pub name: String,
    /// How many producers, each a client of its own unless `share` says otherwise.
    pub count: u32,
    /// Which client makes the load.
    pub engine: EngineKind,
    /// So many senders use one client; `None`: each sender has its own.
    pub share: Option<NonZeroU32>,
    /// Each producer writes to all of them in turn.
    pub topics: Vec<TopicName>,
    /// When records are due.
    pub load: Load,
    /// Shape of a record.
    pub record: RecordSpec,
    /// When the group sends.
    pub active: Active,
    /// Its producers start one after the other, evenly over this time; zero: all at once.
    pub ramp: Duration,
    /// Producer properties, by the Java producer's names; values as text.
    pub config: BTreeMap<String, String>,
    /// Bootstrap list to give instead of the cluster's own. An entry with port 0 is a placeholder for a broker, which a run resolves.
    pub bootstrap: Option<Vec<HostPort>>,
}

/// How a producer paces its records.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// Open loop: record `i` is due at a computed time, whatever became of the ones before it.
    Open {
        /// Records per second and producer, over all its topics.
        rate_per_second: f64,
        /// Spacing of due times.
        arrivals: Arrivals,
    },
    /// As fast as the client takes them.
    Max,
    /// Send, wait for the outcome at most so long, send the next.
    Closed {
        /// Longest wait for an outcome.
        wait: Duration,
        /// Shortest time between two sends; zero: the next follows at once.
        every: Duration,
    },
}

/// Spacing of due times in an open loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrivals {
    /// Evenly spaced; producers of one group start spread over one interval.
    Constant,
    /// Exponential gaps from the seeded generator.
    Poisson,
}

/// Shape of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordSpec {
    /// Bytes of the value.
    pub size_bytes: usize,
    /// How many distinct keys; `None`: records have no key and follow the sticky partitioner.
    pub keys: Option<NonZeroU32>,
}

/// When a group sends, counted from the start of the load (warm-up included).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Active {
    /// First due time.
    pub from: Duration,
    /// No record is due at or after it; `None`: until the run's end.
    pub until: Option<Duration>,
}

/// How the topics are read back after the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditSpec {
    /// Whether they are.
    pub is_on: bool,
    /// Longest that it may take.
    pub within: Duration,
}

/// Lengths of the phases. Steps happen between `steady` and `recovery`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phases {
    /// Load outside the baseline; its second numbers are negative.
    pub warmup: Duration,
    /// The baseline.
    pub steady: Duration,
    /// After the last step.
    pub recovery: Duration,
}
