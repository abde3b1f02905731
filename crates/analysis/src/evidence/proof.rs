//! Chooses the reasons for a stall: each moment gets the strongest candidate that covers it, or
//! else `unknown`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, Range};

use crate::explanation::model::{CauseSegment, Observation, Parts, Subject, location};
use crate::explanation::phrases::clause;
use chaos_causes::Cause;
use chaos_causes::{Origin, OutageSegment, Reason, Why, reason};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::files::millis;
use chaos_recording::layer_events::Layer;

pub(crate) const UNOBSERVED: Reason =
    reason(Cause::Unknown, Layer::Delivery, None, Why::Unobserved);

/// In a shorter time, a client that asks for nothing may only be waiting for its next record, retry
/// or commit.
pub(crate) const IDLE_MIN_US: i64 = 2_500_000;

/// The kinds of evidence, the strongest first. A mechanism says why the client stalled, so it comes
/// before a wait state, which only says what the client was doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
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

/// A reason that the recorded events support for a part of one client's stall. Candidates can
/// overlap.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CandidateReason {
    rank: Rank,
    segment: OutageSegment,
}

impl CandidateReason {
    /// A candidate whose origin is the reason's node and the start of the period. `None` if the
    /// period lies outside the stall.
    pub(crate) fn during(
        rank: Rank,
        period: &Range<i64>,
        reason: Reason,
        stall: &Range<i64>,
    ) -> Option<Self> {
        let origin = Origin::at(reason.node, period.start.max(stall.start));
        Self::from_segment(
            rank,
            OutageSegment {
                reason,
                origin,
                from_us: period.start,
                until_us: period.end,
            },
            stall,
        )
    }

    pub(crate) fn from_segment(
        rank: Rank,
        segment: OutageSegment,
        stall: &Range<i64>,
    ) -> Option<Self> {
        Some(Self {
            rank,
            segment: segment.clipped(stall.start, stall.end)?,
        })
    }
}

/// A part of a stall, with the reason of the strongest candidate that covers it.
///
/// The type guarantees one reason for each moment. It does not check the events: the code that
/// creates a candidate must do that.
#[derive(Clone, Copy, Debug)]
pub struct Proof(OutageSegment);

impl Deref for Proof {
    type Target = OutageSegment;

    fn deref(&self) -> &OutageSegment {
        &self.0
    }
}

impl Proof {
    /// Divides the stall into consecutive parts. Among candidates of equal rank, the first in the
    /// list wins.
    pub(crate) fn from_candidates(
        stall: &Range<i64>,
        mut candidates: Vec<CandidateReason>,
    ) -> Vec<Self> {
        candidates.order_by_key(|candidate| candidate.rank);
        // The strongest candidate can change only where a candidate begins or ends.
        let edges = candidates
            .iter()
            .flat_map(|candidate| [candidate.segment.from_us, candidate.segment.until_us]);
        let cuts: BTreeSet<i64> = edges
            .filter(|at_us| stall.contains(at_us))
            .chain([stall.start, stall.end])
            .collect_tree();

        // A long stall has many of both, so each cut looks only at the candidates that cover it.
        let mut coming = Vec::from_iter(0..candidates.len());
        coming.order_by_key(|at| std::cmp::Reverse(candidates[*at].segment.from_us));
        let mut covering = BTreeSet::new();

        let mut segments: Vec<OutageSegment> = Vec::new();
        for (&from_us, &until_us) in cuts.iter().zip(cuts.iter().skip(1)) {
            while let Some(at) = coming.pop_if(|at| candidates[*at].segment.from_us <= from_us) {
                covering.insert(at);
            }
            covering.retain(|at| from_us < candidates[*at].segment.until_us);
            // A client that had already stopped asking does not wait for metadata.
            let has_stopped = segments
                .last()
                .is_some_and(|last| last.reason.why == Why::Idle && last.for_us() >= IDLE_MIN_US);
            let best = covering
                .iter()
                .map(|at| &candidates[*at])
                .find(|best| !(has_stopped && best.segment.reason.why == Why::NotRefreshed));
            let (reason, origin) = match best {
                Some(best) => (best.segment.reason, best.segment.origin),
                None => (UNOBSERVED, Origin::at(None, from_us)),
            };
            // The origin decides which incident gets the segment. A wait state without a cause
            // keeps the previous origin.
            let origin = match segments.last() {
                _ if reason.why == Why::Idle => Origin::at(None, from_us),
                Some(last)
                    if reason.cause == Cause::Unknown
                        && best.is_some_and(|best| best.rank != Rank::Unobserved) =>
                {
                    last.origin
                }
                _ => origin,
            };
            OutageSegment {
                reason,
                origin,
                from_us,
                until_us,
            }
            .append_to(&mut segments);
        }

        for segment in &mut segments {
            if segment.reason.why == Why::Idle && segment.for_us() < IDLE_MIN_US {
                segment.reason = UNOBSERVED;
            }
        }
        segments.into_iter().map(Self).collect()
    }

    /// The longest part of the cause that has the most time.
    pub(crate) fn dominant(parts: &[Self]) -> Option<Self> {
        let mut sums_us: BTreeMap<Cause, i64> = BTreeMap::new();
        for part in parts {
            *sums_us.entry(part.reason.cause).or_default() += part.for_us();
        }
        parts
            .iter()
            .max_by_key(|part| (sums_us[&part.reason.cause], part.for_us()))
            .copied()
    }

    pub(crate) fn clipped(self, from_us: i64, until_us: i64) -> Option<Self> {
        self.0.clipped(from_us, until_us).map(Self)
    }

    /// Its cause, or else its wait state as an observation.
    pub(crate) fn parts(&self, group: &str) -> Parts {
        match clause(self.reason, group) {
            Some(text) if self.reason.is_wait_state() => Parts {
                observations: vec![Observation {
                    at_ms: Some(self.from_us / 1_000),
                    text,
                    subject: Subject::of_reason(self.reason.why),
                }],
                ..Parts::default()
            },
            cause => Parts {
                cause,
                ..Parts::default()
            },
        }
    }

    /// What follows a statement about the stall: its cause, its wait state, or nothing.
    pub(crate) fn ending(&self, group: &str) -> String {
        match clause(self.reason, group) {
            None => String::new(),
            Some(clause) if self.reason.is_wait_state() => format!("; meanwhile, {clause}"),
            Some(clause) => format!(" because {clause}"),
        }
    }
}

/// Boundaries are rounded from the first start, so that the durations add up to the rounded length.
pub(crate) fn breakdown(proofs: &[Proof]) -> Vec<CauseSegment> {
    let from_us = proofs.first().map_or(0, |first| first.from_us);
    let rounded = |proof: &Proof| {
        let (layer, node) = location(proof.reason);
        let after_ms = millis(proof.from_us - from_us);
        let duration_ms = millis(proof.until_us - from_us) - after_ms;
        CauseSegment {
            cause: proof.reason.cause,
            layer,
            node,
            start_ms: millis(from_us) + after_ms,
            duration_ms,
        }
    };
    proofs
        .iter()
        .map(rounded)
        .filter(|segment| segment.duration_ms > 0)
        .collect()
}
