//! A permutation test on the runs of two variants.
//!
//! If a setting has no effect, every assignment of the runs to the two variants is as likely as the
//! observed one. This assumes no distribution, so it also suits outages that last either 9 s or
//! 13 s. All metrics are permuted together, which accounts for their dependence (Westfall and
//! Young's step-down max-t procedure).

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha12Rng;

use crate::compare::multiplicity::combinations;
use crate::compare::sample::mean;
use chaos_common::ordering::Order;

/// Two t values that differ only by rounding count as equal.
const TIE_FACTOR: f64 = 1.0 - 1e-9;

/// The weight of a secondary metric's t. Among hundreds of them, some are extreme in every
/// permutation and would mask the main metrics.
pub(super) const SECONDARY_WEIGHT: f64 = 0.7;

#[derive(Clone, Debug)]
pub(super) struct MetricSample {
    /// One per run. `None` if unknown.
    values: Vec<Option<f64>>,
    /// The count, sum and sum of squares of all values.
    all: [f64; 3],
    /// The minimum variance of a value, given its resolution.
    floor: f64,
    /// The weight of its t relative to other metrics.
    weight: f64,
}

impl MetricSample {
    /// Centres the values on their mean, which preserves differences and numerical precision.
    pub(super) fn new(values: &[Option<f64>], floor: f64, weight: f64) -> Self {
        let known: Vec<f64> = values.iter().flatten().copied().collect();
        let mean = mean(&known).unwrap_or(0.0);
        let values: Vec<Option<f64>> = values
            .iter()
            .map(|value| value.map(|value| value - mean))
            .collect();
        let all = sums(values.iter().flatten());
        Self {
            values,
            all,
            floor,
            weight,
        }
    }

    /// The weighted |t| if `first` were the first variant's runs. `None` if a variant would have
    /// fewer than two values.
    fn t(&self, first: &[usize]) -> Option<f64> {
        let first_sums = sums(first.iter().filter_map(|run| self.values[*run].as_ref()));
        let other = [
            self.all[0] - first_sums[0],
            self.all[1] - first_sums[1],
            self.all[2] - first_sums[2],
        ];
        if first_sums[0] < 2.0 || other[0] < 2.0 {
            return None;
        }
        let error = |[count, sum, squares]: [f64; 3]| {
            ((squares - sum * sum / count) / (count - 1.0)).max(self.floor) / count
        };
        let difference = first_sums[1] / first_sums[0] - other[1] / other[0];
        Some(if difference == 0.0 {
            0.0
        } else {
            self.weight * difference.abs() / (error(first_sums) + error(other)).sqrt()
        })
    }
}

fn sums<'a>(values: impl Iterator<Item = &'a f64>) -> [f64; 3] {
    values.fold([0.0; 3], |[count, sum, squares], value| {
        [count + 1.0, sum + value, squares + value * value]
    })
}

/// The minimum number of permutations per pair of variants. The pairs share the significance level,
/// so with fewer even the most extreme result could not be significant.
const PERMUTATIONS_PER_PAIR: u32 = 500;

/// How many permutations are sampled when there are too many to enumerate.
pub(super) fn permutations_max(requested: u32, pairs: usize) -> u32 {
    requested.max(
        u32::try_from(pairs)
            .unwrap_or(u32::MAX)
            .saturating_mul(PERMUTATIONS_PER_PAIR),
    )
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct PermutationResult {
    pub(super) p: Vec<f64>,
    /// The number of permutations evaluated.
    pub(super) permutations: f64,
}

/// Each metric's p-value: the share of permutations in which the largest t, among metrics whose
/// observed t is no larger, reaches its observed t. The first `first` runs belong to the first
/// variant. Beyond `permutations_max`, a random sample of that size is used.
pub(super) fn p_values(
    metrics: &[MetricSample],
    first: usize,
    runs: usize,
    permutations_max: u32,
    seed: u64,
) -> PermutationResult {
    let mut is_first: Vec<bool> = (0..runs).map(|run| run < first).collect();
    let observed: Vec<f64> = metrics
        .iter()
        .map(|metric| metric.t(&(0..first).collect::<Vec<usize>>()).unwrap_or(0.0))
        .collect();
    let mut order: Vec<usize> = (0..metrics.len()).collect();
    order.order_by(|a, b| observed[*b].total_cmp(&observed[*a]));
    let mut counts = PermutationCounts {
        metrics,
        observed: &observed,
        order: &order,
        at_least: vec![0.0; metrics.len()],
        permutations: 0.0,
    };
    if combinations(first, runs - first) <= f64::from(permutations_max) {
        // Reversed, it is the first permutation in lexicographic order.
        is_first.reverse();
        counts.add(&is_first);
        while next_permutation(&mut is_first) {
            counts.add(&is_first);
        }
    } else {
        // The observed assignment counts as one permutation.
        counts.add(&is_first);
        let mut random = ChaCha12Rng::seed_from_u64(seed);
        for _ in 1..permutations_max {
            is_first.shuffle(&mut random);
            counts.add(&is_first);
        }
    }
    PermutationResult {
        permutations: counts.permutations,
        p: counts.adjusted_p(),
    }
}

struct PermutationCounts<'a> {
    metrics: &'a [MetricSample],
    observed: &'a [f64],
    /// Metric indices by descending observed t.
    order: &'a [usize],
    at_least: Vec<f64>,
    permutations: f64,
}

