//! Whether one instance keeps writing, over all its partitions and processes. Pure.
//!
//! Progress is an acknowledged batch, or for a transactional producer a committed transaction. A
//! writer stalls when it stays inside a transaction, or when it has written regularly and falls
//! silent. One that writes in response to its input is silent only while input keeps arriving.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::rhythm::Rhythm;
use super::timing::RESOLUTION;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_kafka::proxy::Commit;
use chaos_recording::apps::StallKind;

/// An EndTxn request succeeds within this time.
const END_TXN_TIME: Duration = RESOLUTION;
/// The requests that prepare a write may fail for this long.
const PREPARE_TIME: Duration = RESOLUTION;
/// A write that comes later than this after the last input is no response to it.
const OUTPUT_DELAY: Duration = RESOLUTION;
/// After this many writes in a row without input, an application writes by itself.
const INDEPENDENT_WRITES: u32 = 8;
/// A reader whose writes all fall within this time has only registered itself.
const START_UP_WRITES: Duration = Duration::from_secs(5);
/// An idle client sends fewer Metadata and FindCoordinator requests.
const LOOKUPS_PER_SECOND: u64 = 3;
/// Lookups for this long have outlasted the longest default backoff, 1 s, several times.
const LOOKUP_TIME: Duration = Duration::from_secs(3);

const TRANSACTIONS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Transaction {
    pub(super) since: Moment,
    pub(super) records: u64,
    pub(super) partitions: BTreeSet<TopicPartition>,
    pub(super) commits: Vec<Commit>,
    /// Its commit was requested, so the outcome is unknown without a response.
    pub(super) is_committing: bool,
    /// Its first EndTxn request.
    pub(super) held_since: Option<Moment>,
    /// It was open during a stall of its requests. The writer has recovered only when it ends.
    has_stalled: bool,
}

impl Transaction {
    pub(super) fn is_held(&self, now: Moment) -> bool {
        self.held_since
            .is_some_and(|since| now.since(since) > END_TXN_TIME)
    }
}

#[derive(Debug, Default)]
pub(super) struct Pace {
    pub(super) rhythm: Rhythm,
    /// The plan declares its writes irregular, so silence is not a stall.
    pub(super) is_irregular: bool,
    /// Where it last wrote. A stall of the whole instance is recorded there.
    pub(super) partition: Option<TopicPartition>,
    /// Its last progress, or the start of its process.
    since: Option<Moment>,
    first: Option<Moment>,
    /// It has written, and made no progress after an interruption that came when it would have
    /// written again.
    pub(super) is_interrupted: bool,
    /// Its process has not written yet.
    is_starting: bool,
    /// The first and the last input since then.
    input: Option<Range<Moment>>,
    last_input: Option<Moment>,
    writes_without_input: u32,
    /// The first failure of a request that prepares a write, unless one has succeeded since.
    rejected_since: Option<Moment>,
    /// The consecutive seconds in which it has kept looking up brokers.
    searching: Option<Range<Moment>>,
    /// By transactional ID.
    pub(super) transactions: BTreeMap<String, Transaction>,
}

impl Pace {
    pub(super) fn allowed(&self) -> Duration {
        self.rhythm.allowed(Duration::ZERO)
    }

    /// A new process has started, or a stall of one partition has covered the time until now.
    pub(super) fn restart(&mut self, at: Moment, is_new_process: bool) {
        for open in self.transactions.values_mut() {
            open.has_stalled =
                !is_new_process && (open.has_stalled || Some(open.since) >= self.since);
        }
        self.since = self.since.map(|_| at);
        self.is_starting |= is_new_process;
        self.rejected_since = if is_new_process {
            None
        } else {
            self.rejected_since.map(|_| at)
        };
        self.searching = None;
        self.input = None;
    }

    pub(super) fn interrupt(&mut self, at: Moment) {
        self.is_interrupted |= self
            .since
            .is_some_and(|since| at.since(since) <= self.allowed());
    }

    pub(super) fn rejected(&mut self, at: Moment) {
        self.rejected_since.get_or_insert(at);
    }

    /// A request that prepares a write has succeeded. If its failures were the only sign of a
    /// stall, returns the start of that stall.
    pub(super) fn prepared(&mut self, at: Moment) -> Option<Moment> {
        let stalled = self.stalled_since(at);
        self.rejected_since = None;
        self.searching = None;
        if self.stalled_since(at).is_some() {
            return None;
        }
        let ended = stalled?;
        self.restart(at, false);
        Some(ended)
    }

    /// Records the number of lookup requests in the second that has just ended.
    pub(super) fn looked_up(&mut self, at: Moment, requests: u64) {
        let start = self
            .searching
            .as_ref()
            .map_or(at - Duration::from_secs(1), |during| during.start);
        self.searching = (requests >= LOOKUPS_PER_SECOND)
            .then(|| self.since.map_or(start, |since| since.max(start))..at);
    }

    /// Since when its requests have shown that it wants to write, which needs no rhythm.
    pub(super) fn trying_since(&self) -> Option<Moment> {
        let is_only_writer = self.since.is_some() && self.last_input.is_none();
        let searching = self
            .searching
            .as_ref()
            .filter(|during| is_only_writer && during.end.since(during.start) >= LOOKUP_TIME);
        self.rejected_since
            .into_iter()
            .chain(searching.map(|during| during.start))
            .min()
    }

    pub(super) fn received(&mut self, at: Moment) {
        self.input.get_or_insert(at..at).end = at;
        self.last_input = Some(at);
    }

