//! Decides during a run of a benchmark which seconds are measured, and when they are enough. Pure.

use std::cmp::Ordering;
use std::ops::Range;

use super::LoadTestFold;
use super::observed::second_of;
use super::results::GROWTH_MAX;
use crate::Analysis;
use chaos_common::clock::SECOND_US;
use chaos_common::ordering::Order;
use chaos_recording::event::{Event, Phase, StepOutcome, TimedEvent};

/// Kafka measures a quota over this time, and lets a client use all of it at once.
pub(crate) const QUOTA_SECONDS: i64 = 11;
const LONG_WINDOW_SECONDS: i64 = 3 * QUOTA_SECONDS;
/// A rate rises or falls if the halves of a window differ by this factor, and no second of one is
/// within the range of the other.
const TREND: f64 = 1.1;
/// Halves that differ by this factor show a change in any case.
const JUMP: f64 = 2.0;
/// A maximum rate has this long to become steady.
const SETTLING_SECONDS: i64 = 12;
/// A queue has this long to recover before its growth counts as a trend.
const RECOVERY_SECONDS: i64 = 16;
/// A fixed rate is judged at this interval.
const CHECK_SECONDS: i64 = 4;
/// For the clients to adapt to a step.
const ADAPTING_SECONDS: i64 = 3;

/// Each has the least number of seconds that are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measurement {
    /// The maximum rate, once it has stopped rising or falling.
    Maximum(i64),
    /// A fixed rate, until it is clear whether that is sustained.
    Hold(i64),
    /// The time after the first step has stopped a broker.
    WithoutBroker(i64),
}

