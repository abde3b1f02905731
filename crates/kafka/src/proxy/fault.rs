//! Protocol faults, and the responses that the proxy sends instead of the broker.
//!
//! A request that would change state is not forwarded when it gets [`Fault::Error`], so an injected
//! error means what a real one means.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::produce_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::*;

use super::errors::error_apis;
use super::model::{Body, Call, ProxyView};
use super::request::{Decoded, has_version};
use super::response::{LIST_OFFSETS_MAX, REBOOTSTRAP_SINCE, SESSION_ERRORS, SESSIONS_SINCE};
use crate::wire::error::ErrorCode;
use crate::wire::frame::encode_response;
use crate::wire::names::api_key;
use chaos_common::ids::PartitionIndex;

/// The first version of Produce with leader hints (KIP-951).
const HINTS_SINCE: i16 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Error {
        api: i16,
        code: ErrorCode,
    },
    /// The broker gets the request, and the error replaces its response.
    ErrorAfter {
        api: i16,
        code: ErrorCode,
    },
    /// Neither this request nor a later one reaches the broker. The connection is silent for this
    /// long, and is then reset.
    LoseRequest(Duration),
    /// Like `LoseRequest`, but the request reaches the broker and its response is lost.
    LoseResponse(Duration),
    /// The connection is reset, and the broker gets the request after this time.
    Hold(Duration),
    /// The request waits until the proxy's owner has acted on a process or on the cluster.
    Action,
    Delay {
        api: i16,
        delay: Duration,
    },
    Throttle(Duration),
    StaleMetadata,
    WrongLeaderHint,
    /// INVALID_RECORD, for a Produce request whose records the proxy's owner allows to be rejected.
    Reject,
    CorruptFetch,
    /// Applied to listeners, not to requests.
    NewAddresses,
}

/// One fault of each kind, and an error for each API.
pub(super) fn samples() -> impl Iterator<Item = Fault> {
    let code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let time = Duration::ZERO;
    let errors = error_apis()
        .filter_map(api_key)
        .flat_map(move |api| [Fault::Error { api, code }, Fault::ErrorAfter { api, code }]);
    let timed = [
        Fault::LoseRequest,
        Fault::LoseResponse,
        Fault::Hold,
        Fault::Throttle,
    ]
    .map(|fault| fault(time));
    let others = [
        Fault::Delay {
            api: 0,
            delay: time,
        },
        Fault::Action,
        Fault::StaleMetadata,
        Fault::WrongLeaderHint,
        Fault::CorruptFetch,
    ];
    errors.chain(timed).chain(others)
}

/// Whether the proxy can write an error into the response to this request.
fn can_fail(call: &Call, code: ErrorCode) -> bool {
    let version = call.version;
    match ApiKey::try_from(call.api) {
        Ok(ApiKey::Produce) => matches!(call.body, Body::Produce(_)),
        Ok(ApiKey::Fetch) if SESSION_ERRORS.contains(&code.0) => version >= SESSIONS_SINCE,
        Ok(ApiKey::Metadata) if code == ErrorCode::REBOOTSTRAP_REQUIRED => {
            version >= REBOOTSTRAP_SINCE
        }
        Ok(ApiKey::AddPartitionsToTxn) => version <= 3,
        Ok(ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit) => {
            matches!(call.body, Body::Commit(_)) && commit_layout(call).is_some()
        }
        Ok(ApiKey::OffsetFetch) => has_version::<OffsetFetchResponse>(version),
        Ok(ApiKey::CreateTopics) => has_version::<CreateTopicsRequest>(version),
        Ok(ApiKey::ListOffsets) => (1..=LIST_OFFSETS_MAX).contains(&version),
        _ => true,
    }
}

/// The version of OffsetCommit whose response has the layout of the response to this commit.
fn commit_layout(call: &Call) -> Option<i16> {
    match call.version {
        version if call.api == ApiKey::OffsetCommit as i16 => {
            has_version::<OffsetCommitResponse>(version).then_some(version)
        }
        0..=2 => Some(7),
        3..=5 => Some(8),
        6 => Some(10),
        _ => None,
    }
}

