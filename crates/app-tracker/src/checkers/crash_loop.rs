//! A supervised application stops exiting when the faults are over.

use std::collections::VecDeque;
use std::time::Duration;

use crate::timing::FAILOVER_TIME;
use crate::{Ending, Tracker};
use chaos_common::clock::Moment;
use chaos_recording::apps::AppEvent;

/// This many exits after the last fault are a loop.
const EXITS_MIN: usize = 3;
/// A process stays up if it lives this many times as long as the one before it.
const LIFETIME_FACTOR: f64 = 1.5;
/// The time that a process may need on top of that to reach the record or error that ends it.
const START_TIME: Duration = Duration::from_secs(5);
/// An exit this long after the last step is not caused by that step.
const FAULT_OVER_AFTER: Duration = FAILOVER_TIME;

/// The last exits after which a process was started again.
#[derive(Debug, Default)]
pub(crate) struct Restarts(VecDeque<Moment>);

impl Restarts {
    pub(crate) fn add(&mut self, at: Moment) {
        self.0.push_back(at);
        self.0.drain(..self.0.len().saturating_sub(EXITS_MIN));
    }

    /// Until then, the last process has not outlived the one before it.
    fn may_crash_until(&self, now: Moment, ending: Ending) -> Option<Moment> {
        let last = *self.0.back()?;
        let previous = self
            .0
            .iter()
            .rev()
            .nth(1)
            .map_or(last, |previous| ending.steps_ended.max(*previous));
        Some(last + last.since(previous).mul_f64(LIFETIME_FACTOR) + START_TIME)
            .filter(|until| now < *until)
    }

    fn is_loop(&self, now: Moment, ending: Ending) -> bool {
        self.0.len() == EXITS_MIN
            && self.0[0] > ending.steps_ended
            && self.may_crash_until(now, ending).is_some()
    }

    /// The run goes on until a process stays up, or the exits have outlasted a failover.
    pub(super) fn awaited_until(&self, now: Moment, ending: Ending) -> Option<Moment> {
        let is_certain = self.is_loop(now, ending)
            && self.0.back() > Some(&(ending.steps_ended + FAULT_OVER_AFTER));
        if is_certain {
            None
        } else {
            self.may_crash_until(now, ending)
        }
    }
}

pub(super) fn conclude(tracker: &mut Tracker, now: Moment, ending: Ending) {
    if tracker.restarts.is_loop(now, ending) {
        tracker.outbox.event(now, AppEvent::CrashLoop);
    }
}
