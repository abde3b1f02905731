//! Queues record batches per partition and finds those that are ready for each node.
//!
//! Java's counterpart: `RecordAccumulator`. The leader is looked up when a batch is drained, not
//! when a record is appended, so batches follow the current snapshot. `produce_flow` handles
//! requests and responses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use rustc_hash::FxHashMap;

use crate::core::adaptive::NodeLatencies;
use crate::core::backoff::ExponentialBackoff;
use crate::core::batch::{Batch, BatchSize};
use crate::core::compression_ratio::CompressionRatio;
use crate::core::config::ProducerConfig;
use crate::core::memory::Memory;
use crate::core::numbering::Unsettled;
use crate::core::sequences::Ticket;
use crate::core::topic_queues::{PartitionQueue, TopicQueues};
use crate::event::RecordTag;
use crate::wire::batch::{Packing, single_record_bytes_max};
use crate::wire::compression::Codec;
use crate::wire::headers::Headers;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex, ProducerIdAndEpoch, TopicName};
use chaos_common::sorted_map::push_compact;
use chaos_metadata::{Snapshot, TopicView};

/// Position of a partition's queue: topic slot, partition.
pub(super) type QueueSlot = (usize, PartitionIndex);

/// All queues of a client.
#[derive(Debug)]
pub struct Accumulator {
    topics: Vec<TopicQueues>,
    slots: FxHashMap<TopicName, usize>,
    /// Slot of the topic that was appended to last.
    latest_slot: usize,
    /// `buffer.memory`
    pub memory: Memory,
    batch_bytes: usize,
    linger: Duration,
    backoff: ExponentialBackoff,
    /// Where the last drain of each node stopped. The next one starts after it, so that no
    /// partition starves.
    last_drained: FxHashMap<BrokerId, QueueSlot>,
    /// `partitioner.adaptive.partitioning.enable`
    is_adaptive: bool,
    latencies: NodeLatencies,
    /// Partitions with unresolved sequence numbers.
    pub(super) unsettled: Unsettled,
    codec: Option<Codec>,
}

/// A record to append.
#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    /// Its topic.
    pub topic: &'a TopicName,
    /// Its partition; `None`: the sticky one.
    pub partition: Option<PartitionIndex>,
    /// Its key.
    pub key: Option<&'a [u8]>,
    /// `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
    /// Its timestamp.
    pub timestamp_ms: i64,
    /// The tag that is returned with its outcome.
    pub tag: RecordTag,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Appended {
    /// The record is in a batch.
    Done {
        /// Whether to wake the I/O side because a batch is new or full.
        wake: bool,
    },
    /// A new batch is needed, and there is no memory for it.
    NeedsMemory {
        /// The size of the required allocation.
        bytes: usize,
    },
}

/// Which nodes have something to send.
#[derive(Debug, Default)]
pub(crate) struct ReadyNodes {
    /// Nodes with at least one sendable batch, each with all its non-empty partitions.
    pub(crate) nodes: BTreeMap<BrokerId, Vec<QueueSlot>>,
    /// The time until the next batch becomes sendable.
    pub(crate) next_check: Option<Duration>,
    /// Topics with batches whose partition has no known leader.
    pub(crate) unknown_leaders: Vec<TopicName>,
}

/// The result of draining a node.
#[derive(Debug, Default)]
pub(crate) struct Drained {
    /// At most one per partition, closed.
    pub(crate) batches: Vec<Batch>,
    /// Whether draining stopped at a partition whose first batch must wait for batches in flight.
    /// Only a response unblocks it.
    pub(crate) is_blocked: bool,
}

impl Accumulator {
    /// Creates an empty accumulator.
    #[must_use]
    pub fn new(config: &ProducerConfig) -> Self {
        Self {
            topics: Vec::new(),
            slots: FxHashMap::default(),
            latest_slot: 0,
            memory: Memory::new(config.buffer_bytes),
            batch_bytes: config.batch_bytes,
            linger: config.linger,
            backoff: ExponentialBackoff::new(config.retry_backoff, config.retry_backoff_max),
            last_drained: FxHashMap::default(),
            is_adaptive: config.adaptive_partitioning,
            latencies: NodeLatencies::new(config.availability_timeout),
            unsettled: Unsettled::default(),
            codec: config.compression,
        }
    }

    #[inline]
    fn slot_of(&mut self, topic: &TopicName) -> usize {
        // Senders pass the same name repeatedly, so avoid hashing it for every record.
        if self
            .topics
            .get(self.latest_slot)
            .is_some_and(|latest| Arc::ptr_eq(&latest.name.0, &topic.0))
        {
            return self.latest_slot;
        }
        self.find_slot(topic)
    }

