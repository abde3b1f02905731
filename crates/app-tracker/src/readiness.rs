//! What the feed and the steps wait for: an application's positions, its commits and its work.

use std::collections::BTreeSet;
use std::time::Duration;

use super::read::PartitionRead;
use super::tracker::Tracker;
use chaos_common::clock::Moment;
use chaos_common::ids::{GroupProtocol, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_model::Feature;
use chaos_recording::apps::{AppEvent, is_writer};

/// A reader is behind if its progress leaves records waiting that are this old.
pub(super) const BEHIND_BY: Duration = Duration::from_secs(2);

/// What the fault `reject` allows, and what the application has done so far.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The APIs of its requests that expect a response.
    pub(super) apis: BTreeSet<i16>,
    /// Its last Produce request.
    pub(super) produced_at: Option<Moment>,
    /// The instances whose current process may stop.
    pub(super) may_stop: BTreeSet<u32>,
    pub(super) was_rejected: bool,
}

/// How far an application has got with one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicProgress {
    /// The number of offsets that it has processed.
    pub done: u64,
    /// Its latest progress has left old records waiting.
    pub is_behind: bool,
}

impl Tracker {
    fn reads_of<'a>(
        &'a self,
        topic: &'a TopicName,
    ) -> impl Iterator<Item = (&'a TopicPartition, &'a PartitionRead)> {
        let all = self.reads.all.iter();
        all.filter(move |(name, _)| name.topic == *topic && self.is_input(name))
    }

    pub fn reads_topic(&self, topic: &TopicName) -> bool {
        self.reads.includes(topic)
    }

    /// Whether it has shown what kind of application it is.
    pub fn reads_or_writes(&self) -> bool {
        !self.reads.topics().is_empty() || !self.metrics.outputs.is_empty()
    }

    /// Whether it will read every record that is written to this topic from now on.
    pub fn has_positions(&self, topic: &TopicName) -> bool {
        self.reads.knows_partitions(topic)
            && self
                .reads_of(topic)
                .all(|(_, read)| read.backlog.position.is_some())
    }

    /// A partition with records on which a successor would not find a committed offset. The
    /// topics that it writes itself can hold records back on purpose, as a retry topic does.
    pub fn uncommitted_partition(&self) -> Option<&TopicPartition> {
        if !self.has_used(Feature::Group) || self.groups.protocol() == Some(GroupProtocol::Share) {
            return None;
        }
        let mut reads = self.reads.all.iter();
        let (name, _) = reads.find(|(name, read)| {
            self.is_input(name)
                && !self.metrics.outputs.contains(&name.topic)
                && read.first_received_at.is_some()
                && read.backlog.committed.is_none()
        })?;
        Some(name)
    }

    pub(super) fn is_writer(&self) -> bool {
        is_writer(
            &self.reads.topics().into_iter().collect_tree(),
            &self.metrics.outputs,
        )
    }

    pub fn has_sent(&self, api: i16) -> bool {
        self.activity.apis.contains(&api)
    }

    /// A writer must have written, unless it is stalled. An application that has never done any
    /// work has none to wait for.
    pub fn has_worked_since(&self, since: Moment) -> bool {
        if self.service.stalled_pairs > 0 {
            return true;
        }
        if self.is_writer() {
            return self.activity.produced_at >= Some(since);
        }
        let mut reads = self
            .reads
            .all
            .values()
            .filter(|read| read.first_received_at.is_some())
            .peekable();
        reads.peek().is_none() || reads.any(|read| read.received_at >= since)
    }

    /// `None` if it does not read the topic.
    pub fn topic_progress(&self, topic: &TopicName) -> Option<TopicProgress> {
        let advanced_at = self
            .reads_of(topic)
            .map(|(_, read)| read.progressed_at)
            .max()?;
        let mut latest = self
            .reads_of(topic)
            .filter(|(_, read)| read.progressed_at == advanced_at);
        Some(TopicProgress {
            done: self
                .reads_of(topic)
                .map(|(_, read)| read.backlog.done())
                .sum(),
            is_behind: latest.all(|(_, read)| read.left_old_records),
        })
    }

    pub(super) fn rejected_for_good(&mut self, at: Moment) {
        self.activity.was_rejected = true;
        self.activity.may_stop = self.running().map(|instance| instance.index).collect_tree();
        self.outbox.event(at, AppEvent::RejectedForGood);
    }

    /// Whether an exit of this instance is a right reaction to the fault `reject`.
    pub fn may_stop(&self, instance: u32) -> bool {
        self.activity.may_stop.contains(&instance)
    }
}
