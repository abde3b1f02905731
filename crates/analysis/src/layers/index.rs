//! Interns values that repeat millions of times: partitions, topic IDs, replica sets and strings.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use chaos_common::ids::{BrokerId, PartitionIndex, ProducerIndex, TopicId, TopicName};

/// Numbers values in the order in which they are first seen.
#[derive(Clone, Debug)]
pub(crate) struct Interner<K> {
    values: Vec<K>,
    numbers: BTreeMap<K, u32>,
}

impl<K> Default for Interner<K> {
    fn default() -> Self {
        Self {
            values: Vec::new(),
            numbers: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone> Interner<K> {
    /// The value's number, which is assigned on first use.
    pub(crate) fn intern<Q: Ord + ToOwned<Owned = K> + ?Sized>(&mut self, value: &Q) -> u32
    where
        K: Borrow<Q>,
    {
        if let Some(number) = self.numbers.get(value) {
            return *number;
        }
        let number = u32::try_from(self.values.len()).unwrap_or(u32::MAX);
        self.values.push(value.to_owned());
        self.numbers.insert(value.to_owned(), number);
        number
    }

    /// The number of a value that was seen before.
    pub(crate) fn find(&self, value: &K) -> Option<u32> {
        self.numbers.get(value).copied()
    }

    pub(crate) fn get(&self, number: u32) -> Option<&K> {
        self.values.get(usize::try_from(number).ok()?)
    }
}

/// Names, whose numbers serve as positions in other lists.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names(Interner<String>);

impl Names {
    pub(crate) fn intern(&mut self, name: &str) -> usize {
        self.0.intern(name) as usize
    }

    pub(crate) fn find(&self, name: &str) -> Option<usize> {
        self.0.numbers.get(name).map(|number| *number as usize)
    }

    pub(crate) fn name(&self, number: usize) -> &str {
        self.0.values.get(number).map_or("", String::as_str)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (usize, &str)> {
        self.0.values.iter().map(String::as_str).enumerate()
    }
}

/// A limit on the observations of one kind that are kept. Those beyond it are counted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Quota<const MAX: usize> {
    kept: usize,
    pub(crate) dropped: u64,
}

impl<const MAX: usize> Quota<MAX> {
    /// Takes one slot, or returns `false` if none is left.
    pub(crate) fn take(&mut self) -> bool {
        let is_free = self.kept < MAX;
        self.kept += usize::from(is_free);
        self.dropped += u64::from(!is_free);
        is_free
    }

    pub(crate) fn release(&mut self, count: usize) {
        self.kept -= count;
    }
}

/// An interned partition.
pub(crate) type PartitionKey = u32;
/// An interned, sorted set of nodes.
pub(crate) type NodeSet = u32;

/// A producer, or a client by its first producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ProducerKey {
    pub(crate) group: u32,
    pub(crate) producer: u32,
}

/// A list for each producer. They share one map, because most have one or two items.
#[derive(Clone, Debug)]
pub(super) struct ByProducer<T>(BTreeMap<(ProducerKey, u32), T>);

impl<T> Default for ByProducer<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> ByProducer<T> {
    pub(super) fn push(&mut self, producer: ProducerKey, item: T) {
        self.0.insert((producer, self.0.len() as u32), item);
    }

    /// A producer's items in the order in which they were added.
    pub(super) fn get(&self, producer: ProducerKey) -> impl Iterator<Item = &T> {
        self.0
            .range((producer, 0)..=(producer, u32::MAX))
            .map(|(_, item)| item)
    }

    /// The producers with items, each once.
    pub(super) fn producers(&self) -> impl Iterator<Item = ProducerKey> {
        let mut previous = None;
        self.0
            .keys()
            .map(|(producer, _)| *producer)
            .filter(move |producer| previous.replace(*producer) != Some(*producer))
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    pub(crate) groups: Interner<String>,
    pub(crate) topics: Interner<TopicName>,
    partitions: Interner<(u32, i32)>,
    pub(crate) topic_ids: Interner<TopicId>,
    sets: Interner<Vec<BrokerId>>,
    pub(crate) reasons: Interner<String>,
}

impl Index {
    pub(crate) fn partition_key(
        &mut self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> PartitionKey {
        let topic = self.topics.intern(topic);
        self.partitions.intern(&(topic, partition.0))
    }

    pub(crate) fn find_partition(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Option<PartitionKey> {
        self.partitions
            .find(&(self.topics.find(topic)?, partition.0))
    }

    /// A partition's interned topic and its partition index.
    pub(crate) fn topic_and_index(&self, partition: PartitionKey) -> Option<(u32, i32)> {
        self.partitions.get(partition).copied()
    }

    /// `orders/3`.
    pub(crate) fn partition_name(&self, partition: PartitionKey) -> String {
        self.topic_and_index(partition)
            .map_or_else(String::new, |(_, index)| {
                format!("{}/{index}", self.topic_name(partition))
            })
    }

    pub(crate) fn topic_name(&self, partition: PartitionKey) -> &str {
        self.topic_and_index(partition)
            .and_then(|(topic, _)| self.topics.get(topic))
            .map_or("", TopicName::as_str)
    }

    pub(crate) fn producer_key(&mut self, group: &str, producer: ProducerIndex) -> ProducerKey {
        ProducerKey {
            group: self.groups.intern(group),
            producer: producer.0,
        }
    }

    pub(crate) fn group_name(&self, group: u32) -> &str {
        self.groups.get(group).map_or("", String::as_str)
    }

    /// Interns a set of nodes, regardless of their order.
    pub(crate) fn set(&mut self, nodes: &[BrokerId]) -> NodeSet {
        let mut sorted = nodes.to_vec();
        sorted.sort_unstable();
        self.sets.intern(&sorted)
    }

    pub(crate) fn nodes(&self, set: NodeSet) -> &[BrokerId] {
        self.sets.get(set).map_or(&[], Vec::as_slice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_beyond_the_quota_are_counted() {
        let mut quota = Quota::<2>::default();
        assert_eq!(
            ([quota.take(), quota.take(), quota.take()], quota.dropped),
            ([true, true, false], 1)
        );
    }

    #[test]
    fn a_value_keeps_its_number() {
        let mut index = Index::default();
        let orders = TopicName::from("orders");
        let partitions: Vec<PartitionKey> = [0, 3, 0]
            .map(|partition| index.partition_key(&orders, PartitionIndex(partition)))
            .to_vec();
        assert_eq!(
            (partitions, index.partition_name(1)),
            (vec![0, 1, 0], "orders/3".to_owned())
        );
        assert_eq!(index.find_partition(&orders, PartitionIndex(9)), None);
        let first = index.set(&[BrokerId(3), BrokerId(1)]);
        let other = index.set(&[BrokerId(1), BrokerId(3)]);
        assert_eq!(
            (first, index.nodes(other)),
            (other, &[BrokerId(1), BrokerId(3)][..])
        );
        assert_eq!(index.nodes(9), []);
        let producer_key = index.producer_key("steady", ProducerIndex(4));
        assert_eq!(
            (producer_key.producer, index.group_name(producer_key.group)),
            (4, "steady")
        );
        assert_eq!(index.reasons.intern("age"), index.reasons.intern("age"));
    }
}
