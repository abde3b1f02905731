//! The page's heading, summary, warnings and description of the method.

use maud::{Markup, html};

use super::{Content, VARIANTS_MAX};
use crate::compare::overview::{Figure, Overview};
use crate::compare::tables::permutation_note;
use crate::document::{Block, Emphasis, Head, Name, Statement};
use crate::html::bars::{Bar, bars};
use crate::html::table::{more, table, truncated};
use crate::text::table::{Table, Titled};
use chaos_analysis::compare::results::{Basis, ComparisonFindings, Drift, DriftFinding};
use chaos_analysis::compare::values::value;
use chaos_common::digits::counted;

const SENTENCES_MAX: usize = 200;

const NAMED_MAX: usize = 4;

/// What fits the first screen.
const CHARTS_MAX: usize = 3;
const BARS_MAX: usize = 12;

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

pub(super) fn head(content: Content<'_>, overview: &Overview<'_>) -> Head {
    Head {
        verdict: content.findings.common_verdict(),
        statement: Some(Statement::Answer(truncated(&overview.answer))),
        about: vec![subtitle(content)],
        ..Head::new(Name::Plan(heading(content)))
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
    let runs = counted(findings.runs.len(), "run");
    let mut counts = format!("{}, {runs}", counted(variants, "variant"));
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

/// The table, beside a chart of the figure that the answer is about and of the next ones.
pub(super) fn overview(overview: &Overview<'_>) -> Vec<Block> {
    let chart = |figure: &Figure| {
        let cells = overview.titles.iter().zip(&figure.cells);
        let all = Vec::from_iter(cells.map(|(title, cell)| Bar {
            label: title.clone(),
            value: cell.value,
            text: cell.text.clone(),
            is_harm: figure.is_harm,
        }));
        bars(&figure.label, &all)
    };
    let charts = (BARS_MAX / overview.titles.len().max(1)).clamp(1, CHARTS_MAX);
    let figures = overview
        .figures
        .iter()
        .skip(overview.leading_figure)
        .take(charts);
    let titled = Titled::new("What differs", overview.table(VARIANTS_MAX));
    let answer = html! {
        div class="answer" {
            (table(&titled, Some("table-overview")))
            div { @for figure in figures { (chart(figure)) } }
        }
    };
    let notes = Vec::from_iter(overview.all_notes().iter().map(|note| truncated(note)));
    vec![
        Block::Figure(answer),
        Block::Paragraphs(Emphasis::Faint, notes),
    ]
}

/// The sentences about each metric, and the drift.
pub(super) fn findings(findings: &ComparisonFindings) -> Markup {
    let titled = Titled::new("Drift during the comparison", drift(&findings.drift));
    html! {
        @for sentence in findings.summary.iter().take(SENTENCES_MAX) {
            p class="sentence" { (truncated(sentence)) }
        }
        (more(findings.summary.len().saturating_sub(SENTENCES_MAX), "sentences"))
        (table(&titled, Some("table-drift")))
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
