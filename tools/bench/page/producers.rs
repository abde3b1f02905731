//! The section on the paired producer runs.

use std::fs;
use std::path::Path;

use chaos_common::digits::grouped;

use crate::bars;
use crate::page::ratios::Ratio;
use crate::page::{Section, ranged, rows, table, three_digits};
use crate::paired::{FILE, Row, ratios};
use crate::stats::Spread;
use crate::subject::{Setting, Subject};

const CHART: &str = "producers.svg";
const PEERS: [Subject; 3] = [Subject::Librdkafka, Subject::FranzGo, Subject::Java];
const DEFAULTS: &str = "each client's defaults. All have `acks=all`. chaos and Java have 16 KiB \
                        batches, a linger of 5 ms and idempotence; librdkafka has 1 MB, 5 ms and \
                        no idempotence; franz-go has 1 MB, 10 ms, idempotence and snappy, which \
                        removes most of each value, because 92 of its 100 bytes are equal";
const MIB: f64 = 1_048_576.0;

/// Extracts a metric from a row.
type Metric = fn(&Row) -> Option<f64>;

const RATE: Metric = |row| Some(row.records_per_second);
const CPU: Metric = |row| row.cpu_seconds_per_million;
const P99: Metric = |row| row.latency_p99_us.map(|us| us as f64 / 1e3);
const MARGINAL_CPU: Metric = |row| row.further_cpu_seconds_per_million;

/// Returns the section and writes its chart to `folder`.
pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let measured = rows::<Row>(folder, FILE)?.unwrap_or_default();
    let mut text = String::from("## Single-producer throughput\n\n");
    if measured.is_empty() {
        text.push_str("Not measured.\n\n");
        return Ok(Section {
            text,
            ratios: main_ratios(&measured),
        });
    }
    fs::write(folder.join(CHART), chart(&measured))?;
    let records = grouped(measured[0].records);
    let rounds = measured.iter().map(|row| row.round).max().unwrap_or(0);
    let short = measured[0]
        .short_records
        .map_or_else(|| "unknown".to_owned(), grouped);
    text.push_str(&format!(
        "{records} records per run, {rounds} rounds, three brokers, 6 partitions, 3 replicas. CPU \
         time covers the whole process,\nincluding JVM startup and JIT compilation. *Marginal* \
         CPU time subtracts a run of {short} records, which removes startup\nbut not ongoing \
         compilation. Java's tool reports latency in whole milliseconds, and samples it in runs \
         of a million\nrecords or more.\n\n![Records per second and CPU time of four \
         producers]({CHART})\n\n"
    ));
    for setting in Setting::ALL {
        text.push_str(&setting_sentence(&measured, setting));
    }
    Ok(Section {
        text,
        ratios: main_ratios(&measured),
    })
}

fn setting_sentence(measured: &[Row], setting: Setting) -> String {
    let metrics: [(&str, Metric); 7] = [
        ("records/s", RATE),
        ("CPU s per million", CPU),
        ("marginal CPU s per million", MARGINAL_CPU),
        ("peak memory MiB", |row| {
            row.memory_bytes_max.map(|bytes| bytes as f64 / MIB)
        }),
        ("threads", |row| row.threads.map(|threads| threads as f64)),
        ("latency p50 ms", |row| {
            row.latency_p50_us.map(|us| us as f64 / 1e3)
        }),
        ("latency p99 ms", P99),
    ];
    let of_subject =
        |subject: Subject| {
            let version = measured
                .iter()
                .find(|row| row.subject == subject.name())
                .map(|row| row.version.as_str());
            let mut cells = vec![format!(
                "{} {}",
                subject.title(),
                version.unwrap_or("not measured")
            )];
            cells.extend(metrics.iter().map(|(_, metric)| {
                ranged(spread(measured, setting, subject, *metric), three_digits)
            }));
            cells
        };
    let mut columns = vec![""];
    columns.extend(metrics.iter().map(|(name, _)| *name));
    let mut text = format!("With {}:\n\n", describe_setting(setting));
    text.push_str(&table(&columns, &Subject::ALL.map(of_subject)));
    if setting == Setting::Paced {
        text.push_str("One stall can decide a run's p99, so do not rank the clients by it.\n\n");
    }
    let of_other = |other: Subject| {
        let ratio = |metric| ranged(ratios(measured, setting, other, metric), three_digits);
        vec![
            format!("chaos / {}", other.title()),
            ratio(RATE),
            ratio(CPU),
            ratio(MARGINAL_CPU),
        ]
    };
    text.push_str(&table(
        &[
            "ratio within a round",
            "records/s",
            "CPU per record",
            "marginal CPU per record",
        ],
        &PEERS.map(of_other),
    ));
    text
}

