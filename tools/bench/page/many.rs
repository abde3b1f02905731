//! The section on many producers in one process.

use std::path::Path;

use crate::about::Environment;
use crate::many::{FILE, Row};
use crate::page::targets::{Limit, Target};
use crate::page::{Section, rows, table, three_digits};

const PRODUCERS: u32 = 4_000;
/// The number of threads allowed in addition to one per core.
const EXTRA_THREADS: f64 = 4.0;
const KIB: f64 = 1_024.0;

pub(super) fn section(folder: &Path, about: &Environment) -> anyhow::Result<Section> {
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
        text.push_str(&table(&columns, &measured.iter().map(cells).collect::<Vec<_>>()));
        text.push_str(
            "*KiB each* is the resident memory per additional producer, relative to a run with one producer\n\
             (of the same engine if measured, otherwise native).\n\n",
        );
    }
    let of_native =
        |metric: fn(&Row) -> Option<f64>| measured.iter().find(|row| row.engine == "native" && row.producers == PRODUCERS).and_then(metric);
    let target = |what: &str, limit, unit, measured| Target {
        what: format!("4,000 producers: {what}"),
        limit: Limit::AtMost(limit),
        unit,
        measured,
    };
    let targets = vec![
        target("memory each", 60.0, " KiB", of_native(|row| row.memory_bytes_per_producer.map(|bytes| bytes / KIB))),
        target("threads", about.cores as f64 + EXTRA_THREADS, "", of_native(|row| row.threads_max.map(|threads| threads as f64))),
        target("p99 lateness", 20.0, " ms", of_native(|row| row.lateness_p99_us.map(|us| us as f64 / 1e3))),
        target("CPU relative to release d360d67", 0.6, "x", of_native(|row| Some(row.cpu_percent? / row.released_cpu_percent?))),
    ];
    Ok(Section { text, targets })
}

fn cells(row: &Row) -> Vec<String> {
    let text = |value: Option<f64>| value.map_or_else(|| "unknown".to_owned(), three_digits);
    let of = |count: Option<u64>, unit: f64| text(count.map(|count| count as f64 / unit));
    vec![
        row.engine.clone(),
        three_digits(f64::from(row.producers)),
        row.memory_bytes_per_producer.map_or_else(|| "-".to_owned(), |bytes| three_digits(bytes / KIB)),
        of(row.memory_bytes_max, KIB * KIB),
        row.threads_max.map_or_else(|| "unknown".to_owned(), |threads| threads.to_string()),
        text(row.cpu_percent),
        of(row.lateness_p50_us, 1e3),
        of(row.lateness_p99_us, 1e3),
        row.records_not_ok.map_or_else(|| "unknown".to_owned(), |records| records.to_string()),
    ]
}
