//! The nodes that a step names.

use std::fmt;

use chaos_common::ids::{BrokerId, TopicName, TopicPartition};

/// A node by its ID, or a role that is resolved when the step runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Node(BrokerId),
    LeaderOf(TopicPartition),
    /// A leader of one of its partitions that coordinates the fewest of the run's consumer groups.
    LeaderIn(TopicName),
    /// The first replica in the partition's ISR that is not its leader.
    FollowerOf(TopicPartition),
    Controller,
    /// A running broker, chosen by the seeded generator.
    Random,
    All,
    Rack(Rack),
    Coordinator(Coordinator),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rack {
    pub name: String,
    /// `[cluster] racks`, which are assigned to the brokers round-robin.
    pub all: Vec<String>,
}

/// A broker role that FindCoordinator resolves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Coordinator {
    Group(String),
    /// The transaction coordinator of one client, by group and index.
    Transaction(String, u32),
}

impl Target {
    /// Whether it selects the same nodes whenever it is resolved, including those that are down. A
    /// repair needs such a target.
    pub fn is_fixed(&self) -> bool {
        matches!(self, Self::Node(_) | Self::All | Self::Rack(_))
    }

    pub fn needs_metadata(&self) -> bool {
        matches!(
            self,
            Self::LeaderOf(_) | Self::LeaderIn(_) | Self::FollowerOf(_) | Self::Coordinator(_)
        )
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "node {id}"),
            Self::LeaderOf(partition) => write!(f, "leader-of({partition})"),
            Self::LeaderIn(topic) => write!(f, "leader-of({topic})"),
            Self::FollowerOf(partition) => write!(f, "follower-of({partition})"),
            Self::Controller => f.write_str("controller"),
            Self::Random => f.write_str("random"),
            Self::All => f.write_str("all"),
            Self::Rack(rack) => write!(f, "rack({})", rack.name),
            Self::Coordinator(Coordinator::Group(group)) => write!(f, "coordinator-of({group})"),
            Self::Coordinator(Coordinator::Transaction(group, index)) => {
                write!(f, "transaction-coordinator-of({group}/{index})")
            }
        }
    }
}

impl Rack {
    /// The name in `rack(NAME)`.
    pub fn parse(text: &str) -> Option<&str> {
        text.strip_prefix("rack(")?.strip_suffix(')')
    }

    /// Its members among all `brokers`, which are in ID order. They follow from the plan, because
    /// Metadata omits brokers that are down.
    pub fn select(&self, brokers: &[BrokerId]) -> Vec<BrokerId> {
        brokers
            .iter()
            .zip(self.all.iter().cycle())
            .filter(|(_, rack)| **rack == self.name)
            .map(|(broker, _)| *broker)
            .collect()
    }
}

impl Coordinator {
    pub fn parse(text: &str) -> Option<Self> {
        match text.strip_suffix(')')?.split_once('(')? {
            ("coordinator-of", group) => Some(Self::Group(group.to_owned())),
            ("transaction-coordinator-of", client) => {
                let (group, index) = client.split_once('/').unwrap_or((client, "0"));
                Some(Self::Transaction(group.to_owned(), index.parse().ok()?))
            }
            _ => None,
        }
    }
}
