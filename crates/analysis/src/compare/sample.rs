//! Descriptive statistics and confidence intervals for one metric in one variant.

use crate::compare::SIGNIFICANCE;
use crate::compare::results::{Interval, Statistic, VariantMetric};
use crate::compare::student::two_sided_quantile;
use chaos_model::Unit;

/// Histograms keep three significant digits, which limits the precision of every metric.
const RELATIVE_RESOLUTION: f64 = 1e-3;

/// Even a perfectly regular count varies by one, depending on the window's phase. This is the
/// largest variance that can cause.
const COUNT_VARIANCE: f64 = 0.25;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Sample {
    pub(super) count: f64,
    pub(super) mean: f64,
    /// The variance of a value, not of the mean. Never below `variance_floor`.
    pub(super) variance: f64,
}

impl Sample {
    /// `None` without values.
    pub(super) fn of(values: &[f64], unit: Unit) -> Option<Self> {
        let mean = mean(values)?;
        let variance = variance(values, mean)
            .unwrap_or(0.0)
            .max(variance_floor(unit, mean));
        Some(Self {
            count: float(values.len()),
            mean,
            variance,
        })
    }

    /// Confidence interval of the mean; `None` with a single value.
    ///
    /// The mean cannot lie below `lower_limit`, so cutting the interval off there leaves its
    /// coverage unchanged.
    fn interval(&self, lower_limit: f64) -> Option<Interval> {
        let half = two_sided_quantile(SIGNIFICANCE, self.count - 1.0)
            * (self.variance / self.count).sqrt();
        half.is_finite().then_some(Interval {
            of: Statistic::Mean,
            low: (self.mean - half).max(lower_limit),
            high: self.mean + half,
        })
    }
}

/// The variance due to measurement resolution alone, which applies even if all runs agree.
pub(super) fn variance_floor(unit: Unit, mean: f64) -> f64 {
    // Rounding to steps of r leaves an error spread evenly over r, whose variance is r squared
    // over 12.
    let rounding = (RELATIVE_RESOLUTION * mean).powi(2) / 12.0;
    if unit == Unit::Count {
        rounding.max(COUNT_VARIANCE)
    } else {
        rounding
    }
}

pub(super) fn summary_statistics(values: Vec<f64>, unknown: usize, unit: Unit) -> VariantMetric {
    let Some(sample) = Sample::of(&values, unit) else {
        return VariantMetric {
            unknown,
            ..VariantMetric::default()
        };
    };
    let mut sorted = values.clone();
    sorted.sort_by(f64::total_cmp);
    // Only a time relative to another event can be negative.
    let lower_limit = if sorted[0] < 0.0 {
        f64::NEG_INFINITY
    } else {
        0.0
    };
    VariantMetric {
        runs: values.len(),
        unknown,
        median: median(&sorted),
        at_least: None,
        mean: Some(sample.mean),
        standard_deviation: variance(&values, sample.mean).map(f64::sqrt),
        min: sorted.first().copied(),
        max: sorted.last().copied(),
        interval: median_interval(&sorted).or_else(|| sample.interval(lower_limit)),
        trend: None,
        values,
    }
}

/// `None` without values.
pub(super) fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / float(values.len()))
}

/// `None` with fewer than two values.
fn variance(values: &[f64], mean: f64) -> Option<f64> {
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (values.len() > 1).then(|| squares / (float(values.len()) - 1.0))
}

/// `None` without values.
pub(super) fn median(sorted: &[f64]) -> Option<f64> {
    let low = sorted.get(sorted.len().checked_sub(1)? / 2)?;
    let high = sorted.get(sorted.len() / 2)?;
    Some(f64::midpoint(*low, *high))
}

/// A distribution-free confidence interval of the median. `None` if even the extreme values do not
/// reach the confidence level.
fn median_interval(sorted: &[f64]) -> Option<Interval> {
    // Each value lies below the true median with probability 1/2: the number that does is binomial.
    let mut probability = 0.5_f64.powi(i32::try_from(sorted.len()).ok()?);
    let mut below = 0.0;
    let mut ranks = 0;
    while ranks < sorted.len() / 2 && 2.0 * (below + probability) <= SIGNIFICANCE {
        below += probability;
        probability *= float(sorted.len() - ranks) / float(ranks + 1);
        ranks += 1;
    }
    let low = *sorted.get(ranks.checked_sub(1)?)?;
    Some(Interval {
        of: Statistic::Median,
        low,
        high: *sorted.get(sorted.len() - ranks)?,
    })
}

#[allow(
    clippy::cast_precision_loss,
    reason = "numbers of runs and seconds stay far below 2^53"
)]
pub(super) fn float(count: usize) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_of_confidence_interval_depends_on_the_sample_size() {
        let interval = |values: &[f64]| {
            summary_statistics(values.to_vec(), 0, Unit::Percent)
                .interval
                .map(|i| (i.of, i.low, i.high))
        };
        assert_eq!(interval(&[]), None);
        assert_eq!(interval(&[5.0]), None);
        let (mean, low, high) = interval(&[11.0, 12.0, 13.0]).unwrap();
        // t = 9.925 with two degrees of freedom, standard error 1 / sqrt(3).
        assert!(
            mean == Statistic::Mean && (low - 6.270).abs() < 1e-3 && (high - 17.730).abs() < 1e-3,
            "{low} {high}"
        );
        // With eight values, the extremes contain the median in 127 of 128 cases. With eleven, the
        // next pair inwards would reach only 98.8 %.
        assert_eq!(
            interval(&[8.0, 1.0, 2.0, 3.0, 7.0, 4.0, 5.0, 6.0]),
            Some((Statistic::Median, 1.0, 8.0))
        );
        let eleven: Vec<f64> = (1..=11).map(f64::from).collect();
        assert_eq!(interval(&eleven), Some((Statistic::Median, 1.0, 11.0)));
        let twenty: Vec<f64> = (1..=20).map(f64::from).collect();
        assert_eq!(interval(&twenty), Some((Statistic::Median, 4.0, 17.0)));
    }

    #[test]
    fn latencies_and_counts_have_no_negative_bound() {
        let low = |values: &[f64], unit| {
            summary_statistics(values.to_vec(), 0, unit)
                .interval
                .unwrap()
                .low
        };
        assert_eq!(
            [
                low(&[0.0; 6], Unit::Count),
                low(&[9.0, 11.0, 43.0], Unit::Ms)
            ],
            [0.0, 0.0]
        );
        assert!(low(&[-3.0, -2.0, 1.0], Unit::Ms) < -3.0);
    }

    #[test]
    fn the_median_is_the_middle_value_or_the_midpoint_of_two() {
        assert_eq!(
            [
                median(&[]),
                median(&[1.0, 2.0, 9.0]),
                median(&[1.0, 2.0, 4.0, 9.0])
            ],
            [None, Some(2.0), Some(3.0)]
        );
    }

    #[test]
    fn identical_values_have_the_variance_floor() {
        let variance = |unit, value| Sample::of(&[value; 5], unit).unwrap().variance;
        assert_eq!(variance(Unit::Count, 3.0), 0.25);
        assert!((variance(Unit::Ms, 12_000.0) - 12.0).abs() < 1e-9);
        assert!((variance(Unit::Count, 1e6) - 1e6 / 12.0).abs() < 1e-3);
    }
}
