//! Sends Metadata requests, handles their responses and decides when to rebootstrap.
//!
//! Java's counterpart: `NetworkClient.DefaultMetadataUpdater`. `metadata` interprets the responses.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, MetadataRequest};

use crate::core::client::{ProducerCore, RequestKind};
use crate::core::config::RecoveryStrategy;
use crate::core::metadata::{Accepted, UpdateRequest};
use crate::core::output::Publication;
use crate::event::{ClientEvent, DisconnectCause, MetadataOutcome, UpdateReason};
use crate::wire::producer_messages::{decode_metadata, encode_metadata};
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_metadata::{CountChange, LeaderChange, Snapshot, SnapshotChanges};

/// Before this version, brokers throttled by delaying the response (KIP-219).
const FIRST_METADATA_VERSION_THAT_THROTTLES: i16 = 6;

impl ProducerCore {
    /// Whether a Metadata request is due now. As in Java, no Produce requests are sent while it is.
    pub(super) fn is_update_due(&mut self, now: Moment) -> bool {
        !self.metadata_in_flight
            && self
                .machine
                .time_to_next_update(now, &mut self.random)
                .is_zero()
    }

    /// If a Metadata request is due, sends it or starts a connection for it. Returns the time until
    /// the next try; `None`: wait for an event.
    pub(super) fn maybe_update(&mut self, now: Moment) -> Option<Duration> {
        if self.metadata_in_flight {
            return None;
        }
        let wait = self.machine.time_to_next_update(now, &mut self.random);
        if !wait.is_zero() {
            return Some(wait);
        }
        self.refresh_attempt_since.get_or_insert(now);
        let retry_soon = Some(self.config.reconnect_backoff);
        let Some(node) = self.metadata_node(now) else {
            return retry_soon;
        };
        if self.connections.can_send(node, now) {
            self.send_metadata_request(node, now);
            return None;
        }
        if self
            .connections
            .is_any_connecting(&self.machine.snapshot().nodes)
        {
            return retry_soon;
        }
        if self.connections.can_connect(node, now) {
            self.begin_connect(node, now);
            return retry_soon;
        }
        None
    }

    fn metadata_node(&mut self, now: Moment) -> Option<BrokerId> {
        let snapshot = Arc::clone(self.machine.snapshot());
        let least_loaded = self
            .connections
            .least_loaded(&snapshot.nodes, now, &mut self.random);
        if least_loaded.node.is_some()
            || least_loaded.any_ready
            || self.config.recovery_strategy == RecoveryStrategy::None
        {
            return least_loaded.node;
        }
        self.rebootstrap(now);
        let snapshot = Arc::clone(self.machine.snapshot());
        self.connections
            .least_loaded(&snapshot.nodes, now, &mut self.random)
            .node
    }

    fn send_metadata_request(&mut self, node: BrokerId, now: Moment) {
        let request = self.machine.next_request(now);
        let correlation_id = self.correlation_id();
        let frame = self
            .connections
            .version_for::<MetadataRequest>(node)
            .and_then(|version| {
                let frame =
                    encode_metadata(correlation_id, &self.client_id, version, &request.topics)
                        .ok()?;
                Some((version, frame))
            });
        let Some((version, frame)) = frame else {
            return self.close_connection(node, DisconnectCause::Protocol, now);
        };
        let topics = request.topics.len();
        let request_bytes = frame.len();
        self.emit(
            now,
            ClientEvent::MetadataRequestSent {
                node,
                reason: request.reason,
                full: request.full,
                topics,
                request_bytes,
            },
        );
        self.metadata_in_flight = true;
        self.send_request(
            node,
            correlation_id,
            frame.into(),
            RequestKind::Metadata {
                request,
                version,
                request_bytes,
            },
            now,
        );
    }

