//! A group's rebalances: one for each generation (classic protocol) or group epoch (consumer protocol), as in the coordinator's log.
//!
//! A generation is announced when its rebalance is nearly over, and revocations precede it. An epoch is announced first.

use super::Origin;
use super::model::{Rebalance, Trigger};
use super::timeline::{Departure, Sighting, Timeline};

/// No group passes through more epochs between two polls.
const EPOCH_JUMP_MAX: i32 = 1_000;

/// Two sources, such as a member and the coordinator, report the same change within this time of each other.
const SKEW_US: i64 = 50_000;

/// The generation or epoch with which the group formed, and the rebalances after it.
pub(super) fn of(timeline: &Timeline, is_static: bool) -> (Option<i32>, Vec<(Rebalance, Origin)>) {
    let epochs = epochs(timeline);
    let is_classic = epochs.is_empty();
    let mut marks =
        if is_classic { timeline.generations.iter().map(|(generation, at_us)| (*generation, *at_us)).collect() } else { epochs };
    let measured = timeline.measured();
    marks.retain(|(_, at_us)| *at_us < measured.end);
    marks.sort_by_key(|(_, at_us)| *at_us);
    // A classic rebalance that is still waiting for members has no generation yet.
    let is_waiting = |seen: &&Sighting| seen.view.as_ref().is_some_and(|view| view.state == "PreparingRebalance");
    let open = timeline.sightings.last().filter(is_waiting).zip(marks.last()).filter(|(seen, (_, at_us))| *at_us < seen.within.start);
    marks.extend(open.map(|(_, (generation, _))| (generation.saturating_add(1), measured.end - 1)));
    let rebalances = marks.iter().map(|&(generation, at_us)| (Rebalance::new(generation, at_us), Origin::at(at_us))).collect();
    let mut builder = Builder { timeline, is_classic, marks_us: marks.iter().map(|(_, at_us)| *at_us).collect(), rebalances };
    builder.add_states();
    builder.add_partitions();
    builder.add_triggers(is_static);
    let initial = marks.iter().rfind(|(_, at_us)| *at_us < measured.start).map(|(generation, _)| *generation);
    (
        initial,
        builder.rebalances.into_iter().zip(marks).filter(|(_, (_, at_us))| measured.contains(at_us)).map(|(found, _)| found).collect(),
    )
}

/// Each epoch with the last time at which it had not begun.
fn epochs(timeline: &Timeline) -> Vec<(i32, i64)> {
    let mut marks: Vec<(i32, i64)> = Vec::new();
    for (epoch, at_us) in timeline.sightings.iter().filter_map(|seen| Some((seen.view.as_ref()?.epoch?, seen.within.start))) {
        let next = marks.last().map_or(epoch, |(last, _)| last.saturating_add(1).max(epoch.saturating_sub(EPOCH_JUMP_MAX)));
        marks.extend((next..=epoch).map(|epoch| (epoch, at_us)));
    }
    marks
}

struct Builder<'a> {
    timeline: &'a Timeline,
    is_classic: bool,
    marks_us: Vec<i64>,
    rebalances: Vec<(Rebalance, Origin)>,
}

