//! Protocol faults, and the responses that the proxy gives in a broker's place.
//!
//! A request that would change state is never forwarded when it is to fail, so an injected error means what a real one means.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use kafka_protocol::messages::produce_response::{LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;

use super::model::{Call, View};
use super::request::{Decoded, has_version};
use crate::ids::PartitionIndex;
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::frame::encode_response;
use crate::kafka::wire::names::api_key;

/// The APIs for which [`Fault::Error`] is available.
pub(crate) const ERROR_APIS: [&str; 11] = [
    "Produce",
    "Fetch",
    "Metadata",
    "FindCoordinator",
    "OffsetCommit",
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "ConsumerGroupHeartbeat",
    "InitProducerId",
    "EndTxn",
];

/// The first version of Produce with leader hints (KIP-951).
const HINTS_SINCE: i16 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Error {
        api: i16,
        code: ErrorCode,
    },
    /// The broker gets the Produce request, and the connection is reset in place of its response.
    DropAck,
    Delay {
        api: i16,
        delay: Duration,
    },
    Throttle(Duration),
    StaleMetadata,
    WrongLeaderHint,
    CorruptFetch,
    /// Applied to listeners, not to requests.
    NewAddresses,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Injection {
    pub(crate) fault: Fault,
    /// The probability with which it hits a request that it applies to.
    pub(crate) share: f64,
}

/// One fault of each kind, and an error for each API.
pub(super) fn samples() -> impl Iterator<Item = Fault> {
    let errors = ERROR_APIS.into_iter().filter_map(api_key).map(|api| Fault::Error { api, code: ErrorCode::NOT_LEADER_OR_FOLLOWER });
    let (delay, throttle) = (Fault::Delay { api: 0, delay: Duration::ZERO }, Fault::Throttle(Duration::ZERO));
    errors.chain([Fault::DropAck, delay, throttle, Fault::StaleMetadata, Fault::WrongLeaderHint, Fault::CorruptFetch])
}

impl Fault {
    pub(super) fn applies_to(self, key: i16) -> bool {
        let api = ApiKey::try_from(key);
        match self {
            Self::Error { api, .. } | Self::Delay { api, .. } => api == key,
            Self::DropAck | Self::WrongLeaderHint => api == Ok(ApiKey::Produce),
            Self::Throttle(_) => matches!(api, Ok(ApiKey::Produce | ApiKey::Fetch)),
            Self::StaleMetadata => matches!(api, Ok(ApiKey::Metadata | ApiKey::Produce | ApiKey::Fetch)),
            Self::CorruptFetch => api == Ok(ApiKey::Fetch),
            Self::NewAddresses => false,
        }
    }

    /// The response to a request that the fault keeps from the broker. `None`: the request is forwarded.
    pub(super) fn respond(self, call: &Call, request: Decoded, view: &View) -> Option<Result<Bytes, String>> {
        let (id, version) = (call.correlation_id, call.version);
        macro_rules! failed {
            ($response:ident, $code:expr) => {
                has_version::<$response>(version).then(|| encode_response(id, version, &$response::default().with_error_code($code.0)))
            };
        }
        match (self, request) {
            (Self::WrongLeaderHint, Decoded::Produce(request)) => {
                let hints = (version >= HINTS_SINCE).then_some(view);
                Some(encode_response(id, version, &rejected(request, ErrorCode::NOT_LEADER_OR_FOLLOWER, hints)))
            }
            (Self::Error { code, .. }, Decoded::Produce(request)) => Some(encode_response(id, version, &rejected(request, code, None))),
            (Self::Error { code, .. }, Decoded::Commit(topics)) => {
                let topics = topics.into_iter().map(|topic| {
                    let failed = OffsetCommitResponsePartition::default().with_error_code(code.0);
                    let partitions = topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index)).collect();
                    OffsetCommitResponseTopic::default().with_name(topic.name).with_topic_id(topic.topic_id).with_partitions(partitions)
                });
                Some(encode_response(id, version, &OffsetCommitResponse::default().with_topics(topics.collect())))
            }
            (Self::Error { code, api }, _) => match ApiKey::try_from(api).ok()? {
                ApiKey::JoinGroup => failed!(JoinGroupResponse, code),
                ApiKey::SyncGroup => failed!(SyncGroupResponse, code),
                ApiKey::Heartbeat => failed!(HeartbeatResponse, code),
                ApiKey::ConsumerGroupHeartbeat => failed!(ConsumerGroupHeartbeatResponse, code),
                ApiKey::InitProducerId => failed!(InitProducerIdResponse, code),
                ApiKey::EndTxn => failed!(EndTxnResponse, code),
                _ => None,
            },
            _ => None,
        }
    }
}

/// With `hints`, each partition names another broker as its leader. The epoch stays the real one: a client that accepted a higher epoch
/// would rightly ignore all true metadata afterwards.
fn rejected(request: ProduceRequest, code: ErrorCode, hints: Option<&View>) -> ProduceResponse {
    let mut response = ProduceResponse::default();
    for topic in request.topic_data {
        let mut partitions = Vec::new();
        let known = hints.and_then(|view| Some((view, view.leaders.get(&view.topic(&topic.name, topic.topic_id))?)));
        for data in &topic.partition_data {
            let mut failed = PartitionProduceResponse::default().with_index(data.index).with_error_code(code.0).with_base_offset(-1);
            let wrong = known.and_then(|(view, leaders)| {
                let (leader, epoch) = leaders.get(&PartitionIndex(data.index))?.to_wire();
                Some((view.brokers.values().find(|broker| broker.node_id.0 != leader)?, epoch))
            });
            if let Some((broker, epoch)) = wrong {
                failed.current_leader = LeaderIdAndEpoch::default().with_leader_id(broker.node_id).with_leader_epoch(epoch);
                if response.node_endpoints.iter().all(|known| known.node_id != broker.node_id) {
                    let endpoint =
                        NodeEndpoint::default().with_node_id(broker.node_id).with_host(broker.host.clone()).with_port(broker.port);
                    response.node_endpoints.push(endpoint.with_rack(broker.rack.clone()));
                }
            }
            partitions.push(failed);
        }
        let rejected = TopicProduceResponse::default().with_name(topic.name).with_topic_id(topic.topic_id);
        response.responses.push(rejected.with_partition_responses(partitions));
    }
    response
}
