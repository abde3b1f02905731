//! Client-wide recorder state: the stages before the first ack, Metadata requests and blocked time.
//! Converts client callbacks to events.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use crate::evidence::responded;
use crate::recorder::GroupRecorder;
use crate::recorder::errors::{BatchErrorKey, batch_error};
use crate::recorder::metrics::{REASONS, Series, by_reason, reason_index};
use crate::recorder::third_party::ThirdPartyRequest;
use chaos_common::clock::{Moment, micros};
use chaos_common::ids::{BrokerId, ProducerIndex, UpdateVersion};
use chaos_kafka::event::{BlockedOn, ClientEvent, DisconnectCause, MetadataOutcome, UpdateReason};
use chaos_recording::event::{Event, Totals};

#[derive(Debug, Default)]
pub(crate) struct Lifecycle {
    created_at: Moment,
    connected: Option<Moment>,
    ready: Option<Moment>,
    metadata: Option<Moment>,
    producer_id: Option<Moment>,
    acknowledged: bool,
    pub(super) metadata_requests: [u64; REASONS.len()],
    request: Option<Request>,
    /// The in-flight request of a client that reports only what [`ThirdPartyRequest`] holds.
    pub(super) third_party_request: Option<ThirdPartyRequest>,
    last_reason: Option<UpdateReason>,
    pub(super) update_version: UpdateVersion,
    blocked_metadata: Duration,
    blocked_memory: Duration,
    /// Start times of connections that are not ready yet.
    connecting: BTreeMap<BrokerId, Moment>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    sent_at: Moment,
    node: BrokerId,
    reason: UpdateReason,
    full: bool,
    topics: usize,
    request_bytes: usize,
}

impl Lifecycle {
    pub(crate) fn new(created_at: Moment) -> Self {
        Self {
            created_at,
            ..Self::default()
        }
    }

    /// The event for the first acknowledgement; `None` afterwards.
    pub(crate) fn first_ack(
        &mut self,
        at: Moment,
        group: &GroupRecorder,
        producer: ProducerIndex,
    ) -> Option<Event> {
        if std::mem::replace(&mut self.acknowledged, true) {
            return None;
        }
        let since_created = |moment: Moment| micros(moment.since(self.created_at));
        Some(Event::FirstAck {
            group: group.name.clone(),
            producer,
            connected_us: self.connected.map(since_created),
            ready_us: self.ready.map(since_created),
            metadata_us: self.metadata.map(since_created),
            producer_id_us: self.producer_id.map(since_created),
            ack_us: since_created(at),
        })
    }

