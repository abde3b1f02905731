//! Summarises every metric per variant and tests each variant against the first.

use std::collections::BTreeMap;

use crate::analyze::compare::alike::{Once, once};
use crate::analyze::compare::exchange::{Dealt, OTHER_SHARE, deals_max, p_values};
use crate::analyze::compare::findings::{Basis, Deals, DifferenceFinding, FigureFinding, Judgement};
use crate::analyze::compare::model::{FigureName, RunFigure, RunFigures};
use crate::analyze::compare::sample::{Sample, cell_figure, float, mean, variance_floor};
use crate::analyze::compare::together::{adjusted, can_be_shown, cost, runs_needed, ways, weights};
use crate::analyze::compare::welch::Welch;
use crate::analyze::compare::{Options, SIGNIFICANCE, seconds};

/// A variant with its usable runs, in run order.
#[derive(Clone, Debug)]
pub(super) struct UsedCell<'a> {
    pub(super) name: &'a str,
    pub(super) runs: Vec<&'a RunFigures>,
}

impl UsedCell<'_> {
    /// A metric's value in each run.
    pub(super) fn values(&self, name: &FigureName) -> Vec<Option<f64>> {
        self.runs.iter().map(|run| run.figures.iter().find(|figure| figure.name == *name)?.value).collect()
    }
}

/// A difference that can be tested.
struct Test {
    figure: usize,
    /// The index among the metric's differences.
    pair: usize,
    welch: Welch,
    is_main: bool,
}

/// The results of all tests.
pub(super) struct Asked {
    /// All metrics, main metrics first.
    pub(super) figures: Vec<FigureFinding>,
    /// The number of tests.
    pub(super) tests: usize,
    /// `None` if no permutation test was run.
    pub(super) deals: Option<Deals>,
}

/// Tests every metric for every pair of variants.
pub(super) fn figures(cells: &[UsedCell<'_>], basis: Basis, options: Options) -> Asked {
    let names = names(cells);
    // With single runs, equal values do not imply equal per-second series, so metrics are not merged.
    let asked = if basis == Basis::Runs { once(cells, names) } else { names.into_iter().map(Once::alone).collect() };
    let mut figures: Vec<FigureFinding> = asked.into_iter().map(|once| of_cells(cells, once)).collect();
    let mut tests = Vec::new();
    for (at, figure) in figures.iter_mut().enumerate() {
        for (pair, cell) in cells.iter().enumerate().skip(1) {
            let welch = match basis {
                Basis::Runs => of_runs(&cells[0], cell, figure, cells.len() - 1),
                Basis::Seconds => of_seconds(&cells[0], cell, figure),
            };
            let (difference, welch) = started(cell.name, basis, figure, pair, welch);
            figure.differences.push(difference);
            tests.extend(welch.map(|welch| Test { figure: at, pair: pair - 1, welch, is_main: figure.is_main }));
        }
    }
    let main = tests.iter().filter(|test| test.is_main).count();
    let [of_main, of_others] = weights(main, tests.len() - main);
    let weight = |test: &Test| if test.is_main { of_main } else { of_others };
    let p = adjusted(&tests.iter().map(|test| (test.welch.p(), weight(test))).collect::<Vec<_>>());
    tests.iter().zip(p).for_each(|(test, p)| difference_of(&mut figures, test).p_adjusted = Some(p));
    let deals = if basis == Basis::Runs { exchange(cells, &mut figures, &tests, options) } else { None };
    let all: f64 = tests.iter().map(weight).sum();
    for test in &tests {
        let sizes = [0, test.pair + 1].map(|cell| figures[test.figure].cells[cell].runs);
        let cost = if basis == Basis::Runs { cost(SIGNIFICANCE, sizes, cells.len() - 1) } else { 1.0 };
        let smallest_detectable = cost * test.welch.detectable(SIGNIFICANCE * weight(test) / all);
        let difference = difference_of(&mut figures, test);
        difference.judgement = judged(difference, smallest_detectable);
    }
    Asked { figures, tests: tests.len(), deals }
}

/// The metrics of all runs: main metrics first, then in order of first appearance.
fn names<'a>(cells: &[UsedCell<'a>]) -> Vec<&'a RunFigure> {
    let mut seen = BTreeMap::new();
    for figure in cells.iter().flat_map(|cell| &cell.runs).flat_map(|run| &run.figures) {
        let next = seen.len();
        seen.entry(&figure.name).or_insert((next, figure));
    }
    let mut figures: Vec<(usize, &RunFigure)> = seen.into_values().collect();
    figures.sort_by_key(|(order, figure)| (!figure.is_main, *order));
    figures.into_iter().map(|(_, figure)| figure).collect()
}

