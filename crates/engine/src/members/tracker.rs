//! Turns what members and brokers report about one group into events and into ranges for the audit.
//! Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use super::PAUSE_MIN;
use super::evidence::GroupEvidence;
use super::partition::{Partition, Silence};
use crate::evidence::warning_observations;
use crate::offset_poller::{Ends, STALE_AFTER};
use chaos_audit::consumed::{GroupHistory, PartitionHistory, ProcessedRange};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::{ClusterView, GroupView};
use chaos_member::protocol::{Consumed, MemberEvent};
use chaos_model::GroupSpec;
use chaos_recording::consumers::ConsumerSecond;
use chaos_recording::groups::{
    CoordinatorView, FinalOffsets, GroupEvent, MemberFailure, Pause, ProcessState, Sample,
    TransactionCounts,
};
use chaos_recording::histogram::LatencyHistogram;

/// About 100 MB. A range ends at every transaction marker, pause and change of owner.
const SEGMENTS_MAX: usize = 2_000_000;

/// The clocks of two members agree this well.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(10);

/// Between the two rebalances of a cooperative assignor, a group looks stable for a moment.
const STABLE_FOR: Duration = Duration::from_millis(600);

/// Shorter waits behind a transaction are usual, and only their maximum is kept.
const BLOCKED_MIN_US: i64 = 2_000_000;

const ERROR_KINDS_MAX: usize = 32;

#[derive(Debug, Default)]
pub(super) struct MemberProcess {
    pub(super) member: u32,
    pub(super) state: ProcessState,
    /// Time spent on records, and between records that were already late.
    busy_us: i64,
    consumed_at: Moment,
    /// When its poll loop last reported positions.
    polled_at: Moment,
    loading_since: Option<Moment>,
    from_followers: Option<u64>,
}

#[derive(Debug)]
pub(super) struct GroupTracker {
    spec: GroupSpec,
    pause_min_us: i64,
    /// The origin of the records' scheduled send times; known once the load starts.
    steady: Option<Moment>,
    pub(super) events: Vec<(Moment, GroupEvent)>,
    pub(super) processes: Vec<MemberProcess>,
    pub(super) version: Option<String>,
    pub(super) failure: Option<MemberFailure>,
    pub(super) sample: Sample,
    pub(super) evidence: GroupEvidence,
    /// When a high watermark last moved.
    pub(super) written_at: Moment,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// Processes by the coordinator's member ID.
    listed: BTreeMap<String, usize>,
    view: Option<CoordinatorView>,
    polled_at: Option<Moment>,
    committed_at: Moment,
    unstable_at: Moment,
    second: ConsumerSecond,
    latency: LatencyHistogram,
    transactions: TransactionCounts,
    segments: usize,
    is_closing: bool,
}

impl GroupTracker {
    pub(super) fn new(spec: GroupSpec, partitions: &[TopicPartition], pause_min: Duration) -> Self {
        Self {
            spec,
            pause_min_us: pause_min.as_micros() as i64,
            steady: None,
            events: Vec::new(),
            processes: Vec::new(),
            version: None,
            failure: None,
            sample: Sample::default(),
            evidence: GroupEvidence::default(),
            written_at: Moment::default(),
            partitions: partitions
                .iter()
                .map(|partition| (partition.clone(), Partition::default()))
                .collect_tree(),
            listed: BTreeMap::new(),
            view: None,
            polled_at: None,
            committed_at: Moment::default(),
            unstable_at: Moment::default(),
            second: ConsumerSecond::default(),
            latency: LatencyHistogram::new(),
            transactions: TransactionCounts::default(),
            segments: 0,
            is_closing: false,
        }
    }

    pub(super) fn begin(&mut self, at: Moment, steady: Moment, group_id: &str) {
        self.steady = Some(steady);
        self.events.push((
            at,
            GroupEvent::Formed {
                group_id: group_id.to_owned(),
            },
        ));
    }

    /// The latest process of a member.
    pub(super) fn process_of(&self, member: u32) -> Option<usize> {
        self.processes
            .iter()
            .rposition(|process| process.member == member)
    }

