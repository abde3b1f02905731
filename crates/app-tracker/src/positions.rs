//! An application's progress through its input, for the end of a run with flows or checks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::read::PartitionRead;
use super::timing::RESOLUTION;
use super::tracker::Tracker;
use chaos_audit::flow::ReadPosition;
use chaos_common::clock::Moment;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_recording::apps::ProcessState;

impl Tracker {
    fn inputs(&self) -> impl Iterator<Item = (&TopicPartition, &PartitionRead)> {
        self.reads
            .all
            .iter()
            .filter(|(_, read)| !read.is_exempt && !read.is_deleted)
    }

    /// Whether it still works on records, or has yet to commit their transaction: on any, or on
    /// those that are this old. One that hangs or has ended does not.
    pub fn is_busy(&self, now: Moment, age: Option<Duration>) -> bool {
        // The end of the load has marked all instances as stopping, so only their state shows which
        // still run.
        let running = || {
            self.instances
                .values()
                .filter(|instance| instance.state == Some(ProcessState::Running))
        };
        let mut transactions = running().flat_map(|instance| instance.pace.transactions.values());
        let will_commit = transactions
            .any(|open| open.records > 0 && now.since(open.since) >= age.unwrap_or_default());
        let has_work = |read: &PartitionRead| {
            !read.is_abandoned
                && read.may_advance(now, &self.reads.profile)
                && age.is_none_or(|age| read.backlog.is_behind(now, age))
        };
        let is_working = self.inputs().any(|(_, read)| has_work(read))
            || self.writes_for_prefetched_input(now, age.unwrap_or_default());
        (will_commit && !self.has_stalled) || (running().next().is_some() && is_working)
    }

    /// Whether it still writes, this long after it last received records. Without commits, nothing
    /// else shows that it has not finished them.
    fn writes_for_prefetched_input(&self, now: Moment, age: Duration) -> bool {
        let reads = || self.inputs().map(|(_, read)| read);
        let received_at = reads()
            .filter(|read| read.first_received_at.is_some())
            .map(|read| read.received_at)
            .max();
        !reads().any(|read| read.backlog.is_decided_by_commits())
            && received_at.is_some_and(|at| now.since(at) >= age)
            && self
                .written_at
                .is_some_and(|at| now.since(at) <= RESOLUTION)
    }

    /// The topics in which records wait that were readable this long ago.
    pub fn behind(&self, now: Moment, age: Duration) -> BTreeSet<TopicName> {
        self.inputs()
            .filter(|(_, read)| read.backlog.is_behind(now, age))
            .map(|(name, _)| name.topic.clone())
            .collect_tree()
    }

    pub fn outputs(&self) -> BTreeSet<TopicName> {
        self.metrics.outputs.clone()
    }

    /// See [`PartitionRead::commits_at_exits`].
    pub fn commits_at_exits(&self) -> BTreeMap<TopicPartition, BTreeMap<i64, Moment>> {
        self.inputs()
            .map(|(name, read)| (name.clone(), read.commits_at_exits.clone()))
            .collect_tree()
    }

    /// The offsets that it never fetched, although the log had them.
    pub fn skipped(&self) -> Vec<(TopicPartition, Range<i64>)> {
        self.reads.skipped.clone()
    }

    pub fn ends(&self, now: Moment) -> BTreeMap<TopicPartition, i64> {
        self.inputs()
            .filter_map(|(name, read)| Some((name.clone(), read.backlog.end(now)?)))
            .collect_tree()
    }

    /// The first offset that waits in each partition that it both writes and reads. That includes
    /// a retry topic that the plan ignores, or on which it has not committed yet.
    pub fn read_back(&self) -> BTreeMap<TopicPartition, i64> {
        let reads = self.reads.all.iter();
        reads
            .filter(|(name, _)| self.metrics.outputs.contains(&name.topic))
            .map(|(name, read)| (name.clone(), read.backlog.committed.unwrap_or(0)))
            .collect_tree()
    }

    /// For a partition that existed when the application started, only records from its first fetch
    /// offset on are expected.
    pub fn positions(&self) -> BTreeMap<TopicPartition, ReadPosition> {
        let position = |PartitionRead { backlog, .. }: &PartitionRead| ReadPosition {
            start: if backlog.is_new { 0 } else { backlog.origin() },
            committed: if backlog.is_decided_by_commits() {
                Some(backlog.progress())
            } else {
                backlog.committed
            },
            fetched: backlog.reached(),
        };
        self.inputs()
            .map(|(name, read)| (name.clone(), position(read)))
            .collect_tree()
    }
}
