//! The only way to a cause: each moment of a client's stall gets the strongest observation that covers it, or else `unknown`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, Range};

use crate::analyze::explanation::model::{CauseSegment, Parts, location};
use crate::analyze::explanation::phrases::clause;
use crate::judge::cause::Cause;
use crate::judge::segment::{Origin, OutageSegment, Reason, Why, reason};
use crate::ordering::{CollectTree, Order};
use crate::record::files::millis;
use crate::record::layer_events::Layer;

pub(in crate::analyze) const UNOBSERVED: Reason = reason(Cause::Unknown, Layer::Delivery, None, Why::Unobserved);

/// In a shorter time, a client that asks for nothing may only be waiting for its next record, retry or commit.
pub(in crate::analyze) const IDLE_MIN_US: i64 = 2_500_000;

/// The kinds of evidence, the strongest first. Mechanisms come before wait states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::analyze) enum Rank {
    /// The application never had a process again.
    Ended,
    /// The partition, the group or the proxy could not have served any such client.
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

/// What the recorded events show of one client in a part of its stall.
#[derive(Clone, Copy, Debug)]
pub(in crate::analyze) struct CandidateReason {
    rank: Rank,
    segment: OutageSegment,
}

impl CandidateReason {
    /// One that goes back to its own node and start. `None` if it lies outside the stall.
    pub(in crate::analyze) fn during(rank: Rank, period: &Range<i64>, reason: Reason, stall: &Range<i64>) -> Option<Self> {
        let origin = Origin::at(reason.node, period.start.max(stall.start));
        Self::of(rank, OutageSegment { reason, origin, from_us: period.start, until_us: period.end }, stall)
    }

    pub(in crate::analyze) fn of(rank: Rank, segment: OutageSegment, stall: &Range<i64>) -> Option<Self> {
        Some(Self { rank, segment: segment.clipped(stall.start, stall.end)? })
    }
}

/// A part of a stall, with the reason of an observation that covers all of it. Only a proof can be worded as a cause.
#[derive(Clone, Copy, Debug)]
pub struct Proof(OutageSegment);

impl Deref for Proof {
    type Target = OutageSegment;

    fn deref(&self) -> &OutageSegment {
        &self.0
    }
}

impl Proof {
    /// Consecutive parts that cover the stall.
    pub(in crate::analyze) fn of(stall: &Range<i64>, mut observations: Vec<CandidateReason>) -> Vec<Self> {
        observations.order_by_key(|one| one.rank);
        let edges = observations.iter().flat_map(|one| [one.segment.from_us, one.segment.until_us]).filter(|at_us| stall.contains(at_us));
        let cuts: BTreeSet<i64> = edges.chain([stall.start, stall.end]).collect_tree();
        let mut all: Vec<OutageSegment> = Vec::new();
        for (&from_us, &until_us) in cuts.iter().zip(cuts.iter().skip(1)) {
            // A client that had already stopped asking does not wait for metadata.
            let has_stopped = all.last().is_some_and(|last| last.reason.why == Why::Idle && last.for_us() >= IDLE_MIN_US);
            let mut covering = observations.iter().filter(|one| (one.segment.from_us..one.segment.until_us).contains(&from_us));
            let best = covering.find(|one| !(has_stopped && one.segment.reason.why == Why::NotRefreshed));
            let (reason, origin) = best.map_or((UNOBSERVED, Origin::at(None, from_us)), |one| (one.segment.reason, one.segment.origin));
            // Without a cause, a segment has no origin of its own.
            let origin = match all.last() {
                _ if reason.why == Why::Idle => Origin::at(None, from_us),
                Some(last) if reason.cause == Cause::Unknown && best.is_some_and(|one| one.rank != Rank::Unobserved) => last.origin,
                _ => origin,
            };
            OutageSegment { reason, origin, from_us, until_us }.append_to(&mut all);
        }
        all.iter_mut().filter(|one| one.reason.why == Why::Idle && one.for_us() < IDLE_MIN_US).for_each(|one| one.reason = UNOBSERVED);
        all.into_iter().map(Self).collect()
    }

    /// For a stall that one observation covers.
    pub(in crate::analyze) fn of_whole(stall: &Range<i64>, reason: Reason) -> Option<Self> {
        Self::of(stall, Vec::from_iter(CandidateReason::during(Rank::Blocked, stall, reason, stall))).pop()
    }

    /// The longest part of the cause that has the most time.
    pub(in crate::analyze) fn main(parts: &[Self]) -> Option<Self> {
        let mut sums_us: BTreeMap<Cause, i64> = BTreeMap::new();
        parts.iter().for_each(|part| *sums_us.entry(part.reason.cause).or_default() += part.for_us());
        parts.iter().max_by_key(|part| (sums_us[&part.reason.cause], part.for_us())).copied()
    }

    pub(in crate::analyze) fn clipped(self, from_us: i64, until_us: i64) -> Option<Self> {
        self.0.clipped(from_us, until_us).map(Self)
    }

    /// Its cause, or else its wait state as an observation.
    pub(in crate::analyze) fn parts(&self, group: &str) -> Parts {
        match clause(self.reason, group) {
            Some(text) if self.reason.is_wait_state() => {
                Parts { observations: vec![(Some(self.from_us / 1_000), text)], ..Parts::default() }
            }
            cause => Parts { cause, ..Parts::default() },
        }
    }

    /// What follows a statement about the stall: its cause, its wait state, or nothing.
    pub(in crate::analyze) fn ending(&self, group: &str) -> String {
        match clause(self.reason, group) {
            None => String::new(),
            Some(clause) if self.reason.is_wait_state() => format!("; meanwhile, {clause}"),
            Some(clause) => format!(" because {clause}"),
        }
    }
}

/// Boundaries are rounded from the first start, so that the durations add up to the rounded length.
pub(in crate::analyze) fn breakdown(proofs: &[Proof]) -> Vec<CauseSegment> {
    let from_us = proofs.first().map_or(0, |first| first.from_us);
    let rounded = |proof: &Proof| {
        let ((layer, node), after_ms) = (location(proof.reason), millis(proof.from_us - from_us));
        let duration_ms = millis(proof.until_us - from_us) - after_ms;
        CauseSegment { cause: proof.reason.cause, layer, node, start_ms: millis(from_us) + after_ms, duration_ms }
    };
    proofs.iter().map(rounded).filter(|segment| segment.duration_ms > 0).collect()
}
