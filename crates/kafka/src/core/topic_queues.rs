//! The per-partition batch queues of one topic and its sticky partition. Used only by
//! `accumulator`.
//!
//! Java's counterparts: `RecordAccumulator.TopicInfo`, `BuiltInPartitioner`. The partitioning rules
//! are in `partitioner` and `adaptive`.

use std::collections::VecDeque;

use rand::Rng;

use crate::core::accumulator::Append;
use crate::core::adaptive::LoadStats;
use crate::core::batch::{Batch, BatchSize};
use crate::core::compression_ratio::CompressionRatio;
use crate::core::partitioner::Sticky;
use crate::core::sequences::Sequences;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicName};
use chaos_common::sorted_map::SortedMap;
use chaos_metadata::TopicView;

#[derive(Debug)]
pub(super) struct TopicQueues {
    pub(super) name: TopicName,
    /// Every partition that has had a batch.
    pub(super) partitions: SortedMap<PartitionIndex, PartitionQueue>,
    /// Never holds an empty queue, so idle partitions cost no time in a turn, and no memory for
    /// batches.
    pub(super) waiting: SortedMap<PartitionIndex, VecDeque<Batch>>,
    pub(super) sticky: Option<Sticky>,
    pub(super) load: LoadStats,
    pub(super) ratio: CompressionRatio,
}

#[derive(Debug, Default)]
pub(super) struct PartitionQueue {
    /// The size of the last drained batch, used to preallocate the next one.
    pub(super) last_size: BatchSize,
    /// Whether a batch is in flight with `max.in.flight.requests.per.connection = 1`.
    pub(super) muted: bool,
    /// The broker that its last batch was sent to.
    pub(super) route: Option<BrokerId>,
    /// Sequence numbers, if idempotence is on.
    pub(super) sequences: Sequences,
}

impl TopicQueues {
    pub(super) fn new(name: TopicName) -> Self {
        Self {
            name,
            partitions: SortedMap::default(),
            waiting: SortedMap::default(),
            sticky: None,
            load: LoadStats::default(),
            ratio: CompressionRatio::default(),
        }
    }

    /// The partition for a record without a key. Switches if the current one has received enough
    /// bytes.
    #[inline]
    pub(super) fn sticky_partition(
        &mut self,
        view: &TopicView,
        batch_bytes: usize,
        random: &mut impl Rng,
    ) -> PartitionIndex {
        if let Some(sticky) = self.sticky
            && !self.is_spent(sticky, batch_bytes)
        {
            return sticky.partition;
        }
        self.choose_sticky(view, random)
    }

    pub(super) fn choose_sticky(
        &mut self,
        view: &TopicView,
        random: &mut impl Rng,
    ) -> PartitionIndex {
        let sticky = Sticky::choose(view, &self.load, random);
        self.sticky = Some(sticky);
        sticky.partition
    }

    /// Appends to the last batch of a partition. Returns the bytes added and whether the batch is
    /// now full. `None` if there is no batch, or if it had no room and is now closed.
    #[inline(always)]
    pub(super) fn try_append(
        &mut self,
        partition: PartitionIndex,
        record: &Append<'_>,
    ) -> Option<(usize, bool)> {
        let last = self.waiting.get_mut(&partition)?.back_mut()?;
        let before = last.bytes();
        if last.try_append(
            record.timestamp_ms,
            record.key,
            record.value,
            record.headers,
            record.tag,
        ) {
            return Some((last.bytes() - before, last.is_full()));
        }
        last.close_for_appends();
        None
    }

    /// Appends a new batch to its partition's queue and returns its size.
    pub(super) fn push_batch(&mut self, batch: Batch) -> usize {
        let bytes = batch.bytes();
        self.open(batch.partition).1.push_back(batch);
        bytes
    }

    /// A partition's state and batches. The caller must add a batch.
    pub(super) fn open(
        &mut self,
        partition: PartitionIndex,
    ) -> (&mut PartitionQueue, &mut VecDeque<Batch>) {
        // Most queues of a large fleet never hold a second batch.
        (
            self.partitions.get_or_default(partition),
            self.waiting
                .get_or_insert_with(partition, || VecDeque::with_capacity(1)),
        )
    }

    #[inline]
    fn is_last_full(&self, partition: PartitionIndex) -> bool {
        self.waiting
            .get(&partition)
            .and_then(VecDeque::back)
            .is_none_or(Batch::is_full)
    }

    #[inline]
    pub(super) fn count_sticky_bytes(
        &mut self,
        bytes: usize,
        view: &TopicView,
        batch_bytes: usize,
        random: &mut impl Rng,
    ) {
        let Some(sticky) = &mut self.sticky else {
            return;
        };
        sticky.produced_bytes += bytes;
        let sticky = *sticky;
        if self.is_spent(sticky, batch_bytes) {
            self.choose_sticky(view, random);
        }
    }

    /// Checks the queue only if the byte count alone does not decide.
    #[inline]
    fn is_spent(&self, sticky: Sticky, batch_bytes: usize) -> bool {
        sticky.produced_bytes >= batch_bytes
            && sticky.is_spent(batch_bytes, self.is_last_full(sticky.partition))
    }
}
