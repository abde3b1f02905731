//! Three fake brokers that keep topics and count the bytes written to them. A broker is down while
//! the file `down-ID` exists. The user may not describe the quorum while the file `no-quorum`
//! exists, or the log directories with `no-log-dirs`, which the test's own client still may.
//! `fail-next-alter` makes one change of properties fail. With `old-apis`, the brokers lack
//! ListTransactions and the later versions of LeaveGroup, as Kafka 2.3 does.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use chaos_common::ids::HostPort;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::*;

use super::groups::Groups;
use super::logs::Logs;
use super::matrix::{PROPERTY, SMALL_DISK_BYTES, State};
use super::rules::Rules;
use chaos_fake_broker::messages::{self, text};
use chaos_fake_broker::{Call, Reply, listen_on_thread};

const CONTROLLER: BrokerId = BrokerId(9);
const UNKNOWN_TOPIC: i16 = 3;
const UNKNOWN_SERVER_ERROR: i16 = -1;
const NOT_COORDINATOR: i16 = 16;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const GROUP_AUTHORIZATION_FAILED: i16 = 30;
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const TOPIC_ALREADY_EXISTS: i16 = 36;
const POLICY_VIOLATION: i16 = 44;
const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
const TOPIC_DELETION_DISABLED: i16 = 73;
const TOPIC_RESOURCE: i8 = 2;
const DYNAMIC_BROKER_SOURCE: i8 = 2;
const DEFAULT_SOURCE: i8 = 5;

struct Partition {
    replicas: Vec<i32>,
    bytes: i64,
}

struct Cluster {
    state: State,
    folder: PathBuf,
    ports: Vec<u16>,
    topics: BTreeMap<String, Vec<Partition>>,
    /// The dynamic value of [`PROPERTY`].
    property: Option<String>,
    groups: Groups,
    logs: Logs,
    rules: Rules,
}

/// Returns the listeners.
pub(super) fn start(state: State, folder: PathBuf) -> Vec<HostPort> {
    let topics = [(
        "orders".to_owned(),
        vec![Partition {
            replicas: vec![0, 1, 2],
            bytes: 0,
        }],
    )]
    .into();
    let rules = Rules {
        state,
        folder: folder.clone(),
    };
    let cluster = Arc::new(Mutex::new(Cluster {
        state,
        folder,
        ports: Vec::new(),
        topics,
        property: None,
        groups: Groups::new(),
        logs: Logs::default(),
        rules,
    }));
    let listen = |id| {
        let cluster = Arc::clone(&cluster);
        listen_on_thread(move || {
            let cluster = Arc::clone(&cluster);
            move |call: Call| cluster.lock().unwrap().reply(id, &call)
        })
    };
    let addresses = [0, 1, 2].map(listen);
    cluster.lock().unwrap().ports = addresses.iter().map(std::net::SocketAddr::port).collect();
    addresses.map(HostPort::from).into()
}

impl Cluster {
    fn is_up(&self, broker: i32) -> bool {
        self.state.live().contains(&broker) && !self.folder.join(format!("down-{broker}")).exists()
    }

    /// For a request that only a coordinator would serve.
    fn coordinator_error(&self, resource: &str, operation: &str) -> i16 {
        match resource {
            _ if self.rules.allows(resource, operation) => NOT_COORDINATOR,
            "group" => GROUP_AUTHORIZATION_FAILED,
            _ => TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        }
    }

    fn registered(&self) -> std::ops::Range<i32> {
        0..if self.state == State::FencedWithoutReplicas {
            4
        } else {
            3
        }
    }

    fn port(&self, broker: i32) -> u16 {
        self.ports.get(broker as usize).copied().unwrap_or(1)
    }