fn of_cells(cells: &[UsedCell<'_>], Once { figure, also }: Once<'_>) -> FigureFinding {
    let of_cell = |cell: &UsedCell<'_>| {
        let values = cell.values(&figure.name);
        let known: Vec<f64> = values.iter().flatten().copied().collect();
        let unknown = values.len() - known.len();
        cell_figure(known, unknown, figure.unit)
    };
    FigureFinding {
        name: figure.name.clone(),
        also,
        unit: figure.unit,
        is_main: figure.is_main,
        about: figure.about.clone(),
        cells: cells.iter().map(of_cell).collect(),
        differences: Vec::new(),
        drift: Vec::new(),
    }
}

/// A test, or the reason why none is possible.
type Tested = Result<Welch, Judgement>;

fn of_runs(first: &UsedCell<'_>, second: &UsedCell<'_>, figure: &FigureFinding, pairs: usize) -> Tested {
    let [from, to] = [first, second].map(|cell| in_sequence(cell, &figure.name));
    let [of_first, of_second] = [&from, &to].map(|values| values.iter().map(|(_, value)| *value).collect::<Vec<f64>>());
    let samples = [Sample::of(&of_first, figure.unit), Sample::of(&of_second, figure.unit)];
    let [Some(one), Some(other)] = samples else { return Err(Judgement::NotMeasured) };
    if let Some(few) = known_in_few([(from.len(), first.runs.len()), (to.len(), second.runs.len())]) {
        return Err(few);
    }
    let is_known_in_all = from.len() == first.runs.len() && to.len() == second.runs.len();
    if is_known_in_all && of_second.iter().chain(&of_first).all(|value| value.total_cmp(&of_first[0]).is_eq()) {
        return Err(Judgement::SameInEveryRun);
    }
    if !can_be_shown(SIGNIFICANCE, [from.len(), to.len()], pairs) {
        return Err(Judgement::TooFewRuns { needed: runs_needed(SIGNIFICANCE, pairs), is_apart: are_apart(&of_first, &of_second) });
    }
    let mut observations: Vec<(u32, usize, f64)> = from.iter().map(|(order, value)| (*order, 0, *value)).collect();
    observations.extend(to.iter().map(|(order, value)| (*order, 1, *value)));
    observations.sort_by_key(|(order, ..)| *order);
    let observations: Vec<(usize, f64)> = observations.into_iter().map(|(_, cell, value)| (cell, value)).collect();
    Ok(Welch::of_runs([one, other], &observations))
}

/// Rejects the test if a variant has the metric in fewer than half of its runs. Takes (known, total) counts and reports the worse one.
fn known_in_few(cells: [(usize, usize); 2]) -> Option<Judgement> {
    let few = cells.into_iter().filter(|(known, of)| 2 * known < *of);
    let worst = few.min_by(|(known, of), (other_known, other_of)| (known * other_of).cmp(&(other_known * of)));
    worst.map(|(known, of)| Judgement::KnownInFewRuns { known, of })
}

/// The position and value of each run in which the metric is known.
fn in_sequence(cell: &UsedCell<'_>, name: &FigureName) -> Vec<(u32, f64)> {
    cell.runs.iter().zip(cell.values(name)).filter_map(|(run, value)| Some((run.order, value?))).collect()
}

/// Whether the two ranges of values do not overlap.
fn are_apart(one: &[f64], other: &[f64]) -> bool {
    let ends = |values: &[f64]| values.iter().fold((f64::INFINITY, f64::NEG_INFINITY), |(min, max), v| (min.min(*v), max.max(*v)));
    let ((one_min, one_max), (other_min, other_max)) = (ends(one), ends(other));
    one_max < other_min || other_max < one_min
}