    pub(super) fn add_process(&mut self, at: Moment, member: u32) -> usize {
        self.processes.push(MemberProcess {
            member,
            consumed_at: at,
            ..MemberProcess::default()
        });
        self.set_state(at, self.processes.len() - 1, ProcessState::Starting);
        self.processes.len() - 1
    }

    pub(super) fn set_state(&mut self, at: Moment, process: usize, state: ProcessState) {
        self.processes[process].state = state;
        self.unstable_at = at;
        self.events.push((
            at,
            GroupEvent::Process {
                process,
                member: self.processes[process].member,
                state,
            },
        ));
    }

    pub(super) fn fail(&mut self, at: Moment, failure: MemberFailure) {
        self.failure.get_or_insert_with(|| failure.clone());
        self.events.push((at, GroupEvent::Failed(failure)));
    }

    fn partition(&mut self, at: Moment, name: &TopicPartition) -> &mut Partition {
        self.partitions.entry(name.clone()).or_insert_with(|| {
            self.events.push((
                at,
                GroupEvent::PartitionAdded {
                    partition: name.clone(),
                },
            ));
            let mut partition = Partition::default();
            partition.is_new = true;
            partition
        })
    }

    fn owned(&mut self, process: usize, name: &TopicPartition) -> Option<&mut Partition> {
        self.partitions.get_mut(name).filter(|partition| {
            partition.is_owned
                && partition
                    .assigned
                    .is_some_and(|(owner, _)| owner == process)
        })
    }

    pub(super) fn report(&mut self, at: Moment, process: usize, event: MemberEvent) {
        match event {
            MemberEvent::StartupComplete { version } => {
                self.version = version;
                if self.processes[process].state == ProcessState::Starting {
                    self.set_state(at, process, ProcessState::Running);
                }
            }
            MemberEvent::PartitionsAssigned {
                partitions,
                loading,
            } => {
                let busy_us = self.processes[process].busy_us;
                for name in &partitions {
                    let partition = self.partition(at, name);
                    partition.assigned = Some((process, at));
                    partition.is_owned = true;
                    partition.owner_busy_us = busy_us;
                    partition.is_positioned = false;
                }
                self.processes[process].loading_since = loading.then_some(at);
                self.unstable_at = at;
                self.events.push((
                    at,
                    GroupEvent::Assigned {
                        process,
                        partitions,
                    },
                ));
            }
            MemberEvent::PartitionsRevoked { partitions } => {
                for name in &partitions {
                    if let Some(partition) = self.owned(process, name) {
                        partition.is_owned = false;
                    }
                }
                self.events.push((
                    at,
                    GroupEvent::Revoked {
                        process,
                        partitions,
                    },
                ));
            }
            MemberEvent::StateLoaded => {
                let since = self.processes[process].loading_since.take();
                self.events.extend(since.map(|since| {
                    (
                        at,
                        GroupEvent::StateLoaded {
                            process,
                            for_us: at.micros_from(since),
                        },
                    )
                }));
            }
            MemberEvent::RecordsConsumed { partitions, .. } => {
                for range in &partitions {
                    self.consumed(at, process, range);
                }
            }
            // Commits that fail because the whole group is being stopped say nothing about the
            // plan.
            MemberEvent::OffsetsCommitted { .. } if self.is_closing => {}
            MemberEvent::OffsetsCommitted {
                success,
                error,
                duration_us,
                ..
            } => {
                *if success {
                    &mut self.sample.commits
                } else {
                    &mut self.sample.commit_failures
                } += 1;
                if !success && let Some(error) = error {
                    self.error(&error);
                }
                self.sample.commit_us = self
                    .sample
                    .commit_us
                    .into_iter()
                    .chain(duration_us)
                    .reduce(u64::saturating_add);
                self.commit_took(at, process, duration_us);
            }
            MemberEvent::Positions {
                offsets,
                from_followers,
            } => {
                self.processes[process].from_followers = from_followers;
                self.processes[process].polled_at = at;
                for reported in offsets {
                    if let Some(partition) = self.owned(process, &reported.partition) {
                        partition.position = reported.offset;
                        partition.is_positioned = true;
                    }
                }
            }
            MemberEvent::GroupJoined { generation } => self.events.push((
                at,
                GroupEvent::Joined {
                    process,
                    generation,
                },
            )),
            MemberEvent::PollTimeout => self.events.push((at, GroupEvent::PollTimeout { process })),
            MemberEvent::TransactionEnded {
                outcome,
                duration_us,
            } => self.transactions.add(outcome, duration_us),
            MemberEvent::ClientError { error } => self.error(&error),
            MemberEvent::Observed {
                observations,
                warnings,
            } => {
                self.evidence.add(
                    at,
                    observations
                        .into_iter()
                        .chain(warning_observations(warnings)),
                );
            }
            MemberEvent::Heartbeat { commit_us } => self.commit_took(at, process, commit_us),
            MemberEvent::ShutdownComplete | MemberEvent::Unknown => {}
        }
    }

