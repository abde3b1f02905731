//! The cluster as one client knows it. Java's counterparts: `MetadataSnapshot`, `Cluster`.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use chaos_common::ids::{
    BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition,
    UpdateVersion,
};

/// The cluster as one client knows it.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The client's update count when this snapshot was created.
    pub update_version: UpdateVersion,
    /// The nodes, shuffled so that clients do not all contact the same one first.
    pub nodes: Vec<(BrokerId, HostPort)>,
    /// The cluster's id.
    pub cluster_id: Option<Arc<str>>,
    /// The controller id from the Metadata response.
    pub controller: Option<BrokerId>,

    /// Read for every record. The names come from the plan or the cluster's administrator, so the
    /// hash need not resist attacks.
    pub(crate) topics: TopicMap,
    /// One entry of `topics`. Most producers have one topic and pass the same name for every
    /// record, which then needs no lookup.
    first: Option<(TopicName, Arc<TopicView>)>,
}

/// Topics by name.
pub type TopicMap = FxHashMap<TopicName, Arc<TopicView>>;

/// One topic in a [`Snapshot`].
#[derive(Clone, Debug, PartialEq)]
pub struct TopicView {
    /// Its id, if brokers report one.
    pub id: Option<TopicId>,
    /// Whether it is internal.
    pub internal: bool,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionView>,
    /// Partition indexes (not positions in `partitions`) of the partitions with a known leader,
    /// ascending.
    pub available: Vec<PartitionIndex>,
}

/// One partition in a [`TopicView`].
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionView {
    /// Its index.
    pub index: PartitionIndex,
    /// The reported leader, which may be missing from the node list.
    pub named_leader: Option<BrokerId>,
    /// The leader epoch, if it can be trusted.
    pub epoch: Option<LeaderEpoch>,
    /// All replicas.
    pub replicas: Arc<[BrokerId]>,
    /// The in-sync replicas.
    pub isr: Arc<[BrokerId]>,
    /// The offline replicas.
    pub offline: Arc<[BrokerId]>,
}

impl TopicView {
    /// Whether the leader of a partition is known to be up.
    #[inline]
    pub fn is_available(&self, index: PartitionIndex) -> bool {
        self.available.binary_search(&index).is_ok()
    }

    /// The number of partitions, including those without a leader.
    #[inline]
    pub fn partition_count(&self) -> u32 {
        u32::try_from(self.partitions.len()).unwrap_or(u32::MAX)
    }

    /// A partition by index.
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionView> {
        let position = usize::try_from(index.0).ok()?;
        // Indexes are dense, unless a stale response was dropped for a partition that was not
        // cached.
        match self.partitions.get(position) {
            Some(partition) if partition.index == index => Some(partition),
            _ => self
                .partitions
                .binary_search_by_key(&index, |partition| partition.index)
                .ok()
                .map(|found| &self.partitions[found]),
        }
    }
}

impl Snapshot {
    /// The snapshot before the first response: the bootstrap list with ids -1, -2, ... in
    /// configured order.
    pub fn bootstrap(addresses: &[HostPort], update_version: UpdateVersion) -> Self {
        let nodes = (1..)
            .zip(addresses)
            .map(|(number, address)| (BrokerId(-number), address.clone()))
            .collect();
        Self {
            update_version,
            nodes,
            ..Self::default()
        }
    }

    /// A snapshot from its parts; partitions whose leader is not among `nodes` have no known
    /// leader.
    #[must_use]
    pub fn new(
        update_version: UpdateVersion,
        nodes: Vec<(BrokerId, HostPort)>,
        cluster_id: Option<Arc<str>>,
        controller: Option<BrokerId>,
        mut topics: TopicMap,
    ) -> Self {
        for topic in topics.values_mut() {
            let available = available_partitions(&topic.partitions, &nodes);
            if available != topic.available {
                Arc::make_mut(topic).available = available;
            }
        }
        Self {
            update_version,
            nodes,
            cluster_id,
            controller,
            topics,
            first: None,
        }
        .with_first()
    }

    /// Call this after every change to `topics`.
    pub(crate) fn with_first(mut self) -> Self {
        self.first = self
            .topics
            .iter()
            .next()
            .map(|(name, view)| (name.clone(), Arc::clone(view)));
        self
    }

    /// A copy with these leaders and nodes. It keeps the version, because this is not an update.
    /// Unknown partitions are ignored.
    pub fn with_leaders(
        &self,
        leaders: &[(TopicPartition, BrokerId, LeaderEpoch)],
        nodes: Vec<(BrokerId, HostPort)>,
    ) -> Self {
        let mut topics = self.topics.clone();
        for (at, leader, epoch) in leaders {
            let Some(topic) = topics.get_mut(&at.topic) else {
                continue;
            };
            if let Some(partition) = Arc::make_mut(topic)
                .partitions
                .iter_mut()
                .find(|partition| partition.index == at.partition)
            {
                partition.named_leader = Some(*leader);
                partition.epoch = Some(*epoch);
            }
        }
        Self::new(
            self.update_version,
            nodes,
            self.cluster_id.clone(),
            self.controller,
            topics,
        )
    }

    /// A topic, if it is known.
    #[inline]
    pub fn topic(&self, name: &TopicName) -> Option<&Arc<TopicView>> {
        match &self.first {
            Some((first, view)) if Arc::ptr_eq(&first.0, &name.0) => Some(view),
            _ => self.topics.get(name),
        }
    }

    /// All topics.
    #[must_use]
    pub fn topics(&self) -> &TopicMap {
        &self.topics
    }

    /// How many partitions a topic has; `None` if it is unknown.
    pub fn partition_count(&self, name: &TopicName) -> Option<u32> {
        self.topic(name).map(|topic| topic.partition_count())
    }

    /// A node's address.
    pub fn address_of(&self, node: BrokerId) -> Option<&HostPort> {
        self.nodes
            .iter()
            .find(|(id, _)| *id == node)
            .map(|(_, address)| address)
    }

    /// The leader of a partition and its epoch, if the leader is known to be up.
    pub fn leader(
        &self,
        name: &TopicName,
        index: PartitionIndex,
    ) -> Option<(BrokerId, Option<LeaderEpoch>)> {
        let partition = self.topic(name)?.partition(index)?;
        let leader = partition.named_leader?;
        self.address_of(leader).map(|_| (leader, partition.epoch))
    }
}

fn available_partitions(
    partitions: &[PartitionView],
    nodes: &[(BrokerId, HostPort)],
) -> Vec<PartitionIndex> {
    let is_up = |leader: BrokerId| nodes.iter().any(|(id, _)| *id == leader);
    partitions
        .iter()
        .filter(|partition| partition.named_leader.is_some_and(is_up))
        .map(|partition| partition.index)
        .collect()
}
