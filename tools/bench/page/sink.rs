//! The generator against the sink.

use std::path::Path;

use clap::ValueEnum;

use crate::page::ratios::Ratio;
use crate::page::{Section, ranged, rows, table, three_digits};
use crate::sink::{Case, Client, FILE, Row, name, overhead, speedup};
use crate::stats::Spread;

fn title(case: Case) -> &'static str {
    match case {
        Case::Large => "1 MB batches",
        Case::Small => "16 KiB batches",
        Case::Many => "4,000 producers",
        Case::Read => "reading",
    }
}

pub(super) fn section(folder: &Path) -> anyhow::Result<Section> {
    let measured = rows::<Row>(folder, FILE)?.unwrap_or_default();
    let cells = |case: Case, client: Client| {
        let runs = || measured.iter().filter(move |row| (row.case, row.client) == (case, client));
        let label = format!("{}: {} {}", title(case), name(&client), runs().next()?.version);
        let rate = Spread::of(runs().map(|row| row.records_per_second));
        let cpu = Spread::of(runs().filter_map(|row| row.cpu_ns_per_record));
        Some(vec![label.trim_end().to_owned(), ranged(rate, three_digits), ranged(cpu, three_digits)])
    };
    let mut lines = Vec::new();
    let mut ratios = Vec::new();
    for &case in Case::value_variants() {
        lines.extend(Client::value_variants().iter().filter_map(|client| cells(case, *client)));
        let named = |what: &str, ratio: Option<Spread>| Ratio {
            what: format!("sink, {}: {what}", title(case)),
            measured: ratio.map(|ratio| ratio.median),
        };
        if case != Case::Many {
            ratios.push(named("records/s relative to the fastest peer", speedup(&measured, case)));
        }
        if case != Case::Read {
            ratios.push(named("CPU per record relative to the floor", overhead(&measured, case)));
        }
    }
    let body = if lines.is_empty() { "Not measured.\n\n".to_owned() } else { table(&["", "records/s", "CPU ns per record"], &lines) };
    Ok(Section { text: format!("## One core against a sink\n\n{body}"), ratios })
}
