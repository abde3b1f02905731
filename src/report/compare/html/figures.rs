//! Every metric in every variant, with the test result for each difference. Only main metrics and those that differ start expanded.

use maud::{Markup, html};

use super::CELLS_MAX;
use super::cells::more_cells;
use crate::analyze::compare::findings::{Basis, ComparisonFindings, DifferenceFinding, FigureFinding, Judgement, Middle};
use crate::analyze::compare::refresh::LONG_RUN_RATE;
use crate::analyze::compare::values::value;
use crate::analyze::compare::words::drift_tags;
use crate::report::compare::text::{is_shown, of_cell, other_names, p, range, signed};
use crate::report::html::table::{ROWS_MAX, more, shortened};

pub(super) fn section(findings: &ComparisonFindings) -> Markup {
    let (shown, others): (Vec<&FigureFinding>, Vec<&FigureFinding>) =
        findings.figures.iter().partition(|figure| is_shown(findings, figure));
    html! {
        (table(findings, &shown, "table-figures", "Main metrics, and others that differ"))
        @if !others.is_empty() {
            details class="more" {
                summary { "Other metrics (" (others.len()) ")" }
                (table(findings, &others, "table-other-figures", "Metrics without a significant difference, and rates of short windows"))
            }
        }
        (more_cells(findings))
        (notes(findings))
    }
}

/// One row per metric and variant. The row limit never splits a metric.
fn table(findings: &ComparisonFindings, figures: &[&FigureFinding], id: &str, title: &str) -> Markup {
    let rows = findings.cells.len().clamp(1, CELLS_MAX);
    let fit = ROWS_MAX / rows;
    let has_drift = figures.iter().any(|figure| !figure.drift.is_empty());
    let difference = match findings.basis {
        Basis::Runs => "difference of the means",
        Basis::Seconds => "difference of the means over seconds",
    };
    html! {
        @if !figures.is_empty() {
            div class="scroll" tabindex="0" role="region" aria-label=(title) {
                table class="figures" id=(id) {
                    caption { (title) }
                    thead {
                        tr {
                            th scope="col" class="text" { "metric" }
                            th scope="col" class="text" { "unit" }
                            th scope="col" class="text" { "variant" }
                            th scope="col" class="number" { "median" }
                            th scope="col" class="number" { (difference) }
                            th scope="col" class="number" { "p" }
                            th scope="col" class="text" { "result" }
                            @if has_drift { th scope="col" class="text" { "drift" } }
                        }
                    }
                    @for figure in figures.iter().take(fit) { (body(findings, figure, has_drift)) }
                }
            }
            (more(figures.len().saturating_sub(fit), "metrics"))
        }
    }
}

/// The rows of one metric. `has_drift` says whether the table has a drift column.
fn body(findings: &ComparisonFindings, figure: &FigureFinding, has_drift: bool) -> Markup {
    let rows = findings.cells.len().min(CELLS_MAX);
    html! {
        tbody {
            @for (at, cell) in findings.cells.iter().take(CELLS_MAX).enumerate() {
                tr {
                    @if at == 0 {
                        th scope="rowgroup" rowspan=(rows) class="text" {
                            (shortened(&figure.name.to_string()))
                            @if !figure.also.is_empty() { span class="about-figure" { "the same as " (shortened(&other_names(figure))) } }
                            @if !figure.about.is_empty() { span class="about-figure" { (shortened(&figure.about)) } }
                        }
                        td rowspan=(rows) class="text" { (figure.unit.name()) }
                    }
                    th scope="row" class="text" { (shortened(&cell.name)) }
                    (median(figure, at))
                    @match at.checked_sub(1).and_then(|at| figure.differences.get(at)) {
                        Some(difference) => (against(figure, difference)),
                        None => { td {} td {} td class="text" { "baseline" } },
                    }
                    @if has_drift { td class="text" { (drift_tags(figure, &[&cell.name])) } }
                }
            }
        }
    }
}

fn median(figure: &FigureFinding, cell: usize) -> Markup {
    let is_known = figure.cells[cell].median.is_some();
    html! { td class=(if is_known { "number" } else { "number unknown" }) { (of_cell(figure, cell)) } }
}

fn against(figure: &FigureFinding, difference: &DifferenceFinding) -> Markup {
    let by = difference.difference.map_or_else(String::new, |by| signed(figure, by));
    let interval = difference.interval.map_or_else(String::new, |interval| format!(" {}", range(figure, interval)));
    let class = if difference.judgement == Judgement::Difference { "text differs" } else { "text" };
    html! {
        td class="number" { (by) (interval) }
        td class="number" { (p(difference)) }
        td class=(class) { (in_words(figure, difference)) }
    }
}

/// Describes a judgement: the result, or why the test was inconclusive.
pub(super) fn in_words(figure: &FigureFinding, difference: &DifferenceFinding) -> String {
    match difference.judgement {
        _ if figure.name.metric == LONG_RUN_RATE => "calculated".to_owned(),
        Judgement::Difference if difference.difference.is_some_and(|by| by > 0.0) => "higher".to_owned(),
        Judgement::Difference => "lower".to_owned(),
        Judgement::NoDifferenceShown { smallest_detectable } => {
            format!("not significant; a difference of {} would have been detected", value(figure.unit, smallest_detectable))
        }
        Judgement::TooFewRuns { needed, is_apart } => {
            let apart = if is_apart { ", although the ranges do not overlap" } else { "" };
            format!("too few runs{apart}: {needed} per variant are needed")
        }
        Judgement::OneRunEach => "one run each: no test possible".to_owned(),
        Judgement::SameInEveryRun => "identical in every run".to_owned(),
        Judgement::NotMeasured => "not measured in this variant or the baseline".to_owned(),
        Judgement::KnownInFewRuns { known, of } => {
            format!("known in only {known} of the {of} runs of this variant or the baseline: not compared")
        }
    }
}

fn notes(findings: &ComparisonFindings) -> Markup {
    let mut intervals = findings.figures.iter().flat_map(|figure| &figure.cells).filter_map(|cell| cell.interval);
    let has_means = intervals.any(|interval| interval.of == Middle::Mean);
    html! {
        p class="note" {
            "Ranges are 99 % confidence intervals, not adjusted for multiple tests."
            @if has_means { " * marks an interval of the mean, by Student's t, truncated at 0; an interval of the median needs 8 runs." }
            @if findings.figures.iter().any(|figure| !figure.drift.is_empty()) {
                " Drift is a trend in all variants, a trend in this one (trend-of-cell), or an outlying control run; the "
                a href="#summary" { "summary" } " gives its size."
            }
            @if findings.tests > 0 { " p is adjusted for " (findings.tests) " tests." }
        }
    }
}
