//! The readable, fetched and committed offsets of one partition that an application reads.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use chaos_common::clock::Moment;
use chaos_common::ordering::CollectTree;

/// A polled log end offset is current for this long, which allows several missed polls.
const END_KNOWN_FOR: Duration = Duration::from_secs(2);
/// A reader has stopped retrying a record if it misses two rewinds by this much.
const REWIND_DELAY: Duration = Duration::from_secs(2);

/// Number of log end offsets kept, one per second.
const HISTORY_MAX: usize = 128;

/// The number of offsets from one to a later one.
pub(super) fn distance(from: i64, to: i64) -> u64 {
    to.saturating_sub(from).max(0).unsigned_abs()
}

#[derive(Clone, Copy, Debug, Default)]
struct Committed {
    offset: Option<i64>,
    /// The group commits this topic as it works, so the offset shows its progress.
    decides: bool,
}

/// The offset that a reader last went back to.
#[derive(Clone, Copy, Debug)]
struct Retry {
    offset: i64,
    at: Moment,
    /// The time since its previous rewind to the same offset.
    every: Option<Duration>,
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    log_start: i64,
    /// The high watermark, or the last stable offset for a `read_committed` consumer, and when the
    /// leader reported it.
    end: Option<(i64, Moment)>,
    history: VecDeque<(Moment, i64)>,
    /// The partition appeared during the run, so all its records are meant for the application.
    pub(super) is_new: bool,
    /// Its reader subscribes to the topic. Others, such as monitors, may go to the end whenever
    /// they like.
    pub(super) is_subscribed: bool,
    /// It has received records since its group last had no committed offset, which is when
    /// `auto.offset.reset` legitimately applies.
    pub(super) has_position: bool,
    /// Its first fetch offset.
    start: Option<i64>,
    pub(super) position: Option<i64>,
    /// The offset after the last batch that it received, and after the last record in them that it
    /// must process.
    pub(super) delivered: Option<i64>,
    data_end: i64,
    /// The latest committed offset of any group.
    pub(super) committed: Option<i64>,
    commits: BTreeMap<String, Committed>,
    /// Some applications commit the offset of the last processed record instead of the next one.
    commits_exactly: bool,
    retry: Option<Retry>,
    /// When a Fetch request last went back.
    went_back_at: Moment,
    /// The topic was created again, and no Fetch request has succeeded since. Until then, offsets
    /// can be those of the deleted topic.
    pub(super) awaits_new_topic: bool,
    /// The last fetch offset in that time.
    unconfirmed_position: Option<i64>,
}

impl Backlog {
    pub(super) fn end(&self, now: Moment) -> Option<i64> {
        self.end
            .filter(|(_, at)| now.since(*at) <= END_KNOWN_FOR)
            .map(|(end, _)| end)
    }

    pub(super) fn observe_end(&mut self, at: Moment, log_start: Option<i64>, end: i64) {
        self.log_start = log_start.unwrap_or(self.log_start);
        let before = self.end.replace((end, at));
        if before.is_some_and(|(before, _)| end < before) {
            // The log was truncated.
            self.delivered = self.delivered.min(Some(end));
            self.data_end = self.data_end.min(end);
        }
        if self
            .history
            .front()
            .is_none_or(|(last, _)| at.since(*last) >= Duration::from_secs(1))
        {
            self.history.push_front((at, end));
            self.history.truncate(HISTORY_MAX);
        }
    }

    pub(super) fn is_decided_by_commits(&self) -> bool {
        self.commits.values().any(|committed| committed.decides)
    }

    /// Prefetching is not progress, so the committed offset decides if there is a group that
    /// commits. Of several groups, the slowest.
    pub(super) fn progress(&self) -> i64 {
        let deciding = self.commits.values().filter(|committed| committed.decides);
        let committed = deciding
            .map(|committed| committed.offset.or(self.start).unwrap_or(0))
            .min();
        committed
            .or(self.retried_offset())
            .unwrap_or_else(|| self.fetched())
    }

    /// The offset that the reader keeps going back to, as for a record that it cannot process.
    pub(super) fn retried_offset(&self) -> Option<i64> {
        self.retry
            .filter(|retry| retry.every.is_some())
            .map(|retry| retry.offset)
    }

    /// Call this before [`Self::requested`].
    pub(super) fn note_retry(&mut self, at: Moment, offset: i64) {
        if Some(offset) < self.position {
            let every = self
                .retry
                .filter(|retry| retry.offset == offset)
                .map(|retry| at.since(retry.at));
            self.retry = Some(Retry { offset, at, every });
        }
        self.retry.take_if(|retry| {
            retry
                .every
                .is_some_and(|every| at.since(retry.at) > 2 * every + REWIND_DELAY)
        });
    }

    /// The offset up to which it may have processed records. Its last Fetch request does not cover
    /// the last response.
    pub(super) fn reached(&self) -> i64 {
        if self.is_decided_by_commits() || self.retried_offset().is_some() {
            self.progress()
        } else {
            self.fetched().max(self.data_end)
        }
    }

