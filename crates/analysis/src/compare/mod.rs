//! Tests whether runs with different settings differ significantly.
//!
//! Pure: takes runs as values ([`runs`]) and returns [`results`]. The caller starts or loads the
//! runs, and `report` renders the results.
//!
//! The method (see also docs/reference/compare.md):
//!
//! * **A run is one observation.** Records within a run share one cluster and one moment, so the
//!   noise is the variation between runs. Variant means are compared by Welch's t-test (`welch`),
//!   which does not assume equal variances.
//! * **Order matters.** Consecutive runs are correlated. The variance is inflated according to the
//!   lag-1 correlation of the residuals (`order`): not at all if variants alternate, and strongly
//!   if all runs of one variant came first.
//! * **The variance has a floor** (`sample`). Identical values are known only to the resolution of
//!   the measurement.
//! * **No distribution is assumed.** If outages last either 9 s or 13 s, all runs of a variant may
//!   agree by chance, and t would be extreme. Each difference must therefore also pass a
//!   permutation test (`permutation`). This is why few runs cannot be significant: with n each, two
//!   of the C(2n, n) permutations are as extreme as the observed one.
//! * **Multiple comparisons are corrected**: by Holm's procedure for the t-tests (`multiplicity`),
//!   and by the maximum t over all metrics for the permutation test. Both must be significant at 1
//!   %, so at most 1 in 100 comparisons of equal settings reports any difference.
//! * **Identical metrics are tested once** (`duplicates`).
//! * **Not significant does not mean equal.** Each such result states the difference that would be
//!   detected with 95 % power (`student`), with a margin for needing both tests to agree
//!   (`multiplicity`).

mod autocorrelation;
mod checks;
pub mod direction;
mod drift;
mod duplicates;
pub mod gate;
pub mod harm;
mod metrics;
mod multiplicity;
pub mod pace;
mod permutation;
pub mod refresh;
pub mod results;
pub mod runs;
mod sample;
mod seconds;
mod student;
pub mod text;
pub mod values;
mod welch;

use std::collections::BTreeMap;

use crate::compare::checks::{exclusion_reason, is_usable};
use crate::compare::metrics::UsableVariant;
use crate::compare::multiplicity::power_penalty;
pub use crate::compare::multiplicity::{is_testable, runs_min};
use crate::compare::results::{
    Basis, ComparisonFindings, DifferenceFinding, Judgement, LeftOutRun, MetricFinding, RunFinding,
    VariantFinding, VariantLatency,
};
use crate::compare::runs::{LatencyPoints, MetricName, RunMetrics, VariantRuns};
use crate::compare::sample::{float, median};
use crate::count::Count;
use chaos_common::ordering::Order;

/// The probability that a comparison reports any difference when there is none.
pub(crate) const SIGNIFICANCE: f64 = 0.01;

/// If drift would inflate a difference's variance by more than this factor, the variants do not
/// count as interleaved.
const EXPOSURE_MAX: f64 = 1.2;

/// The most runs per variant that are ever suggested.
const RUNS_MAX: usize = 1_000;

/// The settings of the permutation test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Seeds the random permutations. The same seed gives the same findings.
    pub(crate) seed: u64,
    /// The most permutations evaluated per pair of variants; beyond it, a random sample is used.
    /// The limit is raised if there are many pairs.
    pub(crate) permutations: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seed: 1,
            permutations: 4_999,
        }
    }
}

