//! The state machine of a run's phases. It has no clock: the caller passes in the time.

use std::time::Duration;

use chaos_app_tracker::Ending;
use chaos_common::clock::Moment;
use chaos_recording::event::Phase;

/// Longest wait for outstanding records after the last one was due.
pub(super) const DRAIN_MAX: Duration = Duration::from_secs(10);

/// Timeout for the whole drain phase, including closing the clients.
const DRAIN_AND_CLOSE_MAX: Duration = Duration::from_secs(15);

/// Minimum time from the end of the steps to the end of the load, so that every group learns the
/// end in advance.
const END_LEAD: Duration = Duration::from_millis(100);

/// How often a run in its grace period checks whether it can end.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PhaseInput {
    Tick,
    StepsOver,
    /// All planned records are sent, or all backlogs are drained.
    Completed,
    /// Every record's outcome is known.
    Settled,
    /// End the run now, because of an interrupt or a failure.
    Stop,
}

#[derive(Clone, Debug)]
pub(super) struct PhaseMachine {
    /// The origin of all times: the start of `steady`.
    pub(super) steady_at: Moment,
    /// The origin of the steps' `at` times.
    pub(super) steps_at: Moment,
    recovery: Duration,
    /// Extra drain time that the workloads need.
    pub(super) longer_drain: Duration,
    /// The longest wait for outstanding records.
    pub(super) drain: Duration,
    has_steps: bool,
    phase: Phase,
    until: Option<Moment>,
    /// If set, recovery ends only after `release`. The decision is due shortly before the
    /// planned end, but not before this moment.
    held_until: Option<Moment>,
}

impl PhaseMachine {
    /// A run whose load begins at `load_start`. A zero-length warm-up is skipped.
    pub(super) fn start(plan: chaos_model::Phases, has_steps: bool, load_start: Moment) -> Self {
        let steady_at = load_start + plan.warmup;
        let steps_at = steady_at + plan.steady;
        let (phase, until) = if plan.warmup.is_zero() {
            (Phase::Steady, steps_at)
        } else {
            (Phase::Warmup, steady_at)
        };
        Self {
            steady_at,
            steps_at,
            recovery: plan.recovery,
            longer_drain: Duration::ZERO,
            drain: DRAIN_MAX,
            has_steps,
            phase,
            until: Some(until),
            held_until: None,
        }
    }

    /// Makes the end of the load wait for [`Self::release`].
    pub(super) fn hold(&mut self) {
        self.held_until = Some(Moment(0));
    }

    /// When the phase ends by itself, or else when the end of the load must be decided.
    pub(super) fn next_at(&self) -> Option<Moment> {
        self.decision_at().or(self.until)
    }

    fn decision_at(&self) -> Option<Moment> {
        let (until, held_until) = self
            .until
            .zip(self.held_until)
            .filter(|_| self.phase == Phase::Recovery)?;
        Some(held_until.max(until - 2 * END_LEAD))
    }

    /// `Some` if it is time to [`Self::extend`] or [`Self::release`].
    pub(super) fn undecided(&self, now: Moment) -> Option<Ending> {
        let planned = self
            .until
            .filter(|_| self.decision_at().is_some_and(|at| now >= at))?;
        Some(Ending {
            steps_ended: planned - self.recovery,
            planned,
        })
    }

    pub(super) fn extend(&mut self, now: Moment) {
        self.held_until = Some(now + RECHECK_INTERVAL);
    }

    pub(super) fn release(&mut self, now: Moment) {
        self.held_until = None;
        self.until = self.until.max(Some(now + END_LEAD));
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase
    }

    /// When the phase times out; `None` if it has no deadline.
    pub(super) fn until(&self) -> Option<Moment> {
        self.until
    }

    /// When the load ends, once that is known. Without steps it is known from the start.
    pub(super) fn load_end(&self) -> Option<Moment> {
        match self.phase {
            _ if self.held_until.is_some() => None,
            Phase::Recovery => self.until,
            _ if self.has_steps => None,
            _ => Some(self.steps_at + self.recovery),
        }
    }

