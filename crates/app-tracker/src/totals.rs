//! Samples of an application's reads: its offsets, its lag and its progress. Pure.

use super::backlog::distance;
use super::outbox::Outbox;
use super::read::PartitionRead;
use super::reads::Reads;
use chaos_common::clock::Moment;
use chaos_recording::apps::{AppEvent, Progress, SkipReason};
use chaos_recording::groups::{FinalOffsets, GroupEvent, Sample};

const SAMPLED_MAX: usize = 200;

impl Reads {
    fn input_reads(&self) -> impl Iterator<Item = &PartitionRead> {
        self.all
            .values()
            .filter(|read| !read.is_exempt && !read.is_deleted)
    }

    fn committed_lag(&self, now: Moment) -> Option<u64> {
        self.input_reads()
            .find(|read| read.backlog.committed.is_some())?;
        let lag = |read: &PartitionRead| {
            Some(distance(
                read.backlog.committed.unwrap_or(read.backlog.origin()),
                read.backlog.end(now)?,
            ))
        };
        self.input_reads().map(lag).sum()
    }

    pub(super) fn sample_group(&mut self, now: Moment, outbox: &mut Outbox) {
        if self.all.is_empty() {
            return;
        }
        let mut sample = Sample {
            committed_lag: self.committed_lag(now),
            ..std::mem::take(&mut self.sample)
        };
        sample.lag = self.input_reads().map(|read| read.unread(now, false)).sum();
        let again = sample.processed.min(self.recounted);
        sample.processed -= again;
        self.recounted -= again;
        outbox.group(now, GroupEvent::Sample(sample));
    }

    pub(super) fn sample_offsets(&mut self, at: Moment, outbox: &mut Outbox) {
        for (partition, read) in self
            .all
            .iter_mut()
            .filter(|(_, read)| read.reader.is_some())
            .take(SAMPLED_MAX)
        {
            let position = read.backlog.position;
            let committed = read.backlog.committed;
            if std::mem::replace(&mut read.sampled, (position, committed)) != (position, committed)
            {
                outbox.event(
                    at,
                    AppEvent::Offsets {
                        partition: partition.clone(),
                        position,
                        committed,
                    },
                );
            }
        }
    }

    pub(super) fn progress(&self, now: Moment) -> Option<Progress> {
        self.input_reads().next()?;
        let is_stalled = |read: &PartitionRead| {
            read.wait
                .stalled_since(now, read.allowed(&self.profile))
                .is_some()
        };
        let committing = self
            .input_reads()
            .filter(|read| read.backlog.is_decided_by_commits());
        Some(Progress {
            input: self
                .input_reads()
                .map(|read| {
                    Some(distance(
                        read.backlog.origin(),
                        read.backlog.end(now)?.max(read.backlog.progress()),
                    ))
                })
                .sum(),
            done: self.input_reads().map(|read| read.backlog.done()).sum(),
            unread: self
                .input_reads()
                .map(|read| read.unread(now, is_stalled(read)))
                .sum(),
            not_fetched: self
                .input_reads()
                .map(|read| read.not_fetched(now, is_stalled(read)))
                .sum(),
            not_committed: committing
                .map(|read| read.backlog.unfinished())
                .reduce(u64::saturating_add),
            committed_lag: self.committed_lag(now),
        })
    }

    /// Reports the final offsets, and the findings that can be decided only at the end of the run.
    pub(super) fn report_final(&mut self, now: Moment, outbox: &mut Outbox) {
        let mut partitions = Vec::new();
        for (name, read) in self.all.iter_mut().filter(|(_, read)| !read.is_exempt) {
            let backlog = &read.backlog;
            for (at, event) in read
                .rewinds
                .finish(name)
                .into_iter()
                .chain(read.jumps.finish(name))
            {
                if let AppEvent::Skipped {
                    from, to, reason, ..
                } = event
                    && reason != SkipReason::Deleted
                {
                    self.skipped.push((name.clone(), from..to));
                }
                outbox.event(at, event);
            }
            if let Some((_, since)) = read.blocked.take() {
                outbox.group(
                    now,
                    GroupEvent::Blocked {
                        partition: name.clone(),
                        for_us: now.micros_from(since),
                    },
                );
            }
            let high_watermark = backlog.end(now).and(read.high_watermark);
            partitions.push(FinalOffsets {
                partition: name.clone(),
                high_watermark,
                position: backlog.fetched(),
                committed: backlog.committed,
            });
        }
        if !partitions.is_empty() {
            outbox.group(now, GroupEvent::FinalOffsets { partitions });
        }
    }
}
