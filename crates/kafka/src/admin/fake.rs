//! Fake brokers on loopback listeners that serve admin requests from one shared state.
//!
//! They support queries, changes and injected failures, but neither replicate nor elect leaders on
//! their own.

#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod acls;
mod changes;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kafka_protocol::messages::api_versions_response::{FinalizedFeatureKey, SupportedFeatureKey};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::describe_topic_partitions_response::{
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, BrokerId, CreatePartitionsRequest, CreatePartitionsResponse,
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    DescribeClusterRequest, DescribeClusterResponse, DescribeLogDirsResponse,
    DescribeQuorumRequest, DescribeQuorumResponse, DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest,
    MetadataResponse, TopicName, UpdateFeaturesRequest,
};

use chaos_common::ids::HostPort;
use chaos_fake_broker::messages::{self, text};
use chaos_fake_broker::{Call, Handler, Listener, Reply};

#[derive(Debug, Default)]
pub struct FakeState {
    /// `None`: "fake".
    pub cluster_id: Option<&'static str>,
    pub brokers: BTreeMap<i32, u16>,
    /// Replicas per partition; the first leads unless `leaders` says otherwise. The ISR is all of
    /// them but `out_of_sync`.
    pub topics: BTreeMap<String, Vec<Vec<i32>>>,
    /// Ids of the topics created by requests, numbered in creation order.
    pub(crate) topic_ids: BTreeMap<String, u128>,
    pub(crate) topics_created: u128,
    /// Leaders of partitions that are not led by their first replica; -1 for none.
    pub leaders: BTreeMap<(String, i32), i32>,
    /// Partitions being reassigned, with the number of responses that will still list them.
    pub reassigning: BTreeMap<(String, i32), u32>,
    /// Number of responses for which a reassignment stays in progress.
    pub reassignment_polls: u32,
    /// Properties by resource type and name.
    pub configs: BTreeMap<(i8, String), BTreeMap<String, String>>,
    /// Brokers that report only default properties, with the number of responses for which they
    /// still will.
    pub stale_configs: BTreeMap<i32, u32>,
    /// High watermark and log end of partitions, by topic and index.
    pub ends: BTreeMap<(String, i32), (i64, i64)>,
    /// Leader epochs of partitions, by topic and index; -1 if absent.
    pub epochs: BTreeMap<(String, i32), i32>,
    pub out_of_sync: BTreeSet<i32>,
    /// Eligible leader replicas of partitions, by topic and index.
    pub(crate) eligible: BTreeMap<(String, i32), Vec<i32>>,
    pub without_topics: BTreeSet<i32>,
    pub controller: Option<i32>,
    /// The highest `metadata.version` of each broker that has one.
    pub supported: BTreeMap<i32, i16>,
    /// The finalized `metadata.version`.
    pub level: i16,
    pub acls: Vec<AclCreation>,
    /// Error codes for the next changes.
    pub errors: VecDeque<i16>,
    /// Whether the next change is applied but its response is lost.
    pub(crate) loses_response: bool,
    /// Whether the next CreateTopics is applied but its response omits the last topic.
    pub(crate) omits_topic: bool,
    /// Only the `controller` accepts CreateTopics, and Metadata names it.
    pub(crate) uses_zookeeper: bool,
    /// A topic policy requires this replication factor, and so rejects assignments.
    pub required_factor: Option<i16>,
    pub(crate) ignores_validate_only: bool,
    pub is_deletion_disabled: bool,
    /// The highest version of DescribeLogDirs, whose response lists no replicas. `None`: it is not
    /// supported.
    pub log_dirs_version: Option<i16>,
    pub has_log_dir: bool,
    pub(crate) api_versions_max: i16,
    pub connections: usize,
    /// Client id, API key and version of each request.
    pub requests: Vec<(String, ApiKey, i16)>,
}

pub type Shared = Arc<Mutex<FakeState>>;

/// State of a cluster with this controller, without brokers or topics.
pub fn shared(controller: i32) -> Shared {
    Arc::new(Mutex::new(FakeState {
        controller: Some(controller),
        api_versions_max: 4,
        ..FakeState::default()
    }))
}

