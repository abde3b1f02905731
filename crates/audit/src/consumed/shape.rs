//! The contents of one partition's log as sets of offsets: data, aborted and undecided records, and
//! the records of each transaction.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use roaring::{RoaringBitmap, RoaringTreemap};

use crate::ledger::Author;
use chaos_kafka::wire::log::{LogRecord, RecordEntry};
use chaos_load::payload;

#[derive(Debug, Default)]
pub struct LogShape {
    pub(super) offsets: Range<u64>,
    /// The first offset of each leader epoch.
    pub(super) epochs: Vec<u64>,
    pub(super) fingerprints: BTreeMap<u64, u32>,
    /// All records except transaction markers.
    pub(super) data: RoaringTreemap,
    pub(super) aborted: RoaringTreemap,
    /// By `GROUP/TOPIC/PARTITION` of the source.
    pub(super) copies: HashMap<String, Copies>,
    pub(super) sequences: HashMap<Author, TransactionSequences>,
    sampled_offsets: BTreeSet<u64>,
    /// By producer ID.
    pending: HashMap<i64, PendingTransaction>,
}

#[derive(Debug, Default)]
pub(super) struct Copies {
    pub(super) committed: RoaringTreemap,
    /// Committed copies, including repeats.
    pub(super) count: u64,
    /// In a transaction whose marker has not been written.
    pub(super) open: RoaringTreemap,
}

#[derive(Debug, Default)]
pub(super) struct TransactionSequences {
    pub(super) committed: RoaringBitmap,
    pub(super) aborted: RoaringBitmap,
    pub(super) open: RoaringBitmap,
}

#[derive(Debug, Default)]
struct PendingTransaction {
    offsets: RoaringTreemap,
    sequences: HashMap<Author, RoaringBitmap>,
    copies: HashMap<String, Copies>,
}

impl Copies {
    pub(super) fn merge(&mut self, other: &Self) {
        self.committed |= &other.committed;
        self.open |= &other.open;
        self.count += other.count;
    }
}

impl LogShape {
    pub(crate) fn new(sampled_offsets: BTreeSet<u64>) -> Self {
        Self {
            sampled_offsets,
            ..Self::default()
        }
    }

    pub(crate) fn record(
        &mut self,
        entry @ RecordEntry { record, .. }: &RecordEntry<'_>,
        transaction_of: Option<i64>,
    ) {
        let offset = record.offset.unsigned_abs();
        let value = record.value.unwrap_or_default();
        self.data.insert(offset);
        if self.sampled_offsets.contains(&offset) {
            self.fingerprints
                .insert(offset, payload::fingerprint(value));
        }
        let mut pending = transaction_of.map(|producer| self.pending.entry(producer).or_default());
        if let Some(pending) = &mut pending {
            pending.offsets.insert(offset);
        }
        if let Some((source, offset)) = record.key.and_then(payload::source_of_copy) {
            let copies = pending
                .map_or(&mut self.copies, |pending| &mut pending.copies)
                .entry(source.to_owned())
                .or_default();
            copies.committed.insert(offset);
            copies.count += 1;
        } else if let Some(pending) = pending
            && let Some(payload::Identity {
                producer,
                sequence: Some(number),
                group_hash: Some(group),
                ..
            }) = payload::identity(entry)
        {
            pending
                .sequences
                .entry((group, producer))
                .or_default()
                .extend(u32::try_from(number));
        }
    }

    pub(crate) fn marker(&mut self, record: &LogRecord<'_>, transaction_of: Option<i64>) {
        let Some(commits) = record.commits() else {
            return;
        };
        let Some(pending) = transaction_of.and_then(|producer| self.pending.remove(&producer))
        else {
            return;
        };
        for (author, sequences) in pending.sequences {
            let known = self.sequences.entry(author).or_default();
            *if commits {
                &mut known.committed
            } else {
                &mut known.aborted
            } |= sequences;
        }
        if commits {
            for (source, copies) in pending.copies {
                self.copies.entry(source).or_default().merge(&copies);
            }
        } else {
            self.aborted |= pending.offsets;
        }
    }

    pub(crate) fn finish(mut self, offsets: Range<u64>, epochs: Vec<u64>) -> Self {
        for pending in std::mem::take(&mut self.pending).into_values() {
            for (author, sequences) in pending.sequences {
                self.sequences.entry(author).or_default().open |= sequences;
            }
            for (source, copies) in pending.copies {
                self.copies.entry(source).or_default().open |= copies.committed;
            }
        }
        Self {
            offsets,
            epochs,
            sampled_offsets: BTreeSet::new(),
            ..self
        }
    }

    /// The records that a consumer should receive. Offsets below the log start offset are assumed
    /// to have been records.
    pub(super) fn visible(&self, reads_committed: bool) -> RoaringTreemap {
        let mut visible = if reads_committed {
            &self.data - &self.aborted
        } else {
            self.data.clone()
        };
        visible.insert_range(..self.offsets.start);
        visible
    }
}
