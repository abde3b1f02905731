//! The tables of producer groups, and the load generator's health.

use std::collections::BTreeMap;

use super::head::or_dash;
use super::table::{Cell, Row, Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::Spread;
use chaos_analysis::consumers::error_name;
use chaos_analysis::findings::{ProcessFinding, Quantiles, WindowFinding};
use chaos_common::digits::{bytes, grouped, span_ms, span_us};
use chaos_common::ordering::Order;
use chaos_recording::apps::APP_ENGINE;
use chaos_recording::event::Totals;

/// Records of each group.
pub(crate) fn records(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<group",
        "<engine",
        "producers",
        "due",
        "sent",
        "ok",
        "failed",
        "indeterminate",
        "waited for metadata",
        "for memory",
    ]);
    let waited = |ms: Option<u64>| match ms {
        None => UNKNOWN.to_owned(),
        Some(0) => String::new(),
        Some(ms) => span_us(ms * 1000),
    };
    for group in &findings.groups {
        // The wire does not show when an application gives up on a record.
        let knows_failures = group.engine != APP_ENGINE
            || findings
                .apps
                .iter()
                .any(|app| app.name == group.name && app.failed.is_some());
        let counts = |totals: &Totals| {
            let failed = Some(totals.failed).filter(|failed| knows_failures || *failed > 0);
            [
                Some(totals.due),
                Some(totals.sent),
                Some(totals.ok),
                failed,
                Some(totals.indeterminate),
            ]
            .map(|count| or_unknown(count.map(grouped)))
        };
        let mut row = vec![
            group.name.clone(),
            group.engine.clone(),
            grouped(u64::from(group.producers)),
        ];
        row.extend(counts(&group.totals));
        row.extend([
            waited(group.blocked_metadata_ms),
            waited(group.blocked_memory_ms),
        ]);
        table.row(row);
        if group.warmup_totals != Totals::default() {
            let part = Cell {
                depth: 1,
                ..Cell::from("of these in warm-up".to_owned())
            };
            let mut cells = vec![part, Cell::default(), Cell::default()];
            cells.extend(counts(&group.warmup_totals).into_iter().map(Cell::from));
            table.push(Row {
                cells,
                ..Row::default()
            });
        }
    }
    Titled::new("Records", table)
}

pub(crate) fn latency(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<group",
        "<window",
        "ok",
        "response p50",
        "p99",
        "max",
        "service p50",
        "p99",
        "max",
        "not ok",
        "p99",
    ]);
    for group in &findings.groups {
        let windows = [
            ("baseline", &group.latency.baseline),
            ("after", &group.latency.after),
            ("warm-up", &group.latency.warmup),
        ];
        for (name, window) in windows
            .into_iter()
            .filter(|(_, window)| **window != WindowFinding::default())
        {
            let mut row = vec![
                group.name.clone(),
                name.to_owned(),
                or_dash(window.response.map(|q| grouped(q.count))),
            ];
            row.extend(quantiles(window.response));
            row.extend(quantiles(window.service));
            row.extend(
                window
                    .response_bad
                    .into_iter()
                    .flat_map(|q| [grouped(q.count), span_us(q.p99_us)]),
            );
            table.row(row);
        }
    }
    Titled::new("Latency: response = ack - due, service = ack - send", table)
}

fn quantiles(quantiles: Option<Quantiles>) -> [String; 3] {
    quantiles.map_or_else(
        || ["-"; 3].map(str::to_owned),
        |q| [q.p50_us, q.p99_us, q.max_us].map(span_us),
    )
}

pub(crate) fn requests(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<group",
        "all",
        "per producer",
        "by age",
        "<reasons",
        "<failed",
        "sent",
        "received",
    ]);
    for group in &findings.groups {
        let requests = &group.metadata_requests;
        let has_reasons = requests.total.is_some() && !requests.by_reason.contains_key(UNKNOWN);
        let failures = |outcomes: &BTreeMap<String, u64>| {
            counts_by_name(outcomes.iter().filter(|(outcome, _)| *outcome != "updated"))
        };
        table.row([
            group.name.clone(),
            or_unknown(requests.total.map(grouped)),
            if requests.total.is_some() {
                min_median_max(requests.per_producer)
            } else {
                UNKNOWN.to_owned()
            },
            if has_reasons {
                min_median_max(requests.by_age_per_producer)
            } else {
                UNKNOWN.to_owned()
            },
            if requests.total.is_some() {
                counts_by_name(&requests.by_reason)
            } else {
                UNKNOWN.to_owned()
            },
            or_unknown(requests.by_outcome.as_ref().map(failures)),
            or_unknown(requests.request_bytes.map(bytes)),
            or_unknown(requests.response_bytes.map(bytes)),
        ]);
    }
    Titled::new(
        "Metadata requests over the whole run (per producer: min / median / max)",
        table,
    )
}

