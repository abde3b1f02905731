//! A group's rebalances: one for each generation (classic protocol) or group epoch (consumer
//! protocol), as in the coordinator's log.
//!
//! A generation is announced when its rebalance is nearly over, and revocations precede it. An
//! epoch is announced first.

use super::CauseOrigin;
use super::model::{Rebalance, Trigger};
use super::timeline::{Departure, Timeline, ViewChange};
use chaos_common::ordering::Order;

/// No group passes through more epochs between two polls.
const EPOCH_JUMP_MAX: i32 = 1_000;

/// Two sources, such as a member and the coordinator, report the same change within this time of
/// each other.
const SKEW_US: i64 = 50_000;

/// The generation or epoch with which the group formed, and the rebalances after it.
pub(super) fn find_rebalances(
    timeline: &Timeline,
    is_static: bool,
) -> (Option<i32>, Vec<(Rebalance, CauseOrigin)>) {
    let epochs = epochs(timeline);
    let is_classic = epochs.is_empty();
    let mut starts = if is_classic {
        timeline
            .generations
            .iter()
            .map(|(generation, at_us)| (*generation, *at_us))
            .collect()
    } else {
        epochs
    };
    let measured = timeline.measured();
    starts.retain(|(_, at_us)| *at_us < measured.end);
    starts.order_by_key(|(_, at_us)| *at_us);
    // A classic rebalance that is still waiting for members has no generation yet.
    let is_waiting = |seen: &&ViewChange| {
        seen.view
            .as_ref()
            .is_some_and(|view| view.state == "PreparingRebalance")
    };
    let open = timeline
        .view_changes
        .last()
        .filter(is_waiting)
        .zip(starts.last())
        .filter(|(seen, (_, at_us))| *at_us < seen.within.start);
    starts
        .extend(open.map(|(_, (generation, _))| (generation.saturating_add(1), measured.end - 1)));
    let rebalances = starts
        .iter()
        .map(|&(generation, at_us)| (Rebalance::new(generation, at_us), CauseOrigin::at(at_us)))
        .collect();
    let mut builder = RebalanceBuilder {
        timeline,
        is_classic,
        starts_us: starts.iter().map(|(_, at_us)| *at_us).collect(),
        rebalances,
    };
    builder.add_states();
    builder.add_partitions();
    builder.add_triggers(is_static);
    let initial = starts
        .iter()
        .rfind(|(_, at_us)| *at_us < measured.start)
        .map(|(generation, _)| *generation);
    (
        initial,
        builder
            .rebalances
            .into_iter()
            .zip(starts)
            .filter(|(_, (_, at_us))| measured.contains(at_us))
            .map(|(found, _)| found)
            .collect(),
    )
}

/// Each epoch with the last time at which it had not begun.
fn epochs(timeline: &Timeline) -> Vec<(i32, i64)> {
    let mut starts: Vec<(i32, i64)> = Vec::new();
    for (epoch, at_us) in timeline
        .view_changes
        .iter()
        .filter_map(|seen| Some((seen.view.as_ref()?.epoch?, seen.within.start)))
    {
        let next = starts.last().map_or(epoch, |(last, _)| {
            last.saturating_add(1)
                .max(epoch.saturating_sub(EPOCH_JUMP_MAX))
        });
        starts.extend((next..=epoch).map(|epoch| (epoch, at_us)));
    }
    starts
}

struct RebalanceBuilder<'a> {
    timeline: &'a Timeline,
    is_classic: bool,
    starts_us: Vec<i64>,
    rebalances: Vec<(Rebalance, CauseOrigin)>,
}

