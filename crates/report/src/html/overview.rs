//! The first screen of a run's page: the worst problem, key numbers, the timeline and the most
//! severe incidents.

use maud::{Markup, html};

use super::bars::{Bar, bars};
use super::chart::placeholder;
use super::inline_code::with_code;
use super::sections::Input;
use super::table::{table, truncated};
use super::{Content, incidents, problems};
use crate::headline::HeadlineRow;
use crate::text::table::Titled;
use crate::text::{apps, by_setting};
use chaos_analysis::Findings;

pub(crate) fn section(
    input @ Input {
        content,
        headline,
        incidents,
        ..
    }: Input<'_>,
) -> Markup {
    let findings = content.findings;
    let has_answer = by_setting::answer(findings).is_some();
    html! {
        @if has_answer { (settings(findings)) }
        (problems::first(input))
        @if !has_answer { (settings(findings)) }
        (
            table(
                &Titled::new("Applications", apps::overview(findings)),
                Some("table-applications")
            )
        )
        @if !headline.rows.is_empty() {
            dl class="key-numbers" { @for row in &headline.rows { (key_number(row)) } }
        }
        @if has_load(content) && !problems::has_timeline(input) {
            (placeholder("records", "Timeline", "seconds.csv"))
        }
        (incidents::overview(incidents))
        @if incidents.is_empty() && !problems::has_latency(input) { (latency(content)) }
    }
}

pub(crate) fn has_load(content: Content<'_>) -> bool {
    !content.series.timeline.time_ms.is_empty() && !content.series.timeline.groups.is_empty()
}

/// The producer groups that differ in one setting, beside their times to use new partitions.
fn settings(findings: &Findings) -> Markup {
    let Some(found) = &findings.by_setting else {
        return Markup::default();
    };
    let mut times = Vec::new();
    for row in &found.groups {
        times.extend(row.new_partitions.map(|new| Bar {
            label: by_setting::value_text(found, row),
            value: Some(new.used.ms as f64),
            text: by_setting::wait_text(new.used),
            is_harm: false,
        }));
    }
    html! {
        div class="answer" {
            (table(&by_setting::table(findings), Some("table-by-setting")))
            (bars("New partitions used after", &times))
        }
    }
}

/// The latency chart stands beside a problem of latency, or else takes the place of incidents.
pub(super) fn shows_latency(input: Input<'_>) -> bool {
    input.incidents.is_empty() || problems::has_latency(input)
}

pub(super) fn latency(content: Content<'_>) -> Markup {
    html! {
        @if !content.series.percentiles.is_empty() {
            (placeholder("latency", "Latency over time", "seconds.csv"))
        }
    }
}

/// A leading number is set in large type. Each clause is one box, so that lines break between
/// clauses and a number stays with its unit.
pub(crate) fn key_number(row: &HeadlineRow) -> Markup {
    let text = truncated(&row.text);
    let leading = text
        .split_once(' ')
        .filter(|(first, _)| first.starts_with(|character: char| character.is_ascii_digit()));
    let rest = leading.map_or(text.as_str(), |(_, rest)| rest);
    let mut clauses = rest
        .split_inclusive(", ")
        .flat_map(|part| part.split_inclusive("; "));
    let first = clauses.next().unwrap_or_default();
    html! {
        div class=[row.is_alarming.then_some("alarming")] {
            dt { (row.label) }
            dd {
                @if let Some((number, _)) = leading { strong { (number) } " " }
                (with_code(first))
                @for clause in clauses { span { (with_code(clause.trim_end())) } " " }
            }
        }
    }
}