/// Shown for a value that a group's client does not expose.
pub(super) const UNKNOWN: &str = "unknown";

pub(super) fn or_unknown(text: Option<String>) -> String {
    text.unwrap_or_else(|| UNKNOWN.to_owned())
}

/// `age 12, start 3`, the most frequent first.
pub(super) fn counts_by_name<'a>(
    counts: impl IntoIterator<Item = (&'a String, &'a u64)>,
) -> String {
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.order_by_key(|(_, count)| std::cmp::Reverse(**count));
    counts
        .iter()
        .map(|(name, number)| format!("{} {}", error_name(name), grouped(**number)))
        .collect::<Vec<_>>()
        .join(", ")
}

pub(super) fn min_median_max(stats: Option<Spread>) -> String {
    spread(stats, |count| count.to_string())
}

fn spread(stats: Option<Spread>, show: fn(i64) -> String) -> String {
    or_dash(stats.map(|s| {
        if s.min == s.max {
            show(s.max)
        } else {
            [s.min, s.median, s.max].map(show).join(" / ")
        }
    }))
}

/// How producers discovered the partitions that steps added.
pub(crate) fn growth(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "#",
        "<topic",
        "<group",
        "<discovered after",
        "<refresh reason",
        "<then used after",
        "never",
    ]);
    for growth in &findings.growth {
        let from = growth
            .from
            .map_or_else(|| "?".to_owned(), |from| from.to_string());
        let times = |stats: Option<Spread>| {
            let is_partial = stats.is_some_and(|stats| stats.count < growth.producers);
            let bound = if is_partial { "at least " } else { "" };
            format!("{bound}{}", spread(stats, span_ms))
        };
        table.row([
            growth.step.to_string(),
            format!("{} {from} -> {}", growth.topic, growth.to),
            growth.group.clone(),
            times(growth.cached_ms),
            or_dash((!growth.by_reason.is_empty()).then(|| counts_by_name(&growth.by_reason))),
            times(growth.first_use_ms),
            format!("{} of {}", grouped(growth.never), grouped(growth.producers)),
        ]);
    }
    Titled::new(
        "Partition growth (min / median / max over producers)",
        table,
    )
}

/// Each group's startup stages up to the first acknowledgement.
pub(crate) fn first_ack(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<group",
        "producers",
        "<connected",
        "<api versions",
        "<metadata",
        "<producer id",
        "<first ack",
    ]);
    for group in &findings.groups {
        let stages = &group.first_ack_stages_ms;
        let Some(first_ack) = stages.acknowledged else {
            continue;
        };
        let stage = |stats: Option<Spread>| {
            or_dash(stats.map(|s| format!("{} / {}", span_ms(s.median), span_ms(s.max))))
        };
        let mut row = vec![
            group.name.clone(),
            format!(
                "{}/{}",
                grouped(first_ack.count),
                grouped(u64::from(group.producers))
            ),
        ];
        row.extend(
            [
                stages.connected,
                stages.ready,
                stages.metadata,
                stages.producer_id,
                stages.acknowledged,
            ]
            .map(stage),
        );
        table.row(row);
    }
    Titled::new(
        "From producer creation to the first ack (median / max over producers)",
        table,
    )
}

pub(crate) fn generator(findings: &Findings) -> Vec<String> {
    let generator = &findings.generator;
    let mut parts = Vec::new();
    if let Some(lateness) = generator.baseline_lateness {
        let [p50, p99, max] = [lateness.p50_us, lateness.p99_us, lateness.max_us].map(span_us);
        parts.push(format!(
            "late by p50 {p50}, p99 {p99}, max {max} in the baseline"
        ));
    }
    if let (Some(p99), Some(max)) = (generator.lateness_p99_us, generator.lateness_max_us) {
        parts.push(format!(
            "late by p99 {}, max {} over the whole load",
            span_us(p99),
            span_us(max)
        ));
    }
    if generator.threads_max > 0 {
        let percent = generator
            .baseline_cpu_percent
            .map_or_else(String::new, |percent| {
                format!("{percent} % of one core in the baseline, ")
            });
        let cpu = generator.cpu_seconds;
        let memory = bytes(generator.rss_bytes_max);
        parts.push(format!(
            "CPU {percent}{cpu:.1} s in total; memory {memory}; {} threads",
            generator.threads_max
        ));
    }
    parts
}

pub(crate) fn processes(findings: &Findings) -> Vec<String> {
    let process = |name: &str,
                   &ProcessFinding {
                       cpu_seconds,
                       rss_bytes_max,
                       threads_max,
                       ..
                   }| {
        format!(
            "{name}: CPU {cpu_seconds:.1} s in total; memory {}; {threads_max} threads",
            bytes(rss_bytes_max)
        )
    };
    findings
        .groups
        .iter()
        .filter_map(|group| Some(process(&group.name, group.process.as_ref()?)))
        .collect()
}