    fn commit_took(&mut self, at: Moment, process: usize, duration_us: Option<u64>) {
        let slow = duration_us
            .map(u64::cast_signed)
            .filter(|us| *us >= self.pause_min_us);
        self.events
            .extend(slow.map(|for_us| (at, GroupEvent::SlowCommit { process, for_us })));
    }

    /// The name ends up in CSV cells.
    fn error(&mut self, name: &str) {
        let name: String = name
            .chars()
            .filter(|c| c.is_ascii_alphanumeric() || *c == '_')
            .take(60)
            .collect();
        let has_room =
            self.second.errors.len() < ERROR_KINDS_MAX || self.second.errors.contains_key(&name);
        *self
            .second
            .errors
            .entry(if has_room { name } else { "other".to_owned() })
            .or_default() += 1;
    }

    fn consumed(&mut self, at: Moment, process: usize, range: &Consumed) {
        let name = range.name();
        let steady = self.steady.unwrap_or(at);
        let end = range.max_offset + 1;
        let at_us = at.micros_from(steady);
        let count = end.abs_diff(range.min_offset);
        self.measure(at_us, count, range);
        let is_foreign = self
            .partition(at, &name)
            .assigned
            .is_some_and(|(owner, since)| owner != process && at > since + CLOCK_TOLERANCE);
        let due = range
            .due_us
            .iter()
            .min()
            .map(|(us, _)| Moment(steady.0.saturating_add_signed(*us)));
        let unseen = self
            .partitions
            .get_mut(&name)
            .filter(|partition| range.min_offset >= partition.furthest);
        let longer = unseen
            .and_then(|partition| partition.silence.as_mut()?.extend(due?, self.pause_min_us));
        self.events
            .extend(longer.map(|(until, pause)| (until, GroupEvent::Pause(pause))));
        let has_paused = !is_foreign && self.pause(&name, due, at - self.spec.process, true);
        let gap_us = at.micros_from(std::mem::replace(
            &mut self.processes[process].consumed_at,
            at,
        ));
        let is_behind = gap_us < self.pause_min_us
            && due.is_some_and(|due| at.micros_from(due) >= self.pause_min_us);
        let work_us = (self.spec.process.as_micros() as i64).saturating_mul(count.cast_signed());
        self.processes[process].busy_us += if is_behind {
            gap_us
        } else {
            work_us.min(gap_us)
        };
        let Some(partition) = self.partitions.get_mut(&name) else {
            return;
        };
        if std::mem::take(&mut partition.is_new) {
            self.events
                .push((at, GroupEvent::FirstConsumed { partition: name }));
        }
        self.sample.reread += (end.min(partition.furthest) - range.min_offset)
            .max(0)
            .unsigned_abs();
        partition.furthest = partition.furthest.max(end);
        let offsets = range.min_offset.unsigned_abs()..end.unsigned_abs();
        let continues = !has_paused && partition.processed.is_some_and(|(last, _)| last == process);
        if let Some(last) = partition
            .segments
            .last_mut()
            .filter(|last| continues && last.offsets.end == offsets.start)
        {
            last.fingerprints = last
                .fingerprints
                .zip(range.fingerprints)
                .map(|([first, _], [_, last])| [first, last]);
            last.offsets.end = offsets.end;
            last.times_us[1] = at_us;
        } else {
            self.segments += 1;
            let segment = ProcessedRange {
                offsets,
                fingerprints: range.fingerprints,
                times_us: [at_us; 2],
            };
            if self.segments <= SEGMENTS_MAX {
                partition.segments.push(segment);
            }
        }
        if is_foreign {
            self.sample.two_owners += count;
        } else {
            partition.advance(process, at, end);
            partition.owner_busy_us = self.processes[process].busy_us;
        }
    }

