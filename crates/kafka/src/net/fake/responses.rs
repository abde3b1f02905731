//! Builds a fake broker's responses from the cluster state.

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    ApiKey, BrokerId, InitProducerIdResponse, MetadataRequest, MetadataResponse, ProduceRequest,
    ProduceResponse,
};
use kafka_protocol::records::RecordBatchDecoder;

use super::{ClusterState, FakeCluster, FakePartition};
use chaos_fake_broker::messages::{self, text};
use chaos_fake_broker::{Call, Reply};

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const UNKNOWN_TOPIC_ID: i16 = 100;

pub(super) fn reply(state: &mut ClusterState, node: i32, call: &Call) -> Reply {
    match call.api {
        ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&[
            (ApiKey::Produce, 0, state.produce_max),
            (ApiKey::Metadata, 0, 13),
            (ApiKey::ApiVersions, 0, state.api_versions_max),
            (ApiKey::InitProducerId, 0, 5),
        ])),
        ApiKey::Metadata => call.respond(|request| metadata(state, node, &request)),
        ApiKey::Produce => call.produce(|request| produce(state, node, request, call.version)),
        ApiKey::InitProducerId => {
            state.next_producer_id += 1;
            call.reply(
                &InitProducerIdResponse::default()
                    .with_producer_id(state.next_producer_id.into())
                    .with_producer_epoch(0),
            )
        }
        other => panic!("the fake broker does not serve {other:?}"),
    }
}

fn metadata(state: &ClusterState, node: i32, request: &MetadataRequest) -> MetadataResponse {
    let brokers = state
        .brokers
        .iter()
        .filter(|(_, broker)| broker.is_listed)
        .map(|(id, _)| {
            let address = FakeCluster::address(*id);
            messages::broker(*id, &address.host, address.port)
        });
    let topics = state.brokers[&node]
        .stale_topics
        .as_ref()
        .unwrap_or(&state.topics);
    let partition = |(known, index): (&FakePartition, i32)| {
        messages::partition(index, known.leader, known.epoch, &[known.leader])
    };
    let named = request.topics.iter().flatten().map(|requested| {
        let name = requested.name.as_ref().unwrap().as_str();
        let Some(known) = topics.get(name) else {
            return messages::topic(name).with_error_code(UNKNOWN_TOPIC_OR_PARTITION);
        };
        messages::topic(name)
            .with_topic_id(known.id)
            .with_partitions(known.partitions.iter().zip(0..).map(partition).collect())
    });
    MetadataResponse::default()
        .with_cluster_id(Some(text("fake")))
        .with_controller_id(BrokerId(node))
        .with_brokers(brokers.collect())
        .with_topics(named.collect())
}

fn produce(
    state: &mut ClusterState,
    node: i32,
    request: &ProduceRequest,
    version: i16,
) -> ProduceResponse {
    messages::produced(request, |topic, data, _| {
        let name = name_of(state, topic, version);
        append(state, node, name.as_deref(), data)
    })
}

fn name_of(state: &ClusterState, topic: &TopicProduceData, version: i16) -> Option<String> {
    if version < 13 {
        return Some(topic.name.to_string());
    }
    state
        .topics
        .iter()
        .find(|(_, known)| known.id == topic.topic_id)
        .map(|(name, _)| name.clone())
}

fn append(
    state: &mut ClusterState,
    node: i32,
    topic: Option<&str>,
    data: &PartitionProduceData,
) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default()
        .with_index(data.index)
        .with_base_offset(-1);
    let Some(topic) = topic else {
        return response.with_error_code(UNKNOWN_TOPIC_ID);
    };
    let index = usize::try_from(data.index).unwrap();
    let Some(partition) = state
        .topics
        .get_mut(topic)
        .and_then(|topic| topic.partitions.get_mut(index))
    else {
        return response.with_error_code(UNKNOWN_TOPIC_OR_PARTITION);
    };
    if partition.leader != node {
        return response.with_error_code(NOT_LEADER_OR_FOLLOWER);
    }
    let base_offset = i64::try_from(partition.log.len()).unwrap();
    for set in RecordBatchDecoder::decode_all(&mut data.records.clone().unwrap()).unwrap() {
        partition.log.extend(
            set.records
                .into_iter()
                .map(|record| record.value.unwrap_or_default().to_vec()),
        );
    }
    response.with_base_offset(base_offset)
}
