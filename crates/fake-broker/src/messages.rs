//! The responses that most handlers need: ApiVersions, Metadata and Produce.

use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, ProduceRequest, ProduceResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::{Call, Reply};

const UNSUPPORTED_VERSION: i16 = 35;

impl Call {
    /// Replies to ApiVersions. Like Kafka, it rejects a version above the response's own range, and
    /// then lists only that range.
    pub fn negotiate(&self, response: &ApiVersionsResponse) -> Reply {
        match response.api_keys.iter().find(|range| {
            range.api_key == ApiKey::ApiVersions as i16 && range.max_version < self.version
        }) {
            None => self.reply(response),
            Some(range) => {
                let rejection = ApiVersionsResponse::default()
                    .with_error_code(UNSUPPORTED_VERSION)
                    .with_api_keys(vec![range.clone()]);
                self.in_version_0().reply(&rejection)
            }
        }
    }

    /// Handles a Produce request, and replies unless it has `acks=0`.
    pub fn produce(&self, respond: impl FnOnce(&ProduceRequest) -> ProduceResponse) -> Reply {
        let request: ProduceRequest = self.request();
        let response = respond(&request);
        if request.acks == 0 {
            Reply::default()
        } else {
            self.reply(&response)
        }
    }
}

pub fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// Each API with its lowest and highest version.
pub fn api_versions(ranges: &[(ApiKey, i16, i16)]) -> ApiVersionsResponse {
    let range = |&(api, min, max): &(ApiKey, i16, i16)| {
        ApiVersion::default()
            .with_api_key(api as i16)
            .with_min_version(min)
            .with_max_version(max)
    };
    ApiVersionsResponse::default().with_api_keys(ranges.iter().map(range).collect())
}

pub fn broker(id: i32, host: &str, port: u16) -> MetadataResponseBroker {
    MetadataResponseBroker::default()
        .with_node_id(BrokerId(id))
        .with_host(text(host))
        .with_port(port.into())
}

pub fn topic(name: &str) -> MetadataResponseTopic {
    MetadataResponseTopic::default().with_name(Some(TopicName(text(name))))
}

/// A partition whose replicas are all in sync.
pub fn partition(
    index: i32,
    leader: i32,
    epoch: i32,
    replicas: &[i32],
) -> MetadataResponsePartition {
    let replicas: Vec<_> = replicas.iter().copied().map(BrokerId).collect();
    MetadataResponsePartition::default()
        .with_partition_index(index)
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch)
        .with_replica_nodes(replicas.clone())
        .with_isr_nodes(replicas)
}

/// A response for every batch of the request. `append` gets an acknowledgement at offset 0, and may
/// change it.
pub fn produced(
    request: &ProduceRequest,
    mut append: impl FnMut(
        &TopicProduceData,
        &PartitionProduceData,
        PartitionProduceResponse,
    ) -> PartitionProduceResponse,
) -> ProduceResponse {
    let topics = request.topic_data.iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|data| {
            append(
                topic,
                data,
                PartitionProduceResponse::default().with_index(data.index),
            )
        });
        let response = TopicProduceResponse::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id);
        response.with_partition_responses(partitions.collect())
    });
    ProduceResponse::default().with_responses(topics.collect())
}

/// Acknowledges every batch at offset 0.
pub fn acknowledged(request: &ProduceRequest) -> ProduceResponse {
    produced(request, |_, _, acknowledgement| acknowledgement)
}
