//! The transactions that producers report, and whether the log holds each one entirely or not at
//! all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::shape::{LogShape, TransactionSequences};
use chaos_common::ids::{ProducerIndex, TopicPartition};
use chaos_load::seed::group_hash;
use chaos_recording::event::Event;
use chaos_recording::groups::{GroupEvent, TransactionCounts, TransactionOutcome};

/// The Java driver sends the fields as an array, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// `first` and `last` are the sequence numbers of its first and last record.
    pub first: u32,
    pub last: u32,
    /// Number of records that the client accepted.
    pub records: u32,
    pub outcome: TransactionOutcome,
    pub duration_us: u64,
}

type LogShapes<'a> = (&'a BTreeMap<TopicPartition, LogShape>, bool);

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Transactions(BTreeMap<String, BTreeMap<ProducerIndex, Vec<Transaction>>>);

impl Transactions {
    /// A transaction is recorded as indeterminate before it ends, and again with its outcome.
    pub fn record(&mut self, group: &str, producer: ProducerIndex, transaction: Transaction) {
        let known = self
            .0
            .entry(group.to_owned())
            .or_default()
            .entry(producer)
            .or_default();
        known.pop_if(|last| last.first == transaction.first);
        known.push(transaction);
    }

    pub fn merge(&mut self, more: Self) {
        for (group, producers) in more.0 {
            self.0.entry(group).or_default().extend(producers);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The flag in `logs` is true if no topic was deleted. Without logs, atomicity is unknown.
    pub fn events(&self, logs: Option<LogShapes<'_>>) -> Vec<Event> {
        let of_group =
            |(group, producers): (&String, &BTreeMap<ProducerIndex, Vec<Transaction>>)| {
                let not_atomic = logs.and_then(|logs| {
                    producers
                        .iter()
                        .map(|(producer, all)| not_atomic(group, *producer, all, logs))
                        .sum()
                });
                let committed_records = producers
                    .values()
                    .flatten()
                    .filter(|transaction| transaction.outcome == TransactionOutcome::Committed)
                    .map(|transaction| u64::from(transaction.records))
                    .sum();
                let mut counts = TransactionCounts {
                    not_atomic,
                    committed_records: Some(committed_records),
                    ..TransactionCounts::default()
                };
                for transaction in producers.values().flatten() {
                    counts.add(transaction.outcome, transaction.duration_us);
                }
                GroupEvent::Transactions(counts).of(group)
            };
        self.0.iter().map(of_group).collect()
    }
}

fn not_atomic(
    group: &str,
    producer: ProducerIndex,
    all: &[Transaction],
    (logs, has_all_topics): LogShapes<'_>,
) -> Option<u64> {
    let mut found = TransactionSequences::default();
    for sequences in logs
        .values()
        .filter_map(|log| log.sequences.get(&(group_hash(group), producer)))
    {
        found.committed |= &sequences.committed;
        found.aborted |= &sequences.aborted;
        found.open |= &sequences.open;
    }
    // A missing record proves nothing if it may have been deleted.
    let is_untrimmed = has_all_topics && logs.values().all(|log| log.offsets.start == 0);
    let is_broken = |transaction: &Transaction| {
        let [committed, aborted, open] = [&found.committed, &found.aborted, &found.open]
            .map(|sequences| sequences.range_cardinality(transaction.first..=transaction.last));
        match transaction.outcome {
            TransactionOutcome::Aborted => Some(committed > 0),
            TransactionOutcome::Indeterminate if committed == 0 => Some(false),
            _ if aborted > 0 => Some(true),
            _ if committed + open < transaction.records.into() => is_untrimmed.then_some(true),
            _ => Some(false),
        }
    };
    all.iter()
        .map(|transaction| is_broken(transaction).map(u64::from))
        .sum()
}
