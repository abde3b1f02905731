//! Corrects the variance of a mean, or of a difference of means, for serial correlation.
//!
//! Values drift as a machine warms up or a cluster ages. The model is a first-order autoregression
//! with correlation `rho^distance`. It has two effects. The residuals understate the variance,
//! because the variant means absorb part of the drift. The variance of the estimate also changes:
//! it grows if all runs of one variant come first, and shrinks if variants alternate. Both follow
//! exactly from `rho`, the weights and the order. `rho` is chosen so that the expected lag-1
//! correlation of this design's residuals equals the observed one, which removes the bias of that
//! estimate in short sequences.

use crate::compare::sample::float;

/// The strongest correlation considered. Beyond it, no number of runs is informative.
const RHO_MAX: f64 = 0.95;

/// The correlation assumed when an order of runs is assessed without their values.
const RHO_ASSUMED: f64 = 0.5;

/// Longer sequences are not corrected. Per-second series stay below this limit because they are
/// batched.
const LENGTH_MAX: usize = 400;

/// The factor by which an estimate's variance grows, and the degrees of freedom of that variance.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Inflation {
    /// At least 1: a favourable order is not relied upon.
    pub(super) factor: f64,
    pub(super) degrees: f64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct WeightedResidual {
    pub(super) variant: usize,
    pub(super) weight: f64,
    /// Its value minus its variant's mean.
    pub(super) residual: f64,
}

/// The inflation of the weighted sum of these observations, given their order.
pub(super) fn inflation(observations: &[WeightedResidual]) -> Inflation {
    let design = Design::of(observations);
    let degrees = design.degrees();
    let squares: f64 = observations
        .iter()
        .map(|observation| observation.residual.powi(2))
        .sum();
    let uninflated = Inflation {
        factor: 1.0,
        degrees,
    };
    // If variants alternate, any correlation only reduces the variance.
    if squares <= 0.0
        || degrees <= 0.0
        || observations.len() > LENGTH_MAX
        || design.estimate(RHO_ASSUMED) <= 1.0
    {
        return uninflated;
    }
    let lagged: f64 = observations
        .windows(2)
        .map(|pair| pair[0].residual * pair[1].residual)
        .sum();
    let rho = design.rho(lagged / squares);
    if rho <= 0.0 {
        return uninflated;
    }
    let factor = design.estimate(rho) * degrees / design.residuals(rho);
    Inflation {
        factor: factor.max(1.0),
        degrees: design.degrees_at(rho).min(degrees),
    }
}

/// The factor on the estimate's variance in this order at a lag-1 correlation of 0.5. Below 1 if
/// variants alternate.
pub(super) fn exposure(variants: &[(usize, f64)]) -> f64 {
    let observations: Vec<WeightedResidual> = variants
        .iter()
        .map(|(variant, weight)| WeightedResidual {
            variant: *variant,
            weight: *weight,
            residual: 0.0,
        })
        .collect();
    Design::of(&observations).estimate(RHO_ASSUMED)
}

/// The variants and weights in run order.
struct Design<'a> {
    observations: &'a [WeightedResidual],
    counts: Vec<f64>,
}

impl<'a> Design<'a> {
    fn of(observations: &'a [WeightedResidual]) -> Self {
        let mut counts = vec![
            0.0;
            observations
                .iter()
                .map(|observation| observation.variant + 1)
                .max()
                .unwrap_or(0)
        ];
        for observation in observations {
            counts[observation.variant] += 1.0;
        }
        Self {
            observations,
            counts,
        }
    }

    /// The number of observations minus the number of means.
    fn degrees(&self) -> f64 {
        float(self.observations.len())
            - float(self.counts.iter().filter(|count| **count > 0.0).count())
    }

    /// Variance of the estimate, relative to independent observations.
    fn estimate(&self, rho: f64) -> f64 {
        let independent: f64 = self
            .observations
            .iter()
            .map(|observation| observation.weight.powi(2))
            .sum();
        let mut sum = 0.0;
        for (i, observation) in self.observations.iter().enumerate() {
            for (j, other) in self.observations.iter().enumerate() {
                sum += observation.weight * other.weight * power(rho, i.abs_diff(j));
            }
        }
        if independent > 0.0 {
            sum / independent
        } else {
            1.0
        }
    }

    /// Covariances of the residuals for unit variance: `M R M`, where `M` subtracts the variant
    /// means.
    fn covariances(&self, rho: f64) -> Vec<Vec<f64>> {
        let length = self.observations.len();
        let mut matrix: Vec<Vec<f64>> = (0..length)
            .map(|i| (0..length).map(|j| power(rho, i.abs_diff(j))).collect())
            .collect();
        for row in &mut matrix {
            self.centre(row);
        }
        for column in 0..length {
            let mut values: Vec<f64> = matrix.iter().map(|row| row[column]).collect();
            self.centre(&mut values);
            for (row, value) in matrix.iter_mut().zip(values) {
                row[column] = value;
            }
        }
        matrix
    }

