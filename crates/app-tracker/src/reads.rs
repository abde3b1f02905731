//! The partitions that an application reads: passes the proxy's and the leaders' observations to
//! each, and learns the application's rhythm.

mod replaced_groups;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::checkers::commit_rewind::Rewinds;
use super::input::{LeaderPoll, LogOffsets};
use super::instance::{Instance, leader_seen};
use super::outbox::{Outbox, absolute_us};
use super::read::{PartitionRead, ReadProfile};
use super::readiness::BEHIND_BY;
use super::timing::SOCKET_TIMEOUT;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicId, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::proxy::{Commit, PartitionReply};
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::{AppEvent, Resumed};
use chaos_recording::event::Event;
use chaos_recording::groups::{GroupEvent, Sample};

/// A reader that sends no Fetch request for this long after its last long poll has stopped
/// fetching.
const NEXT_FETCH_WITHIN: Duration = Duration::from_secs(2);
/// A poll of the coordinator can miss a commit that was sent less than this before.
const COMMIT_VISIBLE_AFTER: Duration = Duration::from_secs(2);
/// A wait behind a transaction gets its own event from this length on.
const LONG_BLOCK: Duration = Duration::from_secs(2);
/// Before its second commit, an application may have a commit interval of up to this.
const LONGEST_COMMIT_TIMER: Duration = SOCKET_TIMEOUT;

#[derive(Debug, Default)]
pub(super) struct Reads {
    pub(super) all: BTreeMap<TopicPartition, PartitionRead>,
    pub(super) profile: ReadProfile,
    /// The application must read every partition of these topics. The value is the partition count,
    /// once a leader has been polled.
    subscribed: BTreeMap<TopicName, Option<usize>>,
    /// The topics that it reads and that exist.
    inputs: BTreeSet<TopicName>,
    /// The groups that commit each topic as they work.
    committers: BTreeMap<TopicName, BTreeSet<String>>,
    /// The topics from which each group was removed there.
    replaced: BTreeMap<String, Vec<TopicName>>,
    /// Every ID that each topic has had, the latest last.
    topic_ids: BTreeMap<TopicName, Vec<TopicId>>,
    /// From OffsetFetch, of partitions that it has not fetched.
    looked_up: BTreeMap<TopicPartition, i64>,
    pub(super) reads_committed: bool,
    pub(super) first_request: Option<Moment>,
    first_fetch: Option<Moment>,
    /// Records that counted as processed when they were fetched, before the application's first
    /// commit.
    pub(super) recounted: u64,
    pub(super) sample: Sample,
    /// The offsets that it never fetched. They are known at the end of the run.
    pub(super) skipped: Vec<(TopicPartition, Range<i64>)>,
}

/// A partition in a Fetch request.
#[derive(Clone, Copy)]
pub(super) struct FetchedPartition<'a> {
    pub(super) partition: &'a TopicPartition,
    pub(super) offset: Option<i64>,
    pub(super) node: BrokerId,
    pub(super) max_wait: Duration,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Committer {
    /// The instance, if it is a member of the group.
    pub(super) member: Option<u32>,
    /// See [`Instance::commits_routinely`].
    pub(super) is_routine: bool,
    /// A poll of the coordinator has found the offsets.
    pub(super) is_polled: bool,
}

impl Reads {
    fn read(&mut self, name: &TopicPartition) -> &mut PartitionRead {
        self.all.entry(name.clone()).or_insert_with(|| {
            let mut read = PartitionRead::default();
            read.backlog.committed = self.looked_up.remove(name);
            for group in self.committers.get(&name.topic).into_iter().flatten() {
                read.backlog.follow_commits(group);
            }
            read
        })
    }

    pub(super) fn subscribe(&mut self, topic: &TopicName) {
        self.subscribed.entry(topic.clone()).or_default();
    }

    pub(super) fn is_subscribed(&self, topic: &TopicName) -> bool {
        self.subscribed.contains_key(topic)
    }

    pub(super) fn includes(&self, topic: &TopicName) -> bool {
        let first = TopicPartition {
            topic: topic.clone(),
            partition: PartitionIndex(0),
        };
        self.is_subscribed(topic)
            || self
                .all
                .range(first..)
                .next()
                .is_some_and(|(name, _)| name.topic == *topic)
    }

