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
use chaos_analysis::incident::model::Incident;
use chaos_causes::Cause;
use chaos_common::digits::{grouped, joined, moment_ms, span_ms};
use chaos_common::ordering::{CollectTree, Order};

/// Incidents on the first screen.
const FIRST_MAX: usize = 6;

/// Incidents on the whole page.
const SHOWN_MAX: usize = 100;

/// All incidents, including harmless ones: those with unrecovered pairs first, then by longest
/// outage.
pub(super) fn by_severity(incidents: &[Incident]) -> Vec<&Incident> {
    let mut order: Vec<&Incident> = incidents.iter().collect();
    order.order_by_key(|incident| {
        Reverse((
            incident.has_skips(),
            incident.never_recovered > 0,
            incident.longest_outage_ms,
            incident.cause != Cause::None,
        ))
    });
    order
}

/// The incidents at these ranks of severity, in time order.
fn ranked(incidents: &[Incident], ranks: Range<usize>) -> Vec<&Incident> {
    let mut chosen: Vec<&Incident> = by_severity(incidents)
        .into_iter()
        .take(ranks.end)
        .skip(ranks.start)
        .collect();
    chosen.order_by_key(|incident| (incident.incident, incident.is_of_group()));
    chosen
}

/// The bars of the most severe incidents.
pub(super) fn overview(incidents: &[Incident]) -> Markup {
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
pub(crate) fn causes(incidents: &[Incident]) -> Markup {
    html! {
        @if !incidents.is_empty() { (explanations(&ranked(incidents, 0..FIRST_MAX))) }
    }
}

/// Bars and explanations of the incidents that [`overview`] omits.
pub(crate) fn others(incidents: &[Incident]) -> Markup {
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
fn bars(incidents: &[&Incident]) -> Markup {
    let scale_ms = incidents
        .iter()
        .map(|incident| incident.longest_outage_ms)
        .max()
        .unwrap_or(0);
    let causes: BTreeSet<Cause> = incidents
        .iter()
        .flat_map(|incident| &incident.breakdown)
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
            tbody { @for incident in incidents { (row(incident, scale_ms)) } }
        }
        ul class="key" {
            @for cause in causes {
                li { span class={ "cause cause-" (cause.code()) } {} (cause.label()) }
            }
            li { "a pair is one client and one partition" }
            @if incidents.iter().any(|incident| incident.overlap.is_some()) {
                li { "* an outage spans several incidents" }
            }
            @if incidents.iter().any(|incident| incident.never_recovered > 0) {
                li { "≥ some pairs never recovered" }
            }
        }
    }
}

fn row(incident: &Incident, scale_ms: i64) -> Markup {
    let is_open = incident.never_recovered > 0;
    html! {
        tr {
            th scope="row" { a href={ "#" (anchor(incident)) } { (truncated(&incident.name)) } }
            td class="number" { (moment_ms(incident.start_ms)) }
            td class="number" { (incident.stalled_text()) }
            td class=(if is_open { "number bad" } else { "number" }) {
                @if incident.overlap.is_some() { "* " }
                @if is_open { "≥ " }
                (span_ms(incident.longest_outage_ms))
            }
            td class="breakdown" {
                @if incident.longest_outage_ms > 0 { (stack(incident, scale_ms)) }
                @else if incident.cause == Cause::None { "no outage" }
                @else { "no outage; " (incident.cause.label()) }
            }
        }
    }
}

/// SVG positions the parts, because the page's Content-Security-Policy forbids `style` attributes.
fn stack(incident: &Incident, scale_ms: i64) -> Markup {
    let percent = |ms: i64| {
        let hundredths = i128::from(ms) * 10_000 / i128::from(scale_ms);
        format!("{}.{:02}%", hundredths / 100, hundredths % 100)
    };
    let parts = incident.by_cause();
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

fn explanations(incidents: &[&Incident]) -> Markup {
    html! {
        dl class="explanations" {
            @for incident in incidents {
                div id=(anchor(incident)) {
                    dt {
                        (truncated(&incident.name)) " "
                        span class="note" {
                            "incident " (incident.incident) ", at " (moment_ms(incident.start_ms))
                        }
                    }
                    dd {
                        p { (with_code(&truncated(&incident.explanation))) }
                        @if !incident.breakdown.is_empty() { p class="note" { (sum(incident)) } }
                        @if let Some(overlap) = &incident.overlap {
                            @let numbers = joined(&overlap.incidents, ", ");
                            p class="note" {
                                "An outage of " (span_ms(overlap.outage_ms))
                                @if overlap.incidents.len() > 1 {
                                    " is split between incidents " (truncated(&numbers)) "."
                                }
                                @else { " began in the warm-up." }
                            }
                        }
                        (changes(incident))
                    }
                }
            }
        }
    }
}

/// Without a stall, they explain nothing, so they start collapsed.
fn changes(incident: &Incident) -> Markup {
    let list = html! {
        ul {
            @for change in &incident.changes {
                li {
                    span class="note" { (change.time()) }
                    " " (with_code(&truncated(&change.description)))
                }
            }
        }
    };
    html! {
        @if !incident.changes.is_empty() {
            @if incident.longest_outage_ms > 0 {
                div class="changes" { h3 { "What changed" } (list) }
            }
            @else { details class="changes" { summary { "What changed" } (list) } }
        }
    }
}

/// The breakdown as text, since a narrow part of a bar has no room for its label.
fn sum(incident: &Incident) -> String {
    joined(
        incident
            .by_cause()
            .into_iter()
            .map(|(cause, ms)| format!("{} {}", cause.label(), span_ms(ms))),
        " + ",
    )
}

/// An incident has a row for the producers, and for each application and consumer group that it
/// affected.
fn anchor(incident: &Incident) -> String {
    let group = incident
        .group
        .as_ref()
        .filter(|_| incident.is_of_group() || incident.is_of_app);
    format!(
        "incident-{}{}",
        incident.incident,
        group.map(|group| format!("-{group}")).unwrap_or_default()
    )
}
