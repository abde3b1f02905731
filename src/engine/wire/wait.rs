//! When the reading of one partition counts as stalled. Pure.
//!
//! It stalls in two ways, and one can run into the other:
//!
//! - from trouble (an error, a lost connection, an overdue response, a rebalance, the end of the process) until a Fetch request succeeds;
//! - while records wait and the application takes longer to advance than its rhythm allows.

use std::ops::Range;
use std::time::Duration;

use crate::clock::Moment;
use crate::engine::recorder::pair::GAP_MIN;

/// Stalls this close together, with no progress between them, are one.
const JOINED_WITHIN: Duration = Duration::from_secs(1);

pub(super) type Stalls = Vec<Range<Moment>>;

#[derive(Debug, Default)]
pub(super) struct Wait {
    /// Since when records have waited without progress.
    pub(super) since: Option<Moment>,
    pub(super) trouble: Option<Moment>,
    /// The start of a wait that has exceeded the rhythm. Only progress ends it.
    late: Option<Moment>,
    /// Trouble that has ended. It becomes a stall of its own unless the application then fails to advance.
    ended: Option<Range<Moment>>,
    /// The rhythm counts from here: the end of trouble, or the last sign of work that is not yet progress.
    excused_until: Moment,
    troubled_at: Moment,
    /// The first disturbance of the application during this wait, on any partition or connection.
    disturbed_at: Option<Moment>,
    served_at: Moment,
    advanced_at: Moment,
    /// Until then it was working on records that it had fetched earlier, so trouble had not stopped it.
    busy_until: Moment,
}

impl Wait {
    /// The start of ended trouble that a stall from `next` on continues. One successful Fetch request while records wait is no recovery.
    fn ended_before(&self, next: Moment) -> Option<Moment> {
        let worked_until = if self.since.is_some() { self.served_at.min(next) } else { next };
        self.ended.as_ref().filter(|ended| worked_until.since(ended.end) <= JOINED_WITHIN).map(|ended| ended.start)
    }

    fn late_since(&self, now: Moment, allowed: Duration) -> Option<Moment> {
        self.late.or_else(|| {
            let from = self.since?.max(self.excused_until);
            // Until its next commit was due, the application was only keeping its rhythm.
            let disturbed_at = self.disturbed_at.filter(|at| *at > from && at.since(from) <= allowed * 2 / 3);
            (self.trouble.unwrap_or(now).since(from) > allowed).then(|| self.ended_before(from).or(disturbed_at).unwrap_or(from))
        })
    }

    pub(super) fn stalled_since(&self, now: Moment, allowed: Duration) -> Option<Moment> {
        self.late_since(now, allowed).or(self.trouble.map(|trouble| self.ended_before(trouble).unwrap_or(trouble)))
    }

    /// Since when there is doubt that it still works: it is stalled, or it has not advanced since its last trouble or since `after`.
    pub(super) fn unproven_since(&self, now: Moment, allowed: Duration, after: Moment) -> Option<Moment> {
        self.stalled_since(now, allowed).or(self.since.filter(|_| self.advanced_at < after.max(self.troubled_at)))
    }

    pub(super) fn disturbed(&mut self, at: Moment) {
        if self.since.is_some_and(|since| at > since) {
            self.disturbed_at.get_or_insert(at);
        }
    }

    pub(super) fn troubled(&mut self, since: Moment) {
        self.trouble.get_or_insert(since.max(self.busy_until));
        self.troubled_at = self.troubled_at.max(since);
    }

    pub(super) fn busy(&mut self, at: Moment) {
        self.busy_until = at;
        self.trouble = self.trouble.map(|_| at);
    }

    /// A commit with a higher offset has failed, so the application is working. That proves nothing until one succeeds.
    pub(super) fn excuse(&mut self, at: Moment, allowed: Duration) {
        self.late = self.late_since(at, allowed);
        self.excused_until = at;
        self.troubled_at = at;
    }

    /// A Fetch request has succeeded.
    pub(super) fn served(&mut self, at: Moment, allowed: Duration) -> Stalls {
        let stalled = self.trouble.and_then(|_| self.stalled_since(at, allowed));
        if stalled.is_some() {
            self.late = self.late_since(at, allowed);
        }
        self.served_at = at;
        let Some(from) = stalled else { return Vec::new() };
        let earlier = self.take_ended(from);
        self.trouble = None;
        self.excused_until = at;
        self.ended = (at.since(from) >= GAP_MIN).then_some(from..at);
        earlier
    }

    /// Ended trouble that a stall from this time on does not include.
    fn take_ended(&mut self, from: Moment) -> Stalls {
        Vec::from_iter(self.ended.take().filter(|ended| ended.start < from))
    }

    /// `is_lag`: the wait was part of working off a backlog.
    pub(super) fn advanced(&mut self, at: Moment, allowed: Duration, is_lag: bool) -> Stalls {
        let late = self.late_since(at, allowed).filter(|_| !is_lag);
        let mut stalls = self.take_ended(late.unwrap_or(at));
        stalls.extend(late.map(|from| from..at));
        if late.is_some() {
            self.trouble = self.trouble.map(|_| at);
        }
        self.since = None;
        self.disturbed_at = None;
        self.late = None;
        self.advanced_at = at;
        stalls
    }

    /// Ended trouble that nothing can extend any more.
    pub(super) fn take_settled(&mut self, now: Moment) -> Stalls {
        let next = self.trouble.into_iter().chain(self.since).min().unwrap_or(now);
        Vec::from_iter(self.ended.take_if(|ended| next.since(ended.end) > JOINED_WITHIN))
    }

    /// Forgets everything. Returns the ended trouble before a stall that is open since `from`.
    pub(super) fn finish(&mut self, from: Moment) -> Stalls {
        std::mem::take(self).take_ended(from)
    }
}
