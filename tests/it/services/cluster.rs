//! A fake cluster that stores records, and differs from plain KRaft as its [`Service`] says.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::*;

use chaos_fake_broker::messages::{self, text};
use chaos_fake_broker::{Call, Reply, listen_on_thread};

const UNKNOWN_TOPIC: i16 = 3;
const NOT_LEADER: i16 = 6;
const NOT_CONTROLLER: i16 = 41;
const POLICY_VIOLATION: i16 = 44;
const THROTTLING_QUOTA_EXCEEDED: i16 = 89;
const EARLIEST: i64 = -2;

/// In ZooKeeper mode. It is not the broker with the lowest ID.
const CONTROLLER: i32 = 2;
/// The ID under which the service's own address responds. It leads nothing.
const LOAD_BALANCER: i32 = 6;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Service {
    pub(super) uses_zookeeper: bool,
    /// Every other valid CreateTopics request is throttled, beginning with the first.
    pub(super) has_quota: bool,
    /// A topic policy requires it, and so rejects assignments.
    pub(super) required_factor: Option<i16>,
    pub(super) partitions_max: Option<i32>,
    pub(super) ignores_validate_only: bool,
    /// It drops `flush.messages`, and puts every partition on brokers 0, 1 and 2, in that order.
    pub(super) ignores_settings: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Topic {
    pub(super) partitions: Vec<Partition>,
    config: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Partition {
    /// The leader is first.
    pub(super) replicas: Vec<i32>,
    epoch: i32,
    /// Each with its first offset.
    pub(super) batches: Vec<(i64, Bytes)>,
    pub(super) end: i64,
}

#[derive(Debug, Default)]
pub(super) struct Cluster {
    service: Service,
    /// Of brokers 0 to 5, and the load balancer.
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) live: Range<i32>,
    pub(super) topics: BTreeMap<String, Topic>,
    pub(super) deleted: Vec<Topic>,
    /// The partition count of each topic that the controller was asked to validate.
    pub(super) validated: Vec<i32>,
    /// Each client ID that has been told about the new brokers.
    pub(super) informed: BTreeSet<String>,
    was_throttled: bool,
}

/// Brokers 0 to 2 are live, and have the user's topic `orders`.
pub(super) fn start(service: Service) -> Arc<Mutex<Cluster>> {
    let orders = Topic {
        partitions: vec![Partition {
            replicas: vec![0, 1, 2],
            ..Partition::default()
        }],
        ..Topic::default()
    };
    let cluster = Arc::new(Mutex::new(Cluster {
        service,
        live: 0..3,
        topics: [("orders".to_owned(), orders)].into(),
        ..Cluster::default()
    }));
    for id in 0..=LOAD_BALANCER {
        let shared = Arc::clone(&cluster);
        let address = listen_on_thread(move || {
            let cluster = Arc::clone(&shared);
            move |call: Call| cluster.lock().unwrap().reply(id, &call)
        });
        cluster.lock().unwrap().addresses.push(address);
    }
    cluster
}

impl Cluster {
    /// Brokers 3 to 5 join, and take over the replicas of the run's topics.
    pub(super) fn move_to_new_brokers(&mut self) {
        self.live = 0..6;
        let run_topics = self
            .topics
            .iter_mut()
            .filter(|(name, _)| name.starts_with("chaos-"));
        for partition in run_topics.flat_map(|(_, topic)| &mut topic.partitions) {
            for replica in &mut partition.replicas {
                *replica += 3;
            }
            partition.epoch += 1;
        }
    }

    fn reply(&mut self, broker: i32, call: &Call) -> Reply {
        match call.api {
            _ if broker != LOAD_BALANCER && !self.live.contains(&broker) => Reply::close(),
            ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&[
                (ApiKey::ApiVersions, 0, 4),
                (ApiKey::Metadata, 0, 12),
                (ApiKey::DescribeConfigs, 1, 4),
                (ApiKey::CreateTopics, 2, 7),
                (ApiKey::DeleteTopics, 6, 6),
                (ApiKey::ListOffsets, 1, 7),
                (ApiKey::InitProducerId, 0, 4),
                (ApiKey::Produce, 3, 9),
                (ApiKey::Fetch, 4, 12),
            ])),
            ApiKey::Metadata => {
                if self.live.contains(&3) {
                    self.informed.insert(call.client_id.to_string());
                }
                call.respond(|request| self.metadata(request))
            }
            ApiKey::DescribeConfigs => call.respond(|request| self.configs(request)),
            ApiKey::CreateTopics => call.respond(|request| self.create(broker, request)),
            ApiKey::DeleteTopics => call.respond(|request| self.delete(broker, request)),
            ApiKey::ListOffsets => call.respond(|request| self.offsets(broker, request)),
            ApiKey::InitProducerId => call.reply(
                &InitProducerIdResponse::default()
                    .with_producer_id(ProducerId(1))
                    .with_producer_epoch(0),
            ),
            ApiKey::Produce => call.produce(|request| self.append(broker, request)),
            // The delay keeps a consumer at the end of its log from spinning.
            ApiKey::Fetch => call
                .respond(|request| self.fetch(broker, request))
                .after(Duration::from_millis(10)),
            _ => Reply::close(),
        }
    }

    fn metadata(&self, request: MetadataRequest) -> MetadataResponse {
        let requested = request.topics.map(|topics| {
            topics
                .into_iter()
                .map(|topic| topic.name.unwrap().to_string())
                .collect()
        });
        let names: Vec<String> = requested.unwrap_or_else(|| self.topics.keys().cloned().collect());
        let topic = |name: &String| {
            let Some(topic) = self.topics.get(name) else {
                return messages::topic(name).with_error_code(UNKNOWN_TOPIC);
            };
            let partitions = topic.partitions.iter().zip(0..);
            let partitions = partitions.map(
                |(
                    Partition {
                        replicas, epoch, ..
                    },
                    index,
                )| messages::partition(index, replicas[0], *epoch, replicas),
            );
            messages::topic(name).with_partitions(partitions.collect())
        };
        let brokers = self
            .live
            .clone()
            .map(|id| messages::broker(id, "127.0.0.1", self.addresses[id as usize].port()));
        MetadataResponse::default()
            .with_cluster_id(Some(text("fake")))
            .with_controller_id(BrokerId(if self.service.uses_zookeeper {
                CONTROLLER
            } else {
                self.live.start
            }))
            .with_brokers(brokers.collect())
            .with_topics(names.iter().map(topic).collect())
    }

    fn configs(&self, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
        let results = request.resources.into_iter().map(|resource| {
            let config = self
                .topics
                .get(resource.resource_name.as_str())
                .into_iter()
                .flat_map(|topic| &topic.config);
            let config = config.map(|(name, value)| {
                DescribeConfigsResourceResult::default()
                    .with_name(text(name))
                    .with_value(Some(text(value)))
            });
            DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
                .with_configs(config.collect())
        });
        DescribeConfigsResponse::default().with_results(results.collect())
    }

    fn create(&mut self, broker: i32, request: CreateTopicsRequest) -> CreateTopicsResponse {
        let mut response = CreateTopicsResponse::default();
        for topic in request.topics {
            let code = self.create_one(broker, &topic, request.validate_only);
            if code == THROTTLING_QUOTA_EXCEEDED {
                response.throttle_time_ms = 10;
            }
            response.topics.push(
                CreatableTopicResult::default()
                    .with_name(topic.name)
                    .with_error_code(code),
            );
        }
        response
    }

    /// Checks in Kafka's order, and returns the error code.
    fn create_one(&mut self, broker: i32, topic: &CreatableTopic, is_validation: bool) -> i16 {
        let service = self.service;
        if service.uses_zookeeper && broker != CONTROLLER {
            return NOT_CONTROLLER;
        }
        let count = topic.num_partitions.max(topic.assignments.len() as i32);
        if service
            .required_factor
            .is_some_and(|factor| factor != topic.replication_factor)
            || service.partitions_max.is_some_and(|max| count > max)
        {
            return POLICY_VIOLATION;
        }
        if is_validation {
            self.validated.push(count);
        }
        self.was_throttled = service.has_quota && !self.was_throttled;
        if self.was_throttled {
            return THROTTLING_QUOTA_EXCEEDED;
        }
        if is_validation && !service.ignores_validate_only {
            return 0;
        }
        let mut created = Topic::default();
        for index in 0..count {
            let replicas = match topic.assignments.get(index as usize) {
                _ if service.ignores_settings => vec![0, 1, 2],
                Some(assigned) => assigned.broker_ids.iter().map(|id| id.0).collect(),
                // Like a controller with a rack for each broker, it also chooses one that is down
                // as a follower.
                None => (0..i32::from(topic.replication_factor))
                    .map(|turn| (index % self.live.end + turn) % 3)
                    .collect(),
            };
            created.partitions.push(Partition {
                replicas,
                ..Partition::default()
            });
        }
        for config in topic
            .configs
            .iter()
            .filter(|config| !service.ignores_settings || config.name.as_str() != "flush.messages")
        {
            created.config.insert(
                config.name.to_string(),
                config.value.as_ref().unwrap().to_string(),
            );
        }
        self.topics.insert(topic.name.to_string(), created);
        0
    }

    fn delete(&mut self, broker: i32, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
        let results = request.topics.into_iter().map(|topic| {
            let code = if self.service.uses_zookeeper && broker != CONTROLLER {
                NOT_CONTROLLER
            } else if let Some(deleted) = self.topics.remove(topic.name.as_ref().unwrap().as_str())
            {
                self.deleted.push(deleted);
                0
            } else {
                UNKNOWN_TOPIC
            };
            DeletableTopicResult::default()
                .with_name(topic.name)
                .with_error_code(code)
        });
        DeleteTopicsResponse::default().with_responses(results.collect())
    }

    fn led_by(&mut self, broker: i32, topic: &str, index: i32) -> Result<&mut Partition, i16> {
        let partition = self
            .topics
            .get_mut(topic)
            .and_then(|topic| topic.partitions.get_mut(index as usize))
            .ok_or(UNKNOWN_TOPIC)?;
        if partition.replicas[0] == broker {
            Ok(partition)
        } else {
            Err(NOT_LEADER)
        }
    }

    fn append(&mut self, broker: i32, request: &ProduceRequest) -> ProduceResponse {
        messages::produced(request, |topic, data, response| {
            match self.led_by(broker, topic.name.as_str(), data.index) {
                Err(code) => response.with_error_code(code).with_base_offset(-1),
                Ok(partition) => {
                    // The checksum covers neither the first offset, at byte 0, nor the leader
                    // epoch, at 12. The record count is at 57.
                    let offset = partition.end;
                    let mut batch = BytesMut::from(&data.records.as_ref().unwrap()[..]);
                    batch[..8].copy_from_slice(&offset.to_be_bytes());
                    batch[12..16].copy_from_slice(&partition.epoch.to_be_bytes());
                    partition.end +=
                        i64::from(i32::from_be_bytes(batch[57..61].try_into().unwrap()));
                    partition.batches.push((offset, batch.freeze()));
                    response.with_base_offset(offset)
                }
            }
        })
    }

    fn offsets(&mut self, broker: i32, request: ListOffsetsRequest) -> ListOffsetsResponse {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|asked| {
                let response = ListOffsetsPartitionResponse::default()
                    .with_partition_index(asked.partition_index);
                match self.led_by(broker, topic.name.as_str(), asked.partition_index) {
                    Ok(partition) => response.with_offset(if asked.timestamp == EARLIEST {
                        0
                    } else {
                        partition.end
                    }),
                    Err(code) => response.with_error_code(code),
                }
            });
            ListOffsetsTopicResponse::default()
                .with_partitions(partitions.collect())
                .with_name(topic.name)
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }

    fn fetch(&mut self, broker: i32, request: FetchRequest) -> FetchResponse {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|asked| {
                let response = PartitionData::default().with_partition_index(asked.partition);
                match self.led_by(broker, topic.topic.as_str(), asked.partition) {
                    Ok(Partition { batches, end, .. }) => {
                        let unread = batches
                            .iter()
                            .filter(|(offset, _)| *offset >= asked.fetch_offset);
                        let records = unread
                            .flat_map(|(_, batch)| batch.iter().copied())
                            .collect();
                        response
                            .with_high_watermark(*end)
                            .with_last_stable_offset(*end)
                            .with_records(Some(records))
                    }
                    Err(code) => response.with_error_code(code),
                }
            });
            FetchableTopicResponse::default()
                .with_partitions(partitions.collect())
                .with_topic(topic.topic)
        });
        FetchResponse::default().with_responses(topics.collect())
    }
}
