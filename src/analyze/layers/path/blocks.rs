//! The intervals in which a partition could not acknowledge writes, whatever the client did.

use std::collections::BTreeSet;
use std::ops::Range;

use super::failures::{self, DIRECTORY_REPORTED_US, Evidence, Failure};
use super::{Explainer, Origin, Reason, Segment, Why, push, reason};
use crate::analyze::incident::model::Cause;
use crate::analyze::layers::index::Part;
use crate::analyze::layers::log::State;
use crate::analyze::settings::{MIN_ISR, REPLICA_LAG, REQUEST_TIMEOUT};
use crate::ids::BrokerId;
use crate::record::layer::Layer;

struct Partition<'a> {
    explainer: &'a Explainer<'a>,
    part: Part,
    topic: &'a str,
    needs_followers: bool,
    failures: Vec<Failure>,
    /// Replicas in a failed log directory, and the time in which the leader can still wait for them.
    offline: Vec<(BrokerId, Range<i64>)>,
    /// The largest ISR. Kafka caps `min.insync.replicas` at the replication factor.
    replicas: usize,
    configured_min_isr: Option<i64>,
}

/// The blocks of a partition, in order. Followers only block clients that wait for them.
pub(super) fn of(explainer: &Explainer<'_>, part: Part, needs_followers: bool) -> Vec<Segment> {
    let (layers, settings) = (explainer.layers, explainer.settings);
    let (log, topic) = (&layers.log, layers.index.topic_name(part));
    let lasts_us = settings.timeout_us(REPLICA_LAG) * 3 / 2 + REQUEST_TIMEOUT.default * 1_000;
    let offline = layers.health.offline_replicas(part).map(|(node, seen_us)| (node, seen_us - DIRECTORY_REPORTED_US..seen_us + lasts_us));
    let states = log.state_at(part, i64::MIN).into_iter().chain(log.changes_of(part).map(|change| change.after));
    let partition = Partition {
        explainer,
        part,
        topic,
        needs_followers,
        failures: failures::of(explainer, part),
        offline: offline.collect(),
        replicas: states.map(|state| layers.index.nodes(state.isr).len()).max().unwrap_or(0),
        configured_min_isr: settings.of_topic(topic, MIN_ISR),
    };
    let intervals = (partition.failures.iter().map(|failure| &failure.during))
        .chain(partition.offline.iter().map(|(_, during)| during))
        .chain(explainer.vacancies.iter().map(|vacancy| &vacancy.during));
    let edges: BTreeSet<i64> = (intervals.flat_map(|during| [during.start, during.end]))
        .chain(log.changes_of(part).map(|change| change.made.earliest_us()))
        .chain(log.events().iter().filter(|event| event.node.is_none()).map(|event| event.made.earliest_us()))
        .chain([i64::MAX])
        .collect();
    let mut blocks = Vec::new();
    for (&from_us, &until_us) in edges.iter().zip(edges.iter().skip(1)) {
        if let Some((reason, origin)) = partition.at(from_us) {
            push(&mut blocks, Segment { reason, origin, from_us, until_us });
        }
    }
    blocks
}