impl Measurement {
    /// The seconds of load that it can need.
    pub fn longest(self) -> i64 {
        match self {
            Self::Maximum(seconds) => {
                ADAPTING_SECONDS + SETTLING_SECONDS + seconds + LONG_WINDOW_SECONDS
            }
            Self::Hold(seconds) => ADAPTING_SECONDS + seconds + seconds / 2 + 2 * RECOVERY_SECONDS,
            Self::WithoutBroker(seconds) => 2 * ADAPTING_SECONDS + seconds,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    Measure(Range<i64>),
    Done,
}

#[derive(Debug)]
pub struct WindowChoice {
    measurement: Measurement,
    /// The start of the first window.
    began: Option<i64>,
    is_done: bool,
}

impl WindowChoice {
    pub fn new(measurement: Measurement) -> Self {
        Self {
            measurement,
            began: None,
            is_done: false,
        }
    }

    /// Call it before the analysis gets the event. A window is complete when the first event of a
    /// later second arrives.
    pub fn before(&mut self, timed: &TimedEvent, analysis: &Analysis) -> Option<Decision> {
        if self.is_done {
            return None;
        }
        let fold = &analysis.load_test;
        let plan = analysis.settings.plan.as_ref()?;
        let window = fold.window.clone();
        let now = timed.time_us / SECOND_US;
        let Some(began) = self.began else {
            let from = match (&timed.event, self.measurement) {
                (
                    Event::StepFinished {
                        outcome: StepOutcome::Done,
                        ..
                    },
                    Measurement::WithoutBroker(_),
                ) => now + ADAPTING_SECONDS,
                (_, Measurement::WithoutBroker(_)) => return None,
                (
                    Event::PhaseStarted {
                        phase: Phase::Steady,
                    },
                    _,
                ) if plan.steps.is_empty() => 0,
                (
                    Event::PhaseStarted {
                        phase: Phase::Recovery,
                    },
                    _,
                ) => now + ADAPTING_SECONDS,
                _ => return None,
            };
            self.began = Some(from);
            return Some(Decision::Measure(match self.measurement {
                Measurement::Hold(seconds) => from..from + seconds.min(CHECK_SECONDS),
                Measurement::Maximum(seconds) | Measurement::WithoutBroker(seconds) => {
                    from..from + seconds
                }
            }));
        };
        if matches!(&timed.event, Event::StepRequested { action, .. } if action == "start")
            && now < window.end
        {
            return Some(Decision::Measure(window.start..now));
        }
        second_of(&timed.event)
            .filter(|second| *second >= window.end && analysis.parts.is_under_load(*second))?;
        let has_errors = || {
            analysis
                .signals
                .most_frequent_error(&(window.start * SECOND_US..window.end * SECOND_US))
                .is_some()
        };
        let next = match self.measurement {
            // More time would not help, and the next trials need it.
            Measurement::Maximum(_)
                if !fold.was_throttled
                    && fold.measured().all(|second| second.ok == 0)
                    && has_errors() =>
            {
                None
            }
            Measurement::Maximum(seconds) => next_at_maximum(fold, seconds, began),
            Measurement::Hold(seconds) => next_at_fixed_rate(fold, seconds, began),
            Measurement::WithoutBroker(_) => None,
        };
        // A load with a limited number of records must last for the next window.
        let due: u64 = fold
            .seconds
            .values()
            .flat_map(|second| &second.queues)
            .map(|(due, _)| due)
            .sum();
        let left = plan
            .producers
            .iter()
            .find_map(|group| group.profile.records)
            .map_or(f64::INFINITY, |all| all.saturating_sub(due) as f64);
        let next =
            next.filter(|next| (next.end + 1 - window.end) as f64 * fold.due_per_second() <= left);
        self.is_done = next.is_none();
        Some(next.map_or(Decision::Done, Decision::Measure))
    }
}

fn next_at_maximum(fold: &LoadTestFold, seconds: i64, began: i64) -> Option<Range<i64>> {
    let Range { start, end } = fold.window;
    let measured = Vec::from_iter(fold.measured());
    // Responses that take seconds make a short window as inexact as a quota does.
    let is_intermittent = 3 * measured
        .iter()
        .filter(|second| fold.rate_in(&[second]) == 0.0)
        .count()
        >= measured.len();
    if fold.was_throttled || (is_intermittent && fold.unacknowledged() == 0) {
        return (end - start < LONG_WINDOW_SECONDS).then_some(end..end + LONG_WINDOW_SECONDS);
    }
    let (earlier, later) = measured.split_at(measured.len() / 2);
    let mut halves = [earlier, later];
    halves.order_by(|first, other| fold.rate_in(first).total_cmp(&fold.rate_in(other)));
    let [lower, higher] = halves;
    let are_apart = lower.iter().all(|low| {
        higher
            .iter()
            .all(|high| fold.rate_in(&[low]) < fold.rate_in(&[high]))
    });
    let is_steady =
        fold.rate_in(higher) < fold.rate_in(lower) * if are_apart { TREND } else { JUMP };
    (!is_steady && fold.unacknowledged() == 0 && end - began <= SETTLING_SECONDS)
        .then_some(end..end + seconds)
}

fn next_at_fixed_rate(fold: &LoadTestFold, seconds: i64, began: i64) -> Option<Range<i64>> {
    let Range { start, end } = fold.window;
    let length = end - start;
    let queue = fold.long_queue_change();
    if fold.unacknowledged() > 0 {
        return None;
    }
    if queue == Ordering::Less && end - began < RECOVERY_SECONDS {
        return Some(end..end + seconds.min(CHECK_SECONDS));
    }
    let goes_on = match fold
        .queue_growth(|_| true)
        .into_iter()
        .chain(fold.lag_growth())
        .reduce(f64::max)
    {
        Some(_) if length < RECOVERY_SECONDS => true,
        // It ends early once the queue has gained twice what the whole time allows.
        Some(growth) => {
            length < seconds
                && growth * (length as f64)
                    < 2.0 * GROWTH_MAX * fold.due_per_second() * seconds as f64
        }
        // A queue that began to grow in the last third is not a trend yet.
        None => {
            length < seconds
                || (queue == Ordering::Greater
                    && length < RECOVERY_SECONDS.max(seconds + seconds / 2 + CHECK_SECONDS))
        }
    };
    goes_on.then_some(
        start
            ..end
                + if length < seconds {
                    CHECK_SECONDS.min(seconds - length)
                } else {
                    CHECK_SECONDS
                },
    )
}
