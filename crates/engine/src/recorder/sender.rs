//! Per-sender recorder state: totals, producer-partition pairs, and the outcome that a closed loop
//! waits for.

use std::sync::Arc;

use tokio::sync::Notify;

use crate::recorder::mark;
use crate::recorder::pair::{Pair, PairEvent};
use chaos_common::clock::Moment;
use chaos_common::ids::PartitionIndex;
use chaos_common::sorted_map::SortedMap;
use chaos_kafka::event::RecordTag;
use chaos_recording::event::Totals;

pub(crate) use chaos_audit::ledger::NO_PARTITION;

#[derive(Debug, Default)]
pub(crate) struct SenderState {
    pub(crate) totals: Totals,
    /// The pairs that it has used, by topic index and partition, which may be [`NO_PARTITION`].
    pairs: SortedMap<(u32, PartitionIndex), Pair>,
    pub(crate) waiting: Option<Box<Waiting>>,
    /// Records for which the client has reported an outcome.
    completed: u64,
    /// Records sent before the last checkpoint, and how many of those have no outcome.
    checkpoint: u64,
    outstanding: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Waiting {
    /// Mark of the awaited record.
    for_mark: Option<u64>,
    /// Marks of abandoned records that have no outcome yet.
    abandoned: Vec<u64>,
    pub(crate) outcome_known: Arc<Notify>,
}

impl SenderState {
    /// `waits`: the sender runs a closed loop.
    pub(crate) fn new(waits: bool) -> Self {
        Self {
            waiting: waits.then(Box::default),
            ..Self::default()
        }
    }

    /// The pair of a topic and partition, created on first use.
    pub(crate) fn pair(&mut self, topic: usize, partition: PartitionIndex) -> &mut Pair {
        self.pairs.get_or_default((topic as u32, partition))
    }

    /// The pair, if there is one.
    pub(crate) fn known_pair(&self, topic: usize, partition: PartitionIndex) -> Option<&Pair> {
        self.pairs.get(&(topic as u32, partition))
    }

    /// All pairs with their topics and partitions.
    pub(crate) fn pairs_mut(&mut self) -> impl Iterator<Item = (usize, PartitionIndex, &mut Pair)> {
        self.pairs
            .iter_mut()
            .map(|((topic, partition), pair)| (*topic as usize, *partition, pair))
    }

    /// All pairs with their topics and partitions.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (usize, PartitionIndex, &Pair)> {
        self.pairs
            .iter()
            .map(|((topic, partition), pair)| (*topic as usize, *partition, pair))
    }

    /// Records an acknowledgement. An ack on any partition of a topic also ends the outage of
    /// records that never got a partition.
    pub(crate) fn ok(
        &mut self,
        at: Moment,
        topic: usize,
        partition: PartitionIndex,
        records: &[RecordTag],
        events: &mut Vec<(PartitionIndex, PairEvent)>,
    ) {
        let mut ended = Vec::new();
        if self
            .known_pair(topic, NO_PARTITION)
            .is_some_and(|pair| pair.unserved().is_some())
        {
            let last_ok = self
                .pairs()
                .filter(|(pair_topic, ..)| *pair_topic == topic)
                .filter_map(|(.., pair)| pair.last_ok())
                .max();
            self.pair(topic, NO_PARTITION)
                .served(at, last_ok, &mut ended);
            events.extend(ended.drain(..).map(|event| (NO_PARTITION, event)));
        }
        self.pair(topic, partition).ok(
            at,
            records.iter().map(|record| mark::due(record.mark)),
            &mut ended,
        );
        events.extend(ended.into_iter().map(|event| (partition, event)));
    }

    pub(crate) fn bad(
        &mut self,
        topic: usize,
        partition: PartitionIndex,
        records: &[RecordTag],
        events: &mut Vec<(PartitionIndex, PairEvent)>,
    ) {
        let mut ended = Vec::new();
        self.pair(topic, partition).bad(
            records.iter().map(|record| mark::due(record.mark)),
            &mut ended,
        );
        events.extend(ended.into_iter().map(|event| (partition, event)));
    }

    pub(crate) fn complete(&mut self, records: &[RecordTag]) {
        self.completed += records.len() as u64;
        if self.outstanding > 0 {
            let earlier = records
                .iter()
                .filter(|record| record.number < self.checkpoint)
                .count();
            self.outstanding = self.outstanding.saturating_sub(earlier as u64);
        }
    }

    /// Sets a checkpoint after `sent` records. Returns how many from before the previous one have
    /// no outcome.
    pub(crate) fn checkpoint(&mut self, sent: u64) -> u64 {
        self.checkpoint = sent;
        std::mem::replace(&mut self.outstanding, sent.saturating_sub(self.completed))
    }
}

impl Waiting {
    /// The sender is about to send a record, and will wait for its outcome.
    pub(crate) fn begin(&mut self, mark: u64) {
        self.for_mark = Some(mark);
    }

    /// Whether the outcome of that record is still unknown.
    pub(crate) fn is_waiting(&self, mark: u64) -> bool {
        self.for_mark == Some(mark)
    }

    /// Abandons the record, unless its outcome is known.
    pub(crate) fn give_up(&mut self, mark: u64) -> bool {
        let gives_up = self.is_waiting(mark);
        if gives_up {
            self.for_mark = None;
            self.abandoned.push(mark);
        }
        gives_up
    }

    /// Handles an outcome and wakes the sender if it is waiting. Returns `false` if the record was
    /// abandoned, and so already counted.
    pub(crate) fn settle(&mut self, mark: u64) -> bool {
        if self.is_waiting(mark) {
            self.for_mark = None;
            self.outcome_known.notify_one();
            return true;
        }
        match self
            .abandoned
            .iter()
            .position(|abandoned| *abandoned == mark)
        {
            Some(index) => {
                self.abandoned.swap_remove(index);
                false
            }
            None => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_counts_once_whether_or_not_it_was_abandoned() {
        let mut waiting = Waiting::default();
        waiting.begin(1);
        assert!(waiting.settle(1));
        assert!(!waiting.give_up(1), "its outcome is known");
        waiting.begin(2);
        assert!(waiting.give_up(2));
        assert!(!waiting.settle(2), "counted when it was given up");
        assert!(waiting.abandoned.is_empty());
    }
}
