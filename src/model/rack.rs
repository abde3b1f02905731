//! `rack(NAME)`: the target for all brokers of a rack.

use std::fmt;

use super::Target;
use crate::ids::{BrokerId, PartitionIndex, TopicPartition};

/// One of the cluster's racks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rack<'a> {
    pub(crate) name: &'a str,
    /// `[cluster] racks`, joined with commas.
    pub(crate) all: &'a str,
}

impl<'a> Rack<'a> {
    /// The name in `rack(NAME)`.
    pub(crate) fn parse(text: &str) -> Option<&str> {
        text.strip_prefix("rack(")?.strip_suffix(')')
    }

    /// The public `Target` cannot gain variants, so a rack is stored as the leader of a topic with an illegal name.
    pub(crate) fn target(self) -> Target {
        Target::LeaderOf(TopicPartition { topic: format!("{self} of {}", self.all).as_str().into(), partition: PartitionIndex(-1) })
    }

    pub(crate) fn of(target: &'a Target) -> Option<Self> {
        let Target::LeaderOf(partition) = target else { return None };
        let (rack, all) = partition.topic.as_str().split_once(" of ")?;
        Some(Self { name: Self::parse(rack)?, all })
    }

    /// Its members among all `brokers`, which are in ID order. They follow from the plan, because Metadata omits brokers that are down.
    pub(crate) fn select(self, brokers: &[BrokerId]) -> Vec<BrokerId> {
        brokers.iter().zip(self.all.split(',').cycle()).filter(|(_, rack)| *rack == self.name).map(|(broker, _)| *broker).collect()
    }
}

impl fmt::Display for Rack<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rack({})", self.name)
    }
}

impl Target {
    /// Whether it selects the same nodes whenever it is resolved, including those that are down. A repair needs such a target.
    pub(crate) fn is_fixed(&self) -> bool {
        matches!(self, Self::Node(_) | Self::All) || Rack::of(self).is_some()
    }
}
