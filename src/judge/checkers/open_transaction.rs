//! A transaction that is open during the faults ends, so that `read_committed` consumers get the records behind it.

use std::time::Duration;

use crate::clock::Moment;
use crate::ids::TopicPartition;
use crate::judge::backlog::distance;
use crate::judge::timing::RESOLUTION;
use crate::judge::{Ending, Tracker};
use crate::record::apps::AppEvent;

/// A poll shows a transaction up to this long after its first record.
const SEEN_AFTER: Duration = RESOLUTION;

/// The inputs whose last stable offset has not moved since the last step, each with that time and the offsets behind it.
fn blocked(tracker: &Tracker, now: Moment, ending: Ending) -> Vec<(TopicPartition, Moment, u64)> {
    let mut all = Vec::new();
    for (name, read) in &tracker.reads.all {
        if let Some(((stable, since), high_watermark)) = read.blocked.zip(read.high_watermark)
            && since <= ending.steps_ended + SEEN_AFTER
            && !read.is_exempt
            && read.backlog.end(now).is_some()
            && tracker.has_process()
        {
            all.push((name.clone(), since, distance(stable, high_watermark)));
        }
    }
    all
}

/// A reader does not know the writer's transaction timeout, so the run waits for the whole grace period.
pub(super) fn awaited_until(tracker: &Tracker, now: Moment, ending: Ending) -> Option<Moment> {
    let until = ending.planned + tracker.settings.grace;
    (now < until && !blocked(tracker, now, ending).is_empty()).then_some(until)
}

pub(super) fn conclude(tracker: &mut Tracker, now: Moment, ending: Ending) {
    for (partition, since, offsets) in blocked(tracker, now, ending) {
        // Without a recovery phase, a transaction can have begun since the run last asked.
        if now.since(since) > SEEN_AFTER {
            tracker.outbox.event(now, AppEvent::BehindTransaction { partition, offsets, for_us: now.micros_from(since) });
        }
    }
    tracker.report_open_transactions(now);
}