    pub(super) fn queues_of(&mut self, topic: &TopicName) -> &mut TopicQueues {
        let slot = self.slot_of(topic);
        &mut self.topics[slot]
    }

    fn find_slot(&mut self, topic: &TopicName) -> usize {
        if let Some(slot) = self.slots.get(topic) {
            self.latest_slot = *slot;
            return *slot;
        }
        let slot = self.topics.len();
        self.latest_slot = slot;
        self.slots.insert(topic.clone(), slot);
        push_compact(&mut self.topics, TopicQueues::new(topic.clone()));
        slot
    }

    /// Appends a record. `granted_bytes` is memory that the caller has already reserved for it; it
    /// is released if not needed.
    ///
    /// The common case, a record that joins a batch, is inlined into the sender's loop.
    #[inline(always)]
    pub fn append(
        &mut self,
        record: &Append<'_>,
        view: &TopicView,
        granted_bytes: Option<usize>,
        now: Moment,
        random: &mut impl Rng,
    ) -> Appended {
        let slot = self.slot_of(record.topic);
        let batch_bytes = self.batch_bytes;
        let topic = &mut self.topics[slot];
        let mut partition = record
            .partition
            .unwrap_or_else(|| topic.sticky_partition(view, batch_bytes, random));
        let mut joined = topic.try_append(partition, record);
        if joined.is_none() && record.partition.is_none() {
            // The batch that rejected this record is now full, so switch partitions if this one has
            // received enough bytes.
            let other = topic.sticky_partition(view, batch_bytes, random);
            if other != partition {
                partition = other;
                joined = topic.try_append(partition, record);
            }
        }
        let (appended_bytes, wake) = match joined {
            Some(joined) => {
                if let Some(bytes) = granted_bytes {
                    self.memory.give_back(bytes);
                }
                joined
            }
            None => match self.start_batch((slot, partition), *record, granted_bytes, now) {
                Ok(bytes) => (bytes, true),
                Err(bytes) => return Appended::NeedsMemory { bytes },
            },
        };
        if record.partition.is_none() {
            self.topics[slot].count_sticky_bytes(appended_bytes, view, batch_bytes, random);
        }
        Appended::Done { wake }
    }

    /// Queues a new batch with the record and returns its size. The error is the memory that it
    /// would need.
    fn start_batch(
        &mut self,
        (slot, partition): QueueSlot,
        record: Append<'_>,
        granted_bytes: Option<usize>,
        now: Moment,
    ) -> Result<usize, usize> {
        let bytes = self.batch_bytes.max(single_record_bytes_max(
            record.key,
            record.value,
            record.headers,
        ));
        let reserved_bytes = match granted_bytes {
            Some(granted) => granted,
            None if self.memory.try_take(bytes) => bytes,
            None => return Err(bytes),
        };
        let topic = &mut self.topics[slot];
        let expected = topic
            .partitions
            .get(&partition)
            .map_or_else(BatchSize::default, |queue| queue.last_size);
        let mut batch = Batch::new(
            topic.name.clone(),
            partition,
            bytes,
            expected,
            reserved_bytes,
            now,
        );
        if let (Some(codec), Some((builder, _))) = (self.codec, batch.open_parts()) {
            builder.pack_expecting(
                Packing {
                    codec,
                    expected_ratio: topic.ratio.estimate(),
                },
                expected.bytes,
            );
        }
        batch.try_append(
            record.timestamp_ms,
            record.key,
            record.value,
            record.headers,
            record.tag,
        );
        Ok(topic.push_batch(batch))
    }