impl Fault {
    /// Whether the client is certain to get it in the response to this request. An error needs a
    /// topic or a partition to fail.
    pub(super) fn reaches_client(self, call: &Call) -> bool {
        let (Self::Error { code, .. } | Self::ErrorAfter { code, .. }) = self else {
            return true;
        };
        match &call.body {
            Body::Fetch(fetch) if call.api == ApiKey::Fetch as i16 => {
                SESSION_ERRORS.contains(&code.0) || !fetch.offsets.is_empty()
            }
            Body::Metadata(topics) => code == ErrorCode::REBOOTSTRAP_REQUIRED || *topics != Some(0),
            Body::Commit(commit) => !commit.offsets.is_empty(),
            _ => true,
        }
    }

    pub(super) fn applies_to(self, call: &Call) -> bool {
        let key = ApiKey::try_from(call.api);
        match self {
            Self::LoseRequest(_) | Self::Hold(_) | Self::Action => true,
            _ if !call.expects_response => false,
            Self::Error { api, code } | Self::ErrorAfter { api, code } => {
                api == call.api && can_fail(call, code)
            }
            Self::Delay { api, .. } => api == call.api,
            Self::LoseResponse(_) => true,
            Self::WrongLeaderHint => key == Ok(ApiKey::Produce),
            Self::Reject => matches!(&call.body, Body::Produce(produce) if produce.may_be_rejected),
            Self::Throttle(_) => matches!(key, Ok(ApiKey::Produce | ApiKey::Fetch)),
            Self::StaleMetadata => {
                matches!(key, Ok(ApiKey::Metadata | ApiKey::Produce | ApiKey::Fetch))
            }
            Self::CorruptFetch => key == Ok(ApiKey::Fetch),
            Self::NewAddresses => false,
        }
    }

    /// The response that the proxy sends instead of the broker's. With `None`, the broker's
    /// response is forwarded, possibly modified.
    pub(super) fn respond(
        self,
        call: &Call,
        request: Decoded,
        view: &ProxyView,
    ) -> Option<Result<Bytes, String>> {
        let id = call.correlation_id;
        let version = call.version;
        macro_rules! failed {
            ($response:ident, $code:expr) => {
                has_version::<$response>(version).then(|| {
                    encode_response(id, version, &$response::default().with_error_code($code.0))
                })
            };
        }
        let fault = if let Self::ErrorAfter { api, code } = self {
            Self::Error { api, code }
        } else {
            self
        };
        match (fault, request) {
            (Self::WrongLeaderHint, Decoded::Produce(request)) => {
                let hints = (version >= HINTS_SINCE).then_some(view);
                Some(encode_response(
                    id,
                    version,
                    &rejected(request, ErrorCode::NOT_LEADER_OR_FOLLOWER, hints),
                ))
            }
            (Self::Reject, Decoded::Produce(request)) => Some(encode_response(
                id,
                version,
                &rejected(request, ErrorCode::INVALID_RECORD, None),
            )),
            (Self::Error { code, .. }, Decoded::Produce(request)) => {
                Some(encode_response(id, version, &rejected(request, code, None)))
            }
            (Self::Error { code, .. }, Decoded::Commit(topics)) => {
                let topics = topics.into_iter().map(|topic| {
                    let failed = OffsetCommitResponsePartition::default().with_error_code(code.0);
                    let partitions = topic
                        .partitions
                        .iter()
                        .map(|partition| {
                            failed
                                .clone()
                                .with_partition_index(partition.partition_index)
                        })
                        .collect();
                    OffsetCommitResponseTopic::default()
                        .with_name(topic.name)
                        .with_topic_id(topic.topic_id)
                        .with_partitions(partitions)
                });
                Some(encode_response(
                    id,
                    commit_layout(call)?,
                    &OffsetCommitResponse::default().with_topics(topics.collect()),
                ))
            }
            (Self::Error { code, .. }, Decoded::AddPartitions(request)) => {
                Some(encode_response(id, version, &not_added(request, code)))
            }
            (Self::Error { code, .. }, Decoded::CreateTopics(request)) => {
                let failed = CreatableTopicResult::default()
                    .with_error_code(code.0)
                    .with_error_message(None);
                let topics = request
                    .topics
                    .into_iter()
                    .map(|topic| failed.clone().with_name(topic.name));
                Some(encode_response(
                    id,
                    version,
                    &CreateTopicsResponse::default().with_topics(topics.collect()),
                ))
            }
            (Self::Error { code, api }, _) => match ApiKey::try_from(api).ok()? {
                ApiKey::JoinGroup => failed!(JoinGroupResponse, code),
                ApiKey::SyncGroup => failed!(SyncGroupResponse, code),
                ApiKey::Heartbeat => failed!(HeartbeatResponse, code),
                ApiKey::ConsumerGroupHeartbeat => failed!(ConsumerGroupHeartbeatResponse, code),
                ApiKey::InitProducerId => failed!(InitProducerIdResponse, code),
                ApiKey::ShareGroupHeartbeat => failed!(ShareGroupHeartbeatResponse, code),
                ApiKey::ShareFetch => failed!(ShareFetchResponse, code),
                ApiKey::ShareAcknowledge => failed!(ShareAcknowledgeResponse, code),
                ApiKey::LeaveGroup => failed!(LeaveGroupResponse, code),
                ApiKey::AddOffsetsToTxn => failed!(AddOffsetsToTxnResponse, code),
                ApiKey::EndTxn => failed!(EndTxnResponse, code),
                _ => None,
            },
            _ => None,
        }
    }
}

