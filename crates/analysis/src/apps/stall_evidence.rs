//! The events of an application that only explain its stalls.

use std::ops::Range;

use chaos_app_tracker::checkers::Misrouted;
use chaos_common::ids::BrokerId;
use chaos_recording::apps::{ConnectionProblem, Stall};

#[derive(Clone, Debug)]
pub(super) struct Unanswered {
    pub(super) instance: u32,
    pub(super) during: Range<i64>,
    pub(super) api: String,
    pub(super) node: BrokerId,
    /// The response came in the end.
    pub(super) is_late: bool,
}

/// The events that only explain stalls.
#[derive(Clone, Debug, Default)]
pub(super) struct StallEvidence {
    pub(super) unanswered: Vec<Unanswered>,
    pub(super) lost_coordinators: Vec<(Range<i64>, BrokerId)>,
    pub(super) problems: Vec<(Range<i64>, BrokerId, ConnectionProblem)>,
    pub(super) misrouted: Vec<Misrouted>,
    pub(super) transactions: Vec<Range<i64>>,
    /// When an instance was stopped, paused or exited, and when it ran again.
    pub(super) down: Vec<(u32, Range<i64>)>,
    pub(super) stalls: Vec<(i64, Stall)>,
}

impl StallEvidence {
    pub(super) fn record_state(&mut self, at_us: i64, instance: u32, is_running: bool) {
        match self
            .down
            .iter_mut()
            .rfind(|(down_instance, during)| *down_instance == instance && during.end == i64::MAX)
        {
            Some((_, during)) if is_running => during.end = at_us,
            None if !is_running => self.down.push((instance, at_us..i64::MAX)),
            _ => {}
        }
    }
}
