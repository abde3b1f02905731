//! The producer's state machine, without sockets or a clock. Senders append to it and a driver
//! advances it.
//!
//! `turn` corresponds to one pass of Java's `Sender.runOnce` and `NetworkClient.poll`, and the
//! `on_...` functions take network events. Both queue actions and events in [`Output`]. The logic
//! is split into `metadata_flow`, `producer_id_flow`, `produce_flow` and `split` (oversized
//! batches).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::StrBytes;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::core::accumulator::{Accumulator, Append, Appended};
use crate::core::config::ProducerConfig;
use crate::core::connections::{ConnectionId, ConnectionState, Connections, InFlightRequest};
use crate::core::failure::forced_close;
use crate::core::in_flight::InFlightBatches;
use crate::core::memory::MemoryTicket;
use crate::core::metadata::{MetadataMachine, UpdateRequest};
use crate::core::output::{Action, Output};
use crate::core::problems::{ProblemKind, Problems};
use crate::core::producer_id::ProducerIdState;
use crate::event::{ClientEvent, DisconnectCause, Failure, RecordTag, UpdateReason};
use crate::wire::error::ErrorCode;
use crate::wire::frame::correlation_id_of;
use crate::wire::outgoing::OutgoingFrame;
use crate::wire::producer_messages::{
    API_VERSIONS_VERSION_MAX, DecodedApiVersions, decode_api_versions, encode_api_versions,
};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, UpdateVersion};
use chaos_metadata::{Snapshot, TopicView, ViewPool};

/// The APIs that a producer uses after ApiVersions.
const APIS: [ApiKey; 3] = [ApiKey::Produce, ApiKey::Metadata, ApiKey::InitProducerId];

#[derive(Debug)]
pub(super) enum RequestKind {
    ApiVersions {
        version: i16,
    },
    Metadata {
        request: UpdateRequest,
        version: i16,
        request_bytes: usize,
    },
    InitProducerId {
        version: i16,
    },
    Produce {
        version: i16,
        batches: InFlightBatches,
    },
}

/// The state of a producer.
#[derive(Debug)]
pub(crate) struct ProducerCore {
    pub(super) config: ProducerConfig,
    pub(super) client_id: StrBytes,
    pub(super) machine: MetadataMachine,
    pub(super) connections: Connections<RequestKind>,
    pub(super) accumulator: Accumulator,
    pub(super) random: ChaCha8Rng,
    pub(super) output: Output,
    /// Whether a Metadata request is in flight; at most one is.
    pub(super) metadata_in_flight: bool,
    /// The start of the refresh attempt that has not succeeded yet (KIP-1102).
    pub(super) refresh_attempt_since: Option<Moment>,
    /// Invariant: no batch at the head of a queue or in flight expires before this time. `None` if
    /// there are no batches.
    pub(super) expiry_check_at: Option<Moment>,
    pub(super) producer_id: ProducerIdState,
    pub(super) problems: Problems,
    /// Whether a `send` has queued for memory since this was last taken.
    pub(super) has_lacked_memory: bool,
    /// The end and the length in milliseconds of the throttle that ends last.
    last_throttle: (Moment, u32),
    next_correlation_id: i32,
    is_closing: bool,
}

impl ProducerCore {
    /// Creates a producer with no connections and a full metadata update due.
    pub(crate) fn new(
        config: ProducerConfig,
        bootstrap: Vec<HostPort>,
        client_id: &str,
        seed: u64,
    ) -> Self {
        Self {
            client_id: StrBytes::from_string(client_id.to_owned()),
            machine: MetadataMachine::new(&config, bootstrap),
            connections: Connections::new(&config),
            accumulator: Accumulator::new(&config),
            random: ChaCha8Rng::seed_from_u64(seed),
            output: Output::default(),
            metadata_in_flight: false,
            refresh_attempt_since: None,
            expiry_check_at: None,
            producer_id: ProducerIdState::new(config.idempotence),
            problems: Problems::default(),
            has_lacked_memory: false,
            last_throttle: (Moment(0), 0),
            next_correlation_id: 0,
            is_closing: false,
            config,
        }
    }