/// Describes a setting for the page.
fn describe_setting(setting: Setting) -> String {
    let text = |properties: &[(&str, &str)]| {
        properties
            .iter()
            .map(|(name, value)| format!("`{name}={value}`"))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let shared = text(&setting.shared_properties());
    if shared.is_empty() {
        return DEFAULTS.to_owned();
    }
    let [ours, c, go] = [Subject::Native, Subject::Librdkafka, Subject::FranzGo]
        .map(|subject| text(setting.own_properties(subject)));
    let rate = if setting == Setting::Paced {
        "half the top rate of the round's slowest client, and "
    } else {
        ""
    };
    format!("{rate}{shared}; chaos and Java {ours}; librdkafka {c}; franz-go {go}")
}

fn spread(measured: &[Row], setting: Setting, subject: Subject, metric: Metric) -> Option<Spread> {
    Spread::of(
        measured
            .iter()
            .filter(|row| row.setting == setting.name() && row.subject == subject.name())
            .filter_map(metric),
    )
}

fn main_ratios(measured: &[Row]) -> Vec<Ratio> {
    let ratio = |what: &str, setting, is_cpu_time, caveat| {
        let (metric, worse): (Metric, fn(f64, f64) -> f64) = if is_cpu_time {
            (CPU, f64::max)
        } else {
            (RATE, f64::min)
        };
        let of_round = |round: &[Row]| {
            let all: Option<Vec<f64>> = PEERS
                .iter()
                .map(|other| Some(ratios(round, setting, *other, metric)?.median))
                .collect();
            all?.into_iter().reduce(worse)
        };
        let measured = Spread::of(
            measured
                .chunk_by(|previous, other| previous.round == other.round)
                .filter_map(of_round),
        );
        Ratio {
            what: format!("three brokers, {what}"),
            is_cpu_time,
            measured,
            caveat,
        }
    };
    let of_defaults = "`chaos` has Java's 16 KiB batches. librdkafka and franz-go have 1 MB, and \
                       franz-go compresses the values";
    vec![
        ratio(
            "1 MB batches",
            Setting::Same,
            false,
            "The brokers share the cores, and limit every client",
        ),
        ratio(
            "1 MB batches",
            Setting::Same,
            true,
            "The whole process, with its startup",
        ),
        ratio(
            "each client's defaults",
            Setting::Defaults,
            false,
            of_defaults,
        ),
    ]
}

fn chart(measured: &[Row]) -> String {
    let panel = |setting: Setting, what: &str, metric: Metric| bars::Panel {
        title: format!(
            "{what}, {}",
            if setting == Setting::Same {
                "same settings"
            } else {
                "own defaults"
            }
        ),
        bars: Subject::ALL
            .iter()
            .filter_map(|subject| bar(measured, setting, *subject, metric))
            .collect(),
        is_logarithmic: false,
    };
    let settings = [Setting::Same, Setting::Defaults];
    let panels: Vec<_> = settings
        .iter()
        .flat_map(|setting| {
            [
                panel(*setting, "Records per second", RATE),
                panel(*setting, "CPU seconds per million records", CPU),
            ]
        })
        .filter(|panel| !panel.bars.is_empty())
        .collect();
    bars::draw("Records per second and CPU time of four producers", &panels)
}

fn bar(measured: &[Row], setting: Setting, subject: Subject, metric: Metric) -> Option<bars::Bar> {
    let spread = spread(measured, setting, subject, metric)?;
    let is_ours = subject == Subject::Native;
    Some(bars::Bar {
        label: subject.title().to_owned(),
        spread,
        text: three_digits(spread.median),
        is_ours,
    })
}
