//! Requests and responses in every version: brokers 1 and 2, and one topic whose partition 0 is led
//! by broker 1.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request, StrBytes};
use uuid::Uuid;

use super::versions;
use crate::wire::batch::BatchBuilder;
use crate::wire::frame::{encode_request, with_length};
use crate::wire::headers::Headers;

pub(super) const HOST: &str = "broker.invalid";
/// Broker N advertises `PORT + N`.
pub(super) const PORT: i32 = 9_000;
pub(super) const TOPIC: &str = "orders";
pub(super) const TOPIC_ID: Uuid = Uuid::from_u128(0xabc);
pub(super) const EPOCH: i32 = 5;

/// A message with these fields, and defaults for the others.
macro_rules! message {
    ($type:ty { $($field:ident: $value:expr),* $(,)? }) => {{
        let mut message = <$type>::default();
        $(message.$field = $value;)*
        message
    }};
}
pub(super) use message;

macro_rules! endpoint {
    ($type:ty, $field:ident, $node:expr) => {
        message!($type {
            $field: BrokerId($node),
            host: HOST.into(),
            port: PORT + $node
        })
    };
}

/// A request with correlation ID 7 and a header that is not flexible.
pub(super) fn raw_request(api: i16, version: i16, body: &[u8]) -> Bytes {
    with_length(
        &[
            &api.to_be_bytes()[..],
            &version.to_be_bytes(),
            &[0, 0, 0, 7, 0, 3],
            b"app",
            body,
        ]
        .concat(),
    )
}

pub(super) fn request_frame<R: Request>(id: i32, version: i16, request: &R) -> Bytes {
    encode_request(id, &"app".into(), version, request)
        .unwrap()
        .freeze()
}

pub(super) fn response_frame<R: Encodable + HeaderVersion>(
    id: i32,
    version: i16,
    response: &R,
) -> Bytes {
    let mut body = BytesMut::new();
    ResponseHeader::default()
        .with_correlation_id(id)
        .encode(&mut body, R::header_version(version))
        .unwrap();
    response.encode(&mut body, version).unwrap();
    with_length(&body)
}

/// Three records from offset 0.
pub(super) fn batch() -> Bytes {
    let mut builder = BatchBuilder::new(1_000, 0);
    assert!((0..3).all(|_| builder.try_append(1_700, None, Some(b"value"), Headers::default())));
    builder.finish(None)
}

/// The codec cannot encode this version. Commits offset 42 of partition 0.
pub(super) fn commit_by_id() -> Bytes {
    let mut body = b"\0\x02g\0\0\0\x01\x02m\0\x02".to_vec();
    body.put_u128(TOPIC_ID.as_u128());
    body.put_slice(&[2, 0, 0, 0, 0]);
    body.put_i64(42);
    body.put_slice(b"\0\0\0\x05\x03md\x01\x09\x02ab\0\0");
    raw_request(ApiKey::OffsetCommit as i16, 10, &body)
}

fn name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

/// The default in versions that lack the field.
fn only<T: Default>(has_field: bool, value: T) -> T {
    if has_field { value } else { T::default() }
}

pub(super) trait Sample: Request<Response: Default> + Default {
    fn request(_version: i16) -> Self {
        Self::default()
    }

    fn response(_version: i16) -> Self::Response {
        Default::default()
    }
}

impl Sample for JoinGroupRequest {}
impl Sample for SyncGroupRequest {}
impl Sample for HeartbeatRequest {}
impl Sample for LeaveGroupRequest {}
impl Sample for ConsumerGroupHeartbeatRequest {}
impl Sample for ShareGroupHeartbeatRequest {}
impl Sample for InitProducerIdRequest {}
impl Sample for AddOffsetsToTxnRequest {}
impl Sample for EndTxnRequest {}

impl Sample for ApiVersionsRequest {
    fn request(version: i16) -> Self {
        only(
            version >= 3,
            message!(Self {
                client_software_name: "sarama".into(),
                client_software_version: "1.2".into()
            }),
        )
    }

    fn response(_: i16) -> ApiVersionsResponse {
        let api = |(key, min, max)| {
            message!(api_versions_response::ApiVersion {
                api_key: key,
                min_version: min,
                max_version: max
            })
        };
        message!(ApiVersionsResponse {
            api_keys: [
                (0, 0, 99),
                (1, 4, 12),
                (3, 98, 99),
                (11, 0, 99),
                (999, 0, 99)
            ]
            .map(api)
            .into()
        })
    }
}

impl Sample for MetadataRequest {
    fn request(_: i16) -> Self {
        message!(Self {
            topics: Some(vec![message!(metadata_request::MetadataRequestTopic {
                name: Some(name())
            })])
        })
    }

    fn response(version: i16) -> MetadataResponse {
        use metadata_response::*;
        let partitions = vec![message!(MetadataResponsePartition {
            leader_id: BrokerId(1),
            leader_epoch: if version >= 7 { EPOCH } else { -1 }
        })];
        let topic = message!(MetadataResponseTopic {
            name: Some(name()),
            topic_id: only(version >= 10, TOPIC_ID),
            partitions: partitions
        });
        message!(MetadataResponse {
            brokers: [1, 2]
                .map(|node| endpoint!(MetadataResponseBroker, node_id, node))
                .into(),
            topics: vec![topic]
        })
    }
}

