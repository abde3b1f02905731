//! The full grid of cases. Each round measures every case once, and an uncontended `arc-swap` load
//! as the baseline.
//!
//! With more readers than cores, only CPU time reflects the cost of a read.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::cells::{STRATEGIES, Strategy, baseline};
use crate::measure::{Reads, last_reference_drop_ns, reads_under_swaps, visibility_delays};
use crate::stats::Spread;
use crate::swap_rows::{self, DROP, OURS, READERS, READS, Row, SEEN, SWAPS_PER_SECOND_MAX, UNIT};
use crate::{cluster, snapshots};

const PARTITIONS: [i32; 3] = [10, 1_000, 100_000];
const SWAPS_PER_SECOND: [u32; 3] = [0, 10, SWAPS_PER_SECOND_MAX];

struct GridSize {
    partitions: &'static [i32],
    rounds: u32,
    length: Duration,
    visibility_swaps: u32,
}

const FULL: GridSize = GridSize {
    partitions: &PARTITIONS,
    rounds: 5,
    length: Duration::from_millis(100),
    visibility_swaps: 20,
};
const TEST: GridSize = GridSize {
    partitions: &[10],
    rounds: 1,
    length: Duration::from_millis(2),
    visibility_swaps: 2,
};

#[derive(Clone, Copy)]
struct Case {
    way: &'static str,
    partitions: i32,
    readers: usize,
    swaps_per_second: u32,
    round: u32,
}

pub(crate) fn run() {
    let options = Options::read(std::env::args().skip(1));
    let plan = if options.test { &TEST } else { &FULL };
    let strategies: Vec<&Strategy> = STRATEGIES
        .iter()
        .filter(|way| options.selects(way.name))
        .collect();
    if strategies.is_empty() {
        return;
    }
    let mut rows = Vec::new();
    for round in 1..=plan.rounds {
        for partitions in plan.partitions {
            measure_all(&strategies, plan, *partitions, round, &mut rows);
        }
    }
    show(&rows);
    if let Some(folder) = options.out {
        std::fs::create_dir_all(&folder).unwrap();
        let mut writer = csv::Writer::from_path(folder.join(swap_rows::FILE)).unwrap();
        for row in &rows {
            writer.serialize(row).unwrap();
        }
        writer.flush().unwrap();
    }
}

fn measure_all(
    strategies: &[&Strategy],
    plan: &GridSize,
    partitions: i32,
    round: u32,
    rows: &mut Vec<Row>,
) {
    let (first, pool) = snapshots(partitions);
    let unit = reads_under_swaps(baseline(Arc::clone(&first)), &pool, 0, plan.length);
    rows.push(reads_row(
        Case {
            way: UNIT,
            partitions,
            readers: 1,
            swaps_per_second: 0,
            round,
        },
        unit,
    ));
    for way in strategies {
        for readers in READERS {
            for swaps_per_second in SWAPS_PER_SECOND {
                let reads = reads_under_swaps(
                    (way.make)(Arc::clone(&first), readers),
                    &pool,
                    swaps_per_second,
                    plan.length,
                );
                rows.push(reads_row(
                    Case {
                        way: way.name,
                        partitions,
                        readers,
                        swaps_per_second,
                        round,
                    },
                    reads,
                ));
            }
            for delay_ns in visibility_delays(
                (way.make)(Arc::clone(&first), readers),
                &first,
                plan.visibility_swaps,
            ) {
                let case = Case {
                    way: way.name,
                    partitions,
                    readers,
                    swaps_per_second: 0,
                    round,
                };
                rows.push(row(SEEN, case, delay_ns as f64));
            }
        }
    }
    let next = Arc::new(cluster::snapshot(1, 2));
    let took_ns = last_reference_drop_ns(cluster::snapshot(partitions, 1), next);
    rows.push(row(
        DROP,
        Case {
            way: OURS,
            partitions,
            readers: 1,
            swaps_per_second: 0,
            round,
        },
        took_ns as f64,
    ));
}

