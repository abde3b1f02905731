//! Tests whether runs with different settings differ significantly.
//!
//! Pure: takes runs as values ([`model`]) and returns [`findings`]. The caller starts or loads the runs, and `report` renders the results.
//!
//! The method (see also docs/reference/compare.md):
//!
//! * **A run is one observation.** Records within a run share one cluster and one moment, so the noise is the variation between runs.
//!   Variant means are compared by Welch's t-test (`welch`), which does not assume equal variances.
//! * **Order matters.** Consecutive runs are correlated. The variance is inflated according to the lag-1 correlation of the residuals
//!   (`order`): not at all if variants alternate, and strongly if all runs of one variant came first.
//! * **The variance has a floor** (`sample`). Identical values are known only to the resolution of the measurement.
//! * **No distribution is assumed.** If outages last either 9 s or 13 s, all runs of a variant may agree by chance, and t would be extreme.
//!   Each difference must therefore also pass a permutation test (`permutation`). This is why few runs cannot be significant: with n each,
//!   two of the C(2n, n) permutations are as extreme as the observed one.
//! * **Multiple comparisons are corrected**: by Holm's procedure for the t-tests (`multiplicity`), and by the maximum t over all metrics
//!   for the permutation test. Both must be significant at 1 %, so at most 1 in 100 comparisons of equal settings reports any difference.
//! * **Identical metrics are tested once** (`duplicates`).
//! * **Not significant does not mean equal.** Each such result states the difference that would be detected with 95 % power (`student`),
//!   with a margin for needing both tests to agree (`multiplicity`).

mod alike;
mod checks;
mod drift;
mod exchange;
mod figures;
pub mod findings;
pub(crate) mod gate;
pub mod model;
mod order;
pub(crate) mod refresh;
mod sample;
mod seconds;
mod student;
mod together;
pub mod values;
mod welch;
pub mod words;

use std::collections::BTreeMap;

pub(crate) use crate::analyze::compare::checks::alerts;
use crate::analyze::compare::checks::{is_usable, left_out};
use crate::analyze::compare::figures::UsedCell;
use crate::analyze::compare::findings::{
    Basis, CellFinding, CellLatency, ComparisonFindings, DifferenceFinding, FigureFinding, Judgement, LeftOutRun, RunFinding,
};
use crate::analyze::compare::model::{CellRuns, FigureName, LatencyPoints, RunFigures};
use crate::analyze::compare::sample::{float, median};
use crate::analyze::compare::together::{can_be_shown, cost};

/// The probability that a comparison reports any difference when there is none.
pub const SIGNIFICANCE: f64 = 0.01;

/// If drift would inflate a difference's variance by more than this factor, the variants do not count as interleaved.
const EXPOSURE_MAX: f64 = 1.2;

/// The most runs per variant that are ever suggested.
const RUNS_MAX: usize = 1_000;

/// The settings of the permutation test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Seeds the random permutations. The same seed gives the same findings.
    pub seed: u64,
    /// The most permutations evaluated per pair of variants; beyond it, a random sample is used. The limit is raised if there are many
    /// pairs.
    pub permutations: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self { seed: 1, permutations: 4_999 }
    }
}

/// Compares each variant with the first. Without variants or usable runs, it finds nothing and does not fail.
#[must_use]
pub fn compare(cells: &[CellRuns], options: Options) -> ComparisonFindings {
    let (mut controls, mut used) = (UsedCell { name: "", runs: Vec::new() }, Vec::new());
    for cell in cells {
        let mut runs: Vec<&RunFigures> = cell.runs.iter().filter(|run| is_usable(run)).collect();
        runs.sort_by_key(|run| run.order);
        if cell.is_control {
            controls.runs.extend(runs);
        } else {
            used.push(UsedCell { name: &cell.name, runs });
        }
    }
    let basis = if used.len() > 1 && used.iter().all(|cell| cell.runs.len() == 1) { Basis::Seconds } else { Basis::Runs };
    let figures::Asked { mut figures, tests, deals } = figures::figures(&used, basis, options);
    let findings: Vec<CellFinding> = cells.iter().filter(|cell| !cell.is_control).zip(&used).map(cell_finding).collect();
    let drift = drift::drift(&used, &controls, &mut figures);
    let is_interleaved = is_interleaved(&used);
    let mut warnings = checks::warnings(cells);
    if !is_interleaved && basis == Basis::Runs {
        warnings.push("the variants were not interleaved, so drift of the machine can look like a difference".to_owned());
    }
    warnings.extend(drift.iter().map(|drift| words::drift(&drift.name, drift.unit, &drift.seen, is_interleaved)));
    let mut found = ComparisonFindings {
        summary: Vec::new(),
        warnings,
        basis,
        significance: SIGNIFICANCE,
        tests,
        deals,
        runs_suggested: suggested(basis, &figures),
        cells: findings,
        runs: runs(cells),
        is_interleaved,
        drift,
        figures,
    };
    found.summary = words::summary(&found);
    found
}

/// The runs per variant needed to detect a difference of two standard deviations with 95 % power, given `tests` equally weighted tests over
/// `pairs` pairs of variants.
#[must_use]
pub fn runs_needed(tests: f64, pairs: usize) -> usize {
    let finds = |runs: &usize| can_be_shown(SIGNIFICANCE, [*runs; 2], pairs) && detectable_by(*runs, tests, pairs) <= 2.0;
    (2..RUNS_MAX).find(finds).unwrap_or(RUNS_MAX)
}

