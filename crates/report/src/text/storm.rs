//! Metadata requests by window of the run: count, size, round-trip time, and the nodes' CPU use.

use super::groups::{UNKNOWN, min_median_max, or_unknown};
use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::storm::findings::{BrokerFinding, ClientFinding, StormFinding};
use chaos_common::digits::{bytes, grouped, span_us};

const SHOWN_MAX: usize = 14;

const NODES_MAX: usize = 8;

/// The tables. A run without steps and requesters has no windows worth comparing, and gets none.
pub(crate) fn storm(findings: &Findings) -> Vec<(&'static str, Titled)> {
    let by_time = ("table-requests-by-time", requests(findings));
    match (findings.steps.is_empty(), findings.requesters.is_empty()) {
        (true, true) => Vec::new(),
        (false, true) => vec![by_time],
        (_, false) => vec![
            by_time,
            ("table-round-trips", round_trips(findings)),
            ("table-cpu", cpu(findings)),
        ],
    }
}

fn requests(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<window",
        "<group",
        "seconds",
        "requests",
        "peak/s",
        "per client",
        "client peak/s",
        "bytes in",
        "peak/s",
    ]);
    rows(&mut table, findings, |window, client| {
        // Zero requests get a row only in the baseline, which the other windows are compared with.
        if client.requests == Some(0) && window.part != "baseline" {
            return None;
        }
        let each = match client.per_client {
            Some(each) => min_median_max(Some(each)),
            None if client.is_requesters => String::new(),
            None => UNKNOWN.to_owned(),
        };
        let client_peak = if client.is_requesters {
            String::new()
        } else {
            or_unknown(client.per_client_second_max.map(grouped))
        };
        Some(vec![
            grouped(window.seconds),
            or_unknown(client.requests.map(grouped)),
            or_unknown(client.requests_per_second_max.map(grouped)),
            each,
            client_peak,
            or_unknown(client.response_bytes.map(bytes)),
            or_unknown(client.response_bytes_per_second_max.map(bytes)),
        ])
    });
    let notes = ["per client: min / median / max over producers".to_owned()]
        .into_iter()
        .chain(omitted_note(findings));
    Titled {
        notes: notes.collect(),
        ..Titled::new("Metadata requests by window, in whole seconds", table)
    }
}

/// A note on the omitted windows. Every table carries it, because each may be read alone.
fn omitted_note(findings: &Findings) -> Option<String> {
    let count = findings.storm.len().saturating_sub(SHOWN_MAX);
    (count > 0).then(|| format!("{count} later windows are in run.json"))
}

fn round_trips(findings: &Findings) -> Titled {
    let mut table = Table::new(&["<window", "<group", "responses", "p50", "p99", "max"]);
    rows(&mut table, findings, |_, client| {
        let times = client.round_trip?;
        Some(vec![
            grouped(times.count),
            span_us(times.p50_us),
            span_us(times.p99_us),
            span_us(times.max_us),
        ])
    });
    let notes = omitted_note(findings).into_iter().collect();
    Titled {
        notes,
        ..Titled::new("Round-trip time of Metadata requests", table)
    }
}

/// One row per window and group for which `cells` returns values. Only a window's first row names
/// it.
fn rows(
    table: &mut Table,
    findings: &Findings,
    cells: impl Fn(&StormFinding, &ClientFinding) -> Option<Vec<String>>,
) {
    for window in findings.storm.iter().take(SHOWN_MAX) {
        let window_rows = window
            .clients
            .iter()
            .filter_map(|client| Some((client, cells(window, client)?)));
        for (at, (client, cells)) in window_rows.enumerate() {
            let name = if at == 0 {
                name(findings, window)
            } else {
                String::new()
            };
            table.row([name, client.group.clone()].into_iter().chain(cells));
        }
    }
}

fn cpu(findings: &Findings) -> Titled {
    let mut table = Table::new(&["<window", "total", "<by ID (peak)"]);
    for window in findings
        .storm
        .iter()
        .take(SHOWN_MAX)
        .filter(|window| !window.brokers.is_empty())
    {
        let all: f64 = window.brokers.iter().map(|node| node.cpu_percent).sum();
        let each = |node: &BrokerFinding| {
            format!(
                "{}: {:.0} ({:.0})",
                node.node, node.cpu_percent, node.cpu_percent_max
            )
        };
        let mut nodes: Vec<String> = window.brokers.iter().take(NODES_MAX).map(each).collect();
        if window.brokers.len() > NODES_MAX {
            nodes.push(format!("and {} more", window.brokers.len() - NODES_MAX));
        }
        table.row([
            name(findings, window),
            format!("{all:.0}"),
            nodes.join("  "),
        ]);
    }
    let notes = omitted_note(findings).into_iter().collect();
    Titled {
        notes,
        ..Titled::new(
            "CPU use of running brokers and controllers, in percent of one core",
            table,
        )
    }
}

/// `baseline`, `#1 kill broker 2`.
fn name(findings: &Findings, window: &StormFinding) -> String {
    let step = window
        .step
        .and_then(|number| findings.steps.iter().find(|step| step.step == number));
    let Some(step) = step else {
        return window.part.clone();
    };
    match step.nodes.as_slice() {
        [node] if !step.is_kind("link") => format!(
            "#{} {} {}",
            step.step,
            step.action,
            findings.roles.name(*node)
        ),
        _ => format!("#{} {} {}", step.step, step.action, step.target),
    }
}
