//! Divides a partition's pause by cause, from the state of its owner, its coordinator and its
//! leader at each moment.

use std::cell::OnceCell;
use std::ops::Range;

use super::CauseOrigin;
use super::model::{Rebalance, Trigger};
use super::timeline::{Departure, Ownership, Process, Timeline};
use chaos_causes::Cause;
use chaos_causes::is_first_fetch;
use chaos_recording::groups::{CoordinatorView, Pause};

/// Polls cannot place a boundary more exactly, so shorter parts without other evidence join their
/// neighbour.
const RESOLUTION_US: i64 = 400_000;

pub(super) struct PauseExplainer<'a> {
    timeline: &'a Timeline,
    rebalances: &'a [(Rebalance, CauseOrigin)],
    is_static: bool,
    /// An application can leave its group, or never have one, while its process runs.
    is_app: bool,
    /// Every time at which a process or the coordinator changed, sorted.
    changes_us: Vec<i64>,
    /// Whether a member ran, for the time before each of those changes and after the last.
    has_member: Vec<OnceCell<bool>>,
}

type PauseReason = (Cause, CauseOrigin);

impl<'a> PauseExplainer<'a> {
    pub(super) fn new(
        timeline: &'a Timeline,
        rebalances: &'a [(Rebalance, CauseOrigin)],
        is_static: bool,
        is_app: bool,
    ) -> Self {
        let mut changes_us: Vec<i64> = timeline
            .view_changes
            .iter()
            .map(|seen| seen.within.end)
            .collect();
        changes_us.extend(rebalances.iter().flat_map(|(rebalance, _)| {
            [rebalance.during.start, rebalance.during.end + RESOLUTION_US]
        }));
        changes_us.extend(
            timeline
                .generations
                .values()
                .map(|formed_us| formed_us + RESOLUTION_US),
        );
        for process in timeline.processes.values() {
            changes_us.extend(process.states.iter().map(|(at_us, _)| at_us));
            let periods = process
                .loads
                .iter()
                .chain(&process.slow_commits)
                .chain(&process.expiries);
            changes_us.extend(periods.flat_map(|during| [during.start, during.end]));
        }
        changes_us.sort_unstable();
        Self {
            timeline,
            rebalances,
            is_static,
            is_app,
            has_member: vec![OnceCell::new(); changes_us.len() + 1],
            changes_us,
        }
    }

    /// Consecutive parts that cover the pause. `began` is the origin of those whose evidence has no
    /// time of its own.
    pub(super) fn explain(
        &self,
        pause: &Pause,
        during: &Range<i64>,
        began: CauseOrigin,
    ) -> Vec<(Range<i64>, PauseReason)> {
        let ownerships = self
            .timeline
            .ownerships
            .get(&pause.partition)
            .map_or(&[][..], Vec::as_slice);
        let before = |at_us| ownerships.partition_point(|ownership| ownership.from_us <= at_us);
        let ownerships = ownerships
            .get(before(during.start).saturating_sub(1)..before(during.end))
            .unwrap_or(ownerships);
        let later = &self.changes_us[self
            .changes_us
            .partition_point(|at_us| *at_us <= during.start)..];
        let mut cuts: Vec<i64> = later
            .iter()
            .copied()
            .take_while(|at_us| *at_us < during.end)
            .collect();
        cuts.extend(
            ownerships.iter().flat_map(|ownership| {
                std::iter::once(ownership.from_us).chain(ownership.revoked_us)
            }),
        );
        cuts.extend(
            [0, pause.unavailable_us, pause.blocked_us, pause.for_us]
                .map(|after_us| during.start + after_us),
        );
        cuts.retain(|at_us| (during.start..=during.end).contains(at_us));
        cuts.sort_unstable();
        cuts.dedup();
        let ownership_at = |at_us| {
            ownerships
                .iter()
                .rfind(|ownership| ownership.from_us <= at_us)
        };
        let part = |cut: &[i64]| {
            (
                cut[0]..cut[1],
                self.reason(pause, during, began, ownership_at(cut[0]), cut[0]),
            )
        };
        let mut parts = joined(cuts.windows(2).map(part).collect());
        for at in (0..parts.len()).rev() {
            let (during, (cause, _)) = &parts[at];
            if during.end - during.start < RESOLUTION_US
                && matches!(
                    cause,
                    Cause::Unknown
                        | Cause::ApplicationStalled
                        | Cause::FetchStalled
                        | Cause::NoReadableRecords
                )
            {
                parts[at].1 = parts.get(at + 1).unwrap_or(&parts[at.saturating_sub(1)]).1;
            }
        }
        joined(parts)
    }

    /// Every partition asks this about the same times, and every restart adds a process to look at.
    fn has_running_member(&self, at_us: i64) -> bool {
        let period = self
            .changes_us
            .partition_point(|change_us| *change_us <= at_us);
        *self.has_member[period].get_or_init(|| self.timeline.has_running_member(at_us))
    }

