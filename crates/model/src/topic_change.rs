//! Step arguments that change existing topics, and topic or broker properties.

use std::collections::{BTreeMap, BTreeSet};

use super::Replication;
use chaos_common::ids::{BrokerId, PartitionIndex};

/// How a recreated topic differs from the original.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reshape {
    /// The partition count, or `None` if unchanged.
    pub partitions: Option<u32>,
    /// The replica placement. `None` keeps the replication factor, and also the assignment if the
    /// partition count is unchanged.
    pub replication: Option<Replication>,
    /// The complete set of properties, or `None` if unchanged.
    pub config: Option<BTreeMap<String, String>>,
}

/// How a leader is elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The first replica, if it is in sync.
    Preferred,
    /// Any live replica of a partition that has no leader.
    Unclean,
}

impl Election {
    /// Its name in plans.
    pub fn name(self) -> &'static str {
        match self {
            Self::Preferred => "preferred",
            Self::Unclean => "unclean",
        }
    }
}

/// The target replicas of a partition reassignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reassignment {
    /// One partition to these brokers, preferred leader first.
    One(PartitionIndex, Vec<BrokerId>),
    /// Each partition to its brokers, by index.
    Each(Vec<Vec<BrokerId>>),
    /// Round-robin over these brokers, or over all if the list is empty. The replication factor is
    /// unchanged.
    Over(Vec<BrokerId>),
}

/// A non-empty change of properties. No property is both set and unset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyChange {
    /// Properties to set.
    pub set: BTreeMap<String, String>,
    /// Properties to remove.
    pub unset: BTreeSet<String>,
}
