//! Decoded admin responses.

use crate::wire::error::ErrorCode;
use chaos_common::ids::{
    BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition,
};

/// One broker's Metadata response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// The controller id in the response. In KRaft this is **a random live broker** that forwards
    /// requests; [`QuorumView::leader`] is the active controller.
    pub controller: Option<BrokerId>,
    /// The unfenced brokers, sorted by id.
    pub brokers: Vec<BrokerView>,
    /// The topics, sorted by name. Requested topics that the broker does not know carry an error.
    pub topics: Vec<TopicView>,
}

impl ClusterView {
    /// A topic that the broker knows.
    #[must_use]
    pub fn topic(&self, name: &TopicName) -> Option<&TopicView> {
        self.topics
            .iter()
            .find(|topic| topic.name == *name && topic.error.is_none())
    }

    /// A partition that the broker knows.
    pub fn partition(&self, partition: &TopicPartition) -> Option<&PartitionView> {
        self.topic(&partition.topic)?.partition(partition.partition)
    }

    /// Whether the response lists this broker.
    #[must_use]
    pub fn lists(&self, broker: BrokerId) -> bool {
        self.brokers.iter().any(|view| view.id == broker)
    }
}

/// A broker as listed in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerView {
    /// Its id.
    pub id: BrokerId,
    /// Its advertised listener.
    pub listener: HostPort,
    /// Its rack.
    pub rack: Option<String>,
    /// Whether the controller has fenced it; only `DescribeCluster` lists fenced brokers.
    pub is_fenced: bool,
}

/// A topic as one broker sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicView {
    /// Its name.
    pub name: TopicName,
    /// Its id; `None` if the broker did not report one.
    pub id: Option<TopicId>,
    /// Whether it is an internal topic.
    pub is_internal: bool,
    /// The topic's error code (3: unknown topic).
    pub error: Option<ErrorCode>,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionView>,
}

impl TopicView {
    /// One of its partitions.
    pub fn partition(&self, partition: PartitionIndex) -> Option<&PartitionView> {
        self.partitions
            .iter()
            .find(|view| view.partition == partition)
    }
}

/// A partition as one broker sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionView {
    /// Its index.
    pub partition: PartitionIndex,
    /// The partition's error code (5: no leader).
    pub error: Option<ErrorCode>,
    /// Its leader, if any.
    pub leader: Option<BrokerId>,
    /// The leader epoch; `None` if not reported.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The assigned replicas, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// In-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas that are down.
    pub offline: Vec<BrokerId>,
}

impl PartitionView {
    /// A partition without errors, led by the first replica of its ISR.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn sample(index: i32, epoch: Option<i32>, replicas: &[i32], isr: &[i32]) -> Self {
        let [replicas, isr] =
            [replicas, isr].map(|ids| ids.iter().copied().map(BrokerId).collect::<Vec<_>>());
        let leader = isr.first().copied();
        let leader_epoch = epoch.map(LeaderEpoch);
        Self {
            partition: PartitionIndex(index),
            error: None,
            leader,
            leader_epoch,
            replicas,
            isr,
            offline: Vec::new(),
        }
    }

    /// Whether it has a leader and every replica is in sync.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.leader.is_some()
            && self.isr.len() == self.replicas.len()
            && self
                .replicas
                .iter()
                .all(|replica| self.isr.contains(replica))
    }
}

/// A `DescribeCluster` response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDescription {
    /// The cluster's id.
    pub cluster_id: String,
    /// As [`ClusterView::controller`].
    pub controller: Option<BrokerId>,
    /// Registered brokers, sorted by id.
    pub brokers: Vec<BrokerView>,
    /// Whether `brokers` includes fenced brokers (Kafka 4.0 and later).
    pub includes_fenced: bool,
}

/// The replicas outside the ISR that may lead a partition (KIP-966), as one broker sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EligibleReplicas {
    /// Eligible leader replicas: outside the ISR, but with all committed records.
    pub elr: Vec<BrokerId>,
    /// The last known leader or formerly eligible replicas. They can be elected only uncleanly.
    pub last_known: Vec<BrokerId>,
}

/// The metadata quorum as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumView {
    /// The active controller.
    pub leader: BrokerId,
    /// Its epoch.
    pub leader_epoch: LeaderEpoch,
    /// The first uncommitted offset of the metadata log.
    pub high_watermark: i64,
    /// The voters, sorted by id.
    pub voters: Vec<ReplicaView>,
    /// The observers (brokers that are not controllers), sorted by id.
    pub observers: Vec<ReplicaView>,
}

impl QuorumView {
    /// The active controller's clock at the time of the response, which it reports as its own last
    /// fetch. `None` if it reports no timestamps.
    pub fn leader_time_ms(&self) -> Option<i64> {
        self.replicas()
            .find(|replica| replica.id == self.leader)?
            .last_fetch_ms
    }

    /// Voters and observers.
    pub fn replicas(&self) -> impl Iterator<Item = &ReplicaView> {
        self.voters.iter().chain(&self.observers)
    }
}

/// How far one node has replicated the metadata log, according to the active controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaView {
    /// The node id.
    pub id: BrokerId,
    /// Its next fetch offset; `None` if unknown.
    pub log_end_offset: Option<i64>,
    /// Wall-clock time of its last fetch in ms, by the controller's clock; `None`: unknown.
    pub last_fetch_ms: Option<i64>,
    /// Wall-clock time when it was last caught up in ms, by the controller's clock; `None`:
    /// unknown.
    pub last_caught_up_ms: Option<i64>,
}

#[cfg(any(test, feature = "fixtures"))]
impl TopicView {
    pub fn orders(partitions: Vec<PartitionView>) -> Self {
        Self {
            name: "orders".into(),
            id: None,
            is_internal: false,
            error: None,
            partitions,
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl ReplicaView {
    /// A negative log end is unknown.
    pub fn sample(id: i32, end: i64, last_fetch_ms: Option<i64>) -> Self {
        Self {
            id: BrokerId(id),
            log_end_offset: (end >= 0).then_some(end),
            last_fetch_ms,
            last_caught_up_ms: None,
        }
    }
}
