//! The chapters of a run's page, filled from [`SECTIONS`], and the small sections that only the
//! page has.

use std::cmp::Reverse;

use maud::{Markup, html};

use super::chart::placeholder;
use super::table::{more, table};
use super::{Content, overview};
use crate::document::{self, Block};
use crate::headline::Headline;
use crate::sections::{SECTIONS, Section};
use crate::text::table::{Table, Titled};
use chaos_analysis::incident::model::IncidentRow;
use chaos_analysis::problems::Problem;
use chaos_common::digits::{grouped, moment_ms};
use chaos_common::ordering::Order;
use chaos_recording::files::{cell, millis};

/// The ID and the heading of each chapter, in order.
pub(crate) const CHAPTERS: [(&str, &str); 21] = [
    ("overview", "Overview"),
    ("problems", "Other problems"),
    ("load-test", "Load test"),
    ("application", "Applications"),
    ("apps", "Offsets and resources of applications"),
    ("consumer-groups", "Groups and transactions"),
    ("warnings", "Warnings"),
    ("causes", "Incidents"),
    ("other-incidents", "Other incidents"),
    ("expectations", "Verdict and expectations"),
    ("summary", "Observations"),
    ("timeline", "Records"),
    ("steps", "Steps and outages"),
    ("layers", "Metadata propagation"),
    ("audit", "Audit"),
    ("latency", "Latency"),
    ("cluster", "Partitions and brokers"),
    ("clients", "Client metadata"),
    ("errors", "Errors"),
    ("generator", "Load generator and probes"),
    ("about", "Plan and environment"),
];

/// The chapters from this index on start collapsed.
pub(super) const FIRST_COLLAPSED: usize = 7;

/// The input of the sections.
#[derive(Clone, Copy)]
pub(crate) struct Input<'a> {
    pub(crate) content: Content<'a>,
    pub(crate) problems: &'a [Problem],
    pub(crate) headline: &'a Headline,
    /// With a row for each affected group.
    pub(crate) incidents: &'a [IncidentRow<'a>],
}

pub(super) fn chapters(input: Input<'_>) -> Vec<document::Section> {
    let chapter = |(id, title)| {
        let sections = SECTIONS
            .iter()
            .filter(|section| section.chapter() == Some(id));
        let blocks = sections.flat_map(|section| blocks(section, input));
        document::Section::new(id, title, blocks.collect())
    };
    CHAPTERS.into_iter().map(chapter).collect()
}

fn blocks(section: &Section, input @ Input { content, .. }: Input<'_>) -> Vec<Block> {
    match section {
        Section::Page(_, build) => build(input),
        Section::Html(_, render) => vec![Block::Figure(render(input))],
        Section::Chart(_, name, caption, file, has_data) if has_data(content) => {
            vec![Block::Figure(placeholder(name, caption, file))]
        }
        _ => section.common_blocks(content.findings),
    }
}

pub(crate) fn latency(input: Input<'_>) -> Markup {
    html! { @if !overview::shows_latency(input) { (overview::latency(input.content)) } }
}

pub(crate) fn has_latency(content: Content<'_>) -> bool {
    !content.series.percentiles.is_empty()
}

pub(crate) fn has_partitions(content: Content<'_>) -> bool {
    !content.series.partitions.topics.is_empty()
}

pub(crate) fn has_requests(Content { series, .. }: Content<'_>) -> bool {
    series
        .timeline
        .groups
        .iter()
        .any(|group| group.requests.is_some())
        || !series.timeline.requesters.is_empty()
}

pub(crate) fn has_caches(Content { series, .. }: Content<'_>) -> bool {
    !series.caches.counts.is_empty() || !series.caches.leaders.is_empty()
}

pub(crate) fn has_first_ack(content: Content<'_>) -> bool {
    content
        .findings
        .groups
        .iter()
        .any(|group| group.first_ack_stages_ms.acknowledged.is_some())
}

pub(crate) fn has_generator(content: Content<'_>) -> bool {
    content
        .series
        .timeline
        .generator
        .rss_bytes
        .iter()
        .any(Option::is_some)
}

/// Maximum number of error kinds shown. Those with the highest counts are chosen.
const ERRORS_MAX: usize = 300;

pub(crate) fn errors(content: Content<'_>) -> Markup {
    let mut rows = Table::new(&[
        "<group",
        "<kind",
        "code",
        "count",
        "first",
        "last",
        "<first message",
    ]);
    let mut sums: Vec<_> = content.errors.sums().collect();
    let omitted = sums.len().saturating_sub(ERRORS_MAX);
    sums.order_by_key(|(_, sum)| Reverse(sum.count));
    sums.truncate(ERRORS_MAX);
    sums.order_by_key(|(key, _)| *key);
    for (key, sum) in sums {
        rows.row([
            key.group.clone(),
            key.kind.clone(),
            cell(key.code),
            grouped(sum.count),
            moment_ms(millis(sum.first_us)),
            moment_ms(millis(sum.last_us)),
            sum.text.clone(),
        ]);
    }
    html! {
        (table(&Titled::new("Record and batch errors", rows), Some("table-errors")))
        (more(omitted, "errors with lower counts"))
    }
}
