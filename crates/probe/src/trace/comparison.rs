//! Compares what the brokers report for each partition. Equal responses form one
//! [`PartitionVersion`]. Pure.
//!
//! Partitions are iterated, not collected, so a large cluster needs little memory beyond the
//! responses.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::rc::Rc;
use std::sync::Arc;

use super::membership::{ClusterMembers, Responder};
use super::observation::TraceRound;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicId, TopicName, TopicPartition};
use chaos_common::ordering::{CollectTree, Order};
use chaos_kafka::admin::{ErrorCode, PartitionView, TopicView};

#[derive(Clone, Debug)]
pub(super) struct PartitionVersion<'a> {
    /// The sources that report this state.
    pub(super) responders: Rc<[Responder]>,
    /// The topic ID. `None` if they do not report one, or do not know the partition.
    pub(super) topic_id: Option<TopicId>,
    /// The partition; `None`: they do not know it.
    pub(super) view: Option<&'a PartitionView>,
}

#[derive(Clone, Debug)]
pub(super) struct ComparedPartition<'a> {
    pub(super) partition: TopicPartition,
    /// Newest first. Never empty.
    pub(super) versions: Vec<PartitionVersion<'a>>,
}

impl<'a> ComparedPartition<'a> {
    /// The newest state. `None` if only the metadata log has the partition.
    pub(super) fn newest(&self) -> Option<&'a PartitionView> {
        self.versions.first()?.view
    }

    pub(super) fn differs(&self) -> bool {
        self.versions.len() > 1
    }

    /// Whether the metadata log has a newer state than any broker, committed before they were
    /// queried and unchanged since.
    pub(super) fn is_behind_log(&self, observation: &TraceRound) -> bool {
        let (Some(reported), Some((id, logged))) = (
            self.versions.first(),
            observation.logged_throughout(&self.partition),
        ) else {
            return false;
        };
        let Some(view) = reported.view else {
            return true;
        };
        let isr = |nodes: &[BrokerId]| nodes.iter().copied().collect_tree::<BTreeSet<_>>();
        let is_same = (view.leader, isr(&view.isr)) == (logged.leader, isr(&logged.isr))
            || view.error == Some(ErrorCode::LISTENER_NOT_FOUND);
        match view.leader_epoch.cmp(&Some(logged.leader_epoch)) {
            Ordering::Less => true,
            Ordering::Equal => !is_same || reported.topic_id != Some(id),
            Ordering::Greater => reported.topic_id != Some(id),
        }
    }

    /// Whether it is inconsistent or unavailable.
    pub(super) fn is_urgent(&self, observation: &TraceRound) -> bool {
        let Some(view) = self.newest() else {
            return true;
        };
        let is_rejected = |leader| {
            observation
                .served(leader, &self.partition)
                .is_some_and(|served| served.is_err())
        };
        self.differs()
            || view.error.is_some()
            || view.leader.is_none_or(is_rejected)
            || self.is_behind_log(observation)
    }

    /// Replicas that should be in the ISR but are not. Online replicas that a reassignment adds, in
    /// either reading of the metadata log, are still catching up and do not count.
    pub(super) fn missing(&self, observation: &TraceRound) -> Vec<BrokerId> {
        let Some(view) = self.newest().filter(|view| !view.is_full()) else {
            return vec![];
        };
        let readings = [
            observation.logged(&self.partition),
            observation.logged_before(&self.partition),
        ];
        let is_added = |replica: &BrokerId| {
            readings
                .iter()
                .flatten()
                .any(|(_, logged)| logged.adding.contains(replica))
        };
        let is_expected = |replica: &BrokerId| !is_added(replica) || view.offline.contains(replica);
        view.replicas
            .iter()
            .copied()
            .filter(|replica| !view.isr.contains(replica) && is_expected(replica))
            .collect()
    }

    pub(super) fn is_reassigned(&self, observation: &TraceRound) -> bool {
        observation
            .logged(&self.partition)
            .is_some_and(|(_, logged)| !(logged.adding.is_empty() && logged.removing.is_empty()))
    }

    /// Whether it is inconsistent, unavailable or under-replicated.
    pub(super) fn is_notable(&self, observation: &TraceRound) -> bool {
        self.is_urgent(observation) || !self.missing(observation).is_empty()
    }
}

