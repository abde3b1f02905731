//! Summarises every metric per variant and tests each variant against the first.

use std::collections::BTreeMap;

use crate::compare::duplicates::{DistinctMetric, distinct};
use crate::compare::multiplicity::{
    adjusted, combinations, is_testable, power_penalty, runs_min, weights,
};
use crate::compare::permutation::{MetricSample, SECONDARY_WEIGHT, p_values, permutations_max};
use crate::compare::results::{
    Basis, DifferenceFinding, Judgement, MetricFinding, Permutations, VariantMetric,
};
use crate::compare::runs::{MetricName, RunMetric, RunMetrics};
use crate::compare::sample::{Sample, float, mean, median, summary_statistics, variance_floor};
use crate::compare::welch::Welch;
use crate::compare::{Options, SIGNIFICANCE, seconds};
use chaos_common::ordering::Order;

/// A variant with its usable runs, in run order.
#[derive(Clone, Debug)]
pub(super) struct UsableVariant<'a> {
    pub(super) name: &'a str,
    pub(super) runs: Vec<&'a RunMetrics>,
}

impl UsableVariant<'_> {
    fn of_each_run(&self, name: &MetricName) -> Vec<Option<&RunMetric>> {
        self.runs
            .iter()
            .map(|run| run.metrics.iter().find(|metric| metric.name == *name))
            .collect()
    }

    /// Each run's value. If a run has only a lower bound, there are none, because the other runs
    /// alone would look too good.
    pub(super) fn values(&self, name: &MetricName) -> Vec<Option<f64>> {
        let metrics = self.of_each_run(name);
        if has_bound(&metrics) {
            return vec![None; metrics.len()];
        }
        metrics.into_iter().map(|metric| metric?.value).collect()
    }

    /// A lower bound of the median, if a run has only a lower bound. 0 is none.
    pub(super) fn median_bound(&self, name: &MetricName) -> Option<f64> {
        let metrics = self.of_each_run(name);
        if !has_bound(&metrics) {
            return None;
        }
        let bounds = metrics.into_iter().flatten();
        let mut bounds = Vec::from_iter(bounds.filter_map(|run| run.value.or(run.at_least)));
        bounds.sort_by(f64::total_cmp);
        median(&bounds).filter(|bound| *bound > 0.0)
    }

    pub(super) fn known_values(&self, name: &MetricName) -> Vec<f64> {
        self.values(name).into_iter().flatten().collect()
    }

    /// The known values, each with the position of its run.
    pub(super) fn in_sequence(&self, name: &MetricName) -> Vec<(u32, f64)> {
        self.runs
            .iter()
            .zip(self.values(name))
            .filter_map(|(run, value)| Some((run.order, value?)))
            .collect()
    }
}

fn has_bound(metrics: &[Option<&RunMetric>]) -> bool {
    let mut known = metrics.iter().flatten();
    known.any(|metric| metric.at_least.is_some())
}

struct Test {
    metric: usize,
    /// The index among the metric's differences.
    pair: usize,
    welch: Welch,
    is_main: bool,
}

pub(super) struct TestResults {
    /// All metrics, main metrics first.
    pub(super) metrics: Vec<MetricFinding>,
    pub(super) tests: usize,
    /// `None` if no permutation test was run.
    pub(super) permutations: Option<Permutations>,
}