/// With `hints`, each partition names another broker as its leader. The epoch stays the real one: a
/// client that accepted a higher epoch would rightly ignore all true metadata afterwards.
fn rejected(
    request: ProduceRequest,
    code: ErrorCode,
    hints: Option<&ProxyView>,
) -> ProduceResponse {
    let mut response = ProduceResponse::default();
    for topic in request.topic_data {
        let mut partitions = Vec::new();
        let known = hints.and_then(|view| {
            Some((
                view,
                view.leaders.get(&view.topic(&topic.name, topic.topic_id))?,
            ))
        });
        for data in &topic.partition_data {
            let mut failed = PartitionProduceResponse::default()
                .with_index(data.index)
                .with_error_code(code.0)
                .with_base_offset(-1);
            let wrong = known.and_then(|(view, leaders)| {
                let (leader, epoch) = leaders.get(&PartitionIndex(data.index))?.to_wire();
                Some((
                    view.brokers
                        .values()
                        .find(|broker| broker.node_id.0 != leader)?,
                    epoch,
                ))
            });
            if let Some((broker, epoch)) = wrong {
                failed.current_leader = LeaderIdAndEpoch::default()
                    .with_leader_id(broker.node_id)
                    .with_leader_epoch(epoch);
                if response
                    .node_endpoints
                    .iter()
                    .all(|known| known.node_id != broker.node_id)
                {
                    let endpoint = NodeEndpoint::default()
                        .with_node_id(broker.node_id)
                        .with_host(broker.host.clone())
                        .with_port(broker.port);
                    response
                        .node_endpoints
                        .push(endpoint.with_rack(broker.rack.clone()));
                }
            }
            partitions.push(failed);
        }
        let rejected = TopicProduceResponse::default()
            .with_name(topic.name)
            .with_topic_id(topic.topic_id);
        response
            .responses
            .push(rejected.with_partition_responses(partitions));
    }
    response
}

fn not_added(request: AddPartitionsToTxnRequest, code: ErrorCode) -> AddPartitionsToTxnResponse {
    let failed = |index| {
        AddPartitionsToTxnPartitionResult::default()
            .with_partition_index(index)
            .with_partition_error_code(code.0)
    };
    let topics = request.v3_and_below_topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(failed).collect();
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name)
            .with_results_by_partition(partitions)
    });
    AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics.collect())
}
