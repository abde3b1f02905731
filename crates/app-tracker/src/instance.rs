//! One process, or one client of a group: the leaders that it was given and the partitions that it
//! writes to. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use super::downtime::{Downtime, Stalls};
use super::outbox::{Gap, Outbox, Role, absolute_us};
use super::pace::Pace;
use super::rules::Lifetime;
use super::timing::RESOLUTION;
use super::writes::{Sent, Writes};
use chaos_common::clock::Moment;
use chaos_common::ids::{
    BrokerId, PartitionIndex, ProducerIndex, TopicId, TopicName, TopicPartition, UpdateVersion,
};
use chaos_common::ordering::Order;
use chaos_kafka::proxy::{BatchHeader, PartitionLeader, TopicMetadata};
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::{AppEvent, ConnectionProblem, ProcessState, WireCounts};
use chaos_recording::event::{Event, GAP_MIN};

/// A client may use its former leader for this long after it has learned of a new one.
const REROUTE_TIME: Duration = RESOLUTION;
/// A stall of one partition can delay the others from this length on.
const BLOCKING_STALL: Duration = RESOLUTION;
/// A write that has waited less when its process or the run ends was only in flight.
const OPEN_STALL_MIN: Duration = RESOLUTION;

/// A client that retries without a pause would flood the event stream. Of each kind, one partition
/// writes an event at most this often.
const EVENT_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
pub(super) struct KnownLeader {
    pub(super) leader: PartitionLeader,
    pub(super) at: Moment,
    pub(super) by: BrokerId,
    /// `None`: by a leader hint.
    pub(super) version: Option<UpdateVersion>,
}

#[derive(Debug, Default)]
struct Pair {
    writes: Writes,
    error_at: Moment,
    misrouted_at: Moment,
    /// The broker that last acknowledged a batch, and when that batch was sent.
    accepted_by: Option<(BrokerId, Moment)>,
}

#[derive(Debug, Default)]
pub(super) struct Instance {
    pub(super) index: u32,
    /// Counts its processes.
    pub(super) generation: u32,
    /// The number of its current process among those of the application.
    pub(super) process: usize,
    /// That process has joined a group or fetched.
    pub(super) is_reading: bool,
    /// `None`: a client of a group.
    pub(super) state: Option<ProcessState>,
    pub(super) started_at: Moment,
    pub(super) stopping_at: Option<Moment>,
    pub(super) has_connected: bool,
    pub(super) counts: WireCounts,
    pub(super) failed_connections: BTreeMap<BrokerId, u64>,
    pub(super) version: UpdateVersion,
    pub(super) joining_since: Option<Moment>,
    /// When it left its group, unless it has fetched since.
    pub(super) left_at: Option<Moment>,
    /// Until then, a commit is taken to be part of giving up its partitions.
    pub(super) rebalancing_until: Moment,
    pub(super) pace: Pace,
    pub(super) lifetime: Lifetime,
    downtime: Downtime,
    /// A `scale` step has removed it, so its silence is intended.
    pub(super) is_removed: bool,
    pub(super) transactional_id: Option<String>,
    /// The transaction coordinator whose connection it has lost, and when.
    pub(super) lost_coordinator: Option<(BrokerId, Moment)>,
    /// The broker that got its last request as a member.
    pub(super) group_coordinator: Option<BrokerId>,
    /// The last response by API and error.
    pub(super) responses: BTreeMap<(i16, Option<i16>), Moment>,
    pub(super) leaders: BTreeMap<TopicPartition, KnownLeader>,
    topics: BTreeMap<TopicName, (Option<TopicId>, u32)>,
    pairs: BTreeMap<TopicPartition, Pair>,
    last_written: BTreeMap<TopicName, PartitionIndex>,
    /// It last gave up on a request without a response, or lost its connection.
    pub(super) timed_out_at: Moment,
    pub(super) problem_reported_at: Moment,
    pub(super) lasting_problem: Option<(Moment, BrokerId, ConnectionProblem)>,
    /// The stall of its writes during which it has last committed offsets.
    pub(super) committed_in_stall: Option<Moment>,
    interrupted_at: Option<Moment>,
}