    fn reply(&mut self, broker: i32, call: &Call) -> Reply {
        match call.api {
            _ if !self.is_up(broker) => Reply::close(),
            ApiKey::ApiVersions => call.negotiate(&self.versions()),
            ApiKey::Metadata => call.respond(|request| self.metadata(request)),
            ApiKey::DescribeCluster => call.respond(|request| self.describe(&request)),
            ApiKey::DescribeQuorum if self.folder.join("no-quorum").exists() => call.reply(
                &DescribeQuorumResponse::default().with_error_code(CLUSTER_AUTHORIZATION_FAILED),
            ),
            ApiKey::DescribeQuorum => call.respond::<DescribeQuorumRequest>(|_| quorum()),
            ApiKey::DescribeLogDirs
                if self.folder.join("no-log-dirs").exists()
                    && call.client_id.as_str() != "test" =>
            {
                call.reply(
                    &DescribeLogDirsResponse::default()
                        .with_error_code(CLUSTER_AUTHORIZATION_FAILED),
                )
            }
            ApiKey::DescribeLogDirs => {
                call.respond::<DescribeLogDirsRequest>(|_| self.log_dirs(broker))
            }
            ApiKey::DescribeConfigs => call.respond(|request| self.configs(request)),
            ApiKey::IncrementalAlterConfigs => call.respond(|request| self.alter(request)),
            ApiKey::CreateTopics => call.respond(|request| self.create(request)),
            ApiKey::DeleteTopics => call.respond(|request| self.delete(request)),
            ApiKey::ListOffsets if call.client_id.as_str() == "test" => {
                call.respond(|request| self.logs.offsets(request))
            }
            // The brokers serve no Fetch request, so an audit must find nothing to read.
            ApiKey::ListOffsets => call.respond(|request| Logs::default().offsets(request)),
            ApiKey::ListPartitionReassignments if self.folder.join("no-reassignments").exists() => {
                call.reply(
                    &ListPartitionReassignmentsResponse::default()
                        .with_error_code(CLUSTER_AUTHORIZATION_FAILED),
                )
            }
            ApiKey::ListPartitionReassignments => call.reply(&self.reassignments()),
            ApiKey::ListGroups => call.reply(&self.groups.list()),
            ApiKey::DescribeGroups => call.respond(|request: DescribeGroupsRequest| {
                let group = self.groups.describe(&request.groups[0]).unwrap_or_else(|| {
                    DescribedGroup::default()
                        .with_error_code(self.coordinator_error("group", "Describe"))
                });
                DescribeGroupsResponse::default().with_groups(vec![group])
            }),
            ApiKey::JoinGroup => call.respond(|request| self.groups.join(&request)),
            ApiKey::LeaveGroup if !self.rules.allows("group", "Read") => call
                .reply(&LeaveGroupResponse::default().with_error_code(GROUP_AUTHORIZATION_FAILED)),
            ApiKey::LeaveGroup => call.respond(|request| self.groups.leave(&request)),
            ApiKey::Heartbeat => call.reply(
                &HeartbeatResponse::default()
                    .with_error_code(self.coordinator_error("group", "Read")),
            ),
            ApiKey::EndTxn => call.reply(
                &EndTxnResponse::default()
                    .with_error_code(self.coordinator_error("transaction", "Write")),
            ),
            ApiKey::DeleteGroups if !self.rules.allows("group", "Delete") => {
                let result =
                    DeletableGroupResult::default().with_error_code(GROUP_AUTHORIZATION_FAILED);
                call.reply(&DeleteGroupsResponse::default().with_results(vec![result]))
            }
            ApiKey::DeleteGroups => call.respond(|request| self.groups.delete(request)),
            ApiKey::OffsetCommit => call.respond(|request| self.groups.commit(request)),
            ApiKey::FindCoordinator => {
                let coordinator = FindCoordinatorResponse::default().with_node_id(BrokerId(broker));
                call.reply(
                    &coordinator
                        .with_host(text("127.0.0.1"))
                        .with_port(self.port(broker).into()),
                )
            }
            ApiKey::OffsetFetch => call.respond(|request| self.groups.fetch(request)),
            ApiKey::InitProducerId => call.respond(|request: InitProducerIdRequest| {
                if request.transactional_id.is_some() && !self.rules.allows("transaction", "Write")
                {
                    return InitProducerIdResponse::default()
                        .with_error_code(TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
                }
                self.logs.init(&request)
            }),
            // As in Kafka, only the coordinator lists a transaction.
            ApiKey::ListTransactions if broker == 1 => call.reply(&self.logs.transactions()),
            ApiKey::ListTransactions => call.reply(&ListTransactionsResponse::default()),
            ApiKey::Produce => call.produce(|request| self.append(request)),
            // The commands are interrupted before they depend on any other.
            _ => Reply::close(),
        }
    }

    /// Two states have brokers that cannot list fenced ones, as before Kafka 4.0. There, only the
    /// replicas show what is missing.
    fn versions(&self) -> ApiVersionsResponse {
        let lists_fenced = !matches!(self.state, State::Stopped | State::AllButOneDown);
        let mut ranges = vec![
            (ApiKey::ApiVersions, 0, 4),
            (ApiKey::Metadata, 0, 12),
            (ApiKey::DescribeCluster, 0, if lists_fenced { 2 } else { 1 }),
            (ApiKey::DescribeQuorum, 0, 1),
            (ApiKey::DescribeLogDirs, 1, 4),
            (ApiKey::DescribeConfigs, 1, 4),
            (ApiKey::IncrementalAlterConfigs, 0, 1),
            (ApiKey::CreateTopics, 2, 7),
            (ApiKey::CreatePartitions, 0, 3),
            (ApiKey::DeleteTopics, 6, 6),
            (ApiKey::ListOffsets, 1, 7),
            (ApiKey::ListPartitionReassignments, 0, 0),
            (ApiKey::ListGroups, 0, 4),
            (ApiKey::DeleteGroups, 0, 2),
            (ApiKey::DescribeGroups, 0, 5),
            (ApiKey::Heartbeat, 0, 4),
            (ApiKey::AddPartitionsToTxn, 0, 3),
            (ApiKey::EndTxn, 0, 3),
            (ApiKey::FindCoordinator, 0, 3),
            (ApiKey::OffsetCommit, 2, 8),
            (ApiKey::OffsetFetch, 2, 8),
            (ApiKey::InitProducerId, 0, 4),
            (ApiKey::Produce, 3, 9),
            (ApiKey::Fetch, 4, 12),
            (ApiKey::JoinGroup, 0, 5),
        ];
        if self.folder.join("old-apis").exists() {
            ranges.push((ApiKey::LeaveGroup, 0, 2));
        } else {
            ranges.extend([(ApiKey::LeaveGroup, 0, 5), (ApiKey::ListTransactions, 0, 1)]);
        }
        messages::api_versions(&ranges)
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
            let Some(partitions) = self.topics.get(name) else {
                return messages::topic(name).with_error_code(UNKNOWN_TOPIC);
            };
            let is_being_added =
                |replica| self.state == State::Reassigning && name == "orders" && replica == 2;
            let partition = |(Partition { replicas, .. }, index): (&Partition, _)| {
                let isr = replicas
                    .iter()
                    .copied()
                    .filter(|replica| self.is_up(*replica) && !is_being_added(*replica));
                messages::partition(index, isr.clone().next().unwrap_or(-1), 0, replicas)
                    .with_isr_nodes(isr.map(BrokerId).collect())
            };
            messages::topic(name)
                .with_partitions(partitions.iter().zip(0..).map(partition).collect())
        };
        let topic = |name: &String| {
            if request.include_topic_authorized_operations {
                topic(name).with_topic_authorized_operations(self.rules.operations_on_topic(name))
            } else {
                topic(name)
            }
        };
        let brokers = self
            .registered()
            .filter(|id| self.is_up(*id))
            .map(|id| messages::broker(id, "127.0.0.1", self.port(id)));
        MetadataResponse::default()
            .with_cluster_id(Some(text("fake")))
            .with_brokers(brokers.collect())
            .with_topics(names.iter().map(topic).collect())
    }

