//! Steps and their outages.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use maud::{Markup, html};

use super::Content;
use super::chart::placeholder;
use super::table::{ROWS_MAX, more, table};
use crate::text::steps::{self, is_listed};
use chaos_analysis::Findings;
use chaos_analysis::findings::StepFinding;
use chaos_common::ordering::{CollectTree, Order};

pub(crate) fn section(content: Content<'_>) -> Markup {
    let findings = content.findings;
    let shown = shown(findings);
    let all = findings.steps.iter().filter(|step| is_listed(step)).count();
    html! {
        (table(&steps::steps(findings, |step| shown.contains(&step.step)), Some("table-steps")))
        (more(all - shown.len(), "steps with shorter outages"))
        @if !content.series.outages.steps.is_empty() {
            (
                placeholder(
                    "outages", "Outages by producer and partition, for each step", "recovery.csv"
                )
            )
        }
    }
}

/// The steps that fit in the table: unsuccessful ones first, then by longest outage.
fn shown(findings: &Findings) -> BTreeSet<u32> {
    let mut order: Vec<&StepFinding> = findings
        .steps
        .iter()
        .filter(|step| is_listed(step))
        .collect();
    order.order_by_key(|step| Reverse((step.outcome.as_deref() != Some("done"), longest_ms(step))));
    let mut rows_left = ROWS_MAX;
    let fits = |step: &&StepFinding| {
        let rows = step.outages.len().max(1);
        let fits = rows <= rows_left;
        rows_left = rows_left.saturating_sub(rows);
        fits
    };
    order
        .into_iter()
        .take_while(fits)
        .map(|step| step.step)
        .collect_tree()
}

/// A step's name, linked to its row if it has one.
pub(super) fn link(findings: &Findings, step: u32, name: &Markup) -> Markup {
    html! {
        @if shown(findings).contains(&step) {
            a href={ "#step-" (step) } { (name) }
        } @else { (name) }
    }
}

/// The longest outage of any group; 0 if there was none.
fn longest_ms(step: &StepFinding) -> i64 {
    step.outages
        .iter()
        .filter_map(|outage| outage.outage_ms)
        .map(|spread| spread.max)
        .max()
        .unwrap_or(0)
}