/// `has_requests`: whether the group's Metadata requests are recorded with the same update
/// versions.
pub(super) fn leader_seen(
    identity: (String, ProducerIndex),
    partition: &TopicPartition,
    from: Option<BrokerId>,
    given: KnownLeader,
    has_requests: bool,
) -> Event {
    let (group, producer) = identity;
    let PartitionLeader { node: to, epoch } = given.leader;
    // A source without a matching request is read as a leader hint.
    let node = (has_requests || given.version.is_none()).then_some(given.by);
    let update_version = if has_requests && let Some(version) = given.version {
        version
    } else {
        UpdateVersion(u64::MAX)
    };
    Event::LeaderSeen {
        group,
        producer,
        topic: partition.topic.clone(),
        partition: partition.partition,
        topic_id: None,
        from,
        to,
        epoch,
        node,
        update_version,
    }
}

impl Instance {
    pub(super) fn new(index: u32) -> Self {
        Self {
            index,
            ..Self::default()
        }
    }

    pub(super) fn identity(&self, outbox: &Outbox) -> (String, ProducerIndex) {
        (outbox.name.clone(), ProducerIndex(self.index))
    }

    pub(super) fn is_up(&self) -> bool {
        self.stopping_at.is_none() && self.state != Some(ProcessState::Exited)
    }

    pub(super) fn is_running(&self) -> bool {
        self.is_up() && self.state != Some(ProcessState::Paused)
    }

    pub(super) fn is_rebalancing(&self, now: Moment) -> bool {
        self.is_up() && (self.joining_since.is_some() || now < self.rebalancing_until)
    }

    /// From now on, its silence is not a stall.
    pub(super) fn allow_silence(&mut self) {
        self.pace.is_irregular = true;
        for pair in self.pairs.values_mut() {
            pair.writes.is_irregular = true;
        }
    }

    /// Whether a commit at this time is part of its work, and not of stopping or of giving up its
    /// partitions.
    pub(super) fn commits_routinely(&self, at: Moment) -> bool {
        self.is_up() && at >= self.rebalancing_until
    }

    /// Records a higher partition count, and any change for a topic that the instance writes to.
    pub(super) fn topic(
        &mut self,
        at: Moment,
        by: BrokerId,
        topic: &TopicMetadata,
        outbox: &mut Outbox,
    ) {
        let now = (topic.id, topic.leaders.len() as u32);
        let before = self.topics.insert(topic.name.clone(), now);
        if outbox.role == Role::App && before.is_some_and(|(_, count)| count < now.1) {
            let topic = topic.name.clone();
            outbox.event(
                at,
                AppEvent::PartitionCount {
                    topic,
                    count: now.1,
                },
            );
        }
        if before != Some(now) && self.writes_to(&topic.name) {
            self.partition_count(
                at,
                &topic.name,
                before.map_or(0, |(_, count)| count),
                Some(by),
                outbox,
            );
        }
    }

    fn writes_to(&self, topic: &TopicName) -> bool {
        let first = TopicPartition {
            topic: topic.clone(),
            partition: PartitionIndex(i32::MIN),
        };
        self.pairs
            .range(first..)
            .next()
            .is_some_and(|(partition, _)| partition.topic == *topic)
    }

    fn partition_count(
        &self,
        at: Moment,
        topic: &TopicName,
        from: u32,
        node: Option<BrokerId>,
        outbox: &mut Outbox,
    ) {
        let (Some((topic_id, to)), (group, producer)) =
            (self.topics.get(topic).copied(), self.identity(outbox))
        else {
            return;
        };
        let topic = topic.clone();
        let update_version = Some(self.version);
        outbox.client_event(
            at,
            Event::PartitionCount {
                group,
                producer,
                topic,
                topic_id,
                from,
                to,
                node,
                reason: None,
                update_version,
            },
        );
    }