    #[allow(
        clippy::too_many_arguments,
        reason = "the parts of one in-flight request and its response"
    )]
    pub(super) fn on_metadata(
        &mut self,
        node: BrokerId,
        request: &UpdateRequest,
        version: i16,
        request_bytes: usize,
        sent_at: Moment,
        frame: Bytes,
        now: Moment,
    ) {
        let response_bytes = frame.len() + 4;
        self.metadata_in_flight = false;
        let outcome = match decode_metadata(frame, version) {
            Err(_) => {
                self.machine.failed_update(now);
                MetadataOutcome::Malformed
            }
            Ok(response) => {
                if version >= FIRST_METADATA_VERSION_THAT_THROTTLES {
                    self.throttle(node, ApiKey::Metadata, response.throttle_ms, now);
                }
                self.problems.errors_in(node, &response);
                let may_rebootstrap =
                    self.config.recovery_strategy == RecoveryStrategy::Rebootstrap;
                match self
                    .machine
                    .accept(request, response, now, may_rebootstrap, &mut self.random)
                {
                    Accepted::RebootstrapRequired => MetadataOutcome::RebootstrapRequired,
                    Accepted::Empty => MetadataOutcome::Empty,
                    Accepted::Updated { previous, raised } => {
                        self.refresh_attempt_since = None;
                        self.publish(&previous, Some(node), true, now);
                        for reason in raised {
                            self.emit(now, ClientEvent::UpdateRequested { reason });
                        }
                        MetadataOutcome::Updated
                    }
                }
            }
        };
        self.emit_request_done(
            node,
            request,
            request_bytes,
            response_bytes,
            sent_at,
            outcome,
            now,
        );
        match outcome {
            MetadataOutcome::Malformed => {
                self.close_connection(node, DisconnectCause::Protocol, now);
            }
            MetadataOutcome::RebootstrapRequired => self.close_and_rebootstrap(now),
            _ => {}
        }
    }

    pub(super) fn on_metadata_lost(
        &mut self,
        node: BrokerId,
        request: &UpdateRequest,
        request_bytes: usize,
        sent_at: Moment,
        cause: DisconnectCause,
        now: Moment,
    ) {
        self.metadata_in_flight = false;
        self.machine.failed_update(now);
        let outcome = match cause {
            DisconnectCause::RequestTimeout => MetadataOutcome::TimedOut,
            _ => MetadataOutcome::Disconnected,
        };
        self.emit_request_done(node, request, request_bytes, 0, sent_at, outcome, now);
    }

    #[allow(
        clippy::too_many_arguments,
        reason = "the parts of one in-flight request and its response"
    )]
    fn emit_request_done(
        &mut self,
        node: BrokerId,
        request: &UpdateRequest,
        request_bytes: usize,
        response_bytes: usize,
        sent_at: Moment,
        outcome: MetadataOutcome,
        now: Moment,
    ) {
        let event = ClientEvent::MetadataRequestDone {
            node,
            reason: request.reason,
            full: request.full,
            topics: request.topics.len(),
            request_bytes,
            response_bytes,
            round_trip: now.since(sent_at),
            outcome,
            update_version: self.machine.update_version(),
        };
        self.emit(now, event);
    }

    /// Publishes the current snapshot and emits an event for each difference from the previous one.
    pub(super) fn publish(
        &mut self,
        previous: &Snapshot,
        node: Option<BrokerId>,
        wake: bool,
        now: Moment,
    ) {
        let snapshot = Arc::clone(self.machine.snapshot());
        let update_version = snapshot.update_version;
        let changes = SnapshotChanges::between(previous, &snapshot);
        self.output
            .publications
            .push(Publication { snapshot, wake });
        for CountChange {
            topic,
            topic_id,
            from,
            to,
        } in changes.partition_counts
        {
            self.emit(
                now,
                ClientEvent::PartitionCountChanged {
                    topic,
                    topic_id,
                    from,
                    to,
                    node,
                    update_version,
                },
            );
        }
        for LeaderChange {
            partition,
            topic_id,
            from,
            to,
            epoch,
        } in changes.leaders
        {
            self.emit(
                now,
                ClientEvent::LeaderChanged {
                    partition,
                    topic_id,
                    from,
                    to,
                    epoch,
                    node,
                    update_version,
                },
            );
        }
    }

    /// Returns to the bootstrap list and clears the snapshot's topics, without waking waiters.
    fn rebootstrap(&mut self, now: Moment) {
        let previous = Arc::clone(self.machine.snapshot());
        self.machine.rebootstrap();
        self.refresh_attempt_since = Some(now);
        self.emit(
            now,
            ClientEvent::UpdateRequested {
                reason: UpdateReason::Rebootstrap,
            },
        );
        self.emit(
            now,
            ClientEvent::Rebootstrapped {
                update_version: self.machine.update_version(),
            },
        );
        self.publish(&previous, None, false, now);
    }

    fn close_and_rebootstrap(&mut self, now: Moment) {
        let nodes: Vec<BrokerId> = self
            .machine
            .snapshot()
            .nodes
            .iter()
            .map(|(node, _)| *node)
            .collect();
        for node in nodes {
            self.close_connection(node, DisconnectCause::Rebootstrap, now);
        }
        self.rebootstrap(now);
    }

    pub(super) fn rebootstrap_at(&self) -> Option<Moment> {
        if self.config.recovery_strategy == RecoveryStrategy::None {
            return None;
        }
        // Java compares with a strict "greater than" in whole milliseconds.
        self.refresh_attempt_since
            .map(|since| since + self.config.rebootstrap_trigger + Duration::from_millis(1))
    }

    pub(super) fn rebootstrap_if_overdue(&mut self, now: Moment) {
        if self.rebootstrap_at().is_some_and(|at| now >= at) {
            self.close_and_rebootstrap(now);
        }
    }
}