impl Partition<'_> {
    /// Of several obstacles, the one that would remain if the others were removed comes first.
    fn at(&self, time_us: i64) -> Option<(Reason, Origin)> {
        let layers = self.explainer.layers;
        let state = layers.log.state_at(self.part, time_us)?;
        if let Some(deleted_us) = layers.log.deleted_us(state.topic_id).filter(|deleted_us| *deleted_us <= time_us) {
            return Some((reason(Cause::NoLiveReplica, Layer::Delivery, None, Why::Gone), Origin::at(None, deleted_us)));
        }
        let isr = layers.index.nodes(state.isr);
        let mut failed: Vec<&Failure> =
            self.failures.iter().filter(|failure| failure.during.contains(&time_us) && isr.contains(&failure.node)).collect();
        failed.sort_by_key(|failure| (failure.evidence, failure.during.end));
        let slow = failed.split_off(failed.partition_point(|failure| failure.evidence != Evidence::Slow));
        let vacancy = self.explainer.vacancies.iter().find(|vacancy| vacancy.during.contains(&time_us));
        if vacancy.is_some() && failed.iter().any(|failure| failure.is_down) {
            // A controller that resumes after a pause can fence healthy brokers, so a later fencing proves no failure here.
            failed.retain(|failure| failure.is_down);
        }
        if let Some(block) = self.without_replica(state, &failed, time_us) {
            return Some(block);
        }
        let matters = |failure: &&Failure| self.needs_followers || Some(failure.node) == state.leader;
        failed.retain(matters);
        let latest = failed.iter().max_by_key(|failure| failure.during.start).map(|failure| failure.origin());
        if let Some((vacancy, origin)) = vacancy.zip(latest) {
            return Some((reason(vacancy.cause, Layer::Committed, None, vacancy.why), origin));
        }
        let live = isr.iter().filter(|node| !failed.iter().any(|failure| failure.node == **node)).count();
        if let Some(origin) = self.below_min_isr(live, latest, time_us) {
            return Some((reason(Cause::NotEnoughReplicas, Layer::Delivery, origin.node, Why::BelowMinIsr), origin));
        }
        let storage = || self.offline.iter().find(|(_, during)| during.contains(&time_us)).map(storage_error);
        failed.first().copied().map(waiting_for).or_else(storage).or_else(|| slow.into_iter().find(matters).map(waiting_for))
    }

    /// The partition has no leader, or its leader has failed and no replica can take over.
    fn without_replica(&self, state: State, failed: &[&Failure], time_us: i64) -> Option<(Reason, Origin)> {
        let layers = self.explainer.layers;
        let has_candidate = layers.index.nodes(state.isr).iter().any(|node| failed.iter().all(|failure| failure.node != *node));
        let origin = match state.leader {
            None if layers.uses_zookeeper && has_candidate => {
                return Some((reason(Cause::ControllerElection, Layer::Committed, None, Why::Electing), self.last_removal(time_us)));
            }
            None => self.last_removal(time_us),
            Some(leader) => {
                let of_leader = failed.iter().find(|failure| failure.node == leader)?;
                let isr = layers.index.nodes(state.isr);
                let is_lost = |failure: &Failure| failure.is_down || of_leader.left_no_leader;
                let are_all_lost = isr.iter().all(|node| failed.iter().any(|failure| failure.node == *node && is_lost(failure)));
                let is_replaced_uncleanly = isr.len() == 1 && of_leader.evidence == Evidence::Fenced && !of_leader.left_no_leader;
                (are_all_lost && !is_replaced_uncleanly).then_some(())?;
                failed.iter().max_by_key(|failure| failure.during.start)?.origin()
            }
        };
        let offline = self.offline.iter().find(|(node, during)| Some(*node) == origin.node && during.contains(&origin.time_us));
        Some(offline.map_or((reason(Cause::NoLiveReplica, Layer::Detected, origin.node, Why::NoLeader), origin), storage_error))
    }

    fn below_min_isr(&self, live: usize, failure: Option<Origin>, time_us: i64) -> Option<Origin> {
        let (set_us, min_isr) = self.explainer.layers.log.min_isr(self.topic, time_us).unwrap_or((i64::MIN, self.configured_min_isr));
        let needed = usize::try_from(min_isr?).ok()?.min(self.replicas);
        (self.needs_followers && needed > 1 && live < needed).then(|| {
            let origin = failure.unwrap_or_else(|| self.last_removal(time_us));
            if set_us > origin.time_us { Origin::at(None, set_us) } else { origin }
        })
    }

    /// The replica that left the ISR last, dated by its failure if it had one.
    fn last_removal(&self, time_us: i64) -> Origin {
        let layers = self.explainer.layers;
        let mut earlier = layers.log.changes_of(self.part).rev().filter(|change| change.made.earliest_us() <= time_us);
        let removal = earlier.find_map(|change| {
            let leader = change.before?.leader;
            Some((change.removed(&layers.index).max_by_key(|node| Some(*node) == leader)?, change.made.earliest_us()))
        });
        let Some((node, made_us)) = removal else { return Origin::at(None, time_us) };
        let failure = self.failures.iter().find(|failure| failure.node == node && failure.during.end == made_us);
        failure.map_or(Origin::at(Some(node), made_us), Failure::origin)
    }
}

fn waiting_for(failure: &Failure) -> (Reason, Origin) {
    let (cause, layer, why) = match failure.evidence {
        Evidence::Fenced => (Cause::SessionTimeout, Layer::Detected, Why::Fenced),
        Evidence::Down => (Cause::SessionTimeout, Layer::Detected, Why::NotFenced),
        Evidence::RemovedByLeader => (Cause::FollowerLag, Layer::Delivery, Why::NotReplicated),
        Evidence::Slow => (Cause::SlowBroker, Layer::Delivery, Why::Unresponsive),
    };
    (reason(cause, layer, Some(failure.node), why), failure.origin())
}

fn storage_error((node, during): &(BrokerId, Range<i64>)) -> (Reason, Origin) {
    let origin = Origin { node: Some(*node), time_us: during.start, is_local: true };
    (reason(Cause::StorageError, Layer::Delivery, Some(*node), Why::LogDirectory), origin)
}