    /// Processes a client callback, and returns the event to emit, if any.
    pub(crate) fn event(
        &mut self,
        at: Moment,
        event: &ClientEvent,
        recorder: &GroupRecorder,
        producer: ProducerIndex,
    ) -> Option<Event> {
        let group = || recorder.name.clone();
        match event {
            ClientEvent::Connected { .. } => {
                self.connected.get_or_insert(at);
                None
            }
            ClientEvent::Connecting { node, .. } => {
                self.connecting.insert(*node, at);
                None
            }
            ClientEvent::Ready { node, took } => {
                responded(
                    &mut recorder.shards.local().observed,
                    ApiKey::ApiVersions,
                    *node,
                    *took,
                );
                self.connecting.remove(node);
                self.ready.get_or_insert(at);
                None
            }
            ClientEvent::ProducerIdResponse {
                node,
                given,
                round_trip,
            } => {
                responded(
                    &mut recorder.shards.local().observed,
                    ApiKey::InitProducerId,
                    *node,
                    *round_trip,
                );
                if given.is_ok() {
                    self.producer_id.get_or_insert(at);
                }
                None
            }
            &ClientEvent::MetadataRequestSent {
                node,
                reason,
                full,
                topics,
                request_bytes,
            } => {
                self.request = Some(Request {
                    sent_at: at,
                    node,
                    reason,
                    full,
                    topics,
                    request_bytes,
                });
                let (index, _) = reason_index(reason);
                self.metadata_requests[index] += 1;
                let mut metrics = recorder.shards.local();
                metrics.metadata_requests[index] += 1;
                metrics.metadata_request_bytes += request_bytes as u64;
                None
            }
            ClientEvent::MetadataRequestDone { .. } => self.request_done(event, recorder, producer),
            ClientEvent::PartitionCountChanged {
                topic,
                topic_id,
                from,
                to,
                node,
                update_version,
            } => {
                if *to > 0 {
                    self.metadata.get_or_insert(at);
                }
                let reason = self
                    .request
                    .map(|request| request.reason)
                    .or(self.last_reason);
                let reason = node
                    .and(reason)
                    .map(|reason| REASONS[reason_index(reason).0].to_owned());
                let topic = topic.clone();
                let update_version = *update_version;
                Some(Event::PartitionCount {
                    group: group(),
                    producer,
                    topic,
                    topic_id: *topic_id,
                    from: *from,
                    to: *to,
                    node: *node,
                    reason,
                    update_version: Some(update_version),
                })
            }
            ClientEvent::LeaderChanged {
                partition,
                topic_id,
                from,
                to,
                epoch,
                node,
                update_version,
            } => Some(Event::LeaderSeen {
                group: group(),
                producer,
                topic: partition.topic.clone(),
                partition: partition.partition,
                topic_id: *topic_id,
                from: *from,
                to: *to,
                epoch: *epoch,
                node: *node,
                update_version: *update_version,
            }),
            ClientEvent::RouteChanged {
                partition,
                from,
                to,
            } => Some(Event::RouteChanged {
                group: group(),
                producer,
                topic: partition.topic.clone(),
                partition: partition.partition,
                from: *from,
                to: *to,
            }),
            ClientEvent::Disconnected {
                node,
                cause,
                in_flight,
                metadata_in_flight,
            } => Some(Event::Disconnected {
                group: group(),
                producer,
                node: *node,
                cause: cause_name(*cause).to_owned(),
                in_flight: u32::try_from(*in_flight).unwrap_or(u32::MAX),
                metadata_in_flight: *metadata_in_flight,
                not_ready_us: self
                    .connecting
                    .remove(node)
                    .map(|since| micros(at.since(since))),
            }),
            ClientEvent::Rebootstrapped { update_version } => Some(Event::Rebootstrapped {
                group: group(),
                producer,
                update_version: *update_version,
            }),
            ClientEvent::BatchError {
                partition,
                node,
                code,
                retried,
                records,
            } => {
                let key = BatchErrorKey {
                    producer,
                    partition: partition.clone(),
                    node: *node,
                    code: code.0,
                    retried: *retried,
                };
                let is_first = recorder.batch_errors.lock().add(at, key.clone(), *records);
                is_first.then(|| batch_error(&recorder.name, key, *records as u64))
            }
            ClientEvent::Blocked { on, took, .. } => {
                self.blocked(*on, *took, recorder);
                None
            }
            ClientEvent::ProduceSent {
                node,
                batches,
                request_bytes,
                ..
            } => {
                let produce = &mut recorder.shards.local().produce;
                produce.requests += 1;
                produce.batches += *batches as u64;
                produce.bytes += *request_bytes as u64;
                *produce.bytes_by_broker.entry(node.0).or_default() += *request_bytes as u64;
                None
            }
            ClientEvent::ProduceDone { node, round_trip } => {
                let mut metrics = recorder.shards.local();
                *metrics.produce.round_trips_us.entry(node.0).or_default() += micros(*round_trip);
                responded(&mut metrics.observed, ApiKey::Produce, *node, *round_trip);
                None
            }
            ClientEvent::UpdateRequested { .. }
            | ClientEvent::ProducerEpochBumped { .. }
            | ClientEvent::Closed => None,
        }
    }

    /// The event for a Metadata request that is still in flight at the end of the run.
    pub(crate) fn unanswered(
        &mut self,
        at: Moment,
        group: &GroupRecorder,
        producer: ProducerIndex,
    ) -> Option<Event> {
        if let Some(request) = self.third_party_request.take() {
            return Some(request.event(at, group, producer, self.update_version, "unanswered"));
        }
        let request = self.request.take()?;
        let took = at.since(request.sent_at);
        Some(request_event(
            group,
            producer,
            request,
            0,
            took,
            self.update_version,
            "unanswered",
        ))
    }

