//! A supervised application stops exiting when the faults are over.

use std::collections::VecDeque;

use crate::clock::Moment;
use crate::engine::workload::Ending;
use crate::model::thresholds::{FAILOVER_TIME, REPEATS_MIN, RESUME_TIME, SLACK};

/// The last exits after which a process was started again.
#[derive(Debug, Default)]
pub(in crate::engine::traffic) struct Restarts(VecDeque<Moment>);

impl Restarts {
    pub(in crate::engine::traffic) fn add(&mut self, at: Moment) {
        self.0.push_back(at);
        self.0.drain(..self.0.len().saturating_sub(REPEATS_MIN));
    }

    /// Until then, the last process has not outlived the one before it.
    fn doubted_until(&self, now: Moment, ending: Ending) -> Option<Moment> {
        let last = *self.0.back()?;
        let previous = self.0.iter().rev().nth(1).map_or(last, |previous| ending.steps_ended.max(*previous));
        Some(last + last.since(previous).mul_f64(SLACK) + RESUME_TIME).filter(|until| now < *until)
    }

    pub(super) fn is_loop(&self, now: Moment, ending: Ending) -> bool {
        self.0.len() == REPEATS_MIN && self.0[0] > ending.steps_ended && self.doubted_until(now, ending).is_some()
    }

    /// The run goes on until a process stays up, or the exits have outlasted a failover.
    pub(super) fn awaited_until(&self, now: Moment, ending: Ending) -> Option<Moment> {
        let is_certain = self.is_loop(now, ending) && self.0.back() > Some(&(ending.steps_ended + FAILOVER_TIME));
        self.doubted_until(now, ending).filter(|_| !is_certain)
    }
}
