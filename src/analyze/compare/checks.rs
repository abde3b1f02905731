//! Warns when runs may not be comparable: different plans, versions or machines, or unusable runs.
//!
//! Also reports lost, duplicated and reordered records.

use std::collections::{BTreeMap, BTreeSet};

use crate::analyze::compare::model::{CellRuns, RunFigures, Unit};
use crate::analyze::compare::values::value;
use crate::analyze::compare::words::named;
use crate::analyze::findings::Verdict;
use crate::digits::listed;

/// Varying a key with this prefix may change the Kafka version.
const KAFKA_KEY: &str = "cluster.kafka";

/// Properties that depend on the Kafka version.
const KAFKA_FACTS: [&str; 2] = ["kafka", "image"];

/// The most values of one property that a warning lists.
const VALUES_MAX: usize = 4;

/// Why a run is excluded from the comparison, if it is.
pub(super) fn left_out(run: &RunFigures) -> Option<String> {
    match run.verdict {
        Verdict::Unknown | Verdict::Interrupted => Some(run.verdict.word().to_owned()),
        Verdict::Pass | Verdict::Fail | Verdict::Hang => run.unconfirmed.clone(),
    }
}

pub(super) fn is_usable(run: &RunFigures) -> bool {
    left_out(run).is_none()
}

/// All warnings, in a fixed order.
pub(super) fn warnings(cells: &[CellRuns]) -> Vec<String> {
    let mut warnings = alerts(cells);
    warnings.extend(cells.iter().filter(|cell| !cell.is_control).flat_map(runs));
    warnings.extend(controls(cells));
    warnings.extend(plans(cells));
    warnings.extend(facts(cells, "version of", |run| &run.versions));
    warnings.extend(facts(cells, "machine:", |run| &run.machine));
    warnings
}

/// The warnings that reports show before everything else. Empty exactly if no run counted a lost, duplicated or reordered record.
///
/// The findings lack the counts of controls and excluded runs, so reports receive these alerts separately.
pub(crate) fn alerts(cells: &[CellRuns]) -> Vec<String> {
    let kinds = [("records.lost", "lost"), ("records.duplicated", "duplicated"), ("records.out-of-order", "reordered")];
    kinds.into_iter().filter_map(|(metric, what)| integrity(cells, metric, what)).collect()
}

/// Totals over all runs, including controls and excluded runs: a median would hide a loss in one of them.
fn integrity(cells: &[CellRuns], metric: &str, what: &str) -> Option<String> {
    let count = |run: &RunFigures| run.figures.iter().find(|figure| figure.name.metric == metric && figure.name.group.is_none())?.value;
    let of_variant = |cell: &CellRuns| {
        let counts: Vec<f64> = cell.runs.iter().filter_map(count).filter(|count| *count > 0.0).collect();
        let (total, runs) = (value(Unit::Count, counts.iter().sum()), if cell.is_control { "controls" } else { "runs" });
        (!counts.is_empty()).then(|| format!("{total} in variant {} ({} of {} {runs})", cell.name, counts.len(), cell.runs.len()))
    };
    let affected: Vec<String> = cells.iter().filter_map(of_variant).collect();
    (!affected.is_empty()).then(|| format!("Records {what}: {}", affected.join("; ")))
}

fn runs(cell: &CellRuns) -> Vec<String> {
    let count = |is_it: &dyn Fn(&RunFigures) -> bool| cell.runs.iter().filter(|run| is_it(run)).count();
    let with = |verdict: Verdict| count(&|run| run.verdict == verdict);
    let used_with = |verdict: Verdict| count(&|run| run.verdict == verdict && is_usable(run));
    let (unknown, interrupted) = (with(Verdict::Unknown), with(Verdict::Interrupted));
    let left_out = count(&|run| !is_usable(run));
    let (failed, hanging) = (used_with(Verdict::Fail), used_with(Verdict::Hang));
    let (all, name) = (cell.runs.len(), &cell.name);
    let mut warnings = Vec::new();
    if left_out > 0 {
        let unconfirmed = left_out - unknown - interrupted;
        let why = told(&[(unknown, "UNKNOWN"), (interrupted, "INTERRUPTED"), (unconfirmed, "with an unconfirmed step")]);
        let names: Vec<&str> = cell.runs.iter().filter(|run| !is_usable(run)).map(|run| run.name.as_str()).collect();
        warnings.push(format!("{left_out} of {all} runs of {name} are excluded: {why} ({})", named(&names)));
    }
    if failed + hanging > 0 {
        let why = told(&[(failed, "FAIL"), (hanging, "HANG")]);
        warnings.push(format!("{} of {all} runs of {name} did not pass but are included: {why}", failed + hanging));
    }
    warnings
}

