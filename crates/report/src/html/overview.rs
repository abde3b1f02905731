//! The first screen of a run's page: the worst problem, key numbers, the timeline and the most
//! severe incidents.

use maud::{Markup, html};

use super::bars::{Bar, bars};
use super::chart::placeholder;
use super::sections::Input;
use super::table::table;
use super::{Content, incidents, problems};
use crate::document::Block;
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
) -> Vec<Block> {
    let findings = content.findings;
    let mut blocks = Vec::from_iter(problems::first(input));
    let settings = Block::Figure(settings(findings));
    if by_setting::answer(findings).is_some() {
        blocks.insert(0, settings);
    } else {
        blocks.push(settings);
    }
    let applications = Titled::new("Applications", apps::overview(findings));
    blocks.push(Block::Table(applications, Some("table-applications")));
    blocks.push(Block::Rows(headline.figures()));
    blocks.push(Block::Figure(html! {
        @if has_load(content) && !problems::has_timeline(input) {
            (placeholder("records", "Timeline", "seconds.csv"))
        }
        (incidents::overview(incidents))
        @if incidents.is_empty() && !problems::has_latency(input) { (latency(content)) }
    }));
    blocks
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
