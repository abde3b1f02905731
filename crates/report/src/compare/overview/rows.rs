//! Selects the rows of the overview: a comparison has hundreds of metrics, most of which restate
//! one another.

use chaos_analysis::compare::refresh::{LONG_RUN_RATE, is_superseded};
use chaos_analysis::compare::results::{
    Basis, ComparisonFindings, Judgement, MetricFinding, VariantMetric,
};
use chaos_analysis::compare::values::value;
use chaos_common::digits::capitalize;

const ROWS_MAX: usize = 8;

/// Medians that differ by this factor are worth showing before the difference is established.
const NOTABLE_RATIO: f64 = 1.25;

const THROUGHPUT: &str = "records.ok-per-second";
const READ_THROUGHPUT: &str = "consumers.records-per-second";
pub(super) const REQUESTS: &str = "metadata-requests.total";

/// The rows of harm have these counts as they were seen.
const HARM: [(&str, &str); 9] = [
    ("flow.missing", "inputs without output"),
    ("flow.duplicated", "inputs with duplicated output"),
    ("records.lost", "lost records"),
    ("records.duplicated", "duplicated records"),
    ("records.out-of-order", "reordered records"),
    ("records.failed", "failed records"),
    ("group.skipped", "skipped records"),
    ("group.output.lost", "lost output records"),
    ("group.output.duplicated", "duplicated output records"),
];

/// Metric, windows in order of preference, label, and whether it is a key metric. The most
/// important come first.
const LABELLED: [(&str, &[&str], &str, bool); 25] = [
    ("group.pause.max", &["run"], "longest consumer pause", true),
    ("group.reprocessed", &["run"], "reprocessed records", true),
    ("group.rebalances", &["run"], "rebalances", false),
    ("group.revoked", &["run"], "revoked partitions", false),
    ("group.paused", &["run"], "paused partitions", false),
    (
        "group.blocked.max",
        &["run"],
        "wait behind an open transaction",
        false,
    ),
    ("group.catch-up.max", &["run"], "time to catch up", false),
    ("outage.max", &["steps", "run"], "longest outage", true),
    ("outage.hang", &["run"], "pairs that never recovered", false),
    (
        "records.indeterminate",
        &["run"],
        "indeterminate records",
        false,
    ),
    (THROUGHPUT, &["baseline"], "throughput in records", false),
    (
        THROUGHPUT,
        &["after"],
        "throughput after steady state",
        false,
    ),
    (
        READ_THROUGHPUT,
        &["baseline"],
        "records read per second",
        false,
    ),
    ("backlog.drain", &["run"], "time to drain the backlog", true),
    (
        "latency.p99",
        &["baseline"],
        "steady-state p99 latency",
        true,
    ),
    (
        "latency.p99",
        &["after"],
        "latency p99 after steady state",
        true,
    ),
    (
        "growth.never",
        &["steps"],
        "clients that missed new partitions",
        false,
    ),
    (
        "growth.cached.max",
        &["steps"],
        "time to see new partitions",
        false,
    ),
    (
        LONG_RUN_RATE,
        &["run"],
        "long-run Metadata rate per 1,000 clients",
        false,
    ),
    (
        "metadata-requests.per-second-per-1000-clients",
        &["baseline"],
        "Metadata rate per 1,000 clients",
        false,
    ),
    (REQUESTS, &["run"], "Metadata requests per run", true),
    (
        "latency.p50",
        &["baseline"],
        "steady-state p50 latency",
        false,
    ),
    (
        "end-to-end.p99",
        &["baseline"],
        "end-to-end p99 latency",
        false,
    ),
    (
        "broker.cpu-percent",
        &["baseline"],
        "steady-state broker CPU",
        false,
    ),
    (
        "layer.client-cache.max",
        &["steps"],
        "time until clients see a change",
        false,
    ),
];

/// One metric in all variants. Variants are addressed by index; 0 is the baseline.
#[derive(Clone, Debug)]
pub(super) struct OverviewRow<'a> {
    /// Its name within a sentence.
    pub(super) label: String,
    /// Its name in the table.
    pub(super) title: String,
    pub(super) metric: &'a str,
    pub(super) finding: &'a MetricFinding,
    is_key: bool,
}