    /// Returns the former leader if this is a change. Like a client, it ignores an older epoch and
    /// a hint that is not newer.
    pub(super) fn update_leader(
        &mut self,
        partition: &TopicPartition,
        given: KnownLeader,
        is_new_topic: bool,
        outbox: &mut Outbox,
    ) -> Option<Option<BrokerId>> {
        let known = if is_new_topic {
            None
        } else {
            self.leaders.get(partition).map(|known| known.leader)
        };
        let is_outdated = |known: PartitionLeader| match (known.epoch, given.leader.epoch) {
            (Some(known), Some(epoch)) => {
                epoch < known || (epoch == known && given.version.is_none())
            }
            _ => false,
        };
        if known.is_some_and(|known| known == given.leader || is_outdated(known)) {
            return None;
        }
        self.leaders.insert(partition.clone(), given);
        let from = known.and_then(|known| known.node);
        let identity = self.identity(outbox);
        if let Some(pair) = self.pairs.get_mut(partition) {
            pair.writes.is_changed = true;
            if from != given.leader.node {
                pair.writes.interrupt(given.at);
                self.interrupted_at = Some(given.at);
            }
            outbox.client_event(
                given.at,
                leader_seen(
                    identity,
                    partition,
                    from,
                    given,
                    outbox.role != Role::ForeignProducers,
                ),
            );
        }
        Some(from)
    }

    pub(super) fn topic_id(&self, topic: &TopicName) -> Option<TopicId> {
        self.topics.get(topic)?.0
    }

    pub(super) fn sent(
        &mut self,
        at: Moment,
        node: BrokerId,
        (partition, is_ignored): (&TopicPartition, bool),
        (batch, age_us): (&BatchHeader, i64),
        outbox: &mut Outbox,
    ) -> Sent {
        let given = self.leaders.get(partition).copied();
        if !self.pairs.contains_key(partition) {
            if !self.writes_to(&partition.topic) {
                self.partition_count(at, &partition.topic, 0, None, outbox);
            }
            if let Some(given) = given {
                outbox.client_event(
                    given.at,
                    leader_seen(
                        self.identity(outbox),
                        partition,
                        None,
                        given,
                        outbox.role != Role::ForeignProducers,
                    ),
                );
            }
        }
        let instance = self.index;
        let pair = self.pairs.entry(partition.clone()).or_default();
        pair.writes.is_irregular = self.pace.is_irregular || is_ignored;
        let from = pair.writes.route.replace(node);
        if from != Some(node) {
            pair.writes.is_changed = true;
            let group = outbox.name.clone();
            let producer = ProducerIndex(instance);
            let topic = partition.topic.clone();
            outbox.client_event(
                at,
                Event::RouteChanged {
                    group,
                    producer,
                    topic,
                    partition: partition.partition,
                    from,
                    to: node,
                },
            );
        }
        // Each client of a process has its own metadata. A broker that has accepted a batch since
        // is the more recent leader.
        let is_current = |given: &KnownLeader| {
            pair.accepted_by
                .is_none_or(|(by, sent_at)| by != node || sent_at <= given.at + REROUTE_TIME)
        };
        let known = given
            .filter(is_current)
            .and_then(|given| Some((given.leader.node?, at.since(given.at))));
        if let Some((leader, known_for)) =
            known.filter(|(leader, known_for)| *leader != node && *known_for > REROUTE_TIME)
            && at.since(pair.misrouted_at) >= EVENT_INTERVAL
        {
            pair.misrouted_at = at;
            outbox.event(
                at,
                AppEvent::Misrouted {
                    instance,
                    partition: partition.clone(),
                    node,
                    leader,
                    known_for_us: known_for.as_micros() as i64,
                },
            );
        }
        self.downtime.sent(
            partition,
            at - Duration::from_micros(age_us.clamp(0, absolute_us(at)).unsigned_abs()),
        );
        pair.writes.sent(at, batch, age_us, self.interrupted_at)
    }