    fn measure(&mut self, at_us: i64, count: u64, range: &Consumed) {
        self.sample.processed += count;
        self.second.records += count;
        self.second.bytes += range.bytes;
        self.second.undated += count.saturating_sub(
            range
                .due_us
                .iter()
                .map(|(_, count)| u64::from(*count))
                .sum(),
        );
        for (due_us, count) in &range.due_us {
            self.latency
                .record_n((at_us - due_us).max(1).unsigned_abs(), *count);
        }
    }

    /// Records the wait of a partition that ends at `until`, if it is long enough.
    fn pause(
        &mut self,
        name: &TopicPartition,
        due: Option<Moment>,
        until: Moment,
        resumed: bool,
    ) -> bool {
        let Some(partition) = self.partitions.get_mut(name).filter(|_| !self.is_closing) else {
            return false;
        };
        let busy_us = partition.assigned.map_or(0, |(owner, _)| {
            self.processes[owner].busy_us - partition.owner_busy_us
        });
        let was_polling = partition
            .assigned
            .is_some_and(|(owner, _)| until.since(self.processes[owner].polled_at) < PAUSE_MIN);
        let [pause, whole] = [due, partition.processed.map(|(_, last)| last)].map(|due| {
            let long = partition
                .pause(name, due, until)
                .filter(|pause| pause.for_us >= self.pause_min_us);
            long.map(|pause| Pause {
                busy_us,
                was_polling,
                resumed,
                ..pause
            })
        });
        if let Some(whole) = whole {
            partition.silence = Some(Silence {
                until,
                whole,
                recorded_us: pause.as_ref().map_or(0, |pause| pause.for_us),
            });
        }
        let Some(pause) = pause else { return false };
        self.events.push((until, GroupEvent::Pause(pause)));
        true
    }

    pub(super) fn observe_ends(&mut self, at: Moment, all: &BTreeMap<TopicPartition, Ends>) {
        let reads_committed = self.spec.reads_committed();
        for (name, ends) in all {
            if self.spec.topics.binary_search(&name.topic).is_err() {
                continue;
            }
            let partition = self.partition(at, name);
            let was_written = partition
                .ends(at)
                .is_none_or(|known| known.high_watermark != ends.high_watermark);
            if let Some(since) = partition.observe(
                at,
                if reads_committed {
                    *ends
                } else {
                    Ends {
                        last_stable: ends.high_watermark,
                        ..*ends
                    }
                },
            ) {
                self.blocked(name, since, at);
            }
            if was_written {
                self.written_at = at;
            }
        }
    }

    /// A broker that does not know a partition yet does not overrule its leader.
    pub(super) fn observe_topics(&mut self, at: Moment, view: &ClusterView) {
        for (name, known) in &mut self.partitions {
            known.is_deleted = known.ends(at).is_none() && view.partition(name).is_none();
        }
    }

    fn existing(&self) -> impl Iterator<Item = (&TopicPartition, &Partition)> {
        self.partitions
            .iter()
            .filter(|(_, partition)| !partition.is_deleted)
    }

