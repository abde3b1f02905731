//! The evidence that a client gives itself: the causes that it observed, and what it was waiting for.

use std::ops::Range;
use std::rc::Rc;

use super::OutageExplainer;
use crate::analyze::evidence::client::{ClientEvidence, Period};
use crate::analyze::evidence::proof::{CandidateReason, Proof, Rank};
use crate::analyze::layers::log::EventKind;
use crate::ids::BrokerId;
use crate::judge::cause::Cause;
use crate::judge::segment::{Observed, Why, reason};
use crate::model::EngineKind;
use crate::record::apps::owner_of;
use crate::record::layer_events::Layer;

/// A broker that is starting closes fewer connections of one client.
const CLOSED_MIN: usize = 5;

impl OutageExplainer<'_> {
    pub fn evidence(&self, group: &str) -> Rc<ClientEvidence> {
        let (client, mut known) = (owner_of(group), self.evidence.borrow_mut());
        if let Some(evidence) = known.get(client) {
            return Rc::clone(evidence);
        }
        Rc::clone(known.entry(client.to_owned()).or_insert(Rc::new(self.signals.evidence(client))))
    }

    /// The segments of an application's stall that belongs to no partition.
    pub fn explain_by_observations(&self, app: &str, stall: &Range<i64>) -> Vec<Proof> {
        Proof::of(stall, self.observed(app, stall, None))
    }

    pub(super) fn observed(&self, group: &str, outage: &Range<i64>, leader: Option<BrokerId>) -> Vec<CandidateReason> {
        let (evidence, built_in) = (self.evidence(group), self.settings.group(group));
        // One broker can hold up an application on every partition.
        let only = leader.filter(|_| built_in.is_some() || !self.behaviours.contains_key(owner_of(group)));
        let mut causes = evidence.causes(outage, only);
        // The native producer reports the errors of each producer and partition, which `delivery` has used. These can be another's.
        if built_in.is_some_and(|of| of.engine == EngineKind::Native) {
            causes.retain(|period| !(matches!(period.reason.why, Why::Observed(Observed::Error(_))) && period.reason.node.is_some()));
        }
        let applies = |period: &&Period| period.is_within(outage) && only.zip(period.reason.node).is_none_or(|(only, node)| only == node);
        let failure = |period: &Period| match leader.filter(|_| period.reason.layer == Layer::Route && period.reason.node == leader) {
            Some(_) => (Rank::FailingToConnect, reason(Cause::UnreachableLeader, Layer::Route, leader, Why::ConnectionsFailed)),
            None => (Rank::GettingErrors, period.reason),
        };
        let causes = causes.into_iter().map(|period| (period, (Rank::ClientCause, period.reason)));
        let waits = evidence.waits.iter().filter(applies).map(|period| (period, (Rank::Waiting, period.reason)));
        let all = causes.chain(waits).chain(evidence.failures.iter().filter(applies).map(|period| (period, failure(period))));
        // The connections to a leader may have worked until the second in which one failed.
        let start = |period: &Period, rank| if rank == Rank::FailingToConnect { period.seen_us.start } else { period.during_us.start };
        all.filter_map(|(period, (rank, reason))| {
            CandidateReason::during(rank, &(start(period, rank)..period.during_us.end), reason, outage)
        })
        .collect()
    }

    /// A running leader closed the client's new connections before their first response, as a broker does at its connection limit.
    pub(super) fn closed_connections(&self, wait: super::Wait, outage: &Range<i64>) -> Option<CandidateReason> {
        let leader = self.last_leader(wait)?;
        let client = self.layers.clients.client_of(wait.producer_key).unwrap_or(wait.producer_key);
        // A client that has returned to its bootstrap servers knows no IDs, and those servers may be down.
        let log = &self.layers.log;
        let is_fenced = |node: &BrokerId, at_us: i64| {
            let own = log.events().iter().filter(|event| event.node == Some(*node) && event.written.earliest_us() <= at_us);
            own.rev()
                .find(|event| matches!(event.kind, EventKind::Fenced | EventKind::Unfenced))
                .is_some_and(|last| last.kind == EventKind::Fenced)
        };
        let closed_by = |is_node: &dyn Fn(BrokerId) -> bool| {
            Vec::from_iter(self.layers.clients.closed_at_once(client, is_node).filter(|at_us| outage.contains(at_us)))
        };
        let mut closed = closed_by(&|node| node.0 < 0);
        closed.retain(|at_us| log.is_read && !log.brokers.keys().any(|node| is_fenced(node, *at_us)));
        closed.extend(closed_by(&|node| node == leader));
        closed.sort_unstable();
        let period = *closed.first().filter(|_| closed.len() >= CLOSED_MIN)?..closed.last()? + super::delivery::BACKOFF_US;
        CandidateReason::during(
            Rank::ClosedConnections,
            &period,
            reason(Cause::UnreachableLeader, Layer::Route, Some(leader), Why::ConnectionsClosed),
            outage,
        )
    }
}