impl Sample for ProduceRequest {
    fn request(version: i16) -> Self {
        use produce_request::*;
        let data = vec![message!(PartitionProduceData {
            records: Some(batch())
        })];
        let topic = message!(TopicProduceData {
            name: only(version < 13, name()),
            topic_id: only(version >= 13, TOPIC_ID),
            partition_data: data
        });
        message!(Self {
            acks: -1,
            topic_data: vec![topic]
        })
    }

    fn response(version: i16) -> ProduceResponse {
        use produce_response::*;
        let topic = message!(TopicProduceResponse {
            name: only(version < 13, name()),
            topic_id: only(version >= 13, TOPIC_ID)
        });
        let partitions = vec![message!(PartitionProduceResponse { base_offset: 42 })];
        message!(ProduceResponse {
            responses: vec![topic.with_partition_responses(partitions)]
        })
    }
}

/// Broker 2 has become the leader.
pub(super) fn produce_hint(version: i16) -> ProduceResponse {
    let mut response = ProduceRequest::response(version).with_node_endpoints(vec![endpoint!(
        produce_response::NodeEndpoint,
        node_id,
        2
    )]);
    let partition = &mut response.responses[0].partition_responses[0];
    partition.error_code = 6;
    partition.current_leader.leader_id.0 = 2;
    partition.current_leader.leader_epoch = EPOCH + 1;
    response
}

impl Sample for FetchRequest {
    fn request(version: i16) -> Self {
        use fetch_request::*;
        let topic = only(version < 13, name());
        let id = only(version >= 13, TOPIC_ID);
        let forgotten = vec![message!(ForgottenTopic {
            topic: topic.clone(),
            topic_id: id,
            partitions: vec![1]
        })];
        let topics = vec![message!(FetchTopic {
            topic: topic,
            topic_id: id,
            partitions: vec![message!(FetchPartition { fetch_offset: 2 })]
        })];
        let session_epoch = if version >= 7 { 1 } else { -1 };
        message!(Self {
            max_wait_ms: 500,
            session_epoch: session_epoch,
            topics: topics,
            forgotten_topics_data: only(version >= 7, forgotten)
        })
    }

    /// As from a broker, the last batch is cut off.
    fn response(version: i16) -> FetchResponse {
        use fetch_response::*;
        let log = [&batch()[..], &batch()[..70]].concat();
        let topic = message!(FetchableTopicResponse {
            topic: only(version < 13, name()),
            topic_id: only(version >= 13, TOPIC_ID)
        });
        let partitions = vec![message!(PartitionData {
            high_watermark: 9,
            records: Some(log.into())
        })];
        message!(FetchResponse {
            responses: vec![topic.with_partitions(partitions)]
        })
    }
}

/// Broker 2 has become the leader. Its address is included from version 16.
pub(super) fn fetch_hint(version: i16) -> FetchResponse {
    let endpoints = only(
        version >= 16,
        vec![endpoint!(fetch_response::NodeEndpoint, node_id, 2)],
    );
    let mut response = FetchRequest::response(version).with_node_endpoints(endpoints);
    let partition = &mut response.responses[0].partitions[0];
    partition.error_code = 6;
    partition.records = None;
    partition.current_leader.leader_id.0 = 2;
    partition.current_leader.leader_epoch = EPOCH + 1;
    response
}

impl Sample for FindCoordinatorRequest {
    fn response(version: i16) -> FindCoordinatorResponse {
        if version < 4 {
            return endpoint!(FindCoordinatorResponse, node_id, 2);
        }
        message!(FindCoordinatorResponse {
            coordinators: vec![endpoint!(
                find_coordinator_response::Coordinator,
                node_id,
                2
            )]
        })
    }
}

impl Sample for DescribeClusterRequest {
    fn response(_: i16) -> DescribeClusterResponse {
        message!(DescribeClusterResponse {
            brokers: vec![endpoint!(
                describe_cluster_response::DescribeClusterBroker,
                broker_id,
                2
            )]
        })
    }
}

impl Sample for ShareFetchRequest {
    fn response(_: i16) -> ShareFetchResponse {
        message!(ShareFetchResponse {
            node_endpoints: vec![endpoint!(share_fetch_response::NodeEndpoint, node_id, 2)]
        })
    }
}

impl Sample for ShareAcknowledgeRequest {
    fn response(_: i16) -> ShareAcknowledgeResponse {
        message!(ShareAcknowledgeResponse {
            node_endpoints: vec![endpoint!(
                share_acknowledge_response::NodeEndpoint,
                node_id,
                2
            )]
        })
    }
}