pub async fn one_broker() -> (Shared, FakeBroker) {
    let state = shared(1);
    let broker = FakeBroker::start(1, 0, &state).await;
    (state, broker)
}

/// A fake broker. Dropping it closes its listener and connections.
#[derive(Debug)]
pub struct FakeBroker {
    node: FakeNode,
    listener: Listener,
}

#[derive(Clone, Debug)]
struct FakeNode {
    id: i32,
    state: Shared,
    is_frozen: Arc<AtomicBool>,
}

impl FakeBroker {
    /// Listens on `port` (0: any) and adds the broker to the metadata.
    pub async fn start(id: i32, port: u16, state: &Shared) -> Self {
        chaos_common::clock::loopback::pace_time();
        let node = FakeNode {
            id,
            state: Arc::clone(state),
            is_frozen: Arc::default(),
        };
        let handler = node.clone();
        let connect = move || {
            handler.state.lock().unwrap().connections += 1;
            handler.clone()
        };
        let listener = Listener::start(port, connect).await;
        state
            .lock()
            .unwrap()
            .brokers
            .insert(id, listener.address.port());
        Self { node, listener }
    }

    pub fn host_port(&self) -> HostPort {
        self.listener.address.into()
    }

    /// A frozen broker accepts connections and requests, but does not respond until it is unfrozen.
    pub fn freeze(&self, is_frozen: bool) {
        self.node.is_frozen.store(is_frozen, Ordering::Relaxed);
    }

    pub fn freeze_for(&self, span: Duration) {
        self.freeze(true);
        let is_frozen = Arc::clone(&self.node.is_frozen);
        tokio::spawn(async move {
            tokio::time::sleep(span).await;
            is_frozen.store(false, Ordering::Relaxed);
        });
    }

    pub(crate) async fn restart(self) -> Self {
        let port = self.listener.address.port();
        self.listener.stop().await;
        Self::start(self.node.id, port, &self.node.state).await
    }

    pub async fn stop(self) {
        self.listener.stop().await;
    }
}

impl Handler for FakeNode {
    async fn handle(&mut self, call: Call) -> Reply {
        while self.is_frozen.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        reply(self.id, &call, &mut self.state.lock().unwrap())
    }
}

fn reply(id: i32, call: &Call, state: &mut FakeState) -> Reply {
    state
        .requests
        .push((call.client_id.to_string(), call.api, call.version));
    let before = (
        state.topics.clone(),
        state.leaders.clone(),
        state.configs.clone(),
    );
    let reply = match call.api {
        ApiKey::ApiVersions => call.negotiate(&with_features(api_versions(state), id, state)),
        ApiKey::Metadata => call.respond(|request| metadata(id, &request, state)),
        ApiKey::DescribeCluster => {
            call.respond::<DescribeClusterRequest>(|_| describe_cluster(state))
        }
        ApiKey::DescribeQuorum => call.respond::<DescribeQuorumRequest>(|_| describe_quorum(state)),
        ApiKey::ListOffsets => call.respond(|request| list_offsets(request, state)),
        ApiKey::DescribeTopicPartitions => {
            call.respond(|request| describe_topic_partitions(request, state))
        }
        ApiKey::CreateTopics => call.respond(|request| create_topics(id, request, state)),
        ApiKey::DescribeLogDirs => {
            let directories = Vec::from_iter(state.has_log_dir.then(Default::default));
            call.reply(&DescribeLogDirsResponse::default().with_results(directories))
        }
        ApiKey::DeleteTopics => call.respond(|request| delete_topics(request, state)),
        ApiKey::CreatePartitions => call.respond(|request| create_partitions(request, state)),
        ApiKey::ElectLeaders => call.respond(|request| changes::elect_leaders(request, state)),
        ApiKey::AlterPartitionReassignments => {
            call.respond(|request| changes::reassign(request, state))
        }
        ApiKey::ListPartitionReassignments => {
            call.respond(|request| changes::ongoing(request, state))
        }
        ApiKey::DescribeConfigs => {
            call.respond(|request| changes::describe_configs(id, request, state))
        }
        ApiKey::IncrementalAlterConfigs => {
            call.respond(|request| changes::alter_configs(id, request, state))
        }
        ApiKey::UpdateFeatures => call.respond(|request: UpdateFeaturesRequest| {
            state.level = request.feature_updates[0].max_version_level;
            Default::default()
        }),
        ApiKey::CreateAcls => call.respond(|request| acls::create(request, state)),
        ApiKey::DeleteAcls => call.respond(|request| acls::delete(&request, state)),
        ApiKey::DescribeAcls => call.respond(|request| acls::describe(&request, state)),
        other => panic!("the fake broker does not serve {other:?}"),
    };
    let is_lost = before
        != (
            state.topics.clone(),
            state.leaders.clone(),
            state.configs.clone(),
        )
        && std::mem::take(&mut state.loses_response);
    if is_lost { Reply::close() } else { reply }
}

