//! Targets and conditions to and from their released form.
//!
//! A rack or coordinator is released as the leader of partition -1 of a topic with an illegal name. Later variants have no released form,
//! so a step that uses one becomes a placeholder.

use std::fmt;

use rand_chacha::ChaCha12Rng;

use super::action::{Condition, Target};
use crate::fault::target::{ResolvedNode, Sight, TargetError, nodes_of};
use crate::ids::{PartitionIndex, TopicPartition};
use crate::model::{self, Coordinator, Rack};

impl model::Target {
    pub fn released(&self) -> Option<Target> {
        let role = |name: String| Some(Target::LeaderOf(TopicPartition { topic: name.as_str().into(), partition: PartitionIndex(-1) }));
        match self {
            Self::Node(node) => Some(Target::Node(*node)),
            Self::LeaderOf(partition) => Some(Target::LeaderOf(partition.clone())),
            Self::FollowerOf(partition) => Some(Target::FollowerOf(partition.clone())),
            Self::Controller => Some(Target::Controller),
            Self::Random => Some(Target::Random),
            Self::All => Some(Target::All),
            Self::Rack(rack) => role(format!("{self} of {}", rack.all.join(","))),
            // The wildcard lets a new target compile without a change to this file.
            _ => matches!(self, Self::Coordinator(_)).then(|| self.to_string()).and_then(role),
        }
    }
}

impl Target {
    pub(super) fn internal(&self) -> model::Target {
        match self {
            Self::Node(node) => model::Target::Node(*node),
            Self::LeaderOf(partition) => role(partition.topic.as_str()).unwrap_or_else(|| model::Target::LeaderOf(partition.clone())),
            Self::FollowerOf(partition) => model::Target::FollowerOf(partition.clone()),
            Self::Controller => model::Target::Controller,
            Self::Random => model::Target::Random,
            Self::All => model::Target::All,
        }
    }
}

fn role(topic: &str) -> Option<model::Target> {
    Coordinator::parse(topic).map(model::Target::Coordinator).or_else(|| {
        let (rack, all) = topic.split_once(" of ")?;
        Some(model::Target::Rack(Rack { name: Rack::parse(rack)?.to_owned(), all: all.split(',').map(str::to_owned).collect() }))
    })
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.internal().fmt(f)
    }
}

/// The nodes that `target` resolves to; at least one.
///
/// # Errors
/// If it matches no node.
pub fn resolve(target: &Target, sight: &Sight, rng: &mut ChaCha12Rng) -> Result<Vec<ResolvedNode>, TargetError> {
    nodes_of(&target.internal(), sight, rng)
}

impl model::Condition {
    pub fn released(&self) -> Option<Condition> {
        match self.clone() {
            Self::IsrFull => Some(Condition::IsrFull),
            Self::LeaderOf { partition, is } => Some(Condition::LeaderOf { partition, is }),
            Self::CaughtUp => Some(Condition::CaughtUp),
            Self::Elapsed(time) => Some(Condition::Elapsed(time)),
            _ => None,
        }
    }
}

impl Condition {
    pub(super) fn internal(&self) -> model::Condition {
        match self.clone() {
            Self::IsrFull => model::Condition::IsrFull,
            Self::LeaderOf { partition, is } => model::Condition::LeaderOf { partition, is },
            Self::CaughtUp => model::Condition::CaughtUp,
            Self::Elapsed(time) => model::Condition::Elapsed(time),
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.internal().fmt(f)
    }
}
