//! Compares two single runs by their per-second values, which is the only option without repeats.
//!
//! The seconds of a run are correlated, so they are averaged into batches, and the remaining
//! correlation is corrected as it is for runs. This measures only the variation within a run. Two
//! runs with the same setting differ by more, so no result is attributed to a setting.

use crate::compare::autocorrelation::{WeightedResidual, inflation};
use crate::compare::runs::RunSeries;
use crate::compare::sample::{Sample, mean};
use crate::compare::welch::Welch;

/// With fewer seconds, the correlation cannot be estimated.
const SECONDS_MIN: usize = 10;

/// The target number of batches, if the series is long enough.
const BATCHES: usize = 20;

/// Tests the second mean minus the first. `None` if a series is too short.
pub(super) fn welch(first: &RunSeries, second: &RunSeries) -> Option<Welch> {
    let [
        (from, first_variance, first_degrees),
        (to, second_variance, second_degrees),
    ] = [mean_estimate(first)?, mean_estimate(second)?];
    Some(Welch::new(
        to - from,
        [first_variance, second_variance],
        [first_degrees, second_degrees],
    ))
}

/// A series' mean, the variance of the mean, and its degrees of freedom.
fn mean_estimate(series: &RunSeries) -> Option<(f64, f64, f64)> {
    if series.seconds.len() < SECONDS_MIN {
        return None;
    }
    let batches = batches(&series.seconds);
    let sample = Sample::of(&batches, series.unit)?;
    let weight = 1.0 / sample.count;
    let observations: Vec<WeightedResidual> = batches
        .iter()
        .map(|value| WeightedResidual {
            variant: 0,
            weight,
            residual: value - sample.mean,
        })
        .collect();
    let order = inflation(&observations);
    Some((
        sample.mean,
        sample.variance / sample.count * order.factor,
        order.degrees,
    ))
}

/// The means of equally long batches. Leftover seconds are dropped from the start.
fn batches(seconds: &[f64]) -> Vec<f64> {
    let length = (seconds.len() / BATCHES).max(1);
    seconds[seconds.len() % length..]
        .chunks(length)
        .filter_map(mean)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::runs::MetricName;
    use chaos_model::Unit;

    fn series(seconds: Vec<f64>) -> RunSeries {
        let name = MetricName {
            metric: "latency.p99".to_owned(),
            group: None,
            window: "baseline".to_owned(),
        };
        RunSeries {
            name,
            unit: Unit::Ms,
            seconds,
        }
    }

    #[test]
    fn a_difference_in_uncorrelated_seconds_is_detected() {
        let noisy = |mean: f64| {
            series(
                (0..60)
                    .map(|second| mean + f64::from(second * 7 % 5))
                    .collect(),
            )
        };
        assert!(welch(&noisy(10.0), &noisy(13.0)).unwrap().p() < 1e-6);
        assert!(welch(&noisy(10.0), &noisy(10.05)).unwrap().p() > 0.5);
    }

    #[test]
    fn autocorrelated_seconds_are_weak_evidence() {
        let drifting = |mean: f64| {
            series(
                (0..60)
                    .map(|second| mean + f64::from(second) / 10.0)
                    .collect(),
            )
        };
        let p = welch(&drifting(10.0), &drifting(13.0)).unwrap().p();
        assert!(p > 0.05, "{p}");
    }

    #[test]
    fn a_short_series_is_not_tested() {
        assert_eq!(
            welch(
                &series(vec![1.0; 9]),
                &series((0..60).map(f64::from).collect())
            ),
            None
        );
    }

    #[test]
    fn batches_are_of_equal_length() {
        assert_eq!(batches(&[1.0, 2.0, 3.0]), [1.0, 2.0, 3.0]);
        let found = batches(&(0..41).map(f64::from).collect::<Vec<_>>());
        assert_eq!((found.len(), found[0]), (20, 1.5));
    }
}
