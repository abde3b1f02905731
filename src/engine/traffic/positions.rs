//! An application's progress through its input, for the end of a run with flows or checks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::read::PartitionRead;
use super::tracker::Tracker;
use crate::audit::flow::ReadPosition;
use crate::clock::Moment;
use crate::ids::{TopicName, TopicPartition};

impl Tracker {
    fn inputs(&self) -> impl Iterator<Item = (&TopicPartition, &PartitionRead)> {
        self.reads.all.iter().filter(|(_, read)| !read.is_exempt && !read.is_deleted)
    }

    /// Whether it still works on records, or has yet to commit their transaction: on any, or on those that were readable this long ago. One that hangs or has ended does not.
    pub(in crate::engine) fn is_busy(&self, now: Moment, age: Option<Duration>) -> bool {
        let has_work = |read: &PartitionRead| age.map_or_else(|| read.backlog.has_work(), |age| read.backlog.is_behind(now, age));
        let mut transactions = self.running().flat_map(|instance| instance.pace.transactions.values());
        let will_commit = transactions.any(|open| open.records > 0 && now.since(open.since) >= age.unwrap_or_default());
        (will_commit && self.stalled_from.is_none())
            || (self.has_process() && self.inputs().any(|(_, read)| !read.is_abandoned && has_work(read)))
    }

    /// The topics in which records wait that were readable this long ago.
    pub(in crate::engine) fn behind(&self, now: Moment, age: Duration) -> BTreeSet<TopicName> {
        self.inputs().filter(|(_, read)| read.backlog.is_behind(now, age)).map(|(name, _)| name.topic.clone()).collect()
    }

    pub(in crate::engine) fn ends(&self, now: Moment) -> BTreeMap<TopicPartition, i64> {
        self.inputs().filter_map(|(name, read)| Some((name.clone(), read.backlog.end(now)?))).collect()
    }

    /// For a partition that existed when the application started, only records from its first fetch offset on are expected.
    pub(in crate::engine) fn positions(&self) -> BTreeMap<TopicPartition, ReadPosition> {
        let position = |PartitionRead { backlog, .. }: &PartitionRead| ReadPosition {
            start: if backlog.is_new { 0 } else { backlog.origin() },
            committed: if backlog.is_decided_by_commits() { Some(backlog.progress()) } else { backlog.committed },
            fetched: backlog.reached(),
        };
        self.inputs().map(|(name, read)| (name.clone(), position(read))).collect()
    }
}