    /// Applies an input and returns the phase that it starts, if any. A call advances at most one
    /// phase, so repeat it with [`PhaseInput::Tick`] until it returns `None`.
    pub(super) fn on(&mut self, input: PhaseInput, now: Moment) -> Option<Phase> {
        let due = self.until.is_some_and(|until| now >= until);
        let drain_end = now + DRAIN_AND_CLOSE_MAX + self.longer_drain;
        let (phase, until) = match (self.phase, input) {
            (Phase::End, _) => return None,
            (_, PhaseInput::Stop) | (Phase::Drain, PhaseInput::Settled) => (Phase::End, None),
            (Phase::Warmup | Phase::Steady | Phase::Recovery, PhaseInput::Completed) => {
                (Phase::Drain, Some(drain_end))
            }
            (Phase::Warmup, _) if due => (Phase::Steady, Some(self.steps_at)),
            (Phase::Steady, _) if due && self.has_steps => (Phase::Steps, None),
            // Measured from the planned time, so that a busy machine does not lengthen the run.
            (Phase::Steady, _) if due => (Phase::Recovery, Some(self.steps_at + self.recovery)),
            (Phase::Steps, PhaseInput::StepsOver) => {
                (Phase::Recovery, Some(now + self.recovery.max(END_LEAD)))
            }
            (Phase::Recovery, _) if due && self.held_until.is_none() => {
                (Phase::Drain, Some(drain_end))
            }
            (Phase::Drain, _) if due => (Phase::End, None),
            _ => return None,
        };
        self.phase = phase;
        self.until = until;
        Some(phase)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::clock::Clock;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    fn phases(warmup: u64, steady: u64, recovery: u64, has_steps: bool) -> (Clock, PhaseMachine) {
        let clock = Clock::manual();
        let plan = chaos_model::Phases {
            warmup: seconds(warmup),
            steady: seconds(steady),
            recovery: seconds(recovery),
        };
        let phases = PhaseMachine::start(plan, has_steps, clock.now());
        (clock, phases)
    }

    /// Ticks once a second for `count` seconds. Returns the phases that began, each with its
    /// second.
    fn tick(clock: &Clock, phases: &mut PhaseMachine, count: u64) -> Vec<(u64, Phase)> {
        let mut begun = Vec::new();
        for second in 1..=count {
            clock.advance(seconds(1));
            while let Some(phase) = phases.on(PhaseInput::Tick, clock.now()) {
                begun.push((second, phase));
            }
        }
        begun
    }

    #[test]
    fn a_run_with_steps_waits_for_their_end() {
        let (clock, mut phases) = phases(5, 10, 30, true);
        assert_eq!(phases.phase(), Phase::Warmup);
        assert_eq!(
            tick(&clock, &mut phases, 100),
            [(5, Phase::Steady), (15, Phase::Steps)]
        );
        assert_eq!(phases.until(), None);
        assert_eq!(
            phases.on(PhaseInput::StepsOver, clock.now()),
            Some(Phase::Recovery)
        );
        assert_eq!(tick(&clock, &mut phases, 29), []);
        assert_eq!(tick(&clock, &mut phases, 1), [(1, Phase::Drain)]);
        assert_eq!(
            phases.on(PhaseInput::Settled, clock.now()),
            Some(Phase::End)
        );
        assert_eq!(
            phases.on(PhaseInput::Stop, clock.now()),
            None,
            "a run ends once"
        );
    }

    #[test]
    fn a_run_without_steps_goes_straight_to_recovery() {
        let (clock, mut phases) = phases(2, 10, 6, false);
        assert_eq!(
            tick(&clock, &mut phases, 20),
            [
                (2, Phase::Steady),
                (12, Phase::Recovery),
                (18, Phase::Drain)
            ]
        );
    }

    #[test]
    fn the_end_of_the_load_is_known_before_it_comes() {
        let (clock, mut without) = phases(0, 8, 0, false);
        let end = clock.now() + seconds(8);
        assert_eq!(without.load_end(), Some(end));
        tick(&clock, &mut without, 8);
        assert_eq!(
            (without.phase(), without.load_end()),
            (Phase::Drain, Some(end))
        );
        let (clock, mut with) = phases(0, 8, 0, true);
        tick(&clock, &mut with, 9);
        assert_eq!(with.load_end(), None);
        with.on(PhaseInput::StepsOver, clock.now());
        assert_eq!(with.load_end(), Some(clock.now() + END_LEAD));
    }

    #[test]
    fn a_held_run_ends_only_when_it_is_released() {
        let (clock, mut phases) = phases(0, 1, 5, false);
        let planned = clock.now() + seconds(6);
        phases.hold();
        assert_eq!(tick(&clock, &mut phases, 5), [(1, Phase::Recovery)]);
        assert!(phases.undecided(clock.now()).is_none() && phases.load_end().is_none());
        assert_eq!(phases.next_at(), Some(planned - 2 * END_LEAD));
        assert_eq!(tick(&clock, &mut phases, 9), []);
        assert_eq!(
            phases
                .undecided(clock.now())
                .map(|ending| (ending.steps_ended, ending.planned)),
            Some((planned - seconds(5), planned))
        );
        phases.extend(clock.now());
        assert_eq!(phases.next_at(), Some(clock.now() + RECHECK_INTERVAL));
        phases.release(clock.now());
        assert_eq!(phases.load_end(), Some(clock.now() + END_LEAD));
        assert_eq!(tick(&clock, &mut phases, 1), [(1, Phase::Drain)]);
    }

    #[test]
    fn the_drain_is_bounded() {
        let (clock, mut phases) = phases(0, 1, 0, false);
        assert_eq!(
            tick(&clock, &mut phases, 30),
            [(1, Phase::Recovery), (1, Phase::Drain), (16, Phase::End)]
        );
    }

    #[test]
    fn without_a_warm_up_the_load_begins_with_steady() {
        let (clock, phases) = phases(0, 4, 4, false);
        assert_eq!(phases.phase(), Phase::Steady);
        assert_eq!(phases.steady_at, clock.now());
        assert_eq!(phases.steps_at, clock.now() + seconds(4));
    }

    #[test]
    fn a_stop_ends_any_phase() {
        let ends = [(0, Phase::Warmup), (5, Phase::Steady), (15, Phase::Steps)];
        for (second, phase) in ends {
            let (clock, mut phases) = phases(5, 10, 30, true);
            tick(&clock, &mut phases, second);
            assert_eq!(phases.phase(), phase);
            assert_eq!(
                phases.on(PhaseInput::Stop, clock.now()),
                Some(Phase::End),
                "{phase:?}"
            );
        }
    }

    #[test]
    fn inputs_of_another_phase_change_nothing() {
        let (clock, mut phases) = phases(5, 10, 30, true);
        assert_eq!(phases.on(PhaseInput::StepsOver, clock.now()), None);
        assert_eq!(phases.on(PhaseInput::Settled, clock.now()), None);
        assert_eq!(phases.phase(), Phase::Warmup);
    }
}