impl Builder<'_> {
    fn next(&self, at_us: i64) -> Option<usize> {
        Some(self.marks_us.partition_point(|mark_us| *mark_us < at_us)).filter(|at| *at < self.marks_us.len())
    }

    fn latest(&self, at_us: i64) -> Option<usize> {
        self.marks_us.partition_point(|mark_us| *mark_us <= at_us).checked_sub(1)
    }

    fn extend(&mut self, at: usize, to_us: i64) -> &mut Rebalance {
        let rebalance = &mut self.rebalances[at].0;
        rebalance.during = rebalance.during.start.min(to_us)..rebalance.during.end.max(to_us);
        rebalance
    }

    /// The coordinator waits for members before they notice anything.
    fn add_states(&mut self) {
        let sightings = &self.timeline.sightings;
        for (seen, next) in sightings.iter().zip((1..).map(|at| sightings.get(at))) {
            let Some(view) = seen.view.as_ref().filter(|view| view.is_rebalancing()) else { continue };
            let (from_us, until_us) = (seen.within.end, next.map_or(self.timeline.measured().end, |next| next.within.start));
            let is_abandoned = next.and_then(|next| next.view.as_ref()).is_some_and(|next| next.processes.is_empty());
            let at = if view.state == "PreparingRebalance" { self.next(from_us - SKEW_US) } else { self.latest(from_us + SKEW_US) };
            if let Some(at) = at.filter(|_| !is_abandoned) {
                self.extend(at, from_us);
                self.extend(at, until_us.max(from_us));
            }
        }
    }

    fn add_partitions(&mut self) {
        let Timeline { tenures, processes, .. } = self.timeline;
        for (tenure, before) in tenures.values().flat_map(|all| all.iter().zip([None].into_iter().chain(all.iter().map(Some)))) {
            let process = &processes[&tenure.process];
            // A static member that returns gets its partitions without a rebalance.
            let slack_us = if self.is_classic { 0 } else { 10 * SKEW_US };
            let at = self.latest(tenure.from_us + SKEW_US).filter(|at| process.started_us() <= self.marks_us[*at] + slack_us);
            // So does a follower that rejoins with an unchanged subscription: the coordinator repeats its assignment.
            let at = at.filter(|at| before.is_none_or(|before| before.process != tenure.process || before.from_us < self.marks_us[*at]));
            if let Some(at) = at.filter(|_| tenure.from_us < self.timeline.measured().end) {
                let loaded_us = process.loads.iter().find(|load| load.start == tenure.from_us).map_or(tenure.from_us, |load| load.end);
                self.extend(at, loaded_us).moved +=
                    u64::from(before.is_some_and(|before| processes[&before.process].member != process.member));
            }
            let Some(revoked_us) = tenure.revoked_us.filter(|at_us| process.down_since(*at_us).is_none()) else { continue };
            // A member that was expelled learns of it before the rebalance in which it returns.
            let is_expelled = process.listing(revoked_us).is_some_and(|listed| listed.end <= revoked_us);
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
        let earliest =
            |seen_us: i64| timeline.sightings.iter().find(|seen| seen.within.end == seen_us).map_or(seen_us, |seen| seen.within.start);
        let (mut changes, mut replaced) = (Vec::new(), Vec::new());
        for (process, listed) in timeline.processes.values().flat_map(|process| process.listed.iter().map(move |listed| (process, listed)))
        {
            let of_member = |at_us| Origin { at_us, member: Some(process.member) };
            if !replaced.contains(&(process.member, listed.start)) {
                let origin =
                    if process.listed.first() == Some(listed) { of_member(process.started_us()) } else { Origin::at(listed.start) };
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
            // When the last member goes, no generation is formed until one joins, which may be the same process.
            if !self.is_classic
                || process.listed.last() != Some(listed)
                || timeline.view(listed.end).is_some_and(|view| !view.processes.is_empty())
            {
                changes.push((earliest(listed.end), trigger, process.down_since(listed.end).map_or(Origin::at(listed.end), of_member)));
            }
        }
        changes.sort_by_key(|(at_us, ..)| *at_us);
        for (at_us, trigger, origin) in changes {
            // Epochs that one poll found together share their time.
            let first = self.next(at_us).unwrap_or(self.marks_us.len());
            let mut together = (first..self.marks_us.len()).take_while(|at| self.marks_us[*at] == self.marks_us[first]);
            self.set_trigger(together.find(|at| self.rebalances[*at].0.trigger == Trigger::Unknown), trigger, origin);
        }
        for (partition, (added_us, _)) in &timeline.added {
            let at = timeline.tenures.get(partition).and_then(|tenures| self.latest(tenures.first()?.from_us + SKEW_US));
            self.set_trigger(at, Trigger::PartitionsAdded, Origin::at(*added_us));
        }
        for at in 1..self.marks_us.len() {
            let (before, origin) = self.rebalances[at - 1].clone();
            let between = self.marks_us[at - 1]..self.marks_us[at];
            if self.is_classic
                && self.rebalances[at].0.revoked > 0
                && self.rebalances[at].0.during.start <= before.during.end + 10 * SKEW_US
            {
                self.set_trigger(Some(at), Trigger::FollowUp, origin);
            } else if let Some(lost) = timeline.sightings.iter().rfind(|seen| seen.view.is_none() && between.contains(&seen.within.end)) {
                self.set_trigger(Some(at), Trigger::CoordinatorChanged, Origin::at(lost.within.end));
            }
        }
    }

    /// Keeps the first trigger.
    fn set_trigger(&mut self, at: Option<usize>, trigger: Trigger, origin: Origin) {
        if let Some(found) = at.map(|at| &mut self.rebalances[at]).filter(|(rebalance, _)| rebalance.trigger == Trigger::Unknown) {
            (found.0.trigger, found.1) = (trigger, origin);
        }
    }
}
