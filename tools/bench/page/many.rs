//! The section on many producers in one process.

use std::path::Path;

use crate::many::{FILE, Row};
use crate::page::{Section, rows, table, three_digits};

const KIB: f64 = 1_024.0;

pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let measured = rows::<Row>(folder, FILE)?.unwrap_or_default();
    let mut text = String::from("## Many producers in one process, one record per second each\n\n");
    if measured.is_empty() {
        text.push_str("Not measured.\n\n");
    } else {
        let columns = [
            "",
            "producers",
            "KiB each",
            "peak memory MiB",
            "threads",
            "CPU % of a core",
            "p50 lateness ms",
            "p99 lateness ms",
            "unacknowledged records",
        ];
        text.push_str(&table(
            &columns,
            &measured.iter().map(cells).collect::<Vec<_>>(),
        ));
        text.push_str(
            "*KiB each* is the resident memory per additional producer, relative to a run with \
             one producer\n(of the same engine if measured, otherwise native).\n\n",
        );
    }
    Ok(Section {
        text,
        ratios: Vec::new(),
    })
}

fn cells(row: &Row) -> Vec<String> {
    let text = |value: Option<f64>| value.map_or_else(|| "unknown".to_owned(), three_digits);
    let scaled = |count: Option<u64>, unit: f64| text(count.map(|count| count as f64 / unit));
    vec![
        row.engine.clone(),
        three_digits(f64::from(row.producers)),
        row.memory_bytes_per_producer
            .map_or_else(|| "-".to_owned(), |bytes| three_digits(bytes / KIB)),
        scaled(row.memory_bytes_max, KIB * KIB),
        row.threads_max
            .map_or_else(|| "unknown".to_owned(), |threads| threads.to_string()),
        text(row.cpu_percent),
        scaled(row.lateness_p50_us, 1e3),
        scaled(row.lateness_p99_us, 1e3),
        row.records_not_ok
            .map_or_else(|| "unknown".to_owned(), |records| records.to_string()),
    ]
}