    /// Whether a leader has listed the partitions of a topic that it reads.
    pub(super) fn knows_partitions(&self, topic: &TopicName) -> bool {
        self.inputs.contains(topic)
    }

    pub(super) fn process_ended(&mut self, at: Moment) {
        for read in self.all.values_mut() {
            for offset in [read.backlog.committed, read.commit_sent]
                .into_iter()
                .flatten()
            {
                read.commits_at_exits.entry(offset).or_insert(at);
            }
        }
    }

    pub(super) fn is_committed(&self, topic: &TopicName) -> bool {
        self.committers.contains_key(topic)
    }

    /// The topics whose leaders are polled.
    pub(super) fn topics(&self) -> Vec<TopicName> {
        let all: BTreeSet<&TopicName> = self
            .subscribed
            .keys()
            .chain(self.all.keys().map(|name| &name.topic))
            .collect_tree();
        all.into_iter().cloned().collect()
    }

    /// `is_gone` says whether a former reader's process has ended.
    pub(super) fn requested(
        &mut self,
        at: Moment,
        wanted: &FetchedPartition<'_>,
        by: &Instance,
        is_gone: impl Fn((u32, u32)) -> bool,
        outbox: &mut Outbox,
    ) {
        let FetchedPartition {
            partition,
            offset,
            node,
            max_wait,
        } = *wanted;
        self.profile.max_wait = self.profile.max_wait.max(max_wait);
        self.first_fetch.get_or_insert(at);
        let reader = (by.index, by.generation);
        let is_member = self.is_subscribed(&partition.topic);
        let read = self.read(partition);
        let former = read.reader.replace(reader);
        if former != Some(reader) {
            if let Some(given) = by.leaders.get(partition) {
                outbox.client_event(
                    at,
                    leader_seen(outbox.reader(), partition, read.route, *given, false),
                );
            }
            if let Some((previous_position, offset)) = read.backlog.position.zip(offset)
                && former.is_some_and(is_gone)
            {
                let committed = read.backlog.committed;
                let resumed = Resumed {
                    instance: by.index,
                    partition: partition.clone(),
                    offset,
                    previous_position,
                    committed,
                };
                outbox.event(at, AppEvent::Resumed(resumed));
            }
        }
        let from = read.route.replace(node);
        if from != Some(node) {
            let (group, producer) = outbox.reader();
            outbox.client_event(
                at,
                Event::RouteChanged {
                    group,
                    producer,
                    topic: partition.topic.clone(),
                    partition: partition.partition,
                    from,
                    to: node,
                },
            );
        }
        read.active_until = at + max_wait + NEXT_FETCH_WITHIN;
        let Some(offset) = offset else { return };
        let before = read.backlog.position;
        read.backlog.is_subscribed = is_member;
        // Without a group, an application may read a topic from its start again and again.
        if is_member {
            read.backlog.note_retry(at, offset);
        }
        read.jumps
            .requested(at, by.index, offset, former != Some(reader), &read.backlog);
        read.rewinds.requested(offset);
        read.backlog.requested(at, offset, former != Some(reader));
        let is_progress =
            !read.backlog.is_decided_by_commits() && read.backlog.retried_offset().is_none();
        if !read.backlog.awaits_new_topic
            && (before.is_none() || (before < Some(offset) && is_progress))
        {
            self.sample.processed += before.map_or(0, |before| offset.abs_diff(before));
            self.advance(at, &[partition], before.is_some(), outbox);
        }
    }

