//! Multiple-comparison correction by the weighted Holm procedure, which bounds the family-wise
//! error rate.
//!
//! It does not assume independence, which matters because metrics of the same runs are correlated.

use super::SIGNIFICANCE;
use crate::compare::sample::float;
use chaos_common::ordering::Order;

/// The weight of one test of a main metric and of one test of another metric. Each kind gets half
/// of the significance level, so that hundreds of secondary metrics do not cost the few main ones
/// their power.
pub(super) fn weights(main: usize, others: usize) -> [f64; 2] {
    [1.0 / float(main.max(1)), 1.0 / float(others.max(1))]
}

/// Adjusts the p-values of (p, weight) pairs, keeping their order.
pub(super) fn adjusted(tests: &[(f64, f64)]) -> Vec<f64> {
    let mut order: Vec<usize> = (0..tests.len()).collect();
    order.order_by(|a, b| (tests[*a].0 / tests[*a].1).total_cmp(&(tests[*b].0 / tests[*b].1)));
    let mut remaining: f64 = tests.iter().map(|(_, weight)| weight).sum();
    let mut max: f64 = 0.0;
    let mut found = vec![0.0; tests.len()];
    for at in order {
        let (p, weight) = tests[at];
        max = max.max((p * remaining / weight).min(1.0));
        found[at] = max;
        remaining -= weight;
    }
    found
}

/// The number of ways to assign the runs to two variants of these sizes.
pub(super) fn combinations(first: usize, second: usize) -> f64 {
    let few = first.min(second);
    (1..=few)
        .map(|at| float(first + second - few + at) / float(at))
        .product()
}

/// The factor on the detectable difference because both tests must agree, compared with the t-test
/// alone. Found by simulation: near 1 with many runs, and 1.25 if the permutation test passes only
/// when the variants' values do not overlap.
pub(super) fn power_penalty(sizes: [usize; 2], pairs: usize) -> f64 {
    let allowed = SIGNIFICANCE * combinations(sizes[0], sizes[1]) / (2.0 * float(pairs));
    1.05 + 0.2 / allowed.floor().max(1.0)
}

/// Whether a permutation test on variants of these sizes can be significant when `pairs` pairs are
/// compared.
pub fn is_testable(sizes: [usize; 2], pairs: usize) -> bool {
    // With equal sizes, swapping the two variants gives the same absolute difference.
    let same = if sizes[0] == sizes[1] { 2.0 } else { 1.0 };
    sizes.iter().all(|size| *size >= 2)
        && SIGNIFICANCE * combinations(sizes[0], sizes[1]) >= same * float(pairs)
}

/// The fewest runs per variant with which the test can be significant when `pairs` pairs are
/// compared.
pub fn runs_min(pairs: usize) -> usize {
    (2..)
        .find(|runs| is_testable([*runs; 2], pairs))
        .unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn close(found: &[f64], expected: &[f64]) {
        let is_close = found
            .iter()
            .zip(expected)
            .all(|(actual, other)| (actual - other).abs() < 1e-12);
        assert!(
            found.len() == expected.len() && is_close,
            "{found:?}, not {expected:?}"
        );
    }

    #[test]
    fn p_values_are_adjusted_for_all_tests() {
        // Holm's own example: 0.01 * 4, 0.02 * 3, 0.022 * 2 but not below the one before, 0.09 * 1.
        close(
            &adjusted(&[(0.02, 1.0), (0.01, 1.0), (0.022, 1.0), (0.09, 1.0)]),
            &[0.06, 0.04, 0.06, 0.09],
        );
        close(&adjusted(&[(0.5, 1.0), (0.6, 1.0)]), &[1.0, 1.0]);
        close(&adjusted(&[]), &[]);
    }

    #[test]
    fn tests_with_more_weight_are_adjusted_less() {
        // The second test has the smallest p per weight, so it comes first: 0.01 * 11 / 10. The
        // remaining weight is 1.
        close(&adjusted(&[(0.008, 1.0), (0.01, 10.0)]), &[0.011, 0.011]);
    }

    #[test]
    fn few_runs_need_a_larger_difference_for_both_tests_to_agree() {
        let costs = [(5, 1), (6, 1), (6, 4), (8, 1), (12, 1)]
            .map(|(runs, pairs)| power_penalty([runs; 2], pairs));
        assert_eq!(
            costs.map(|power_penalty| (power_penalty * 100.0).round() / 100.0),
            [1.25, 1.1, 1.25, 1.05, 1.05]
        );
    }

    #[test]
    fn too_few_runs_cannot_be_significant() {
        assert_eq!(
            [
                combinations(5, 5),
                combinations(2, 3),
                combinations(1, 9),
                combinations(0, 4)
            ],
            [252.0, 10.0, 10.0, 1.0]
        );
        let needed = [1, 2, 4, 5, 17, 18, 64].map(runs_min);
        assert_eq!(needed, [5, 6, 6, 7, 7, 8, 8]);
        assert!(is_testable([4, 6], 2) && !is_testable([4, 4], 1) && !is_testable([1, 500], 1));
    }
}
