//! A member stops fetching a partition with its last commit of a rebalance. Otherwise the next
//! owner repeats those records.

use std::collections::BTreeMap;

use chaos_common::ids::TopicPartition;
use chaos_kafka::proxy::{Body, Call};
use chaos_recording::apps::AppEvent;

/// A client can have one Fetch request in flight and one prepared when it should stop.
const FETCHES_MIN: usize = 3;

#[derive(Debug)]
struct RebalanceCommit {
    instance: u32,
    committed: i64,
    is_accepted: bool,
    position: i64,
    /// Fetch requests with a higher offset since the commit.
    advances: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Refetches {
    partitions: BTreeMap<TopicPartition, RebalanceCommit>,
}

impl Refetches {
    pub(crate) fn request(
        &mut self,
        instance: u32,
        call: &Call,
        is_rebalancing: bool,
    ) -> Option<AppEvent> {
        match &call.body {
            Body::Commit(commit) if commit.transaction.is_none() => {
                for (partition, committed) in commit.offsets.iter().cloned() {
                    self.partitions.remove(&partition);
                    let tracked = RebalanceCommit {
                        instance,
                        committed,
                        is_accepted: false,
                        position: committed,
                        advances: 0,
                    };
                    if is_rebalancing {
                        self.partitions.insert(partition, tracked);
                    }
                }
                None
            }
            Body::Fetch(fetch) => {
                let offsets = fetch
                    .offsets
                    .iter()
                    .filter_map(|(partition, offset)| Some((partition, (*offset)?)));
                offsets.fold(None, |found, (partition, offset)| {
                    found.or(self.fetched(instance, is_rebalancing, partition, offset))
                })
            }
            _ => None,
        }
    }

    pub(crate) fn response(&mut self, call: &Call, is_success: bool) {
        let Body::Commit(commit) = &call.body else {
            return;
        };
        for (partition, offset) in &commit.offsets {
            if let Some(tracked) = self
                .partitions
                .get_mut(partition)
                .filter(|tracked| tracked.committed == *offset)
            {
                tracked.is_accepted = is_success;
            }
        }
    }

    /// After a crash, a lost commit or an eviction, the protocol gives a reason to repeat records.
    pub(crate) fn forget(&mut self) {
        self.partitions.clear();
    }

    fn fetched(
        &mut self,
        by: u32,
        is_rebalancing: bool,
        partition: &TopicPartition,
        offset: i64,
    ) -> Option<AppEvent> {
        let tracked = self.partitions.get_mut(partition)?;
        if by == tracked.instance && offset >= tracked.position && is_rebalancing {
            tracked.advances += usize::from(offset > tracked.position);
            tracked.position = offset;
            return None;
        }
        let RebalanceCommit {
            instance,
            committed,
            is_accepted,
            position,
            advances,
        } = self.partitions.remove(partition)?;
        let is_repeated = is_accepted && advances >= FETCHES_MIN && offset == committed;
        is_repeated.then(|| AppEvent::Refetched {
            instance,
            partition: partition.clone(),
            from: committed,
            to: position,
        })
    }
}

pub(super) fn evidence(app: &str, second: i64, event: &AppEvent) -> Option<String> {
    let AppEvent::Refetched {
        instance,
        partition,
        from,
        to,
    } = event
    else {
        return None;
    };
    Some(format!(
        "`{app}/{instance}` kept fetching {partition} after its last commit of a rebalance, so \
         offsets {from} to {} were delivered again at {second} s.",
        to - 1
    ))
}