    /// Finds the nodes with sendable batches, using the leaders in `snapshot`.
    pub(crate) fn ready(
        &mut self,
        snapshot: &Snapshot,
        now: Moment,
        is_closing: bool,
        random: &mut impl Rng,
    ) -> ReadyNodes {
        let mut ready = ReadyNodes::default();
        let mut sendable: BTreeMap<BrokerId, bool> = BTreeMap::new();
        let skip_linger = is_closing || self.memory.is_exhausted();
        for (slot, topic) in self.topics.iter_mut().enumerate() {
            if topic.waiting.is_empty() && topic.sticky.is_none() {
                continue;
            }
            let view = snapshot.topic(&topic.name);
            // Use weights only once every partition has had a batch; otherwise those without a
            // queue would never be chosen. Topics that have never used the sticky partitioner need
            // no weights.
            let use_weights = self.is_adaptive
                && topic.sticky.is_some()
                && topic.partitions.len() > 1
                && topic.partitions.len() >= view.map_or(0, |view| view.partitions.len());
            let leader_of = |partition| {
                view.filter(|view| view.is_available(partition))?
                    .partition(partition)?
                    .named_leader
            };
            topic.load.begin(topic.partitions.len());
            for (partition, _) in topic.partitions.iter().take_while(|_| use_weights) {
                let waiting = topic.waiting.get(partition).map_or(0, VecDeque::len);
                if leader_of(*partition)
                    .is_some_and(|leader| waiting == 0 || !self.latencies.is_slow(leader))
                {
                    topic.load.add(*partition, waiting);
                }
            }
            topic.load.finish();
            for (partition, batches) in topic.waiting.iter_mut() {
                let waiting = batches.len();
                let Some(head) = batches.front_mut() else {
                    continue;
                };
                head.see_leader_epoch(view.and_then(|view| view.partition(*partition)?.epoch));
                let Some(leader) = leader_of(*partition) else {
                    if ready.unknown_leaders.last() != Some(&topic.name) {
                        ready.unknown_leaders.push(topic.name.clone());
                    }
                    continue;
                };
                ready
                    .nodes
                    .entry(leader)
                    .or_default()
                    .push((slot, *partition));
                if sendable.get(&leader) == Some(&true)
                    || topic
                        .partitions
                        .get(partition)
                        .is_some_and(|queue| queue.muted)
                {
                    continue;
                }
                let wait = head_wait(
                    head,
                    waiting,
                    skip_linger,
                    self.linger,
                    &self.backoff,
                    now,
                    random,
                );
                if wait.is_zero() {
                    sendable.insert(leader, true);
                } else {
                    ready.next_check = Some(ready.next_check.map_or(wait, |next| next.min(wait)));
                }
            }
        }
        ready
            .nodes
            .retain(|node, _| sendable.get(node) == Some(&true));
        ready
    }

    /// Notes that a node has data waiting, and whether it can be sent now (`can_send`).
    pub(super) fn note_node(&mut self, node: BrokerId, can_send: bool, now: Moment) {
        self.latencies.note(node, can_send, now);
    }

