//! All sections in the order of the page; most are pictures with the tables that belong to them.

use std::cmp::Reverse;

use maud::{Markup, html};

use super::figure::figure;
use super::frame::Section;
use super::table::{Look, more, shortened, table};
use super::words::words;
use super::{Content, about, consumer_groups, incidents, layers, overview, steps, summary};
use crate::analyze::findings::Findings;
use crate::analyze::incident::model::{Diagnosis, Incident};
use crate::digits::grouped;
use crate::record::files::millis;
use crate::report::headline::Headline;
use crate::report::text::format::moment_ms;
use crate::report::text::head::all_warnings;
use crate::report::text::table::{Table, Titled};
use crate::report::text::{audit as audits, consumers, groups, layers as probes, requesters, storm, workers};

fn section(id: &'static str, title: &'static str, body: Markup) -> Section {
    Section { id, title, body }
}

/// The sections that are always visible. `incidents` is `None` for a page without a diagnosis.
pub(super) fn open(content: Content<'_>, headline: Option<&Headline>, diagnosis: Option<&Diagnosis>) -> Vec<Section> {
    let incidents = diagnosis.map(|diagnosis| diagnosis.incidents.as_slice());
    vec![
        section("overview", "Overview", overview::section(content, headline, incidents)),
        section("causes", "Causes", incidents::causes(incidents.unwrap_or_default())),
        section("advice", "What to change", incidents::advice(incidents.unwrap_or_default())),
        section("apps", "Applications", diagnosis.map(super::apps::section).unwrap_or_default()),
        section("consumer-groups", "Groups and transactions", diagnosis.map(consumer_groups::section).unwrap_or_default()),
        section("warnings", "Warnings", summary::list("warnings", &all_warnings(content.findings), "warnings")),
    ]
}

/// The sections that start collapsed.
pub(super) fn folded(content: Content<'_>, diagnosis: Option<&Diagnosis>) -> Vec<Section> {
    let incidents = diagnosis.map(|diagnosis| diagnosis.incidents.as_slice());
    let findings = content.findings;
    vec![
        section("other-incidents", "Other incidents", incidents::others(incidents.unwrap_or_default())),
        section("expectations", "Verdict and expectations", summary::verdict(findings)),
        section("summary", "Observations", summary::list("lines", &findings.summary, "observations")),
        section("timeline", "Records", records(content)),
        section("steps", "Steps and outages", steps::section(content)),
        section("layers", "Metadata propagation", layers::section(content)),
        section("audit", "Audit", audit(content)),
        section("latency", "Latency", latency(content, incidents)),
        section("cluster", "Partitions and brokers", cluster(content)),
        section("clients", "Client metadata", clients(content)),
        section("errors", "Errors", errors(content, diagnosis)),
        section("generator", "Load generator and probes", generator(content, diagnosis)),
        section("about", "Plan and environment", about::section(content)),
    ]
}

fn records(content: Content<'_>) -> Markup {
    html! {
        @if overview::has_load(content) {
            (figure("in-flight", "Records in flight and stalled pairs", "seconds.csv"))
        }
        (table(&groups::records(content.findings), Look::plain("table-records")))
    }
}

fn audit(content: Content<'_>) -> Markup {
    html! {
        (table(&audits::audit(content.findings), Look::plain("table-audit")))
        (table(&audits::lost(content.findings), Look::plain("table-lost")))
    }
}

fn latency(content: Content<'_>, incidents: Option<&[Incident]>) -> Markup {
    let has_latency = !content.series.percentiles.is_empty();
    html! {
        @if !overview::shows_latency(incidents) { (overview::latency(content)) }
        @if has_latency {
            (figure("percentiles", "Latency percentiles during and after the baseline", "latency.hlog"))
        }
        (table(&groups::latency(content.findings), Look::plain("table-latency")))
        (table(&consumers::consumers(content.findings), Look::plain("table-consumers")))
    }
}

