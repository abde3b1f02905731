//! An in-memory broker that acknowledges every batch immediately. It decodes only what it needs to
//! respond, and stores nothing.

use std::future::Future;
use std::io;

use chaos_common::ids::HostPort;
use chaos_kafka::net::connector::Connector;
use kafka_protocol::messages::{
    ApiKey, InitProducerIdResponse, MetadataRequest, MetadataResponse, ProducerId,
};
use tokio::io::DuplexStream;

use super::cluster::TOPIC;
use chaos_fake_broker::{Call, Reply, messages, serve};

/// The buffer size in each direction.
const PIPE_BYTES: usize = 1 << 20;

/// The supported APIs with their lowest and highest versions. Produce versions below 13 need no
/// topic IDs.
const VERSIONS: [(ApiKey, i16, i16); 4] = [
    (ApiKey::Produce, 3, 9),
    (ApiKey::Metadata, 4, 9),
    (ApiKey::ApiVersions, 0, 4),
    (ApiKey::InitProducerId, 0, 4),
];

/// Starts a separate broker for each connection. All of them lead the same partitions.
#[derive(Clone, Debug)]
pub(crate) struct InMemory {
    pub(crate) partitions: i32,
}

impl Connector for InMemory {
    type Stream = DuplexStream;

    fn connect(
        &self,
        _address: HostPort,
        _attempt: u32,
    ) -> impl Future<Output = io::Result<DuplexStream>> + Send + 'static {
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let partitions = self.partitions;
        tokio::spawn(async move {
            serve(far, move |call: Call| reply(&call, partitions))
                .await
                .unwrap();
        });
        std::future::ready(Ok(near))
    }
}

fn reply(call: &Call, partitions: i32) -> Reply {
    match call.api {
        ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&VERSIONS)),
        ApiKey::Metadata => call.respond(|request| metadata(&request, partitions)),
        ApiKey::InitProducerId => call.reply(
            &InitProducerIdResponse::default()
                .with_producer_id(ProducerId(1))
                .with_producer_epoch(0),
        ),
        ApiKey::Produce => call.produce(messages::acknowledged),
        other => panic!("{other:?} is not in the broker's versions"),
    }
}

fn metadata(request: &MetadataRequest, partitions: i32) -> MetadataResponse {
    let topics = request.topics.iter().flatten().map(|topic| {
        let partitions = (0..partitions).map(|index| messages::partition(index, 1, 0, &[1]));
        messages::topic(topic.name.as_ref().unwrap()).with_partitions(partitions.collect())
    });
    MetadataResponse::default()
        .with_brokers(vec![messages::broker(1, "in-memory", 9092)])
        .with_topics(topics.collect())
}

pub(crate) fn bootstrap() -> Vec<HostPort> {
    vec![HostPort::new("in-memory", 9092)]
}

pub(crate) fn topic() -> chaos_common::ids::TopicName {
    chaos_common::ids::TopicName::from(TOPIC)
}