impl Sample for OffsetCommitRequest {
    fn request(_: i16) -> Self {
        use offset_commit_request::*;
        let partitions = vec![message!(OffsetCommitRequestPartition {
            committed_offset: 42,
            committed_metadata: Some("md".into())
        })];
        message!(Self {
            topics: vec![message!(OffsetCommitRequestTopic {
                name: name(),
                partitions: partitions
            })]
        })
    }

    fn response(version: i16) -> OffsetCommitResponse {
        use offset_commit_response::*;
        let topic = message!(OffsetCommitResponseTopic {
            name: only(version < 10, name()),
            topic_id: only(version >= 10, TOPIC_ID)
        });
        message!(OffsetCommitResponse {
            topics: vec![topic.with_partitions(vec![OffsetCommitResponsePartition::default()])]
        })
    }
}

impl Sample for OffsetFetchRequest {
    fn response(version: i16) -> OffsetFetchResponse {
        use offset_fetch_response::*;
        if version < 8 {
            let partitions = vec![message!(OffsetFetchResponsePartition {
                committed_offset: 42
            })];
            return message!(OffsetFetchResponse {
                topics: vec![message!(OffsetFetchResponseTopic {
                    name: name(),
                    partitions: partitions
                })]
            });
        }
        let partitions = vec![message!(OffsetFetchResponsePartitions {
            committed_offset: 42
        })];
        let topics = vec![message!(OffsetFetchResponseTopics {
            name: name(),
            partitions: partitions
        })];
        message!(OffsetFetchResponse {
            groups: vec![message!(OffsetFetchResponseGroup { topics: topics })]
        })
    }
}

impl Sample for ListOffsetsRequest {
    fn response(_: i16) -> ListOffsetsResponse {
        use list_offsets_response::*;
        let partitions = vec![message!(ListOffsetsPartitionResponse { offset: 42 })];
        message!(ListOffsetsResponse {
            topics: vec![message!(ListOffsetsTopicResponse {
                name: name(),
                partitions: partitions
            })]
        })
    }
}

impl Sample for OffsetForLeaderEpochRequest {
    fn response(_: i16) -> OffsetForLeaderEpochResponse {
        use offset_for_leader_epoch_response::*;
        let partitions = vec![message!(EpochEndOffset { end_offset: 42 })];
        message!(OffsetForLeaderEpochResponse {
            topics: vec![message!(OffsetForLeaderTopicResult {
                topic: name(),
                partitions: partitions
            })]
        })
    }
}

impl Sample for AddPartitionsToTxnRequest {
    fn request(_: i16) -> Self {
        let topic = message!(add_partitions_to_txn_request::AddPartitionsToTxnTopic {
            name: name(),
            partitions: vec![0]
        });
        message!(Self {
            v3_and_below_topics: vec![topic]
        })
    }
}

impl Sample for CreateTopicsRequest {
    fn request(_: i16) -> Self {
        message!(Self {
            topics: vec![message!(create_topics_request::CreatableTopic {
                name: name()
            })]
        })
    }
}

impl Sample for TxnOffsetCommitRequest {
    fn request(_: i16) -> Self {
        use txn_offset_commit_request::*;
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        message!(Self {
            topics: vec![message!(TxnOffsetCommitRequestTopic {
                name: name(),
                partitions: partitions
            })]
        })
    }
}

/// A request frame and its response frame, for every version of every API that the proxy decodes.
pub(super) fn exchanges() -> Vec<[Bytes; 2]> {
    fn pair<R: Sample>(version: i16, response: &R::Response) -> [Bytes; 2] {
        [
            request_frame(7, version, &R::request(version)),
            response_frame(7, version, response),
        ]
    }
    let mut all = vec![[
        commit_by_id(),
        response_frame(7, 10, &OffsetCommitRequest::response(10)),
    ]];
    macro_rules! add {
        ($($request:ty),*) => {
            $(all.extend(
                versions::<$request>().map(
                    |version| pair::<$request>(version, &<$request>::response(version))
                )
            );)*
        };
    }
    add!(
        ApiVersionsRequest,
        MetadataRequest,
        ProduceRequest,
        FetchRequest,
        FindCoordinatorRequest,
        DescribeClusterRequest
    );
    add!(
        ShareFetchRequest,
        ShareAcknowledgeRequest,
        OffsetCommitRequest,
        OffsetFetchRequest,
        InitProducerIdRequest,
        EndTxnRequest
    );
    add!(
        JoinGroupRequest,
        SyncGroupRequest,
        HeartbeatRequest,
        ConsumerGroupHeartbeatRequest
    );
    all.extend([
        pair::<ProduceRequest>(13, &produce_hint(13)),
        pair::<FetchRequest>(16, &fetch_hint(16)),
    ]);
    all
}

/// An input for `fuzz`: the choice of a fault, then Metadata and this exchange.
pub(super) fn stream(fault: u8, [request, response]: &[Bytes; 2]) -> Vec<u8> {
    let metadata = (
        request_frame(6, 12, &MetadataRequest::request(12)),
        response_frame(6, 12, &MetadataRequest::response(12)),
    );
    [&[fault][..], &metadata.0, request, &metadata.1, response].concat()
}