    /// `since` is when the service resumed: a long poll does not count. A response omits unchanged
    /// partitions.
    pub(super) fn served(
        &mut self,
        (at, since): (Moment, Moment),
        max_wait: Duration,
        (partition, reply): (&TopicPartition, Option<&PartitionReply>),
        is_share: bool,
        outbox: &mut Outbox,
    ) {
        let Some(read) = self.all.get_mut(partition) else {
            return;
        };
        read.backlog.served();
        read.served(at, since, partition, &self.profile, outbox);
        if read.last_ok.replace(at).is_none() {
            let (group, producer) = outbox.reader();
            let due_us = absolute_us(since);
            outbox.client_event(
                at,
                Event::PartitionFirstUsed {
                    group,
                    producer,
                    topic: partition.topic.clone(),
                    partition: partition.partition,
                    due_us,
                },
            );
        }
        read.is_failing = false;
        read.active_until = at + max_wait + NEXT_FETCH_WITHIN;
        let batches = reply.and_then(|reply| Some((reply, reply.offset?)));
        if batches.is_some_and(|(reply, _)| reply.records > 0) {
            read.received_at = at;
            if read.first_received_at.is_none() && read.backlog.is_new {
                outbox.group(
                    at,
                    GroupEvent::FirstConsumed {
                        partition: partition.clone(),
                    },
                );
            }
            read.first_received_at.get_or_insert(at);
        }
        match batches {
            Some((reply, end)) if is_share => {
                read.backlog.acquired(end, reply.records);
                self.sample.processed += reply.records;
                return self.advance(at, &[partition], true, outbox);
            }
            Some((reply, end)) => {
                read.jumps.received(
                    read.backlog
                        .position
                        .unwrap_or(end)
                        .min(end.saturating_sub_unsigned(reply.records))..end,
                );
                read.at_commit.get_or_insert_with(|| {
                    self.profile
                        .outputs
                        .at_commit(end.saturating_sub_unsigned(reply.records))
                });
                self.profile.outputs.fetched(reply.records);
                read.backlog.received(end, reply.data_end);
            }
            None if is_share => read.backlog.begin_sharing(),
            None => {}
        }
        read.update(at, partition, &self.profile, outbox);
    }

    /// These partitions have advanced together. If they are still behind, their readers are busy,
    /// and their other partitions only queue.
    fn advance(
        &mut self,
        at: Moment,
        names: &[&TopicPartition],
        is_routine: bool,
        outbox: &mut Outbox,
    ) {
        let mut busy = BTreeSet::new();
        let mut longest = None;
        for name in names {
            let Some(read) = self.all.get_mut(*name) else {
                continue;
            };
            let waited = read.advanced(at, name, &self.profile, outbox);
            longest =
                longest.max(waited.map(|waited| (waited, read.backlog.is_decided_by_commits())));
            read.progressed_at = at;
            read.left_old_records = read.backlog.is_behind(at, BEHIND_BY);
            read.is_behind = read.backlog.is_behind(at, read.allowed(&self.profile));
            if read.is_behind {
                busy.extend(read.reader);
            }
        }
        if !busy.is_empty() {
            for (name, read) in self
                .all
                .iter_mut()
                .filter(|(_, read)| read.reader.is_some_and(|reader| busy.contains(&reader)))
            {
                if read.backlog.retried_offset().is_some() {
                    // It is not queued behind others: it keeps failing at one record.
                    continue;
                } else if read.backlog.is_decided_by_commits() && read.backlog.unfinished() > 0 {
                    read.wait.busy(at);
                } else if read.is_failing {
                    continue;
                }
                read.served(at, at, name, &self.profile, outbox);
                read.advanced(at, name, &self.profile, outbox);
                read.is_behind = true;
            }
        }
        if !names.is_empty() {
            self.profile.advanced_at = at;
        }
        if let Some(((wait, is_undisturbed), is_commit)) = longest
            && is_routine
        {
            let rhythm = if is_commit {
                &mut self.profile.commits
            } else {
                &mut self.profile.fetches
            };
            rhythm.learn(wait, is_undisturbed);
        }
    }

    pub(super) fn failed(
        &mut self,
        at: Moment,
        node: BrokerId,
        partition: &TopicPartition,
        code: ErrorCode,
        outbox: &mut Outbox,
    ) {
        let Some(read) = self.all.get_mut(partition) else {
            return;
        };
        if !std::mem::replace(&mut read.is_failing, true) {
            read.first_error = Some(at);
        }
        read.wait.interrupt(at);
        read.jumps.is_out_of_range |= code == ErrorCode::OFFSET_OUT_OF_RANGE;
        let (group, producer) = outbox.reader();
        let topic = partition.topic.clone();
        outbox.client_event(
            at,
            Event::BatchError {
                group,
                producer,
                topic,
                partition: partition.partition,
                node,
                code: code.0,
                retried: true,
                records: 0,
            },
        );
    }

