//! Detects stalls in the writes of one instance to one partition. Pure.
//!
//! The wire does not show when a client wanted to send. Silence on one partition counts only after
//! an interruption on the route to it: a lost connection, an overdue response, an error or a new
//! leader. A stall then begins at the earliest of:
//!
//! - the first request that was not acknowledged;
//! - the creation of the next batch, which is its timestamp corrected for the usual age of batches;
//! - the time by which the client would have sent, if it had been sending regularly up to the
//!   interruption.
//!
//! `pace` handles the silence of a whole instance.

use std::collections::VecDeque;
use std::time::Duration;

use super::outbox::Gap;
use chaos_common::clock::Moment;
use chaos_common::ids::BrokerId;
use chaos_kafka::proxy::BatchHeader;
use chaos_recording::event::GAP_MIN;

/// After this many writes to a partition, its longest interval is known.
const REGULAR_WRITES: u32 = 8;
/// A batch that is not sent again within this time of a fatal error has been dropped.
const DROPPED_AFTER: Duration = Duration::from_secs(5);

/// Exceeds the number of batches that clients keep in flight on one partition.
const BATCHES_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
pub(super) struct Writes {
    pub(super) route: Option<BrokerId>,
    /// Its leader or route has changed since the last acknowledgement.
    pub(super) is_changed: bool,
    pub(super) last_ok: Option<Moment>,
    /// The plan declares irregular writes, so silence is not a stall.
    pub(super) is_irregular: bool,
    /// The client has written to another partition of the topic since it last wrote to this one.
    pub(super) is_left: bool,
    /// How often it has come back from another partition.
    pub(super) returns: u32,
    in_flight: u32,
    waiting_since: Option<Moment>,
    created: Option<Moment>,
    interruption: Option<Moment>,
    first_error: Option<Moment>,
    fatal_error: Option<Moment>,
    intervals: u32,
    longest_interval: Duration,
    least_age_us: Option<i64>,
    /// Number of sent records that have been neither acknowledged nor resent. Resends are matched
    /// by count only.
    pub(super) unresolved: u64,
    failed: VecDeque<u64>,
    /// The base offsets, fingerprints and contents of the last acknowledged batches.
    written: VecDeque<(i64, u64, u32)>,
}

/// The effect of a sent batch on the counters.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) new_records: u64,
    pub(super) is_retry: bool,
}

impl Writes {
    /// `age_us` is the age of the batch's first record by its timestamp. `interrupted_at` is the
    /// last interruption of the whole instance: one blocked partition can silence the others, which
    /// says nothing about their usual pace.
    pub(super) fn sent(
        &mut self,
        at: Moment,
        batch: &BatchHeader,
        age_us: i64,
        interrupted_at: Option<Moment>,
    ) -> Sent {
        if self.has_given_up(at) {
            self.forget();
        }
        if let Some(last_ok) = self
            .last_ok
            .filter(|last_ok| self.waiting_since.is_none() && interrupted_at < Some(*last_ok))
        {
            self.intervals = self.intervals.saturating_add(1);
            self.longest_interval = self.longest_interval.max(at.since(last_ok));
            self.least_age_us = Some(
                self.least_age_us
                    .map_or(age_us, |least_us| least_us.min(age_us)),
            );
        }
        let waited = self.least_age_us.map(|least_us| {
            Duration::from_micros(age_us.saturating_sub(least_us).max(0).unsigned_abs())
        });
        self.created = self.created.or(waited.map(|waited| at - waited));
        self.waiting_since.get_or_insert(at);
        self.in_flight += 1;
        self.fatal_error = None;
        let resent = self.unresolved.min(batch.records.into());
        self.unresolved -= resent;
        let retried = self
            .failed
            .iter()
            .position(|failed| *failed == batch.fingerprint)
            .and_then(|at| self.failed.remove(at));
        Sent {
            new_records: u64::from(batch.records) - resent,
            is_retry: retried.is_some(),
        }
    }

    pub(super) fn acknowledged(&mut self, at: Moment) -> Option<Gap> {
        let gap = self
            .stalled_since(at)
            .filter(|from| at.since(*from) >= GAP_MIN)
            .map(|from| self.gap(from, Some(at)));
        self.in_flight = self.in_flight.saturating_sub(1);
        self.forget();
        self.is_left = false;
        self.last_ok = Some(at);
        self.waiting_since = (self.in_flight > 0).then_some(at);
        gap
    }

    /// Whether an acknowledged batch is new. An idempotent client may discard a response, send the
    /// batch again and get the same offset.
    pub(super) fn is_new(&mut self, offset: i64, batch: &BatchHeader) -> bool {
        let is_new = !self
            .written
            .contains(&(offset, batch.fingerprint, batch.records_crc));
        self.unresolved += if is_new { 0 } else { u64::from(batch.records) };
        self.written
            .push_front((offset, batch.fingerprint, batch.records_crc));
        self.written.truncate(BATCHES_MAX);
        is_new
    }

    pub(super) fn failed(&mut self, at: Moment, batch: &BatchHeader, is_retriable: bool) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.unresolved += u64::from(batch.records);
        self.failed.push_front(batch.fingerprint);
        self.failed.truncate(BATCHES_MAX);
        self.first_error.get_or_insert(at);
        self.fatal_error = (!is_retriable && self.in_flight == 0).then_some(at);
        self.interrupt(at);
    }

    pub(super) fn interrupt(&mut self, at: Moment) {
        self.interruption
            .get_or_insert(self.last_ok.map_or(at, |last_ok| at.max(last_ok)));
    }

    /// The start of the partition's outage, as far as it is known at `now`.
    pub(super) fn stalled_since(&self, now: Moment) -> Option<Moment> {
        if self.has_given_up(now) {
            return None;
        }
        let Some((interruption, last_ok)) = self.interruption.zip(self.last_ok) else {
            return self.waiting_since;
        };
        let expected = last_ok + self.longest_interval;
        // A sticky partitioner writes to one partition regularly, and then leaves it for an unknown
        // time.
        let is_known = self.intervals >= REGULAR_WRITES
            && (!self.is_left || self.returns >= REGULAR_WRITES)
            && !self.is_irregular;
        let was_regular =
            is_known && interruption <= expected && now > expected + self.longest_interval;
        [
            self.waiting_since,
            self.created.map(|created| created.max(interruption)),
            was_regular.then_some(expected),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiting_since.is_some()
    }

    pub(super) fn gap(&self, from: Moment, until: Option<Moment>) -> Gap {
        Gap {
            last_ok: self.last_ok,
            from,
            first_error: self.first_error,
            until,
        }
    }

    fn has_given_up(&self, now: Moment) -> bool {
        self.fatal_error
            .is_some_and(|at| now.since(at) > DROPPED_AFTER)
    }

    /// After a rebalance, another instance may write to the partition.
    pub(super) fn reassigned(&mut self, at: Moment) -> Option<Gap> {
        if self.in_flight > 0 {
            return None;
        }
        let gap = self
            .stalled_since(at)
            .filter(|from| self.is_waiting() && at.since(*from) >= GAP_MIN)
            .map(|from| self.gap(from, Some(at)));
        self.forget();
        self.intervals = 0;
        gap
    }

    pub(super) fn forget(&mut self) {
        self.waiting_since = None;
        self.created = None;
        self.interruption = None;
        self.first_error = None;
        self.fatal_error = None;
    }
}
