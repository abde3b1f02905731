//! Computes the difference between two metadata snapshots, as the changes that a metadata log would
//! hold.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::metadata::{Metadata, TopicZnodes, ZnodeWrite};
use crate::raft::image::{Broker, Change, PartitionKey, PartitionStep};
use chaos_common::ids::TopicName;
use chaos_common::ordering::{CollectTree, Order};

/// A change and the write that caused it. A deleted znode leaves no record of its deletion.
pub(crate) type WrittenChange = (Option<ZnodeWrite>, Change);

/// The changes in the order of their writes. Deletions come first, because an expired session
/// causes the elections.
pub fn changes(before: &Metadata, after: &Metadata) -> Vec<WrittenChange> {
    let mut changes = broker_changes(before, after);
    if let Some((node, write)) = after.controller
        && after.controller != before.controller
    {
        changes.push((Some(write), Change::ControllerElected { node }));
    }
    for name in before
        .topics
        .keys()
        .chain(after.topics.keys())
        .collect_tree::<BTreeSet<_>>()
    {
        match (before.topics.get(name), after.topics.get(name)) {
            (Some(was), Some(is)) if Arc::ptr_eq(was, is) => {}
            (was, is) => changes.extend(topic_changes(
                name,
                was.map(Arc::as_ref),
                is.map(Arc::as_ref),
            )),
        }
    }
    changes.extend(config_changes(before, after));
    changes.order_by_key(|(write, _)| *write);
    changes
}

fn broker_changes(before: &Metadata, after: &Metadata) -> Vec<WrittenChange> {
    let has = |metadata: &Metadata, broker: &Broker| {
        metadata
            .brokers
            .get(&broker.id)
            .is_some_and(|(known, _)| known.epoch == broker.epoch)
    };
    let ended = before
        .brokers
        .values()
        .filter(|(broker, _)| !has(after, broker));
    let fenced = |broker: &Broker| Change::BrokerChanged {
        before: broker.clone(),
        after: Broker {
            is_fenced: true,
            ..broker.clone()
        },
    };
    let started = after
        .brokers
        .values()
        .filter(|(broker, _)| !has(before, broker));
    let started = started.map(|(broker, write)| {
        (
            Some(*write),
            Change::BrokerRegistered {
                before: None,
                after: broker.clone(),
            },
        )
    });
    ended
        .map(|(broker, _)| (None, fenced(broker)))
        .chain(started)
        .collect()
}

fn topic_changes(
    name: &TopicName,
    before: Option<&TopicZnodes>,
    after: Option<&TopicZnodes>,
) -> Vec<WrittenChange> {
    let id_of = |topic: Option<&TopicZnodes>| topic.and_then(TopicZnodes::id).map(|(id, _)| id);
    let is_same = id_of(before) == id_of(after);
    let mut changes = Vec::new();
    if let Some(topic_id) = id_of(before)
        && !is_same
    {
        changes.push((
            after.and_then(|topic| topic.deletion),
            Change::TopicRemoved {
                topic: name.clone(),
                topic_id,
            },
        ));
    }
    let Some((after, (topic_id, assigned))) = after.and_then(|topic| Some((topic, topic.id()?)))
    else {
        return changes;
    };
    if !is_same {
        changes.push((
            Some(assigned),
            Change::TopicCreated {
                topic: name.clone(),
                topic_id,
            },
        ));
    }
    for (partition, (is, write)) in after
        .indexes()
        .filter_map(|index| Some((index, after.partition(index)?)))
    {
        let key = PartitionKey {
            topic: name.clone(),
            topic_id,
            partition,
        };
        match before
            .filter(|_| is_same)
            .and_then(|topic| topic.partition(partition))
        {
            None => changes.push((Some(write), Change::PartitionCreated { key, after: is })),
            Some((was, _)) if was == is => {}
            Some((was, _)) => changes.push((
                Some(write),
                Change::PartitionChanged(PartitionStep {
                    key,
                    before: was,
                    after: is,
                }),
            )),
        }
    }
    changes
}

fn config_changes(before: &Metadata, after: &Metadata) -> Vec<WrittenChange> {
    let mut changes = Vec::new();
    for (resource, config) in &after.configs {
        let (is, write) = config.as_ref();
        let was = before.configs.get(resource).map(|config| &config.0);
        for key in was
            .into_iter()
            .flat_map(BTreeMap::keys)
            .chain(is.keys())
            .collect_tree::<BTreeSet<_>>()
        {
            let before = was.and_then(|was| was.get(key)).cloned();
            let after = is.get(key).cloned();
            if before != after {
                changes.push((
                    Some(*write),
                    Change::Config {
                        resource: resource.clone(),
                        key: key.clone(),
                        before,
                        after,
                    },
                ));
            }
        }
    }
    changes
}
