//! The findings of flows as tables, and as `flows.csv`.

use std::path::Path;

use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::P99_COUNT_MIN;
use chaos_analysis::effects::{AttributedFinding, Flow};
use chaos_common::digits::{grouped, joined, moment_ms, span_ms};
use chaos_recording::effects::Example;
use chaos_recording::error::Result;
use chaos_recording::files::{cell, replace_table};

pub(crate) fn sentence(flow: &Flow) -> String {
    let span = |ms: u64| span_ms(ms.cast_signed());
    let latency = flow.latency.map(|latency| {
        let p99 = if flow.counts.delivered >= Some(P99_COUNT_MIN) {
            format!(", p99 {}", span(latency.p99_ms))
        } else {
            String::new()
        };
        format!(
            "; latency p50 {}{p99}, max {}",
            span(latency.p50_ms),
            span(latency.max_ms)
        )
    });
    flow.summary.clone() + &latency.unwrap_or_default()
}

fn all(findings: &Findings) -> impl Iterator<Item = (&Flow, &AttributedFinding)> {
    findings
        .flows
        .iter()
        .flat_map(|flow| flow.findings.iter().map(move |finding| (flow, finding)))
}

fn time(finding: &AttributedFinding) -> String {
    match finding
        .records
        .first_ms
        .zip(finding.records.last_ms)
        .map(|(first, last)| (moment_ms(first), moment_ms(last)))
    {
        Some((first, last)) if first != last => format!("{first} to {last}"),
        other => other.map(|(first, _)| first).unwrap_or_default(),
    }
}

fn incident(finding: &AttributedFinding, findings: &Findings) -> String {
    let incident = findings
        .incidents
        .iter()
        .find(|incident| Some(incident.number) == finding.incident);
    let without = if finding.is_at_final_stop {
        "the final stop"
    } else if finding.records.first_ms.is_none() {
        "unknown"
    } else {
        "none"
    };
    incident.map_or_else(
        || without.to_owned(),
        |incident| format!("{} {}", incident.number, incident.name),
    )
}

pub(crate) fn findings(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<flow",
        "<finding",
        "records",
        "<sent at",
        "<incident",
        "<examples",
    ]);
    for (flow, finding @ AttributedFinding { records, .. }) in all(findings) {
        let example = |Example { id, place }: &Example| {
            id.as_ref()
                .map_or_else(|| place.clone(), |id| format!("{id} ({place})"))
        };
        let kind = records.kind.label().to_owned();
        let examples = joined(records.examples.iter().map(example), ", ");
        table.row([
            flow.name.clone(),
            kind,
            grouped(records.count),
            time(finding),
            incident(finding, findings),
            examples,
        ]);
    }
    Titled::new("Findings of flows", table)
}

pub(crate) fn write_csv(folder: &Path, findings: &Findings) -> Result<()> {
    let cells = |(
        flow,
        AttributedFinding {
            records, incident, ..
        },
    ): (&Flow, &AttributedFinding)| {
        let example = records.examples.first();
        [
            flow.name.clone(),
            records.kind.label().replace([' ', '-'], "_"),
            records.count.to_string(),
            cell(records.first_ms),
            cell(records.last_ms),
            cell(*incident),
            cell(example.and_then(|example| example.id.as_ref())),
            cell(example.map(|example| &example.place)),
        ]
    };
    replace_table(
        &folder.join("flows.csv"),
        "flow,kind,count,first_ms,last_ms,incident,example_id,example_place",
        all(findings).map(cells),
    )
}
