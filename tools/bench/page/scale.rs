//! The section on scaling with producers, partitions, duration and workers.

use std::path::Path;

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
        let metrics = [
            row.records_ok.map(|records| records as f64),
            CPU(row),
            MEMORY(row),
            EVENTS(row),
        ];
        let metrics =
            metrics.map(|metric| metric.map_or_else(|| "unknown".to_owned(), three_digits));
        [&[title(row.case).to_owned()][..], &metrics].concat()
    };
    let columns = ["", "records", "CPU s", "peak memory MB", "events MB (gzip)"];
    let mut body = if measured.is_empty() {
        "Not measured.\n\n".to_owned()
    } else {
        table(&columns, &measured.iter().map(cells).collect::<Vec<_>>())
    };

    let spread = |case, metric: fn(&Row) -> Option<f64>| {
        measured
            .iter()
            .find(|row| row.case == case)
            .and_then(metric)
    };
    if let Some(delay) = spread(Case::Replay, DELAY) {
        body += &format!(
            "The coordinator read each worker's events with a delay of at most {} s.\n\n",
            three_digits(delay)
        );
    }
    Ok(Section {
        text: format!("## Scaling of `chaos run`\n\n{body}"),
        ratios: Vec::new(),
    })
}
