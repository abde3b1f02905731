//! Tracks the batches of a Produce request until its response arrives.
//!
//! Java's counterpart: the batches that `Sender.sendProduceRequest` keeps for the response. An
//! abandoned batch leaves a placeholder: its records already have their outcome, but the response
//! still affects its partition.

use crate::core::batch::Batch;
use crate::core::sequences::SentNumber;
use crate::wire::producer_messages::ProducePartition;
use chaos_common::ids::{PartitionIndex, TopicId, TopicName};

#[derive(Debug)]
pub(super) struct InFlightBatches {
    entries: Vec<InFlightEntry>,
    /// The index after the last matched entry. Responses usually list partitions in request order.
    next: usize,
}

#[derive(Debug)]
struct InFlightEntry {
    topic_id: Option<TopicId>,
    /// `None` once its result has been taken.
    sent: Option<InFlightBatch>,
}

/// The state of a sent batch when its result arrives.
#[derive(Debug)]
pub(super) enum InFlightBatch {
    Waiting(Box<Batch>),
    /// The placeholder of an abandoned batch.
    Abandoned(Abandoned),
}

#[derive(Debug)]
pub(super) struct Abandoned {
    pub(super) topic: TopicName,
    pub(super) partition: PartitionIndex,
    /// Its sequence number, if a late response may still acknowledge it.
    pub(super) number: Option<SentNumber>,
}

impl InFlightBatch {
    pub(super) fn topic_partition(&self) -> (&TopicName, PartitionIndex) {
        match self {
            Self::Waiting(batch) => (&batch.topic, batch.partition),
            Self::Abandoned(abandoned) => (&abandoned.topic, abandoned.partition),
        }
    }
}

impl InFlightBatches {
    /// Batches with the ids that their topics were sent under.
    pub(super) fn new(batches: impl IntoIterator<Item = (Option<TopicId>, Batch)>) -> Self {
        let entry = |(topic_id, batch)| InFlightEntry {
            topic_id,
            sent: Some(InFlightBatch::Waiting(Box::new(batch))),
        };
        Self {
            entries: batches.into_iter().map(entry).collect(),
            next: 0,
        }
    }

    /// Takes the batch for a partition's result, matched by topic name, or by topic id if the
    /// result has no name.
    pub(super) fn take(&mut self, response: &ProducePartition) -> Option<InFlightBatch> {
        let (before, after) = self.entries.split_at(self.next.min(self.entries.len()));
        let found = match after.iter().position(|entry| entry.is_for(response)) {
            Some(offset) => before.len() + offset,
            None => before.iter().position(|entry| entry.is_for(response))?,
        };
        self.next = found + 1;
        self.entries[found].sent.take()
    }

    /// The remaining entries, in request order.
    pub(super) fn into_remaining(self) -> impl Iterator<Item = InFlightBatch> {
        self.entries.into_iter().filter_map(|entry| entry.sent)
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &Batch> {
        self.entries.iter().filter_map(|entry| match &entry.sent {
            Some(InFlightBatch::Waiting(batch)) => Some(&**batch),
            _ => None,
        })
    }

    /// Takes the batches that match `should_abandon`, and leaves placeholders with the sequence
    /// numbers from `number_of`. Each batch may have been written.
    pub(super) fn abandon(
        &mut self,
        should_abandon: impl Fn(&Batch) -> bool,
        mut number_of: impl FnMut(&Batch) -> Option<SentNumber>,
    ) -> Vec<Batch> {
        let mut abandoned = Vec::new();
        for entry in &mut self.entries {
            let Some(InFlightBatch::Waiting(mut batch)) = entry.sent.take_if(
                |sent| matches!(sent, InFlightBatch::Waiting(batch) if should_abandon(batch)),
            ) else {
                continue;
            };
            batch.may_be_written = true;
            let topic = batch.topic.clone();
            let partition = batch.partition;
            let number = number_of(&batch);
            entry.sent = Some(InFlightBatch::Abandoned(Abandoned {
                topic,
                partition,
                number,
            }));
            abandoned.push(*batch);
        }
        abandoned
    }
}

impl InFlightEntry {
    fn is_for(&self, response: &ProducePartition) -> bool {
        self.sent.as_ref().is_some_and(|sent| {
            let (topic, partition) = sent.topic_partition();
            partition == response.partition
                && if response.topic.is_empty() {
                    self.topic_id == response.topic_id
                } else {
                    topic.as_str() == response.topic
                }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::batch::BatchSize;
    use chaos_common::clock::Moment;

    fn response(topic: &str, partition: i32) -> ProducePartition {
        ProducePartition {
            topic: topic.to_owned(),
            topic_id: None,
            partition: PartitionIndex(partition),
            error: None,
            message: None,
            base_offset: 0,
            leader: None,
            log_start_offset: None,
        }
    }

    #[test]
    fn results_in_any_order_match_their_batches_once() {
        let entries = [("a", 0), ("a", 1), ("b", 0), ("b", 1)];
        for order in [[0, 1, 2, 3], [3, 2, 1, 0], [2, 0, 3, 1]] {
            let batch = |(topic, partition): (&str, i32)| {
                (
                    None,
                    Batch::new(
                        TopicName::from(topic),
                        PartitionIndex(partition),
                        100,
                        BatchSize::default(),
                        0,
                        Moment(0),
                    ),
                )
            };
            let mut batches = InFlightBatches::new(entries.map(batch));
            let abandoned = batches.abandon(|batch| batch.partition == PartitionIndex(1), |_| None);
            assert!(abandoned.len() == 2 && abandoned.iter().all(|batch| batch.may_be_written));
            assert_eq!(batches.waiting().count(), 2);
            for which in order {
                let (topic, partition) = entries[which];
                let sent = batches.take(&response(topic, partition)).unwrap();
                assert_eq!(
                    sent.topic_partition(),
                    (&TopicName::from(topic), PartitionIndex(partition))
                );
                assert_eq!(matches!(sent, InFlightBatch::Abandoned(_)), partition == 1);
                assert!(
                    batches.take(&response(topic, partition)).is_none(),
                    "a result is taken once"
                );
            }
            assert_eq!(batches.into_remaining().count(), 0);
        }
    }
}