/// One state of a topic, with the sources that report it.
struct TopicVersion<'a> {
    topic: Option<&'a TopicView>,
    responders: Rc<[Responder]>,
}

/// Every partition in scope that a broker or the metadata log knows, by topic and index.
pub(super) fn partitions<'a>(
    observation: &'a TraceRound,
    members: &ClusterMembers<'_>,
) -> impl Iterator<Item = ComparedPartition<'a>> {
    let (responders, topics) = by_topic(observation, members);
    topics.into_iter().flat_map(move |(name, reported)| {
        compare_topic(observation, name, &grouped(&responders, &reported))
    })
}

/// The topics in scope that the metadata log has. Those that a broker denies or rejects are
/// excluded, because their absence proves nothing.
fn logged_topics(observation: &TraceRound) -> impl Iterator<Item = &TopicName> {
    let rejected: HashSet<&TopicName> = observation
        .views()
        .flat_map(|(_, view)| &view.topics)
        .filter(|topic| {
            topic
                .error
                .is_some_and(|code| code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        })
        .map(|topic| &topic.name)
        .collect();
    let is_in_scope = move |name: &&TopicName| {
        observation
            .scope
            .topic
            .as_ref()
            .is_none_or(|only| only == *name)
    };
    let names = observation
        .log
        .iter()
        .flat_map(|log| log.image.topics().values())
        .map(|topic| &topic.name);
    names
        .filter(is_in_scope)
        .filter(move |name| !rejected.contains(name))
}

/// Each source's view of a topic, with the source's index.
type TopicViews<'a> = Vec<(usize, &'a Arc<TopicView>)>;

fn by_topic<'a>(
    observation: &'a TraceRound,
    members: &ClusterMembers<'_>,
) -> (Vec<Responder>, BTreeMap<&'a TopicName, TopicViews<'a>>) {
    let mut responders = Vec::new();
    let mut topics: BTreeMap<&TopicName, TopicViews<'a>> = BTreeMap::new();
    for (index, (address, view)) in observation.views().enumerate() {
        responders.push(members.responder(address));
        for topic in view.topics.iter().filter(|topic| topic.error.is_none()) {
            topics.entry(&topic.name).or_default().push((index, topic));
        }
    }
    if !responders.is_empty() {
        for name in logged_topics(observation) {
            topics.entry(name).or_default();
        }
    }
    (responders, topics)
}

/// Groups the sources that report the same state of a topic. Those that lack the topic form a group
/// too.
fn grouped<'a>(responders: &[Responder], reported: &TopicViews<'a>) -> Vec<TopicVersion<'a>> {
    let mut groups: Vec<(Option<&Arc<TopicView>>, Vec<usize>)> = Vec::new();
    for (index, topic) in reported {
        match groups.iter_mut().find(|(other, _)| {
            other.is_some_and(|other| Arc::ptr_eq(other, topic) || other == *topic)
        }) {
            Some((_, indexes)) => indexes.push(*index),
            None => groups.push((Some(topic), vec![*index])),
        }
    }
    let without: Vec<usize> = (0..responders.len())
        .filter(|index| reported.iter().all(|(other, _)| other != index))
        .collect();
    if !without.is_empty() {
        groups.push((None, without));
    }
    let named = |indexes: Vec<usize>| {
        indexes
            .into_iter()
            .map(|index| responders[index].clone())
            .collect()
    };
    groups
        .into_iter()
        .map(|(topic, indexes)| TopicVersion {
            topic: topic.map(Arc::as_ref),
            responders: named(indexes),
        })
        .collect()
}

