//! The partitions that an application reads, whichever instance fetches them. Pure.
//!
//! A read stalls from trouble (an error, a lost connection, an overdue response, a rebalance, or the end of the process) until the next
//! Fetch request that succeeds. Waiting for records that nobody has written is no stall.

use std::collections::BTreeMap;
use std::time::Duration;

use super::instance::{Given, Instance, OPEN_STALL_MIN, leader_seen};
use super::outbox::{Gap, Outbox, absolute_us};
use crate::clock::Moment;
use crate::engine::recorder::pair::GAP_MIN;
use crate::ids::{BrokerId, ProducerIndex, TopicPartition};
use crate::kafka::wire::error::ErrorCode;
use crate::record::apps::{AppEvent, Resumed, reader_of};
use crate::record::fact::Fact;

/// A partition that was not requested for this long after its last response is not being read, and trouble does not concern it.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// Offsets are recorded for this many partitions.
const SAMPLED_MAX: usize = 200;

#[derive(Debug, Default)]
struct Read {
    /// The instance and its generation.
    reader: Option<(u32, u32)>,
    route: Option<BrokerId>,
    active_until: Moment,
    last_ok: Option<Moment>,
    trouble: Option<Moment>,
    first_error: Option<Moment>,
    position: Option<i64>,
    committed: Option<i64>,
    sampled: (Option<i64>, Option<i64>),
}

#[derive(Debug, Default)]
pub(super) struct Reads(BTreeMap<TopicPartition, Read>);

fn who(outbox: &Outbox) -> (String, ProducerIndex) {
    (reader_of(&outbox.name), ProducerIndex(0))
}

/// A partition in a Fetch request.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    pub(super) partition: &'a TopicPartition,
    pub(super) offset: i64,
    pub(super) node: BrokerId,
    pub(super) max_wait: Duration,
}

impl Reads {
    /// `is_gone` says whether a former reader's process has ended.
    pub(super) fn requested(
        &mut self,
        at: Moment,
        wanted: &Wanted<'_>,
        by: &Instance,
        is_gone: impl Fn((u32, u32)) -> bool,
        outbox: &mut Outbox,
    ) {
        let (Wanted { partition: of, offset, node, max_wait }, reader) = (*wanted, (by.index, by.generation));
        let read = self.0.entry(of.clone()).or_default();
        let former = read.reader.replace(reader);
        if former != Some(reader) {
            by.leaders.get(of).into_iter().for_each(|given| outbox.fact(at, leader_seen(who(outbox), of, read.route, *given, false)));
            if let Some(previous_position) = read.position.filter(|_| former.is_some_and(is_gone)) {
                let resumed = Resumed { instance: by.index, partition: of.clone(), offset, previous_position, committed: read.committed };
                outbox.event(at, AppEvent::Resumed(resumed));
            }
        }
        let from = read.route.replace(node);
        if from != Some(node) {
            let (group, producer) = who(outbox);
            outbox.fact(at, Fact::RouteChanged { group, producer, topic: of.topic.clone(), partition: of.partition, from, to: node });
        }
        (read.position, read.active_until) = (Some(offset), at + max_wait + IDLE_AFTER);
    }

    /// `since` is when the service resumed: a long poll does not count.
    pub(super) fn served(&mut self, at: Moment, since: Moment, max_wait: Duration, of: &TopicPartition, outbox: &mut Outbox) {
        let Some(read) = self.0.get_mut(of) else { return };
        let (last_ok, first_error) = (read.last_ok.replace(at), read.first_error.take());
        if last_ok.is_none() {
            let ((group, producer), due_us) = (who(outbox), absolute_us(since));
            outbox.fact(at, Fact::PartitionFirstUsed { group, producer, topic: of.topic.clone(), partition: of.partition, due_us });
        }
        if let Some(from) = read.trouble.take().filter(|from| since.since(*from) >= GAP_MIN) {
            outbox.gap(at, who(outbox), of, Gap { last_ok, from, first_error, until: Some(since) });
        }
        read.active_until = at + max_wait + IDLE_AFTER;
    }

    pub(super) fn failed(&mut self, at: Moment, node: BrokerId, of: &TopicPartition, code: ErrorCode, outbox: &mut Outbox) {
        let Some(read) = self.0.get_mut(of) else { return };
        read.trouble.get_or_insert(at);
        read.first_error.get_or_insert(at);
        let ((group, producer), topic) = (who(outbox), of.topic.clone());
        outbox
            .fact(at, Fact::BatchError { group, producer, topic, partition: of.partition, node, code: code.0, retried: true, records: 0 });
    }

    pub(super) fn leader_changed(&self, instance: u32, of: &TopicPartition, from: Option<BrokerId>, given: Given, outbox: &mut Outbox) {
        if self.0.get(of).and_then(|read| read.reader).is_some_and(|(reader, _)| reader == instance) {
            outbox.fact(given.at, leader_seen(who(outbox), of, from, given, false));
        }
    }

    /// Marks what an instance was reading, from one broker or from all. Returns whether there was any.
    pub(super) fn trouble(&mut self, instance: u32, node: Option<BrokerId>, since: Moment) -> bool {
        let is_hit = |read: &&mut Read| {
            let is_active = since <= read.active_until;
            is_active && read.reader.is_some_and(|(reader, _)| reader == instance) && node.is_none_or(|node| read.route == Some(node))
        };
        self.0.values_mut().filter(is_hit).map(|read| _ = read.trouble.get_or_insert(since)).count() > 0
    }

    pub(super) fn committed(&mut self, of: &TopicPartition, offset: i64) {
        self.0.entry(of.clone()).or_default().committed = Some(offset);
    }

    pub(super) fn stalls(&self, now: Moment) -> impl Iterator<Item = Duration> {
        self.0.values().filter_map(move |read| Some(now.since(read.trouble?)))
    }

    pub(super) fn sample(&mut self, at: Moment, outbox: &mut Outbox) {
        for (partition, read) in self.0.iter_mut().filter(|(_, read)| read.reader.is_some()).take(SAMPLED_MAX) {
            let (position, committed) = (read.position, read.committed);
            if std::mem::replace(&mut read.sampled, (position, committed)) != (position, committed) {
                outbox.event(at, AppEvent::Offsets { partition: partition.clone(), position, committed });
            }
        }
    }

    /// `until` ends the open stalls of an application that the plan has left without a process.
    pub(super) fn finish(&mut self, at: Moment, until: Option<Moment>, outbox: &mut Outbox) {
        for (partition, read) in &mut self.0 {
            if let Some(from) = read.trouble.take().filter(|from| at.since(*from) >= OPEN_STALL_MIN) {
                outbox.gap(at, who(outbox), partition, Gap { last_ok: read.last_ok, from, first_error: read.first_error, until });
            }
        }
    }
}
