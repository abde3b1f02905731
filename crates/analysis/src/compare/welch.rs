//! Welch's t-test of two means, corrected for serial correlation.

use crate::compare::SIGNIFICANCE;
use crate::compare::autocorrelation::{WeightedResidual, inflation};
use crate::compare::results::{Interval, Statistic};
use crate::compare::sample::Sample;
use crate::compare::student::{detectable, two_sided_p, two_sided_quantile};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Welch {
    /// Second mean minus first.
    pub(super) difference: f64,
    standard_error: f64,
    degrees: f64,
}

impl Welch {
    /// Takes the variances of the two means and their degrees of freedom.
    pub(super) fn new(difference: f64, variances: [f64; 2], degrees: [f64; 2]) -> Self {
        let total: f64 = variances.iter().sum();
        let weighted: f64 = variances
            .iter()
            .zip(degrees)
            .map(|(variance, degrees)| variance * variance / degrees)
            .sum();
        Self {
            difference,
            standard_error: total.sqrt(),
            degrees: if weighted > 0.0 {
                total * total / weighted
            } else {
                0.0
            },
        }
    }

    /// Compares runs. `observations` are (variant, value) in run order, where the variant is an
    /// index into `samples`.
    pub(super) fn of_runs(samples: [Sample; 2], observations: &[(usize, f64)]) -> Self {
        let variances = samples.map(|sample| sample.variance / sample.count);
        let plain = Self::new(
            samples[1].mean - samples[0].mean,
            variances,
            samples.map(|sample| sample.count - 1.0),
        );
        // A value's weight in the difference of the means.
        let weights = [-1.0 / samples[0].count, 1.0 / samples[1].count];
        let observation = |&(variant, value): &(usize, f64)| WeightedResidual {
            variant,
            weight: weights[variant],
            residual: value - samples[variant].mean,
        };
        let by = inflation(&Vec::from_iter(observations.iter().map(observation)));
        Self {
            standard_error: plain.standard_error * by.factor.sqrt(),
            degrees: plain.degrees.min(by.degrees),
            ..plain
        }
    }

    /// The two-sided p-value.
    pub(super) fn p(&self) -> f64 {
        if self.difference == 0.0 {
            1.0
        } else {
            two_sided_p(self.difference / self.standard_error, self.degrees)
        }
    }

    pub(super) fn interval(&self) -> Option<Interval> {
        let half = two_sided_quantile(SIGNIFICANCE, self.degrees) * self.standard_error;
        half.is_finite().then_some(Interval {
            of: Statistic::Difference,
            low: self.difference - half,
            high: self.difference + half,
        })
    }

    /// The true difference that a test at this significance level detects with 95 % power.
    pub(super) fn detectable(&self, significance: f64) -> f64 {
        detectable(significance, self.degrees) * self.standard_error
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_model::Unit;

    fn welch_test(first: &[f64], second: &[f64]) -> Welch {
        let samples = [first, second].map(|values| Sample::of(values, Unit::Percent).unwrap());
        // Alternating, so that the order changes nothing.
        let mut observations: Vec<(usize, f64)> = Vec::new();
        for at in 0..first.len().max(second.len()) {
            observations.extend(first.get(at).map(|value| (0, *value)));
            observations.extend(second.get(at).map(|value| (1, *value)));
        }
        Welch::of_runs(samples, &observations)
    }

    #[test]
    fn the_test_matches_the_textbook_example() {
        // Student's data of 1908: hours of sleep gained with two drugs.
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];
        let welch = welch_test(&first, &second);
        let t = welch.difference / welch.standard_error;
        assert!(
            (t - 1.860_8).abs() < 1e-4 && (welch.degrees - 17.776).abs() < 1e-3,
            "{welch:?}"
        );
        assert!((welch.p() - 0.079_39).abs() < 1e-5, "{}", welch.p());
    }

    #[test]
    fn a_confidence_interval_that_excludes_zero_is_significant() {
        let welch = welch_test(&[1.0, 2.0, 3.0, 4.0, 5.0], &[6.0, 7.0, 8.0, 9.0, 10.0]);
        let interval = welch.interval().unwrap();
        assert!(
            welch.difference == 5.0 && interval.low > 0.0 && welch.p() < SIGNIFICANCE,
            "{interval:?}"
        );
        assert!(
            (interval.low + interval.high - 10.0).abs() < 1e-9,
            "{interval:?}"
        );
    }

    #[test]
    fn equal_means_and_single_values_are_not_significant() {
        assert_eq!(welch_test(&[1.0, 2.0], &[2.0, 1.0]).p(), 1.0);
        let single = welch_test(&[1.0], &[9.0]);
        assert!(
            single.p() == 1.0 && single.interval().is_none(),
            "{single:?}"
        );
    }
}
