//! Finds a member that goes on consuming a partition after its last commit of a rebalance, so that the next owner repeats those records. Pure.

use std::collections::BTreeMap;

use crate::ids::{ClientPhase, TopicPartition};
use crate::kafka::proxy::{Body, Call};
use crate::record::apps::AppEvent;

/// A client that has stopped consuming can still have one response in flight, and one more requested ahead.
const ADVANCES_MIN: u32 = 3;

#[derive(Debug)]
struct RebalanceCommit {
    instance: u32,
    committed: i64,
    is_accepted: bool,
    position: i64,
    /// Fetch requests with a higher offset since the commit.
    advances: u32,
}

#[derive(Debug, Default)]
pub(super) struct Refetches {
    partitions: BTreeMap<TopicPartition, RebalanceCommit>,
}

impl Refetches {
    pub(super) fn request(&mut self, instance: u32, call: &Call, phase: ClientPhase) -> Option<AppEvent> {
        match &call.body {
            Body::Commit(commit) if commit.transaction.is_none() => {
                for (partition, committed) in commit.offsets.iter().cloned() {
                    self.partitions.remove(&partition);
                    let tracked = RebalanceCommit { instance, committed, is_accepted: false, position: committed, advances: 0 };
                    self.partitions.extend((phase == ClientPhase::Rebalance).then_some((partition, tracked)));
                }
                None
            }
            Body::Fetch(fetch) => {
                let offsets = fetch.offsets.iter().filter_map(|(partition, offset)| Some((partition, (*offset)?)));
                offsets.fold(None, |found, (partition, offset)| found.or(self.fetched(instance, phase, partition, offset)))
            }
            _ => None,
        }
    }

    pub(super) fn response(&mut self, call: &Call, is_success: bool) {
        let Body::Commit(commit) = &call.body else { return };
        for (partition, offset) in &commit.offsets {
            if let Some(tracked) = self.partitions.get_mut(partition).filter(|tracked| tracked.committed == *offset) {
                tracked.is_accepted = is_success;
            }
        }
    }

    /// After a crash, a lost commit or an eviction, the protocol gives a reason to repeat records.
    pub(super) fn forget(&mut self) {
        self.partitions.clear();
    }

    fn fetched(&mut self, by: u32, phase: ClientPhase, partition: &TopicPartition, offset: i64) -> Option<AppEvent> {
        let tracked = self.partitions.get_mut(partition)?;
        if by == tracked.instance && offset >= tracked.position && phase == ClientPhase::Rebalance {
            tracked.advances += u32::from(offset > tracked.position);
            tracked.position = offset;
            return None;
        }
        let RebalanceCommit { instance, committed, is_accepted, position, advances } = self.partitions.remove(partition)?;
        let is_repeated = is_accepted && advances >= ADVANCES_MIN && offset == committed;
        is_repeated.then(|| AppEvent::Refetched { instance, partition: partition.clone(), from: committed, to: position })
    }
}