    /// Marks the partitions that an instance was reading, from one broker or from all, as
    /// disturbed. Returns whether there were any.
    pub(super) fn interrupt(
        &mut self,
        instance: u32,
        node: Option<BrokerId>,
        since: Moment,
    ) -> bool {
        self.profile.disturbed_at = self.profile.disturbed_at.max(since);
        let is_hit = |read: &&mut PartitionRead| {
            since <= read.active_until
                && read.is_read_by(instance)
                && node.is_none_or(|node| read.route == Some(node))
        };
        self.all
            .values_mut()
            .filter(is_hit)
            .map(|read| read.wait.interrupt(since))
            .count()
            > 0
    }

    /// From an OffsetFetch response, which can also be of a group that the application only
    /// monitors.
    pub(super) fn looked_up(
        &mut self,
        partition: &TopicPartition,
        offset: Option<i64>,
        has_failed: bool,
    ) {
        // A failed request does not show that the group has no offset.
        if let Some(read) = self.all.get_mut(partition) {
            read.jumps.has_found_no_commit = offset.is_none() && !has_failed;
            read.jumps.is_out_of_range = false;
        }
        match (self.all.get_mut(partition), offset) {
            (Some(read), Some(_)) => read.backlog.committed = offset,
            (Some(read), None) => read.backlog.has_position = false,
            (None, _) => self
                .looked_up
                .extend(offset.map(|offset| (partition.clone(), offset))),
        }
    }

    /// The application has asked for the latest offsets of these partitions.
    pub(super) fn listed_ends(&mut self, at: Moment, partitions: &[TopicPartition]) {
        for name in partitions {
            if let Some(read) = self.all.get_mut(name) {
                read.jumps.listed_end = read.backlog.end(at);
            }
        }
    }

    /// What reaches a process after its stop signal is not known to be read.
    pub(super) fn stopping(&mut self, instance: u32) {
        for read in self
            .all
            .values_mut()
            .filter(|read| read.is_read_by(instance))
        {
            read.jumps.delivered_at_stop = read.backlog.delivered;
        }
    }

    /// Returns whether it has advanced.
    pub(super) fn committed(
        &mut self,
        at: Moment,
        Commit { group, offsets, .. }: &Commit,
        by: Committer,
        outbox: &mut Outbox,
    ) -> bool {
        let mut advanced = Vec::new();
        let mut records = 0;
        for (name, offset) in offsets {
            let Some(PartitionRead {
                backlog,
                rewinds,
                at_commit,
                commit_sent,
                ..
            }) = self.all.get_mut(name)
            else {
                continue;
            };
            if backlog.awaits_new_topic {
                continue;
            }
            let before = backlog.progress();
            rewinds.committed(at, backlog.commit(group, *offset), *offset, by.member);
            if backlog.is_decided_by_commits() && backlog.progress() > before {
                records += backlog.progress().abs_diff(before);
                // A commit whose response was lost can be found long after it was sent. It does
                // not show that the application works now.
                if !(by.is_polled && *commit_sent == Some(*offset)) {
                    advanced.push(name);
                }
                *at_commit = backlog
                    .delivered
                    .map(|received| self.profile.outputs.at_commit(received));
            }
        }
        if by.is_routine && records > 0 {
            self.profile.least_commit = Some(
                self.profile
                    .least_commit
                    .map_or(records, |least| least.min(records)),
            );
        }
        self.sample.processed += records;
        self.advance(at, &advanced, by.is_routine, outbox);
        if by.is_routine {
            for (name, read) in &mut self.all {
                read.advance_by_outputs(at, name, &self.profile, outbox);
            }
        }
        records > 0
    }

    /// From now on, a group's commits show the progress on this partition's topic.
    fn follow_commits(&mut self, at: Moment, group: &str, name: &TopicPartition) {
        if !self
            .committers
            .entry(name.topic.clone())
            .or_default()
            .insert(group.to_owned())
        {
            return;
        }
        let first = self
            .all
            .values()
            .filter_map(|read| read.first_received_at)
            .min();
        if !self.profile.commits.has_begun() {
            self.profile
                .commits
                .learn(first.map_or(Duration::ZERO, |first| at.since(first)), true);
            // Its commit timer may have run since before there was input.
            let since = |first: Option<Moment>| {
                first.map_or(Duration::ZERO, |first| {
                    at.since(first).min(LONGEST_COMMIT_TIMER)
                })
            };
            self.profile
                .commits
                .learn_possible(since(self.first_fetch), since(self.first_request));
        }
        for (_, read) in self
            .all
            .iter_mut()
            .filter(|(other, _)| other.topic == name.topic)
        {
            // The fetched records are counted again as they are committed.
            let counted = read.backlog.done();
            read.backlog.follow_commits(group);
            self.recounted += counted.saturating_sub(read.backlog.done());
        }
    }

