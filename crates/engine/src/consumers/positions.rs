//! A consumer's position and known leader for each partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Offsets;
use super::cursor::Cursor;
use chaos_common::ids::{
    BrokerId, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition,
};
use chaos_kafka::admin::{ClusterView, FetchFrom, FetchPosition, NO_TOPIC_ID};

#[derive(Debug, Default)]
pub(super) struct Positions {
    /// A partition that is not among these is read from offset 0.
    starts: Arc<Offsets>,
    by_partition: Mutex<BTreeMap<TopicPartition, Position>>,
    /// Positions in topics that were replaced by one of the same name. Locked after `by_partition`.
    replaced: Mutex<BTreeMap<TopicId, Vec<(TopicPartition, Position)>>>,
    /// Signalled after each metadata update, since leaders may have changed.
    pub(super) moved: Notify,
    /// Signalled when a fetch error invalidates a leader.
    pub(super) invalidated: Notify,
}

#[derive(Debug)]
pub(super) struct Position {
    pub(super) topic: TopicId,
    /// `None`: there is no leader, or it was invalidated.
    pub(super) leader: Option<BrokerId>,
    pub(super) leader_epoch: Option<LeaderEpoch>,
    cursor: Cursor,
    /// The high watermark in the last Fetch response.
    pub(super) end: Option<i64>,
}

impl Position {
    fn to_fetch(&self, key: &TopicPartition) -> FetchPosition {
        let from = FetchFrom {
            topic: self.topic,
            partition: key.partition,
            leader_epoch: self.leader_epoch,
            offset: self.cursor.offset,
        };
        FetchPosition {
            name: key.topic.clone(),
            from,
            last_epoch: self.cursor.last_epoch(),
        }
    }
}

impl Positions {
    pub(super) fn starting_at(starts: Arc<Offsets>) -> Self {
        Self {
            starts,
            ..Self::default()
        }
    }

    pub(super) fn sum(&self) -> u64 {
        self.by_partition
            .lock()
            .values()
            .map(|position| position.cursor.offset.unsigned_abs())
            .sum()
    }

    /// Applies a broker's metadata for these topics, ignoring stale leader epochs. A recreated
    /// topic is read from its beginning.
    pub(super) fn apply_metadata(&self, view: &ClusterView, topics: &[TopicName]) {
        let mut positions = self.by_partition.lock();
        for name in topics {
            let Some((topic, id)) = view
                .topic(name)
                .map(|topic| (topic, topic.id.unwrap_or(NO_TOPIC_ID)))
            else {
                continue;
            };
            if !self.select_topic(&mut positions, name, id) {
                continue;
            }
            for seen in &topic.partitions {
                let key = TopicPartition {
                    topic: name.clone(),
                    partition: seen.partition,
                };
                let cursor = Cursor::at(self.starts.get(&key).copied().unwrap_or(0));
                let new = Position {
                    topic: id,
                    leader: None,
                    leader_epoch: None,
                    cursor,
                    end: None,
                };
                let position = positions.entry(key).or_insert(new);
                if seen.leader_epoch >= position.leader_epoch {
                    position.leader = seen.leader;
                    position.leader_epoch = seen.leader_epoch;
                }
            }
        }
        drop(positions);
        self.moved.notify_waiters();
    }

    /// Makes `id` the topic that is read under this name. Returns `false` if the metadata that
    /// reports it is stale.
    ///
    /// Topic ids have no order, so a replaced topic may turn out to be the newer one. Its positions
    /// are restored, but only when the current topic has no leader left.
    fn select_topic(
        &self,
        positions: &mut BTreeMap<TopicPartition, Position>,
        name: &TopicName,
        id: TopicId,
    ) -> bool {
        let key = |partition| TopicPartition {
            topic: name.clone(),
            partition: PartitionIndex(partition),
        };
        let others = || {
            positions
                .range(key(0)..=key(i32::MAX))
                .filter(|(_, position)| position.topic != id)
        };
        let mut replaced = self.replaced.lock();
        if replaced.contains_key(&id) && others().any(|(_, position)| position.leader.is_some()) {
            return false;
        }
        let keys: Vec<_> = others().map(|(key, _)| key.clone()).collect();
        for (key, position) in keys.iter().filter_map(|key| positions.remove_entry(key)) {
            replaced
                .entry(position.topic)
                .or_default()
                .push((key, position));
        }
        positions.extend(replaced.remove(&id).unwrap_or_default());
        true
    }

    /// The partitions that this broker leads, with their fetch positions. Each of `clients` takes
    /// its turn among all partitions.
    pub(super) fn led_by(
        &self,
        node: BrokerId,
        client: usize,
        clients: usize,
        turn: usize,
    ) -> Vec<(TopicPartition, FetchPosition)> {
        let positions = self.by_partition.lock();
        let led = positions
            .iter()
            .skip(client)
            .step_by(clients)
            .filter(|(_, position)| position.leader == Some(node));
        let mut led =
            Vec::from_iter(led.map(|(key, position)| (key.clone(), position.to_fetch(key))));
        // A broker fills its response in the order of the request, so the last partitions of a
        // fixed order would starve.
        let first = turn.checked_rem(led.len()).unwrap_or(0);
        led.rotate_left(first);
        led
    }

    /// Applies a response with the high watermark `end`, and returns the new offset. `None`: the
    /// response is obsolete, because the cursor has moved or the topic was recreated since the
    /// request.
    pub(super) fn update(
        &self,
        key: &TopicPartition,
        requested: &FetchPosition,
        end: i64,
        change: impl FnOnce(&mut Cursor),
    ) -> Option<i64> {
        let mut positions = self.by_partition.lock();
        let position = positions.get_mut(key)?;
        if (
            position.topic,
            position.cursor.offset,
            position.cursor.last_epoch(),
        ) != (
            requested.from.topic,
            requested.from.offset,
            requested.last_epoch,
        ) {
            return None;
        }
        change(&mut position.cursor);
        position.end = Some(end);
        Some(position.cursor.offset)
    }

    /// Forgets a partition's leader after a failed fetch, unless newer metadata has arrived since
    /// the request.
    pub(super) fn invalidate_leader(&self, key: &TopicPartition, requested: &FetchPosition) {
        if let Some(position) = self.by_partition.lock().get_mut(key)
            && (position.topic, position.leader_epoch)
                == (requested.from.topic, requested.from.leader_epoch)
        {
            position.leader = None;
        }
        self.invalidated.notify_one();
    }

    /// Whether metadata must be refreshed soon: a leader is missing, or nothing is known yet.
    pub(super) fn needs_refresh(&self) -> bool {
        let positions = self.by_partition.lock();
        positions.is_empty() || positions.values().any(|position| position.leader.is_none())
    }

    /// The total lag behind the last known high watermarks, and the number of partitions without a
    /// leader.
    pub(super) fn lag(&self) -> (Option<u64>, u64) {
        let positions = self.by_partition.lock();
        let lag = positions.values().filter_map(|position| {
            Some(
                (position.end? - position.cursor.offset)
                    .max(0)
                    .unsigned_abs(),
            )
        });
        let is_known = positions.values().any(|position| position.end.is_some());
        let without = positions
            .values()
            .filter(|position| position.leader.is_none())
            .count();
        (is_known.then(|| lag.sum()), without as u64)
    }
}