pub(super) fn metrics(
    variants: &[UsableVariant<'_>],
    basis: Basis,
    options: Options,
) -> TestResults {
    let names = names(variants);
    // With single runs, equal values do not imply equal per-second series, so metrics are not
    // merged.
    let distinct_metrics = if basis == Basis::Runs {
        distinct(variants, names)
    } else {
        names
            .into_iter()
            .map(DistinctMetric::without_aliases)
            .collect()
    };
    let mut metrics: Vec<MetricFinding> = distinct_metrics
        .into_iter()
        .map(|merged| summarise(variants, merged))
        .collect();
    let mut tests = Vec::new();
    for (at, metric) in metrics.iter_mut().enumerate() {
        for (pair, variant) in variants.iter().enumerate().skip(1) {
            let is_bounded = [0, pair]
                .iter()
                .any(|at| metric.variants[*at].at_least.is_some());
            let welch = match basis {
                _ if is_bounded => Err(Judgement::LowerBound),
                Basis::Runs => compare_runs(&variants[0], variant, metric, variants.len() - 1),
                Basis::Seconds => compare_seconds(&variants[0], variant, metric),
            };
            let (difference, welch) = unadjusted(variant.name, basis, metric, pair, welch);
            metric.differences.push(difference);
            tests.extend(welch.map(|welch| Test {
                metric: at,
                pair: pair - 1,
                welch,
                is_main: metric.is_main,
            }));
        }
    }
    let main = tests.iter().filter(|test| test.is_main).count();
    let [of_main, of_others] = weights(main, tests.len() - main);
    let weight = |test: &Test| if test.is_main { of_main } else { of_others };
    let p = adjusted(
        &tests
            .iter()
            .map(|test| (test.welch.p(), weight(test)))
            .collect::<Vec<_>>(),
    );
    for (test, p) in tests.iter().zip(p) {
        difference_of(&mut metrics, test).p_adjusted = Some(p);
    }
    let permutations = if basis == Basis::Runs {
        permutation_test(variants, &mut metrics, &tests, options)
    } else {
        None
    };
    let all: f64 = tests.iter().map(weight).sum();
    for test in &tests {
        let sizes = [0, test.pair + 1].map(|variant| metrics[test.metric].variants[variant].runs);
        let cost = if basis == Basis::Runs {
            power_penalty(sizes, variants.len() - 1)
        } else {
            1.0
        };
        let smallest_detectable = cost * test.welch.detectable(SIGNIFICANCE * weight(test) / all);
        let difference = difference_of(&mut metrics, test);
        difference.judgement = judge(difference, smallest_detectable);
    }
    TestResults {
        metrics,
        tests: tests.len(),
        permutations,
    }
}

/// The metrics of all runs: main metrics first, then in order of first appearance.
fn names<'a>(variants: &[UsableVariant<'a>]) -> Vec<&'a RunMetric> {
    let mut seen = BTreeMap::new();
    for metric in variants
        .iter()
        .flat_map(|variant| &variant.runs)
        .flat_map(|run| &run.metrics)
    {
        let next = seen.len();
        seen.entry(&metric.name).or_insert((next, metric));
    }
    let mut metrics: Vec<(usize, &RunMetric)> = seen.into_values().collect();
    metrics.order_by_key(|(order, metric)| (!metric.is_main, *order));
    metrics.into_iter().map(|(_, metric)| metric).collect()
}

fn summarise(
    variants: &[UsableVariant<'_>],
    DistinctMetric {
        metric,
        aliases: also,
    }: DistinctMetric<'_>,
) -> MetricFinding {
    let of_variant = |variant: &UsableVariant<'_>| {
        let known = variant.known_values(&metric.name);
        let unknown = variant.runs.len() - known.len();
        VariantMetric {
            at_least: variant.median_bound(&metric.name),
            ..summary_statistics(known, unknown, metric.unit)
        }
    };
    MetricFinding {
        name: metric.name.clone(),
        also,
        unit: metric.unit,
        is_main: metric.is_main,
        about: metric.about.clone(),
        variants: variants.iter().map(of_variant).collect(),
        differences: Vec::new(),
        drift: Vec::new(),
    }
}

/// A test, or the reason why none is possible.
type TestOutcome = Result<Welch, Judgement>;

fn compare_runs(
    first: &UsableVariant<'_>,
    second: &UsableVariant<'_>,
    metric: &MetricFinding,
    pairs: usize,
) -> TestOutcome {
    let [from, to] = [first, second].map(|variant| variant.in_sequence(&metric.name));
    let [of_first, of_second] =
        [&from, &to].map(|values| values.iter().map(|(_, value)| *value).collect::<Vec<f64>>());
    let samples = [
        Sample::of(&of_first, metric.unit),
        Sample::of(&of_second, metric.unit),
    ];
    let [Some(baseline), Some(other)] = samples else {
        return Err(Judgement::NotMeasured);
    };
    if let Some(few) = known_in_few([
        (from.len(), first.runs.len()),
        (to.len(), second.runs.len()),
    ]) {
        return Err(few);
    }
    let is_known_in_all = from.len() == first.runs.len() && to.len() == second.runs.len();
    if is_known_in_all
        && of_second
            .iter()
            .chain(&of_first)
            .all(|value| value.total_cmp(&of_first[0]).is_eq())
    {
        return Err(Judgement::SameInEveryRun);
    }
    if !is_testable([from.len(), to.len()], pairs) {
        return Err(Judgement::TooFewRuns {
            needed: runs_min(pairs),
            is_apart: are_disjoint(&of_first, &of_second),
        });
    }
    let mut observations: Vec<(u32, usize, f64)> = from
        .iter()
        .map(|(order, value)| (*order, 0, *value))
        .collect();
    observations.extend(to.iter().map(|(order, value)| (*order, 1, *value)));
    observations.order_by_key(|(order, ..)| *order);
    let observations: Vec<(usize, f64)> = observations
        .into_iter()
        .map(|(_, variant, value)| (variant, value))
        .collect();
    Ok(Welch::of_runs([baseline, other], &observations))
}

/// Rejects the test if a variant has the metric in fewer than half of its runs. Takes (known,
/// total) counts and reports the worse one.
fn known_in_few(variants: [(usize, usize); 2]) -> Option<Judgement> {
    let few = variants
        .into_iter()
        .filter(|(known, total)| 2 * known < *total);
    let worst = few.min_by(|(known, total), (other_known, other_of)| {
        (known * other_of).cmp(&(other_known * total))
    });
    worst.map(|(known, total)| Judgement::KnownInFewRuns { known, of: total })
}