    fn blocked(&mut self, name: &TopicPartition, since: Moment, until: Moment) {
        match until.micros_from(since) {
            for_us @ BLOCKED_MIN_US.. => self.events.push((
                until,
                GroupEvent::Blocked {
                    partition: name.clone(),
                    for_us,
                },
            )),
            for_us => self.sample.blocked_us = self.sample.blocked_us.max(for_us),
        }
    }

    pub(super) fn observe_committed(
        &mut self,
        at: Moment,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) {
        for (name, partition) in &mut self.partitions {
            partition.committed = offsets.get(name).copied();
            partition.position = partition
                .committed
                .filter(|_| !partition.is_positioned)
                .unwrap_or(partition.position);
        }
        self.committed_at = at;
    }

    /// `requested_at` and `at` are the times of the request and of its response or failure.
    pub(super) fn observe_group(
        &mut self,
        (requested_at, at): (Moment, Moment),
        described: Option<(BrokerId, GroupView)>,
    ) {
        let view = described.map(
            |(
                node,
                GroupView {
                    state,
                    epoch,
                    members,
                    ..
                },
            )| {
                self.evidence
                    .list(at, node, members.keys().cloned().collect());
                // A killed process and its successor have the same client ID, and can be listed
                // together.
                let of_client = |client: &str| {
                    self.process_of(
                        client
                            .strip_prefix(&self.spec.name)?
                            .strip_prefix('-')?
                            .parse()
                            .ok()?,
                    )
                };
                let known = |(id, client): (String, String)| {
                    Some((
                        id.clone(),
                        self.listed
                            .get(&id)
                            .copied()
                            .or_else(|| of_client(&client))?,
                    ))
                };
                self.listed = members.into_iter().filter_map(known).collect_tree();
                let mut processes: Vec<usize> = self.listed.values().copied().collect();
                processes.sort_unstable();
                CoordinatorView {
                    node,
                    state,
                    epoch,
                    processes,
                }
            },
        );
        let for_us = at.micros_from(self.polled_at.replace(requested_at).unwrap_or(requested_at));
        if view != self.view {
            self.events.push((
                at,
                GroupEvent::Coordinator {
                    for_us,
                    view: view.clone(),
                },
            ));
            self.view = view;
            self.unstable_at = at;
        }
        if self.stability().is_err() {
            self.unstable_at = at;
        }
    }

    fn stability(&self) -> Result<(), String> {
        let view = self
            .view
            .as_ref()
            .ok_or("the coordinator does not respond")?;
        let is_up = |process: &usize| {
            matches!(
                self.processes[*process].state,
                ProcessState::Starting | ProcessState::Running
            )
        };
        let up: Vec<usize> = (0..self.processes.len()).filter(is_up).collect();
        let is_ready = |process: usize| {
            self.processes[process].state == ProcessState::Running
                && self.processes[process].loading_since.is_none()
        };
        let is_served = |partition: &Partition| {
            partition.is_owned && partition.assigned.is_some_and(|(owner, _)| is_ready(owner))
        };
        if view.is_rebalancing() {
            Err(format!("its state is {}", view.state))
        } else if !up.iter().copied().all(is_ready) {
            Err("a member is starting or loading state".to_owned())
        } else if view.processes != up && self.existing().next().is_some() {
            Err(format!(
                "the {} members that the coordinator lists are not the {} that are running",
                view.processes.len(),
                up.len()
            ))
        } else {
            let orphan = self
                .existing()
                .find(|(_, partition)| !up.is_empty() && !is_served(partition));
            orphan.map_or(Ok(()), |(name, _)| {
                Err(format!("{name} has no running owner"))
            })
        }
    }

    pub(super) fn stable_since(&self, since: Moment) -> Result<(), String> {
        self.stability()?;
        if self.polled_at >= Some(since.max(self.unstable_at + STABLE_FOR)) {
            Ok(())
        } else {
            Err("it has only just changed".to_owned())
        }
    }

    /// Whether waiting longer could not reduce the lag.
    pub(super) fn is_drained(&self) -> bool {
        let is_down = |process: &MemberProcess| {
            matches!(process.state, ProcessState::Exited | ProcessState::Paused)
        };
        self.processes.iter().all(is_down) || !self.partitions.values().any(Partition::has_backlog)
    }

