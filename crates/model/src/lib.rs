//! The parts of a validated plan, with defaults applied and names resolved. `plan::Scenario`
//! combines them.
//!
//! It uses only `common`.

mod apps;
mod bootstrap;
mod client_links;
pub mod cluster;
mod consumers;
mod content;
pub mod describe;
mod effects;
mod engine;
mod estimate;
mod existing;
mod expectation;
mod groups;
mod input_condition;
mod link;
mod load_profile;
mod metric;
pub mod problem;
mod requesters;
mod reserved;
mod rules;
pub mod secret;
mod security;
mod size_limit;
mod step;
pub mod suite;
mod target;
pub mod template;
mod topic_change;
pub mod units;
mod window;

pub use apps::{
    AllowedAddress, AppSecurity, AppSpec, ClientAccess, ComposeService, Feature, Program, Usage,
};
pub use bootstrap::BootstrapServer;
pub use client_links::ClientLinks;
pub use cluster::ClusterConfig;
pub use cluster::{Layout, NetworkMode};
pub use cluster::{NODES_MAX, SmallDisk};
pub use cluster::{Release, supports_zookeeper};
pub use consumers::ConsumerEngine;
pub use consumers::ConsumerSpec;
pub use content::{
    ContentSpec, FileFormat, RegistrySpec, SchemaFormat, SchemaId, SchemaSpec, ValueSpec,
};
pub use effects::{
    CheckSpec, FlowEnd, FlowSpec, FlowsAndCommands, Guarantee, HelperRole, HelperSpec, IdSource,
    Readiness,
};
pub use engine::EngineKind;
pub use estimate::Estimate;
pub use estimate::StepDuration;
pub use existing::{
    ExistingSpec, NodeAction, NodeControl, NodeMap, PodSelector, WatchSpec, check_kubernetes_name,
};
pub use expectation::Comparison;
pub use expectation::{Expectation, ExpectationText, plain};
pub use groups::{Commit, GroupSpec, MEMBERS_MAX, TransactionSpec};
pub use input_condition::InputCondition;
pub use link::LinkAct;
pub use link::{ClientFault, LinkNeeds, Pace};
pub use load_profile::{LoadProfile, RatePeriod, seconds_at_full_rate};
pub use metric::{
    Audited, Fate, Groups, Point, RequestMeasure, RequestSource, Since, Stage, Statistic, Unit,
    Windows,
};
pub use metric::{BacklogMetric, Direction, FlowMetric, GroupMetric, MetricId};
pub use requesters::{RequesterGroup, TopicList};
pub use reserved::RESERVED_PROPERTIES;
pub use reserved::is_script_setting;
pub use rules::{ANY_API, RequestFault, RuleAction, RuleSpec, STOP_GRACE};
pub use security::CLIENT_NAME;
pub use security::PasswordSource;
pub use security::{Login, NODE_USER, SecuritySpec};
pub use size_limit::SizeLimit;
pub use step::Condition;
pub use step::{Ceiling, Down, LimitChange};
pub use target::{Coordinator, Rack, Target};
pub use topic_change::{Election, PropertyChange, Reassignment, Reshape};
pub use window::Window;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use chaos_common::ids::{BrokerId, TopicName};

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
    /// The partition count.
    pub partitions: u32,
    /// The replica placement.
    pub replication: Replication,
    /// Topic properties.
    pub config: BTreeMap<String, String>,
}

/// Placement of replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replication {
    /// Kafka places this number of replicas.
    Factor(u16),
    /// Brokers per partition, preferred leader first.
    Assignment(Vec<Vec<BrokerId>>),
}

impl Replication {
    /// How many replicas each partition has.
    pub fn count(&self) -> usize {
        match self {
            Self::Factor(factor) => usize::from(*factor),
            Self::Assignment(rows) => rows.iter().map(Vec::len).min().unwrap_or_default(),
        }
    }
}

