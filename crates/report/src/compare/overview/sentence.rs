//! The overview's summary sentence: a variant's gains and costs, or why the runs are inconclusive.

use super::rows::{OverviewRow, REQUESTS};
use chaos_analysis::compare::direction::is_cost;
use chaos_analysis::compare::results::ComparisonFindings;
use chaos_analysis::compare::values::value;
use chaos_analysis::compare::{is_testable, runs_min};
use chaos_common::digits::{counted, listed};

const CLAUSES_MAX: usize = 2;

/// A notice if a variant has too few runs for any difference to be significant.
pub(super) fn too_few_runs(findings: &ComparisonFindings) -> Option<String> {
    let (baseline, others) = findings.variants.split_first()?;
    let short = others
        .iter()
        .filter(|variant| !is_testable([baseline.runs, variant.runs], others.len()));
    let fewest = short.map(|variant| variant.runs.min(baseline.runs)).min()?;
    let has = counted(fewest, "usable run");
    let needed = runs_min(others.len());
    let article = if findings
        .variants
        .iter()
        .all(|variant| variant.runs == fewest)
    {
        "each"
    } else {
        "a"
    };
    Some(format!(
        "To establish a difference in a measurement, use --repeat {needed}; {article} variant has \
         {has}."
    ))
}

/// The trade-off of the variant that differs in the most rows; `None` if no row differs.
pub(super) fn trade_off(
    findings: &ComparisonFindings,
    rows: &[OverviewRow<'_>],
    titles: &[String],
    has_too_few_runs: bool,
) -> Option<String> {
    let is_established = |row: &&OverviewRow<'_>| !(has_too_few_runs && row.is_calculated());
    let changes = |variant: usize| {
        rows.iter()
            .filter(is_established)
            .filter_map(move |row| Some((row, row.change(variant)?)))
    };
    let variant = (1..findings.variants.len()).max_by_key(|variant| changes(*variant).count())?;
    let mut named: Vec<(&OverviewRow<'_>, f64)> = Vec::new();
    for (row, delta) in changes(variant) {
        // A total grows with the length of the run, so a rate of the same family takes precedence
        // in either direction.
        let repeats = |(other, other_delta): &(&OverviewRow<'_>, f64)| {
            other.family() == row.family() && (delta * other_delta > 0.0 || row.metric == REQUESTS)
        };
        if !named.iter().any(repeats) {
            named.push((row, delta));
        }
    }
    let [gains, costs, neutral] = [Some(false), Some(true), None].map(|kind| {
        let of_kind = named
            .iter()
            .filter(|(row, delta)| is_cost(row.metric, *delta) == kind)
            .take(CLAUSES_MAX);
        let clauses: Vec<String> = of_kind
            .map(|(row, delta)| clause(row, variant, *delta))
            .collect();
        (!clauses.is_empty())
            .then(|| listed(&clauses.iter().map(String::as_str).collect::<Vec<_>>()))
    });
    let effect = match (gains, costs) {
        (Some(gains), Some(costs)) => format!("{gains}, but {costs}"),
        (Some(gains), None) => format!("{gains}, at no established cost"),
        (None, Some(costs)) => format!("{costs}, for no established benefit"),
        (None, None) => neutral?,
    };
    Some(format!(
        "`{}` instead of `{}` {effect}",
        titles[variant], titles[0]
    ))
}

fn clause(row: &OverviewRow<'_>, variant: usize, delta: f64) -> String {
    let verb = if delta > 0.0 { "raises" } else { "lowers" };
    let unit = row.finding.unit;
    // The test is of means, and medians need not move with them.
    match row.finding.variants[0]
        .median
        .zip(row.finding.variants[variant].median)
        .filter(|(from, to)| (to - from) * delta > 0.0)
    {
        Some((from, to)) => format!(
            "{verb} the {} from {} to {}",
            row.label,
            value(unit, from),
            value(unit, to)
        ),
        None => format!(
            "{verb} the {} by {} on average",
            row.label,
            value(unit, delta.abs())
        ),
    }
}