impl OverviewRow<'_> {
    /// Metrics of one family describe the same effect.
    pub(super) fn family(&self) -> &str {
        match self.metric.split_once('.') {
            Some(("service", _)) => "latency",
            Some(("growth", _)) => "layer",
            Some(("records", "due" | "sent" | "ok" | "found")) => THROUGHPUT,
            Some(("records", "failed-percent" | "failed-found")) => "records.failed",
            Some(("records", "indeterminate-found")) => "records.indeterminate",
            Some((
                "group",
                "skipped" | "reprocessed" | "rebalances" | "output.lost" | "output.duplicated",
            )) => self.metric,
            Some(
                ("group", "processed" | "follower-partitions") | ("transactions", "committed"),
            ) => "consumers",
            Some(("records" | "flow", _)) | None => self.metric,
            Some((family, _)) => family,
        }
    }

    /// The table leaves out what is equal in all variants, and what it has as harm.
    pub(super) fn has_own_row(&self) -> bool {
        let variants = self.finding.variants.len();
        let is_equal = variants > 1 && (1..variants).all(|at| self.median(at) == self.median(0));
        !self.is_harm() && (self.differs() || !is_equal)
    }

    fn is_harm(&self) -> bool {
        HARM.iter().any(|(metric, _)| *metric == self.metric)
    }

    pub(super) fn is_calculated(&self) -> bool {
        self.metric == LONG_RUN_RATE
    }

    /// The difference from the baseline, if it is significant or calculated.
    pub(super) fn change(&self, variant: usize) -> Option<f64> {
        let difference = self.finding.differences.get(variant.checked_sub(1)?)?;
        let is_significant =
            difference.judgement == Judgement::Difference && difference.basis == Basis::Runs;
        difference
            .difference
            .filter(|delta| is_significant || self.is_calculated() && delta.abs() > 1e-9)
    }

    /// The median, with the number of runs if some runs lack the metric.
    pub(super) fn median(&self, variant: usize) -> String {
        let stats = &self.finding.variants[variant];
        match stats.median.map(|median| value(self.finding.unit, median)) {
            Some(median) if stats.unknown > 0 => format!("{median} (n={})", stats.runs),
            Some(median) => median,
            None => stats.bound_text(self.finding.unit),
        }
    }

    pub(super) fn differs(&self) -> bool {
        (1..self.finding.variants.len()).any(|variant| self.change(variant).is_some())
    }

    fn is_notable(&self) -> bool {
        let medians = || {
            self.finding
                .variants
                .iter()
                .filter_map(|stats| stats.median)
        };
        medians().fold(0.0, f64::max) > NOTABLE_RATIO * medians().fold(f64::INFINITY, f64::min)
    }

    /// Whether the metric could not be tested because runs lack it.
    fn has_gaps(&self) -> bool {
        let is_untested = self
            .finding
            .differences
            .iter()
            .any(|difference| difference.p.is_none());
        is_untested && self.finding.variants.iter().any(|stats| stats.unknown > 0)
    }
}

fn labelled(findings: &ComparisonFindings) -> Vec<OverviewRow<'_>> {
    let is_known = |finding: &&MetricFinding| {
        finding.variants.iter().any(VariantMetric::is_measured) && !is_superseded(findings, finding)
    };
    let harm = HARM.map(|(metric, label)| (metric, &["run"][..], label, false));
    let rows = harm
        .into_iter()
        .chain(LABELLED)
        .filter_map(|(metric, windows, label, is_key)| {
            let finding = windows
                .iter()
                .filter_map(|window| findings.metric(metric, window))
                .find(is_known)?;
            Some(OverviewRow {
                label: label.to_owned(),
                title: capitalize(label),
                metric,
                finding,
                is_key,
            })
        });
    rows.collect()
}

/// The rows of the table, and the key metrics that are omitted because they do not differ.
///
/// Every family with a significant difference gets a row. If there is none, or too few runs, all
/// key metrics do.
pub(super) fn select(
    findings: &ComparisonFindings,
    has_too_few_runs: bool,
) -> (Vec<OverviewRow<'_>>, Vec<OverviewRow<'_>>) {
    let labelled = labelled(findings);
    let shows_keys = has_too_few_runs
        || !labelled
            .iter()
            .any(|row| row.differs() && !row.is_calculated());
    let (mut rows, mut unchanged): (Vec<OverviewRow<'_>>, Vec<OverviewRow<'_>>) =
        labelled.into_iter().partition(|row| {
            row.differs()
                || row.has_gaps()
                || row.is_key && shows_keys
                || (row.is_key || has_too_few_runs) && row.is_notable()
        });
    unchanged.retain(|row| row.is_key);
    rows.retain(|row| row.differs() || !row.is_harm());
    if rows.iter().any(|row| row.metric == "growth.cached.max") {
        rows.retain(|row| row.metric != "layer.client-cache.max");
    }
    for finding in findings
        .metrics
        .iter()
        .filter(|finding| !is_superseded(findings, finding))
    {
        let row = OverviewRow {
            label: finding.name.to_string(),
            title: finding.name.to_string(),
            metric: &finding.name.metric,
            finding,
            is_key: false,
        };
        if row.differs()
            && !rows
                .iter()
                .any(|shown| shown.differs() && shown.family() == row.family())
        {
            rows.push(row);
        }
    }
    while rows.len() > ROWS_MAX {
        let spare = rows
            .iter()
            .rposition(|row| !row.is_key && !row.differs())
            .or_else(|| rows.iter().rposition(|row| !row.is_key));
        rows.remove(spare.unwrap_or(ROWS_MAX));
    }
    (rows, unchanged)
}