/// A `[[producers]]` section: a group of identical producers.
#[derive(Clone, Debug, PartialEq)]
pub struct ProducerSpec {
    /// The group's name; client ids are `NAME-0`, `NAME-1`, ...
    pub name: String,
    /// The number of producers. Each has its own client unless `share` is set.
    pub count: u32,
    /// The Kafka client that generates the load.
    pub engine: EngineKind,
    /// The number of producers that share one client. With `None`, each has its own.
    pub share: Option<NonZeroU32>,
    /// Each producer writes to these topics round-robin.
    pub topics: Vec<TopicName>,
    /// When records are due.
    pub load: Load,
    /// The size and keys of the records.
    pub record: RecordSpec,
    /// When the group sends.
    pub active: Active,
    /// The producers' starts are spread evenly over this time. With zero, all start at once.
    pub ramp: Duration,
    /// Producer properties, under the Java producer's names.
    pub config: BTreeMap<String, String>,
    /// Replaces the cluster's bootstrap servers.
    pub bootstrap: Option<Vec<BootstrapServer>>,
    pub profile: LoadProfile,
    /// A template or a file. `None` for binary values.
    pub content: Option<ContentSpec>,
    pub transaction: Option<TransactionSpec>,
}

impl ProducerSpec {
    pub fn writes_without_acks(&self) -> bool {
        let acks = self.config.get("acks");
        acks.is_some_and(|acks| acks.trim() == "0")
    }

    /// Java enables idempotence unless `acks` or `retries` rule it out. librdkafka enables it only
    /// on request.
    pub fn is_idempotent(&self) -> bool {
        self.is_set_to("enable.idempotence", "true")
            || (self.engine != EngineKind::Librdkafka && !self.rules_out_idempotence())
    }

    pub fn rules_out_idempotence(&self) -> bool {
        self.is_set_to("enable.idempotence", "false")
            || !self.waits_for_followers()
            || self.is_set_to("retries", "0")
    }

    fn is_set_to(&self, name: &str, value: &str) -> bool {
        self.config
            .get(name)
            .is_some_and(|set| set.trim().eq_ignore_ascii_case(value))
    }

    pub fn waits_for_followers(&self) -> bool {
        !matches!(
            self.config.get("acks").map(|acks| acks.trim()),
            Some("0" | "1")
        )
    }

    /// The smallest and the largest size. `None` for a template or a file.
    pub fn value_bytes_range(&self) -> Option<[usize; 2]> {
        let min = self.record.size_bytes;
        let max = self.profile.max_size_bytes.unwrap_or(min);
        self.content.is_none().then_some([min, max])
    }

    /// `None` for a template or a file.
    pub fn mean_value_bytes(&self) -> Option<f64> {
        self.content
            .is_none()
            .then(|| self.profile.mean_size_bytes(self.record.size_bytes))
    }

    pub fn compresses(&self) -> bool {
        ["compression.type", "compression.codec"]
            .iter()
            .any(|name| self.config.get(*name).is_some_and(|codec| codec != "none"))
    }
}

/// How a producer paces its records.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// Open loop: each record is due at a computed time, regardless of the outcome of earlier ones.
    Open {
        /// Records per second per producer, across all its topics.
        rate_per_second: f64,
        /// Spacing of due times.
        arrivals: Arrivals,
    },
    /// As fast as the client accepts records.
    Max,
    /// Closed loop: each send waits for the previous record's outcome, for at most `wait`.
    Closed {
        /// Longest wait for an outcome.
        wait: Duration,
        /// The minimum time between two sends. With zero, the next follows immediately.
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

/// The size and keys of a group's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordSpec {
    /// Bytes of the value.
    pub size_bytes: usize,
    /// The number of distinct keys. With `None`, records have no key and use the sticky
    /// partitioner.
    pub keys: Option<NonZeroU32>,
}

/// When a group sends, counted from the start of the load (warm-up included).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Active {
    /// First due time.
    pub from: Duration,
    /// No record is due at or after this time. `None` means the end of the run.
    pub until: Option<Duration>,
}

/// Settings of the audit, which reads the topics back after the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditSpec {
    /// Whether the audit runs.
    pub is_on: bool,
    /// The audit's time limit.
    pub within: Duration,
}

/// Lengths of the phases. Steps happen between `steady` and `recovery`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phases {
    /// Load before the baseline. Its seconds have negative numbers.
    pub warmup: Duration,
    /// The baseline.
    pub steady: Duration,
    /// After the last step.
    pub recovery: Duration,
}