    pub(super) fn has_written_after(&self, partition: &TopicPartition, at: Moment) -> bool {
        self.pairs
            .get(partition)
            .is_some_and(|pair| pair.writes.last_ok > Some(at))
    }

    /// See [`Writes::is_new`].
    pub(super) fn is_new(
        &mut self,
        partition: &TopicPartition,
        offset: Option<i64>,
        batch: &BatchHeader,
    ) -> bool {
        self.pairs
            .get_mut(partition)
            .zip(offset)
            .is_none_or(|(pair, offset)| pair.writes.is_new(offset, batch))
    }

    pub(super) fn acknowledged(
        &mut self,
        at: Moment,
        sent_at: Moment,
        topic_partition: &TopicPartition,
        outbox: &mut Outbox,
    ) {
        let producer = ProducerIndex(self.index);
        let partition = topic_partition.partition;
        let due_us = absolute_us(sent_at);
        let left = self
            .last_written
            .get(&topic_partition.topic)
            .filter(|last| **last != partition);
        if let Some(left) = left.and_then(|last| {
            self.pairs.get_mut(&TopicPartition {
                partition: *last,
                ..topic_partition.clone()
            })
        }) {
            left.writes.is_left = true;
        }
        let Some(Pair {
            writes,
            accepted_by,
            ..
        }) = self.pairs.get_mut(topic_partition)
        else {
            return;
        };
        *accepted_by = writes.route.map(|node| (node, sent_at));
        let is_first = writes.last_ok.is_none();
        let is_changed = std::mem::take(&mut writes.is_changed);
        if is_first {
            outbox.client_event(
                at,
                Event::PartitionFirstUsed {
                    group: outbox.name.clone(),
                    producer,
                    topic: topic_partition.topic.clone(),
                    partition,
                    due_us,
                },
            );
        } else if is_changed {
            let group = outbox.name.clone();
            let topic = topic_partition.topic.clone();
            outbox.client_event(
                at,
                Event::DeliveredAfterChange {
                    group,
                    producer,
                    topic,
                    partition,
                    node: writes.route,
                    due_us,
                },
            );
        }
        let is_return = self
            .last_written
            .insert(topic_partition.topic.clone(), partition)
            .is_some_and(|last| last != partition);
        writes.returns += u32::from(is_return);
        let mut write_gap = writes.acknowledged(at);
        // One blocked partition can silence the whole instance. That is one stall.
        if let Some(gap) = write_gap.as_mut()
            && outbox.role == Role::App
            && let Some(silent_since) = self.pace.stalled_since(at)
        {
            gap.from = gap.from.min(self.pace.expected_at(silent_since));
            self.pace.restart(at, false);
        }
        if let Some(gap) = self.downtime.acknowledged(at, topic_partition, write_gap) {
            outbox.gap(at, (outbox.name.clone(), producer), topic_partition, gap);
            self.interrupted_at = self
                .interrupted_at
                .max((at.since(gap.from) >= BLOCKING_STALL).then_some(at));
        }
    }

    /// A batch outside a transaction was acknowledged, or a transaction has committed.
    pub(super) fn advanced(&mut self, at: Moment, has_backlog: bool, outbox: &mut Outbox) {
        if let Some(from) = self.pace.advanced(at, self.interrupted_at, has_backlog) {
            self.report_silence(at, from, Some(at), outbox);
        }
        let ended = self.downtime.resumed(at);
        self.report(at, ended, outbox);
    }

    pub(super) fn report_silence(
        &mut self,
        at: Moment,
        from: Moment,
        until: Option<Moment>,
        outbox: &mut Outbox,
    ) {
        if let Some(partition) = self.pace.partition.as_ref()
            && outbox.role == Role::App
        {
            let gap = self
                .downtime
                .continued(partition, Gap::silence(from, until));
            outbox.gap(at, self.identity(outbox), partition, gap);
        }
    }

    fn report(&self, at: Moment, stalls: Stalls, outbox: &mut Outbox) {
        let stalls = stalls
            .into_iter()
            .filter(|(_, gap)| gap.until.unwrap_or(at).since(gap.from) >= GAP_MIN);
        for (partition, gap) in stalls {
            outbox.gap(at, self.identity(outbox), &partition, gap);
        }
    }

