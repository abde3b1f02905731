//! Step arguments: shutdown modes, resource limits and wait conditions.

use std::time::Duration;

use chaos_common::ids::{BrokerId, TopicPartition};

/// How a node goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Down {
    /// SIGKILL.
    #[display("kill")]
    Kill,
    /// SIGTERM, with a grace period.
    #[display("stop with a grace of {}", super::units::show_duration(*grace))]
    Stop {
        /// Time for a controlled shutdown.
        grace: Duration,
    },
}

/// A change to a node's resource limits. At least one field is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitChange {
    /// The CPU limit in thousandths of a core, or `None` if unchanged.
    pub cpu_thousandths: Option<Ceiling>,
    /// The memory limit, or `None` if unchanged.
    pub memory_bytes: Option<Ceiling>,
}

/// A limit on one resource of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ceiling {
    /// An explicit limit.
    AtMost(u64),
    /// The initial limit: all cores, or the memory of `[cluster]`.
    Usual,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Every replica of every partition is in its ISR.
    IsrFull,
    /// The partition has a leader, which must be `is` if that is set.
    LeaderOf {
        partition: TopicPartition,
        is: Option<BrokerId>,
    },
    /// Every live node has read the metadata log to its end.
    CaughtUp,
    Elapsed(Duration),
    ClientsRecovered,
    /// None of these applications is stalled. The list holds all of the plan's applications.
    AppsRecovered(Vec<String>),
    /// Each of these applications has committed an offset on every partition that has had records.
    AppsCommitted(Vec<String>),
    /// Each of these applications has met the protocol fault that is in force, or else has worked.
    AppsMet(Vec<String>),
    /// Every consumer group is stable, and running members own all its partitions.
    GroupsStable,
}

impl Condition {
    /// The applications that it is about.
    pub fn apps_mut(&mut self) -> Option<&mut Vec<String>> {
        match self {
            Self::AppsRecovered(apps) | Self::AppsCommitted(apps) | Self::AppsMet(apps) => {
                Some(apps)
            }
            _ => None,
        }
    }

    pub fn time(&self) -> Option<Duration> {
        if let Self::Elapsed(time) = self {
            Some(*time)
        } else {
            None
        }
    }
}
