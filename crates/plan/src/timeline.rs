//! Estimates when a plan's phases and steps will happen, from durations measured on nodes in
//! containers. Pure.

use std::time::Duration;

use super::Scenario;
use chaos_model::Phases;
use chaos_steps::fault::operation::TimedStep;
use chaos_steps::sequence::{StepTimes, lay_out};

pub(crate) use chaos_model::Estimate;

#[derive(Debug)]
pub struct Times<'p> {
    pub steady_at: Duration,
    /// The end of the baseline.
    pub(crate) steps_at: Duration,
    pub steps: Vec<(Estimate, &'p TimedStep)>,
    /// When the last step has been confirmed.
    pub recovery_at: Estimate,
    pub end_at: Estimate,
}

impl Scenario {
    pub fn timeline(&self) -> Times<'_> {
        let Phases {
            warmup,
            steady,
            recovery,
        } = self.phases;
        let steps_at = warmup.saturating_add(steady);
        let StepTimes { fired, length } = lay_out(
            &self.steps,
            Estimate::exactly(steps_at),
            self.cluster.layout.brokers().len(),
        );
        let steps = fired.into_iter().zip(&self.steps).collect();
        let recovery_at = length.observed.max(length.acknowledged);
        Times {
            steady_at: warmup,
            steps_at,
            steps,
            recovery_at,
            end_at: recovery_at + Estimate::exactly(recovery),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_common::ids::BrokerId;
    use chaos_model::{Condition, Down, StepDuration, Target};
    use chaos_steps::fault::operation::Operation;
    use chaos_steps::{pause, process, repeat, rolling, wait};

    fn length_of(operation: &Operation, brokers: usize) -> StepDuration {
        (operation.length)(brokers)
    }

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn step(at: u64, operation: Operation) -> TimedStep {
        TimedStep {
            at: seconds(at),
            operation,
            line: 1,
        }
    }

    #[test]
    fn a_step_that_still_runs_delays_the_next() {
        let wait = |time| wait::operation(&Condition::Elapsed(seconds(time)), seconds(time));
        let steps = [step(0, wait(10)), step(4, wait(1)), step(20, wait(1))];
        let StepTimes { fired, length } = lay_out(&steps, Estimate::exactly(seconds(15)), 3);
        let at: Vec<u64> = fired.iter().map(|at| at.expected.as_secs()).collect();
        assert_eq!(at, [15, 25, 35]);
        assert_eq!(length, StepDuration::both(Estimate::exactly(seconds(36))));
    }

    #[test]
    fn confirmation_does_not_delay_the_next_step() {
        let target = Target::Node(BrokerId(2));
        let steps = [
            step(0, process::start(&target)),
            step(1, pause::pause(&target)),
        ];
        let StepTimes { fired, length } = lay_out(&steps, Estimate::default(), 3);
        assert_eq!(fired[1], Estimate::exactly(seconds(1)));
        assert_eq!(
            (length.acknowledged.expected, length.observed.expected),
            (seconds(1), StepDuration::start().observed.expected)
        );
    }

    #[test]
    fn a_rolling_restart_takes_each_brokers_downtime_and_wait() {
        let how = Down::Kill;
        let roll = |then: Option<Condition>| {
            rolling::operation(&[], how, seconds(4), then.as_ref(), seconds(60))
        };
        let waiting = length_of(&roll(Some(Condition::IsrFull)), 3).acknowledged;
        assert_eq!(
            waiting,
            Estimate {
                least: seconds(12),
                expected: seconds(66),
                most: seconds(3 * 64)
            }
        );
        let hurried = length_of(&roll(None), 3);
        assert_eq!(
            (hurried.acknowledged.expected, hurried.observed.expected),
            (seconds(12), seconds(20))
        );
    }

    #[test]
    fn rounds_are_alike_and_never_overflow() {
        let target = Target::Node(BrokerId(2));
        let body = vec![
            step(0, process::take_down(&target, Down::Kill)),
            step(4, process::start(&target)),
        ];
        let round = repeat::operation(3, body);
        let length = length_of(&round, 3);
        assert_eq!(
            (length.acknowledged.expected, length.observed.expected),
            (seconds(12), seconds(8 + 12))
        );
        let deep = repeat::operation(u32::MAX, vec![step(u64::MAX, round)]);
        assert_eq!(length_of(&deep, 3).observed.most, Duration::MAX);
    }
}