fn reads_row(case: Case, reads: Reads) -> Row {
    let per = |sum: u64, count: u64| sum as f64 / count as f64;
    Row {
        cpu_ns: Some(per(reads.cpu_ns, reads.reads)),
        count: reads.reads,
        swaps: reads.swaps,
        swaps_per_second_achieved: Some(reads.swaps_per_second()),
        swap_ns: (reads.swaps > 0).then(|| per(reads.swap_ns, reads.swaps)),
        ..row(READS, case, per(reads.wall_ns, reads.reads))
    }
}

fn row(what: &str, case: Case, wall_ns: f64) -> Row {
    let Case {
        way,
        partitions,
        readers,
        swaps_per_second,
        round,
    } = case;
    Row {
        what: what.to_owned(),
        way: way.to_owned(),
        partitions,
        readers,
        swaps_per_second,
        round,
        cpu_ns: None,
        wall_ns,
        count: 1,
        swaps: 0,
        swaps_per_second_achieved: None,
        swap_ns: None,
    }
}

/// Prints the median over the rounds, one line per measurement.
fn show(rows: &[Row]) {
    println!(
        "{:<12} {:<15} {:>10} {:>7} {:>8} {:>8} {:>10} {:>12} {:>10}",
        "what", "way", "partitions", "readers", "swaps/s", "made", "CPU ns", "wall ns", "swap ns"
    );
    let key = |row: &Row| {
        (
            row.what.clone(),
            row.way.clone(),
            row.partitions,
            row.readers,
            row.swaps_per_second,
        )
    };
    let mut shown = std::collections::BTreeSet::new();
    for row in rows {
        if !shown.insert(key(row)) {
            continue;
        }
        let spread = |metric: fn(&Row) -> Option<f64>| {
            Spread::of(
                rows.iter()
                    .filter(|other| key(other) == key(row))
                    .filter_map(metric),
            )
            .map(|spread| spread.median)
        };
        let text = |value: Option<f64>| {
            value.map_or_else(|| "-".to_owned(), |value| format!("{value:.1}"))
        };
        let cpu = text(spread(|row| row.cpu_ns));
        let wall = text(spread(|row| Some(row.wall_ns)));
        let swap = text(spread(|row| row.swap_ns));
        let achieved = spread(|row| row.swaps_per_second_achieved)
            .map_or_else(|| "-".to_owned(), |achieved| format!("{achieved:.0}"));
        let times = spread(|row| row.cpu_ns).zip(spread(|row| Some(row.wall_ns)));
        let remark =
            if times.is_some_and(|(cpu, wall)| swap_rows::took_turns(row.readers, cpu, wall)) {
                "  not in parallel"
            } else {
                ""
            };
        println!(
            "{:<12} {:<15} {:>10} {:>7} {:>8} {achieved:>8} {cpu:>10} {wall:>12} \
             {swap:>10}{remark}",
            row.what, row.way, row.partitions, row.readers, row.swaps_per_second
        );
    }
}

/// The arguments after `cargo bench --`. Cargo passes the same arguments to every benchmark, so
/// criterion's flags are ignored.
#[derive(Default)]
struct Options {
    test: bool,
    out: Option<PathBuf>,
    filters: Vec<String>,
}

impl Options {
    fn read(mut arguments: impl Iterator<Item = String>) -> Self {
        // As in criterion, this is a test run unless `cargo bench` passed `--bench`.
        let mut options = Self {
            test: true,
            ..Self::default()
        };
        let mut has_test_flag = false;
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--bench" => options.test = false,
                "--grid" => {}
                "--test" => has_test_flag = true,
                "--out" => options.out = Some(PathBuf::from(arguments.next().expect("--out DIR"))),
                other if other.starts_with('-') => {
                    eprintln!("snapshot_swap: {other} has no meaning here");
                }
                _ => options.filters.push(argument),
            }
        }
        options.test |= has_test_flag;
        options
    }

    fn selects(&self, way: &str) -> bool {
        self.filters.is_empty()
            || self
                .filters
                .iter()
                .any(|filter| format!("snapshot_swap/{way}").contains(filter.as_str()))
    }
}
