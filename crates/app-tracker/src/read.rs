//! One partition that an application reads, whichever instance fetches it. Pure.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::backlog::{Backlog, distance};
use super::checkers::commit_rewind::Rewinds;
use super::checkers::offset_jump::Jumps;
use super::outbox::{Gap, Outbox, Role};
use super::outputs::{AtCommit, Outputs};
use super::rhythm::Rhythm;
use super::timing::COMMIT_INTERVAL;
use super::wait::{Stalls, Wait};
use crate::Ending;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_recording::apps::{AppEvent, StallKind};
use chaos_recording::event::GAP_MIN;
use chaos_recording::groups::{GroupEvent, Pause};

/// A reader that still receives records this long into a stall has not stopped fetching.
const PREFETCH_TIME: Duration = Duration::from_secs(10);
/// The input has ended if no record has come for this share of the allowed time.
const INPUT_ENDED_SHARE: f64 = 0.5;

/// The application's observed behaviour across all its partitions.
#[derive(Debug, Default)]
pub(super) struct ReadProfile {
    pub(super) commits: Rhythm,
    pub(super) fetches: Rhythm,
    /// The longest wait that a Fetch request allows the broker.
    pub(super) max_wait: Duration,
    /// The fewest records that a commit has covered.
    pub(super) least_commit: Option<u64>,
    /// The last error, lost connection, injected fault, rebalance or change of a process.
    pub(super) disturbed_at: Moment,
    /// The last advance on any partition.
    pub(super) advanced_at: Moment,
    pub(super) outputs: Outputs,
}

#[derive(Debug, Default)]
pub(super) struct PartitionRead {
    /// The instance and its generation.
    pub(super) reader: Option<(u32, u32)>,
    pub(super) route: Option<BrokerId>,
    pub(super) active_until: Moment,
    pub(super) last_ok: Option<Moment>,
    pub(super) first_error: Option<Moment>,
    /// Its last Fetch response had an error.
    pub(super) is_failing: bool,
    /// When it last received records, and when it first did.
    pub(super) received_at: Moment,
    pub(super) first_received_at: Option<Moment>,
    /// The highest offset that it has tried to commit.
    pub(super) attempted: Option<i64>,
    pub(super) commit_sent_at: Moment,
    /// The offset in its last commit request, whose response a process may not live to see.
    pub(super) commit_sent: Option<i64>,
    /// The offsets that it had committed when a process ended, with the first such time.
    pub(super) commits_at_exits: BTreeMap<i64, Moment>,
    /// Its own last advance, and whether that left records waiting that had been readable for a while.
    pub(super) progressed_at: Moment,
    pub(super) left_old_records: bool,
    /// Its last advance left old records waiting.
    pub(super) is_behind: bool,
    pub(super) at_commit: Option<AtCommit>,
    /// The committed offset, if it has stayed while later records were processed.
    held_offset: Option<i64>,
    /// It is not the application's input: see `Tracker::is_input`.
    pub(super) is_exempt: bool,
    pub(super) is_deleted: bool,
    /// It had not resumed by the end.
    pub(super) is_abandoned: bool,
    /// When its leader last had nothing to read or did not respond, and when an open transaction
    /// last hid all unread records.
    pub(super) unavailable_until: Moment,
    pub(super) blocked_until: Moment,
    /// The last stable offset, and since when it has been stuck below the high watermark.
    pub(super) blocked: Option<(i64, Moment)>,
    pub(super) high_watermark: Option<i64>,
    pub(super) sampled: (Option<i64>, Option<i64>),
    pub(super) backlog: Backlog,
    pub(super) wait: Wait,
    pub(super) jumps: Jumps,
    pub(super) rewinds: Rewinds,
}

impl PartitionRead {
    pub(super) fn is_read_by(&self, instance: u32) -> bool {
        self.reader.is_some_and(|(reader, _)| reader == instance)
    }

    pub(super) fn allowed(&self, profile: &ReadProfile) -> Duration {
        if self.backlog.is_decided_by_commits() {
            profile.commits.allowed(COMMIT_INTERVAL)
        } else {
            profile.fetches.allowed(profile.max_wait)
        }
    }

