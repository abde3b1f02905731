//! Consumer groups and transactions. They live in `Scenario`, because the public `Plan` cannot gain fields.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{EngineKind, Target};
use crate::ids::{HostPort, PartitionIndex, TopicName, TopicPartition};

/// The most members of one group. Each is a process.
pub(crate) const MEMBERS_MAX: u64 = 200;

/// The entry of `ClusterSpec::config` that holds `racks`, joined with commas. It is not passed to brokers.
pub(crate) const RACKS: &str = "racks";

/// A `[[consumer-groups]]` section.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct GroupSpec {
    pub(crate) name: String,
    pub(crate) count: u32,
    pub(crate) topics: Vec<TopicName>,
    pub(crate) engine: EngineKind,
    /// Under Java's names, where Java has the property.
    pub(crate) config: BTreeMap<String, String>,
    pub(crate) process: Duration,
    pub(crate) on_assign: Duration,
    pub(crate) commit: Commit,
    /// The topic to which each processed record is copied.
    pub(crate) output: Option<TopicName>,
    /// Present exactly if `commit` is `Transaction`.
    pub(crate) transaction: Option<TransactionSpec>,
    /// Replaces the cluster's bootstrap servers.
    pub(crate) bootstrap: Option<Vec<HostPort>>,
}

impl GroupSpec {
    /// A property that the plan sets to a value other than the empty string.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.config.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Whether the group uses the consumer protocol of KIP-848.
    pub(crate) fn uses_consumer_protocol(&self) -> bool {
        self.property("group.protocol").is_some_and(|protocol| protocol.eq_ignore_ascii_case("consumer"))
    }

    /// The two clients have opposite defaults, and exactly-once processing needs committed input on both.
    pub(crate) fn reads_committed(&self) -> bool {
        let default = self.engine == EngineKind::Librdkafka || self.commit == Commit::Transaction;
        self.property("isolation.level").map_or(default, |level| level.eq_ignore_ascii_case("read_committed"))
    }
}

/// When a member commits its offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Commit {
    Auto,
    Sync,
    Async,
    BeforeProcessing,
    Transaction,
}

impl Commit {
    pub(crate) const NAMES: [&str; 5] = ["auto", "sync", "async", "before-processing", "transaction"];

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        [Self::Auto, Self::Sync, Self::Async, Self::BeforeProcessing, Self::Transaction].into_iter().find(|mode| mode.name() == name)
    }
}

/// The `transaction` table of producers or of a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TransactionSpec {
    pub(crate) duration: Duration,
    pub(crate) abort_ratio: f64,
    pub(crate) timeout: Duration,
}

impl TransactionSpec {
    /// Whether a client aborts the transaction with this number, from 0. Aborts are evenly spaced, so short runs have the ratio too.
    #[cfg(any(feature = "librdkafka", test))]
    pub(crate) fn aborts(&self, number: u64) -> bool {
        ((number + 1) as f64 * self.abort_ratio).floor() > (number as f64 * self.abort_ratio).floor()
    }
}

/// A broker role that FindCoordinator resolves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coordinator<'a> {
    Group(&'a str),
    /// Of one client of a group.
    Transaction(&'a str, u32),
}

impl<'a> Coordinator<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        match text.strip_suffix(')')?.split_once('(')? {
            ("coordinator-of", group) => Some(Self::Group(group)),
            ("transaction-coordinator-of", client) => {
                let (group, index) = client.split_once('/').unwrap_or((client, "0"));
                Some(Self::Transaction(group, index.parse().ok()?))
            }
            _ => None,
        }
    }

    /// The public `Target` cannot gain variants, so the role is stored as the leader of a topic with an illegal name.
    pub(crate) fn target(self) -> Target {
        Target::LeaderOf(TopicPartition { topic: self.to_string().as_str().into(), partition: PartitionIndex(-1) })
    }

    pub(crate) fn of(target: &'a Target) -> Option<Self> {
        if let Target::LeaderOf(partition) = target { Self::parse(partition.topic.as_str()) } else { None }
    }
}

impl fmt::Display for Coordinator<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(group) => write!(f, "coordinator-of({group})"),
            Self::Transaction(group, index) => write!(f, "transaction-coordinator-of({group}/{index})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aborts_are_evenly_spaced() {
        let aborted = |abort_ratio| {
            let spec = TransactionSpec { duration: Duration::ZERO, abort_ratio, timeout: Duration::ZERO };
            (0..8).filter(|number| spec.aborts(*number)).collect::<Vec<_>>()
        };
        assert_eq!((aborted(0.0), aborted(0.25), aborted(1.0).len()), (vec![], vec![3, 7], 8));
    }
}