fn api_versions(state: &FakeState) -> ApiVersionsResponse {
    let mut ranges = vec![
        (ApiKey::ApiVersions, 0, state.api_versions_max),
        (ApiKey::ListOffsets, 1, 11),
        (ApiKey::Metadata, 0, 13),
        (ApiKey::CreateTopics, 2, 7),
        (ApiKey::DeleteTopics, 1, 6),
        (ApiKey::CreatePartitions, 0, 3),
        // Like Kafka 3.9, which cannot report fenced brokers.
        (ApiKey::DescribeCluster, 0, 1),
        (ApiKey::DescribeQuorum, 0, 2),
        (ApiKey::DescribeTopicPartitions, 0, 0),
        (ApiKey::ElectLeaders, 0, 2),
        (ApiKey::AlterPartitionReassignments, 0, 1),
        (ApiKey::ListPartitionReassignments, 0, 0),
        (ApiKey::DescribeConfigs, 1, 4),
        (ApiKey::IncrementalAlterConfigs, 0, 1),
        (ApiKey::UpdateFeatures, 0, 2),
        (ApiKey::CreateAcls, 1, 3),
        (ApiKey::DeleteAcls, 1, 3),
        (ApiKey::DescribeAcls, 1, 3),
    ];
    ranges.extend(
        state
            .log_dirs_version
            .map(|highest| (ApiKey::DescribeLogDirs, 1, highest)),
    );
    messages::api_versions(&ranges)
}

fn with_features(response: ApiVersionsResponse, id: i32, state: &FakeState) -> ApiVersionsResponse {
    let Some(highest) = state.supported.get(&id) else {
        return response;
    };
    let name = || text(super::METADATA_VERSION);
    response
        .with_supported_features(vec![
            SupportedFeatureKey::default()
                .with_name(name())
                .with_max_version(*highest),
        ])
        .with_finalized_features(vec![
            FinalizedFeatureKey::default()
                .with_name(name())
                .with_max_version_level(state.level),
        ])
}

fn metadata(id: i32, request: &MetadataRequest, state: &FakeState) -> MetadataResponse {
    assert!(
        !request.allow_auto_topic_creation,
        "a Metadata request must not create topics"
    );
    let brokers = state
        .brokers
        .iter()
        .map(|(broker, port)| messages::broker(*broker, "127.0.0.1", *port));
    let names: Vec<String> = match &request.topics {
        Some(requested) => requested
            .iter()
            .map(|topic| topic.name.as_ref().unwrap().to_string())
            .collect(),
        None if state.without_topics.contains(&id) => vec![],
        None => state.topics.keys().cloned().collect(),
    };
    let topics = names.iter().map(|name| {
        let id_of = state
            .topic_ids
            .get(name)
            .map_or(uuid::Uuid::nil(), |id| uuid::Uuid::from_u128(*id));
        let topic = messages::topic(name).with_topic_id(id_of);
        match state
            .topics
            .get(name)
            .filter(|_| !state.without_topics.contains(&id))
        {
            None => topic.with_error_code(3),
            Some(partitions) => topic.with_partitions(
                partitions
                    .iter()
                    .zip(0..)
                    .map(|(replicas, index)| partition(name, index, replicas, state))
                    .collect(),
            ),
        }
    });
    MetadataResponse::default()
        .with_cluster_id(Some(text(state.cluster_id.unwrap_or("fake"))))
        .with_controller_id(BrokerId(
            state
                .controller
                .filter(|_| state.uses_zookeeper)
                .unwrap_or(id),
        ))
        .with_brokers(brokers.collect())
        .with_topics(topics.collect())
}

