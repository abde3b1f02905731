//! Gives each moment of an outage the reason of the strongest evidence that covers it. Time without evidence is `unknown`.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{UNOBSERVED, push};
use crate::judge::cause::Cause;
use crate::judge::segment::{Origin, OutageSegment, Reason, Why};
use crate::ordering::{CollectTree, Order};

/// In a shorter time, a client that asks for nothing may only be waiting for its next retry or commit.
const IDLE_MIN_US: i64 = 2_500_000;

/// The kinds of evidence, the strongest first. Mechanisms come before wait states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// The application never had a process again.
    Ended,
    /// The partition or the proxy could not have served any such client.
    Blocked,
    ApplicationCause,
    /// An error, a throttle, a failed handshake or a full buffer.
    ClientCause,
    ApplicationState,
    Rebalancing,
    /// A measured stage of a change on its way to the client, or the leader's rejection.
    Propagation,
    ClosedConnections,
    PathState,
    /// Another partition of the application was blocked.
    OtherPartition,
    InTransaction,
    WaitingForLeader,
    FailingToConnect,
    LostContact,
    Starting,
    Waiting,
    GettingErrors,
    NotAsking,
    Unobserved,
}

pub(super) type Evidence = Vec<(Rank, OutageSegment)>;

/// Evidence that goes back to its own node and start.
pub(super) fn during(rank: Rank, period: &Range<i64>, reason: Reason, outage: &Range<i64>) -> Option<(Rank, OutageSegment)> {
    let origin = Origin::at(reason.node, period.start.max(outage.start));
    Some((rank, OutageSegment { reason, origin, from_us: period.start, until_us: period.end }.clipped(outage.start, outage.end)?))
}

/// Consecutive segments that cover the outage.
pub(super) fn segments(outage: &Range<i64>, mut evidence: Evidence) -> Vec<OutageSegment> {
    evidence.order_by_key(|(rank, _)| *rank);
    let edges = evidence.iter().flat_map(|(_, one)| [one.from_us, one.until_us]).filter(|at_us| outage.contains(at_us));
    let cuts: BTreeSet<i64> = edges.chain([outage.start, outage.end]).collect_tree();
    let mut all: Vec<OutageSegment> = Vec::new();
    for (&from_us, &until_us) in cuts.iter().zip(cuts.iter().skip(1)) {
        // A client that had already stopped asking does not wait for metadata.
        let has_stopped = all.last().is_some_and(|last| last.reason.why == Why::Idle && last.for_us() >= IDLE_MIN_US);
        let mut covering = evidence.iter().filter(|(_, one)| (one.from_us..one.until_us).contains(&from_us));
        let best = covering.find(|(_, one)| !(has_stopped && one.reason.why == Why::NotRefreshed));
        let (reason, origin) = best.map_or((UNOBSERVED, Origin::at(None, from_us)), |(_, one)| (one.reason, one.origin));
        // Without a cause, a segment has no origin of its own.
        let origin = match all.last() {
            _ if reason.why == Why::Idle => Origin::at(None, from_us),
            Some(last) if reason.cause == Cause::Unknown && best.is_some_and(|(rank, _)| *rank != Rank::Unobserved) => last.origin,
            _ => origin,
        };
        push(&mut all, OutageSegment { reason, origin, from_us, until_us });
    }
    all.iter_mut().filter(|one| one.reason.why == Why::Idle && one.for_us() < IDLE_MIN_US).for_each(|one| one.reason = UNOBSERVED);
    all
}
