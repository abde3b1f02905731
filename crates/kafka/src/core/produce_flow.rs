//! Sends batches to their leaders, and completes, retries or expires them.
//!
//! Java's counterpart: `Sender`. `accumulator` decides which batches are ready, and `numbering`
//! updates sequence numbers.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, ProduceRequest};

use crate::core::batch::Batch;
use crate::core::client::{ProducerCore, RequestKind};
use crate::core::config::Acks;
use crate::core::connections::Connections;
use crate::core::failure::{batch_error, expired};
use crate::core::in_flight::{Abandoned, InFlightBatch, InFlightBatches};
use crate::core::leader_hints::LeaderHints;
use crate::core::output::Delivery;
use crate::event::{ClientEvent, DisconnectCause, Failure, Outcome, UpdateReason};
use crate::wire::error::ErrorCode;
use crate::wire::produce_request::{ProduceBatch, encode_produce};
use crate::wire::producer_messages::decode_produce;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, TopicPartition};

/// Delay before rechecking a batch whose backoff had elapsed with one draw of the jitter but not
/// with the next.
const REDRAW_WAIT: Duration = Duration::from_millis(1);

/// The result for one batch, from a response or a disconnect.
#[derive(Debug)]
struct BatchResult {
    error: Option<ErrorCode>,
    message: Option<String>,
    base_offset: i64,
    log_start_offset: Option<i64>,
}

impl BatchResult {
    fn error(code: ErrorCode, message: String) -> Self {
        Self {
            error: Some(code),
            message: Some(message),
            base_offset: -1,
            log_start_offset: None,
        }
    }
}

/// Before this version, brokers throttled by delaying the response (KIP-219).
const FIRST_PRODUCE_VERSION_THAT_THROTTLES: i16 = 6;

impl ProducerCore {
    /// Sends ready batches to every node that can take them, and starts connecting to the others.
    /// Returns whether anything was sent, and the time until the next check (`None`: wait for an
    /// event).
    pub(super) fn send_ready(&mut self, now: Moment) -> (bool, Option<Duration>) {
        if !self.producer_id.lets_produce() {
            return (false, None);
        }
        let snapshot = std::sync::Arc::clone(self.machine.snapshot());
        let ready = self
            .accumulator
            .ready(&snapshot, now, self.is_closing(), &mut self.random);
        for topic in &ready.unknown_leaders {
            self.use_topic(topic, now);
            self.request_update(UpdateReason::NoLeader, now);
        }
        let mut sent = false;
        let mut wait = ready.next_check;
        for (node, slots) in &ready.nodes {
            let can_send = self.connections.can_send(*node, now) && !self.is_update_due(now);
            self.accumulator.note_node(*node, can_send, now);
            if can_send {
                let mute = self.config.in_flight_max == 1;
                let producer = self.producer_id.current();
                let bytes_max = self.config.request_bytes_max;
                let drained = self.accumulator.drain(
                    *node,
                    slots,
                    bytes_max,
                    mute,
                    producer,
                    now,
                    &mut self.random,
                );
                if !drained.batches.is_empty() {
                    sent = true;
                    self.send_batches(*node, drained.batches, now);
                } else if !drained.is_blocked {
                    // `drain` draws new jitter for the retry backoff and may find that it has not
                    // elapsed, so check again soon.
                    wait = Some(wait.map_or(REDRAW_WAIT, |wait| wait.min(REDRAW_WAIT)));
                }
                continue;
            }
            if self.connections.can_connect(*node, now) {
                self.begin_connect(*node, now);
            }
            if let Some(delay) = self
                .connections
                .poll_delay(*node, now)
                .filter(|delay| !delay.is_zero())
            {
                wait = Some(wait.map_or(delay, |wait| wait.min(delay)));
            }
        }
        (sent, wait)
    }

