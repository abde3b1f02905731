//! Explains time in which the client knew the partition's working leader, but records were still not acknowledged.

use kafka_protocol::messages::ApiKey;

use super::propagation::Update;
use super::{UNOBSERVED, Walk};
use crate::analyze::evidence::proofs::{Proof, cause_of_error};
use crate::analyze::layers::clients::OUT_OF_ORDER;
use crate::analyze::layers::log_ends::AppendProgress;
use crate::analyze::layers::stuck;
use crate::clock::SECOND_US;
use crate::ids::BrokerId;
use crate::judge::cause::Cause;
use crate::judge::segment::{Origin, Reason, Why, reason};
use crate::kafka::wire::error::ErrorCode;
use crate::record::layer_events::Layer;

/// Clients retry and reconnect within this time: one second by default, plus jitter.
pub(super) const BACKOFF_US: i64 = 1_300_000;

/// A shorter interval holds too few samples of the leader's log to show whether requests reached it.
const SAMPLED_MIN_US: i64 = 2_500_000;

/// A delay of at most this length, starting within this time of a change, is attributed to the leader and its followers settling.
const SETTLING_US: i64 = 4 * SECOND_US;

pub(super) fn rejection(leader: BrokerId, code: i16) -> Reason {
    let cause = match ErrorCode(code).name().as_str() {
        "NOT_LEADER_OR_FOLLOWER"
        | "LEADER_NOT_AVAILABLE"
        | "UNKNOWN_LEADER_EPOCH"
        | "FENCED_LEADER_EPOCH"
        | "OFFSET_NOT_AVAILABLE"
        | "UNKNOWN_TOPIC_OR_PARTITION"
        | "UNKNOWN_TOPIC_ID" => Cause::LeaderNotReady,
        // The leader appended the batch, and its followers did not fetch it in time.
        "REQUEST_TIMED_OUT" => Cause::FollowerLag,
        _ => cause_of_error(code).unwrap_or(Cause::Unknown),
    };
    reason(cause, Layer::Delivery, Some(leader), Why::Rejected(code))
}

