//! The page's heading, summary, warnings and description of the method.

use std::collections::BTreeMap;

use maud::{Markup, html};

use super::{Content, VARIANTS_MAX};
use crate::analyze::compare::results::{Basis, ComparisonFindings, Drift, DriftFinding};
use crate::analyze::compare::values::value;
use crate::report::compare::overview::Overview;
use crate::report::compare::text::permutation_note;
use crate::report::html::summary::list;
use crate::report::html::table::{TableAttrs, more, table, truncated};
use crate::report::text::table::{Table, Titled};

const SENTENCES_MAX: usize = 200;

const NAMED_MAX: usize = 4;

/// The plan's name or, without a plan, the names of the variants.
pub(super) fn heading(content: Content<'_>) -> String {
    let variants = &content.findings.variants;
    match (content.plan, variants.split_first()) {
        (Some(plan), _) => truncated(plan.name),
        (None, None) => "Empty comparison".to_owned(),
        (None, Some((first, []))) => truncated(&first.name),
        (None, Some((first, others))) => {
            let named: Vec<&str> = others
                .iter()
                .take(NAMED_MAX)
                .map(|variant| variant.name.as_str())
                .collect();
            let more = others.len() - named.len();
            let more = if more > 0 {
                format!(" and {more} more")
            } else {
                String::new()
            };
            truncated(&format!(
                "{}{more} against {}",
                named.join(", "),
                first.name
            ))
        }
    }
}

/// Heading, what varies, how many runs, and their verdicts.
pub(super) fn header(content: Content<'_>) -> Markup {
    html! {
        h1 { (heading(content)) }
        p class="facts" { (subtitle(content)) }
        p class="facts" { (verdicts(content.findings)) }
    }
}

/// `plans/x.toml, seed 7; varies metadata.max.age.ms; 2 variants, 16 runs, compared with 5s`.
fn subtitle(content: Content<'_>) -> String {
    let findings = content.findings;
    let plan = content
        .plan
        .map(|plan| format!("{}, run order seed {}", plan.path, plan.seed));
    let keys = findings.varied_keys();
    let varies = (!keys.is_empty()).then(|| format!("varies {}", keys.join(", ")));
    let variants = findings.variants.len();
    let runs = findings
        .variants
        .iter()
        .map(|variant| variant.runs)
        .sum::<usize>();
    let plural = |count: usize| if count == 1 { "" } else { "s" };
    let mut counts = format!(
        "{variants} variant{}, {runs} run{}",
        plural(variants),
        plural(runs)
    );
    if let Some(first) = findings.variants.first()
        && variants > 1
    {
        counts.push_str(&format!(", compared with {}", first.name));
    }
    truncated(
        &plan
            .into_iter()
            .chain(varies)
            .chain([counts])
            .collect::<Vec<_>>()
            .join("; "),
    )
}

/// `Verdicts of all runs: 14 PASS, 2 HANG; 2 of them controls`.
fn verdicts(findings: &ComparisonFindings) -> String {
    let mut counts = BTreeMap::<&str, usize>::new();
    for run in &findings.runs {
        *counts.entry(run.verdict.word()).or_default() += 1;
    }
    let counts: Vec<String> = counts
        .into_iter()
        .map(|(verdict, count)| format!("{count} {verdict}"))
        .collect();
    let controls = findings.runs.iter().filter(|run| run.is_control).count();
    let controls = if controls > 0 {
        format!("; {controls} of them are controls")
    } else {
        String::new()
    };
    if counts.is_empty() {
        "There are no runs.".to_owned()
    } else {
        format!("Verdicts of all runs: {}{controls}", counts.join(", "))
    }
}

/// The overview and its warnings; the findings for each metric and the drift are folded away.
pub(super) fn section(findings: &ComparisonFindings, alerts: &[String]) -> Markup {
    let overview = Overview::of(findings, alerts);
    let warnings: Vec<String> = overview
        .warnings
        .iter()
        .map(|warning| format!("Warning: {warning}."))
        .collect();
    html! {
        @for alert in alerts { p class="sentence bad" { strong { (truncated(alert)) } } }
        @if let Some(audit) = overview.audit() { p class="note" { (audit) } }
        (
            table(
                &Titled::new("Key metrics by variant", overview.table(VARIANTS_MAX)),
                TableAttrs::with_id("table-overview")
            )
        )
        p class="sentence" { (truncated(&overview.sentence)) }
        @for note in &overview.notes { p class="note" { (note) } }
        @if !warnings.is_empty() {
            (list("warnings", &warnings, "warnings"))
        }
        @if !findings.summary.is_empty() || !findings.drift.is_empty() {
            details class="more" {
                summary { "Findings by metric" }
                @for sentence in findings.summary.iter().take(SENTENCES_MAX) {
                    p class="sentence" { (truncated(sentence)) }
                }
                (more(findings.summary.len().saturating_sub(SENTENCES_MAX), "sentences"))
                (
                    table(
                        &Titled::new("Drift during the comparison", drift(&findings.drift)),
                        TableAttrs::with_id("table-drift")
                    )
                )
            }
        }
    }
}

fn drift(drift: &[DriftFinding]) -> Table {
    let mut table = Table::new(&[
        "<metric",
        "<detected in",
        "<observation",
        "mean of the first variant",
    ]);
    for DriftFinding { name, unit, seen } in drift {
        let trend_text = |change: f64| {
            let word = if change > 0.0 { "rose" } else { "fell" };
            format!(
                "{word} by {} from the first run to the last",
                value(*unit, change.abs())
            )
        };
        let (source, observed, mean) = match seen {
            Drift::Control {
                run,
                order,
                value: of_control,
                mean,
            } => (
                format!("control {run}, run {order}"),
                value(*unit, *of_control),
                value(*unit, *mean),
            ),
            Drift::Trend { change } => ("all runs".to_owned(), trend_text(*change), String::new()),
            Drift::TrendOfVariant {
                variant: cell,
                change,
            } => (
                format!("runs of {cell}"),
                trend_text(*change),
                String::new(),
            ),
        };
        table.row([name.to_string(), source, observed, mean]);
    }
    table
}

pub(super) fn method(content: Content<'_>) -> Markup {
    let findings = content.findings;
    let basis = match findings.basis {
        Basis::Runs => "runs: differences between variants are tested against run-to-run variation",
        Basis::Seconds => {
            "per-second samples of one run per variant: run-to-run variation is unknown"
        }
    };
    let order = match (findings.basis, findings.is_interleaved) {
        (Basis::Seconds, _) => "one run each",
        (Basis::Runs, true) => "interleaved, so drift of the machine affects all variants equally",
        (Basis::Runs, false) => {
            "not interleaved, so drift of the machine can look like a difference"
        }
    };
    let min_runs = findings
        .variants
        .iter()
        .take(VARIANTS_MAX)
        .map(|variant| variant.runs)
        .min();
    html! {
        dl class="about" {
            dt { "observations" } dd { (basis) }
            dt { "order" } dd { (order) }
            dt { "family-wise significance level" } dd { (findings.significance * 100.0) " %" }
            dt { "tests" } dd { (findings.tests) }
            @if let Some(deals) = &findings.deals {
                dt { "permutations" } dd { (permutation_note(deals)) }
            }
            @if let (Some(min_runs), Some(needed)) = (min_runs, findings.runs_suggested) {
                dt { "runs per variant" }
                dd {
                    (min_runs) " or more; " (needed) " would detect two standard deviations with \
                                                      95 % power"
                }
            }
        }
        p class="note" {
            "A result that is not significant does not rule out a difference smaller than the \
             detectable one."
        }
    }
}