    /// Takes batches for one node: at most one per partition and at most `request_bytes_max` in
    /// total, except that the first may be larger. With idempotence, assigns sequence numbers for
    /// `producer`, and stops at a partition whose first batch must wait for batches in flight, as
    /// Java does.
    #[allow(
        clippy::too_many_arguments,
        reason = "what a request may hold, and under whose number"
    )]
    pub(crate) fn drain(
        &mut self,
        node: BrokerId,
        slots: &[QueueSlot],
        request_bytes_max: usize,
        mute: bool,
        producer: Option<ProducerIdAndEpoch>,
        now: Moment,
        random: &mut impl Rng,
    ) -> Drained {
        let start = self
            .last_drained
            .get(&node)
            .map_or(0, |last| slots.partition_point(|slot| slot <= last));
        let mut drained = Drained::default();
        let mut bytes = 0;
        for (slot, partition) in slots[start..].iter().chain(&slots[..start]) {
            let TopicQueues {
                partitions,
                waiting,
                ratio,
                ..
            } = &mut self.topics[*slot];
            let Some(queue) = partitions.get_mut(partition).filter(|queue| !queue.muted) else {
                continue;
            };
            let Some(batches) = waiting.get_mut(partition) else {
                continue;
            };
            let Some(head) = batches.front() else {
                continue;
            };
            if !head.retry_wait(now, &self.backoff, random).is_zero() {
                continue;
            }
            if !drained.batches.is_empty() && bytes + head.bytes() > request_bytes_max {
                break;
            }
            if producer.is_some_and(|producer| queue.sequences.blocks(head.ticket, producer)) {
                drained.is_blocked = true;
                break;
            }
            queue.muted = mute;
            if let Some(mut batch) = batches.pop_front() {
                queue.last_size = batch.size();
                let bytes_to_pack = batch.bytes_to_pack();
                let stamp =
                    producer.and_then(|producer| queue.sequences.number(&mut batch, producer));
                batch.close(stamp);
                if let Some(plain_bytes) = bytes_to_pack {
                    ratio.observe(plain_bytes, batch.bytes());
                }
                bytes += batch.bytes();
                drained.batches.push(batch);
            }
            if batches.is_empty() {
                waiting.remove(partition);
            }
            self.last_drained.insert(node, (*slot, *partition));
        }
        drained
    }

    /// Puts a batch back, to be sent again.
    pub(crate) fn reenqueue(&mut self, mut batch: Batch, now: Moment) {
        batch.reenqueued(now);
        self.put_back(batch);
    }

    /// Requeues a batch ahead of all batches without a sequence number, and in sequence order among
    /// the others.
    pub(crate) fn put_back(&mut self, batch: Batch) {
        let slot = self.slot_of(&batch.topic);
        let (queue, batches) = self.topics[slot].open(batch.partition);
        let index_of =
            |ticket: Option<Ticket>| ticket.and_then(|ticket| queue.sequences.place_of(ticket));
        let index = index_of(batch.ticket);
        let before = |other: &&Batch| {
            index.is_some() && index_of(other.ticket).is_some_and(|other| Some(other) < index)
        };
        let position = batches.iter().take_while(before).count();
        batches.insert(position, batch);
    }

    /// The compression for the parts of a split batch. Resets the topic's estimated compression
    /// ratio, as Java does.
    pub(super) fn packing_after_split(&mut self, batch: &Batch) -> Option<Packing> {
        let slot = self.slot_of(&batch.topic);
        let ratio = &mut self.topics[slot].ratio;
        *ratio = CompressionRatio::default();
        self.codec.map(|codec| Packing {
            codec,
            expected_ratio: ratio.estimate(),
        })
    }

    pub(super) fn queue_of(&mut self, batch: &Batch) -> (QueueSlot, &mut PartitionQueue) {
        self.queue_in(&batch.topic, batch.partition)
    }

    pub(super) fn queue_in(
        &mut self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> (QueueSlot, &mut PartitionQueue) {
        let slot = self.slot_of(topic);
        (
            (slot, partition),
            self.topics[slot].partitions.get_or_default(partition),
        )
    }

    /// The queue at a position.
    pub(super) fn queue_at(&mut self, (slot, partition): QueueSlot) -> Option<&mut PartitionQueue> {
        self.topics.get_mut(slot)?.partitions.get_mut(&partition)
    }

    pub(super) fn queues_mut(&mut self) -> impl Iterator<Item = &mut PartitionQueue> {
        self.topics
            .iter_mut()
            .flat_map(|topic| topic.partitions.values_mut())
    }

    fn waiting(&self) -> impl Iterator<Item = &VecDeque<Batch>> {
        self.topics.iter().flat_map(|topic| topic.waiting.values())
    }

    /// Allows sending to the partition again after its request has completed.
    pub(crate) fn unmute(&mut self, topic: &TopicName, partition: PartitionIndex) {
        let slot = self.slot_of(topic);
        if let Some(queue) = self.queue_at((slot, partition)) {
            queue.muted = false;
        }
    }

    /// Takes all queued batches whose delivery timeout has expired.
    pub(crate) fn take_expired(&mut self, now: Moment, delivery_timeout: Duration) -> Vec<Batch> {
        let mut expired = Vec::new();
        for topic in &mut self.topics {
            topic.waiting.retain(|batches| {
                let count = batches
                    .iter()
                    .take_while(|batch| batch.is_expired(now, delivery_timeout))
                    .count();
                expired.extend(batches.drain(..count));
                !batches.is_empty()
            });
        }
        expired
    }

    /// Takes every batch.
    pub fn take_all(&mut self) -> Vec<Batch> {
        self.topics
            .iter_mut()
            .flat_map(|topic| std::mem::take(&mut topic.waiting).into_values())
            .flatten()
            .collect()
    }

    /// The first batch of every queue.
    pub(crate) fn heads(&self) -> impl Iterator<Item = &Batch> {
        self.waiting().filter_map(VecDeque::front)
    }

    /// All queued batches.
    pub(crate) fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.waiting().flatten()
    }
}

#[cfg(test)]
impl Accumulator {
    /// Chooses a new sticky partition, as if the current one had received enough bytes.
    pub(super) fn switch_sticky(
        &mut self,
        topic: &TopicName,
        view: &TopicView,
        random: &mut impl Rng,
    ) -> PartitionIndex {
        let slot = self.slot_of(topic);
        self.topics[slot].choose_sticky(view, random)
    }

    /// Drops the queued batches of a partition of the first topic.
    pub(super) fn clear_partition(&mut self, partition: PartitionIndex) {
        self.topics[0].waiting.remove(&partition);
    }

    pub(super) fn is_node_slow(&self, node: BrokerId) -> bool {
        self.latencies.is_slow(node)
    }
}

/// How long the head batch of a partition must still wait; zero: it can be sent.
fn head_wait(
    head: &Batch,
    waiting: usize,
    skip_linger: bool,
    linger: Duration,
    backoff: &ExponentialBackoff,
    now: Moment,
    random: &mut impl Rng,
) -> Duration {
    let retry_wait = head.retry_wait(now, backoff, random);
    let is_due = skip_linger || waiting > 1 || head.is_full();
    if is_due {
        retry_wait
    } else {
        linger.saturating_sub(head.waited(now))
    }
}
