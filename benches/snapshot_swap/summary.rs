//! The default run: criterion measures the CPU time per read in two cases, which is then printed as a ratio to `SnapshotCell`.

use std::collections::BTreeMap;
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, SamplingMode};

use crate::cells::WAYS;
use crate::measure::reads_under_swaps;
use crate::snapshots;
use crate::swap_rows::{MOST_READERS, MOST_SWAPS_PER_SECOND, OURS};

const PARTITIONS: i32 = 1_000;

/// The case name, the number of readers and the swaps per second.
const CASES: [(&str, usize, u32); 2] = [("alone", 1, 0), ("contended", MOST_READERS, MOST_SWAPS_PER_SECOND)];

/// The readers and the writer run for a duration, not for a number of reads. Criterion's iteration count only sets that duration.
const NS_PER_ITERATION: u64 = 10;
const LENGTH_MIN: Duration = Duration::from_millis(2);

/// The readers' CPU time in nanoseconds and their number of reads, by strategy and case.
type Totals = BTreeMap<(&'static str, &'static str), (u64, u64)>;

pub(crate) fn run() {
    let defaults = Criterion::default().warm_up_time(Duration::from_millis(300)).measurement_time(Duration::from_millis(1_700));
    let mut criterion = defaults.sample_size(20).nresamples(10_000).configure_from_args();
    let (first, pool) = snapshots(PARTITIONS);
    let mut totals = Totals::new();
    let mut group = criterion.benchmark_group("snapshot_swap");
    group.sampling_mode(SamplingMode::Flat);
    for way in &WAYS {
        for (case, readers, swaps_per_second) in CASES {
            group.bench_function(BenchmarkId::new(way.name, case), |bencher| {
                bencher.iter_custom(|iterations| {
                    let length = Duration::from_nanos(iterations * NS_PER_ITERATION).max(LENGTH_MIN);
                    let reads = reads_under_swaps((way.make)(std::sync::Arc::clone(&first), readers), &pool, swaps_per_second, length);
                    let (cpu_ns, count) = totals.entry((way.name, case)).or_default();
                    *cpu_ns += reads.cpu_ns;
                    *count += reads.reads;
                    Duration::from_secs_f64(reads.cpu_ns as f64 / reads.reads as f64 * iterations as f64 / 1e9)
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
    let cost = |way, case| totals.get(&(way, case)).map(|(cpu_ns, reads)| *cpu_ns as f64 / *reads as f64);
    let cell = |way, case| match (cost(way, case), cost(OURS, case)) {
        (Some(own), Some(ours)) => format!("{own:.1} ns {:>6.1}x", own / ours),
        (Some(own), None) => format!("{own:.1} ns"),
        (None, _) => "-".to_owned(),
    };
    let headings = CASES.map(|(_, readers, swaps)| format!("{readers} reading, {swaps} swaps/s"));
    println!("\nCPU time of a read, and its ratio to {OURS}, with {PARTITIONS} partitions");
    println!("{:<14} {:>26} {:>26}", "", headings[0], headings[1]);
    for way in WAYS.iter().filter(|way| CASES.iter().any(|(case, ..)| cost(way.name, case).is_some())) {
        let [alone, contended] = CASES.map(|(case, ..)| cell(way.name, case));
        println!("{:<14} {alone:>26} {contended:>26}", way.name);
    }
}