fn partition(
    topic: &str,
    index: i32,
    replicas: &[i32],
    state: &FakeState,
) -> MetadataResponsePartition {
    let in_sync = replicas
        .iter()
        .filter(|replica| !state.out_of_sync.contains(*replica));
    let leader = state
        .leaders
        .get(&(topic.to_owned(), index))
        .or(replicas.first())
        .copied()
        .unwrap_or(-1);
    let epoch = state
        .epochs
        .get(&(topic.to_owned(), index))
        .copied()
        .unwrap_or(-1);
    messages::partition(index, leader, epoch, replicas)
        .with_isr_nodes(in_sync.copied().map(BrokerId).collect())
}

fn describe_cluster(state: &FakeState) -> DescribeClusterResponse {
    let broker = |(id, port): (&i32, &u16)| {
        DescribeClusterBroker::default()
            .with_broker_id(BrokerId(*id))
            .with_host(text("127.0.0.1"))
            .with_port(i32::from(*port))
    };
    DescribeClusterResponse::default()
        .with_cluster_id(text("fake"))
        .with_brokers(state.brokers.iter().map(broker).collect())
}

fn describe_quorum(state: &FakeState) -> DescribeQuorumResponse {
    let partition = match state.controller {
        None => PartitionData::default().with_error_code(6),
        Some(leader) => {
            let voter = |id: &i32| {
                ReplicaState::default()
                    .with_replica_id(BrokerId(*id))
                    .with_log_end_offset(60)
            };
            PartitionData::default()
                .with_leader_id(BrokerId(leader))
                .with_leader_epoch(3)
                .with_high_watermark(60)
                .with_current_voters(state.brokers.keys().map(voter).collect())
        }
    };
    let topic = TopicData::default()
        .with_topic_name(TopicName(text("__cluster_metadata")))
        .with_partitions(vec![partition]);
    DescribeQuorumResponse::default().with_topics(vec![topic])
}

/// A consumer (-1) gets the high watermark, a debugging client (-2) the log end. Partitions missing
/// from `ends` get NOT_LEADER_OR_FOLLOWER.
fn list_offsets(request: ListOffsetsRequest, state: &FakeState) -> ListOffsetsResponse {
    let sees_all = request.replica_id.0 == -2;
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let response = ListOffsetsPartitionResponse::default()
                .with_partition_index(partition.partition_index);
            match state
                .ends
                .get(&(topic.name.to_string(), partition.partition_index))
            {
                Some((high_watermark, log_end)) => {
                    response.with_offset(if sees_all { *log_end } else { *high_watermark })
                }
                None => response.with_error_code(6),
            }
        });
        let partitions = partitions.collect();
        ListOffsetsTopicResponse::default()
            .with_name(topic.name)
            .with_partitions(partitions)
    });
    ListOffsetsResponse::default().with_topics(topics.collect())
}

