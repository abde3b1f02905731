//! The tracker's handling of groups: membership, commits, and the witness's polls.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::membership::Group;
use super::reads::Committer;
use super::timing::RESOLUTION;
use super::tracker::{Tracker, instance_of};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, GroupProtocol, TopicName};
use chaos_kafka::admin::GroupView;
use chaos_kafka::proxy::{Body, Call, Commit, Content, Reply};
use chaos_model::Feature;
use chaos_recording::apps::{self, AppEvent};
use chaos_recording::evidence::one_line;
use chaos_recording::groups::{GroupEvent, ProcessState};

/// A commit within this time of the start of a rebalance is part of giving up partitions.
const REVOCATION_TIME: Duration = Duration::from_secs(5);
/// A write that is younger at a commit can belong to a later input.
const UNACKNOWLEDGED_AT_COMMIT: Duration = RESOLUTION;

const REBALANCE_IN_PROGRESS: i16 = 27;

/// A client whose JoinGroup request gets one of these is not part of a rebalance.
const NOT_ADMITTED: [ResponseError; 5] = [
    ResponseError::InconsistentGroupProtocol,
    ResponseError::InvalidSessionTimeout,
    ResponseError::GroupAuthorizationFailed,
    ResponseError::GroupMaxSizeReached,
    ResponseError::FencedInstanceId,
];

/// The part of a commit that the coordinator has stored, and the rest. It stores the offsets of the
/// other partitions if one is unknown or not allowed.
fn split_by_result(commit: &Commit, content: &Content) -> (Commit, Commit) {
    let mut stored = BTreeSet::new();
    if let (Content::Partitions(replies), None) = (content, &commit.transaction) {
        let accepted = replies.iter().filter(|reply| reply.error.is_none());
        stored.extend(accepted.map(|reply| &reply.partition));
    }
    let (mut accepted, mut failed) = (commit.clone(), commit.clone());
    accepted.offsets.retain(|(name, _)| stored.contains(name));
    failed.offsets.retain(|(name, _)| !stored.contains(name));
    (accepted, failed)
}

impl Tracker {
    pub(super) fn begin_reading(&mut self, at: Moment, index: u32) {
        let instance = instance_of(&mut self.instances, index);
        if instance.is_running() && !std::mem::replace(&mut instance.is_reading, true) {
            self.outbox.group(
                at,
                GroupEvent::Process {
                    process: instance.process,
                    member: index,
                    state: ProcessState::Running,
                },
            );
        }
    }

    pub(super) fn coordinator_request(&mut self, index: u32, call: &Call) {
        let at = call.sent_at;
        if call.api == ApiKey::JoinGroup as i16 {
            self.instance(index).joining_since.get_or_insert(at);
        }
        if let Body::Commit(commit) = &call.body {
            self.resume_group(at, &commit.group);
            let is_routine = self.instance(index).commits_routinely(at);
            self.reads.commit_sent(at, commit, is_routine);
        }
        let Body::Member(member) = &call.body else {
            return self.transaction_request(index, call);
        };
        self.begin_reading(at, index);
        self.resume_group(at, &member.group);
        for topic in &member.topics {
            self.reads.subscribe(topic);
        }
        let instance = instance_of(&mut self.instances, index);
        if member.owned.is_some() {
            instance.rebalancing_until = at;
        }
        if member.is_leaving && self.groups.protocol_of(&member.group).is_some() {
            // A client sends its max.poll.interval.ms as the rebalance timeout, and leaves when
            // that has passed.
            let has_timed_out = instance.is_running()
                && self
                    .reads
                    .has_stalled_for(at, index, self.groups.rebalance_timeout);
            let process = instance.process;
            instance.left_at = Some(at);
            self.outbox.group(
                at,
                if has_timed_out {
                    GroupEvent::PollTimeout { process }
                } else {
                    GroupEvent::Left { process }
                },
            );
        }
        if self.groups.has_new_epoch(member) {
            self.outbox.event(
                at,
                AppEvent::Rebalance {
                    instance: index,
                    took_us: 0,
                },
            );
        }
        if self
            .groups
            .request(at, instance.process, member, &mut self.outbox)
            && member.protocol == GroupProtocol::Consumer
        {
            instance.reassigned(at, &mut self.outbox);
        }
        if call.api == ApiKey::JoinGroup as i16 {
            self.reads.interrupt(index, None, at);
        }
    }