impl PermutationCounts<'_> {
    fn add(&mut self, is_first: &[bool]) {
        self.permutations += 1.0;
        let first: Vec<usize> = (0..is_first.len()).filter(|run| is_first[*run]).collect();
        let mut max: f64 = 0.0;
        for at in self.order.iter().rev() {
            let t = self.metrics[*at].t(&first);
            max = max.max(t.unwrap_or(0.0));
            // A permutation that leaves a variant too few values counts against a difference in
            // that metric.
            if t.is_none() || max >= self.observed[*at] * TIE_FACTOR {
                self.at_least[*at] += 1.0;
            }
        }
    }

    /// The p-values, made monotonic: a smaller t never has a smaller p-value.
    fn adjusted_p(self) -> Vec<f64> {
        let mut adjusted_p = vec![0.0; self.metrics.len()];
        let mut max: f64 = 0.0;
        for at in self.order {
            max = max.max(self.at_least[*at] / self.permutations);
            adjusted_p[*at] = max;
        }
        adjusted_p
    }
}

/// Advances to the next permutation in lexicographic order (`false` before `true`). Returns `false`
/// after the last one.
fn next_permutation(is_first: &mut [bool]) -> bool {
    let Some(at) = is_first.windows(2).rposition(|pair| !pair[0] && pair[1]) else {
        return false;
    };
    is_first.swap(at, at + 1);
    // The tail is `true`s followed by `false`s, so reversing it gives the smallest tail.
    is_first[at + 2..].reverse();
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(values: &[f64]) -> Vec<Option<f64>> {
        values.iter().copied().map(Some).collect()
    }

    #[test]
    fn every_permutation_is_visited_once() {
        let mut permutation = [false, false, true, true];
        let mut seen = vec![permutation];
        while next_permutation(&mut permutation) {
            seen.push(permutation);
        }
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen.len(), 6);
        assert!(!next_permutation(&mut []) && !next_permutation(&mut [true, true]));
    }

    #[test]
    fn disjoint_values_are_extreme_in_only_two_permutations() {
        let metric = MetricSample::new(
            &known(&[1.0, 2.0, 3.0, 4.0, 5.0, 11.0, 12.0, 13.0, 14.0, 15.0]),
            0.0,
            1.0,
        );
        let p = p_values(std::slice::from_ref(&metric), 5, 10, 1000, 1).p[0];
        assert!((p - 2.0 / 252.0).abs() < 1e-12, "{p}");
        let p = p_values(&[metric], 5, 10, 200, 1).p[0];
        assert!((0.005..=0.03).contains(&p), "by random deals: {p}");
    }

    #[test]
    fn a_noisy_second_metric_raises_the_p_value() {
        let apart = MetricSample::new(
            &known(&[1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0, 9.0, 10.0]),
            0.0,
            1.0,
        );
        let noisy = MetricSample::new(
            &known(&[1.0, 6.0, 2.0, 7.0, 3.0, 8.0, 4.0, 9.0, 5.0, 10.0]),
            0.0,
            1.0,
        );
        let both = p_values(&[noisy, apart], 5, 10, 1000, 1).p;
        assert!(
            (both[1] - 4.0 / 252.0).abs() < 1e-12 && both[0] > 0.05,
            "{both:?}"
        );
    }

    #[test]
    fn permutations_that_leave_a_variant_too_few_values_count_against_a_difference() {
        // Of ten runs, two of the first variant and three of the second have a value.
        let mut values = known(&[1.0, 2.0]);
        values.extend([None; 3]);
        values.extend(known(&[8.0, 9.0, 10.0]));
        values.extend([None; 2]);
        let p = p_values(&[MetricSample::new(&values, 0.0, 1.0)], 5, 10, 1000, 1).p[0];
        // 52 of the 252 permutations leave a variant at most one of the five values.
        assert!(p > 52.0 / 252.0, "{p}");
    }

    #[test]
    fn a_metric_known_in_too_few_runs_is_not_significant() {
        let mut values = known(&[1.0, 2.0, 3.0, 4.0]);
        values.extend([Some(9.0), None, None, None]);
        assert_eq!(
            p_values(&[MetricSample::new(&values, 0.0, 1.0)], 4, 8, 100, 1).p,
            [1.0]
        );
    }
}
