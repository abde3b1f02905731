//! A consumer's offset in one partition and the leader epochs that it has read, used to find where
//! a truncated log diverges.

use std::collections::BTreeMap;

use chaos_common::ids::LeaderEpoch;
use chaos_kafka::admin::Divergence;

const EPOCHS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Cursor {
    pub(super) offset: i64,
    /// The first offset read in each epoch.
    epochs: BTreeMap<LeaderEpoch, i64>,
}

impl Cursor {
    pub(super) fn at(offset: i64) -> Self {
        Self {
            offset,
            ..Self::default()
        }
    }

    pub(super) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last_key_value().map(|(epoch, _)| *epoch)
    }

    /// Moves past a batch that ends before `next_offset`.
    pub(super) fn advance(&mut self, epoch: LeaderEpoch, next_offset: i64) {
        self.epochs.entry(epoch).or_insert(self.offset);
        if self.epochs.len() > EPOCHS_MAX {
            self.epochs.pop_first();
        }
        self.offset = self.offset.max(next_offset);
    }

    /// Moves back to the end of the leader's epoch, in its log or in the records read, whichever is
    /// lower.
    pub(super) fn rewind(&mut self, divergence: Divergence) {
        let own_end = self
            .epochs
            .iter()
            .find(|(epoch, _)| **epoch > divergence.epoch)
            .map_or(self.offset, |(_, start)| *start);
        self.offset = own_end.min(divergence.end_offset);
        self.epochs.retain(|_, start| *start < self.offset);
    }

    /// Moves an offset that is out of range to the nearer end of the log, where the epoch is
    /// unknown.
    pub(super) fn reset(&mut self, start: i64, end: i64) {
        self.offset = self.offset.min(end).max(start);
        self.epochs.clear();
    }
}
