//! The generator against the sink.

use std::path::Path;

use clap::ValueEnum;

use crate::page::ratios::{Ratio, outcome};
use crate::page::{Section, ranged, rows, table, three_digits};
use crate::sink::{Case, Client, FILE, Row, name, overhead, speedup};
use crate::stats::Spread;

/// Each row of the table of ratios has the worst of its cases.
const MAIN: [(&[Case], &str); 5] = [
    (
        &[Case::Large, Case::Small],
        "The worse ratio of two batch sizes. `chaos` fills batches directly; the others need an \
         API call per record",
    ),
    (&[Case::Keyed], "100-byte records, uncompressed"),
    (&[Case::Tls], "100-byte records, uncompressed"),
    (
        &[Case::Snappy, Case::Lz4, Case::Zstd],
        "The worst ratio of three codecs. Only `chaos` adds an ID header to each record",
    ),
    (
        &[Case::Read, Case::ReadSnappy, Case::ReadLz4, Case::ReadZstd],
        "The worst ratio of three codecs and none. `chaos` builds no object for a record",
    ),
];

pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let measured = rows::<Row>(folder, FILE)?.unwrap_or_default();
    let cells = |case: Case, client: Client| {
        let runs = || {
            measured
                .iter()
                .filter(move |row| (row.case, row.client) == (case, client))
        };
        let label = format!(
            "{}: {} {}",
            case.title(),
            name(&client),
            runs().next()?.version
        );
        let rate = Spread::of(runs().map(|row| row.records_per_second));
        let cpu = Spread::of(runs().filter_map(|row| row.cpu_ns_per_record));
        Some(vec![
            label.trim_end().to_owned(),
            ranged(rate, three_digits),
            ranged(cpu, three_digits),
        ])
    };
    let mut lines = Vec::new();
    let mut by_case = Vec::new();
    for &case in Case::value_variants() {
        lines.extend(
            Client::value_variants()
                .iter()
                .filter_map(|client| cells(case, *client)),
        );
        let speedup = speedup(&measured, case);
        let overhead = overhead(&measured, case);
        let shown = |ratio: Option<Spread>| {
            if ratio.is_some() {
                ranged(ratio, three_digits)
            } else {
                "-".to_owned()
            }
        };
        by_case.push(vec![
            case.title(),
            shown(speedup),
            speedup
                .map_or("-", |ratio| outcome(ratio, false).text())
                .to_owned(),
            shown(overhead),
        ]);
    }
    let ratios = MAIN.map(|(cases, caveat)| {
        let median = |case: &Case| speedup(&measured, *case).map_or(0.0, |ratio| ratio.median);
        let worst = cases
            .iter()
            .copied()
            .min_by(|first, other| median(first).total_cmp(&median(other)))
            .unwrap_or(cases[0]);
        Ratio {
            what: format!("one core, {}", worst.title()),
            is_cpu_time: false,
            measured: speedup(&measured, worst),
            caveat,
        }
    });
    let body = match measured.iter().map(|row| row.round).max() {
        None => "Not measured.\n\n".to_owned(),
        Some(rounds) => format!(
            "{rounds} rounds, with runs of {} s. A sink replaces the brokers. The floor is a loop \
             that only fills, checksums and\nwrites the records.\n\n{}{}",
            ranged(
                Spread::of(measured.iter().filter_map(|row| row.seconds)),
                three_digits
            ),
            table(
                &[
                    "",
                    "records/s, chaos / fastest peer",
                    "result",
                    "CPU per record, chaos / floor"
                ],
                &by_case
            ),
            table(&["", "records/s", "CPU ns per record"], &lines)
        ),
    };
    Ok(Section {
        text: format!("## One core against a sink\n\n{body}"),
        ratios: ratios.into(),
    })
}