    /// The request shows that the application commits as it works, even if no commit ever succeeds.
    pub(super) fn commit_sent(
        &mut self,
        at: Moment,
        Commit { group, offsets, .. }: &Commit,
        is_routine: bool,
    ) {
        for (name, offset) in offsets {
            let Some(read) = self.all.get_mut(name) else {
                continue;
            };
            read.commit_sent_at = at;
            read.commit_sent = Some(*offset);
            let has_worked = read.first_received_at.is_some()
                && *offset
                    > read
                        .backlog
                        .committed_by(group)
                        .unwrap_or(read.backlog.origin());
            if is_routine && has_worked {
                self.follow_commits(at, group, name);
            }
        }
    }

    pub(super) fn commit_failed(&mut self, at: Moment, commit: &Commit) {
        for (name, offset) in &commit.offsets {
            let Some(read) = self.all.get_mut(name) else {
                continue;
            };
            if *offset > read.backlog.progress() && read.attempted.replace(*offset) < Some(*offset)
            {
                read.wait
                    .note_failed_commit(at, read.allowed(&self.profile));
            }
        }
    }

    /// The coordinator also knows commits whose response was lost, and those of members outside the
    /// application. It can lag behind the wire. Returns the partitions that have advanced by such
    /// commits.
    pub(super) fn observe_committed(
        &mut self,
        poll: Range<Moment>,
        group: &str,
        offsets: &[(TopicPartition, i64)],
        outbox: &mut Outbox,
    ) -> Vec<TopicPartition> {
        let is_newer = |(name, offset): &&(TopicPartition, i64)| {
            let read = self
                .all
                .get(name)
                .filter(|read| poll.start.since(read.commit_sent_at) > COMMIT_VISIBLE_AFTER);
            read.is_some_and(|read| read.backlog.committed_by(group) < Some(*offset))
        };
        let commit = Commit {
            group: group.to_owned(),
            offsets: offsets.iter().filter(is_newer).cloned().collect(),
            transaction: None,
        };
        let advanced = commit.offsets.iter().filter(|(name, offset)| {
            self.all[name]
                .backlog
                .committed
                .is_some_and(|before| before < *offset)
        });
        let advanced = advanced.map(|(name, _)| name.clone()).collect();
        let by = Committer {
            is_polled: true,
            ..Committer::default()
        };
        self.committed(poll.end, &commit, by, outbox);
        advanced
    }

    /// Positions belong to a topic ID. Returns whether this one is the latest; a broker can still
    /// report that of a deleted topic.
    fn follow_topic(&mut self, topic: &TopicName, id: TopicId) -> bool {
        let ids = self.topic_ids.entry(topic.clone()).or_default();
        if !ids.contains(&id) {
            for (_, read) in self
                .all
                .iter_mut()
                .filter(|(name, _)| name.topic == *topic && !ids.is_empty())
            {
                read.rewinds = Rewinds::of_recreated_topic();
                read.attempted = None;
                if !read.backlog.recreated() {
                    read.jumps.recreated();
                }
            }
            ids.push(id);
        }
        ids.last() == Some(&id)
    }

