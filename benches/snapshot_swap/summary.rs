//! The default run: criterion measures the CPU time per read in two cases, which is then printed as
//! a ratio to `SnapshotCell`.

use std::collections::BTreeMap;
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, SamplingMode};

use crate::cells::STRATEGIES;
use crate::measure::{Reads, reads_under_swaps};
use crate::snapshots;
use crate::swap_rows::{NOT_PARALLEL, OURS, READERS_MAX, SWAPS_PER_SECOND_MAX, took_turns};

const PARTITIONS: i32 = 1_000;

/// The case name, the number of readers and the swaps per second.
const CASES: [(&str, usize, u32); 2] = [
    ("alone", 1, 0),
    ("contended", READERS_MAX, SWAPS_PER_SECOND_MAX),
];

/// The readers and the writer run for a duration, not for a number of reads. Criterion's iteration
/// count only sets that duration.
const NS_PER_ITERATION: u64 = 10;
const LENGTH_MIN: Duration = Duration::from_millis(2);

/// By strategy and case.
type Totals = BTreeMap<(&'static str, &'static str), Reads>;

pub(crate) fn run() {
    let defaults = Criterion::default()
        .warm_up_time(Duration::from_millis(300))
        .measurement_time(Duration::from_millis(1_700));
    let mut criterion = defaults
        .sample_size(20)
        .nresamples(10_000)
        .configure_from_args();
    let (first, pool) = snapshots(PARTITIONS);
    let mut totals = Totals::new();
    let mut group = criterion.benchmark_group("snapshot_swap");
    group.sampling_mode(SamplingMode::Flat);
    for strategy in &STRATEGIES {
        for (case, readers, swaps_per_second) in CASES {
            group.bench_function(BenchmarkId::new(strategy.name, case), |bencher| {
                bencher.iter_custom(|iterations| {
                    let length =
                        Duration::from_nanos(iterations * NS_PER_ITERATION).max(LENGTH_MIN);
                    let reads = reads_under_swaps(
                        (strategy.make)(std::sync::Arc::clone(&first), readers),
                        &pool,
                        swaps_per_second,
                        length,
                    );
                    let sum = totals.entry((strategy.name, case)).or_default();
                    sum.cpu_ns += reads.cpu_ns;
                    sum.wall_ns += reads.wall_ns;
                    sum.reads += reads.reads;
                    sum.swaps += reads.swaps;
                    sum.length_ns += reads.length_ns;
                    Duration::from_secs_f64(
                        reads.cpu_ns as f64 / reads.reads as f64 * iterations as f64 / 1e9,
                    )
                });
            });
        }
    }
    group.finish();
    criterion.final_summary();
    if !totals.is_empty() {
        print_ratios(&totals);
    }
}

fn print_ratios(totals: &Totals) {
    let cost = |strategy, case| {
        totals
            .get(&(strategy, case))
            .map(|sum| sum.cpu_ns as f64 / sum.reads as f64)
    };
    let cell = |strategy, case| match (cost(strategy, case), cost(OURS, case)) {
        (Some(variant_ns), Some(ours)) => format!("{variant_ns:.1} ns {:>6.1}x", variant_ns / ours),
        (Some(variant_ns), None) => format!("{variant_ns:.1} ns"),
        (None, _) => "-".to_owned(),
    };
    let headings = CASES.map(|(_, readers, swaps)| format!("{readers} reading, {swaps} swaps/s"));
    println!("\nCPU time of a read, and its ratio to {OURS}, with {PARTITIONS} partitions");
    println!(
        "{:<14} {:>26} {:>26} {:>17}",
        "", headings[0], headings[1], "swaps/s achieved"
    );
    let (case, readers, _) = CASES[1];
    // Readers that hold a lock can keep the writer far below the requested rate.
    let achieved = |strategy| match totals.get(&(strategy, case)) {
        Some(sum) => format!("{:.0}", sum.swaps_per_second()),
        None => "-".to_owned(),
    };
    let is_serial = |strategy| {
        totals
            .get(&(strategy, case))
            .is_some_and(|sum| took_turns(readers, sum.cpu_ns as f64, sum.wall_ns as f64))
    };
    for strategy in STRATEGIES.iter().filter(|strategy| {
        CASES
            .iter()
            .any(|(case, ..)| cost(strategy.name, case).is_some())
    }) {
        let [alone, contended] = CASES.map(|(case, ..)| cell(strategy.name, case));
        println!(
            "{:<14} {alone:>26} {contended:>26} {:>17}{}",
            strategy.name,
            achieved(strategy.name),
            if is_serial(strategy.name) { " †" } else { "" }
        );
    }
    if STRATEGIES.iter().any(|strategy| is_serial(strategy.name)) {
        println!("† {NOT_PARALLEL}. Use an idle machine with two cores or more.");
    }
}