    /// Since when records have waited without an advance that shows recovery. An earlier advance
    /// proves little if the reader is behind or does not fetch.
    pub(super) fn pending_since(
        &self,
        now: Moment,
        profile: &ReadProfile,
        ending: Ending,
    ) -> Option<Moment> {
        let after = if self.is_behind || now > self.active_until {
            ending.planned
        } else {
            ending.steps_ended
        };
        self.wait.pending_since(now, self.allowed(profile), after)
    }

    /// Whether it has records to fetch, or may still commit. One that commits every N records never
    /// commits the last ones.
    pub(super) fn may_advance(&self, now: Moment, profile: &ReadProfile) -> bool {
        let is_due =
            now.since(self.received_at.max(self.wait.advanced_at)) <= self.allowed(profile);
        self.backlog.has_undelivered() || (self.backlog.has_work() && is_due)
    }

    /// An application that commits every N records leaves the last ones uncommitted when its input
    /// ends.
    fn has_only_remainder(&self, now: Moment, profile: &ReadProfile) -> bool {
        let is_quiet = !self.backlog.has_undelivered()
            && now.since(self.received_at) > self.allowed(profile).mul_f64(INPUT_ENDED_SHARE);
        let is_small = self.backlog.is_decided_by_commits()
            && Some(self.backlog.unfinished()) < profile.least_commit;
        is_quiet
            && is_small
            && now <= self.active_until
            && self
                .wait
                .stalled_since(now, self.allowed(profile))
                .is_none()
    }

    /// Starts or stops the wait, after any change of the offsets.
    pub(super) fn update(
        &mut self,
        at: Moment,
        name: &TopicPartition,
        profile: &ReadProfile,
        outbox: &mut Outbox,
    ) {
        if self.is_exempt {
            self.wait = Wait::default();
        } else if outbox.role == Role::App
            && self.backlog.has_work()
            && !self.is_deleted
            && !self.has_only_remainder(at, profile)
        {
            self.wait.since.get_or_insert(at);
        } else if self.wait.since.is_some() {
            let stalls = self.wait.advanced(at, self.allowed(profile), false);
            self.report(at, name, stalls, outbox);
        }
    }

    /// A member outside the application has taken the partition over. The stall until then was the
    /// application's.
    pub(super) fn hand_over(
        &mut self,
        at: Moment,
        name: &TopicPartition,
        profile: &ReadProfile,
        outbox: &mut Outbox,
    ) {
        let from = self
            .wait
            .stalled_since(at, self.allowed(profile))
            .filter(|from| at.since(*from) >= GAP_MIN);
        let mut stalls = self.wait.finish(from.unwrap_or(at));
        stalls.extend(from.map(|from| from..at));
        self.report(at, name, stalls, outbox);
        self.is_exempt = true;
    }

    pub(super) fn served(
        &mut self,
        at: Moment,
        since: Moment,
        name: &TopicPartition,
        profile: &ReadProfile,
        outbox: &mut Outbox,
    ) {
        let stalls = self.wait.served(since, self.allowed(profile));
        self.report(at, name, stalls, outbox);
    }

    /// Returns the length of the wait that this ends, and whether it was undisturbed.
    pub(super) fn advanced(
        &mut self,
        at: Moment,
        name: &TopicPartition,
        profile: &ReadProfile,
        outbox: &mut Outbox,
    ) -> Option<(Duration, bool)> {
        let waited = self
            .wait
            .since
            .map(|since| (at.since(since), profile.disturbed_at < since));
        // If no other partition has advanced either, and the outputs never paused, only its commit
        // interval was longer than before.
        let has_kept_working = self.wait.since >= Some(profile.advanced_at)
            && profile
                .outputs
                .writing_since(at)
                .is_some_and(|from| Some(from) <= self.wait.since);
        let is_lag = (self.is_behind || self.is_held() || has_kept_working)
            && waited.is_some_and(|(_, is_undisturbed)| is_undisturbed);
        let mut stalls = self.wait.advanced(at, self.allowed(profile), is_lag);
        // The first commit after a stall can cover a backlog. The stall ended when the outputs for
        // that began.
        if let Some(resumed) = profile
            .outputs
            .writing_since(at)
            .filter(|resumed| *resumed > profile.advanced_at)
            && let Some(last) = stalls
                .last_mut()
                .filter(|last| last.end == at && last.start < resumed)
        {
            last.end = resumed.max(self.wait.allowed_from).min(at);
        }
        self.report(at, name, stalls, outbox);
        self.update(at, name, profile, outbox);
        waited
    }