    fn send_batches(&mut self, node: BrokerId, mut batches: Vec<Batch>, now: Moment) {
        batches.sort_by(|first, other| first.topic.cmp(&other.topic));
        let Some(version) = self.connections.version_for::<ProduceRequest>(node) else {
            return self.fail_unencodable(batches, None, now);
        };
        let correlation_id = self.correlation_id();
        let topic_ids: Vec<_> = batches
            .iter()
            .map(|batch| self.machine.topic_id(&batch.topic))
            .collect();
        let contents: Vec<Bytes> = batches.iter().map(Batch::content).collect();
        let parts: Vec<ProduceBatch<'_>> = batches
            .iter()
            .zip(&topic_ids)
            .zip(&contents)
            .map(|((batch, topic_id), records)| ProduceBatch {
                topic: &batch.topic,
                topic_id: *topic_id,
                partition: batch.partition,
                records,
            })
            .collect();
        let timeout_ms = i32::try_from(self.config.request_timeout.as_millis()).unwrap_or(i32::MAX);
        let frame = match encode_produce(
            correlation_id,
            &self.client_id,
            version,
            self.config.acks.on_the_wire(),
            timeout_ms,
            &parts,
        ) {
            Ok(frame) => frame,
            Err(error) => return self.fail_unencodable(batches, Some(&error.to_string()), now),
        };
        let records = batches.iter().map(|batch| batch.tags.len()).sum();
        self.emit(
            now,
            ClientEvent::ProduceSent {
                node,
                batches: batches.len(),
                records,
                request_bytes: frame.bytes(),
            },
        );
        for batch in &mut batches {
            batch.sends += 1;
            let from = self.accumulator.queue_of(batch).1.route.replace(node);
            if from != Some(node) {
                let partition = TopicPartition {
                    topic: batch.topic.clone(),
                    partition: batch.partition,
                };
                self.output.events.push((
                    now,
                    ClientEvent::RouteChanged {
                        partition,
                        from,
                        to: node,
                    },
                ));
            }
        }
        let batches = InFlightBatches::new(topic_ids.into_iter().zip(batches));
        self.send_request(
            node,
            correlation_id,
            frame,
            RequestKind::Produce { version, batches },
            now,
        );
    }

    fn fail_unencodable(&mut self, batches: Vec<Batch>, message: Option<&str>, now: Moment) {
        for batch in batches {
            self.accumulator.unmute(&batch.topic, batch.partition);
            self.fail_permanently(
                batch,
                ErrorCode::UNSUPPORTED_VERSION,
                message.map(str::to_owned),
                now,
            );
        }
    }

    pub(super) fn on_produce(
        &mut self,
        node: BrokerId,
        version: i16,
        mut batches: InFlightBatches,
        sent_at: Moment,
        frame: Bytes,
        now: Moment,
    ) {
        let Ok(response) = decode_produce(frame, version) else {
            self.close_connection(node, DisconnectCause::Protocol, now);
            return self.fail_batches(node, batches, DisconnectCause::Protocol, now);
        };
        self.emit(
            now,
            ClientEvent::ProduceDone {
                node,
                round_trip: now.since(sent_at),
            },
        );
        if version >= FIRST_PRODUCE_VERSION_THAT_THROTTLES {
            self.throttle(node, ApiKey::Produce, response.throttle_ms, now);
        }
        let mut hints = LeaderHints::new(response.endpoints);
        for partition in response.partitions {
            if let Some(code) = partition.error {
                self.problems
                    .error(ApiKey::Produce, node, code, partition.message.as_deref());
            }
            if let Some(sent) = batches.take(&partition) {
                hints.collect(sent.topic_partition(), partition.error, partition.leader);
                let error = partition.error;
                let message = partition.message;
                let base_offset = partition.base_offset;
                let result = BatchResult {
                    error,
                    message,
                    base_offset,
                    log_start_offset: partition.log_start_offset,
                };
                self.complete(node, sent, result, now);
            }
        }
        for sent in batches.into_remaining() {
            self.complete(
                node,
                sent,
                BatchResult::error(
                    ErrorCode::UNKNOWN_SERVER_ERROR,
                    "The Produce response omits this partition".to_owned(),
                ),
                now,
            );
        }
        self.apply_leader_hints(node, &hints, now);
    }

    /// With `acks=0` a request is done when it is written.
    pub(super) fn complete_without_acks(&mut self, node: BrokerId, now: Moment) {
        if self.config.acks != Acks::None {
            return;
        }
        let Some(connection) = self.connections.get_mut(node) else {
            return;
        };
        if !matches!(
            connection.in_flight.back(),
            Some(request) if matches!(request.kind, RequestKind::Produce { .. })
        ) {
            return;
        }
        let Some(RequestKind::Produce { batches, .. }) =
            connection.in_flight.pop_back().map(|request| request.kind)
        else {
            return;
        };
        for sent in batches.into_remaining() {
            self.complete(
                node,
                sent,
                BatchResult {
                    error: None,
                    message: None,
                    base_offset: -1,
                    log_start_offset: None,
                },
                now,
            );
        }
    }