/// Whether the two ranges of values do not overlap.
fn are_disjoint(first: &[f64], other: &[f64]) -> bool {
    let ends = |values: &[f64]| {
        values
            .iter()
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(min, max), v| {
                (min.min(*v), max.max(*v))
            })
    };
    let (one_min, one_max) = ends(first);
    let (other_min, other_max) = ends(other);
    one_max < other_min || other_max < one_min
}

fn compare_seconds(
    first: &UsableVariant<'_>,
    second: &UsableVariant<'_>,
    metric: &MetricFinding,
) -> TestOutcome {
    if [first, second]
        .iter()
        .any(|variant| variant.known_values(&metric.name).is_empty())
    {
        return Err(Judgement::NotMeasured);
    }
    let series = |variant: &UsableVariant<'_>| {
        variant
            .runs
            .iter()
            .flat_map(|run| &run.series)
            .find(|series| series.name == metric.name)
            .cloned()
    };
    let welch = series(first)
        .zip(series(second))
        .and_then(|(first, second)| seconds::welch(&first, &second));
    welch.ok_or(Judgement::OneRunEach)
}

/// A difference before the multiple-comparison correction.
fn unadjusted(
    variant: &str,
    basis: Basis,
    metric: &MetricFinding,
    pair: usize,
    tested: TestOutcome,
) -> (DifferenceFinding, Option<Welch>) {
    let means = metric.variants[0].mean.zip(metric.variants[pair].mean);
    let welch = tested.ok();
    let finding = DifferenceFinding {
        variant: variant.to_owned(),
        basis,
        difference: welch
            .map(|welch| welch.difference)
            .or_else(|| means.map(|(from, to)| to - from)),
        interval: welch.and_then(|welch| welch.interval()),
        p: welch.map(|welch| welch.p()),
        p_adjusted: None,
        p_permutation: None,
        judgement: tested.err().unwrap_or(Judgement::NotMeasured),
    };
    (finding, welch)
}

fn difference_of<'a>(metrics: &'a mut [MetricFinding], test: &Test) -> &'a mut DifferenceFinding {
    &mut metrics[test.metric].differences[test.pair]
}

/// Runs the permutation test, only for pairs in which the t-test found a difference.
fn permutation_test(
    variants: &[UsableVariant<'_>],
    metrics: &mut [MetricFinding],
    tests: &[Test],
    options: Options,
) -> Option<Permutations> {
    let pairs = variants.len().saturating_sub(1);
    let mut largest: Option<Permutations> = None;
    for pair in 0..pairs {
        let of_pair: Vec<&Test> = tests.iter().filter(|test| test.pair == pair).collect();
        let is_found = |test: &&Test| {
            metrics[test.metric].differences[pair]
                .p_adjusted
                .is_some_and(|p| p <= SIGNIFICANCE)
        };
        if !of_pair.iter().any(is_found) {
            continue;
        }
        let samples: Vec<MetricSample> = of_pair
            .iter()
            .map(|test| metric_sample(&variants[0], &variants[pair + 1], &metrics[test.metric]))
            .collect();
        let first = variants[0].runs.len();
        let second = variants[pair + 1].runs.len();
        let result = p_values(
            &samples,
            first,
            first + second,
            permutations_max(options.permutations, pairs),
            options.seed,
        );
        let permutations = Permutations {
            ways: combinations(first, second),
            evaluated: result.permutations,
            p_min: (float(pairs) / result.permutations).min(1.0),
        };
        largest = largest
            .filter(|largest| largest.ways >= permutations.ways)
            .or(Some(permutations));
        for (test, p) in of_pair.into_iter().zip(result.p) {
            // Pairs are permuted separately, so apply a Bonferroni correction over the pairs.
            difference_of(metrics, test).p_permutation = Some((p * float(pairs)).min(1.0));
        }
    }
    largest
}

fn metric_sample(
    first: &UsableVariant<'_>,
    second: &UsableVariant<'_>,
    metric: &MetricFinding,
) -> MetricSample {
    let mut values = first.values(&metric.name);
    values.extend(second.values(&metric.name));
    let known: Vec<f64> = values.iter().flatten().copied().collect();
    let floor = variance_floor(metric.unit, mean(&known).unwrap_or(0.0));
    MetricSample::new(
        &values,
        floor,
        if metric.is_main {
            1.0
        } else {
            SECONDARY_WEIGHT
        },
    )
}

/// Both the t-test and the permutation test must be significant. A comparison of seconds has only
/// the t-test.
fn judge(difference: &DifferenceFinding, smallest_detectable: f64) -> Judgement {
    let is_significant = |p: Option<f64>| p.is_some_and(|p| p <= SIGNIFICANCE);
    let by_permutation =
        difference.basis == Basis::Seconds || is_significant(difference.p_permutation);
    if is_significant(difference.p_adjusted) && by_permutation {
        Judgement::Difference
    } else {
        Judgement::NoDifferenceShown {
            smallest_detectable,
        }
    }
}
