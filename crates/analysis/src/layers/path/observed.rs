//! The evidence that a client gives itself: the causes that it observed, and what it was waiting
//! for.

use std::ops::Range;
use std::rc::Rc;

use super::OutageExplainer;
use crate::evidence::client::{ClientEvidence, Period};
use crate::evidence::proof::{CandidateReason, Proof, Rank};
use crate::layers::log::EventKind;
use chaos_causes::Cause;
use chaos_causes::{Observed, Why, reason};
use chaos_common::ids::BrokerId;
use chaos_model::EngineKind;
use chaos_recording::apps::owner_of;
use chaos_recording::layer_events::Layer;

/// A broker that is starting also closes a few of a client's connections, so fewer than this are no
/// evidence.
const CLOSED_MIN: usize = 5;

impl OutageExplainer<'_> {
    pub(crate) fn evidence(&self, group: &str) -> Rc<ClientEvidence> {
        let client = owner_of(group);
        let mut known = self.evidence.borrow_mut();
        if let Some(evidence) = known.get(client) {
            return Rc::clone(evidence);
        }
        Rc::clone(
            known
                .entry(client.to_owned())
                .or_insert(Rc::new(self.signals.evidence(client))),
        )
    }

    /// The segments of an application's stall that belongs to no partition.
    pub(crate) fn explain_by_observations(&self, app: &str, stall: &Range<i64>) -> Vec<Proof> {
        Proof::from_candidates(stall, self.client_candidates(app, stall, None))
    }

    pub(super) fn client_candidates(
        &self,
        group: &str,
        outage: &Range<i64>,
        leader: Option<BrokerId>,
    ) -> Vec<CandidateReason> {
        let evidence = self.evidence(group);
        let built_in = self.settings.group(group);
        // One broker can stall an application on every partition. For any other client, only the
        // leader's evidence counts.
        let is_application = built_in.is_none() && self.behaviours.contains_key(owner_of(group));
        let relevant_node = if is_application { None } else { leader };
        let mut causes = evidence.causes(outage, relevant_node);
        // `delivery` has already used the native producer's errors for this producer and partition.
        // The errors here are those of the whole group, so they can belong to another producer or
        // partition.
        if built_in.is_some_and(|spec| spec.engine == EngineKind::Native) {
            causes.retain(|period| {
                !(matches!(period.reason.why, Why::Observed(Observed::Error(_)))
                    && period.reason.node.is_some())
            });
        }
        let applies = |period: &&Period| {
            period.is_within(outage)
                && relevant_node
                    .zip(period.reason.node)
                    .is_none_or(|(wanted, node)| wanted == node)
        };

        let mut candidates = Vec::new();
        for period in causes {
            candidates.extend(CandidateReason::during(
                Rank::ClientCause,
                &period.during_us,
                period.reason,
                outage,
            ));
        }
        for period in evidence.waits.iter().filter(applies) {
            candidates.extend(CandidateReason::during(
                Rank::Waiting,
                &period.during_us,
                period.reason,
                outage,
            ));
        }
        for period in evidence.failures.iter().filter(applies) {
            if leader.is_some()
                && period.reason.layer == Layer::Route
                && period.reason.node == leader
            {
                // The connections to a leader may have worked until the second in which one failed.
                let during = period.seen_us.start..period.during_us.end;
                let unreachable = reason(
                    Cause::UnreachableLeader,
                    Layer::Route,
                    leader,
                    Why::ConnectionsFailed,
                );
                candidates.extend(CandidateReason::during(
                    Rank::FailingToConnect,
                    &during,
                    unreachable,
                    outage,
                ));
            } else {
                candidates.extend(CandidateReason::during(
                    Rank::GettingErrors,
                    &period.during_us,
                    period.reason,
                    outage,
                ));
            }
        }
        candidates
    }

    /// A running leader closed the client's new connections before their first response, as a
    /// broker does at its connection limit.
    pub(super) fn closed_connections(
        &self,
        wait: super::Wait,
        outage: &Range<i64>,
    ) -> Option<CandidateReason> {
        let leader = self.last_leader(wait)?;
        let client = self
            .layers
            .clients
            .client_of(wait.producer_key)
            .unwrap_or(wait.producer_key);
        // A client that has returned to its bootstrap servers knows no IDs, and those servers may
        // be down.
        let log = &self.layers.log;
        let is_fenced = |node: &BrokerId, at_us: i64| {
            let events = log
                .events()
                .iter()
                .filter(|event| event.node == Some(*node) && event.written.earliest_us() <= at_us);
            events
                .rev()
                .find(|event| matches!(event.kind, EventKind::Fenced | EventKind::Unfenced))
                .is_some_and(|last| last.kind == EventKind::Fenced)
        };
        let closed_by = |is_node: &dyn Fn(BrokerId) -> bool| {
            Vec::from_iter(
                self.layers
                    .clients
                    .closed_at_once(client, is_node)
                    .filter(|at_us| outage.contains(at_us)),
            )
        };
        let mut closed = closed_by(&|node| node.0 < 0);
        closed
            .retain(|at_us| log.is_read && !log.brokers.keys().any(|node| is_fenced(node, *at_us)));
        closed.extend(closed_by(&|node| node == leader));
        closed.sort_unstable();
        if closed.len() < CLOSED_MIN {
            return None;
        }
        let period = *closed.first()?..closed.last()? + super::delivery::BACKOFF_US;
        CandidateReason::during(
            Rank::ClosedConnections,
            &period,
            reason(
                Cause::UnreachableLeader,
                Layer::Route,
                Some(leader),
                Why::ConnectionsClosed,
            ),
            outage,
        )
    }
}
