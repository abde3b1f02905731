//! Assigns each second to a part of the run, the smallest interval for which metrics are
//! aggregated.
//!
//! A step's part starts with the second in which the step was requested and ends where the next
//! part starts, so it includes less than a second from before the request. Steps with child steps
//! and `wait` steps have no part.

use std::ops::Range;

use crate::window::Window;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::StepNumber;
use chaos_recording::event::{Event, Phase, TimedEvent};
use chaos_recording::step::StepLedger;
use chaos_recording::steps::Effect;

/// Later steps share one part, because each part holds histograms.
pub(crate) const STEPS_MAX: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RunPart {
    Warmup,
    Baseline,
    /// After the baseline and before the first step.
    After,
    Step(StepNumber),
    /// All steps beyond `STEPS_MAX`.
    MoreSteps,
}

impl RunPart {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Warmup => "warm-up",
            Self::Baseline => "baseline",
            Self::After => "after",
            Self::Step(_) => "step",
            Self::MoreSteps => "more steps",
        }
    }

    pub(crate) fn is_after(self) -> bool {
        !matches!(self, Self::Warmup | Self::Baseline)
    }

    pub(crate) fn step(self) -> Option<StepNumber> {
        match self {
            Self::Step(step) => Some(step),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RunParts {
    load_began_us: Option<i64>,
    steady_us: i64,
    /// The start of the drain, or the moment at which the run was stopped.
    load_ended_us: Option<i64>,
    /// Disruptive leaf steps with their request times, in firing order.
    steps: Vec<(i64, StepNumber)>,
}

impl RunParts {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, steps: &StepLedger) {
        match &timed.event {
            Event::RunStarted(run) => {
                self.load_began_us = Some(-run.phases_us[0]);
                self.steady_us = run.phases_us[1];
            }
            Event::PhaseStarted {
                phase: Phase::Drain | Phase::End,
            } => {
                self.load_ended_us.get_or_insert(timed.time_us);
            }
            Event::StepRequested { step, parent, .. } => {
                self.steps.retain(|(_, known)| Some(*known) != *parent);
                if steps
                    .get(*step)
                    .is_none_or(|step| step.effect != Effect::Wait)
                {
                    self.steps.push((timed.time_us, *step));
                }
            }
            _ => {}
        }
    }

    pub(crate) fn of(&self, second: i64) -> RunPart {
        let end_us = (second + 1).saturating_mul(SECOND_US);
        match self
            .steps
            .iter()
            .rposition(|(requested_us, _)| *requested_us < end_us)
        {
            Some(at) if at < STEPS_MAX => RunPart::Step(self.steps[at].1),
            Some(_) => RunPart::MoreSteps,
            None => match Window::of(second, self.steady_us) {
                Window::Warmup => RunPart::Warmup,
                Window::Baseline => RunPart::Baseline,
                Window::After => RunPart::After,
            },
        }
    }

    /// What a report of `second` at `reported_us` covers. The first and the last second of a run
    /// can be partial.
    pub(crate) fn covered_us(&self, second: i64, reported_us: i64) -> Range<i64> {
        let end_us = (second + 1) * SECOND_US;
        let from_us = self
            .load_began_us
            .unwrap_or(i64::MIN)
            .clamp(end_us - SECOND_US, end_us);
        from_us..reported_us.clamp(from_us, end_us)
    }

    /// Whether the load lasted to the end of this second. The count of the second in which it ends
    /// includes records of the drain.
    pub(crate) fn is_under_load(&self, second: i64) -> bool {
        self.load_ended_us
            .is_none_or(|ended_us| (second + 1) * SECOND_US <= ended_us)
    }

    pub(crate) fn steady_us(&self) -> i64 {
        self.steady_us
    }

    /// The steps that share [`RunPart::MoreSteps`].
    pub(crate) fn more_steps(&self) -> impl Iterator<Item = StepNumber> {
        self.steps.iter().skip(STEPS_MAX).map(|(_, step)| *step)
    }

    /// Number of steps without a part of their own.
    pub(crate) fn merged_steps(&self) -> u64 {
        self.steps.len().saturating_sub(STEPS_MAX) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_recording::sample::Sample;

    fn parts(stream: &Sample) -> RunParts {
        let mut parts = RunParts::default();
        stream.replay(|event, steps| parts.fold(event, steps));
        parts
    }

    #[test]
    fn a_second_belongs_to_the_last_step_that_was_requested_in_it_or_before() {
        let stream = Sample::new(&[])
            .child(1, None, None, "rolling", "all", 12_000)
            .child(2, Some(1), Some(1), "kill", "1", 12_001)
            .child(3, Some(1), Some(1), "start", "1", 16_999)
            .child(4, Some(1), Some(1), "wait", "isr-full", 18_000)
            .child(5, None, None, "stop", "3", 30_000);
        let parts = parts(&stream);
        let part_at = |second| {
            (
                parts.of(second).name(),
                parts.of(second).step().map_or(0, |step| step.0),
            )
        };
        let table = [
            (-1, ("warm-up", 0)),
            (0, ("baseline", 0)),
            (9, ("baseline", 0)),
            (10, ("after", 0)),
            (11, ("after", 0)),
            (12, ("step", 2)),
            (15, ("step", 2)),
            (16, ("step", 3)),
            (29, ("step", 3)),
            (30, ("step", 5)),
            (99, ("step", 5)),
        ];
        for (second, expected) in table {
            assert_eq!(part_at(second), expected, "{second}");
        }
        assert_eq!(parts.merged_steps(), 0);
    }

    #[test]
    fn steps_beyond_the_limit_share_a_part() {
        let stream = (0..60).fold(Sample::new(&[]), |stream, step| {
            let at_ms = 10_000 + i64::from(step) * 1_000;
            stream.child(step, None, None, "kill", "1", at_ms)
        });
        let parts = parts(&stream);
        assert_eq!(
            [parts.of(59), parts.of(60), parts.of(69)],
            [
                RunPart::Step(StepNumber(49)),
                RunPart::MoreSteps,
                RunPart::MoreSteps
            ]
        );
        assert_eq!(parts.merged_steps(), 10);
    }
}
