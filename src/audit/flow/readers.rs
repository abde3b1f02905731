//! The applications' positions in their input when they stopped, used to distinguish lag from loss. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{TopicName, TopicPartition};
use crate::ordering::CollectTree;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadPosition {
    /// The first offset that the application had to process.
    pub(crate) start: i64,
    /// `None` if it commits no offsets.
    pub(crate) committed: Option<i64>,
    pub(crate) fetched: i64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct AppProgress {
    pub(crate) positions: BTreeMap<TopicPartition, ReadPosition>,
    /// Topics that still had old unprocessed records.
    pub(crate) behind: BTreeSet<TopicName>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Readers {
    pub(crate) apps: Vec<String>,
    /// The positions of the slowest reader.
    pub(crate) positions: BTreeMap<TopicPartition, ReadPosition>,
    /// Intermediate topics, such as repartition topics, that still had old unprocessed records.
    pub(crate) behind: BTreeSet<TopicName>,
}

impl Readers {
    /// `only` is the application that the flow names. `is_end` identifies topics that cannot be intermediate.
    pub(crate) fn of(
        from: &TopicName,
        only: Option<&str>,
        all: &BTreeMap<String, AppProgress>,
        is_end: impl Fn(&TopicName) -> bool,
    ) -> Self {
        let behind =
            all.values().flat_map(|progress| &progress.behind).filter(|topic| *topic != from && !is_end(topic)).cloned().collect_tree();
        let mut readers = Self { behind, ..Self::default() };
        for (app, progress) in all.iter().filter(|(app, _)| only.is_none_or(|only| only == *app)) {
            let own = Vec::from_iter(progress.positions.iter().filter(|(partition, _)| partition.topic == *from));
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
