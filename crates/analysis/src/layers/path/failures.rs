//! Intervals in which a replica had failed but was still in the ISR, and intervals without an
//! active controller.

use std::collections::BTreeSet;
use std::ops::Range;

use super::OutageExplainer;
use crate::layers::Layers;
use crate::layers::index::PartitionKey;
use crate::layers::log::{ChangeKind, EventKind, PartitionChange};
use crate::settings::{QUORUM_FETCH_TIMEOUT, REPLICA_LAG, Settings};
use chaos_causes::Cause;
use chaos_causes::{Origin, Why};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_recording::step::StepLedger;

/// A healthy majority elects a controller within this time plus two fetch timeouts.
const ELECTION_MAX_US: i64 = 8 * SECOND_US;

/// A broker reports a failed log directory with its next heartbeat.
pub(super) const DIRECTORY_REPORTED_US: i64 = 3 * SECOND_US;

#[derive(Clone, Debug)]
pub(super) struct ControllerGap {
    pub(super) during: Range<i64>,
    pub(super) cause: Cause,
    pub(super) why: Why,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FailureEvidence {
    Fenced,
    RemovedByLeader,
    Down,
    Slow,
}

#[derive(Clone, Debug)]
pub(super) struct ReplicaFailure {
    pub(super) node: BrokerId,
    pub(super) during: Range<i64>,
    pub(super) evidence: FailureEvidence,
    pub(super) is_down: bool,
    /// No replica could be elected when it was fenced.
    pub(super) left_no_leader: bool,
}

impl ReplicaFailure {
    pub(super) fn origin(&self) -> Origin {
        // Without a silence the start is only a lower bound, and the removal is the one certain
        // time.
        let time_us = if self.is_down || self.evidence == FailureEvidence::Slow {
            self.during.start
        } else {
            self.during.end
        };
        Origin {
            node: Some(self.node),
            time_us,
            is_local: self.is_down,
        }
    }
}

/// Probes date a failure to about a second. The first step on the node within that margin dates it
/// exactly.
fn onset(steps: &StepLedger, node: BrokerId, around: Range<i64>) -> Option<i64> {
    let on_node = |step: &&chaos_recording::step::StepRecord| {
        around.contains(&step.requested_us) && step.nodes.contains(&node)
    };
    steps.steps().find(on_node).map(|step| step.requested_us)
}

pub(super) fn controller_gaps(
    layers: &Layers,
    settings: &Settings,
    steps: &StepLedger,
    end_us: i64,
) -> Vec<ControllerGap> {
    let fetch_timeout_us = settings.timeout_us(QUORUM_FETCH_TIMEOUT);
    let gap = |(lost_us, found_us): (i64, i64)| {
        let former = layers.quorum.active_before(lost_us);
        let from_us = former
            .and_then(|former| onset(steps, former, lost_us - 2 * SECOND_US..lost_us))
            .unwrap_or(lost_us);
        let elected = layers
            .log
            .events_near(found_us)
            .find(|event| event.kind == EventKind::Elected);
        let (voters, down) = layers.voters_down(settings, &(lost_us..found_us));
        let has_no_majority = down > 0 && 2 * down >= voters;
        let is_too_long = found_us - lost_us > ELECTION_MAX_US + 2 * fetch_timeout_us;
        let (cause, why) = match (has_no_majority, is_too_long) {
            (false, false) => (Cause::ControllerElection, Why::ControllerElection),
            _ if layers.uses_zookeeper => (Cause::NoQuorum, Why::NoZooKeeper),
            (true, _) => (Cause::NoQuorum, Why::NoMajority),
            (false, true) => (Cause::NoQuorum, Why::NoController),
        };
        ControllerGap {
            during: from_us..elected.map_or(found_us, |event| event.written.time_us),
            cause,
            why,
        }
    };
    layers
        .quorum
        .without_controller(0, end_us)
        .into_iter()
        .map(gap)
        .collect()
}

/// The failures of all brokers that were ever in the partition's ISR.
pub(super) fn replica_failures(
    explainer: &OutageExplainer<'_>,
    partition: PartitionKey,
) -> Vec<ReplicaFailure> {
    let Layers {
        log, index, health, ..
    } = explainer.layers;
    let states = log
        .state_at(partition, i64::MIN)
        .into_iter()
        .chain(log.changes_of(partition).map(|change| change.after));
    let members: BTreeSet<BrokerId> = states
        .flat_map(|state| index.nodes(state.isr))
        .copied()
        .collect_tree();
    let mut silent = Vec::new();
    for node in members {
        silent.extend(
            health
                .silences(node, &(i64::MIN..i64::MAX))
                .into_iter()
                .map(|silence| {
                    let Range { start, end } = silence.during;
                    let start = onset(
                        explainer.steps,
                        node,
                        start - SECOND_US..start + SECOND_US / 2,
                    )
                    .unwrap_or(start);
                    let evidence = if silence.is_slow {
                        FailureEvidence::Slow
                    } else {
                        FailureEvidence::Down
                    };
                    ReplicaFailure {
                        node,
                        during: start..end,
                        evidence,
                        is_down: !silence.is_slow,
                        left_no_leader: false,
                    }
                }),
        );
    }
    let removals = log
        .changes_of(partition)
        .flat_map(|change| change.removed(index).map(move |node| (change, node)));
    let mut failures: Vec<ReplicaFailure> = removals
        .filter_map(|(change, node)| before_removal(explainer, change, node, &silent))
        .collect();
    failures.extend(silent);
    failures
}

/// The failure that a removal from the ISR ended. `None`: a controlled shutdown, a reassignment or
/// a failed log directory.
fn before_removal(
    explainer: &OutageExplainer<'_>,
    change: &PartitionChange,
    node: BrokerId,
    silent: &[ReplicaFailure],
) -> Option<ReplicaFailure> {
    let layers = explainer.layers;
    let settings = explainer.settings;
    let written_us = change.written.earliest_us();
    let has_event = |wanted: EventKind| {
        layers
            .log
            .events_near(written_us)
            .any(|event| event.node == Some(node) && event.kind == wanted)
    };
    let is_reported = |(offline, seen_us): (BrokerId, i64)| {
        offline == node && (seen_us - written_us).abs() < DIRECTORY_REPORTED_US
    };
    if has_event(EventKind::Stopping)
        || layers
            .health
            .offline_replicas(change.partition)
            .any(is_reported)
    {
        return None;
    }
    let is_registered = layers.log.events_near(written_us).any(|event| {
        event.node == Some(node) && matches!(event.kind, EventKind::Registered { .. })
    });
    let is_fenced = if layers.uses_zookeeper {
        had_no_session(layers, node, change)
    } else {
        has_event(EventKind::Fenced)
    };
    let (evidence, timeout_us) = if is_fenced || is_registered {
        (
            FailureEvidence::Fenced,
            settings.timeout_us(settings.session_timeout()),
        )
    } else if change.kind == ChangeKind::IsrShrunk && change.written.not_before_us.is_some() {
        // The leader checks its followers every half period.
        (
            FailureEvidence::RemovedByLeader,
            settings.timeout_us(REPLICA_LAG) * 3 / 2,
        )
    } else {
        return None;
    };
    let down = silent.iter().find(|failure| {
        failure.node == node && failure.is_down && failure.during.contains(&written_us)
    });
    let mut earliest_us = written_us - timeout_us - 2 * SECOND_US;
    // Nothing is removed without a controller, and a new one restarts every session.
    for gap in explainer
        .controller_gaps
        .iter()
        .rev()
        .filter(|gap| gap.during.start < written_us)
    {
        if gap.during.end > earliest_us {
            earliest_us =
                earliest_us.min(gap.during.start - 2 * settings.timeout_us(QUORUM_FETCH_TIMEOUT));
        }
    }
    let during = down.map_or(earliest_us, |down| down.during.start)..written_us;
    Some(ReplicaFailure {
        node,
        during,
        evidence,
        is_down: down.is_some(),
        left_no_leader: change.after.leader.is_none(),
    })
}

/// Whether a broker's ZooKeeper session had ended before a change. In a controlled shutdown it ends
/// afterwards, and after a failure a new controller may need seconds for the change.
fn had_no_session(layers: &Layers, node: BrokerId, change: &PartitionChange) -> bool {
    let mut earlier = layers
        .log
        .events()
        .iter()
        .filter(|event| event.node == Some(node) && event.offset < change.offset);
    earlier
        .rfind(|event| event.kind != EventKind::Elected)
        .is_some_and(|event| event.kind == EventKind::Fenced)
}