fn of_seconds(first: &UsedCell<'_>, second: &UsedCell<'_>, figure: &FigureFinding) -> Tested {
    if [first, second].iter().any(|cell| cell.values(&figure.name).iter().flatten().next().is_none()) {
        return Err(Judgement::NotMeasured);
    }
    let series = |cell: &UsedCell<'_>| cell.runs.iter().flat_map(|run| &run.series).find(|series| series.name == figure.name).cloned();
    let welch = series(first).zip(series(second)).and_then(|(first, second)| seconds::welch(&first, &second));
    welch.ok_or(Judgement::OneRunEach)
}

/// A difference before the multiple-comparison correction.
fn started(cell: &str, basis: Basis, figure: &FigureFinding, pair: usize, tested: Tested) -> (DifferenceFinding, Option<Welch>) {
    let means = figure.cells[0].mean.zip(figure.cells[pair].mean);
    let welch = tested.ok();
    let finding = DifferenceFinding {
        cell: cell.to_owned(),
        basis,
        difference: welch.map(|welch| welch.difference).or_else(|| means.map(|(from, to)| to - from)),
        interval: welch.and_then(|welch| welch.interval()),
        p: welch.map(|welch| welch.p()),
        p_adjusted: None,
        p_permutation: None,
        judgement: tested.err().unwrap_or(Judgement::NotMeasured),
    };
    (finding, welch)
}

fn difference_of<'a>(figures: &'a mut [FigureFinding], test: &Test) -> &'a mut DifferenceFinding {
    &mut figures[test.figure].differences[test.pair]
}

/// Runs the permutation test, only for pairs in which the t-test found a difference.
fn exchange(cells: &[UsedCell<'_>], figures: &mut [FigureFinding], tests: &[Test], options: Options) -> Option<Deals> {
    let pairs = cells.len().saturating_sub(1);
    let mut most: Option<Deals> = None;
    for pair in 0..pairs {
        let of_pair: Vec<&Test> = tests.iter().filter(|test| test.pair == pair).collect();
        let is_found = |test: &&Test| figures[test.figure].differences[pair].p_adjusted.is_some_and(|p| p <= SIGNIFICANCE);
        if !of_pair.iter().any(is_found) {
            continue;
        }
        let dealt: Vec<Dealt> = of_pair.iter().map(|test| dealt(&cells[0], &cells[pair + 1], &figures[test.figure])).collect();
        let (first, second) = (cells[0].runs.len(), cells[pair + 1].runs.len());
        let answer = p_values(&dealt, first, first + second, deals_max(options.permutations, pairs), options.seed);
        let deals = Deals { ways: ways(first, second), looked_at: answer.deals, p_min: (float(pairs) / answer.deals).min(1.0) };
        most = most.filter(|most| most.ways >= deals.ways).or(Some(deals));
        for (test, p) in of_pair.into_iter().zip(answer.p) {
            // Pairs are permuted separately, so apply a Bonferroni correction over the pairs.
            difference_of(figures, test).p_permutation = Some((p * float(pairs)).min(1.0));
        }
    }
    most
}

fn dealt(first: &UsedCell<'_>, second: &UsedCell<'_>, figure: &FigureFinding) -> Dealt {
    let mut values = first.values(&figure.name);
    values.extend(second.values(&figure.name));
    let known: Vec<f64> = values.iter().flatten().copied().collect();
    let floor = variance_floor(figure.unit, mean(&known).unwrap_or(0.0));
    Dealt::new(&values, floor, if figure.is_main { 1.0 } else { OTHER_SHARE })
}

/// Both the t-test and the permutation test must be significant. A comparison of seconds has only the t-test.
fn judged(difference: &DifferenceFinding, smallest_detectable: f64) -> Judgement {
    let is_shown = |p: Option<f64>| p.is_some_and(|p| p <= SIGNIFICANCE);
    let by_exchange = difference.basis == Basis::Seconds || is_shown(difference.p_permutation);
    if is_shown(difference.p_adjusted) && by_exchange {
        Judgement::Difference
    } else {
        Judgement::NoDifferenceShown { smallest_detectable }
    }
}