fn cluster(content: Content<'_>) -> Markup {
    html! {
        @if !content.series.partitions.topics.is_empty() {
            (figure("replicas", "Leaders, in-sync replicas and high watermarks", "layers.csv"))
        }
        @if !content.series.brokers.nodes.is_empty() {
            (figure("brokers", "Node state and resource usage", "brokers.csv"))
        }
    }
}

fn clients(content: Content<'_>) -> Markup {
    let (findings, series) = (content.findings, content.series);
    let has_requests = series.timeline.groups.iter().any(|group| group.requests.is_some()) || !series.timeline.requesters.is_empty();
    let has_caches = !series.caches.counts.is_empty() || !series.caches.leaders.is_empty();
    let has_first_ack = findings.groups.iter().any(|group| group.first_ack_stages_ms.acknowledged.is_some());
    html! {
        @if has_requests {
            (figure("metadata-requests", "Metadata requests per second, by reason", "seconds.csv"))
        }
        (table(&groups::requests(findings), Look::plain("table-metadata-requests")))
        (table(&requesters::requesters(findings), Look::plain("table-requesters")))
        @for (at, part) in storm::storm(findings).iter().enumerate() {
            (table(part, Look::plain(["table-requests-by-time", "table-round-trips", "table-cpu"][at])))
        }
        @if has_caches {
            (figure("caches", "Producer metadata caches", "layers.csv"))
        }
        (table(&groups::growth(findings), Look::plain("table-growth")))
        @if has_first_ack {
            (figure("first-ack", "Producer startup: time to the first acknowledgement", "run.json"))
        }
        (table(&groups::first_ack(findings), Look::plain("table-first-ack")))
    }
}

/// Kinds of errors that are shown, those with most records.
const ERRORS_MAX: usize = 300;

fn errors(content: Content<'_>, diagnosis: Option<&Diagnosis>) -> Markup {
    let mut rows = Table::new(&["<group", "<kind", "code", "count", "first", "last", "<first message"]);
    let mut sums: Vec<_> = content.errors.sums().collect();
    let left_out = sums.len().saturating_sub(ERRORS_MAX);
    sums.sort_by_key(|(_, sum)| Reverse(sum.count));
    sums.truncate(ERRORS_MAX);
    sums.sort_by_key(|(key, _)| *key);
    for (key, sum) in sums {
        rows.row([
            key.group.clone(),
            key.kind.clone(),
            key.code.map_or_else(String::new, |code| code.to_string()),
            grouped(sum.count),
            moment_ms(millis(sum.first_us)),
            moment_ms(millis(sum.last_us)),
            sum.text.clone(),
        ]);
    }
    html! {
        (table(&Titled::new("Record and batch errors", rows), Look::plain("table-errors")))
        (more(left_out, "errors with lower counts"))
        @if let Some(diagnosis) = diagnosis { (table(&consumers::errors(&diagnosis.consumer_errors), Look::plain("table-consumer-errors"))) }
    }
}

fn generator(content: Content<'_>, diagnosis: Option<&Diagnosis>) -> Markup {
    let findings = content.findings;
    let has_lines = content.series.timeline.generator.rss_bytes.iter().any(Option::is_some);
    html! {
        @if has_lines {
            (figure("generator", "Send delay, CPU and memory", "facts.jsonl"))
        }
        (lines("Load generator", &groups::generator(findings)))
        @if let Some(diagnosis) = diagnosis { (table(&workers::table(&diagnosis.workers), Look::plain("table-workers"))) }
        (lines("External client processes", &groups::processes(findings)))
        (lines("Probes", &probe_lines(findings)))
    }
}

fn probe_lines(findings: &Findings) -> Vec<String> {
    let of = |found| probes::probe_costs(found).into_iter().chain(probes::gave_up(found)).collect();
    findings.probes.as_ref().map_or_else(Vec::new, of)
}

fn lines(title: &str, lines: &[String]) -> Markup {
    html! {
        @if !lines.is_empty() {
            h3 { (title) }
            ul class="lines" { @for line in lines { li { (words(&shortened(line))) } } }
        }
    }
}