    /// Records the stalls of its former processes, up to this time. `None`: they never ended.
    pub(super) fn end_downtime(&mut self, at: Moment, until: Option<Moment>, outbox: &mut Outbox) {
        let ended = self.downtime.end(until);
        self.report(at, ended, outbox);
    }

    /// It will have no process again. `has_others`: other instances are running.
    pub(super) fn stays_down(&mut self, at: Moment, has_others: bool, outbox: &mut Outbox) {
        let ended = if has_others {
            self.downtime.end_beside_others()
        } else {
            self.downtime.end(None)
        };
        self.report(at, ended, outbox);
    }

    /// Another instance has written to this partition.
    pub(super) fn replaced(&mut self, at: Moment, partition: &TopicPartition, outbox: &mut Outbox) {
        if self.downtime.is_open() {
            let ended = self
                .downtime
                .replaced(at, partition, self.pace.depends_on_input());
            self.report(
                at,
                Vec::from_iter(ended.map(|gap| (partition.clone(), gap))),
                outbox,
            );
        }
    }

    /// No input waits for the application. A new process that reads, and has received none, then
    /// has nothing to write.
    pub(super) fn has_no_backlog(&mut self, at: Moment, outbox: &mut Outbox) {
        let is_idle = || {
            self.pace.awaits_input() && self.pairs.values().all(|pair| !pair.writes.is_waiting())
        };
        if self.downtime.is_open() && self.is_running() && self.is_reading && is_idle() {
            self.end_downtime(at, Some(at), outbox);
        }
    }

    /// Its process was stopped or has crashed. Its stalls go on, and an instance that writes
    /// without input misses its next write.
    pub(super) fn went_down(&mut self, at: Moment, outbox: &mut Outbox) {
        let due = self
            .pace
            .due_after(self.stopping_at.unwrap_or(at))
            .filter(|_| self.pace.writes_by_itself());
        let mut stalls = self.take_stalls(at, |_, _| Some(Some(at)));
        if stalls.is_empty() {
            stalls.extend(
                self.pace
                    .partition
                    .clone()
                    .zip(due)
                    .map(|(partition, from)| (partition, Gap::silence(from, None))),
            );
        }
        let ended = self.downtime.begin(at, stalls);
        self.report(at, ended, outbox);
        if self.is_removed {
            self.end_downtime(at, Some(at), outbox);
        }
    }

    pub(super) fn reassigned(&mut self, at: Moment, outbox: &mut Outbox) {
        let identity = self.identity(outbox);
        for (partition, pair) in &mut self.pairs {
            if let Some(gap) = pair.writes.reassigned(at) {
                outbox.gap(at, identity.clone(), partition, gap);
            }
        }
    }

    pub(super) fn failed(
        &mut self,
        at: Moment,
        node: BrokerId,
        (partition, batch): &(TopicPartition, BatchHeader),
        code: ErrorCode,
        outbox: &mut Outbox,
    ) {
        let Some(pair) = self.pairs.get_mut(partition) else {
            return;
        };
        pair.writes.failed(at, batch, code.is_retriable());
        if at.since(pair.error_at) >= EVENT_INTERVAL {
            pair.error_at = at;
            let (group, producer) = self.identity(outbox);
            let topic = partition.topic.clone();
            let retried = code.is_retriable();
            outbox.client_event(
                at,
                Event::BatchError {
                    group,
                    producer,
                    topic,
                    partition: partition.partition,
                    node,
                    code: code.0,
                    retried,
                    records: batch.records,
                },
            );
        }
        self.interrupt(at);
    }

    pub(super) fn interrupt_route(&mut self, node: BrokerId, since: Moment, now: Moment) {
        self.interrupted_at = Some(now);
        self.pace.interrupt(since);
        for pair in self
            .pairs
            .values_mut()
            .filter(|pair| pair.writes.route == Some(node))
        {
            pair.writes.interrupt(since);
        }
    }

