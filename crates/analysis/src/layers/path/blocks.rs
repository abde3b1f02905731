//! The intervals in which a partition could not acknowledge writes, whatever the client did.

use std::collections::BTreeSet;
use std::ops::Range;

use super::OutageExplainer;
use super::failures::{self, DIRECTORY_REPORTED_US, FailureEvidence, ReplicaFailure};
use crate::layers::index::PartitionKey;
use crate::layers::log::LeaderAndIsr;
use crate::settings::{MIN_ISR, REPLICA_LAG, REQUEST_TIMEOUT};
use chaos_causes::Cause;
use chaos_causes::{Origin, OutageSegment, Reason, Why, reason};
use chaos_common::ids::BrokerId;
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::layer_events::Layer;

struct PartitionHealth<'a> {
    explainer: &'a OutageExplainer<'a>,
    partition: PartitionKey,
    topic: &'a str,
    needs_followers: bool,
    failures: Vec<ReplicaFailure>,
    /// Replicas in a failed log directory, and the time in which the leader can still wait for
    /// them.
    offline: Vec<(BrokerId, Range<i64>)>,
    /// The largest ISR. Kafka caps `min.insync.replicas` at the replication factor.
    replicas: usize,
    configured_min_isr: Option<i64>,
}

/// The blocks of a partition, in order. Followers only block clients that wait for them.
pub(super) fn partition_blocks(
    explainer: &OutageExplainer<'_>,
    partition: PartitionKey,
    needs_followers: bool,
) -> Vec<OutageSegment> {
    let layers = explainer.layers;
    let settings = explainer.settings;
    let log = &layers.log;
    let topic = layers.index.topic_name(partition);
    let offline_us = settings.timeout_us(REPLICA_LAG) * 3 / 2 + REQUEST_TIMEOUT.default * 1_000;
    let offline = layers
        .health
        .offline_replicas(partition)
        .map(|(node, seen_us)| (node, seen_us - DIRECTORY_REPORTED_US..seen_us + offline_us));
    let states = log
        .state_at(partition, i64::MIN)
        .into_iter()
        .chain(log.changes_of(partition).map(|change| change.after));
    let health = PartitionHealth {
        explainer,
        partition,
        topic,
        needs_followers,
        failures: failures::replica_failures(explainer, partition),
        offline: offline.collect(),
        replicas: states
            .map(|state| layers.index.nodes(state.isr).len())
            .max()
            .unwrap_or(0),
        configured_min_isr: settings.of_topic(topic, MIN_ISR),
    };
    // The state of the partition is constant between two of these edges.
    let intervals = (health.failures.iter().map(|failure| &failure.during))
        .chain(health.offline.iter().map(|(_, during)| during))
        .chain(explainer.controller_gaps.iter().map(|gap| &gap.during));
    let edges: BTreeSet<i64> = (intervals.flat_map(|during| [during.start, during.end]))
        .chain(
            log.changes_of(partition)
                .map(|change| change.written.earliest_us()),
        )
        .chain(
            log.events()
                .iter()
                .filter(|event| event.node.is_none())
                .map(|event| event.written.earliest_us()),
        )
        .chain([i64::MAX])
        .collect_tree();
    let mut blocks = Vec::new();
    for (&from_us, &until_us) in edges.iter().zip(edges.iter().skip(1)) {
        if let Some((reason, origin)) = health.at(from_us) {
            OutageSegment {
                reason,
                origin,
                from_us,
                until_us,
            }
            .append_to(&mut blocks);
        }
    }
    blocks
}

