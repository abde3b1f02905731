//! Decides when the consumption of one partition counts as stalled. Pure.
//!
//! There are two kinds of stall, and one can turn into the other:
//!
//! - from an interruption (an error, a lost connection, an overdue response, a rebalance or a
//!   process exit) until a Fetch request succeeds;
//! - while records are waiting and the application takes longer to advance than its usual pace
//!   allows.

use std::ops::Range;
use std::time::Duration;

use super::timing::RESOLUTION;
use chaos_common::clock::Moment;
use chaos_recording::event::GAP_MIN;

/// Fetch requests must succeed for longer than this to divide a stall in two.
const RECOVERY_MIN: Duration = RESOLUTION;
/// The next commit is due after this share of the allowed time. The rest is slack.
const DUE_SHARE: f64 = 2.0 / 3.0;

pub(super) type Stalls = Vec<Range<Moment>>;

#[derive(Debug, Default)]
pub(super) struct Wait {
    /// The time since which records have been waiting without progress.
    pub(super) since: Option<Moment>,
    pub(super) interruption: Option<Moment>,
    /// The start of a wait that has exceeded the allowed time. Only progress ends it.
    late: Option<Moment>,
    /// An interruption that has ended. It becomes a stall of its own unless the application then
    /// fails to advance.
    ended: Option<Range<Moment>>,
    /// The allowed time counts from here: the end of an interruption, or the last activity that was
    /// not yet progress.
    pub(super) allowed_from: Moment,
    interrupted_at: Moment,
    /// The first disturbance of the application during this wait, on any partition or connection.
    disturbed_at: Option<Moment>,
    served_at: Moment,
    pub(super) advanced_at: Moment,
    /// Until this time the application was processing prefetched records, so the interruption had
    /// not stopped it.
    busy_until: Moment,
}

impl Wait {
    /// The start of the ended interruption that a stall beginning at `next` continues. While
    /// records are waiting, a single successful Fetch request is not a recovery.
    fn ended_before(&self, next: Moment) -> Option<Moment> {
        let worked_until = if self.since.is_some() {
            self.served_at.min(next)
        } else {
            next
        };
        self.ended
            .as_ref()
            .filter(|ended| worked_until.since(ended.end) <= RECOVERY_MIN)
            .map(|ended| ended.start)
    }

    fn late_since(&self, now: Moment, allowed: Duration) -> Option<Moment> {
        self.late.or_else(|| {
            let from = self.since?.max(self.allowed_from);
            // The application was not late until its next commit was due.
            let disturbed_at = self
                .disturbed_at
                .filter(|at| *at > from && at.since(from) <= allowed.mul_f64(DUE_SHARE));
            (self.interruption.unwrap_or(now).since(from) > allowed)
                .then(|| self.ended_before(from).or(disturbed_at).unwrap_or(from))
        })
    }

    pub(super) fn stalled_since(&self, now: Moment, allowed: Duration) -> Option<Moment> {
        self.late_since(now, allowed).or(self
            .interruption
            .map(|interruption| self.ended_before(interruption).unwrap_or(interruption)))
    }

    /// The time since which recovery is unconfirmed: the partition is stalled, or has not advanced
    /// since its last interruption or since `after`.
    pub(super) fn pending_since(
        &self,
        now: Moment,
        allowed: Duration,
        after: Moment,
    ) -> Option<Moment> {
        self.stalled_since(now, allowed)
            .or(if self.advanced_at < after.max(self.interrupted_at) {
                self.since
            } else {
                None
            })
    }

    pub(super) fn disturbed(&mut self, at: Moment) {
        if self.since.is_some_and(|since| at > since) {
            self.disturbed_at.get_or_insert(at);
        }
    }

    pub(super) fn interrupt(&mut self, since: Moment) {
        self.interruption.get_or_insert(since.max(self.busy_until));
        self.interrupted_at = self.interrupted_at.max(since);
    }

    pub(super) fn busy(&mut self, at: Moment) {
        self.busy_until = at;
        self.interruption = self.interruption.map(|_| at);
    }

    /// Notes a failed commit of a higher offset. It shows activity, but only a successful commit
    /// confirms recovery.
    pub(super) fn note_failed_commit(&mut self, at: Moment, allowed: Duration) {
        self.late = self.late_since(at, allowed);
        self.allowed_from = at;
        self.interrupted_at = at;
    }

    pub(super) fn served(&mut self, at: Moment, allowed: Duration) -> Stalls {
        let stalled = self
            .interruption
            .and_then(|_| self.stalled_since(at, allowed));
        if stalled.is_some() {
            self.late = self.late_since(at, allowed);
        }
        self.served_at = at;
        let Some(from) = stalled else {
            return Vec::new();
        };
        let earlier = self.take_ended(from);
        self.interruption = None;
        self.allowed_from = at;
        self.ended = (at.since(from) >= GAP_MIN).then_some(from..at);
        earlier
    }

    /// Takes the ended interruption unless a stall that begins at `from` includes it.
    fn take_ended(&mut self, from: Moment) -> Stalls {
        Vec::from_iter(self.ended.take().filter(|ended| ended.start < from))
    }

    /// `is_lag`: the wait was part of working off a backlog.
    pub(super) fn advanced(&mut self, at: Moment, allowed: Duration, is_lag: bool) -> Stalls {
        let late = if is_lag {
            None
        } else {
            self.late_since(at, allowed)
        };
        let mut stalls = self.take_ended(late.unwrap_or(at));
        stalls.extend(late.map(|from| from..at));
        if late.is_some() {
            self.interruption = self.interruption.map(|_| at);
        }
        self.since = None;
        self.disturbed_at = None;
        self.late = None;
        self.advanced_at = at;
        stalls
    }

    /// Takes the ended interruption once no later stall can extend it.
    pub(super) fn take_settled(&mut self, now: Moment) -> Stalls {
        let next = self
            .interruption
            .into_iter()
            .chain(self.since)
            .min()
            .unwrap_or(now);
        Vec::from_iter(
            self.ended
                .take_if(|ended| next.since(ended.end) > RECOVERY_MIN),
        )
    }

    /// Resets the state. Returns the ended interruption that precedes a stall open since `from`.
    pub(super) fn finish(&mut self, from: Moment) -> Stalls {
        std::mem::take(self).take_ended(from)
    }
}
