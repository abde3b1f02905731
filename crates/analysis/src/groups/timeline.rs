//! The history of one consumer group, with queries about any moment of it.

use std::collections::BTreeMap;
use std::ops::Range;

use chaos_common::ids::TopicPartition;
use chaos_recording::groups::{
    Anomaly, CoordinatorView, FinalOffsets, GroupAudit, GroupEvent, MemberFailure, Pause,
    ProcessState, Sample,
};

/// The most pauses and waits behind transactions that are kept per group.
const PAUSES_MAX: usize = 200_000;

/// A member that leaves on shutdown disappears from the coordinator's view within this time of its
/// exit.
const LEAVES_WITHIN_US: i64 = 1_500_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Process {
    pub(super) member: u32,
    pub(super) states: Vec<(i64, ProcessState)>,
    /// When the coordinator listed it. An open period ends at `i64::MAX`.
    pub(super) listed: Vec<Range<i64>>,
    pub(super) loads: Vec<Range<i64>>,
    pub(super) slow_commits: Vec<Range<i64>>,
    /// When it waited for the session of another member ID of its own to expire.
    pub(super) expiries: Vec<Range<i64>>,
    poll_timeouts: Vec<i64>,
    leaves: Vec<i64>,
}

/// How a process stopped being a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    Left,
    /// A static member's next process took its place.
    Replaced,
    PollTimeout,
    SessionTimeout,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Ownership {
    pub(super) process: usize,
    pub(super) from_us: i64,
    pub(super) revoked_us: Option<i64>,
}

/// A change of the coordinator's view, which happened at some time in `within`.
#[derive(Clone, Debug)]
pub(super) struct ViewChange {
    pub(super) within: Range<i64>,
    pub(super) view: Option<CoordinatorView>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    pub(super) formed: Option<(i64, String)>,
    pub(super) closing_us: Option<i64>,
    pub(super) processes: BTreeMap<usize, Process>,
    pub(super) ownerships: BTreeMap<TopicPartition, Vec<Ownership>>,
    pub(super) view_changes: Vec<ViewChange>,
    /// When each generation of the classic protocol was first reported.
    pub(super) generations: BTreeMap<i32, i64>,
    pub(super) samples: Vec<(i64, Sample)>,
    pub(super) pauses: Vec<(i64, Pause)>,
    /// Indexes into `pauses`.
    last_pauses: BTreeMap<TopicPartition, usize>,
    pub(super) blocked: Vec<Range<i64>>,
    /// When each new partition appeared and was first consumed.
    pub(super) added: BTreeMap<TopicPartition, (i64, Option<i64>)>,
    pub(super) offsets: Vec<FinalOffsets>,
    pub(super) anomalies: Vec<Anomaly>,
    pub(super) audit: Option<GroupAudit>,
    pub(super) failures: Vec<(i64, MemberFailure)>,
    pub(super) dropped: u64,
}

impl Process {
    /// Whether it has left its group for the last time in this period, and goes on to exit by
    /// itself.
    pub(super) fn is_exiting(&self, left_within: std::ops::RangeInclusive<i64>) -> bool {
        let exits_by_itself = self.entered_us(ProcessState::Exited).is_some()
            && self.entered_us(ProcessState::Stopping).is_none();
        exits_by_itself
            && self
                .leaves
                .last()
                .is_some_and(|at_us| left_within.contains(at_us))
    }

    pub(super) fn started_us(&self) -> i64 {
        self.states.first().map_or(i64::MIN, |(at_us, _)| *at_us)
    }

    pub(super) fn entered_us(&self, wanted: ProcessState) -> Option<i64> {
        self.states
            .iter()
            .find(|(_, state)| *state == wanted)
            .map(|(at_us, _)| *at_us)
    }

    /// Since when it has been paused, stopping or gone, if it is at this time.
    pub(super) fn down_since(&self, at_us: i64) -> Option<i64> {
        let earlier = self
            .states
            .iter()
            .rev()
            .skip_while(|(since_us, _)| *since_us > at_us);
        earlier
            .take_while(|(_, state)| {
                !matches!(state, ProcessState::Starting | ProcessState::Running)
            })
            .last()
            .map(|(since_us, _)| *since_us)
    }

    /// The current period in the coordinator's view, or else the last one before this time.
    pub(super) fn listing(&self, at_us: i64) -> Option<&Range<i64>> {
        self.listed.iter().rfind(|listed| listed.start <= at_us)
    }
}

