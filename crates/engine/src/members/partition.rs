//! One partition as a consumer group sees it: its offsets, its owner, what was processed, and when
//! it paused. Pure.

use crate::offset_poller::{Ends, POLL_INTERVAL, STALE_AFTER};
use chaos_audit::consumed::ProcessedRange;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_recording::groups::Pause;

/// A period without processing. Retries can reorder records, so the one that waited longest may not
/// be the one that ended it.
#[derive(Debug)]
pub(super) struct Silence {
    pub(super) until: Moment,
    /// The pause if a record was due throughout.
    pub(super) whole: Pause,
    /// The part that is recorded as a pause.
    pub(super) recorded_us: i64,
}

impl Silence {
    /// The longer pause that a record with this due time proves.
    pub(super) fn extend(&mut self, due: Moment, min_us: i64) -> Option<(Moment, Pause)> {
        let for_us = Some(self.until.micros_from(due).min(self.whole.for_us))
            .filter(|us| *us >= self.recorded_us + min_us)?;
        let [unavailable_us, blocked_us] = [self.whole.unavailable_us, self.whole.blocked_us]
            .map(|us| (us + for_us - self.whole.for_us).max(0));
        self.recorded_us = for_us;
        Some((
            self.until,
            Pause {
                for_us,
                unavailable_us,
                blocked_us,
                ..self.whole.clone()
            },
        ))
    }
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    /// The process that it was last assigned to, and when.
    pub(super) assigned: Option<(usize, Moment)>,
    /// Whether that process still holds it.
    pub(super) is_owned: bool,
    pub(super) is_new: bool,
    pub(super) is_deleted: bool,
    pub(super) position: i64,
    /// Whether the owner has reported a position. Until then, the position is the committed offset.
    pub(super) is_positioned: bool,
    pub(super) furthest: i64,
    pub(super) committed: Option<i64>,
    /// By which process and when.
    pub(super) processed: Option<(usize, Moment)>,
    /// The owner's busy time when it last processed or received this partition.
    pub(super) owner_busy_us: i64,
    pub(super) segments: Vec<ProcessedRange>,
    /// The latest one.
    pub(super) silence: Option<Silence>,
    ends: Option<(Ends, Moment)>,
    backlog_since: Option<Moment>,
    unavailable_until: Moment,
    blocked_until: Moment,
    /// Since when the last stable offset has been stuck below the high watermark.
    pub(super) blocked_since: Option<Moment>,
}

impl Partition {
    pub(super) fn ends(&self, now: Moment) -> Option<Ends> {
        self.ends
            .filter(|(_, at)| now.since(*at) <= STALE_AFTER)
            .map(|(ends, _)| ends)
    }

    /// Returns the start of a wait behind an open transaction that has just ended.
    pub(super) fn observe(&mut self, at: Moment, ends: Ends) -> Option<Moment> {
        // A poll's result may stay true until the next poll.
        if ends.high_watermark <= self.position {
            self.unavailable_until = at + POLL_INTERVAL;
            self.backlog_since = None;
        } else {
            self.backlog_since.get_or_insert(at);
            let stays_blocked = self.blocked_since.is_some() && ends.last_stable <= self.position;
            if self.ends.is_some() && self.ends(at).is_none() && !stays_blocked {
                self.unavailable_until = at;
            } else if ends.last_stable <= self.position {
                self.blocked_until = at + POLL_INTERVAL;
            }
        }
        let has_moved = self
            .ends
            .replace((ends, at))
            .is_some_and(|(before, _)| before.last_stable != ends.last_stable);
        let is_blocked = ends.last_stable < ends.high_watermark;
        let ended = self.blocked_since.take_if(|_| has_moved || !is_blocked);
        if is_blocked {
            self.blocked_since.get_or_insert(at);
        }
        ended
    }

    /// Whether unread records were there when the leader last responded.
    pub(super) fn has_backlog(&self) -> bool {
        !self.is_deleted
            && self
                .ends
                .is_some_and(|(ends, _)| ends.high_watermark > self.position)
    }

    /// The wait that ends at `until`, for a record that was due at `due`. Without that time, it
    /// begins when a poll first saw a backlog.
    pub(super) fn pause(
        &self,
        partition: &TopicPartition,
        due: Option<Moment>,
        until: Moment,
    ) -> Option<Pause> {
        let from = match self.processed {
            Some((_, last)) => due.or(self.backlog_since)?.max(last),
            // The first records of a new partition may have been skipped.
            None => due.into_iter().chain(self.backlog_since).min()?,
        };
        let part = |end: Moment| end.min(until).micros_from(from).max(0);
        let unavailable_us = part(if self.ends(until).is_some() {
            self.unavailable_until
        } else {
            until
        });
        let partition = partition.clone();
        let blocked_us = part(self.blocked_until);
        Some(Pause {
            partition,
            for_us: part(until),
            unavailable_us,
            blocked_us,
            busy_us: 0,
            was_polling: false,
            resumed: true,
        })
    }

    pub(super) fn advance(&mut self, process: usize, at: Moment, position: i64) {
        self.processed = Some((process, at));
        self.position = position;
        self.backlog_since = None;
        self.is_positioned = true;
    }
}