impl PartitionHealth<'_> {
    /// Of several obstacles, the one that would remain if the others were removed comes first.
    fn at(&self, time_us: i64) -> Option<(Reason, Origin)> {
        let layers = self.explainer.layers;
        let state = layers.log.state_at(self.partition, time_us)?;
        if let Some(deleted_us) = layers
            .log
            .deleted_us(state.topic_id)
            .filter(|deleted_us| *deleted_us <= time_us)
        {
            return Some((
                reason(Cause::NoLiveReplica, Layer::Delivery, None, Why::Gone),
                Origin::at(None, deleted_us),
            ));
        }
        let isr = layers.index.nodes(state.isr);
        let mut failed: Vec<&ReplicaFailure> = self
            .failures
            .iter()
            .filter(|failure| failure.during.contains(&time_us) && isr.contains(&failure.node))
            .collect();
        failed.order_by_key(|failure| (failure.evidence, failure.during.end));
        let slow = failed
            .split_off(failed.partition_point(|failure| failure.evidence != FailureEvidence::Slow));
        let gap = self
            .explainer
            .controller_gaps
            .iter()
            .find(|gap| gap.during.contains(&time_us));
        if gap.is_some() && failed.iter().any(|failure| failure.is_down) {
            // A controller that resumes after a pause can fence healthy brokers, so a later fencing
            // proves no failure here.
            failed.retain(|failure| failure.is_down);
        }
        if let Some(block) = self.without_replica(state, &failed, time_us) {
            return Some(block);
        }
        let matters =
            |failure: &&ReplicaFailure| self.needs_followers || Some(failure.node) == state.leader;
        failed.retain(matters);
        let latest = failed
            .iter()
            .max_by_key(|failure| failure.during.start)
            .map(|failure| failure.origin());
        if let Some((gap, origin)) = gap.zip(latest) {
            return Some((reason(gap.cause, Layer::Committed, None, gap.why), origin));
        }
        let live = isr
            .iter()
            .filter(|node| !failed.iter().any(|failure| failure.node == **node))
            .count();
        if let Some(origin) = self.below_min_isr(live, latest, time_us) {
            return Some((
                reason(
                    Cause::NotEnoughReplicas,
                    Layer::Delivery,
                    origin.node,
                    Why::BelowMinIsr,
                ),
                origin,
            ));
        }
        let offline = self
            .offline
            .iter()
            .find(|(_, during)| during.contains(&time_us));
        if let Some(failure) = failed.first() {
            return Some(waiting_for(failure));
        }
        if let Some(replica) = offline {
            return Some(storage_error(replica));
        }
        slow.into_iter().find(matters).map(waiting_for)
    }

    /// The partition has no leader, or its leader has failed and no replica can take over.
    fn without_replica(
        &self,
        state: LeaderAndIsr,
        failed: &[&ReplicaFailure],
        time_us: i64,
    ) -> Option<(Reason, Origin)> {
        let layers = self.explainer.layers;
        let has_candidate = layers
            .index
            .nodes(state.isr)
            .iter()
            .any(|node| failed.iter().all(|failure| failure.node != *node));
        let origin = match state.leader {
            None if layers.uses_zookeeper && has_candidate => {
                return Some((
                    reason(
                        Cause::ControllerElection,
                        Layer::Committed,
                        None,
                        Why::Electing,
                    ),
                    self.last_removal(time_us),
                ));
            }
            None => self.last_removal(time_us),
            Some(leader) => {
                let leader_failure = failed.iter().find(|failure| failure.node == leader)?;
                let isr = layers.index.nodes(state.isr);
                let is_lost =
                    |failure: &ReplicaFailure| failure.is_down || leader_failure.left_no_leader;
                let are_all_lost = isr.iter().all(|node| {
                    failed
                        .iter()
                        .any(|failure| failure.node == *node && is_lost(failure))
                });
                let is_replaced_uncleanly = isr.len() == 1
                    && leader_failure.evidence == FailureEvidence::Fenced
                    && !leader_failure.left_no_leader;
                if !are_all_lost || is_replaced_uncleanly {
                    return None;
                }
                failed
                    .iter()
                    .max_by_key(|failure| failure.during.start)?
                    .origin()
            }
        };
        let offline = self
            .offline
            .iter()
            .find(|(node, during)| Some(*node) == origin.node && during.contains(&origin.time_us));
        Some(offline.map_or(
            (
                reason(
                    Cause::NoLiveReplica,
                    Layer::Detected,
                    origin.node,
                    Why::NoLeader,
                ),
                origin,
            ),
            storage_error,
        ))
    }

    fn below_min_isr(&self, live: usize, failure: Option<Origin>, time_us: i64) -> Option<Origin> {
        let (set_us, min_isr) = self
            .explainer
            .layers
            .log
            .min_isr(self.topic, time_us)
            .unwrap_or((i64::MIN, self.configured_min_isr));
        let needed = usize::try_from(min_isr?).ok()?.min(self.replicas);
        (self.needs_followers && needed > 1 && live < needed).then(|| {
            let origin = failure.unwrap_or_else(|| self.last_removal(time_us));
            if set_us > origin.time_us {
                Origin::at(None, set_us)
            } else {
                origin
            }
        })
    }

    /// The replica that left the ISR last, dated by its failure if it had one.
    fn last_removal(&self, time_us: i64) -> Origin {
        let layers = self.explainer.layers;
        let mut earlier = layers
            .log
            .changes_of(self.partition)
            .rev()
            .filter(|change| change.written.earliest_us() <= time_us);
        let removal = earlier.find_map(|change| {
            let leader = change.before?.leader;
            Some((
                change
                    .removed(&layers.index)
                    .max_by_key(|node| Some(*node) == leader)?,
                change.written.earliest_us(),
            ))
        });
        let Some((node, written_us)) = removal else {
            return Origin::at(None, time_us);
        };
        let failure = self
            .failures
            .iter()
            .find(|failure| failure.node == node && failure.during.end == written_us);
        failure.map_or(Origin::at(Some(node), written_us), ReplicaFailure::origin)
    }
}

fn waiting_for(failure: &ReplicaFailure) -> (Reason, Origin) {
    let (cause, layer, why) = match failure.evidence {
        FailureEvidence::Fenced => (Cause::SessionTimeout, Layer::Detected, Why::Fenced),
        FailureEvidence::Down => (Cause::SessionTimeout, Layer::Detected, Why::NotFenced),
        FailureEvidence::RemovedByLeader => {
            (Cause::FollowerLag, Layer::Delivery, Why::RemovedFromIsr)
        }
        FailureEvidence::Slow => (Cause::SlowBroker, Layer::Delivery, Why::Unresponsive),
    };
    (
        reason(cause, layer, Some(failure.node), why),
        failure.origin(),
    )
}

fn storage_error((node, during): &(BrokerId, Range<i64>)) -> (Reason, Origin) {
    let origin = Origin {
        node: Some(*node),
        time_us: during.start,
        is_local: true,
    };
    (
        reason(
            Cause::StorageError,
            Layer::Delivery,
            Some(*node),
            Why::LogDirectory,
        ),
        origin,
    )
}