    fn reassignments(&self) -> ListPartitionReassignmentsResponse {
        let partition =
            OngoingPartitionReassignment::default().with_adding_replicas(vec![BrokerId(2)]);
        let topic = OngoingTopicReassignment::default()
            .with_name(TopicName(text("orders")))
            .with_partitions(vec![partition]);
        ListPartitionReassignmentsResponse::default().with_topics(Vec::from_iter(
            (self.state == State::Reassigning).then_some(topic),
        ))
    }

    fn describe(&self, request: &DescribeClusterRequest) -> DescribeClusterResponse {
        let broker = |id| {
            let broker = DescribeClusterBroker::default()
                .with_broker_id(BrokerId(id))
                .with_is_fenced(!self.is_up(id));
            broker
                .with_host(text("127.0.0.1"))
                .with_port(self.port(id).into())
        };
        let listed = self
            .registered()
            .filter(|id| self.is_up(*id) || request.include_fenced_brokers);
        DescribeClusterResponse::default()
            .with_cluster_id(text("fake"))
            .with_brokers(listed.map(broker).collect())
    }

    fn log_dirs(&self, broker: i32) -> DescribeLogDirsResponse {
        let topic = |(name, partitions): (&String, &Vec<Partition>)| {
            let replicas = partitions
                .iter()
                .zip(0..)
                .filter(|(partition, _)| partition.replicas.contains(&broker));
            let replicas = replicas.map(|(partition, index)| {
                DescribeLogDirsPartition::default()
                    .with_partition_index(index)
                    .with_partition_size(partition.bytes)
            });
            DescribeLogDirsTopic::default()
                .with_name(TopicName(text(name)))
                .with_partitions(replicas.collect())
        };
        let topics = Vec::from_iter(self.topics.iter().map(topic));
        let used: i64 = topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|partition| partition.partition_size)
            .sum();
        let total = if broker == 2 && self.state.has_small_disk() {
            SMALL_DISK_BYTES
        } else {
            1 << 40
        };
        let directory = DescribeLogDirsResult::default()
            .with_total_bytes(total)
            .with_usable_bytes(total - used);
        DescribeLogDirsResponse::default().with_results(vec![
            directory.with_log_dir(text("/data")).with_topics(topics),
        ])
    }

    /// Like a controller with a rack for each broker, it chooses fenced brokers as followers.
    fn place(&self, topic: &CreatableTopic) -> Vec<Vec<i32>> {
        if !topic.assignments.is_empty() {
            return topic
                .assignments
                .iter()
                .map(|partition| partition.broker_ids.iter().map(|id| id.0).collect())
                .collect();
        }
        let leaders = self
            .state
            .live()
            .iter()
            .copied()
            .cycle()
            .take(topic.num_partitions as usize);
        let replicas = |leader| {
            self.registered()
                .cycle()
                .skip(leader as usize)
                .take(topic.replication_factor as usize)
                .collect()
        };
        leaders.map(replicas).collect()
    }

    fn create(&mut self, request: CreateTopicsRequest) -> CreateTopicsResponse {
        let mut response = CreateTopicsResponse::default();
        for topic in request.topics {
            let code = if !self.rules.allows("topic", "Create")
                && !self.rules.allows("cluster", "Create")
            {
                TOPIC_AUTHORIZATION_FAILED
            } else if self.topics.contains_key(topic.name.as_str()) {
                TOPIC_ALREADY_EXISTS
            } else if !self.rules.accepts(&topic) {
                POLICY_VIOLATION
            } else {
                0
            };
            if code == 0 && !request.validate_only {
                let partitions = self
                    .place(&topic)
                    .into_iter()
                    .map(|replicas| Partition { replicas, bytes: 0 })
                    .collect();
                self.topics.insert(topic.name.to_string(), partitions);
            }
            response.topics.push(
                CreatableTopicResult::default()
                    .with_name(topic.name)
                    .with_error_code(code),
            );
        }
        response
    }

    fn delete(&mut self, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
        let results = request.topics.into_iter().map(|topic| {
            let name = topic.name.as_ref().unwrap().as_str();
            let code = if !self.rules.deletes_topics() {
                TOPIC_DELETION_DISABLED
            } else if !self.rules.allows_on_topic(name, "Delete") {
                TOPIC_AUTHORIZATION_FAILED
            } else {
                self.topics.remove(name).map_or(UNKNOWN_TOPIC, |_| 0)
            };
            DeletableTopicResult::default()
                .with_name(topic.name)
                .with_error_code(code)
        });
        DeleteTopicsResponse::default().with_responses(results.collect())
    }

    fn configs(&self, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
        let entry = |name, value: &str| {
            DescribeConfigsResourceResult::default()
                .with_name(text(name))
                .with_value(Some(text(value)))
        };
        let results = request.resources.into_iter().map(|resource| {
            let config = match (resource.resource_type, &self.property) {
                (TOPIC_RESOURCE, _) => entry("min.insync.replicas", "2"),
                (_, Some(value)) => {
                    entry(PROPERTY, value).with_config_source(DYNAMIC_BROKER_SOURCE)
                }
                (_, None) => entry(PROPERTY, "15000").with_config_source(DEFAULT_SOURCE),
            };
            DescribeConfigsResult::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
                .with_configs(vec![config])
        });
        DescribeConfigsResponse::default().with_results(results.collect())
    }

    fn alter(
        &mut self,
        request: IncrementalAlterConfigsRequest,
    ) -> IncrementalAlterConfigsResponse {
        let code = if !self.rules.allows("cluster", "AlterConfigs") {
            CLUSTER_AUTHORIZATION_FAILED
        } else if std::fs::remove_file(self.folder.join("fail-next-alter")).is_ok() {
            UNKNOWN_SERVER_ERROR
        } else {
            0
        };
        let responses = request.resources.into_iter().map(|resource| {
            for config in resource.configs.iter().filter(|config| {
                config.name.as_str() == PROPERTY && code == 0 && !request.validate_only
            }) {
                self.property = config
                    .value
                    .as_ref()
                    .filter(|_| config.config_operation == 0)
                    .map(ToString::to_string);
            }
            AlterConfigsResourceResponse::default()
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name)
                .with_error_code(code)
        });
        IncrementalAlterConfigsResponse::default().with_responses(responses.collect())
    }

    fn append(&mut self, request: &ProduceRequest) -> ProduceResponse {
        self.logs.append(request);
        messages::produced(request, |topic, data, response| {
            let Some(partitions) = self.topics.get_mut(topic.name.as_str()) else {
                return response.with_error_code(UNKNOWN_TOPIC);
            };
            partitions[data.index as usize].bytes += data
                .records
                .as_ref()
                .map_or(0, |records| records.len() as i64);
            response
        })
    }
}

fn quorum() -> DescribeQuorumResponse {
    let voters = vec![ReplicaState::default().with_replica_id(CONTROLLER)];
    let partition = PartitionData::default()
        .with_leader_id(CONTROLLER)
        .with_current_voters(voters);
    let topic = TopicData::default()
        .with_topic_name(TopicName(text("__cluster_metadata")))
        .with_partitions(vec![partition]);
    DescribeQuorumResponse::default().with_topics(vec![topic])
}
