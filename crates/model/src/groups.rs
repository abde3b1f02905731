//! Consumer groups and transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{BootstrapServer, EngineKind};
use chaos_common::ids::TopicName;

/// The most members of one group. Each is a process.
pub const MEMBERS_MAX: u64 = 200;

/// A `[[consumer-groups]]` section.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupSpec {
    pub name: String,
    pub count: u32,
    pub topics: Vec<TopicName>,
    pub engine: EngineKind,
    /// Under Java's names, where Java has the property.
    pub config: BTreeMap<String, String>,
    pub process: Duration,
    pub on_assign: Duration,
    pub commit: Commit,
    /// The topic to which each processed record is copied.
    pub output: Option<TopicName>,
    /// Present exactly if `commit` is `Transaction`.
    pub transaction: Option<TransactionSpec>,
    /// Replaces the cluster's bootstrap servers.
    pub bootstrap: Option<Vec<BootstrapServer>>,
}

impl GroupSpec {
    /// A property that the plan sets to a value other than the empty string.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.config
            .get(name)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    }

    pub fn uses_consumer_protocol(&self) -> bool {
        self.property("group.protocol")
            .is_some_and(|protocol| protocol.eq_ignore_ascii_case("consumer"))
    }

    /// The two clients have opposite defaults, and exactly-once processing needs committed input on
    /// both.
    pub fn reads_committed(&self) -> bool {
        let default = self.engine == EngineKind::Librdkafka || self.commit == Commit::Transaction;
        self.property("isolation.level").map_or(default, |level| {
            level.eq_ignore_ascii_case("read_committed")
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Commit {
    Auto,
    Sync,
    Async,
    BeforeProcessing,
    Transaction,
}

impl Commit {
    pub const NAMES: [&str; 5] = ["auto", "sync", "async", "before-processing", "transaction"];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    pub fn named(name: &str) -> Option<Self> {
        [
            Self::Auto,
            Self::Sync,
            Self::Async,
            Self::BeforeProcessing,
            Self::Transaction,
        ]
        .into_iter()
        .find(|mode| mode.name() == name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct TransactionSpec {
    pub duration: Duration,
    pub abort_ratio: f64,
    pub timeout: Duration,
}

impl TransactionSpec {
    /// Whether a client aborts the transaction with this number, from 0. Aborts are evenly spaced,
    /// so short runs have the ratio too.
    #[cfg(any(feature = "librdkafka", test))]
    pub fn aborts(&self, number: u64) -> bool {
        ((number + 1) as f64 * self.abort_ratio).floor()
            > (number as f64 * self.abort_ratio).floor()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aborts_are_evenly_spaced() {
        let aborted = |abort_ratio| {
            let spec = TransactionSpec {
                duration: Duration::ZERO,
                abort_ratio,
                timeout: Duration::ZERO,
            };
            (0..8)
                .filter(|number| spec.aborts(*number))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            (aborted(0.0), aborted(0.25), aborted(1.0).len()),
            (vec![], vec![3, 7], 8)
        );
    }
}