/// Compares each variant with the first. Without variants or usable runs, it finds nothing and does
/// not fail.
pub fn compare(variants: &[VariantRuns], options: Options) -> ComparisonFindings {
    let mut controls = UsableVariant {
        name: "",
        runs: Vec::new(),
    };
    let mut used = Vec::new();
    for variant in variants {
        let mut runs: Vec<&RunMetrics> = variant.runs.iter().filter(|run| is_usable(run)).collect();
        runs.order_by_key(|run| run.order);
        if variant.is_control {
            controls.runs.extend(runs);
        } else {
            used.push(UsableVariant {
                name: &variant.name,
                runs,
            });
        }
    }
    let basis = if used.len() > 1 && used.iter().all(|variant| variant.runs.len() == 1) {
        Basis::Seconds
    } else {
        Basis::Runs
    };
    let metrics::TestResults {
        mut metrics,
        tests,
        permutations,
    } = metrics::metrics(&used, basis, options);
    let findings: Vec<VariantFinding> = variants
        .iter()
        .filter(|variant| !variant.is_control)
        .zip(&used)
        .map(variant_finding)
        .collect();
    let drift = drift::drift(&used, &controls, &mut metrics);
    let is_interleaved = is_interleaved(&used);
    let mut warnings = checks::warnings(variants);
    if !is_interleaved && basis == Basis::Runs {
        warnings.push(
            "the variants were not interleaved, so drift of the machine can look like a difference"
                .to_owned(),
        );
    }
    warnings.extend(
        drift
            .iter()
            .filter(|drift| drift::can_change_answer(drift, &metrics))
            .map(|drift| text::drift(&drift.name, drift.unit, &drift.seen, is_interleaved)),
    );
    let mut found = ComparisonFindings {
        summary: Vec::new(),
        warnings,
        basis,
        significance: SIGNIFICANCE,
        tests,
        deals: permutations,
        runs_suggested: suggested_runs(basis, &metrics),
        variants: findings,
        harms: harm::findings(variants),
        runs: runs(variants),
        is_interleaved,
        drift,
        metrics,
    };
    found.summary = text::summary(&found);
    found
}

/// The runs per variant needed to detect a difference of two standard deviations with 95 % power,
/// given `tests` equally weighted tests over `pairs` pairs of variants.
pub fn runs_needed(tests: f64, pairs: usize) -> usize {
    let finds =
        |runs: &usize| is_testable([*runs; 2], pairs) && detectable_by(*runs, tests, pairs) <= 2.0;
    (2..RUNS_MAX).find(finds).unwrap_or(RUNS_MAX)
}

/// The difference, in standard deviations, that `runs` runs per variant detect with 95 % power.
fn detectable_by(runs: usize, tests: f64, pairs: usize) -> f64 {
    let errors = student::detectable(SIGNIFICANCE / tests.max(1.0), 2.0 * (float(runs) - 1.0));
    power_penalty([runs; 2], pairs) * errors * (2.0 / float(runs)).sqrt()
}

/// The suggested runs per variant, counting the tests that were run or would be with more runs.
fn suggested_runs(basis: Basis, metrics: &[MetricFinding]) -> Option<usize> {
    let is_tested = |difference: &&DifferenceFinding| {
        matches!(
            difference.judgement,
            Judgement::Difference
                | Judgement::NoDifferenceShown { .. }
                | Judgement::TooFewRuns { .. }
        )
    };
    let tested = |is_main: bool| {
        let metrics = metrics
            .iter()
            .filter(move |metric| metric.is_main == is_main);
        metrics
            .flat_map(|metric| &metric.differences)
            .filter(is_tested)
            .count()
    };
    let main = tested(true);
    let others = tested(false);
    let pairs = metrics.first().map_or(0, |metric| metric.differences.len());
    let share = if others > 0 { 2.0 } else { 1.0 };
    (basis == Basis::Runs && main > 0).then(|| runs_needed(share * float(main), pairs))
}

