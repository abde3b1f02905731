//! Detects whether the machine or the cluster changed during a comparison, from control runs and
//! from trends.
//!
//! Only main metrics are tested, and they share the comparison's significance level. Results are
//! not corrected for drift.

use crate::compare::SIGNIFICANCE;
use crate::compare::metrics::UsableVariant;
use crate::compare::results::{Drift, DriftFinding, Judgement, MetricFinding};
use crate::compare::runs::MetricName;
use crate::compare::sample::{Sample, float, mean, variance_floor};
use crate::compare::student::two_sided_p;
use chaos_model::Unit;

/// Fewer degrees of freedom give no useful estimate of the variance.
const DEGREES_MIN: f64 = 3.0;

/// Any two values lie on a line.
const TREND_VALUES_MIN: usize = 3;

/// Stores each variant's trend and all significant drift in the metrics. Also returns the drift as
/// a list, in metric order.
pub(super) fn drift(
    variants: &[UsableVariant<'_>],
    controls: &UsableVariant<'_>,
    metrics: &mut [MetricFinding],
) -> Vec<DriftFinding> {
    let main = metrics.iter().filter(|metric| metric.is_main).count();
    let significance =
        SIGNIFICANCE / float(main * (controls.runs.len() + 1 + variants.len())).max(1.0);
    let mut all = Vec::new();
    for metric in metrics {
        let test = DriftTest {
            variants,
            controls,
            name: &metric.name,
            unit: metric.unit,
            significance,
        };
        let trends: Vec<Option<f64>> = variants
            .iter()
            .map(|variant| test.trend_of(variant))
            .collect();
        if metric.is_main {
            metric.drift = test.detected();
        }
        for (variant, trend) in metric.variants.iter_mut().zip(trends) {
            variant.trend = trend;
        }
        let detected = metric.drift.iter().cloned();
        all.extend(detected.map(|detected| DriftFinding {
            name: metric.name.clone(),
            unit: metric.unit,
            seen: detected,
        }));
    }
    all
}

/// Whether the drift is as large as a significant difference in its metric, and so could explain
/// it.
pub(super) fn can_change_answer(drift: &DriftFinding, metrics: &[MetricFinding]) -> bool {
    let size = match drift.seen {
        Drift::Control { value, mean, .. } => value - mean,
        Drift::Trend { change } | Drift::TrendOfVariant { change, .. } => change,
    };
    metrics
        .iter()
        .filter(|metric| metric.name == drift.name)
        .flat_map(|metric| &metric.differences)
        .filter(|found| found.judgement == Judgement::Difference)
        .any(|found| found.difference.is_some_and(|by| by.abs() <= size.abs()))
}

struct DriftTest<'a> {
    variants: &'a [UsableVariant<'a>],
    controls: &'a UsableVariant<'a>,
    name: &'a MetricName,
    unit: Unit,
    significance: f64,
}

