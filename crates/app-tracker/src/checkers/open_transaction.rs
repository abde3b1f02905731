//! A transaction that is open at the planned end of the run ends too, so that `read_committed`
//! consumers get the records behind it.

use crate::backlog::distance;
use crate::timing::RESOLUTION;
use crate::{Ending, Tracker};
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_recording::apps::AppEvent;

/// The inputs whose last stable offset has not moved since the planned end, each with that time and
/// the offsets behind it.
fn blocked(tracker: &Tracker, now: Moment, ending: Ending) -> Vec<(TopicPartition, Moment, u64)> {
    let mut all = Vec::new();
    for (name, read) in &tracker.reads.all {
        if let Some(((stable, since), high_watermark)) = read.blocked.zip(read.high_watermark)
            && since <= ending.planned
            && !read.is_exempt
            && read.backlog.end(now).is_some()
            && tracker.has_process()
        {
            all.push((name.clone(), since, distance(stable, high_watermark)));
        }
    }
    all
}

/// A reader does not know the writer's transaction timeout, so the run waits for the whole grace
/// period.
pub(super) fn awaited_until(tracker: &Tracker, now: Moment, ending: Ending) -> Option<Moment> {
    let until = ending.planned + tracker.settings.grace;
    (now < until && !blocked(tracker, now, ending).is_empty()).then_some(until)
}

pub(super) fn conclude(tracker: &mut Tracker, now: Moment, ending: Ending) {
    for (partition, since, offsets) in blocked(tracker, now, ending) {
        // A history can be of a run that did not wait.
        let had_time =
            now >= ending.planned + tracker.settings.grace || since <= ending.steps_ended;
        if had_time
            && now.since(since) > tracker.reads.all[&partition].allowed(&tracker.reads.profile)
        {
            tracker.outbox.event(
                now,
                AppEvent::BehindTransaction {
                    partition,
                    offsets,
                    for_us: now.micros_from(since),
                },
            );
        } else if had_time && now.since(since) > RESOLUTION {
            // The grace period was too short to tell it from a transaction that is about to end.
            tracker.emit_once(now, AppEvent::Undecided);
        }
    }
    tracker.report_open_transactions(now);
}