    /// Unknown unless every leader responds.
    fn lag(&self, now: Moment, offset: fn(&Partition) -> i64) -> Option<u64> {
        self.existing()
            .map(|(_, partition)| {
                Some(
                    (partition.ends(now)?.high_watermark - offset(partition))
                        .max(0)
                        .unsigned_abs(),
                )
            })
            .sum()
    }

    pub(super) fn take_sample(&mut self, now: Moment) {
        let committed_lag = self
            .lag(now, |partition| partition.committed.unwrap_or(0))
            .filter(|_| now.since(self.committed_at) <= STALE_AFTER);
        let running = self
            .processes
            .iter()
            .filter(|process| process.state == ProcessState::Running);
        let lag = self.lag(now, |partition| partition.position);
        let from_followers = running.map(|process| process.from_followers).sum();
        self.events.push((
            now,
            GroupEvent::Sample(Sample {
                lag,
                committed_lag,
                from_followers,
                ..std::mem::take(&mut self.sample)
            }),
        ));
    }

    pub(super) fn take_second(&mut self, second: i64, now: Moment) -> ConsumerSecond {
        let without_leader = self
            .existing()
            .filter(|(_, partition)| partition.ends(now).is_none())
            .count() as u64;
        let group = self.spec.name.clone();
        let behind = self.lag(now, |partition| partition.position);
        let mut taken = ConsumerSecond {
            group,
            second,
            behind,
            without_leader,
            ..std::mem::take(&mut self.second)
        };
        // Encoding into memory cannot fail.
        let _ = taken.put_times(&self.latency);
        self.latency.reset();
        taken
    }

    /// Ends the measurement of pauses and rebalances, before the members are stopped.
    pub(super) fn close(&mut self, now: Moment) {
        for name in self.partitions.keys().cloned().collect::<Vec<_>>() {
            if self.partitions[&name].has_backlog() {
                self.pause(&name, None, now - self.spec.process, false);
            }
            if let Some(since) = self.partition(now, &name).blocked_since.take() {
                self.blocked(&name, since, now);
            }
        }
        self.is_closing = true;
        self.evidence.close();
        self.events.push((now, GroupEvent::Closing));
    }

    pub(super) fn finish(&mut self, now: Moment) -> GroupHistory {
        self.take_sample(now);
        let offsets = self
            .partitions
            .iter()
            .map(|(name, partition)| FinalOffsets {
                partition: name.clone(),
                high_watermark: partition.ends(now).map(|ends| ends.high_watermark),
                position: partition.position,
                committed: partition.committed,
            });
        self.events.push((
            now,
            GroupEvent::FinalOffsets {
                partitions: offsets.collect(),
            },
        ));
        self.events.extend(
            self.spec
                .transaction
                .map(|_| (now, GroupEvent::Transactions(self.transactions))),
        );
        let history = |(name, partition): (&TopicPartition, &mut Partition)| {
            let last = partition
                .processed
                .into_iter()
                .chain(partition.assigned)
                .map(|(_, at)| at)
                .max()
                .unwrap_or(now);
            let committed = partition.committed.map(i64::unsigned_abs);
            let position = partition.position.unsigned_abs();
            let segments = std::mem::take(&mut partition.segments);
            let last_us = last.micros_from(self.steady.unwrap_or(now));
            (
                name.clone(),
                PartitionHistory {
                    segments,
                    committed,
                    position,
                    last_us,
                },
            )
        };
        GroupHistory {
            partitions: self.partitions.iter_mut().map(history).collect_tree(),
            name: self.spec.name.clone(),
            reads_committed: self.spec.reads_committed(),
            output: self.spec.output.clone(),
            incomplete: (self.segments > SEGMENTS_MAX)
                .then(|| format!("the group read more than {SEGMENTS_MAX} separate offset ranges")),
            ..GroupHistory::default()
        }
    }
}