/// Whether any difference can be significant between two variants with these numbers of runs, when `pairs` pairs are compared.
pub(crate) fn can_differ(runs: [usize; 2], pairs: usize) -> bool {
    can_be_shown(SIGNIFICANCE, runs, pairs)
}

/// The fewest runs per variant with which a difference can be significant.
pub(crate) fn runs_min(pairs: usize) -> usize {
    together::runs_needed(SIGNIFICANCE, pairs)
}

/// The difference, in standard deviations, that `runs` runs per variant detect with 95 % power.
fn detectable_by(runs: usize, tests: f64, pairs: usize) -> f64 {
    let errors = student::detectable(SIGNIFICANCE / tests.max(1.0), 2.0 * (float(runs) - 1.0));
    cost(SIGNIFICANCE, [runs; 2], pairs) * errors * (2.0 / float(runs)).sqrt()
}

/// The suggested runs per variant, counting the tests that were run or would be with more runs.
fn suggested(basis: Basis, figures: &[FigureFinding]) -> Option<usize> {
    let is_asked = |difference: &&DifferenceFinding| {
        matches!(difference.judgement, Judgement::Difference | Judgement::NoDifferenceShown { .. } | Judgement::TooFewRuns { .. })
    };
    let asked = |is_main: bool| {
        let figures = figures.iter().filter(move |figure| figure.is_main == is_main);
        figures.flat_map(|figure| &figure.differences).filter(is_asked).count()
    };
    let (main, others) = (asked(true), asked(false));
    let pairs = figures.first().map_or(0, |figure| figure.differences.len());
    let share = if others > 0 { 2.0 } else { 1.0 };
    (basis == Basis::Runs && main > 0).then(|| runs_needed(share * float(main), pairs))
}

/// Whether drift would affect every variant as it affects the first.
fn is_interleaved(used: &[UsedCell<'_>]) -> bool {
    let Some((first, others)) = used.split_first() else { return true };
    others.iter().filter(|cell| !cell.runs.is_empty() && !first.runs.is_empty()).all(|cell| {
        let weight = |of: &UsedCell<'_>| 1.0 / float(of.runs.len());
        let mut places: Vec<(u32, usize, f64)> = first.runs.iter().map(|run| (run.order, 0, -weight(first))).collect();
        places.extend(cell.runs.iter().map(|run| (run.order, 1, weight(cell))));
        places.sort_by_key(|(order, ..)| *order);
        let places: Vec<(usize, f64)> = places.into_iter().map(|(_, cell, weight)| (cell, weight)).collect();
        order::exposure(&places) <= EXPOSURE_MAX
    })
}

fn cell_finding((cell, used): (&CellRuns, &UsedCell<'_>)) -> CellFinding {
    let mut verdicts = BTreeMap::new();
    cell.runs.iter().for_each(|run| *verdicts.entry(run.verdict.word().to_owned()).or_default() += 1);
    let unused = |run: &RunFigures| Some(LeftOutRun { name: run.name.clone(), verdict: run.verdict, why: left_out(run)? });
    CellFinding {
        name: cell.name.clone(),
        settings: cell.settings.clone(),
        runs: used.runs.len(),
        left_out: cell.runs.iter().filter_map(unused).collect(),
        verdicts,
        latencies: latencies(&used.runs),
    }
}

fn runs(cells: &[CellRuns]) -> Vec<RunFinding> {
    let of_cell = |cell: &CellRuns, run: &RunFigures| RunFinding {
        order: run.order,
        name: run.name.clone(),
        cell: cell.name.clone(),
        is_control: cell.is_control,
        started_at: run.started_at.clone(),
        verdict: run.verdict,
        left_out: left_out(run),
    };
    let mut runs: Vec<RunFinding> = cells.iter().flat_map(|cell| cell.runs.iter().map(move |run| of_cell(cell, run))).collect();
    runs.sort_by_key(|run| run.order);
    runs
}

/// Latency by percentile, over the runs that have it.
fn latencies(runs: &[&RunFigures]) -> Vec<CellLatency> {
    let mut by_name: BTreeMap<&FigureName, Vec<&LatencyPoints>> = BTreeMap::new();
    for latency in runs.iter().flat_map(|run| &run.latencies) {
        by_name.entry(&latency.name).or_default().push(latency);
    }
    let point = |percentile: f64, of_runs: &[&LatencyPoints]| {
        let at =
            |latency: &&LatencyPoints| latency.points.iter().find(|(known, _)| known.total_cmp(&percentile).is_eq()).map(|(_, ms)| *ms);
        let mut values: Vec<f64> = of_runs.iter().filter_map(at).collect();
        values.sort_by(f64::total_cmp);
        Some([percentile, median(&values)?, *values.first()?, *values.last()?])
    };
    let of_name = |(name, of_runs): (&FigureName, Vec<&LatencyPoints>)| CellLatency {
        name: name.clone(),
        points: of_runs[0].points.iter().filter_map(|(percentile, _)| point(*percentile, &of_runs)).collect(),
    };
    by_name.into_iter().map(of_name).collect()
}

#[cfg(test)]
mod tests;