    /// Shares equal metadata with the pool's other clients from the next update on.
    pub(crate) fn share_views(&mut self, views: ViewPool) {
        self.machine.views = views;
    }

    /// The settings in force.
    #[inline]
    pub(crate) fn config(&self) -> &ProducerConfig {
        &self.config
    }

    /// The client's current metadata.
    pub(crate) fn snapshot(&self) -> &std::sync::Arc<Snapshot> {
        self.machine.snapshot()
    }

    /// Takes the accumulated actions and events.
    pub(crate) fn take_output(&mut self) -> Output {
        std::mem::take(&mut self.output)
    }

    /// Appends a record to a topic that the caller found in a snapshot.
    #[inline(always)]
    pub(crate) fn append(
        &mut self,
        record: &Append<'_>,
        view: &TopicView,
        granted_bytes: Option<usize>,
        now: Moment,
    ) -> Appended {
        self.use_topic(record.topic, now);
        let appended = self
            .accumulator
            .append(record, view, granted_bytes, now, &mut self.random);
        if self.expiry_check_at.is_none() {
            self.expiry_check_at = Some(now + self.config.delivery_timeout);
        }
        appended
    }

    /// Notes the use of a topic, and requests metadata if it is new.
    #[inline]
    pub(crate) fn use_topic(&mut self, topic: &TopicName, now: Moment) {
        if self.machine.add_topic(topic, now) {
            self.emit(
                now,
                ClientEvent::UpdateRequested {
                    reason: UpdateReason::NewTopic,
                },
            );
        }
    }

    /// Requests an update because a `send` lacks metadata for the topic or a partition. Returns the
    /// version that the update will exceed.
    pub(crate) fn request_topic(&mut self, topic: &TopicName, now: Moment) -> UpdateVersion {
        self.use_topic(topic, now);
        self.machine.request_update_for_topic(topic)
    }

    /// The error from a Metadata response that a `send` to this topic must fail with. Clears all
    /// such errors.
    pub(crate) fn take_topic_error(&mut self, topic: &TopicName) -> Option<ErrorCode> {
        self.machine.take_recoverable_error(topic)
    }

    /// Whether the last Metadata response reported the topic's name as invalid.
    pub(crate) fn is_invalid_topic(&self, topic: &TopicName) -> bool {
        self.machine.is_invalid(topic)
    }

    /// The topic's error in the last Metadata response.
    pub(crate) fn topic_error(&self, topic: &TopicName) -> Option<ErrorCode> {
        self.machine.error_of(topic)
    }

    /// Queues for memory.
    pub(crate) fn queue_for_memory(&mut self, bytes: usize) -> MemoryTicket {
        self.has_lacked_memory = true;
        self.accumulator.memory.queue(bytes)
    }

    /// The memory that a ticket was granted, if it was.
    pub(crate) fn redeem_memory(&mut self, ticket: MemoryTicket) -> Option<usize> {
        self.accumulator.memory.redeem(ticket)
    }

    /// Leaves the queue for memory.
    pub(crate) fn abandon_memory(&mut self, ticket: MemoryTicket) {
        self.accumulator.memory.abandon(ticket);
    }

    /// Total and free `buffer.memory`.
    pub(crate) fn memory_bytes(&self) -> (usize, usize) {
        (
            self.accumulator.memory.total_bytes(),
            self.accumulator.memory.free_bytes(),
        )
    }

    /// Starts closing: no more records arrive, and queued ones are sent without lingering.
    pub(crate) fn begin_close(&mut self) {
        self.is_closing = true;
    }

    /// Whether `begin_close` was called.
    #[inline]
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// The time of the last accepted full Metadata response.
    pub(crate) fn last_successful_refresh(&self) -> Option<Moment> {
        self.machine.last_successful_refresh()
    }

