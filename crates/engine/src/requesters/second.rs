//! Reports a requester group's metrics once a second.

use std::sync::Arc;

use super::GroupState;
use crate::dedicated::Reporter;
use chaos_common::clock::Moment;
use chaos_load::arrivals::DueTimes;
use chaos_recording::event::Event;

pub(super) fn reporter(group: Arc<GroupState>) -> Reporter {
    let mut due_times: Vec<DueTimes> = group
        .indexes()
        .map(|index| group.due_times(index))
        .collect();
    Box::new(move |second, at: Moment, is_last| {
        let mut counts = {
            let mut metrics = group.metrics.lock();
            if is_last {
                metrics.fail_in_flight();
            }
            metrics.take()
        };
        counts.group.clone_from(&group.spec.name);
        counts.second = second;
        // Count due requests after sent ones, so that the totals never show more sent than due.
        counts.due = due_by(&group, group.context.clock.now().max(at), &mut due_times);
        group
            .context
            .events
            .emit(at, Event::RequesterSecond(Box::new(counts)));
    })
}

/// The number of requests that have become due since the last call.
fn due_by(group: &GroupState, now: Moment, due_times: &mut [DueTimes]) -> u64 {
    let active_until = group
        .spec
        .active
        .until
        .map(|until| group.context.load_start + until);
    let end = active_until.map_or(*group.end.borrow(), |until| until.min(*group.end.borrow()));
    // Nothing is due at the end itself.
    let last = now.min(Moment(end.0.saturating_sub(1)));
    let Ok(since_us) = u64::try_from(last.micros_from(group.active_from)) else {
        return 0;
    };
    due_times
        .iter_mut()
        .map(|times| times.advance_past(since_us))
        .sum()
}
