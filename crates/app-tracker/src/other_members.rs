//! The members of an application's groups that are not its own, and the partitions that they were
//! seen to own. Pure.
//!
//! The coordinator's description shows a member's assignment. Until one has, a commit that was not
//! on the application's wire shows an owner. The mere presence of another member shows nothing: it
//! may subscribe to other topics, and a partition may be assigned to no member.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::GroupView;
use chaos_kafka::proxy::NamespaceSpec;

#[derive(Debug, Default)]
struct OtherMember {
    is_described: bool,
    partitions: BTreeSet<TopicPartition>,
}

#[derive(Debug, Default)]
struct SharedGroup {
    /// The topics that the application reads through this group.
    topics: BTreeSet<TopicName>,
    /// By member ID.
    others: BTreeMap<String, OtherMember>,
}

/// By group ID.
#[derive(Debug, Default)]
pub(super) struct OtherMembers(BTreeMap<String, SharedGroup>);

impl OtherMembers {
    pub(super) fn subscribe(&mut self, group: &str, topic: &TopicName) {
        self.0
            .entry(group.to_owned())
            .or_default()
            .topics
            .insert(topic.clone());
    }

    /// Whether another member owns the partition in every group through which the application reads
    /// its topic.
    pub(super) fn own(&self, partition: &TopicPartition) -> bool {
        let mut groups = self
            .0
            .values()
            .filter(|group| group.topics.contains(&partition.topic))
            .peekable();
        groups.peek().is_some()
            && groups.all(|group| {
                group
                    .others
                    .values()
                    .any(|member| member.partitions.contains(partition))
            })
    }

    /// A member keeps its partitions through a rebalance, in which a classic group reports no
    /// assignments.
    pub(super) fn described(
        &mut self,
        group: &str,
        view: &GroupView,
        namespace: &NamespaceSpec,
        is_own: impl Fn(&str) -> bool,
    ) {
        // The proxy does not rename the topics inside the assignments of a classic group, which has
        // no epoch.
        let on_brokers = |name: &TopicPartition| match view.epoch {
            None => TopicPartition {
                topic: namespace.qualified(name.topic.as_str()),
                partition: name.partition,
            },
            Some(_) => name.clone(),
        };
        let others = &mut self.0.entry(group.to_owned()).or_default().others;
        let mut before = std::mem::take(others);
        for id in view.members.keys().filter(|id| !is_own(id)) {
            let member = match view.assignments.get(id) {
                Some(assigned) => OtherMember {
                    is_described: true,
                    partitions: assigned.iter().map(on_brokers).collect_tree(),
                },
                None => before.remove(id).unwrap_or_default(),
            };
            others.insert(id.clone(), member);
        }
    }

    /// The coordinator has a commit that was not on the application's wire.
    pub(super) fn committed(&mut self, group: &str, partition: &TopicPartition) {
        for member in self.of(group).filter(|member| !member.is_described) {
            member.partitions.insert(partition.clone());
        }
    }

    /// The wire shows that the application owns these partitions, which the coordinator may not
    /// report for a while.
    pub(super) fn taken_over(&mut self, group: &str, partitions: &[TopicPartition]) {
        for member in self.of(group) {
            for name in partitions {
                member.partitions.remove(name);
            }
        }
    }

    fn of(&mut self, group: &str) -> impl Iterator<Item = &mut OtherMember> {
        self.0
            .get_mut(group)
            .into_iter()
            .flat_map(|group| group.others.values_mut())
    }
}