    /// Performs all work that is due. Returns the latest time for the next call; any event requires
    /// an earlier one.
    pub(crate) fn turn(&mut self, now: Moment) -> Option<Moment> {
        // Same order as in Java: an overdue batch fails as expired instead of being retried after a
        // request timeout.
        self.expire_batches(now);
        self.close_overdue(now);
        loop {
            let producer_id_wait = self.poll_producer_id(now);
            let (sent, ready_wait) = self.send_ready(now);
            let metadata_wait = self.maybe_update(now);
            if !sent {
                return self.next_turn_at(now, [producer_id_wait, ready_wait, metadata_wait]);
            }
        }
    }

    fn next_turn_at(&self, now: Moment, waits: [Option<Duration>; 3]) -> Option<Moment> {
        let by_waits = waits.into_iter().flatten().min().map(|wait| now + wait);
        let by_connections = self
            .connections
            .next_deadline(self.config.request_timeout, self.config.idle_max);
        [
            by_waits,
            by_connections,
            self.expiry_check_at,
            self.rebootstrap_at(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn close_overdue(&mut self, now: Moment) {
        let (setup, requests) = self.connections.overdue(now, self.config.request_timeout);
        for node in setup {
            self.close_connection(node, DisconnectCause::SetupTimeout, now);
        }
        for node in requests {
            self.close_connection(node, DisconnectCause::RequestTimeout, now);
        }
        while let Some(node) = self.connections.idle(now, self.config.idle_max) {
            self.close_connection(node, DisconnectCause::Idle, now);
        }
        self.rebootstrap_if_overdue(now);
    }

    pub(super) fn begin_connect(&mut self, node: BrokerId, now: Moment) {
        let Some(address) = self.machine.snapshot().address_of(node).cloned() else {
            return;
        };
        let attempt = self
            .connections
            .begin(node, &address, now, &mut self.random);
        self.emit(now, ClientEvent::Connecting { node });
        self.output.actions.push(Action::Connect(attempt));
    }

    /// Handles an established connection.
    pub(crate) fn on_connected(&mut self, node: BrokerId, id: ConnectionId, now: Moment) {
        let Some(connection) = self.connections.current_mut(node, id) else {
            return;
        };
        let took = now.since(connection.last_attempt);
        self.connections.established(node, now, &mut self.random);
        self.emit(now, ClientEvent::Connected { node, took });
        self.send_api_versions(node, API_VERSIONS_VERSION_MAX, now);
    }

    fn send_api_versions(&mut self, node: BrokerId, version: i16, now: Moment) {
        let correlation_id = self.correlation_id();
        match encode_api_versions(correlation_id, &self.client_id, version) {
            Ok(frame) => self.send_request(
                node,
                correlation_id,
                frame.into(),
                RequestKind::ApiVersions { version },
                now,
            ),
            Err(_) => self.close_connection(node, DisconnectCause::Protocol, now),
        }
    }

    pub(super) fn correlation_id(&mut self) -> i32 {
        let id = self.next_correlation_id;
        self.next_correlation_id = self.next_correlation_id.wrapping_add(1) & i32::MAX;
        id
    }

    pub(super) fn send_request(
        &mut self,
        node: BrokerId,
        correlation_id: i32,
        frame: OutgoingFrame,
        kind: RequestKind,
        now: Moment,
    ) {
        let Some(connection) = self.connections.get_mut(node) else {
            return;
        };
        connection.unwritten += 1;
        connection.last_active = now;
        connection.in_flight.reserve_exact(1);
        connection.in_flight.push_back(InFlightRequest {
            correlation_id,
            sent_at: now,
            throttled: Duration::ZERO,
            kind,
        });
        self.output.actions.push(Action::Write {
            connection: connection.id,
            frame,
        });
    }

    /// Handles a failed connection attempt.
    pub(crate) fn on_connect_failed(&mut self, node: BrokerId, id: ConnectionId, now: Moment) {
        if self.connections.current_mut(node, id).is_some() {
            self.drop_connection(node, DisconnectCause::Refused, now);
        }
    }

    /// Handles a TLS or SASL failure. As in Java, senders waiting for metadata fail immediately,
    /// while records that are already appended wait for the next attempt after the backoff.
    pub(crate) fn on_refused(
        &mut self,
        node: BrokerId,
        id: ConnectionId,
        failure: Failure,
        now: Moment,
    ) {
        if self.connections.current_mut(node, id).is_some() {
            self.output.refusal = Some(failure);
            self.close_connection(node, DisconnectCause::Authentication, now);
        }
    }

    /// Handles a connection that the broker closed or the network broke.
    pub(crate) fn on_disconnected(&mut self, node: BrokerId, id: ConnectionId, now: Moment) {
        if self.connections.current_mut(node, id).is_some() {
            self.drop_connection(node, DisconnectCause::Lost, now);
        }
    }

    /// Handles a frame that was completely written to the socket.
    pub(crate) fn on_written(&mut self, node: BrokerId, id: ConnectionId, now: Moment) {
        let Some(connection) = self.connections.current_mut(node, id) else {
            return;
        };
        connection.unwritten = connection.unwritten.saturating_sub(1);
        connection.last_active = now;
        self.complete_without_acks(node, now);
    }

    /// Handles received bytes that are not a valid frame.
    pub(crate) fn on_malformed(&mut self, node: BrokerId, id: ConnectionId, now: Moment) {
        if self.connections.current_mut(node, id).is_some() {
            self.close_connection(node, DisconnectCause::Protocol, now);
        }
    }

    /// Handles a response frame, given without its length prefix.
    pub(crate) fn on_frame(&mut self, node: BrokerId, id: ConnectionId, frame: Bytes, now: Moment) {
        let Some(connection) = self.connections.current_mut(node, id) else {
            return;
        };
        connection.last_active = now;
        let expected = connection
            .in_flight
            .front()
            .map(|request| request.correlation_id);
        if expected.is_none() || correlation_id_of(&frame) != expected {
            return self.close_connection(node, DisconnectCause::Protocol, now);
        }
        let Some(request) = connection.in_flight.pop_front() else {
            return;
        };
        match request.kind {
            RequestKind::ApiVersions { version } => {
                self.on_api_versions(node, frame, version, request.sent_at, now);
            }
            RequestKind::Metadata {
                request: update,
                version,
                request_bytes,
            } => {
                self.on_metadata(
                    node,
                    &update,
                    version,
                    request_bytes,
                    request.sent_at,
                    frame,
                    now,
                );
            }
            RequestKind::InitProducerId { version } => {
                self.on_producer_id(node, version, request.sent_at, frame, now);
            }
            RequestKind::Produce { version, batches } => {
                self.on_produce(node, version, batches, request.sent_at, frame, now);
            }
        }
    }

    fn on_api_versions(
        &mut self,
        node: BrokerId,
        frame: Bytes,
        version: i16,
        sent_at: Moment,
        now: Moment,
    ) {
        match decode_api_versions(frame, version) {
            Ok(DecodedApiVersions::Versions {
                versions,
                throttle_ms,
            }) => {
                self.throttle(node, ApiKey::ApiVersions, throttle_ms, now);
                self.connections.ready(node, versions.only(&APIS), now);
                self.emit(
                    now,
                    ClientEvent::Ready {
                        node,
                        took: now.since(sent_at),
                    },
                );
            }
            Ok(DecodedApiVersions::AskAgain(lower)) => self.send_api_versions(node, lower, now),
            Ok(DecodedApiVersions::Refused(_)) | Err(_) => {
                self.close_connection(node, DisconnectCause::Protocol, now);
            }
        }
    }

    pub(super) fn throttle(&mut self, node: BrokerId, api: ApiKey, throttle_ms: u32, now: Moment) {
        if throttle_ms > 0 {
            let length = Duration::from_millis(u64::from(throttle_ms));
            self.connections.throttle(node, length, now);
            self.problems
                .add(ProblemKind::Throttled(api), node, length, String::new);
            self.last_throttle = self.last_throttle.max((now + length, throttle_ms));
        }
    }

    pub(crate) fn throttle_ms_since(&self, since: Moment) -> u32 {
        let (until, throttle_ms) = self.last_throttle;
        if until > since { throttle_ms } else { 0 }
    }

    pub(super) fn close_connection(&mut self, node: BrokerId, cause: DisconnectCause, now: Moment) {
        let Some(connection) = self
            .connections
            .get(node)
            .filter(|connection| connection.state != ConnectionState::Disconnected)
        else {
            return;
        };
        self.output.actions.push(Action::Close {
            connection: connection.id,
        });
        self.note_close(node, cause);
        self.drop_connection(node, cause, now);
    }

    /// The order matches Java: fail a Metadata request in flight, count a due update as a failed
    /// attempt, request a new update, then fail the batches.
    fn drop_connection(&mut self, node: BrokerId, cause: DisconnectCause, now: Moment) {
        let in_flight = self.connections.disconnected(node, now, &mut self.random);
        let metadata_in_flight = in_flight
            .iter()
            .any(|request| matches!(request.kind, RequestKind::Metadata { .. }));
        self.emit(
            now,
            ClientEvent::Disconnected {
                node,
                cause,
                in_flight: in_flight.len(),
                metadata_in_flight,
            },
        );
        let produces = self.fail_other_requests(node, in_flight, cause, now);
        if self.is_update_due(now) {
            self.machine.failed_update(now);
        }
        self.request_update(UpdateReason::Disconnect, now);
        for batches in produces {
            self.fail_batches(node, batches, cause, now);
        }
    }

    fn fail_other_requests(
        &mut self,
        node: BrokerId,
        in_flight: VecDeque<InFlightRequest<RequestKind>>,
        cause: DisconnectCause,
        now: Moment,
    ) -> Vec<InFlightBatches> {
        let mut produces = Vec::new();
        for request in in_flight {
            match request.kind {
                RequestKind::ApiVersions { .. } => {}
                RequestKind::Metadata {
                    request: update,
                    request_bytes,
                    ..
                } => {
                    self.on_metadata_lost(
                        node,
                        &update,
                        request_bytes,
                        request.sent_at,
                        cause,
                        now,
                    );
                }
                RequestKind::InitProducerId { .. } => self.on_producer_id_lost(now),
                RequestKind::Produce { batches, .. } => produces.push(batches),
            }
        }
        produces
    }

    pub(super) fn request_update(&mut self, reason: UpdateReason, now: Moment) {
        self.machine.request_update(reason);
        self.emit(now, ClientEvent::UpdateRequested { reason });
    }

    pub(super) fn emit(&mut self, at: Moment, event: ClientEvent) {
        self.output.events.push((at, event));
    }

    /// Closes all connections and fails all remaining records. Afterwards only the output may be
    /// taken.
    pub(crate) fn shut_down(&mut self, now: Moment) {
        self.is_closing = true;
        self.fail_all(&forced_close(), now);
        let nodes: Vec<BrokerId> = self.connections.iter().map(|(node, _)| node).collect();
        for node in nodes {
            self.close_connection(node, DisconnectCause::Closing, now);
        }
        self.emit(now, ClientEvent::Closed);
    }

    /// For each partition with queued or in-flight records: the mark of the oldest, and their
    /// number.
    pub(crate) fn unserved(&self) -> Vec<(TopicName, PartitionIndex, u64, usize)> {
        let mut unserved: BTreeMap<(TopicName, PartitionIndex), (RecordTag, usize)> =
            BTreeMap::new();
        for batch in self.accumulator.batches().chain(self.batches_in_flight()) {
            let Some(oldest) = batch.tags.iter().min_by_key(|tag| tag.sent_at).copied() else {
                continue;
            };
            let entry = unserved
                .entry((batch.topic.clone(), batch.partition))
                .or_insert((oldest, 0));
            if oldest.sent_at < entry.0.sent_at {
                entry.0 = oldest;
            }
            entry.1 += batch.tags.len();
        }
        unserved
            .into_iter()
            .map(|((topic, partition), (tag, records))| (topic, partition, tag.mark, records))
            .collect()
    }
}