    fn centre(&self, values: &mut [f64]) {
        let mut sums = vec![0.0; self.counts.len()];
        for (value, observation) in values.iter().zip(self.observations) {
            sums[observation.variant] += value;
        }
        for (value, observation) in values.iter_mut().zip(self.observations) {
            *value -= sums[observation.variant] / self.counts[observation.variant];
        }
    }

    /// Expected sum of squared residuals for unit variance.
    fn residuals(&self, rho: f64) -> f64 {
        trace(&self.covariances(rho))
    }

    /// Degrees of freedom of the sum of squared residuals (Satterthwaite).
    fn degrees_at(&self, rho: f64) -> f64 {
        let covariances = self.covariances(rho);
        let squares: f64 = covariances
            .iter()
            .flatten()
            .map(|value| value * value)
            .sum();
        trace(&covariances).powi(2) / squares
    }

    /// The correlation at which residuals are expected to have this lag-1 correlation; 0 if that
    /// would be negative.
    fn rho(&self, observed: f64) -> f64 {
        let expected = |rho: f64| {
            let covariances = self.covariances(rho);
            let lagged: f64 = (1..covariances.len()).map(|i| covariances[i][i - 1]).sum();
            lagged / trace(&covariances)
        };
        let mut low = 0.0;
        let mut high = RHO_MAX;
        if expected(low) >= observed {
            return low;
        }
        for _ in 0..20 {
            let middle = f64::midpoint(low, high);
            if expected(middle) < observed {
                low = middle;
            } else {
                high = middle;
            }
        }
        high
    }
}

fn trace(matrix: &[Vec<f64>]) -> f64 {
    matrix.iter().enumerate().map(|(at, row)| row[at]).sum()
}

fn power(rho: f64, distance: usize) -> f64 {
    rho.powi(i32::try_from(distance).unwrap_or(i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observations(variants: &[usize], residuals: &[f64]) -> Vec<WeightedResidual> {
        let count = float(variants.len()) / 2.0;
        let weight = |variant: usize| {
            if variant == 0 {
                -1.0 / count
            } else {
                1.0 / count
            }
        };
        variants
            .iter()
            .zip(residuals)
            .map(|(variant, residual)| WeightedResidual {
                variant: *variant,
                weight: weight(*variant),
                residual: *residual,
            })
            .collect()
    }

    #[test]
    fn autocorrelation_inflates_the_variance_unless_variants_alternate() {
        let drifting = [-2.0, -1.0, 0.0, 1.0, 2.0, -2.0, -1.0, 0.0, 1.0, 2.0];
        let apart = inflation(&observations(&[0, 0, 0, 0, 0, 1, 1, 1, 1, 1], &drifting));
        assert!(apart.factor > 3.0 && apart.degrees < 8.0, "{apart:?}");
        let alternating = inflation(&observations(
            &[0, 1, 1, 0, 0, 1, 1, 0, 0, 1],
            &[-2.0, -2.0, -1.0, -1.0, 0.0, 0.0, 1.0, 1.0, 2.0, 2.0],
        ));
        assert_eq!(
            alternating,
            Inflation {
                factor: 1.0,
                degrees: 8.0
            }
        );
    }

    #[test]
    fn uncorrelated_residuals_are_not_inflated() {
        let apart = inflation(&observations(
            &[0, 0, 0, 0, 1, 1, 1, 1],
            &[1.0, -1.0, 1.0, -1.0, 1.0, -1.0, 1.0, -1.0],
        ));
        assert_eq!(
            apart,
            Inflation {
                factor: 1.0,
                degrees: 6.0
            }
        );
        assert_eq!(
            inflation(&observations(&[0, 0, 1, 1], &[0.0; 4])),
            Inflation {
                factor: 1.0,
                degrees: 2.0
            }
        );
    }

    #[test]
    fn the_variance_of_a_mean_follows_the_ar1_formula() {
        // A mean of n values of a first-order autoregression has (1 + rho) / (1 - rho) times the
        // variance, for large n.
        let design = [WeightedResidual {
            variant: 0,
            weight: 1.0 / 300.0,
            residual: 0.0,
        }; 300];
        let found = Design::of(&design).estimate(0.5);
        assert!((found - 3.0).abs() < 0.02, "{found}");
    }

    #[test]
    fn the_run_order_determines_the_exposure_to_drift() {
        let weights = |variants: &[usize]| {
            variants
                .iter()
                .map(|variant| (*variant, if *variant == 0 { -0.25 } else { 0.25 }))
                .collect::<Vec<_>>()
        };
        assert!(exposure(&weights(&[0, 1, 1, 0, 1, 0, 0, 1])) < 1.0);
        assert!(exposure(&weights(&[0, 0, 0, 0, 1, 1, 1, 1])) > 1.5);
    }
}
