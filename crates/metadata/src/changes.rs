//! The differences between two snapshots, for observers.

use std::sync::Arc;

use crate::{Snapshot, TopicView};
use chaos_common::ids::{BrokerId, LeaderEpoch, TopicId, TopicName, TopicPartition};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct SnapshotChanges {
    /// Topics whose partition count or id changed.
    pub partition_counts: Vec<CountChange>,
    /// Partitions whose leader or epoch changed.
    pub leaders: Vec<LeaderChange>,
}

/// A change of a topic's partition count or id.
#[derive(Clone, Debug, PartialEq)]
pub struct CountChange {
    /// The topic's name.
    pub topic: TopicName,
    /// Its current id.
    pub topic_id: Option<TopicId>,
    /// The previous count; 0 if unknown.
    pub from: u32,
    /// The new count; 0 if unknown.
    pub to: u32,
}

/// A change of a partition's leader, leader epoch or topic id.
#[derive(Clone, Debug, PartialEq)]
pub struct LeaderChange {
    /// The affected partition.
    pub partition: TopicPartition,
    /// The topic's id.
    pub topic_id: Option<TopicId>,
    /// The previous leader, if known.
    pub from: Option<BrokerId>,
    /// The new leader, if known.
    pub to: Option<BrokerId>,
    /// The new leader epoch.
    pub epoch: Option<LeaderEpoch>,
}

impl SnapshotChanges {
    /// Compares two snapshots topic by topic. A topic view that both share costs only a pointer
    /// comparison.
    pub fn between(old: &Snapshot, new: &Snapshot) -> Self {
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
