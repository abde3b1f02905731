//! The work that is known to wait for an application. Pure.

use std::time::Duration;

use super::instance::Instance;
use super::timing::{REQUEST_TIMEOUT, RESOLUTION};
use super::tracker::Tracker;
use crate::Ending;
use chaos_common::clock::Moment;
use chaos_common::ids::{TopicName, TopicPartition};
use chaos_recording::apps::StallKind;

/// Work that is known to be interrupted is overdue after this time, whatever the application's
/// usual intervals.
const OVERDUE_AFTER: Duration = RESOLUTION;
/// An application without input must work again within this time after a rule has fired.
const WORK_AFTER_RULE: Duration = REQUEST_TIMEOUT;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Read(TopicPartition),
    /// Of an instance.
    Write(u32),
    /// Any request that succeeds after a rule has fired.
    AfterRule,
    /// Records that a broker has rejected.
    Retry,
}

#[derive(Clone, Debug)]
pub(super) struct Pending {
    pub(super) work: Work,
    pub(super) symptom: StallKind,
    /// It has not advanced since then.
    pub(super) since: Moment,
    /// How long such work waits when the application is healthy.
    pub(super) usual: Duration,
}

impl Tracker {
    /// A topic that it writes, and reads back without committing: a changelog, or the offsets and
    /// configuration of a Connect worker. An application that has only such topics is testing
    /// Kafka, and they are its work.
    pub(super) fn is_own_state(&self, topic: &TopicName) -> bool {
        let is_read_back = |topic| {
            self.metrics.outputs.contains(topic)
                && self.reads.includes(topic)
                && !self.reads.is_committed(topic)
        };
        is_read_back(topic) && !self.metrics.topics.iter().all(is_read_back)
    }

    pub(super) fn is_ignored(&self, topic: &TopicName) -> bool {
        self.settings.ignored_topics.contains(topic)
    }

    /// Whether the records of a partition wait for this application.
    pub(super) fn is_input(&self, name: &TopicPartition) -> bool {
        !self.groups.is_of_others(name)
            && !self.is_ignored(&name.topic)
            && !self.is_own_state(&name.topic)
    }

    /// Work that has not advanced since the last step or its last error, or for longer than usual.
    pub(super) fn pending(&self, now: Moment, ending: Ending) -> Vec<Pending> {
        let mut all = Vec::new();
        for (name, read) in &self.reads.all {
            let Some(since) = read.pending_since(now, &self.reads.profile, ending) else {
                continue;
            };
            let allowed = read.allowed(&self.reads.profile);
            let usual = if read.wait.stalled_since(now, allowed).is_some() {
                OVERDUE_AFTER
            } else {
                allowed
            };
            all.push(Pending {
                work: Work::Read(name.clone()),
                symptom: read.symptom(now),
                since,
                usual,
            });
        }
        all.extend(
            self.running()
                .flat_map(|instance| self.pending_writes(instance, now, ending.steps_ended)),
        );
        if let Some(since) = self.rules.interrupted_since() {
            // An application that reads is judged by its input.
            let must_work =
                !self.settings.is_job && !self.may_be_silent() && !self.reads.has_inputs();
            let usual = if must_work {
                self.settings.grace.min(WORK_AFTER_RULE)
            } else {
                Duration::MAX
            };
            all.push(Pending {
                work: Work::AfterRule,
                symptom: StallKind::NotResumed,
                since,
                usual,
            });
        }
        all.extend(self.resends.pending_since().map(|since| Pending {
            work: Work::Retry,
            symptom: StallKind::Unacknowledged,
            since,
            usual: OVERDUE_AFTER,
        }));
        all
    }

    pub(super) fn may_be_silent(&self) -> bool {
        self.settings.writes_irregularly || self.have_drivers_finished
    }

    fn pending_writes(&self, instance: &Instance, now: Moment, after: Moment) -> Vec<Pending> {
        let pace = &instance.pace;
        let mut all = Vec::new();
        let mut add = |symptom, since, usual| {
            all.push(Pending {
                work: Work::Write(instance.index),
                symptom,
                since,
                usual,
            });
        };
        for (_, since, is_sent) in instance
            .stalls(now)
            .filter(|(_, since, _)| now.since(*since) >= OVERDUE_AFTER || *since < after)
        {
            add(
                if is_sent {
                    StallKind::Unacknowledged
                } else {
                    StallKind::Silent
                },
                since,
                OVERDUE_AFTER,
            );
        }
        // Until a transaction has committed, only its timeout says how long one may take.
        let for_commit = if pace.rhythm.has_begun() {
            pace.allowed()
        } else {
            self.transaction_timeout.max(pace.allowed())
        };
        if let Some((since, symptom)) = pace.due_since()
            && (instance.silent_since(now).is_some() || !pace.has_advanced(after))
        {
            let is_open = symptom == StallKind::InTransaction && pace.held_since(now).is_none();
            add(
                symptom,
                since,
                if is_open { for_commit } else { pace.allowed() },
            );
        }
        if let Some(since) = pace.unfinished_since() {
            add(StallKind::InTransaction, since, for_commit);
        }
        if let Some(since) = pace.trying_since()
            && !pace.is_irregular
        {
            add(StallKind::CannotWrite, since, pace.allowed());
        }
        // A reader's overdue requests are judged by its partitions.
        for request in self
            .connections_of(instance)
            .filter_map(|connection| connection.in_flight.unanswered(now))
        {
            if !self.reads.has_inputs() && !pace.has_advanced(request.due) {
                add(StallKind::Unacknowledged, request.due, pace.allowed());
            }
        }
        all
    }
}