    /// One broker's view of the topics, and the ends of the partitions that it leads.
    pub(super) fn observe_leader(&mut self, at: Moment, poll: &LeaderPoll, outbox: &mut Outbox) {
        let mut outdated = BTreeSet::new();
        for (topic, id, partitions) in &poll.topics {
            if id.is_some_and(|id| !self.follow_topic(topic, id)) {
                outdated.insert(topic);
                continue;
            }
            if self.includes(topic) && *partitions > 0 && self.inputs.insert(topic.clone()) {
                outbox.event(
                    at,
                    AppEvent::Input {
                        topic: topic.clone(),
                    },
                );
            }
            let Some(count) = self.subscribed.get_mut(topic) else {
                continue;
            };
            let known = count.replace(count.unwrap_or(0).max(*partitions));
            for index in known.unwrap_or(0)..*partitions {
                let partition = TopicPartition {
                    topic: topic.clone(),
                    partition: PartitionIndex(index as i32),
                };
                self.read(&partition).backlog.is_new = known.is_some();
                if known.is_some() {
                    outbox.group(at, GroupEvent::PartitionAdded { partition });
                }
            }
        }
        let ends: BTreeMap<_, _> = poll
            .offsets
            .iter()
            .map(|(name, offsets)| (name, *offsets))
            .collect_tree();
        for (name, read) in self
            .all
            .iter_mut()
            .filter(|(name, _)| !outdated.contains(&name.topic))
        {
            let Some(&LogOffsets {
                start,
                high_watermark,
                last_stable,
            }) = ends.get(name)
            else {
                // A broker that does not know a partition yet does not overrule its leader.
                let is_missing = poll.topics.iter().any(|(topic, _, count)| {
                    *topic == name.topic && *count <= name.partition.0 as usize
                });
                read.is_deleted = is_missing && read.backlog.end(at).is_none();
                continue;
            };
            let end = if self.reads_committed {
                last_stable
            } else {
                high_watermark
            };
            let was_unavailable = read.backlog.end(at).is_none();
            read.backlog.observe_end(at, start, end);
            read.jumps.observe_log_start(at, start.unwrap_or(0));
            read.high_watermark = Some(high_watermark);
            read.is_deleted = false;
            if was_unavailable || (end == high_watermark && !read.backlog.has_work()) {
                read.unavailable_until = at;
            } else if !read.backlog.has_work() {
                read.blocked_until = at;
            }
            if let Some((_, since)) = read
                .blocked
                .take_if(|(stable, _)| *stable != end || end == high_watermark)
            {
                // Short waits behind a transaction are usual, and only their maximum is kept.
                let for_us = at.micros_from(since);
                if at.since(since) >= LONG_BLOCK {
                    outbox.group(
                        at,
                        GroupEvent::Blocked {
                            partition: name.clone(),
                            for_us,
                        },
                    );
                } else {
                    self.sample.blocked_us = self.sample.blocked_us.max(for_us);
                }
            }
            if end < high_watermark {
                read.blocked.get_or_insert((end, at));
            }
            read.update(at, name, &self.profile, outbox);
        }
    }

    /// `exempt` has an entry for each partition: see [`PartitionRead::is_exempt`].
    pub(super) fn tick(&mut self, now: Moment, exempt: Vec<bool>, outbox: &mut Outbox) {
        for ((name, read), is_exempt) in self.all.iter_mut().zip(exempt) {
            read.is_exempt = is_exempt;
            if read.backlog.end(now).is_none() {
                read.unavailable_until = now;
            }
            read.wait.disturbed(self.profile.disturbed_at.min(now));
            read.update(now, name, &self.profile, outbox);
            let stalls = read.wait.take_settled(now);
            read.report(now, name, stalls, outbox);
        }
    }

    /// Whether a partition of this instance has waited for about that long, without a failed
    /// request.
    pub(super) fn has_stalled_for(&self, now: Moment, instance: u32, time: Duration) -> bool {
        self.all
            .values()
            .filter(|read| read.is_read_by(instance) && !read.is_failing)
            .any(|read| {
                let allowed = read.allowed(&self.profile);
                let waited = read
                    .wait
                    .since
                    .map(|since| now.since(since.max(read.wait.allowed_from)));
                waited.is_some_and(|waited| waited > allowed && waited.abs_diff(time) <= allowed)
            })
    }

    pub(super) fn has_inputs(&self) -> bool {
        self.all.values().any(|read| !read.is_exempt)
    }

    pub(super) fn has_work(&self) -> bool {
        self.all.values().any(|read| read.wait.since.is_some())
    }

    pub(super) fn stalls(&self, now: Moment) -> impl Iterator<Item = Duration> {
        self.all.values().filter_map(move |read| {
            Some(now.since(read.wait.stalled_since(now, read.allowed(&self.profile))?))
        })
    }
}