    /// Excludes the time around an error or a process change from its learned pace.
    pub(super) fn interrupt(&mut self, at: Moment) {
        self.interrupted_at = Some(at);
        self.pace.interrupt(at);
    }

    /// Since when each stalled partition has waited, and whether a batch is unacknowledged there.
    pub(super) fn stalls(
        &self,
        now: Moment,
    ) -> impl Iterator<Item = (&TopicPartition, Moment, bool)> {
        let now = self.stopping_at.unwrap_or(now);
        self.pairs
            .iter()
            .filter_map(move |(name, Pair { writes, .. })| {
                Some((name, writes.stalled_since(now)?, writes.is_waiting()))
            })
    }

    /// Since when the whole instance has been stalled.
    pub(super) fn silent_since(&self, now: Moment) -> Option<Moment> {
        if self.state.is_some() {
            self.pace.stalled_since(self.stopping_at.unwrap_or(now))
        } else {
            None
        }
    }

    /// Records and forgets the open stalls. Returns the partitions whose stall never ended. See
    /// [`Self::take_stalls`] for `until`.
    pub(super) fn end_stalls(
        &mut self,
        at: Moment,
        until: impl Fn(Moment, bool) -> Option<Option<Moment>>,
        outbox: &mut Outbox,
    ) -> Vec<TopicPartition> {
        let mut stalls = self.take_stalls(at, &until);
        stalls.extend(
            self.downtime
                .end(until(at, false).unwrap_or(Some(at)))
                .into_iter()
                .filter(|(_, gap)| gap.from < gap.until.unwrap_or(at)),
        );
        for (partition, gap) in &stalls {
            outbox.gap(at, self.identity(outbox), partition, *gap);
        }
        stalls
            .into_iter()
            .filter(|(_, gap)| gap.until.is_none())
            .map(|(partition, _)| partition)
            .collect()
    }

    /// The open stalls, the earliest first. `until` gives the end of a stall from its start and
    /// whether a batch is unacknowledged: `None` for one that does not count, and `Some(None)` for
    /// one that never ended.
    fn take_stalls(
        &mut self,
        at: Moment,
        until: impl Fn(Moment, bool) -> Option<Option<Moment>>,
    ) -> Stalls {
        let silent_since = self.silent_since(at);
        let mut stalls: Vec<_> = self
            .stalls(at)
            .map(|(name, from, is_waiting)| (name.clone(), from, is_waiting))
            .collect();
        stalls.retain(|(_, from, _)| at.since(*from) >= OPEN_STALL_MIN);
        stalls.order_by_key(|(_, from, _)| *from);
        match stalls.first_mut() {
            Some((_, from, _)) => {
                *from = silent_since.map_or(*from, |since| self.pace.expected_at(since).min(*from));
            }
            None => stalls.extend(
                self.pace
                    .partition
                    .clone()
                    .zip(silent_since)
                    .map(|(name, from)| (name, from, false)),
            ),
        }
        let mut gaps = Vec::new();
        for (name, from, is_waiting) in stalls {
            let Some(until) = until(from, is_waiting) else {
                continue;
            };
            let gap = self
                .pairs
                .get(&name)
                .map_or(Gap::silence(from, until), |pair| {
                    pair.writes.gap(from, until)
                });
            let gap = self.downtime.continued(&name, gap);
            gaps.push((name, gap));
        }
        for pair in self.pairs.values_mut() {
            pair.writes.forget();
        }
        self.pace.restart(at, false);
        gaps
    }

    /// Forgets a process that is gone, and returns the number of records with an unknown outcome.
    pub(super) fn end(&mut self) -> u64 {
        self.leaders.clear();
        self.topics.clear();
        self.joining_since = None;
        self.lost_coordinator = None;
        self.group_coordinator = None;
        std::mem::take(&mut self.pairs)
            .values()
            .map(|pair| pair.writes.unresolved)
            .sum()
    }
}
