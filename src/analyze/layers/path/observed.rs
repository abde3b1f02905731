//! The evidence that a client gives itself: the causes that it observed, and what it was waiting for.

use std::ops::Range;
use std::rc::Rc;

use super::OutageExplainer;
use super::cover::{self, Evidence, Rank};
use crate::analyze::evidence::proofs::{Proof, Proofs};
use crate::ids::BrokerId;
use crate::judge::cause::Cause;
use crate::judge::segment::{Observed, OutageSegment, Why, reason};
use crate::model::EngineKind;
use crate::record::apps::owner_of;
use crate::record::layer_events::Layer;

/// A broker that is starting closes fewer connections of one client.
const CLOSED_MIN: usize = 5;

impl OutageExplainer<'_> {
    pub(crate) fn proofs(&self, group: &str) -> Rc<Proofs> {
        let (client, mut known) = (owner_of(group), self.proofs.borrow_mut());
        if let Some(proofs) = known.get(client) {
            return Rc::clone(proofs);
        }
        Rc::clone(known.entry(client.to_owned()).or_insert(Rc::new(self.signals.proofs(client))))
    }

    /// The segments of an application's stall that belongs to no partition.
    pub(crate) fn explain_by_observations(&self, app: &str, stall: &Range<i64>) -> Vec<OutageSegment> {
        cover::segments(stall, self.observed(app, stall, None))
    }

    pub(super) fn observed(&self, group: &str, outage: &Range<i64>, leader: Option<BrokerId>) -> Evidence {
        let (proofs, built_in) = (self.proofs(group), self.settings.group(group));
        // One broker can hold up an application on every partition.
        let only = leader.filter(|_| built_in.is_some() || !self.behaviours.contains_key(owner_of(group)));
        let mut causes = proofs.causes(outage, only);
        // The native producer reports the errors of each producer and partition, which `delivery` has used. These can be another's.
        if built_in.is_some_and(|of| of.engine == EngineKind::Native) {
            causes.retain(|proof| !(matches!(proof.reason.why, Why::Observed(Observed::Error(_))) && proof.reason.node.is_some()));
        }
        let applies = |proof: &&Proof| proof.is_within(outage) && only.zip(proof.reason.node).is_none_or(|(only, node)| only == node);
        let failure = |proof: &Proof| match leader.filter(|_| proof.reason.layer == Layer::Route && proof.reason.node == leader) {
            Some(_) => (Rank::FailingToConnect, reason(Cause::UnreachableLeader, Layer::Route, leader, Why::ConnectionsFailed)),
            None => (Rank::GettingErrors, proof.reason),
        };
        let causes = causes.into_iter().map(|proof| (proof, (Rank::ClientCause, proof.reason)));
        let waits = proofs.waits.iter().filter(applies).map(|proof| (proof, (Rank::Waiting, proof.reason)));
        let all = causes.chain(waits).chain(proofs.failures.iter().filter(applies).map(|proof| (proof, failure(proof))));
        // The connections to a leader may have worked until the second in which one failed.
        let start = |proof: &Proof, rank| if rank == Rank::FailingToConnect { proof.seen_us.start } else { proof.during_us.start };
        all.filter_map(|(proof, (rank, reason))| cover::during(rank, &(start(proof, rank)..proof.during_us.end), reason, outage)).collect()
    }

    /// A running leader closed the client's new connections before their first response, as a broker does at its connection limit.
    pub(super) fn closed_connections(&self, wait: super::Wait, outage: &Range<i64>) -> Option<(Rank, OutageSegment)> {
        let leader = self.last_leader(wait)?;
        let client = self.layers.clients.client_of(wait.producer_key).unwrap_or(wait.producer_key);
        // A client that has returned to its bootstrap servers knows no IDs. Without a limit, those servers may be down.
        let has_limit = self.layers.connection_limit(leader, outage.start.midpoint(outage.end), self.settings).is_some();
        let is_leader = |node: BrokerId| node == leader || (node.0 < 0 && has_limit);
        let closed = Vec::from_iter(self.layers.clients.closed_at_once(client, is_leader).filter(|at_us| outage.contains(at_us)));
        let period = *closed.first().filter(|_| closed.len() >= CLOSED_MIN)?..closed.last()? + super::delivery::BACKOFF_US;
        cover::during(
            Rank::ClosedConnections,
            &period,
            reason(Cause::UnreachableLeader, Layer::Route, Some(leader), Why::ConnectionsClosed),
            outage,
        )
    }
}