    pub(super) fn transaction(&mut self, at: Moment, id: &str) -> &mut Transaction {
        if self.transactions.len() >= TRANSACTIONS_MAX {
            self.transactions.pop_first();
        }
        self.transactions
            .entry(id.to_owned())
            .or_insert_with(|| Transaction {
                since: at,
                ..Transaction::default()
            })
    }

    pub(super) fn depends_on_input(&self) -> bool {
        self.last_input.is_some() && self.writes_without_input < INDEPENDENT_WRITES
    }

    /// Whether it writes only in response to input, and has received none since its last progress
    /// or its start.
    pub(super) fn awaits_input(&self) -> bool {
        self.depends_on_input() && self.input.is_none()
    }

    fn wrote_only_at_start(&self) -> bool {
        let is_brief = self
            .first
            .zip(self.since)
            .is_some_and(|(first, last)| last.since(first) < START_UP_WRITES);
        is_brief && self.last_input.is_some() && !self.is_interrupted
    }

    /// Since when its next progress has been due, and why. A transaction from before the last
    /// progress is an abandoned producer's.
    pub(super) fn due_since(&self) -> Option<(Moment, StallKind)> {
        let expected = match &self.input {
            _ if self.is_irregular || !self.rhythm.is_settled() || self.wrote_only_at_start() => {
                None
            }
            _ if !self.depends_on_input() && self.rhythm.is_regular() => self.since,
            _ if !self.depends_on_input() => None,
            input => input
                .as_ref()
                .filter(|input| input.end.since(input.start) > self.allowed())
                .map(|input| input.start),
        };
        let open = self
            .transactions
            .values()
            .map(|open| open.since)
            .filter(|since| Some(*since) >= self.since)
            .min();
        let from = expected.into_iter().chain(open).min()?;
        Some((
            from,
            if open.is_some() {
                StallKind::InTransaction
            } else {
                StallKind::Silent
            },
        ))
    }

    /// The start of a transaction that has been through a stall, and has not ended.
    pub(super) fn unfinished_since(&self) -> Option<Moment> {
        self.transactions
            .values()
            .filter(|open| open.has_stalled)
            .map(|open| open.since)
            .min()
    }

    /// The first EndTxn request that should have succeeded by now.
    pub(super) fn held_since(&self, now: Moment) -> Option<Moment> {
        self.transactions
            .values()
            .filter(|open| Some(open.since) >= self.since && open.is_held(now))
            .filter_map(|open| open.held_since)
            .min()
    }

    /// A transaction that cannot begin or end is a stall whatever the rhythm.
    pub(super) fn stalled_since(&self, now: Moment) -> Option<Moment> {
        let late = self
            .due_since()
            .map(|(from, _)| from)
            .filter(|from| self.rhythm.has_begun() && now.since(*from) > self.allowed());
        let trying = self
            .trying_since()
            .filter(|from| !self.is_irregular && now.since(*from) > PREPARE_TIME);
        late.or(self.held_since(now)).or(trying)
    }

    /// When the write that a stall from this time has delayed was due. A rare writer has nothing to
    /// send for long after its last write.
    pub(super) fn expected_at(&self, stalled_since: Moment) -> Moment {
        if self.since == Some(stalled_since) && self.transactions.is_empty() {
            stalled_since + self.rhythm.mean()
        } else {
            stalled_since
        }
    }

    /// Whether it writes without input, so that a process that is down delays its writes.
    pub(super) fn writes_by_itself(&self) -> bool {
        !self.is_irregular
            && self.rhythm.has_begun()
            && !self.depends_on_input()
            && !self.wrote_only_at_start()
    }

    /// When its next write was due, if it was still writing when its process was stopped.
    pub(super) fn due_after(&self, stopped_at: Moment) -> Option<Moment> {
        let last = self
            .since
            .filter(|last| !self.is_starting && stopped_at.since(*last) <= self.allowed())?;
        Some(stopped_at.max(last + self.rhythm.mean()))
    }

    /// Whether it has made progress, or started, after this time.
    pub(super) fn has_advanced(&self, after: Moment) -> bool {
        self.since > Some(after) && !self.is_starting
    }

    /// Records progress, and returns the start of the stall that it ends. An undisturbed start-up
    /// is not a stall.
    pub(super) fn advanced(
        &mut self,
        at: Moment,
        disturbed_at: Option<Moment>,
        has_backlog: bool,
    ) -> Option<Moment> {
        let stall = if !self.is_starting || disturbed_at > self.since {
            self.stalled_since(at)
        } else {
            None
        };
        let open = self.transactions.values().map(|open| open.since).min();
        let from = match &self.input {
            Some(input) if self.depends_on_input() => Some(input.start),
            None if self.depends_on_input() => open.or(Some(at)),
            _ => self.since.or(open),
        };
        if let Some(from) = from
            && (!self.is_starting || !self.rhythm.has_begun())
        {
            let until = self.held_since(at).or(self.trying_since()).unwrap_or(at);
            self.rhythm.learn(
                until.since(from.min(open.unwrap_or(from))),
                disturbed_at < Some(from),
            );
        }
        let is_without_input = !has_backlog
            && self
                .last_input
                .is_none_or(|input| at.since(input) > OUTPUT_DELAY);
        if self.writes_without_input < INDEPENDENT_WRITES && self.last_input.is_some() {
            self.writes_without_input = if is_without_input {
                self.writes_without_input + 1
            } else {
                0
            };
        }
        for open in self.transactions.values_mut() {
            open.has_stalled = false;
        }
        self.since = Some(at);
        self.first.get_or_insert(at);
        self.is_starting = false;
        self.is_interrupted = false;
        self.rejected_since = None;
        self.searching = None;
        self.input = None;
        stall
    }
}