impl DriftTest<'_> {
    /// All significant drift. A trend common to all variants is not repeated for each one.
    fn detected(&self) -> Vec<Drift> {
        let mut detected = self.controls();
        match self.trend() {
            Some(change) => detected.push(Drift::Trend { change }),
            None if self.variants.len() > 1 => {
                detected.extend(
                    self.variants
                        .iter()
                        .filter_map(|variant| self.significant_trend_of(variant)),
                );
            }
            None => {}
        }
        detected
    }

    /// Controls outside the prediction interval of the first variant's runs.
    fn controls(&self) -> Vec<Drift> {
        let Some(first) = self.variants.first() else {
            return Vec::new();
        };
        let Some(sample) = Sample::of(&first.known_values(self.name), self.unit) else {
            return Vec::new();
        };
        let degrees = sample.count - 1.0;
        if degrees < DEGREES_MIN {
            return Vec::new();
        }
        // One variant's runs may agree by chance, so the pooled variance is a lower bound.
        let error =
            (sample.variance.max(self.pooled_variance()) * (1.0 + 1.0 / sample.count)).sqrt();
        let values = self
            .controls
            .runs
            .iter()
            .zip(self.controls.values(self.name));
        let observations = values.filter_map(|(run, value)| Some((run, value?)));
        observations
            .filter(|(_, value)| {
                two_sided_p((value - sample.mean) / error, degrees) <= self.significance
            })
            .map(|(run, value)| Drift::Control {
                run: run.name.clone(),
                order: run.order,
                value,
                mean: sample.mean,
            })
            .collect()
    }

    /// The pooled within-variant variance, or 0 if no variant has two runs.
    fn pooled_variance(&self) -> f64 {
        let mut squares = 0.0;
        let mut degrees = 0.0;
        for variant in self.variants {
            let values = variant.known_values(self.name);
            let Some(mean) = mean(&values) else { continue };
            squares += values
                .iter()
                .map(|value| (value - mean).powi(2))
                .sum::<f64>();
            degrees += float(values.len()) - 1.0;
        }
        if degrees > 0.0 {
            squares / degrees
        } else {
            0.0
        }
    }

    /// The change from the first run to the last, if a slope common to all variants is significant.
    fn trend(&self) -> Option<f64> {
        let mut variants: Vec<_> = self
            .variants
            .iter()
            .map(|variant| variant.in_sequence(self.name))
            .collect();
        variants
            .first_mut()?
            .extend(self.controls.in_sequence(self.name));
        let line = LinearFit::fit(&variants)?;
        line.is_significant(self.floor(), self.significance)
            .then(|| line.slope * self.length())
    }

    /// The fitted change in one variant's values from its first run to its last.
    fn trend_of(&self, variant: &UsableVariant<'_>) -> Option<f64> {
        let observations = variant.in_sequence(self.name);
        let line = LinearFit::fit(std::slice::from_ref(&observations))
            .filter(|_| observations.len() >= TREND_VALUES_MIN)?;
        let orders = || variant.runs.iter().map(|run| run.order);
        Some(line.slope * f64::from(orders().max()? - orders().min()?))
    }

    fn significant_trend_of(&self, variant: &UsableVariant<'_>) -> Option<Drift> {
        let line = LinearFit::fit(&[variant.in_sequence(self.name)])?;
        let change = self
            .trend_of(variant)
            .filter(|_| line.is_significant(self.floor(), self.significance))?;
        Some(Drift::TrendOfVariant {
            variant: variant.name.to_owned(),
            change,
        })
    }

    /// The variance due to measurement resolution alone.
    fn floor(&self) -> f64 {
        let first = self
            .variants
            .first()
            .and_then(|variant| mean(&variant.known_values(self.name)));
        variance_floor(self.unit, first.unwrap_or(0.0))
    }

    /// The distance from the first position in the sequence to the last.
    fn length(&self) -> f64 {
        let orders = || {
            self.variants
                .iter()
                .chain([self.controls])
                .flat_map(|variant| &variant.runs)
                .map(|run| run.order)
        };
        orders()
            .max()
            .zip(orders().min())
            .map_or(0.0, |(last, first)| f64::from(last - first))
    }
}

/// A least-squares fit with one common slope and an intercept per variant.
struct LinearFit {
    slope: f64,
    /// The sum of squares of the positions about their variant's mean.
    squares: f64,
    /// The residual sum of squares.
    residual_squares: f64,
    degrees: f64,
}

impl LinearFit {
    /// Fits each variant's (position, value) pairs. `None` if no variant has two positions.
    fn fit(variants: &[Vec<(u32, f64)>]) -> Option<Self> {
        let mut points = Vec::new();
        let mut intercepts = 0.0;
        for observations in variants {
            let mean_position = mean(
                &observations
                    .iter()
                    .map(|(position, _)| f64::from(*position))
                    .collect::<Vec<_>>(),
            );
            let mean_value = mean(
                &observations
                    .iter()
                    .map(|(_, value)| *value)
                    .collect::<Vec<_>>(),
            );
            let Some((mean_position, mean_value)) = mean_position.zip(mean_value) else {
                continue;
            };
            intercepts += 1.0;
            points.extend(observations.iter().map(|(position, value)| {
                (f64::from(*position) - mean_position, value - mean_value)
            }));
        }
        let squares: f64 = points.iter().map(|(position, _)| position * position).sum();
        let slope = points
            .iter()
            .map(|(position, value)| position * value)
            .sum::<f64>()
            / squares;
        let residual_squares = points
            .iter()
            .map(|(position, value)| (value - slope * position).powi(2))
            .sum();
        (squares > 0.0).then(|| Self {
            slope,
            squares,
            residual_squares,
            degrees: float(points.len()) - intercepts - 1.0,
        })
    }

    fn is_significant(&self, floor: f64, significance: f64) -> bool {
        if self.degrees < DEGREES_MIN || self.slope == 0.0 {
            return false;
        }
        let error = ((self.residual_squares / self.degrees).max(floor) / self.squares).sqrt();
        two_sided_p(self.slope / error, self.degrees) <= significance
    }
}