    /// A sender's totals. Client-wide values are reported with the first sender.
    pub(crate) fn totals(
        &self,
        group: &GroupRecorder,
        producer: ProducerIndex,
        is_first: bool,
        totals: Totals,
        cached: Option<&BTreeMap<String, u32>>,
    ) -> Event {
        let supported = group.supported();
        let of_client = |is_supported: bool, span: Duration| {
            is_supported.then(|| if is_first { micros(span) } else { 0 })
        };
        let requests = || {
            if is_first {
                by_reason(&self.metadata_requests)
            } else {
                BTreeMap::new()
            }
        };
        Event::ProducerTotals {
            group: group.name.clone(),
            producer,
            totals,
            metadata_requests: supported.metadata_requests.then(requests),
            blocked_metadata_us: of_client(supported.waits_for_metadata, self.blocked_metadata),
            blocked_memory_us: of_client(supported.waits_for_memory, self.blocked_memory),
            cached_partitions: cached.cloned(),
        }
    }

    pub(crate) fn count_requests(&mut self, reason: usize, more: u64, group: &GroupRecorder) {
        self.metadata_requests[reason] += more;
        group.shards.local().metadata_requests[reason] += more;
    }

    fn request_done(
        &mut self,
        event: &ClientEvent,
        group: &GroupRecorder,
        producer: ProducerIndex,
    ) -> Option<Event> {
        let ClientEvent::MetadataRequestDone {
            node,
            reason,
            full,
            topics,
            request_bytes,
            response_bytes,
            round_trip,
            outcome,
            update_version,
        } = *event
        else {
            return None;
        };
        let sent_at = self
            .request
            .take()
            .map_or(Moment(0), |request| request.sent_at);
        self.last_reason = Some(reason);
        self.update_version = update_version;
        let mut metrics = group.shards.local();
        metrics.metadata_response_bytes += response_bytes as u64;
        if response_bytes > 0 {
            metrics
                .series(Series::MetadataRoundTrip)
                .record(micros(round_trip));
            responded(&mut metrics.observed, ApiKey::Metadata, node, round_trip);
        }
        drop(metrics);
        let request = Request {
            sent_at,
            node,
            reason,
            full,
            topics,
            request_bytes,
        };
        Some(request_event(
            group,
            producer,
            request,
            response_bytes,
            round_trip,
            update_version,
            outcome_name(outcome),
        ))
    }

    fn blocked(&mut self, on: BlockedOn, took: Duration, group: &GroupRecorder) {
        let mut metrics = group.shards.local();
        match on {
            BlockedOn::Metadata => {
                self.blocked_metadata += took;
                metrics.blocked_metadata += 1;
            }
            BlockedOn::Memory => {
                self.blocked_memory += took;
                metrics.blocked_memory.add(1, took);
            }
        }
    }
}

fn request_event(
    group: &GroupRecorder,
    producer: ProducerIndex,
    request: Request,
    response_bytes: usize,
    round_trip: Duration,
    update_version: UpdateVersion,
    outcome: &str,
) -> Event {
    let (index, code) = reason_index(request.reason);
    Event::MetadataRequest {
        group: group.name.clone(),
        producer,
        reason: REASONS[index].to_owned(),
        code,
        full: Some(request.full),
        topics: Some(u32::try_from(request.topics).unwrap_or(u32::MAX)),
        request_bytes: Some(request.request_bytes as u64),
        response_bytes: Some(response_bytes as u64),
        round_trip_us: micros(round_trip),
        node: request.node,
        update_version,
        outcome: outcome.to_owned(),
    }
}

pub(super) fn outcome_name(outcome: MetadataOutcome) -> &'static str {
    match outcome {
        MetadataOutcome::Updated => "updated",
        MetadataOutcome::Empty => "empty",
        MetadataOutcome::Disconnected => "disconnected",
        MetadataOutcome::TimedOut => "timed_out",
        MetadataOutcome::RebootstrapRequired => "rebootstrap_required",
        MetadataOutcome::Malformed => "malformed",
    }
}

fn cause_name(cause: DisconnectCause) -> &'static str {
    match cause {
        DisconnectCause::Lost => "lost",
        DisconnectCause::Refused => "refused",
        DisconnectCause::Authentication => "authentication",
        DisconnectCause::SetupTimeout => "setup_timeout",
        DisconnectCause::RequestTimeout => "request_timeout",
        DisconnectCause::Idle => "idle",
        DisconnectCause::Protocol => "protocol",
        DisconnectCause::Rebootstrap => "rebootstrap",
        DisconnectCause::Closing => "closing",
    }
}