    pub(super) fn coordinator_response(
        &mut self,
        at: Moment,
        index: u32,
        call: &Call,
        reply: &Reply,
        errors: &BTreeSet<i16>,
    ) {
        let instance = instance_of(&mut self.instances, index);
        // The response to a heartbeat that repeats the subscription repeats the assignment.
        let is_repeated = matches!(
            &call.body, Body::Member(member) if member.epoch > Some(0) && !member.topics.is_empty()
        );
        if errors.contains(&REBALANCE_IN_PROGRESS)
            || (matches!(reply.content, Content::Assigned(None)) && !is_repeated)
        {
            instance.rebalancing_until = at + REVOCATION_TIME;
        }
        if NOT_ADMITTED
            .iter()
            .any(|error| errors.contains(&error.code()))
        {
            instance.joining_since = None;
        }
        match (&call.body, &reply.content) {
            (Body::Commit(commit), content) => {
                self.commit_response(at, index, commit, content, errors.is_empty());
            }
            (Body::InitTransactions { .. } | Body::EndTransaction { .. }, _)
                if errors.is_empty() =>
            {
                self.transaction_response(at, index, &call.body);
            }
            (Body::Member(request), Content::Joined { member, generation }) => {
                self.groups.joined(
                    at,
                    instance.process,
                    &request.group,
                    (member, *generation),
                    &mut self.outbox,
                );
            }
            (_, Content::Partitions(all)) if call.api == ApiKey::OffsetFetch as i16 => {
                for reply in all {
                    self.reads
                        .looked_up(&reply.partition, reply.offset, !errors.is_empty());
                }
            }
            (request, Content::Assigned(partitions))
                if errors.is_empty() && call.api == ApiKey::SyncGroup as i16 =>
            {
                let event = match (request, instance.joining_since.take()) {
                    (Body::Member(request), Some(since))
                        if self.groups.was_formed_before(&request.group, since) =>
                    {
                        AppEvent::Rejoined
                    }
                    (_, since) => AppEvent::Rebalance {
                        instance: index,
                        took_us: since.map_or(0, |since| at.micros_from(since)),
                    },
                };
                self.outbox.event(at, event);
                if let (Body::Member(request), Some(partitions)) = (request, partitions)
                    && self.groups.protocol_of(&request.group).is_some()
                {
                    self.groups
                        .assign(at, instance.process, request, partitions, &mut self.outbox);
                    instance.reassigned(at, &mut self.outbox);
                }
            }
            _ => {}
        }
    }

    fn commit_response(
        &mut self,
        at: Moment,
        index: u32,
        commit: &Commit,
        content: &Content,
        is_accepted: bool,
    ) {
        let instance = instance_of(&mut self.instances, index);
        self.groups.uses(&commit.group, None, instance.process);
        if !is_accepted {
            instance.counts.failed_commits += 1;
            self.reads.sample.commit_failures += u64::from(self.closed_at.is_none());
            let (accepted, failed) = split_by_result(commit, content);
            if !accepted.offsets.is_empty() {
                self.committed(at, index, &accepted);
            }
            return self.reads.commit_failed(at, &failed);
        }
        instance.counts.commits += 1;
        self.reads.sample.commits += 1;
        match &commit.transaction {
            Some(id) => instance
                .pace
                .transaction(at, id)
                .commits
                .push(commit.clone()),
            None => self.committed(at, index, commit),
        }
    }