/// Whether drift would affect every variant as it affects the first.
fn is_interleaved(used: &[UsableVariant<'_>]) -> bool {
    let Some((first, others)) = used.split_first() else {
        return true;
    };
    others
        .iter()
        .filter(|variant| !variant.runs.is_empty() && !first.runs.is_empty())
        .all(|variant| {
            let weight = |variant: &UsableVariant<'_>| 1.0 / float(variant.runs.len());
            let mut positions: Vec<(u32, usize, f64)> = first
                .runs
                .iter()
                .map(|run| (run.order, 0, -weight(first)))
                .collect();
            positions.extend(
                variant
                    .runs
                    .iter()
                    .map(|run| (run.order, 1, weight(variant))),
            );
            positions.order_by_key(|(order, ..)| *order);
            let positions: Vec<(usize, f64)> = positions
                .into_iter()
                .map(|(_, variant, weight)| (variant, weight))
                .collect();
            autocorrelation::exposure(&positions) <= EXPOSURE_MAX
        })
}

fn variant_finding((variant, used): (&VariantRuns, &UsableVariant<'_>)) -> VariantFinding {
    let mut verdicts = BTreeMap::new();
    for run in &variant.runs {
        *verdicts.entry(run.verdict.word().to_owned()).or_default() += 1;
    }
    let unused = |run: &RunMetrics| {
        Some(LeftOutRun {
            name: run.name.clone(),
            verdict: run.verdict,
            why: exclusion_reason(run)?,
        })
    };
    VariantFinding {
        name: variant.name.clone(),
        settings: variant.settings.clone(),
        runs: used.runs.len(),
        left_out: variant.runs.iter().filter_map(unused).collect(),
        verdicts,
        latencies: latencies(&used.runs),
        outages_ms: outages_ms(&used.runs),
    }
}

/// The median outage of each incident.
fn outages_ms(runs: &[&RunMetrics]) -> Vec<Count> {
    let of_incident = |position: usize| {
        let mut known = runs.iter().filter_map(|run| run.outages_ms.get(position));
        let mut values = Vec::from_iter(known.clone().map(|ms| ms.at_least as f64));
        values.sort_by(f64::total_cmp);
        Some(Count {
            at_least: median(&values)?.round() as u64,
            is_exact: known.all(|ms| ms.is_exact),
        })
    };
    (0..).map_while(of_incident).collect()
}

fn runs(variants: &[VariantRuns]) -> Vec<RunFinding> {
    let of_variant = |variant: &VariantRuns, run: &RunMetrics| RunFinding {
        order: run.order,
        name: run.name.clone(),
        variant: variant.name.clone(),
        is_control: variant.is_control,
        started_at: run.started_at.clone(),
        verdict: run.verdict,
        left_out: exclusion_reason(run),
    };
    let mut runs: Vec<RunFinding> = variants
        .iter()
        .flat_map(|variant| variant.runs.iter().map(move |run| of_variant(variant, run)))
        .collect();
    runs.order_by_key(|run| run.order);
    runs
}

/// Latency by percentile, over the runs that have it.
fn latencies(runs: &[&RunMetrics]) -> Vec<VariantLatency> {
    let mut by_name: BTreeMap<&MetricName, Vec<&LatencyPoints>> = BTreeMap::new();
    for latency in runs.iter().flat_map(|run| &run.latencies) {
        by_name.entry(&latency.name).or_default().push(latency);
    }
    let point = |percentile: f64, of_runs: &[&LatencyPoints]| {
        let at = |latency: &&LatencyPoints| {
            latency
                .points
                .iter()
                .find(|(known, _)| known.total_cmp(&percentile).is_eq())
                .map(|(_, ms)| *ms)
        };
        let mut values: Vec<f64> = of_runs.iter().filter_map(at).collect();
        values.sort_by(f64::total_cmp);
        Some([
            percentile,
            median(&values)?,
            *values.first()?,
            *values.last()?,
        ])
    };
    let of_name = |(name, of_runs): (&MetricName, Vec<&LatencyPoints>)| VariantLatency {
        name: name.clone(),
        points: of_runs[0]
            .points
            .iter()
            .filter_map(|(percentile, _)| point(*percentile, &of_runs))
            .collect(),
    };
    by_name.into_iter().map(of_name).collect()
}

#[cfg(test)]
mod tests;
