//! Every metric in every variant, with the test result for each difference. Only main metrics and
//! those that differ start expanded.

use maud::{Markup, html};

use super::VARIANTS_MAX;
use super::variants::more_variants;
use crate::compare::tables::{aliases, is_shown, median_text, p_value, range, signed};
use crate::html::table::{ROWS_MAX, more, truncated};
use chaos_analysis::compare::refresh::LONG_RUN_RATE;
use chaos_analysis::compare::results::{
    Basis, ComparisonFindings, DifferenceFinding, Judgement, MetricFinding, Statistic,
};
use chaos_analysis::compare::text::drift_tags;
use chaos_analysis::compare::values::value;

pub(super) fn section(findings: &ComparisonFindings) -> Markup {
    let (shown, others): (Vec<&MetricFinding>, Vec<&MetricFinding>) = findings
        .metrics
        .iter()
        .partition(|metric| is_shown(findings, metric));
    html! {
        (table(findings, &shown, "table-figures", "Main metrics, and others that differ"))
        @if !others.is_empty() {
            details class="more" {
                summary { "Other metrics (" (others.len()) ")" }
                (
                    table(
                        findings,
                        &others,
                        "table-other-figures",
                        "Metrics without a significant difference, and rates of short windows"
                    )
                )
            }
        }
        (more_variants(findings))
        (notes(findings))
    }
}

/// One row per metric and variant. The row limit never splits a metric.
fn table(
    findings: &ComparisonFindings,
    metrics: &[&MetricFinding],
    id: &str,
    title: &str,
) -> Markup {
    let rows = findings.variants.len().clamp(1, VARIANTS_MAX);
    let fit = ROWS_MAX / rows;
    let has_drift = metrics.iter().any(|metric| !metric.drift.is_empty());
    let difference = match findings.basis {
        Basis::Runs => "difference of the means",
        Basis::Seconds => "difference of the means over seconds",
    };
    html! {
        @if !metrics.is_empty() {
            div class="scroll" tabindex="0" role="region" aria-label=(title) {
                table class="figures" id=(id) {
                    caption { (title) }
                    thead {
                        tr {
                            @for title in ["metric", "unit", "variant"] {
                                th scope="col" class="text" { (title) }
                            }
                            @for title in ["median", difference, "p"] {
                                th scope="col" class="number" { (title) }
                            }
                            th scope="col" class="text" { "result" }
                            @if has_drift { th scope="col" class="text" { "drift" } }
                        }
                    }
                    @for metric in metrics.iter().take(fit) { (body(findings, metric, has_drift)) }
                }
            }
            (more(metrics.len().saturating_sub(fit), "metrics"))
        }
    }
}

/// The rows of one metric. `has_drift` says whether the table has a drift column.
fn body(findings: &ComparisonFindings, metric: &MetricFinding, has_drift: bool) -> Markup {
    let rows = findings.variants.len().min(VARIANTS_MAX);
    html! {
        tbody {
            @for (at, variant) in findings.variants.iter().take(VARIANTS_MAX).enumerate() {
                tr {
                    @if at == 0 {
                        th scope="rowgroup" rowspan=(rows) class="text" {
                            (truncated(&metric.name.to_string()))
                            @if !metric.also.is_empty() {
                                span class="about-figure" {
                                    "the same as " (truncated(&aliases(metric)))
                                }
                            }
                            @if !metric.about.is_empty() {
                                span class="about-figure" { (truncated(&metric.about)) }
                            }
                        }
                        td rowspan=(rows) class="text" { (metric.unit.name()) }
                    }
                    th scope="row" class="text" { (truncated(&variant.name)) }
                    td.number.unknown[
                        metric.variants[at].median.is_none()
                    ] { (median_text(metric, at)) }
                    @match at.checked_sub(1).and_then(|at| metric.differences.get(at)) {
                        Some(difference) => (difference_cells(metric, difference)),
                        None => { td {} td {} td class="text" { "baseline" } },
                    }
                    @if has_drift { td class="text" { (drift_tags(metric, &[&variant.name])) } }
                }
            }
        }
    }
}

fn difference_cells(metric: &MetricFinding, difference: &DifferenceFinding) -> Markup {
    let delta = difference
        .difference
        .map_or_else(String::new, |delta| signed(metric, delta));
    let interval = difference.interval.map_or_else(String::new, |interval| {
        format!(" {}", range(metric, interval))
    });
    let class = if difference.judgement == Judgement::Difference {
        "text differs"
    } else {
        "text"
    };
    html! {
        td class="number" { (delta) (interval) }
        td class="number" { (p_value(difference)) }
        td class=(class) { (judgement_text(metric, difference)) }
    }
}

/// Describes a judgement: the result, or why the test was inconclusive.
pub(super) fn judgement_text(metric: &MetricFinding, difference: &DifferenceFinding) -> String {
    match difference.judgement {
        _ if metric.name.metric == LONG_RUN_RATE => "calculated".to_owned(),
        Judgement::Difference if difference.difference.is_some_and(|delta| delta > 0.0) => {
            "higher".to_owned()
        }
        Judgement::Difference => "lower".to_owned(),
        Judgement::NoDifferenceShown {
            smallest_detectable,
        } => {
            format!(
                "not significant; a difference of {} would have been detected",
                value(metric.unit, smallest_detectable)
            )
        }
        Judgement::TooFewRuns { needed, is_apart } => {
            let overlap_note = if is_apart {
                ", although the ranges do not overlap"
            } else {
                ""
            };
            format!("too few runs{overlap_note}: {needed} per variant are needed")
        }
        Judgement::OneRunEach => "one run each: no test possible".to_owned(),
        Judgement::SameInEveryRun => "identical in every run".to_owned(),
        Judgement::LowerBound => "only a lower bound is known: not compared".to_owned(),
        Judgement::NotMeasured => "not measured in this variant or the baseline".to_owned(),
        Judgement::KnownInFewRuns { known, of } => {
            format!(
                "known in only {known} of the {of} runs of this variant or the baseline: not \
                 compared"
            )
        }
    }
}

fn notes(findings: &ComparisonFindings) -> Markup {
    let mut intervals = findings
        .metrics
        .iter()
        .flat_map(|metric| &metric.variants)
        .filter_map(|variant| variant.interval);
    let has_means = intervals.any(|interval| interval.of == Statistic::Mean);
    html! {
        p class="note" {
            "Ranges are 99 % confidence intervals, not adjusted for multiple tests."
            @if has_means {
                " * marks an interval of the mean, by Student's t, truncated at 0; an interval of \
                 the median needs 8 runs."
            }
            @if findings.metrics.iter().any(|metric| !metric.drift.is_empty()) {
                " Drift is a trend in all variants, a trend in this one (trend-of-cell), or an \
                 outlying control run; the "
                a href="#summary" { "findings" } " give its size."
            }
            @if findings.tests > 0 { " p is adjusted for " (findings.tests) " tests." }
        }
    }
}