impl Walk<'_> {
    /// Explains all time up to the limit.
    pub(super) fn deliver(&mut self, update: Option<Update<'_>>) {
        let (layers, partition) = (self.layers, self.wait.partition);
        let Some(leader) = layers.log.state_at(partition, self.at_us).and_then(|state| state.leader) else {
            return self.blame(UNOBSERVED, self.limit_us);
        };
        let errors = layers.clients.errors(partition, self.wait.producer_key, self.at_us - BACKOFF_US..=self.limit_us);
        let has_sequence_errors = errors.iter().any(|error| error.code == OUT_OF_ORDER);
        let loops = if has_sequence_errors { stuck::retry_loops(&layers.clients, partition, self.wait.producer_key) } else { Vec::new() };
        for error in errors.iter().filter(|error| error.node == leader) {
            let mut rejected = rejection(leader, error.code);
            let mut origin = self.settling(update).map_or(Origin::at(None, self.at_us), |update| update.origin);
            if error.code == OUT_OF_ORDER {
                // A few of these follow any other error, for the batches behind the rejected one.
                let Some(retries) = loops.iter().find(|retries| retries.during.contains(&error.time_us)) else { continue };
                (rejected, origin) = (retries.reason(), Origin::at(None, *retries.during.start()));
            }
            if error.time_us - self.at_us > SAMPLED_MIN_US {
                self.without_response(leader, update, error.time_us);
            }
            self.advance(rejected, origin, error.time_us + BACKOFF_US);
        }
        self.without_response(leader, update, self.limit_us);
    }

    fn settling<'u>(&self, update: Option<Update<'u>>) -> Option<Update<'u>> {
        update.filter(|update| self.wait.from_us - update.written_us() <= SETTLING_US)
    }

    fn without_response(&mut self, leader: BrokerId, update: Option<Update<'_>>, to_us: i64) {
        if self.may_borrow && to_us - self.at_us > SAMPLED_MIN_US {
            self.behind_another_partition(to_us);
        }
        let length_us = to_us - self.at_us;
        if let Some(update) = self.settling(update).filter(|_| length_us <= SETTLING_US) {
            self.advance(reason(Cause::LeaderNotReady, Layer::Delivery, Some(leader), Why::TakingOver), update.origin, to_us);
        } else if let Some(last) = self.segments.last().copied().filter(|_| length_us <= BACKOFF_US) {
            self.advance(last.reason, last.origin, to_us);
        } else if length_us > 0 {
            self.blame(self.at_leader(leader, self.settling(update).is_some(), to_us), to_us);
        }
    }

    /// A blocked partition also stalls its producer's other partitions, which share `buffer.memory` and connections with it. Such outages
    /// end together.
    fn behind_another_partition(&mut self, to_us: i64) {
        let (explainer, wait, at_us) = (self.explainer, self.wait, self.at_us);
        let blocked = explainer.ending_near(wait.producer_key, self.end_us, BACKOFF_US).find(|other| {
            let is_blocked =
                |block: &super::OutageSegment| block.clipped(at_us, to_us).is_some_and(|clipped| clipped.for_us() > BACKOFF_US);
            other.partition != wait.partition
                && other.from_us <= at_us + BACKOFF_US
                && explainer.blocks(other.partition, self.needs_followers).iter().any(is_blocked)
        });
        for segment in blocked.into_iter().flat_map(|other| explainer.walk(*other, false)) {
            self.advance(segment.reason, segment.origin, segment.until_us.min(to_us));
        }
    }

    /// Decides from the leader's log and the client's connections whether requests did not arrive, were not replicated, or were slow.
    fn at_leader(&self, leader: BrokerId, is_after_change: bool, to_us: i64) -> Reason {
        let (layers, wait) = (self.layers, self.wait);
        let state = layers.log.state_at(wait.partition, self.at_us).filter(|_| self.needs_followers);
        let isr = state.map_or(&[][..], |state| layers.index.nodes(state.isr));
        let followers: Vec<BrokerId> = isr.iter().copied().filter(|node| *node != leader).collect();
        let is_long = to_us - self.at_us > SAMPLED_MIN_US;
        let flow = layers.ends.flow(wait.partition, leader, self.at_us, to_us);
        let ended = layers
            .clients
            .connections_ended(self.client.unwrap_or(wait.producer_key), self.at_us..=to_us)
            .find(|ended| ended.node == leader);
        let has_moved = layers.log.changes_of(wait.partition).any(|change| change.moves_leader() && change.written.earliest_us() <= to_us);
        let is_repeated =
            self.explainer.ending_near(wait.producer_key, wait.from_us, SECOND_US / 2).any(|other| other.partition == wait.partition);
        let group = layers.index.group_name(wait.producer_key.group);
        let proofs = self.explainer.proofs(group);
        let is_on_leader = |proof: &Proof| proof.is_within(&(self.at_us..to_us)) && proof.reason.node.is_none_or(|node| node == leader);
        let has_waited = proofs.waits.iter().any(is_on_leader);
        // An error in a response shows that the leader was reached.
        let has_lost_connection = proofs.failures.iter().any(|proof| proof.reason.layer == Layer::Route && is_on_leader(proof));
        // A producer that reports its waits and failed connections, and has none, has not failed to reach it.
        let reports_waits = proofs.has_round_trips && self.explainer.settings.group(group).is_some();
        let may_have_tried = !reports_waits || has_waited || has_lost_connection;
        let unreachable = |why| reason(Cause::UnreachableLeader, Layer::Route, Some(leader), why);
        // With followers it is unknown which replica is the slow one.
        let slow = reason(Cause::SlowBroker, Layer::Delivery, followers.is_empty().then_some(leader), Why::Late);
        let unknown = Reason { node: Some(leader), ..UNOBSERVED };
        match (flow, ended) {
            (AppendProgress::Uncommitted, _) if is_long && !followers.is_empty() => {
                reason(Cause::FollowerLag, Layer::Delivery, (followers.len() == 1).then(|| followers[0]), Why::NotReplicated)
            }
            (AppendProgress::Lagging, _) => Reason { why: Why::SlowCommits, ..slow },
            _ if proofs.keeps_disconnecting(leader, &(self.at_us..to_us)) => unreachable(Why::Disconnected),
            (_, Some(ended)) => unreachable(if ended.is_timeout { Why::TimedOut } else { Why::NotReached }),
            _ if self.client.is_none() && has_moved => reason(Cause::Unknown, Layer::Delivery, Some(leader), Why::Unreported),
            // Over a slow link, its requests are still on their way.
            (AppendProgress::Idle, _) if is_long && reports_waits && has_waited => unreachable(Why::NoResponse(ApiKey::Produce as i16)),
            (AppendProgress::Idle, _) if is_long && may_have_tried => unreachable(Why::NotReached),
            _ if is_repeated && wait.until_us.is_some() => {
                if has_waited {
                    slow
                } else {
                    unknown
                }
            }
            (AppendProgress::Committed, _) if is_after_change && wait.until_us.is_some() => {
                if has_waited {
                    Reason { node: Some(leader), ..slow }
                } else {
                    unknown
                }
            }
            (AppendProgress::Committed, _) if to_us - self.at_us > SETTLING_US && self.client.is_some() && may_have_tried => {
                unreachable(Why::NotReached)
            }
            _ => unknown,
        }
    }
}