/// Lists only partitions with eligible replicas. The last known ELR is null except for partition 0.
fn describe_topic_partitions(
    request: DescribeTopicPartitionsRequest,
    state: &FakeState,
) -> DescribeTopicPartitionsResponse {
    let topics = request.topics.into_iter().map(|requested| {
        let topic =
            DescribeTopicPartitionsResponseTopic::default().with_name(Some(requested.name.clone()));
        let of_topic = state
            .eligible
            .iter()
            .filter(|((name, _), _)| name.as_str() == requested.name.as_str());
        let partitions = of_topic.map(|((_, index), eligible)| {
            DescribeTopicPartitionsResponsePartition::default()
                .with_partition_index(*index)
                .with_eligible_leader_replicas(Some(
                    eligible.iter().copied().map(BrokerId).collect(),
                ))
                .with_last_known_elr((*index == 0).then(Vec::new))
        });
        let partitions: Vec<_> = partitions.collect();
        topic
            .with_error_code(if partitions.is_empty() { 3 } else { 0 })
            .with_partitions(partitions)
    });
    DescribeTopicPartitionsResponse::default().with_topics(topics.collect())
}

fn create_topics(
    id: i32,
    request: CreateTopicsRequest,
    state: &mut FakeState,
) -> CreateTopicsResponse {
    let results = request.topics.into_iter().map(|topic| {
        let code = if state.uses_zookeeper && state.controller != Some(id) {
            41
        } else if state
            .required_factor
            .is_some_and(|factor| factor != topic.replication_factor)
        {
            44
        } else {
            state
                .errors
                .pop_front()
                .unwrap_or(if state.topics.contains_key(topic.name.as_str()) {
                    36
                } else {
                    0
                })
        };
        if code == 0 && (!request.validate_only || state.ignores_validate_only) {
            let counted = vec![vec![1]; usize::try_from(topic.num_partitions).unwrap_or(0)];
            let assigned = topic
                .assignments
                .iter()
                .map(|partition| partition.broker_ids.iter().map(|id| id.0).collect());
            let partitions = if topic.assignments.is_empty() {
                counted
            } else {
                assigned.collect()
            };
            state.topics.insert(topic.name.to_string(), partitions);
            state.topics_created += 1;
            state
                .topic_ids
                .insert(topic.name.to_string(), state.topics_created);
            let config = topic.configs.iter().filter_map(|config| {
                Some((config.name.to_string(), config.value.as_ref()?.to_string()))
            });
            state
                .configs
                .insert((2, topic.name.to_string()), config.collect());
        }
        CreatableTopicResult::default()
            .with_name(topic.name)
            .with_error_code(code)
            .with_error_message((code != 0).then(|| text("refused")))
    });
    let mut results: Vec<_> = results.collect();
    if std::mem::take(&mut state.omits_topic) {
        results.pop();
    }
    let is_throttled = results.iter().any(|result| result.error_code == 89);
    CreateTopicsResponse::default()
        .with_topics(results)
        .with_throttle_time_ms(if is_throttled { 45_000 } else { 0 })
}

fn delete_topics(request: DeleteTopicsRequest, state: &mut FakeState) -> DeleteTopicsResponse {
    let results = request.topics.into_iter().map(|topic| {
        if state.is_deletion_disabled {
            return DeletableTopicResult::default()
                .with_name(topic.name)
                .with_error_code(73);
        }
        let removed = state.topics.remove(topic.name.as_ref().unwrap().as_str());
        let id = state
            .topic_ids
            .remove(topic.name.as_ref().unwrap().as_str())
            .map_or(uuid::Uuid::nil(), uuid::Uuid::from_u128);
        DeletableTopicResult::default()
            .with_topic_id(id)
            .with_name(topic.name)
            .with_error_code(if removed.is_some() { 0 } else { 3 })
    });
    let results = results.collect();
    DeleteTopicsResponse::default().with_responses(results)
}

fn create_partitions(
    request: CreatePartitionsRequest,
    state: &mut FakeState,
) -> CreatePartitionsResponse {
    let results = request.topics.into_iter().map(|topic| {
        let to = usize::try_from(topic.count).unwrap();
        let code = match state.topics.get_mut(topic.name.as_str()) {
            None => 3,
            Some(partitions) if partitions.len() >= to => 37,
            Some(partitions) => {
                partitions.resize(to, vec![1]);
                0
            }
        };
        CreatePartitionsTopicResult::default()
            .with_name(topic.name)
            .with_error_code(code)
    });
    let results = results.collect();
    CreatePartitionsResponse::default().with_results(results)
}
