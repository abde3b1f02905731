//! How far the applications had got through their input when they stopped. It separates lag from loss. Pure.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{TopicName, TopicPartition};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The first offset that it owed.
    pub(crate) start: i64,
    /// `None` if it commits no offsets.
    pub(crate) committed: Option<i64>,
    pub(crate) fetched: i64,
}

/// One application.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reading {
    pub(crate) positions: BTreeMap<TopicPartition, Position>,
    /// The topics in which old records still waited.
    pub(crate) behind: BTreeSet<TopicName>,
}

/// The readers of one flow's input.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readers {
    pub(crate) apps: Vec<String>,
    /// Those of the slowest.
    pub(crate) positions: BTreeMap<TopicPartition, Position>,
    /// Topics that can hold an input on its way to the output, such as a repartition topic, and in which old records still waited.
    pub(crate) behind: BTreeSet<TopicName>,
}

impl Readers {
    /// `only` is the application that the flow names. `is_end` tells the topics that cannot be on the way.
    pub(crate) fn of(from: &TopicName, only: Option<&str>, all: &BTreeMap<String, Reading>, is_end: impl Fn(&TopicName) -> bool) -> Self {
        let behind = all.values().flat_map(|reading| &reading.behind).filter(|topic| *topic != from && !is_end(topic)).cloned().collect();
        let mut readers = Self { behind, ..Self::default() };
        for (app, reading) in all.iter().filter(|(app, _)| only.is_none_or(|only| only == *app)) {
            let own = Vec::from_iter(reading.positions.iter().filter(|(partition, _)| partition.topic == *from));
            readers.apps.extend((!own.is_empty()).then(|| app.clone()));
            for (partition, position) in own {
                let slowest = readers.positions.entry(partition.clone()).or_insert(*position);
                slowest.start = slowest.start.max(position.start);
                slowest.committed = slowest.committed.min(position.committed);
                slowest.fetched = slowest.fetched.min(position.fetched);
            }
        }
        readers
    }
}
