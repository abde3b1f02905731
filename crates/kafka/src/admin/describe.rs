//! Read-only requests: Metadata, DescribeCluster, DescribeQuorum and ApiVersions.

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::ReplicaState;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    BrokerId as WireBrokerId, DescribeClusterRequest, DescribeClusterResponse,
    DescribeQuorumRequest, DescribeQuorumResponse, MetadataRequest, MetadataResponse,
    TopicName as WireTopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::view::{
    BrokerView, ClusterDescription, ClusterView, PartitionView, QuorumView, ReplicaView, TopicView,
};
use super::{Admin, AdminError, AttemptError, is_transient};
use crate::net::rpc::RpcError;
use crate::wire::error::ErrorCode;
use crate::wire::versions::BrokerVersions;
use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicId, TopicName};
use chaos_common::ordering::Order;

const METADATA_TOPIC: &str = "__cluster_metadata";

impl Admin {
    /// Queries one broker, without retries, for its metadata of the given topics (`None`: all).
    /// Does not auto-create topics.
    ///
    /// # Errors
    /// No response within the call timeout, or a top-level error code.
    pub async fn metadata_of(
        &self,
        broker: &HostPort,
        topics: Option<&[TopicName]>,
    ) -> Result<ClusterView, AdminError> {
        read_metadata(self.send(broker, &metadata_request(topics)).await?)
            .map_err(AttemptError::into_error)
    }

    /// The operations that the ACLs allow on each topic, which need not exist, as bits numbered by
    /// Kafka's `AclOperation`.
    pub async fn authorized_operations(
        &self,
        topics: &[TopicName],
    ) -> Result<Vec<(TopicName, i32)>, AdminError> {
        let operations = |topic: MetadataResponseTopic| {
            let is_hidden = topic.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
            // The lowest value means that the broker did not report them.
            let reported = Some(topic.topic_authorized_operations).filter(|bits| *bits != i32::MIN);
            Some((
                topic.name?.as_str().into(),
                if is_hidden { 0 } else { reported? },
            ))
        };
        let read = |response: MetadataResponse| {
            Ok(response.topics.into_iter().filter_map(operations).collect())
        };
        match self
            .send_any(
                &metadata_request(Some(topics)).with_include_topic_authorized_operations(true),
                read,
            )
            .await
        {
            // Before version 8, only a missing Describe permission can be detected.
            Err(AdminError::Rpc(RpcError::Unsendable { .. })) => {
                self.send_any(&metadata_request(Some(topics)), read).await
            }
            other => other,
        }
    }

    /// The same for the cluster, which reports none to a user without Describe. `None`: it does not
    /// report them at all.
    pub async fn cluster_operations(&self) -> Option<i32> {
        let request =
            DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
        let response = self
            .send_any(&request, Ok)
            .await
            .ok()
            .filter(|response| response.error_code == 0)?;
        Some(response.cluster_authorized_operations).filter(|bits| *bits != i32::MIN)
    }

    /// The metadata of any broker that responds.
    ///
    /// # Errors
    /// No broker responded before the retry timeout.
    pub async fn metadata(&self, topics: Option<&[TopicName]>) -> Result<ClusterView, AdminError> {
        let read = |response| {
            self.of_own_cluster(read_metadata(response)?)
                .map_err(AttemptError::Transient)
        };
        self.send_any(&metadata_request(topics), read).await
    }

    /// One broker's Metadata without topics. It fails if the client has a cluster ID, and that
    /// broker has another one.
    pub async fn own_brokers_at(&self, broker: &HostPort) -> Result<ClusterView, AdminError> {
        self.of_own_cluster(self.metadata_of(broker, Some(&[])).await?)
    }

    fn of_own_cluster(&self, view: ClusterView) -> Result<ClusterView, AdminError> {
        match &self.cluster_id {
            Some(expected) if view.cluster_id.as_ref() != Some(expected) => {
                Err(AdminError::OtherCluster {
                    found: view.cluster_id.unwrap_or_default(),
                    expected: expected.clone(),
                })
            }
            _ => Ok(view),
        }
    }

    /// The cluster's id and brokers, including fenced ones if the broker supports that.
    ///
    /// # Errors
    /// No broker responded before the retry timeout.
    pub async fn describe_cluster(&self) -> Result<ClusterDescription, AdminError> {
        // Fenced brokers need version 2. Older versions cannot encode the field, so retry without
        // it.
        match self
            .send_any(&cluster_request(true), |response| {
                read_cluster(response, true)
            })
            .await
        {
            Err(AdminError::Rpc(RpcError::Unsendable { .. })) => {
                self.send_any(&cluster_request(false), |response| {
                    read_cluster(response, false)
                })
                .await
            }
            other => other,
        }
    }

