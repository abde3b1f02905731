//! The sections of a run's report. The tables of `--details` and the page are produced from
//! [`SECTIONS`].

use maud::Markup;

use self::Section::{Chart, Common, Html, Page, Table, Tables, Terminal};
use super::document::{Block, Emphasis};
use super::html::sections::{self as page, Input};
use super::html::{self, Content};
use super::text::table::Titled;
use super::text::{
    apps, audit, consumer_groups, consumers, flows, groups, head, layers, requesters, steps, storm,
    workers,
};
use chaos_analysis::Findings;

type Chapter = &'static str;

type TableWithId = (&'static str, Titled);

/// The variant decides which formats show a section. An empty section is omitted.
pub(super) enum Section {
    /// In `--details` and HTML, where it has this ID.
    Table(Chapter, &'static str, fn(&Findings) -> Titled),
    /// In `--details` and HTML.
    Tables(Chapter, fn(&Findings) -> Vec<TableWithId>),
    /// In `--details` and HTML.
    Common(Chapter, fn(&Findings) -> Block),
    /// Only in `--details`.
    Terminal(fn(&Findings) -> Block),
    /// Only in HTML.
    Page(Chapter, fn(Input<'_>) -> Vec<Block>),
    /// Only in HTML, which no other format could show.
    Html(Chapter, fn(Input<'_>) -> Markup),
    /// Only in HTML: the chart's name in the scripts, its caption, the file that has its data, and
    /// whether there is any.
    Chart(
        Chapter,
        &'static str,
        &'static str,
        &'static str,
        fn(Content<'_>) -> bool,
    ),
}

/// In the order of the terminal. HTML keeps this order within each chapter.
pub(super) const SECTIONS: &[Section] = &[
    Page("overview", html::overview::section),
    Html("problems", html::problems::others),
    Html("application", html::apps::overview),
    Html("load-test", |run| {
        html::load_test::section(run.content.findings.load_test.as_ref())
    }),
    Table("causes", "table-flows", flows::findings),
    Html("causes", |run| html::incidents::causes(run.incidents)),
    Html("other-incidents", |run| {
        html::incidents::others(run.incidents)
    }),
    Page("warnings", |run| {
        let warnings = head::all_warnings(run.content.findings);
        vec![Block::List(Emphasis::Warning, warnings)]
    }),
    Page("summary", |run| {
        let observations = run.content.findings.summary.clone();
        vec![Block::List(Emphasis::Plain, observations)]
    }),
    Html("expectations", |run| {
        html::inline_code::list("reasons", &run.content.findings.reasons)
    }),
    Table("expectations", "table-expectations", head::expectations),
    Terminal(|findings| Block::Table(steps::steps(findings, |_| true), None)),
    Html("steps", |run| html::steps::section(run.content)),
    Tables("steps", steps::unattributed_stalls),
    Terminal(layers::layers),
    Html("layers", |run| html::layers::section(run.content)),
    Chart(
        "timeline",
        "in-flight",
        "Records in flight and stalled pairs",
        "seconds.csv",
        html::overview::has_load,
    ),
    Table("timeline", "table-records", groups::records),
    Table("audit", "table-audit", audit::audit),
    Table("audit", "table-lost", audit::lost),
    Html("latency", page::latency),
    Chart(
        "latency",
        "percentiles",
        "Latency percentiles during and after the baseline",
        "latency.hlog",
        page::has_latency,
    ),
    Table("latency", "table-latency", groups::latency),
    Table("latency", "table-consumers", consumers::consumers),
    Chart(
        "cluster",
        "replicas",
        "Leaders, in-sync replicas and high watermarks",
        "layers.csv",
        page::has_partitions,
    ),
    Chart(
        "cluster",
        "brokers",
        "State and resource usage of brokers and controllers",
        "brokers.csv",
        |run| !run.series.brokers.nodes.is_empty(),
    ),
    Html("errors", |run| page::errors(run.content)),
    Table("errors", "table-consumer-errors", |findings| {
        consumers::errors(&findings.consumer_errors)
    }),
    Html("consumer-groups", html::consumer_groups::section),
    Tables("consumer-groups", |findings| {
        consumer_groups::tables(findings).into()
    }),
    Html("apps", |run| html::apps::section(run.content.findings)),
    Tables("apps", |findings| apps::tables(findings).into()),
    Chart(
        "clients",
        "metadata-requests",
        "Metadata requests per second, by reason",
        "seconds.csv",
        page::has_requests,
    ),
    Table("clients", "table-metadata-requests", groups::requests),
    Table("clients", "table-requesters", requesters::requesters),
    Tables("clients", storm::storm),
    Chart(
        "clients",
        "caches",
        "Producer metadata caches",
        "layers.csv",
        page::has_caches,
    ),
    Table("clients", "table-growth", groups::growth),
    Chart(
        "clients",
        "first-ack",
        "Producer startup: time to the first acknowledgement",
        "run.json",
        page::has_first_ack,
    ),
    Table("clients", "table-first-ack", groups::first_ack),
    Chart(
        "generator",
        "generator",
        "Send delay, CPU and memory",
        "facts.jsonl",
        page::has_generator,
    ),
    Common("generator", |findings| {
        Block::headed_list("Load generator", groups::generator(findings))
    }),
    Table("generator", "table-workers", |findings| {
        workers::table(&findings.workers)
    }),
    Common("generator", |findings| {
        Block::headed_list("Client processes", groups::processes(findings))
    }),
    Common("generator", layers::probes),
    Html("about", |run| html::about::section(run.content)),
];

impl Section {
    pub(super) fn chapter(&self) -> Option<Chapter> {
        match self {
            Table(chapter, ..)
            | Tables(chapter, _)
            | Common(chapter, _)
            | Page(chapter, _)
            | Html(chapter, _)
            | Chart(chapter, ..) => Some(chapter),
            Terminal(_) => None,
        }
    }

    /// What both `--details` and HTML show of it.
    pub(super) fn common_blocks(&self, findings: &Findings) -> Vec<Block> {
        match self {
            Table(_, id, build) => vec![Block::Table(build(findings), Some(*id))],
            Tables(_, build) => {
                let tables = build(findings).into_iter();
                tables
                    .map(|(id, titled)| Block::Table(titled, Some(id)))
                    .collect()
            }
            Common(_, build) => vec![build(findings)],
            Terminal(_) | Page(..) | Html(..) | Chart(..) => Vec::new(),
        }
    }
}

#[test]
fn every_section_is_in_a_chapter_and_every_chapter_has_a_section() {
    let used: std::collections::BTreeSet<Chapter> =
        SECTIONS.iter().filter_map(Section::chapter).collect();
    assert_eq!(used, page::CHAPTERS.iter().map(|(id, _)| *id).collect());
}
