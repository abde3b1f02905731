//! Incidents on a run's page: a stacked bar and an explanation for each. The bars are static SVG
//! and need no script.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use maud::{Markup, html};

use super::inline_code::{command, with_code};
use super::table::{more, truncated};
use crate::problem::instruction;
use crate::problem::timed_command;
use chaos_analysis::explanation::model::Advice;
use chaos_analysis::incident::model::IncidentRow;
use chaos_causes::Cause;
use chaos_common::digits::{grouped, joined, moment_ms, span_ms};
use chaos_common::ordering::{CollectTree, Order};

/// Incidents on the first screen.
const FIRST_MAX: usize = 6;

/// Incidents on the whole page.
const SHOWN_MAX: usize = 100;

/// All incidents, including harmless ones: those with unrecovered pairs first, then by longest
/// outage.
pub(super) fn by_severity<'a, 'b>(incidents: &'a [IncidentRow<'b>]) -> Vec<&'a IncidentRow<'b>> {
    let mut order: Vec<_> = incidents.iter().collect();
    order.order_by_key(|row| {
        Reverse((
            row.has_skips(),
            row.outage.never_recovered > 0,
            row.outage.longest_outage_ms,
            row.outage.cause != Cause::None,
        ))
    });
    order
}

/// The incidents at these ranks of severity, in time order.
fn ranked<'a, 'b>(
    incidents: &'a [IncidentRow<'b>],
    ranks: Range<usize>,
) -> Vec<&'a IncidentRow<'b>> {
    let mut chosen: Vec<_> = by_severity(incidents)
        .into_iter()
        .take(ranks.end)
        .skip(ranks.start)
        .collect();
    chosen.order_by_key(|row| (row.incident.number, row.outage.is_of_group()));
    chosen
}