    /// Like `describe_cluster`, but queries one broker without retries.
    ///
    /// # Errors
    /// No response within the call timeout, or a top-level error code.
    pub async fn cluster_of(&self, broker: &HostPort) -> Result<ClusterDescription, AdminError> {
        let (response, includes_fenced) = match self.send(broker, &cluster_request(true)).await {
            Err(RpcError::Unsendable { .. }) => {
                (self.send(broker, &cluster_request(false)).await?, false)
            }
            other => (other?, true),
        };
        read_cluster(response, includes_fenced).map_err(AttemptError::into_error)
    }

    /// Describes the metadata quorum through any broker, which forwards the request to the active
    /// controller.
    ///
    /// # Errors
    /// No broker reached an active controller before the retry timeout.
    pub async fn describe_quorum(&self) -> Result<QuorumView, AdminError> {
        self.send_any(&quorum_request(), read_quorum).await
    }

    /// Describes the metadata quorum through one broker or controller listener, without retries.
    ///
    /// # Errors
    /// No response within the call timeout, or the node did not reach the active controller.
    pub async fn quorum_of(&self, listener: &HostPort) -> Result<QuorumView, AdminError> {
        read_quorum(self.send(listener, &quorum_request()).await?).map_err(AttemptError::into_error)
    }

    /// The active controller according to one broker.
    ///
    /// A KRaft broker names a random broker as the controller in Metadata, so that is used only if
    /// DescribeQuorum is unsupported, as in ZooKeeper mode.
    pub async fn controller_of(&self, listener: &HostPort) -> Result<BrokerId, AdminError> {
        match self.quorum_of(listener).await {
            Err(AdminError::Rpc(RpcError::Unsupported { .. })) => {
                let controller = self.metadata_of(listener, Some(&[])).await?.controller;
                controller.ok_or(AdminError::Incomplete {
                    asked: "Metadata",
                    missing: "controller",
                })
            }
            quorum => Ok(quorum?.leader),
        }
    }

    /// Checks that a listener responds to `ApiVersions` on a new connection, and returns its
    /// supported versions.
    ///
    /// # Errors
    /// The connection or the request failed.
    pub async fn api_versions(&self, listener: &HostPort) -> Result<BrokerVersions, AdminError> {
        let rpc = self.connect(listener).await?;
        Ok(rpc.versions().clone())
    }
}

impl AttemptError {
    pub(super) fn into_error(self) -> AdminError {
        match self {
            Self::Transient(error) | Self::Fatal(error) => error,
        }
    }

    pub(super) fn check(
        api: &'static str,
        code: i16,
        message: Option<&StrBytes>,
    ) -> Result<(), Self> {
        let Some(code) = ErrorCode::from_wire(code) else {
            return Ok(());
        };
        let error = AdminError::Refused {
            asked: api,
            code,
            message: message.map(ToString::to_string),
        };
        Err(if is_transient(code) {
            Self::Transient(error)
        } else {
            Self::Fatal(error)
        })
    }
}

pub(super) fn metadata_request(topics: Option<&[TopicName]>) -> MetadataRequest {
    let named =
        |topic: &TopicName| MetadataRequestTopic::default().with_name(Some(wire_name(topic)));
    MetadataRequest::default()
        .with_topics(topics.map(|names| names.iter().map(named).collect()))
        .with_allow_auto_topic_creation(false)
}

pub(super) fn read_metadata(response: MetadataResponse) -> Result<ClusterView, AttemptError> {
    AttemptError::check("Metadata", response.error_code, None)?;
    let mut brokers: Vec<_> = response.brokers.into_iter().map(metadata_broker).collect();
    brokers.order_by_key(|broker| broker.id);
    let mut topics: Vec<_> = response.topics.into_iter().map(topic_view).collect();
    topics.order_by(|left, right| left.name.cmp(&right.name));
    Ok(ClusterView {
        cluster_id: response.cluster_id.map(|id| id.to_string()),
        controller: known_broker(response.controller_id),
        brokers,
        topics,
    })
}

fn metadata_broker(broker: MetadataResponseBroker) -> BrokerView {
    BrokerView {
        id: BrokerId(broker.node_id.0),
        listener: listener(&broker.host, broker.port),
        rack: broker.rack.map(|rack| rack.to_string()),
        is_fenced: false,
    }
}

fn topic_view(topic: MetadataResponseTopic) -> TopicView {
    let mut partitions: Vec<_> = topic.partitions.into_iter().map(partition_view).collect();
    partitions.order_by_key(|partition| partition.partition);
    TopicView {
        name: topic.name.map_or_else(
            || TopicName::from(""),
            |name| TopicName::from(name.as_str()),
        ),
        id: (!topic.topic_id.is_nil()).then_some(TopicId(topic.topic_id)),
        is_internal: topic.is_internal,
        error: ErrorCode::from_wire(topic.error_code),
        partitions,
    }
}