/// `2 UNKNOWN and 1 INTERRUPTED`, omitting zero counts.
fn told(counts: &[(usize, &str)]) -> String {
    let words: Vec<String> = counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
    listed(&words.iter().map(String::as_str).collect::<Vec<_>>())
}

fn controls(cells: &[CellRuns]) -> Option<String> {
    let controls: Vec<&RunFigures> = cells.iter().filter(|cell| cell.is_control).flat_map(|cell| &cell.runs).collect();
    let left_out = controls.iter().filter(|run| !is_usable(run)).count();
    (left_out > 0).then(|| format!("{left_out} of {} control runs are unusable, so drift may go undetected", controls.len()))
}

fn plans(cells: &[CellRuns]) -> Vec<String> {
    let mut warnings = Vec::new();
    let common: BTreeSet<Option<&str>> = used(cells).map(|(_, run)| run.common_plan_sha256.as_deref()).collect();
    if common.len() > 1 {
        warnings.push("the plans differ in more than the varied settings".to_owned());
    }
    for cell in cells {
        let of_cell: BTreeSet<&str> = cell.runs.iter().filter(|run| is_usable(run)).map(|run| run.plan_sha256.as_str()).collect();
        if of_cell.len() > 1 {
            warnings.push(format!("runs of {} have {} different plans", cell.name, of_cell.len()));
        }
    }
    let all: BTreeSet<&str> = used(cells).map(|(_, run)| run.plan_sha256.as_str()).collect();
    if common.contains(&None) && all.len() > 1 && cells.iter().all(|cell| cell.settings.is_empty()) {
        warnings.push("the plans differ, so any of their settings may explain a difference".to_owned());
    }
    warnings
}

/// Warns of properties that differ between runs, unless they were varied on purpose.
fn facts(cells: &[CellRuns], what: &str, of: impl Fn(&RunFigures) -> &BTreeMap<String, String>) -> Vec<String> {
    // A key with the same value in all variants is not varied.
    let of_kafka: BTreeSet<&(String, String)> =
        cells.iter().flat_map(|cell| &cell.settings).filter(|(key, _)| key.starts_with(KAFKA_KEY)).collect();
    let is_varied = of_kafka.len() > of_kafka.iter().map(|(key, _)| key).collect::<BTreeSet<_>>().len();
    let names: BTreeSet<&str> = used(cells).flat_map(|(_, run)| of(run).keys()).map(String::as_str).collect();
    let mut warnings = Vec::new();
    for name in names.into_iter().filter(|name| !(is_varied && KAFKA_FACTS.contains(name))) {
        let mut values: Vec<(&str, Vec<&str>)> = Vec::new();
        for (cell, run) in used(cells) {
            // A missing value is not a difference: only runs that use an engine report its version.
            let Some(value) = of(run).get(name).map(String::as_str) else { continue };
            match values.iter_mut().find(|(known, _)| *known == value) {
                Some((_, names)) if names.contains(&cell) => {}
                Some((_, names)) => names.push(cell),
                None => values.push((value, vec![cell])),
            }
        }
        if values.len() > 1 {
            warnings.push(format!("runs differ in {what} {name}: {}", in_words(&values)));
        }
    }
    warnings
}

fn in_words(values: &[(&str, Vec<&str>)]) -> String {
    let mut words: Vec<String> = values.iter().take(VALUES_MAX).map(|(value, cells)| format!("{value} ({})", cells.join(", "))).collect();
    if values.len() > VALUES_MAX {
        words.push(format!("and {} more", values.len() - VALUES_MAX));
    }
    words.join("; ")
}

/// The usable runs, each with its variant's name.
fn used(cells: &[CellRuns]) -> impl Iterator<Item = (&str, &RunFigures)> {
    cells.iter().flat_map(|cell| cell.runs.iter().map(move |run| (cell.name.as_str(), run))).filter(|(_, run)| is_usable(run))
}
