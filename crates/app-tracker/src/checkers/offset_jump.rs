//! A consumer fetches every offset from its committed one on, as far as the log still has them.
//!
//! Without a valid offset, a consumer goes where `auto.offset.reset` says. That can skip records
//! too, but it is no client bug.

use std::ops::Range;
use std::time::Duration;

use crate::backlog::Backlog;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_recording::apps::{AppEvent, SkipReason};

/// A log start offset that is polled within this time of a jump explains it.
const LOG_START_DELAY: Duration = Duration::from_secs(2);

const JUMPS_MAX: usize = 16;

#[derive(Debug)]
struct Jump {
    at: Moment,
    instance: u32,
    offsets: Range<i64>,
    /// The log start offset around that time.
    log_start: i64,
    is_in_new_topic: bool,
    /// The consumer had no valid offset to go on from.
    is_reset: bool,
    is_to_end: bool,
}

/// Of one partition.
#[derive(Debug, Default)]
pub(crate) struct Jumps {
    all: Vec<Jump>,
    /// The topic was created again, and no record of it has been received. Offsets of the former
    /// topic say nothing about it.
    is_recreated: bool,
    /// Since it last received records, the coordinator has had no offset for it.
    pub(crate) has_found_no_commit: bool,
    /// Since it last received records or asked the coordinator, the leader has found its offset out
    /// of range.
    pub(crate) is_out_of_range: bool,
    /// The end of the log when the application last asked for it.
    pub(crate) listed_end: Option<i64>,
    /// The offset after the records that the last reader had received when it got its stop signal.
    pub(crate) delivered_at_stop: Option<i64>,
}

impl Jumps {
    pub(crate) fn recreated(&mut self) {
        self.is_recreated = true;
    }

    /// Call this before the backlog learns of the request.
    pub(crate) fn requested(
        &mut self,
        at: Moment,
        instance: u32,
        offset: i64,
        is_new_reader: bool,
        backlog: &Backlog,
    ) {
        let Backlog {
            committed,
            delivered,
            position,
            ..
        } = *backlog;
        // Spring Kafka commits the position that it has been reset to. No record is behind that.
        let committed = committed.filter(|_| !self.has_found_no_commit);
        let has_no_valid_offset = self.has_found_no_commit || self.is_out_of_range;
        // The batches of old message formats are not decoded, so there only a new reader's offset
        // can be judged.
        let expected = if is_new_reader || delivered.is_some() {
            committed.or(backlog.is_new.then_some(0))
        } else {
            None
        };
        // Before its first commit, a member must continue after the records that it has received.
        let expected = if backlog.is_subscribed && backlog.has_position && !is_new_reader {
            expected.or(delivered)
        } else {
            expected
        };
        let mut reached = expected.map(|from| from.max(position.max(delivered).unwrap_or(from)));
        let mut is_reset = has_no_valid_offset || (committed.is_none() && delivered.is_none());
        let delivered_at_stop = if is_new_reader {
            self.delivered_at_stop.take()
        } else {
            None
        };
        // Nothing is committed, so nothing tells a new reader where the former one has stopped.
        let is_taking_over = is_new_reader || (backlog.is_subscribed && has_no_valid_offset);
        if is_taking_over
            && committed.is_none()
            && backlog.knows_received()
            && Some(offset) > position.max(delivered)
        {
            reached = position.max(delivered_at_stop.or(delivered));
            is_reset = true;
        }
        if self.is_recreated {
            self.all.pop_if(|jump| jump.is_in_new_topic);
            reached = Some(0);
            is_reset = has_no_valid_offset;
        }
        if let Some(reached) =
            reached.filter(|reached| offset > *reached && self.all.len() < JUMPS_MAX)
        {
            let is_to_end = self.listed_end.is_some_and(|end| offset >= end) && !self.is_recreated;
            let is_in_new_topic = self.is_recreated;
            self.all.push(Jump {
                at,
                instance,
                offsets: reached..offset,
                log_start: 0,
                is_in_new_topic,
                is_reset,
                is_to_end,
            });
        }
        self.listed_end = None;
    }

    /// A response can arrive after the request that follows it on another connection.
    pub(crate) fn received(&mut self, offsets: Range<i64>) {
        self.is_recreated = false;
        self.has_found_no_commit = false;
        self.is_out_of_range = false;
        for jump in self
            .all
            .iter_mut()
            .filter(|jump| offsets.start <= jump.offsets.start)
        {
            jump.offsets.start = jump.offsets.start.max(offsets.end);
        }
        self.all.retain(|jump| !jump.offsets.is_empty());
    }

    pub(crate) fn observe_log_start(&mut self, at: Moment, log_start: i64) {
        for jump in self
            .all
            .iter_mut()
            .filter(|jump| at.since(jump.at) <= LOG_START_DELAY)
        {
            jump.log_start = log_start;
        }
    }

    pub(crate) fn finish(&mut self, partition: &TopicPartition) -> Vec<(Moment, AppEvent)> {
        // A consumer that waits at an offset of the former topic has not skipped anything yet.
        self.all
            .pop_if(|jump| jump.is_in_new_topic && self.is_recreated);
        let mut events = Vec::new();
        for Jump {
            at,
            instance,
            offsets,
            log_start,
            is_in_new_topic,
            is_reset,
            is_to_end,
        } in self.all.drain(..)
        {
            let from = log_start.clamp(offsets.start, offsets.end);
            let to = offsets.end;
            let skipped = |reason, from, to| {
                (
                    at,
                    AppEvent::Skipped {
                        partition: partition.clone(),
                        from,
                        to,
                        reason,
                        is_to_end,
                        is_reset,
                    },
                )
            };
            if offsets.start < from {
                events.push(skipped(SkipReason::Deleted, offsets.start, from));
            }
            if from < to {
                events.push(skipped(
                    if is_in_new_topic {
                        SkipReason::TopicRecreated
                    } else {
                        SkipReason::Jump
                    },
                    from,
                    to,
                ));
                if !is_reset {
                    events.push((
                        at,
                        AppEvent::Jumped {
                            instance,
                            partition: partition.clone(),
                            from,
                            to,
                        },
                    ));
                }
            }
        }
        events
    }
}

pub(super) fn evidence(app: &str, second: i64, event: &AppEvent) -> Option<String> {
    let AppEvent::Jumped {
        instance,
        partition,
        from,
        to,
    } = event
    else {
        return None;
    };
    Some(format!(
        "`{app}/{instance}` went on with {partition} from offset {to} at {second} s, and never \
         fetched {from} to {}.",
        to - 1
    ))
}
