//! The section on scaling with producers, partitions, duration and workers.

use std::path::Path;

use crate::page::targets::{Limit, Target};
use crate::page::{Section, rows, table, three_digits};
use crate::scale::{Case, FILE, Row};

fn title(case: Case) -> &'static str {
    match case {
        Case::Base => "100 producers at 4 records/s, 30 partitions, 20 s",
        Case::Producers => "10x the producers",
        Case::Partitions => "10x the partitions",
        Case::Duration => "10x the duration",
        Case::Kill => "2,000 producers, 60 partitions, a broker kill",
        Case::Replay => "coordinator of 100 workers x 1,000 producers",
    }
}

const CPU: fn(&Row) -> Option<f64> = |row| row.cpu_seconds;
const MEMORY: fn(&Row) -> Option<f64> = |row| row.memory_bytes_max.map(|bytes| bytes as f64 / 1e6);
const EVENTS: fn(&Row) -> Option<f64> = |row| Some(row.event_bytes as f64 / 1e6);
const DELAY: fn(&Row) -> Option<f64> = |row| row.stream_delay_max_us.map(|us| us as f64 / 1e6);

pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let measured = rows::<Row>(folder, FILE)?.unwrap_or_default();
    let cells = |row: &Row| {
        let metrics = [row.records_ok.map(|records| records as f64), CPU(row), MEMORY(row), EVENTS(row)];
        let metrics = metrics.map(|metric| metric.map_or_else(|| "unknown".to_owned(), three_digits));
        [&[title(row.case).to_owned()][..], &metrics].concat()
    };
    let columns = ["", "records", "CPU s", "peak memory MB", "events MB (gzip)"];
    let body =
        if measured.is_empty() { "Not measured.\n\n".to_owned() } else { table(&columns, &measured.iter().map(cells).collect::<Vec<_>>()) };

    let of = |case, metric: fn(&Row) -> Option<f64>| measured.iter().find(|row| row.case == case).and_then(metric);
    let target = |case, what, limit, unit, measured| Target {
        what: format!("{}: {what}", title(case)),
        limit: Limit::AtMost(limit),
        unit,
        measured,
    };
    let growth = |case, what, metric, limit| {
        target(case, what, limit, "x", of(case, metric).zip(of(Case::Base, metric)).map(|(of, base)| of / base))
    };
    let mut targets = Vec::new();
    for (case, memory_max) in [(Case::Producers, 11.0), (Case::Partitions, 11.0), (Case::Duration, 1.1)] {
        targets.extend([growth(case, "CPU", CPU, 11.0), growth(case, "memory", MEMORY, memory_max)]);
    }
    targets.extend([
        target(Case::Kill, "events", 10.0, " MB", of(Case::Kill, EVENTS)),
        target(Case::Kill, "memory", 100.0, " MB", of(Case::Kill, MEMORY)),
        target(Case::Replay, "memory", 2_000.0, " MB", of(Case::Replay, MEMORY)),
        target(Case::Replay, "longest delay of a stream", 5.0, " s", of(Case::Replay, DELAY)),
    ]);
    Ok(Section { text: format!("## Scaling of `chaos run`\n\n{body}"), targets })
}