    pub(super) fn fail_batches(
        &mut self,
        node: BrokerId,
        batches: InFlightBatches,
        cause: DisconnectCause,
        now: Moment,
    ) {
        let (code, text) = match cause {
            DisconnectCause::RequestTimeout => (
                ErrorCode::REQUEST_TIMED_OUT,
                format!("Disconnected from node {node} due to timeout"),
            ),
            _ => (
                ErrorCode::NETWORK_EXCEPTION,
                format!("Disconnected from node {node}"),
            ),
        };
        for sent in batches.into_remaining() {
            self.complete(node, sent, BatchResult::error(code, text.clone()), now);
        }
    }

    fn complete(&mut self, node: BrokerId, sent: InFlightBatch, result: BatchResult, now: Moment) {
        let (topic, partition) = sent.topic_partition();
        self.accumulator.unmute(topic, partition);
        let batch = match sent {
            InFlightBatch::Waiting(batch) => *batch,
            InFlightBatch::Abandoned(abandoned) => {
                return self.complete_late(&abandoned, result.error, now);
            }
        };
        let base_offset = match result.error {
            None => result.base_offset,
            // An earlier attempt wrote this batch, at an offset that the broker no longer
            // remembers.
            Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) => -1,
            Some(code) => return self.complete_with_error(node, batch, code, result, now),
        };
        self.accumulator.sequence_acked(&batch);
        self.finish(batch, Outcome::Ok { base_offset }, now);
    }

    /// Handles the result of an abandoned batch. Its records already have their outcome, but
    /// sequences and metadata are still updated.
    fn complete_late(&mut self, abandoned: &Abandoned, error: Option<ErrorCode>, now: Moment) {
        match error {
            None | Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) => {
                self.accumulator.sequence_acked_late(abandoned);
            }
            Some(code) if code.invalidates_metadata() => {
                self.request_update(UpdateReason::ProduceError(code), now);
            }
            Some(_) => {}
        }
    }

    fn complete_with_error(
        &mut self,
        node: BrokerId,
        mut batch: Batch,
        code: ErrorCode,
        result: BatchResult,
        now: Moment,
    ) {
        let is_appended_first = self.config.acks == Acks::All;
        batch.may_be_written |= is_ambiguous(code)
            || (is_appended_first && (result.base_offset >= 0 || is_ambiguous_after_append(code)));
        if code == ErrorCode::MESSAGE_TOO_LARGE
            && batch.tags.len() > 1
            && self.split_and_reenqueue(&batch)
        {
            return self.emit_error(node, &batch, code, true, now);
        }
        let retried = batch.attempts < self.config.retries
            && !batch.is_expired(now, self.config.delivery_timeout)
            && (code.is_retriable()
                || self
                    .accumulator
                    .is_repaired_by_sequence(&batch, code, result.log_start_offset));
        self.emit_error(node, &batch, code, retried, now);
        if retried {
            self.accumulator.reenqueue(batch, now);
        } else {
            self.fail_permanently(batch, code, result.message, now);
        }
        if code.invalidates_metadata() {
            self.request_update(UpdateReason::ProduceError(code), now);
        }
    }

    fn emit_error(
        &mut self,
        node: BrokerId,
        batch: &Batch,
        code: ErrorCode,
        retried: bool,
        now: Moment,
    ) {
        let partition = TopicPartition {
            topic: batch.topic.clone(),
            partition: batch.partition,
        };
        self.emit(
            now,
            ClientEvent::BatchError {
                partition,
                node,
                code,
                retried,
                records: batch.tags.len(),
            },
        );
    }

    /// Fails a batch permanently. That leaves a gap in the sequence, unless its retries or its time
    /// ran out; then the outcomes of later batches decide.
    fn fail_permanently(
        &mut self,
        batch: Batch,
        code: ErrorCode,
        message: Option<String>,
        now: Moment,
    ) {
        let failure = batch_error(&batch.topic, code, message);
        if self.config.idempotence && is_fatal_if_idempotent(code) {
            self.producer_id.refuse(failure.clone());
        }
        if code.is_retriable() && batch.is_expired(now, self.config.delivery_timeout) {
            self.accumulator.sequence_expired(&batch);
        } else {
            let sequence_is_lost = [
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
                ErrorCode::UNKNOWN_PRODUCER_ID,
            ]
            .contains(&code);
            self.accumulator.sequence_failed(
                &batch,
                sequence_is_lost || batch.attempts < self.config.retries,
            );
        }
        self.fail(batch, &failure, now);
    }

    fn fail(&mut self, batch: Batch, failure: &Failure, now: Moment) {
        let failure = failure.clone();
        let outcome = if batch.may_be_written {
            Outcome::Indeterminate(failure)
        } else {
            Outcome::Failed(failure)
        };
        self.finish(batch, outcome, now);
    }

    fn finish(&mut self, batch: Batch, outcome: Outcome, now: Moment) {
        self.output.memory_granted |= self.accumulator.memory.give_back(batch.reserved_bytes);
        self.output.deliveries.push(Delivery::new(
            now,
            batch.topic,
            batch.partition,
            batch.tags,
            outcome,
            batch.sends,
        ));
    }

    pub(super) fn expire_batches(&mut self, now: Moment) {
        if self.expiry_check_at.is_none_or(|at| now < at) {
            return;
        }
        let timeout = self.config.delivery_timeout;
        let mut overdue = self.accumulator.take_expired(now, timeout);
        for batch in &overdue {
            self.accumulator.sequence_expired(batch);
        }
        let accumulator = &mut self.accumulator;
        for batches in produces_in_flight(&mut self.connections) {
            overdue.extend(batches.abandon(
                |batch| batch.is_expired(now, timeout),
                |batch| accumulator.sequence_expired(batch),
            ));
        }
        // Partitions stay muted until their requests in flight complete.
        for batch in overdue {
            let failure = expired(&batch, now);
            self.fail(batch, &failure, now);
        }
        // As in Java, only the head of a queue expires; later batches are checked when they reach
        // the head.
        let oldest = self
            .accumulator
            .heads()
            .chain(self.batches_in_flight())
            .map(|batch| batch.created_at)
            .min();
        self.expiry_check_at = oldest.map(|created_at| created_at + timeout);
    }

    pub(super) fn batches_in_flight(&self) -> impl Iterator<Item = &Batch> {
        self.connections
            .iter()
            .flat_map(|(_, connection)| &connection.in_flight)
            .filter_map(|request| match &request.kind {
                RequestKind::Produce { batches, .. } => Some(batches),
                _ => None,
            })
            .flat_map(InFlightBatches::waiting)
    }

    /// Whether no record waits for its outcome.
    pub(crate) fn is_drained(&self) -> bool {
        self.accumulator
            .batches()
            .chain(self.batches_in_flight())
            .next()
            .is_none()
    }

    pub(super) fn fail_all(&mut self, failure: &Failure, now: Moment) {
        self.accumulator.forget_sequences();
        let mut remaining = self.accumulator.take_all();
        for batches in produces_in_flight(&mut self.connections) {
            remaining.extend(batches.abandon(|_| true, |_| None));
        }
        for batch in remaining {
            self.fail(batch, failure, now);
        }
        self.expiry_check_at = None;
    }
}