/// The bars of the most severe incidents.
pub(super) fn overview(incidents: &[IncidentRow<'_>]) -> Markup {
    html! {
        @if incidents.is_empty() {
            p class="note" { "No incidents were recorded." }
        } @else { (bars(&ranked(incidents, 0..FIRST_MAX))) }
        @if incidents.len() > FIRST_MAX {
            p class="note" {
                "These are the " (FIRST_MAX) " most severe of " (
                    grouped(incidents.len() as u64)
                ) " incidents. "
                a href="#other-incidents" { "Show the others" }
            }
        }
    }
}

/// The explanations of the incidents in [`overview`].
pub(crate) fn causes(incidents: &[IncidentRow<'_>]) -> Markup {
    html! {
        @if !incidents.is_empty() { (explanations(&ranked(incidents, 0..FIRST_MAX))) }
    }
}

/// Bars and explanations of the incidents that [`overview`] omits.
pub(crate) fn others(incidents: &[IncidentRow<'_>]) -> Markup {
    let others = ranked(incidents, FIRST_MAX..SHOWN_MAX);
    html! {
        @if !others.is_empty() {
            (bars(&others))
            (explanations(&others))
            (more(incidents.len().saturating_sub(SHOWN_MAX), "incidents"))
        }
    }
}

pub(super) fn advice_card(advice: &Advice) -> Markup {
    html! {
        article class="advice" {
            h3 {
                (advice.setting)
                @if let Some(value) = &advice.new_value { " = " (truncated(value)) }
                @if let Some(value) = &advice.value {
                    " " span class="note" { "in this run: " (truncated(value)) }
                }
            }
            @if !advice.along.is_empty() {
                p { "Also set " code { (truncated(&advice.along.join(", "))) } "." }
            }
            @if advice.place.is_some() {
                p { (with_code(&instruction(advice))) }
            } @else {
                p { (with_code(&advice.change)) }
            }
            p { strong { "Trade-off: " } (with_code(&advice.trade_off)) }
            @if let Some(text) = timed_command(advice) { (command(&text)) }
        }
    }
}

/// A table whose bars share one scale, and its legend.
fn bars(incidents: &[&IncidentRow<'_>]) -> Markup {
    let scale_ms = incidents
        .iter()
        .map(|row| row.outage.longest_outage_ms)
        .max()
        .unwrap_or(0);
    let causes: BTreeSet<Cause> = incidents
        .iter()
        .flat_map(|row| &row.outage.breakdown)
        .map(|segment| segment.cause)
        .collect_tree();
    html! {
        table class="figures incidents" aria-label="Incidents" {
            thead { tr {
                th scope="col" { "Incident" }
                @for name in ["Start", "Stalled pairs", "Longest"] {
                    th scope="col" class="number" { (name) }
                }
                th scope="col" class="breakdown" { "Longest outage by cause" }
            } }
            tbody { @for row in incidents { (table_row(row, scale_ms)) } }
        }
        ul class="key" {
            @for cause in causes {
                li { span class={ "cause cause-" (cause.code()) } {} (cause.label()) }
            }
            li { "a pair is one client and one partition" }
            @if incidents.iter().any(|row| row.outage.overlap.is_some()) {
                li { "* an outage spans several incidents" }
            }
            @if incidents.iter().any(|row| row.outage.never_recovered > 0) {
                li { "≥ some pairs never recovered" }
            }
        }
    }
}

fn table_row(row: &IncidentRow<'_>, scale_ms: i64) -> Markup {
    let is_open = row.outage.never_recovered > 0;
    html! {
        tr {
            th scope="row" { a href={ "#" (anchor(row)) } { (truncated(&row.name)) } }
            td class="number" { (moment_ms(row.incident.start_ms)) }
            td class="number" { (row.outage.stalled_text()) }
            td class=(if is_open { "number bad" } else { "number" }) {
                @if row.outage.overlap.is_some() { "* " }
                @if is_open { "≥ " }
                (span_ms(row.outage.longest_outage_ms))
            }
            td class="breakdown" {
                @if row.outage.longest_outage_ms > 0 { (stack(row, scale_ms)) }
                @else if row.outage.cause == Cause::None { "no outage" }
                @else { "no outage; " (row.outage.cause.label()) }
            }
        }
    }
}

/// SVG positions the parts, because the page's Content-Security-Policy forbids `style` attributes.
fn stack(row: &IncidentRow<'_>, scale_ms: i64) -> Markup {
    let percent = |ms: i64| {
        let hundredths = i128::from(ms) * 10_000 / i128::from(scale_ms);
        format!("{}.{:02}%", hundredths / 100, hundredths % 100)
    };
    let parts = row.outage.by_cause();
    html! {
        svg class="stack" {
            @for (at, &(cause, ms)) in parts.iter().enumerate() {
                @let before_ms: i64 = parts[..at].iter().map(|(_, ms)| ms).sum();
                foreignObject x=(percent(before_ms)) width=(percent(ms)) height="100%" {
                    div class={ "cause cause-" (cause.code()) } title={
                        (cause.label()) " " (span_ms(ms))
                    } {
                        b { (span_ms(ms)) } " " span { (cause.label()) }
                    }
                }
            }
        }
    }
}

fn explanations(incidents: &[&IncidentRow<'_>]) -> Markup {
    html! {
        dl class="explanations" {
            @for row in incidents {
                div id=(anchor(row)) {
                    dt {
                        (truncated(&row.name)) " "
                        span class="note" {
                            "incident " (row.incident.number) ", at " (moment_ms(row.incident.start_ms))
                        }
                    }
                    dd {
                        p { (with_code(&truncated(&row.outage.explanation))) }
                        @if !row.outage.breakdown.is_empty() { p class="note" { (sum(row)) } }
                        @if let Some(overlap) = &row.outage.overlap {
                            @let numbers = joined(&overlap.incidents, ", ");
                            p class="note" {
                                "An outage of " (span_ms(overlap.outage_ms))
                                @if overlap.incidents.len() > 1 {
                                    " is split between incidents " (truncated(&numbers)) "."
                                }
                                @else { " began in the warm-up." }
                            }
                        }
                        (changes(row))
                    }
                }
            }
        }
    }
}

/// Without a stall, they explain nothing, so they start collapsed.
fn changes(row: &IncidentRow<'_>) -> Markup {
    let list = html! {
        ul {
            @for change in &row.outage.changes {
                li {
                    span class="note" { (change.time()) }
                    " " (with_code(&truncated(&change.description)))
                }
            }
        }
    };
    html! {
        @if !row.outage.changes.is_empty() {
            @if row.outage.longest_outage_ms > 0 {
                div class="changes" { h3 { "What changed" } (list) }
            }
            @else { details class="changes" { summary { "What changed" } (list) } }
        }
    }
}

/// The breakdown as text, since a narrow part of a bar has no room for its label.
fn sum(row: &IncidentRow<'_>) -> String {
    joined(
        row.outage
            .by_cause()
            .into_iter()
            .map(|(cause, ms)| format!("{} {}", cause.label(), span_ms(ms))),
        " + ",
    )
}

/// An incident has a row for the producers, and for each application and consumer group that it
/// affected.
fn anchor(row: &IncidentRow<'_>) -> String {
    let group = row
        .outage
        .group
        .as_ref()
        .filter(|_| row.outage.is_of_group() || row.outage.is_of_app());
    format!(
        "incident-{}{}",
        row.incident.number,
        group.map(|group| format!("-{group}")).unwrap_or_default()
    )
}