    fn is_held(&self) -> bool {
        self.held_offset == Some(self.backlog.progress())
    }

    /// The application has committed. If that was overdue here and left this partition's offset,
    /// its outputs can still show progress.
    pub(super) fn advance_by_outputs(
        &mut self,
        at: Moment,
        name: &TopicPartition,
        profile: &ReadProfile,
        outbox: &mut Outbox,
    ) {
        let is_overdue =
            self.is_held() || self.wait.stalled_since(at, self.allowed(profile)).is_some();
        let Some((commit, received)) = self.at_commit.as_mut().zip(self.backlog.delivered) else {
            return;
        };
        if is_overdue
            && self.backlog.is_decided_by_commits()
            && profile.outputs.has_processed_more(commit, received)
        {
            let offset = self.backlog.progress();
            if self.held_offset.replace(offset) != Some(offset) {
                outbox.event(
                    at,
                    AppEvent::OffsetHeld {
                        partition: name.clone(),
                        offset,
                    },
                );
            }
            self.advanced(at, name, profile, outbox);
        }
    }

    pub(super) fn report(
        &mut self,
        at: Moment,
        name: &TopicPartition,
        stalls: Stalls,
        outbox: &mut Outbox,
    ) {
        if !outbox.ignores_read_stalls {
            for stall in stalls {
                self.report_one(at, name, stall, true, outbox);
            }
        }
    }

    /// A stall is an outage of the reader, and a pause of its group.
    pub(super) fn report_one(
        &mut self,
        at: Moment,
        name: &TopicPartition,
        stall: Range<Moment>,
        resumed: bool,
        outbox: &mut Outbox,
    ) {
        let first_error = self
            .first_error
            .take_if(|error| *error <= stall.end)
            .filter(|error| *error >= stall.start);
        let last_ok = self.last_ok.map(|last_ok| last_ok.min(stall.start));
        outbox.gap(
            at,
            outbox.reader(),
            name,
            Gap {
                last_ok,
                from: stall.start,
                first_error,
                until: resumed.then_some(stall.end),
            },
        );
        let part = |until: Moment| until.min(stall.end).micros_from(stall.start).max(0);
        let pause = Pause {
            partition: name.clone(),
            for_us: part(stall.end),
            unavailable_us: part(self.unavailable_until),
            blocked_us: part(self.blocked_until),
            busy_us: 0,
            was_polling: self.symptom(at) == StallKind::FetchesNothing,
            resumed,
        };
        outbox.group(stall.end, GroupEvent::Pause(pause));
    }

    pub(super) fn symptom(&self, now: Moment) -> StallKind {
        let has_read_on = self
            .wait
            .since
            .is_some_and(|since| self.received_at.since(since) > PREFETCH_TIME);
        if self.reader.is_none() {
            StallKind::NeverFetched
        } else if self.backlog.is_decided_by_commits()
            && self.backlog.unfinished() > 0
            && (has_read_on || !self.backlog.has_undelivered())
        {
            StallKind::CommitsStopped
        } else if now > self.active_until || self.wait.interruption.is_some() {
            StallKind::FetchesStopped
        } else if self.backlog.is_decided_by_commits()
            && now.since(self.received_at) < COMMIT_INTERVAL
        {
            StallKind::CommitsStopped
        } else {
            StallKind::FetchesNothing
        }
    }

    /// The part of [`Self::unread`] that it has not received.
    pub(super) fn not_fetched(&self, now: Moment, is_stalled: bool) -> Option<u64> {
        let received = self
            .backlog
            .fetched()
            .max(self.backlog.delivered.unwrap_or(0));
        let unread = self.unread(now, is_stalled)?;
        Some(if self.backlog.is_decided_by_commits() {
            distance(received, self.backlog.end(now)?).min(unread)
        } else {
            unread
        })
    }

    /// `None`: its leader does not respond.
    pub(super) fn unread(&self, now: Moment, is_stalled: bool) -> Option<u64> {
        let done = if is_stalled || self.is_behind || self.is_abandoned || self.is_held() {
            self.backlog.reached()
        } else {
            self.backlog.fetched()
        };
        self.backlog.end(now).map(|end| {
            if self.backlog.has_work() {
                distance(done, end)
            } else {
                0
            }
        })
    }
}