    pub(super) fn committed(&mut self, at: Moment, index: u32, commit: &Commit) {
        let protocol = self.groups.protocol_of(&commit.group);
        // A subscription by pattern or by topology does not name its topics in a form that the
        // proxy reads.
        if protocol.is_some() {
            for (partition, _) in &commit.offsets {
                self.reads.subscribe(&partition.topic);
                self.groups.subscribe(&commit.group, &partition.topic);
            }
        }
        let by = Committer {
            member: protocol.map(|_| index),
            is_routine: self.instance(index).commits_routinely(at),
            is_polled: false,
        };
        self.reads.commit_sent(at, commit, by.is_routine);
        self.forget_former_groups(at, &commit.group);
        let has_advanced = self.reads.committed(at, commit, by, &mut self.outbox);
        let instance = instance_of(&mut self.instances, index);
        let waiting_since = instance
            .stalls(at)
            .filter(|(.., is_sent)| *is_sent)
            .map(|(_, since, _)| since)
            .min();
        if let Some(since) = waiting_since.filter(|since| {
            has_advanced
                && at.since(*since) >= UNACKNOWLEDGED_AT_COMMIT
                && commit.transaction.is_none()
        }) && instance.committed_in_stall.replace(since) != Some(since)
        {
            self.outbox.event(
                at,
                AppEvent::CommittedUnacknowledged {
                    instance: index,
                    for_us: at.micros_from(since),
                },
            );
        }
    }

    /// An application that returns with another group ID never commits to the former group again,
    /// so that shows no progress.
    fn forget_former_groups(&mut self, at: Moment, group: &str) {
        let has_ended = |process| {
            self.instances.values().all(|instance| {
                instance.process != process || instance.state == Some(apps::ProcessState::Exited)
            })
        };
        for former in self.groups.predecessors(group, has_ended) {
            if self.reads.replace_group(former, group) {
                self.outbox.event(
                    at,
                    AppEvent::GroupReplaced {
                        from: one_line(former).into(),
                        to: one_line(group).into(),
                    },
                );
            }
        }
    }

    /// After a restart, one of several groups can commit before another has rejoined.
    fn resume_group(&mut self, at: Moment, group: &str) {
        if self.reads.resume_group(group) {
            self.outbox.event(
                at,
                AppEvent::GroupResumed {
                    group: one_line(group).into(),
                },
            );
        }
    }

    pub(super) fn observe_group(
        &mut self,
        poll: (Moment, Moment),
        group: Option<&str>,
        found: Option<(BrokerId, Option<GroupView>)>,
    ) {
        let main = self.groups.all.first().map(|main| main.id.as_str());
        if let (Some(group), Some((coordinator, Some(view)))) = (group.or(main), &found) {
            self.signals.described(group, *coordinator, view);
        }
        let fetched = self
            .reads
            .all
            .iter()
            .filter(|(name, read)| read.reader.is_some() && self.is_input(name));
        let partitions = Vec::from_iter(fetched.map(|(name, _)| name.clone()));
        self.groups.observe(
            poll,
            (group, &self.settings.namespace()),
            found,
            &mut self.outbox,
        );
        for name in partitions
            .iter()
            .filter(|name| self.groups.is_of_others(name))
        {
            if let Some(read) = self.reads.all.get_mut(name) {
                read.hand_over(poll.1, name, &self.reads.profile, &mut self.outbox);
            }
        }
    }

    pub(super) fn update_reads(&mut self, now: Moment) {
        let exempt = self
            .reads
            .all
            .keys()
            .map(|name| !self.is_input(name))
            .collect();
        self.reads.tick(now, exempt, &mut self.outbox);
        self.has_backlog = self.reads.has_work();
        self.reads.sample_group(now, &mut self.outbox);
    }

    /// The topics whose leaders must be polled, and whether their last stable offsets matter.
    pub fn polled_topics(&self) -> (Vec<TopicName>, bool) {
        (self.reads.topics(), self.reads.reads_committed)
    }

    /// The main group first.
    pub fn polled_groups(&self) -> Vec<Group> {
        self.groups.all.clone()
    }

    pub fn has_used(&self, feature: Feature) -> bool {
        match feature {
            Feature::Group => !self.groups.all.is_empty(),
            Feature::Subscription => self.groups.protocol().is_some(),
            Feature::Transactions => self
                .instances
                .values()
                .any(|instance| instance.transactional_id.is_some()),
            Feature::Writes => !self.metrics.outputs.is_empty(),
            Feature::OnlyReads => self.reads.has_inputs() && !self.is_writer(),
            Feature::Rejected => self.activity.was_rejected,
        }
    }
}
