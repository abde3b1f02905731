//! Leader hints in Produce responses (KIP-951): a former leader names the new one, so the retry
//! goes there directly.
//!
//! Java's counterparts: `Sender.handleProduceResponse`, `Metadata.updatePartitionLeadership`. A
//! hint is not a metadata update: it keeps the version and refresh times, wakes no waiter, and the
//! update that the error triggers still happens.

use std::sync::Arc;

use rand::Rng;
use rand::seq::SliceRandom;

use crate::core::client::ProducerCore;
use crate::core::metadata::MetadataMachine;
use crate::wire::error::ErrorCode;
use chaos_common::clock::Moment;
use chaos_common::ids::{
    BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicName, TopicPartition,
};
use chaos_metadata::Snapshot;

#[derive(Debug)]
pub(super) struct LeaderHints {
    endpoints: Vec<(BrokerId, HostPort)>,
    leaders: Vec<(TopicPartition, BrokerId, LeaderEpoch)>,
}

impl LeaderHints {
    /// Starts without hints. `endpoints` are the broker addresses in the response.
    pub(super) fn new(endpoints: Vec<(BrokerId, HostPort)>) -> Self {
        Self {
            endpoints,
            leaders: Vec::new(),
        }
    }

    /// Keeps a partition's hint if its error indicates a leader change.
    pub(super) fn collect(
        &mut self,
        (topic, partition): (&TopicName, PartitionIndex),
        error: Option<ErrorCode>,
        leader: Option<(BrokerId, LeaderEpoch)>,
    ) {
        if let Some(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH) = error
            && let Some((leader, epoch)) = leader
        {
            self.leaders.push((
                TopicPartition {
                    topic: topic.clone(),
                    partition,
                },
                leader,
                epoch,
            ));
        }
    }
}

impl MetadataMachine {
    /// Applies new hints to the snapshot. Returns the previous snapshot, or `None` if no hint
    /// applied.
    ///
    /// A hint is dropped if its epoch is not higher than the known one, its broker's address is
    /// unknown, or its partition is not in the snapshot.
    pub(super) fn apply_leader_hints(
        &mut self,
        hints: &LeaderHints,
        random: &mut impl Rng,
    ) -> Option<Arc<Snapshot>> {
        let mut nodes = hints.endpoints.clone();
        let known = self
            .snapshot()
            .nodes
            .iter()
            .filter(|(id, _)| !hints.endpoints.iter().any(|(hinted, _)| hinted == id));
        nodes.extend(known.cloned());
        let leaders: Vec<_> = hints
            .leaders
            .iter()
            .filter(|(at, leader, epoch)| {
                let is_newer = self.known_epoch(at).is_none_or(|known| *epoch > known);
                let is_cached = self
                    .snapshot()
                    .topic(&at.topic)
                    .is_some_and(|topic| topic.partition(at.partition).is_some());
                is_newer && is_cached && nodes.iter().any(|(id, _)| id == leader)
            })
            .cloned()
            .collect();
        if leaders.is_empty() {
            return None;
        }
        nodes.shuffle(random);
        let next = self
            .views
            .share(self.snapshot().with_leaders(&leaders, nodes));
        Some(self.replace_silently(next, leaders))
    }
}

impl ProducerCore {
    /// Applies a response's new hints and publishes the snapshot without waking waiters.
    pub(super) fn apply_leader_hints(&mut self, node: BrokerId, hints: &LeaderHints, now: Moment) {
        if hints.leaders.is_empty() {
            return;
        }
        if let Some(previous) = self.machine.apply_leader_hints(hints, &mut self.random) {
            self.publish(&previous, Some(node), false, now);
        }
    }
}