    /// Whether an owner that has just got the partition is about to read it.
    fn is_starting(&self, ownership: &Ownership, pause_end_us: i64) -> bool {
        let load = self.timeline.processes[&ownership.process]
            .loads
            .iter()
            .find(|load| load.start == ownership.from_us);
        let until_us = ownership
            .revoked_us
            .map_or(pause_end_us, |revoked_us| revoked_us.min(pause_end_us));
        is_first_fetch(load.map_or(ownership.from_us, |load| load.end), until_us)
    }

    /// Whether the owner read the partition again, with or without a new assignment. The expiry of
    /// its session was then a consequence of the pause, and did not end it.
    fn returns_to_owner(&self, pause: &Pause, ownership: &Ownership) -> bool {
        let next = self.timeline.ownerships[&pause.partition]
            .iter()
            .find(|next| next.from_us > ownership.from_us);
        next.map_or(pause.resumed, |next| next.process == ownership.process)
    }

    fn reason(
        &self,
        pause: &Pause,
        during: &Range<i64>,
        began: CauseOrigin,
        ownership: Option<&Ownership>,
        at_us: i64,
    ) -> PauseReason {
        if let Some(expiry) = self
            .timeline
            .processes
            .values()
            .flat_map(|process| &process.expiries)
            .find(|expiry| expiry.contains(&at_us))
        {
            return (Cause::MemberSessionTimeout, CauseOrigin::at(expiry.start));
        }
        let Some(ownership) = ownership else {
            return self.without_owner(pause, began, at_us);
        };
        let owner = &self.timeline.processes[&ownership.process];
        if let Some(since_us) = owner.down_since(at_us) {
            let absent = self
                .absent(owner, at_us)
                .filter(|_| self.has_running_member(at_us));
            return absent.unwrap_or_else(|| {
                self.unowned(
                    at_us,
                    CauseOrigin {
                        at_us: since_us,
                        member: Some(owner.member),
                    },
                )
            });
        }
        let has_peers = self.timeline.view(at_us).is_some_and(|view| {
            view.processes
                .iter()
                .any(|other| *other != ownership.process)
        });
        if owner.is_exiting(ownership.from_us..=at_us) && !has_peers {
            return (Cause::MemberDown, began);
        }
        let is_in = |periods: &[Range<i64>]| periods.iter().any(|period| period.contains(&at_us));
        let expelled = owner
            .listing(at_us)
            .filter(|listed| listed.end <= during.end && listed.end > ownership.from_us);
        let expelled = expelled.filter(|listed| {
            owner.down_since(listed.end).is_none() && (pause.resumed || !self.is_app)
        });
        let is_starting = self.is_starting(ownership, during.end);
        let cause =
            match expelled.map(|listed| self.timeline.departure(owner, listed, self.is_static)) {
                Some(Departure::PollTimeout) => Cause::MaxPollInterval,
                _ if ownership
                    .revoked_us
                    .is_some_and(|revoked_us| revoked_us <= at_us) =>
                {
                    return self.unowned(at_us, began);
                }
                _ if is_in(&owner.loads) => {
                    return (
                        Cause::StateLoad,
                        self.rebalance_origin(at_us)
                            .unwrap_or(CauseOrigin::at(at_us)),
                    );
                }
                _ if is_in(&owner.slow_commits) => Cause::CoordinatorUnavailable,
                _ if at_us < during.start + pause.unavailable_us => Cause::NoReadableRecords,
                _ if at_us < during.start + pause.blocked_us => Cause::OpenTransaction,
                Some(Departure::SessionTimeout) if !self.returns_to_owner(pause, ownership) => {
                    Cause::MemberSessionTimeout
                }
                _ if 2 * pause.busy_us >= during.end - during.start.max(ownership.from_us) => {
                    Cause::SlowProcessing
                }
                // An application that assigns partitions to itself is still starting.
                _ if is_starting && self.is_app && self.timeline.generations.is_empty() => {
                    Cause::MemberDown
                }
                _ if is_starting && self.is_rebalancing(ownership.from_us) => {
                    return (
                        Cause::Rebalance,
                        self.rebalance_origin(ownership.from_us).unwrap_or(began),
                    );
                }
                // A static member returns without a rebalance.
                _ if is_starting && owner.started_us() > during.start => Cause::MemberDown,
                _ if (ownership.from_us > during.start || self.is_app)
                    && self.lacks_coordinator(at_us) =>
                {
                    Cause::CoordinatorUnavailable
                }
                _ if pause.was_polling => Cause::FetchStalled,
                _ if self.is_app => Cause::ApplicationStalled,
                _ => Cause::Unknown,
            };
        (cause, began)
    }

