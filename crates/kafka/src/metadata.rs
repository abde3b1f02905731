//! A client's cluster metadata: an immutable snapshot, and the cell that publishes it.
//!
//! Reads take no lock, and a snapshot is replaced as a whole, so no reader sees a partial update.
//! `core::metadata` decides when to refresh it. Java's counterparts: `MetadataSnapshot`, `Cluster`.

mod cell;
#[cfg(test)]
mod loom_tests;
mod pool;

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::wire::error::ErrorCode;
use chaos_common::ids::{
    BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition,
    UpdateVersion,
};

pub use cell::SnapshotCell;
pub use pool::ViewPool;

/// The cell's synchronization primitives. The loom test in `loom_tests` substitutes its own.
mod parts {
    pub(super) use arc_swap::{ArcSwap, Guard};
    pub(super) use tokio::sync::watch;
}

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
    topics: TopicMap,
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
    /// Its error code in the Metadata response.
    pub error: Option<ErrorCode>,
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
    pub(crate) fn is_available(&self, index: PartitionIndex) -> bool {
        self.available.binary_search(&index).is_ok()
    }

    /// The number of partitions, including those without a leader.
    #[inline]
    pub(crate) fn partition_count(&self) -> u32 {
        u32::try_from(self.partitions.len()).unwrap_or(u32::MAX)
    }

    /// A partition by index.
    pub(crate) fn partition(&self, index: PartitionIndex) -> Option<&PartitionView> {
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
    /// Whether it was built from the bootstrap list, whose nodes have negative IDs.
    #[cfg(test)]
    pub(crate) fn is_bootstrap(&self) -> bool {
        self.nodes.iter().any(|(id, _)| id.0 < 0)
    }

    /// The snapshot before the first response: the bootstrap list with ids -1, -2, ... in
    /// configured order.
    pub(crate) fn bootstrap(addresses: &[HostPort], update_version: UpdateVersion) -> Self {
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
    fn with_first(mut self) -> Self {
        self.first = self
            .topics
            .iter()
            .next()
            .map(|(name, view)| (name.clone(), Arc::clone(view)));
        self
    }

    /// A copy with these leaders and nodes. It keeps the version, because this is not an update.
    /// Unknown partitions are ignored.
    pub(crate) fn with_leaders(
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
    pub(crate) fn topic(&self, name: &TopicName) -> Option<&Arc<TopicView>> {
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
    pub(crate) fn partition_count(&self, name: &TopicName) -> Option<u32> {
        self.topic(name).map(|topic| topic.partition_count())
    }

    /// A node's address.
    pub(crate) fn address_of(&self, node: BrokerId) -> Option<&HostPort> {
        self.nodes
            .iter()
            .find(|(id, _)| *id == node)
            .map(|(_, address)| address)
    }

    /// The leader of a partition and its epoch, if the leader is known to be up.
    pub(crate) fn leader(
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

/// The differences between two snapshots, for observers.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SnapshotChanges {
    /// Topics whose partition count or id changed.
    pub(crate) partition_counts: Vec<CountChange>,
    /// Partitions whose leader or epoch changed.
    pub(crate) leaders: Vec<LeaderChange>,
}

/// A change of a topic's partition count or id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CountChange {
    /// The topic's name.
    pub(crate) topic: TopicName,
    /// Its current id.
    pub(crate) topic_id: Option<TopicId>,
    /// The previous count; 0 if unknown.
    pub(crate) from: u32,
    /// The new count; 0 if unknown.
    pub(crate) to: u32,
}

/// A change of a partition's leader, leader epoch or topic id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LeaderChange {
    /// The affected partition.
    pub(crate) partition: TopicPartition,
    /// The topic's id.
    pub(crate) topic_id: Option<TopicId>,
    /// The previous leader, if known.
    pub(crate) from: Option<BrokerId>,
    /// The new leader, if known.
    pub(crate) to: Option<BrokerId>,
    /// The new leader epoch.
    pub(crate) epoch: Option<LeaderEpoch>,
}

impl SnapshotChanges {
    /// Compares two snapshots topic by topic. A topic view that both share costs only a pointer
    /// comparison.
    pub(crate) fn between(old: &Snapshot, new: &Snapshot) -> Self {
        let mut changes = Self::default();
        for (name, topic) in &new.topics {
            match old.topic(name) {
                Some(before) if Arc::ptr_eq(before, topic) => {}
                before => {
                    changes.compare_topic(
                        name,
                        before.map(|before| (old, &**before)),
                        (new, topic),
                    );
                }
            }
        }
        for (name, before) in old
            .topics
            .iter()
            .filter(|(name, _)| !new.topics.contains_key(*name))
        {
            changes.partition_counts.push(CountChange {
                topic: name.clone(),
                topic_id: None,
                from: before.partition_count(),
                to: 0,
            });
        }
        changes
    }

    fn compare_topic(
        &mut self,
        name: &TopicName,
        old: Option<(&Snapshot, &TopicView)>,
        new: (&Snapshot, &TopicView),
    ) {
        let topic_id = new.1.id;
        let to = new.1.partition_count();
        let from = old.map_or(0, |(_, topic)| topic.partition_count());
        let is_recreated = old.is_some_and(|(_, topic)| topic.id != topic_id);
        if from != to || is_recreated {
            self.partition_counts.push(CountChange {
                topic: name.clone(),
                topic_id,
                from,
                to,
            });
        }
        for partition in &new.1.partitions {
            let known = |(snapshot, topic): (&Snapshot, &TopicView)| {
                let view = topic.partition(partition.index)?;
                Some((
                    view.named_leader
                        .filter(|leader| snapshot.address_of(*leader).is_some()),
                    view.epoch,
                ))
            };
            let before = old.and_then(known);
            let (leader, epoch) = known(new).unwrap_or((None, None));
            if before != Some((leader, epoch)) || is_recreated {
                let partition = TopicPartition {
                    topic: name.clone(),
                    partition: partition.index,
                };
                self.leaders.push(LeaderChange {
                    partition,
                    topic_id,
                    from: before.and_then(|(leader, _)| leader),
                    to: leader,
                    epoch,
                });
            }
        }
    }
}
