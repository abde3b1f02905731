//! Adds up a producer's errors, throttle times, long waits and failed connections with their
//! messages, until the engine takes them.
//!
//! A healthy producer has none, and allocates nothing for them.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use crate::core::client::{ProducerCore, RequestKind};
use crate::core::config::Acks;
use crate::core::connections::{ConnectionId, ConnectionState};
use crate::event::DisconnectCause;
use crate::wire::error::ErrorCode;
use crate::wire::producer_messages::DecodedMetadata;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;

/// Where a connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedAt {
    Lookup,
    Connect,
    Tls,
    Login,
    Established,
    RequestTimeout,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    Error(ApiKey, ErrorCode),
    Throttled(ApiKey),
    Failed(FailedAt),
    Waiting(ApiKey),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub kind: ProblemKind,
    pub node: BrokerId,
    pub count: u64,
    /// The longest throttle time or wait. It is zero for an error.
    pub longest: Duration,
    /// The first message, which can be empty.
    pub message: String,
}

#[derive(Debug, Default)]
pub struct Problems(pub Vec<Problem>);

impl Problems {
    pub(super) fn add(
        &mut self,
        kind: ProblemKind,
        node: BrokerId,
        duration: Duration,
        message: impl FnOnce() -> String,
    ) {
        match self
            .0
            .iter_mut()
            .find(|known| (known.kind, known.node) == (kind, node))
        {
            Some(known) => {
                known.count += 1;
                known.longest = known.longest.max(duration);
            }
            None => self.0.push(Problem {
                kind,
                node,
                count: 1,
                longest: duration,
                message: message(),
            }),
        }
    }

    pub(super) fn error(
        &mut self,
        api: ApiKey,
        node: BrokerId,
        code: ErrorCode,
        message: Option<&str>,
    ) {
        self.add(ProblemKind::Error(api, code), node, Duration::ZERO, || {
            message.unwrap_or_default().to_owned()
        });
    }

    pub(super) fn errors_in(&mut self, node: BrokerId, response: &DecodedMetadata) {
        let of_topics = response.topics.iter().filter_map(|topic| topic.error);
        let of_partitions = response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .filter_map(|partition| partition.error);
        for code in response
            .error
            .into_iter()
            .chain(of_topics)
            .chain(of_partitions)
        {
            self.error(ApiKey::Metadata, node, code, None);
        }
    }
}

impl ProducerCore {
    /// Notes why the network ended a connection. Call it before the core handles that.
    pub(crate) fn note_failure(
        &mut self,
        node: BrokerId,
        id: ConnectionId,
        at: FailedAt,
        message: &str,
    ) {
        let Some(connection) = self.connections.current_mut(node, id) else {
            return;
        };
        let at = if at == FailedAt::Established && connection.state != ConnectionState::Ready {
            FailedAt::Connect
        } else {
            at
        };
        self.problems
            .add(ProblemKind::Failed(at), node, Duration::ZERO, || {
                format!("{}: {message}", connection.address)
            });
    }

    /// Notes why the client is about to close a connection, if that is a failure.
    pub(super) fn note_close(&mut self, node: BrokerId, cause: DisconnectCause) {
        let Some(connection) = self.connections.get(node) else {
            return;
        };
        let (at, message) = match cause {
            DisconnectCause::SetupTimeout => (
                FailedAt::Connect,
                "not connected within socket.connection.setup.timeout.ms",
            ),
            DisconnectCause::RequestTimeout => (
                FailedAt::RequestTimeout,
                "no response within request.timeout.ms",
            ),
            DisconnectCause::Protocol if connection.state != ConnectionState::Ready => {
                (FailedAt::Connect, "no valid ApiVersions response")
            }
            _ => return,
        };
        self.note_failure(node, connection.id, at, message);
    }

    pub(crate) fn take_problems(&mut self) -> Problems {
        std::mem::take(&mut self.problems)
    }

    /// The requests that have had no response for `after`.
    pub(crate) fn waiting_requests(&self, now: Moment, after: Duration) -> Problems {
        let mut waiting = Problems::default();
        for (node, connection) in self.connections.iter() {
            for request in connection
                .in_flight
                .iter()
                .filter(|request| now.since(request.sent_at) >= after)
            {
                let api = match request.kind {
                    RequestKind::ApiVersions { .. } => ApiKey::ApiVersions,
                    RequestKind::Metadata { .. } => ApiKey::Metadata,
                    RequestKind::InitProducerId { .. } => ApiKey::InitProducerId,
                    RequestKind::Produce { .. } if self.config.acks == Acks::None => continue,
                    RequestKind::Produce { .. } => ApiKey::Produce,
                };
                waiting.add(
                    ProblemKind::Waiting(api),
                    node,
                    now.since(request.sent_at),
                    String::new,
                );
            }
        }
        waiting
    }

    /// The buffer memory that the batches for each leader hold. Empty unless a `send` has waited
    /// for memory since the last call.
    pub(crate) fn take_memory_by_leader(&mut self) -> BTreeMap<Option<BrokerId>, u64> {
        let mut held = BTreeMap::new();
        if std::mem::take(&mut self.has_lacked_memory) || self.accumulator.memory.is_exhausted() {
            for batch in self.accumulator.batches().chain(self.batches_in_flight()) {
                let leader = self
                    .snapshot()
                    .leader(&batch.topic, batch.partition)
                    .map(|(leader, _)| leader);
                *held.entry(leader).or_default() += batch.reserved_bytes as u64;
            }
        }
        held
    }
}