fn produces_in_flight(
    connections: &mut Connections<RequestKind>,
) -> impl Iterator<Item = &mut InFlightBatches> {
    connections
        .in_flight_mut()
        .filter_map(|request| match &mut request.kind {
            RequestKind::Produce { batches, .. } => Some(batches),
            _ => None,
        })
}

/// Whether this code is fatal for an idempotent producer, as in Java.
fn is_fatal_if_idempotent(code: ErrorCode) -> bool {
    [
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode::UNSUPPORTED_VERSION,
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        ErrorCode::PRODUCER_FENCED,
    ]
    .contains(&code)
}

/// Whether a batch that failed with this code may still be in the log, for any `acks`.
fn is_ambiguous(code: ErrorCode) -> bool {
    [
        ErrorCode::REQUEST_TIMED_OUT,
        ErrorCode::NETWORK_EXCEPTION,
        ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode::UNKNOWN_SERVER_ERROR,
        // The disk can fail during the flush that follows the append.
        ErrorCode::KAFKA_STORAGE_ERROR,
    ]
    .contains(&code)
}

/// Whether a broker can return this code for a batch that it has appended. With `acks=all` it
/// appends and then waits for the replicas (`DelayedProduce`), and returns these codes if it loses
/// the leadership or the replica meanwhile. Apache Kafka's base offset distinguishes the two cases,
/// but that is not reliable enough to declare a record lost.
fn is_ambiguous_after_append(code: ErrorCode) -> bool {
    [
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ]
    .contains(&code)
}