fn compare_topic<'a>(
    observation: &TraceRound,
    name: &TopicName,
    groups: &[TopicVersion<'a>],
) -> Vec<ComparedPartition<'a>> {
    let reported = groups
        .iter()
        .filter_map(|group| group.topic)
        .flat_map(|topic| &topic.partitions)
        .map(|view| view.partition);
    let mut indexes: BTreeSet<PartitionIndex> = reported.collect_tree();
    indexes.extend(only_logged(observation, name, &indexes));
    indexes.retain(|index| {
        observation
            .scope
            .partition
            .is_none_or(|only| only == *index)
    });
    let compared = |partition| ComparedPartition {
        partition: TopicPartition {
            topic: name.clone(),
            partition,
        },
        versions: newest_first(versions(partition, groups)),
    };
    indexes.into_iter().map(compared).collect()
}

/// Partitions that no broker reports, although they were in the metadata log throughout the round.
fn only_logged(
    observation: &TraceRound,
    name: &TopicName,
    reported: &BTreeSet<PartitionIndex>,
) -> Vec<PartitionIndex> {
    let logged = observation
        .log
        .as_ref()
        .ok()
        .and_then(|log| log.image.topic(name));
    let missing = logged
        .into_iter()
        .flat_map(|(_, topic)| topic.partitions.keys().copied())
        .filter(|index| !reported.contains(index));
    let stayed = |index: &PartitionIndex| {
        let partition = TopicPartition {
            topic: name.clone(),
            partition: *index,
        };
        observation.logged_throughout(&partition).is_some()
    };
    missing.filter(stayed).collect()
}

fn versions<'a>(
    partition: PartitionIndex,
    groups: &[TopicVersion<'a>],
) -> Vec<PartitionVersion<'a>> {
    let mut versions: Vec<PartitionVersion<'a>> = Vec::new();
    for group in groups {
        let index = group.topic.and_then(|topic| {
            topic
                .partitions
                .binary_search_by_key(&partition, |view| view.partition)
                .ok()
        });
        let view = index.and_then(|index| group.topic?.partitions.get(index));
        let topic_id = group
            .topic
            .filter(|_| view.is_some())
            .and_then(|topic| topic.id);
        match versions
            .iter_mut()
            .find(|version| (version.topic_id, version.view) == (topic_id, view))
        {
            Some(version) => {
                version.responders = version
                    .responders
                    .iter()
                    .chain(&*group.responders)
                    .cloned()
                    .collect();
            }
            None => versions.push(PartitionVersion {
                responders: Rc::clone(&group.responders),
                topic_id,
                view,
            }),
        }
    }
    versions
}

/// Sorts by leader epoch. The epochs of a recreated topic restart, so if topic IDs differ the
/// majority comes first.
fn newest_first(mut versions: Vec<PartitionVersion<'_>>) -> Vec<PartitionVersion<'_>> {
    let ids: BTreeSet<Option<TopicId>> = versions
        .iter()
        .filter(|version| version.view.is_some())
        .map(|version| version.topic_id)
        .collect_tree();
    let is_one_topic = ids.len() < 2;
    let epoch = |version: &PartitionVersion<'_>| {
        version
            .view
            .and_then(|view| view.leader_epoch)
            .filter(|_| is_one_topic)
    };
    versions.order_by_key(|version| {
        std::cmp::Reverse((
            version.view.is_some(),
            epoch(version),
            version.responders.len(),
        ))
    });
    versions
}

/// How many topics brokers deny to this user, when all topics were requested.
pub(super) fn hidden_topics(observation: &TraceRound) -> usize {
    let is_denied =
        |topic: &&Arc<TopicView>| topic.error == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let counts = observation
        .views()
        .map(|(_, view)| view.topics.iter().filter(is_denied).count());
    counts
        .max()
        .filter(|_| observation.scope.topic.is_none())
        .unwrap_or(0)
}

/// The error code for the requested topic, if every source returns one. `None` if no topic was
/// requested.
pub(super) fn topic_error(observation: &TraceRound) -> Option<ErrorCode> {
    let name = observation.scope.topic.as_ref()?;
    let mut codes = observation.views().map(|(_, view)| {
        view.topics
            .iter()
            .find(|topic| topic.name == *name)
            .and_then(|topic| topic.error)
    });
    let first = codes.next()??;
    codes.all(|code| code.is_some()).then_some(first)
}
