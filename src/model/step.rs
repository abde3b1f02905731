//! Arguments of steps: how a node goes down, what it may use, and what is waited for.

use std::time::Duration;

use crate::ids::{BrokerId, TopicPartition};

/// How a node goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Down {
    /// SIGKILL.
    Kill,
    /// SIGTERM with so much grace.
    Stop {
        /// Time for a controlled shutdown.
        grace: Duration,
    },
}

/// A change of what a node may use; at least one of both is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitChange {
    /// CPU time in thousandths of a core; `None`: stays as it is.
    pub cpu_thousandths: Option<Ceiling>,
    /// Memory; `None`: stays as it is.
    pub memory_bytes: Option<Ceiling>,
}

/// The most that a node may use of something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ceiling {
    /// So much.
    AtMost(u64),
    /// What nodes are started with: every core, and the memory of `[cluster]`.
    Usual,
}

/// What `wait` and `then` wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// Every replica of every partition is in its ISR.
    IsrFull,
    /// The partition has a leader, or this very one.
    LeaderOf {
        partition: TopicPartition,
        is: Option<BrokerId>,
    },
    /// Every live node has read the metadata log to its end.
    CaughtUp,
    Elapsed(Duration),
    ClientsRecovered,
    /// None of these applications, which are all of the plan's, is stalled.
    AppsRecovered(Vec<String>),
    /// Every consumer group is stable, and running members own all its partitions.
    GroupsStable,
}

impl Condition {
    /// The duration of a wait for a fixed time.
    pub(crate) fn time(&self) -> Option<Duration> {
        if let Self::Elapsed(time) = self { Some(*time) } else { None }
    }
}