impl RebalanceBuilder<'_> {
    fn next(&self, at_us: i64) -> Option<usize> {
        Some(self.starts_us.partition_point(|start_us| *start_us < at_us))
            .filter(|at| *at < self.starts_us.len())
    }

    fn latest(&self, at_us: i64) -> Option<usize> {
        self.starts_us
            .partition_point(|start_us| *start_us <= at_us)
            .checked_sub(1)
    }

    fn extend(&mut self, at: usize, to_us: i64) -> &mut Rebalance {
        let rebalance = &mut self.rebalances[at].0;
        rebalance.during = rebalance.during.start.min(to_us)..rebalance.during.end.max(to_us);
        rebalance
    }

    /// The coordinator waits for members before they notice anything.
    fn add_states(&mut self) {
        let view_changes = &self.timeline.view_changes;
        for (seen, next) in view_changes
            .iter()
            .zip((1..).map(|at| view_changes.get(at)))
        {
            let Some(view) = seen.view.as_ref().filter(|view| view.is_rebalancing()) else {
                continue;
            };
            let from_us = seen.within.end;
            let until_us = next.map_or(self.timeline.measured().end, |next| next.within.start);
            let is_abandoned = next
                .and_then(|next| next.view.as_ref())
                .is_some_and(|next| next.processes.is_empty());
            let at = if view.state == "PreparingRebalance" {
                self.next(from_us - SKEW_US)
            } else {
                self.latest(from_us + SKEW_US)
            };
            if let Some(at) = at
                && !is_abandoned
            {
                self.extend(at, from_us);
                self.extend(at, until_us.max(from_us));
            }
        }
    }

    fn add_partitions(&mut self) {
        let Timeline {
            ownerships,
            processes,
            ..
        } = self.timeline;
        for (ownership, before) in ownerships.values().flat_map(|all| {
            all.iter()
                .zip([None].into_iter().chain(all.iter().map(Some)))
        }) {
            let process = &processes[&ownership.process];
            // A static member that returns gets its partitions without a rebalance.
            let slack_us = if self.is_classic { 0 } else { 10 * SKEW_US };
            let at = self
                .latest(ownership.from_us + SKEW_US)
                .filter(|at| process.started_us() <= self.starts_us[*at] + slack_us);
            // So does a follower that rejoins with an unchanged subscription: the coordinator
            // repeats its assignment.
            let at = at.filter(|at| {
                before.is_none_or(|before| {
                    before.process != ownership.process || before.from_us < self.starts_us[*at]
                })
            });
            if let Some(at) = at
                && ownership.from_us < self.timeline.measured().end
            {
                let loaded_us = process
                    .loads
                    .iter()
                    .find(|load| load.start == ownership.from_us)
                    .map_or(ownership.from_us, |load| load.end);
                self.extend(at, loaded_us).moved += u64::from(
                    before
                        .is_some_and(|before| processes[&before.process].member != process.member),
                );
            }
            let Some(revoked_us) = ownership
                .revoked_us
                .filter(|at_us| process.down_since(*at_us).is_none())
            else {
                continue;
            };
            // A member that was expelled learns of it before the rebalance in which it returns.
            let is_expelled = process
                .listing(revoked_us)
                .is_some_and(|listed| listed.end <= revoked_us);
            let at = match (self.is_classic, is_expelled) {
                (true, _) => self.next(revoked_us),
                (false, true) => self.next(revoked_us - slack_us),
                (false, false) => self.latest(revoked_us),
            };
            if let Some(at) = at {
                self.extend(at, revoked_us).revoked += 1;
            }
        }
    }

    fn add_triggers(&mut self, is_static: bool) {
        let timeline = self.timeline;
        let earliest = |seen_us: i64| {
            timeline
                .view_changes
                .iter()
                .find(|seen| seen.within.end == seen_us)
                .map_or(seen_us, |seen| seen.within.start)
        };
        let mut changes = Vec::new();
        let mut replaced = Vec::new();
        for (process, listed) in timeline
            .processes
            .values()
            .flat_map(|process| process.listed.iter().map(move |listed| (process, listed)))
        {
            let of_member = |at_us| CauseOrigin {
                at_us,
                member: Some(process.member),
            };
            if !replaced.contains(&(process.member, listed.start)) {
                let origin = if process.listed.first() == Some(listed) {
                    of_member(process.started_us())
                } else {
                    CauseOrigin::at(listed.start)
                };
                changes.push((earliest(listed.start), Trigger::MemberJoined, origin));
            }
            let trigger = match timeline.departure(process, listed, is_static) {
                Departure::Left => Trigger::MemberLeft,
                Departure::PollTimeout => Trigger::PollTimeout,
                Departure::SessionTimeout => Trigger::SessionTimeout,
                Departure::Replaced => {
                    replaced.push((process.member, listed.end));
                    continue;
                }
            };
            // When the last member goes, no generation is formed until one joins, which may be the
            // same process.
            if !self.is_classic
                || process.listed.last() != Some(listed)
                || timeline
                    .view(listed.end)
                    .is_some_and(|view| !view.processes.is_empty())
            {
                changes.push((
                    earliest(listed.end),
                    trigger,
                    process
                        .down_since(listed.end)
                        .map_or(CauseOrigin::at(listed.end), of_member),
                ));
            }
        }
        changes.order_by_key(|(at_us, ..)| *at_us);
        for (at_us, trigger, origin) in changes {
            // Epochs that one poll found together share their time.
            let first = self.next(at_us).unwrap_or(self.starts_us.len());
            let mut simultaneous = (first..self.starts_us.len())
                .take_while(|at| self.starts_us[*at] == self.starts_us[first]);
            self.set_trigger(
                simultaneous.find(|at| self.rebalances[*at].0.trigger == Trigger::Unknown),
                trigger,
                origin,
            );
        }
        for (partition, (added_us, _)) in &timeline.added {
            let at = timeline
                .ownerships
                .get(partition)
                .and_then(|ownerships| self.latest(ownerships.first()?.from_us + SKEW_US));
            self.set_trigger(at, Trigger::PartitionsAdded, CauseOrigin::at(*added_us));
        }
        for at in 1..self.starts_us.len() {
            let (before, origin) = self.rebalances[at - 1].clone();
            let between = self.starts_us[at - 1]..self.starts_us[at];
            if self.is_classic
                && self.rebalances[at].0.revoked > 0
                && self.rebalances[at].0.during.start <= before.during.end + 10 * SKEW_US
            {
                self.set_trigger(Some(at), Trigger::FollowUp, origin);
            } else if let Some(lost) = timeline
                .view_changes
                .iter()
                .rfind(|seen| seen.view.is_none() && between.contains(&seen.within.end))
            {
                self.set_trigger(
                    Some(at),
                    Trigger::CoordinatorChanged,
                    CauseOrigin::at(lost.within.end),
                );
            }
        }
    }

    /// Keeps the first trigger.
    fn set_trigger(&mut self, at: Option<usize>, trigger: Trigger, origin: CauseOrigin) {
        if let Some(found) = at
            .map(|at| &mut self.rebalances[at])
            .filter(|(rebalance, _)| rebalance.trigger == Trigger::Unknown)
        {
            found.0.trigger = trigger;
            found.1 = origin;
        }
    }
}