fn partition_view(partition: MetadataResponsePartition) -> PartitionView {
    let ids = |nodes: Vec<WireBrokerId>| nodes.into_iter().map(|node| BrokerId(node.0)).collect();
    PartitionView {
        partition: PartitionIndex(partition.partition_index),
        error: ErrorCode::from_wire(partition.error_code),
        leader: known_broker(partition.leader_id),
        leader_epoch: (partition.leader_epoch >= 0).then_some(LeaderEpoch(partition.leader_epoch)),
        replicas: ids(partition.replica_nodes),
        isr: ids(partition.isr_nodes),
        offline: ids(partition.offline_replicas),
    }
}

fn cluster_request(include_fenced_brokers: bool) -> DescribeClusterRequest {
    DescribeClusterRequest::default().with_include_fenced_brokers(include_fenced_brokers)
}

fn read_cluster(
    response: DescribeClusterResponse,
    includes_fenced: bool,
) -> Result<ClusterDescription, AttemptError> {
    AttemptError::check(
        "DescribeCluster",
        response.error_code,
        response.error_message.as_ref(),
    )?;
    let view = |broker: DescribeClusterBroker| BrokerView {
        id: BrokerId(broker.broker_id.0),
        listener: listener(&broker.host, broker.port),
        rack: broker.rack.map(|rack| rack.to_string()),
        is_fenced: broker.is_fenced,
    };
    let mut brokers: Vec<_> = response.brokers.into_iter().map(view).collect();
    brokers.order_by_key(|broker| broker.id);
    let controller = known_broker(response.controller_id);
    Ok(ClusterDescription {
        cluster_id: response.cluster_id.to_string(),
        controller,
        brokers,
        includes_fenced,
    })
}

pub(super) fn quorum_request() -> DescribeQuorumRequest {
    let topic = TopicData::default()
        .with_topic_name(WireTopicName(StrBytes::from_static_str(METADATA_TOPIC)))
        .with_partitions(vec![PartitionData::default().with_partition_index(0)]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

pub(super) fn read_quorum(response: DescribeQuorumResponse) -> Result<QuorumView, AttemptError> {
    const API: &str = "DescribeQuorum";
    AttemptError::check(API, response.error_code, response.error_message.as_ref())?;
    let partition = response
        .topics
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next();
    let partition = partition.ok_or(AttemptError::Fatal(AdminError::Incomplete {
        asked: API,
        missing: "partition",
    }))?;
    AttemptError::check(API, partition.error_code, partition.error_message.as_ref())?;
    let leader = known_broker(partition.leader_id);
    Ok(QuorumView {
        leader: leader.ok_or(AttemptError::Transient(AdminError::Incomplete {
            asked: API,
            missing: "leader",
        }))?,
        leader_epoch: LeaderEpoch(partition.leader_epoch),
        high_watermark: partition.high_watermark,
        voters: replicas(partition.current_voters),
        observers: replicas(partition.observers),
    })
}

fn replicas(states: Vec<ReplicaState>) -> Vec<ReplicaView> {
    let known = |value: i64| (value >= 0).then_some(value);
    let mut views: Vec<_> = states
        .into_iter()
        .map(|state| ReplicaView {
            id: BrokerId(state.replica_id.0),
            log_end_offset: known(state.log_end_offset),
            last_fetch_ms: known(state.last_fetch_timestamp),
            last_caught_up_ms: known(state.last_caught_up_timestamp),
        })
        .collect();
    // For five minutes after a node got an empty disk, the controller also lists its old directory.
    views.order_by_key(|view| (view.id, std::cmp::Reverse(view.last_fetch_ms)));
    views.dedup_by_key(|view| view.id);
    views
}

#[test]
fn a_node_with_a_replaced_disk_has_the_offset_of_its_last_fetch() {
    let state = |(id, offset, fetch_ms): (i32, i64, i64)| {
        ReplicaState::default()
            .with_replica_id(id.into())
            .with_log_end_offset(offset)
            .with_last_fetch_timestamp(fetch_ms)
    };
    let [old, new, other] = [(1, 36, 1_000), (1, 82, 9_000), (2, 80, 8_000)];
    for listed in [[old, new, other], [other, new, old]] {
        let views = replicas(listed.map(state).into());
        assert_eq!(
            Vec::from_iter(views.iter().map(|view| (view.id.0, view.log_end_offset))),
            [(1, Some(82)), (2, Some(80))]
        );
    }
}

/// The protocol uses -1 for no broker.
pub(super) fn known_broker(id: WireBrokerId) -> Option<BrokerId> {
    (id.0 >= 0).then_some(BrokerId(id.0))
}

fn listener(host: &str, port: i32) -> HostPort {
    HostPort::new(host, u16::try_from(port).unwrap_or(0))
}

pub(super) fn wire_name(topic: &TopicName) -> WireTopicName {
    WireTopicName(text(topic.as_str()))
}

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}
