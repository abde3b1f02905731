//! What an application's outputs show about its processing, which its commits can lag behind. Pure.

use std::ops::Range;
use std::time::Duration;

use super::timing::RESOLUTION;
use chaos_common::clock::Moment;

/// A longer time between two outputs is a pause.
const OUTPUT_GAP: Duration = RESOLUTION;
/// A partition is being processed if the outputs account for more than this share of its new
/// records.
const PROCESSED_SHARE: f64 = 0.5;

/// Outputs outside transactions. Those inside are progress only when they commit.
#[derive(Debug, Default)]
pub(super) struct Outputs {
    /// The records that it has fetched, less those that it has written.
    unprocessed: i64,
    /// It has written more than it had fetched, so its outputs do not count its inputs.
    has_surplus: bool,
    /// The latest outputs without a pause.
    series: Option<Range<Moment>>,
}

/// The counts when a partition's committed offset last advanced.
#[derive(Clone, Copy, Debug)]
pub(super) struct AtCommit {
    received: i64,
    unprocessed: i64,
    /// The most later records that are known to be processed.
    processed_since: i64,
}

impl Outputs {
    pub(super) fn fetched(&mut self, records: u64) {
        self.unprocessed = self.unprocessed.saturating_add_unsigned(records);
    }

    pub(super) fn written(&mut self, at: Moment, records: u64) {
        self.unprocessed = self.unprocessed.saturating_sub_unsigned(records);
        self.has_surplus |= self.unprocessed < 0;
        self.series = Some(self.writing_since(at).unwrap_or(at)..at);
    }

    pub(super) fn writing_since(&self, now: Moment) -> Option<Moment> {
        self.series
            .as_ref()
            .filter(|series| now.since(series.end) <= OUTPUT_GAP)
            .map(|series| series.start)
    }

    /// `received` is the offset up to which it has fetched the partition.
    pub(super) fn at_commit(&self, received: i64) -> AtCommit {
        AtCommit {
            received,
            unprocessed: self.unprocessed,
            processed_since: 0,
        }
    }

    /// Whether more of a partition's records have outputs than at the last call. Every record
    /// without one could be of this partition.
    pub(super) fn has_processed_more(&self, commit: &mut AtCommit, received: i64) -> bool {
        let new = received - commit.received;
        let processed = new - (self.unprocessed - commit.unprocessed).abs();
        let is_more = processed > commit.processed_since;
        commit.processed_since = commit.processed_since.max(processed);
        is_more && !self.has_surplus && processed as f64 > PROCESSED_SHARE * new as f64
    }
}
