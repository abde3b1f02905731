//! Obtains a producer id by sending InitProducerId to the least loaded node until it succeeds, and
//! bumps the epoch when needed.
//!
//! Java's counterparts: `Sender.runOnce` and `maybeSendAndPollTransactionalRequest`,
//! `TransactionManager.InitProducerIdHandler`. Nothing is produced without an id; Metadata requests
//! continue and take priority. Unlike in Java, backoffs do not block the rest of the client, and
//! queued records can expire during the wait.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, InitProducerIdRequest};

use crate::core::client::{ProducerCore, RequestKind};
use crate::core::connections::ConnectionState;
use crate::core::failure;
use crate::core::producer_id::{Bumped, Phase};
use crate::event::{ClientEvent, DisconnectCause, Failure, UpdateReason};
use crate::wire::error::ErrorCode;
use crate::wire::init_producer_id::{decode_init_producer_id, encode_init_producer_id};
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;

impl ProducerCore {
    /// Resolves pending sequences and continues obtaining an id. Returns the time until the next
    /// check; `None`: wait for an event.
    pub(super) fn poll_producer_id(&mut self, now: Moment) -> Option<Duration> {
        self.accumulator.resolve_sequences();
        if self.accumulator.needs_restart() {
            self.bump_epoch(now);
        }
        match self.producer_id.phase.clone() {
            Phase::Settled | Phase::Asked => None,
            Phase::Refused(failure) => {
                // This runs on every pass from now on, and most have nothing to fail.
                if self.expiry_check_at.is_some() {
                    self.fail_all(&failure, now);
                }
                None
            }
            Phase::Wanted {
                not_before: Some(at),
                ..
            } if now < at => Some(at.since(now)),
            Phase::Wanted {
                refresh_first: true,
                ..
            } => {
                self.request_update(UpdateReason::ProducerId, now);
                self.producer_id
                    .try_again(self.config.retry_backoff, false, now);
                Some(self.config.retry_backoff)
            }
            Phase::Wanted { .. } => self.choose_node(now),
            Phase::Awaiting { node, until } => self.await_node(node, until, now),
        }
    }

    fn bump_epoch(&mut self, now: Moment) {
        if let Bumped::To(producer) = self.producer_id.bump() {
            self.accumulator.restart_sequences(producer);
            self.emit(now, ClientEvent::ProducerEpochBumped { producer });
        }
    }

    fn choose_node(&mut self, now: Moment) -> Option<Duration> {
        let snapshot = Arc::clone(self.machine.snapshot());
        let Some(node) = self
            .connections
            .least_loaded(&snapshot.nodes, now, &mut self.random)
            .node
        else {
            self.producer_id
                .try_again(self.config.retry_backoff, false, now);
            return Some(self.config.retry_backoff);
        };
        if self.connections.can_connect(node, now) {
            self.begin_connect(node, now);
        }
        let until = now + self.config.request_timeout;
        self.producer_id.phase = Phase::Awaiting { node, until };
        self.await_node(node, until, now)
    }

    /// Sends the request as soon as the node can take it. Abandons a node whose connection fails or
    /// is not ready in time.
    fn await_node(&mut self, node: BrokerId, until: Moment, now: Moment) -> Option<Duration> {
        if self.connections.can_send(node, now) && !self.is_update_due(now) {
            self.request_producer_id(node, now);
            return None;
        }
        let is_lost = self
            .connections
            .get(node)
            .is_none_or(|connection| connection.state == ConnectionState::Disconnected);
        if is_lost || now >= until {
            self.producer_id
                .try_again(self.config.retry_backoff, true, now);
            return Some(self.config.retry_backoff);
        }
        let throttled = self
            .connections
            .poll_delay(node, now)
            .filter(|delay| !delay.is_zero());
        [Some(until.since(now)), throttled]
            .into_iter()
            .flatten()
            .min()
    }

    fn request_producer_id(&mut self, node: BrokerId, now: Moment) {
        let Some(version) = self.connections.version_for::<InitProducerIdRequest>(node) else {
            return self.fail_producer_id(failure::no_idempotence(node), now);
        };
        let correlation_id = self.correlation_id();
        match encode_init_producer_id(correlation_id, &self.client_id, version) {
            Ok(frame) => {
                self.producer_id.phase = Phase::Asked;
                self.send_request(
                    node,
                    correlation_id,
                    frame.into(),
                    RequestKind::InitProducerId { version },
                    now,
                );
            }
            Err(_) => self.fail_producer_id(failure::no_idempotence(node), now),
        }
    }

    /// Enters the fatal state. Fails the waiting records now, because the next pass may be far off.
    fn fail_producer_id(&mut self, failure: Failure, now: Moment) {
        self.fail_all(&failure, now);
        self.producer_id.refuse(failure);
    }

    pub(super) fn on_producer_id(
        &mut self,
        node: BrokerId,
        version: i16,
        sent_at: Moment,
        frame: Bytes,
        now: Moment,
    ) {
        let Ok(response) = decode_init_producer_id(frame, version) else {
            self.on_producer_id_lost(now);
            return self.close_connection(node, DisconnectCause::Protocol, now);
        };
        self.throttle(node, ApiKey::InitProducerId, response.throttle_ms, now);
        if let Err(code) = response.given {
            self.problems
                .error(ApiKey::InitProducerId, node, code, None);
        }
        self.emit(
            now,
            ClientEvent::ProducerIdResponse {
                node,
                given: response.given,
                round_trip: now.since(sent_at),
            },
        );
        match response.given {
            Ok(producer) if producer.is_valid() => {
                self.producer_id.given(producer);
                self.accumulator.restart_sequences(producer);
            }
            Ok(_) => self.on_producer_id_lost(now),
            Err(code) if code.is_retriable() => self.on_producer_id_lost(now),
            Err(code) if may_be_granted_later(code) => {
                self.fail_all(&failure::exception(code, None), now);
                self.on_producer_id_lost(now);
            }
            Err(code) => self.fail_producer_id(failure::producer_id_refused(code), now),
        }
    }

    /// Schedules a retry of a failed request, on the node that is least loaded by then.
    pub(super) fn on_producer_id_lost(&mut self, now: Moment) {
        self.producer_id
            .try_again(self.config.retry_backoff, false, now);
    }
}

/// For these codes Java fails the queued records but retries, because the permission may be granted
/// later.
fn may_be_granted_later(code: ErrorCode) -> bool {
    [
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    ]
    .contains(&code)
}