    /// Whether it is known how far its readers have received records. The batches of old message
    /// formats are not decoded.
    pub(super) fn knows_received(&self) -> bool {
        self.delivered.is_some() || (self.position.is_some() && self.position == self.start)
    }

    pub(super) fn fetched(&self) -> i64 {
        self.position.or(self.committed).unwrap_or(0)
    }

    /// Whether the leader has offsets that the application has not received.
    pub(super) fn has_undelivered(&self) -> bool {
        self.end.is_some_and(|(end, _)| {
            end > self
                .fetched()
                .max(self.progress())
                .max(self.delivered.unwrap_or(0))
                .max(self.log_start)
        })
    }

    /// Records that it has received and not finished. Markers and aborted records at the end need
    /// no commit.
    pub(super) fn unfinished(&self) -> u64 {
        let slack = i64::from(self.is_decided_by_commits() && !self.commits_exactly);
        distance(self.progress(), self.data_end - slack)
    }

    pub(super) fn has_work(&self) -> bool {
        self.has_undelivered() || self.unfinished() > 0
    }

    /// Whether records that were readable this long ago still wait.
    pub(super) fn is_behind(&self, now: Moment, by: Duration) -> bool {
        let then = self.history.iter().find(|(at, _)| now.since(*at) > by);
        self.has_work() && then.is_some_and(|(_, end)| *end > self.progress() + 1)
    }

    /// The number of offsets that it has processed.
    pub(super) fn done(&self) -> u64 {
        distance(self.origin(), self.progress())
    }

    /// Where it began to read.
    pub(super) fn origin(&self) -> i64 {
        self.start.unwrap_or_else(|| self.fetched())
    }

    /// A ShareFetch response had no records. Until one has, the broker has offered nothing below
    /// the end.
    pub(super) fn begin_sharing(&mut self) {
        if self.start.is_none() {
            self.position = self.end.map(|(end, _)| end);
        }
    }

    /// A share group starts at the lowest offset that the broker has delivered.
    pub(super) fn acquired(&mut self, end: i64, records: u64) {
        let first = end.saturating_sub_unsigned(records);
        if self.start.is_none() {
            self.position = None;
        }
        self.start = Some(self.start.map_or(first, |start| start.min(first)));
        self.position = self.position.max(Some(end));
    }

    pub(super) fn requested(&mut self, at: Moment, offset: i64, is_new_reader: bool) {
        if self.awaits_new_topic {
            self.unconfirmed_position = Some(offset);
            return;
        }
        if Some(offset) < self.position {
            self.went_back_at = at;
        }
        if is_new_reader {
            self.retry = None;
        }
        self.start.get_or_insert(offset);
        self.position = Some(offset);
    }

    /// A Fetch request has succeeded.
    pub(super) fn served(&mut self) {
        if std::mem::take(&mut self.awaits_new_topic) {
            self.position = self.unconfirmed_position;
        }
    }

    /// Forgets the offsets of a topic that was deleted. Returns whether the reader has already gone
    /// back, and so reads the new one.
    pub(super) fn recreated(&mut self) -> bool {
        let has_followed = self
            .end
            .is_some_and(|(_, polled_at)| self.went_back_at >= polled_at);
        let commits = std::mem::take(&mut self.commits)
            .into_iter()
            .map(|(group, old)| {
                (
                    group,
                    Committed {
                        offset: None,
                        ..old
                    },
                )
            });
        let position = if has_followed { self.position } else { None };
        *self = Self {
            is_new: true,
            start: Some(0),
            position,
            commits: commits.collect_tree(),
            ..Self::default()
        };
        self.awaits_new_topic = !has_followed;
        has_followed
    }

    pub(super) fn received(&mut self, end: i64, data_end: Option<i64>) {
        self.has_position = true;
        self.delivered = self.delivered.max(Some(end));
        self.data_end = self.data_end.max(data_end.unwrap_or(0));
    }

    pub(super) fn committed_by(&self, group: &str) -> Option<i64> {
        self.commits.get(group)?.offset
    }

    pub(super) fn follow_commits(&mut self, group: &str) {
        self.commits.entry(group.to_owned()).or_default().decides = true;
    }

    pub(super) fn forget_commits(&mut self, group: &str) {
        self.commits.entry(group.to_owned()).or_default().decides = false;
    }

    /// Returns the group's previous offset.
    pub(super) fn commit(&mut self, group: &str, offset: i64) -> Option<i64> {
        self.committed = Some(offset);
        self.commits_exactly |= offset == self.data_end;
        self.commits
            .entry(group.to_owned())
            .or_default()
            .offset
            .replace(offset)
    }
}

#[test]
fn a_share_group_starts_at_its_first_delivered_offset_and_not_at_a_polled_end() {
    for polled_end in [90, 110] {
        let mut backlog = Backlog::default();
        backlog.observe_end(Moment(0), None, polled_end);
        backlog.begin_sharing();
        backlog.acquired(105, 5);
        assert_eq!((backlog.origin(), backlog.done()), (100, 5));
    }
}