    /// The reason at a time when no member is known to have had the partition.
    fn without_owner(&self, pause: &Pause, began: CauseOrigin, at_us: i64) -> PauseReason {
        // The wire does not show every assignment, so a member that is down may have had the
        // partition.
        let absent = self
            .timeline
            .processes
            .values()
            .find_map(|process| self.absent(process, at_us));
        if let Some(reason) = absent
            && self.is_app
            && self.has_running_member(at_us)
        {
            return reason;
        }
        let added = self
            .timeline
            .added
            .get(&pause.partition)
            .map(|(added_us, _)| CauseOrigin::at(*added_us));
        let is_ignored = self.has_running_member(at_us)
            && !self
                .rebalances
                .iter()
                .any(|(rebalance, _)| rebalance.during.contains(&at_us));
        added.filter(|_| is_ignored).map_or_else(
            || self.unowned(at_us, began),
            |added| (Cause::StaleClientMetadata, added),
        )
    }

    /// Why the coordinator still lists a process that is down.
    fn absent(&self, process: &Process, at_us: i64) -> Option<PauseReason> {
        let origin = CauseOrigin {
            at_us: process.down_since(at_us)?,
            member: Some(process.member),
        };
        let listed = process
            .listing(at_us)
            .filter(|listed| listed.contains(&at_us))?;
        let has_resumed = process.down_since(listed.end) != Some(origin.at_us);
        match self.timeline.departure(process, listed, self.is_static) {
            _ if has_resumed => Some((Cause::MemberDown, origin)),
            Departure::Replaced => Some((Cause::MemberDown, origin)),
            Departure::Left => None,
            Departure::PollTimeout | Departure::SessionTimeout => {
                Some((Cause::MemberSessionTimeout, origin))
            }
        }
    }

    fn unowned(&self, at_us: i64, origin: CauseOrigin) -> PauseReason {
        let rebalance = self
            .rebalances
            .iter()
            .find(|(rebalance, _)| at_us < rebalance.during.end);
        let has_timed_out =
            rebalance.is_some_and(|(rebalance, _)| rebalance.trigger == Trigger::PollTimeout);
        match self.timeline.view(at_us) {
            _ if !self.has_running_member(at_us) => (Cause::MemberDown, origin),
            None if !self.lacks_coordinator(at_us) => (Cause::MemberDown, origin),
            None => (Cause::CoordinatorUnavailable, CauseOrigin::at(at_us)),
            Some(view)
                if self.is_app
                    && (rebalance.is_none() || view.processes.is_empty())
                    && !has_timed_out
                    && !view.is_rebalancing() =>
            {
                (Cause::ApplicationStalled, origin)
            }
            // A classic rebalance waits for every listed member, even a dead one.
            Some(view) => match (
                self.timeline
                    .processes
                    .values()
                    .find_map(|process| self.absent(process, at_us)),
                rebalance,
            ) {
                (Some(reason), _) if view.is_rebalancing() && view.epoch.is_none() => reason,
                (_, Some((_, origin))) if has_timed_out => (Cause::MaxPollInterval, *origin),
                _ if self.is_rebalancing(at_us) => (
                    Cause::Rebalance,
                    self.rebalance_origin(at_us)
                        .filter(|_| origin.member.is_none())
                        .unwrap_or(origin),
                ),
                _ if origin.member.is_some() => (Cause::MemberDown, origin),
                _ => (Cause::Unknown, origin),
            },
        }
    }

    /// Whether the coordinator or a member has reported a rebalance at this time. The group's first
    /// generation is one too.
    fn is_rebalancing(&self, at_us: i64) -> bool {
        let is_near = |from_us: i64, until_us: i64| {
            (from_us - RESOLUTION_US..until_us + RESOLUTION_US).contains(&at_us)
        };
        self.timeline
            .view(at_us)
            .is_some_and(CoordinatorView::is_rebalancing)
            || self
                .rebalances
                .iter()
                .any(|(rebalance, _)| is_near(rebalance.during.start, rebalance.during.end))
            || self
                .timeline
                .generations
                .values()
                .any(|formed_us| is_near(*formed_us, *formed_us))
    }

    fn lacks_coordinator(&self, at_us: i64) -> bool {
        self.timeline.view(at_us).is_none()
            && !(self.is_app && self.timeline.view_changes.is_empty())
    }

    fn rebalance_origin(&self, at_us: i64) -> Option<CauseOrigin> {
        self.rebalances
            .iter()
            .rfind(|(rebalance, _)| {
                (rebalance.during.start..=rebalance.during.end).contains(&at_us)
            })
            .map(|(_, origin)| *origin)
    }
}

fn joined(mut parts: Vec<(Range<i64>, PauseReason)>) -> Vec<(Range<i64>, PauseReason)> {
    parts.dedup_by(|(next, (next_cause, _)), (part, (cause, _))| {
        (next_cause == cause).then(|| part.end = next.end).is_some()
    });
    parts
}