impl Timeline {
    pub(super) fn fold(&mut self, at_us: i64, event: GroupEvent) {
        match event {
            GroupEvent::Formed { group_id } => self.formed = Some((at_us, group_id)),
            GroupEvent::Closing => self.closing_us = Some(at_us),
            GroupEvent::Process {
                process,
                member,
                state,
            } => {
                self.process(process).member = member;
                self.process(process).states.push((at_us, state));
            }
            GroupEvent::Failed(failure) => self.failures.push((at_us, failure)),
            GroupEvent::Joined { generation, .. } => {
                self.generations
                    .entry(generation)
                    .and_modify(|first_us| *first_us = at_us.min(*first_us))
                    .or_insert(at_us);
            }
            GroupEvent::Assigned {
                process,
                partitions,
            } => {
                self.process(process);
                for partition in partitions {
                    self.ownerships
                        .entry(partition)
                        .or_default()
                        .push(Ownership {
                            process,
                            from_us: at_us,
                            revoked_us: None,
                        });
                }
            }
            GroupEvent::Revoked {
                process,
                partitions,
            } => {
                for partition in partitions {
                    if let Some(ownership) = self
                        .ownerships
                        .get_mut(&partition)
                        .and_then(|all| all.iter_mut().rfind(|owner| owner.process == process))
                    {
                        ownership.revoked_us.get_or_insert(at_us);
                    }
                }
            }
            GroupEvent::StateLoaded { process, for_us } => {
                self.process(process).loads.push(at_us - for_us..at_us);
            }
            GroupEvent::SlowCommit { process, for_us } => {
                // A commit in progress is reported again with every heartbeat.
                let commits = &mut self.process(process).slow_commits;
                let from_us = commits
                    .pop_if(|last| last.end > at_us - for_us)
                    .map_or(at_us - for_us, |last| last.start);
                commits.push(from_us..at_us);
            }
            GroupEvent::SessionExpired { process, for_us } => {
                self.process(process).expiries.push(at_us - for_us..at_us);
            }
            GroupEvent::PollTimeout { process } => self.process(process).poll_timeouts.push(at_us),
            GroupEvent::Left { process } => self.process(process).leaves.push(at_us),
            GroupEvent::Coordinator { .. } if self.closing_us.is_some() => {}
            GroupEvent::Coordinator { for_us, view } => self.add_view_change(ViewChange {
                within: at_us - for_us..at_us,
                view,
            }),
            GroupEvent::Sample(sample) => self.samples.push((at_us, sample)),
            GroupEvent::Pause(_) | GroupEvent::Blocked { .. }
                if self.pauses.len() + self.blocked.len() >= PAUSES_MAX =>
            {
                self.dropped += 1;
            }
            GroupEvent::Pause(pause) => self.add_pause(at_us, pause),
            GroupEvent::Blocked { for_us, .. } => self.blocked.push(at_us - for_us..at_us),
            GroupEvent::PartitionAdded { partition } => {
                self.added.insert(partition, (at_us, None));
            }
            GroupEvent::FirstConsumed { partition } => {
                self.added.entry(partition).or_insert((at_us, None)).1 = Some(at_us);
            }
            GroupEvent::FinalOffsets { partitions } => self.offsets = partitions,
            GroupEvent::Anomaly(anomaly) => self.anomalies.push(anomaly),
            GroupEvent::Audited(audit) => self.audit = Some(audit),
            GroupEvent::Transactions(_) => {}
        }
    }

    /// A pause is recorded again when a reordered record shows that it began earlier.
    fn add_pause(&mut self, at_us: i64, pause: Pause) {
        match self
            .last_pauses
            .get(&pause.partition)
            .filter(|index| self.pauses[**index].0 == at_us)
        {
            Some(index) => self.pauses[*index].1 = pause,
            None => {
                self.last_pauses
                    .insert(pause.partition.clone(), self.pauses.len());
                self.pauses.push((at_us, pause));
            }
        }
    }

    fn process(&mut self, process: usize) -> &mut Process {
        self.processes.entry(process).or_default()
    }

    fn add_view_change(&mut self, change: ViewChange) {
        if let Some(view) = &change.view {
            for (number, process) in &mut self.processes {
                match (
                    process
                        .listed
                        .last_mut()
                        .filter(|listed| listed.end == i64::MAX),
                    view.processes.contains(number),
                ) {
                    (None, true) => process.listed.push(change.within.end..i64::MAX),
                    (Some(listed), false) => listed.end = change.within.end,
                    _ => {}
                }
            }
        }
        self.view_changes.push(change);
    }

    /// From the group's formation until its members are stopped.
    pub(super) fn measured(&self) -> Range<i64> {
        let from_us = self.formed.as_ref().map_or(0, |(at_us, _)| *at_us);
        from_us
            ..self
                .closing_us
                .or(self.samples.last().map(|(at_us, _)| *at_us))
                .unwrap_or(from_us)
    }

    /// `None`: the coordinator was unavailable.
    pub(super) fn view(&self, at_us: i64) -> Option<&CoordinatorView> {
        self.view_changes[..self
            .view_changes
            .partition_point(|change| change.within.end <= at_us)]
            .last()?
            .view
            .as_ref()
    }

    pub(super) fn has_running_member(&self, at_us: i64) -> bool {
        self.processes.values().any(|process| {
            process
                .entered_us(ProcessState::Running)
                .is_some_and(|since_us| since_us <= at_us)
                && process.down_since(at_us).is_none()
        })
    }

    /// How a period in the coordinator's view ended, or will end.
    pub(super) fn departure(
        &self,
        process: &Process,
        listed: &Range<i64>,
        is_static: bool,
    ) -> Departure {
        // librdkafka reports a poll timeout only when it is polled again.
        let returned_us = process
            .listed
            .iter()
            .map(|next| next.start)
            .find(|start_us| *start_us >= listed.end)
            .unwrap_or(i64::MAX);
        let is_successor = |other: &Process| {
            other.member == process.member
                && other.listed.iter().any(|next| next.start == listed.end)
        };
        let exit_us = process
            .entered_us(ProcessState::Exited)
            .map_or(i64::MAX, |at_us| at_us + LEAVES_WITHIN_US);
        if is_static && self.processes.values().any(is_successor) {
            Departure::Replaced
        } else if process
            .entered_us(ProcessState::Stopping)
            .is_some_and(|at_us| (at_us..exit_us).contains(&listed.end))
            || process
                .leaves
                .iter()
                .any(|at_us| (listed.start..=listed.end).contains(at_us))
        {
            Departure::Left
        } else if process.down_since(listed.end).is_none()
            && process
                .poll_timeouts
                .iter()
                .any(|at_us| (listed.start..=returned_us).contains(at_us))
        {
            Departure::PollTimeout
        } else {
            Departure::SessionTimeout
        }
    }
}
