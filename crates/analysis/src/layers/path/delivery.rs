//! Explains time in which the client knew the partition's working leader, but records were still
//! not acknowledged.

use std::ops::RangeInclusive;

use super::{Update, Walk};
use crate::evidence::client::cause_of_error;
use crate::evidence::proof::UNOBSERVED;
use crate::layers::clients::{BatchError, OUT_OF_ORDER};
use crate::layers::log_ends::AppendProgress;
use crate::layers::stuck;
use chaos_causes::Cause;
use chaos_causes::{Origin, Reason, Why, reason};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::layer_events::Layer;

/// Clients retry and reconnect within this time: one second by default, plus jitter.
pub(super) const BACKOFF_US: i64 = 1_300_000;

/// A shorter interval holds too few samples of the leader's log to show whether requests reached
/// it.
const SAMPLED_MIN_US: i64 = 2_500_000;

/// A delay that begins within this time of a change belongs to the incident of that change.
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
        let layers = self.layers;
        let partition = self.wait.partition;
        let Some(leader) = layers
            .log
            .state_at(partition, self.at_us)
            .and_then(|state| state.leader)
        else {
            return self.blame(UNOBSERVED, self.limit_us);
        };
        let errors = self.brokers_errors(self.at_us - BACKOFF_US..=self.limit_us);
        let has_sequence_errors = errors.iter().any(|error| error.code == OUT_OF_ORDER);
        let loops = if has_sequence_errors {
            stuck::retry_loops(&layers.clients, partition, self.wait.producer_key)
        } else {
            Vec::new()
        };
        for error in errors.iter().filter(|error| error.node == leader) {
            let mut rejected = rejection(leader, error.code);
            let mut origin = self
                .settling(update)
                .map_or(Origin::at(None, self.at_us), |update| update.origin);
            if error.code == OUT_OF_ORDER {
                // After any other error, the batches behind the rejected one get a few sequence
                // errors. Only a retry loop is a cause.
                let Some(retries) = loops
                    .iter()
                    .find(|retries| retries.during.contains(&error.time_us))
                else {
                    continue;
                };
                rejected = retries.reason();
                origin = Origin::at(None, *retries.during.start());
            }
            if error.time_us - self.at_us > SAMPLED_MIN_US {
                self.without_response(leader, update, error.time_us);
            }
            self.advance(rejected, origin, error.time_us + BACKOFF_US);
        }
        self.without_response(leader, update, self.limit_us);
    }

    /// The client's errors on this partition, without those that the proxy injected.
    pub(super) fn brokers_errors(&self, during: RangeInclusive<i64>) -> Vec<BatchError> {
        let group = self.layers.index.group_name(self.wait.producer_key.group);
        let mut errors =
            self.layers
                .clients
                .errors(self.wait.partition, self.wait.producer_key, during);
        errors.retain(|error| {
            !self
                .layers
                .interruptions
                .is_injected(group, error.code, error.time_us)
        });
        errors
    }

    fn settling<'u>(&self, update: Option<Update<'u>>) -> Option<Update<'u>> {
        update.filter(|update| self.wait.from_us - update.written_us() <= SETTLING_US)
    }

    /// Only the client's timeout and the leader's log say anything about this time.
    fn without_response(&mut self, leader: BrokerId, update: Option<Update<'_>>, to_us: i64) {
        let layers = self.layers;
        let wait = self.wait;
        let state = if self.needs_followers {
            layers.log.state_at(wait.partition, self.at_us)
        } else {
            None
        };
        let isr = state.map_or(&[][..], |state| layers.index.nodes(state.isr));
        let followers: Vec<BrokerId> = isr.iter().copied().filter(|node| *node != leader).collect();
        let is_sampled = to_us - self.at_us > SAMPLED_MIN_US;
        let flow = layers.ends.flow(wait.partition, leader, self.at_us, to_us);
        // The replica that the samples of this time found behind.
        let slow = || match self
            .explainer
            .replication
            .slow_replicas(&(self.at_us..to_us))[..]
        {
            [replica] => Some(replica.broker).filter(|broker| isr.contains(broker)),
            _ => None,
        };
        if flow == AppendProgress::Uncommitted && is_sampled && !followers.is_empty() {
            let follower = if let [only] = followers[..] {
                Some(only)
            } else {
                slow().filter(|broker| *broker != leader)
            };
            return self.blame(
                reason(
                    Cause::FollowerLag,
                    Layer::Delivery,
                    follower,
                    Why::NotReplicated,
                ),
                to_us,
            );
        }
        if flow == AppendProgress::Lagging {
            let node = if followers.is_empty() {
                Some(leader)
            } else {
                slow()
            };
            return self.blame(
                reason(Cause::SlowBroker, Layer::Delivery, node, Why::SlowCommits),
                to_us,
            );
        }
        let ended = layers
            .clients
            .connections_ended(self.client.unwrap_or(wait.producer_key), self.at_us..=to_us);
        if let Some(timeout) = ended
            .filter(|ended| ended.node == leader && ended.is_timeout)
            .last()
        {
            self.blame(
                reason(
                    Cause::UnreachableLeader,
                    Layer::Route,
                    Some(leader),
                    Why::TimedOut,
                ),
                timeout.time_us,
            );
        }
        let unknown = if flow == AppendProgress::Idle && is_sampled {
            reason(Cause::Unknown, Layer::Route, Some(leader), Why::NotAppended)
        } else {
            Reason {
                node: Some(leader),
                ..UNOBSERVED
            }
        };
        let earlier = self
            .settling(update)
            .map(|update| update.origin)
            .or(self.segments.last().map(|last| last.origin));
        let origin = match earlier {
            Some(origin) if !is_sampled => origin,
            _ => Origin::at(Some(leader), self.at_us),
        };
        self.advance(unknown, origin, to_us);
    }
}
