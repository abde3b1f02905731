//! Compares the cost of reading the metadata snapshot while a writer swaps it, for `SnapshotCell`
//! and its alternatives.
//!
//! By default, criterion runs two cases and a table of ratios follows. `--grid` runs every
//! combination of readers, swap rate and partitions instead, and `--out DIR` also writes the rows
//! to `snapshot_swap.csv`. Other arguments filter by name.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark may panic, and prints its result"
)]

mod cells;
#[path = "../support/cluster.rs"]
#[allow(dead_code, reason = "shared with the other benchmarks")]
mod cluster;
mod grid;
mod measure;
#[path = "../../tools/stats.rs"]
#[allow(
    dead_code,
    unused_imports,
    reason = "shared with the tools, which also show ranges and test it"
)]
mod stats;
mod summary;
#[path = "../../tools/swap_rows.rs"]
#[allow(
    dead_code,
    reason = "shared with the page of results, which also judges the rows"
)]
mod swap_rows;

use std::sync::Arc;

use chaos_metadata::Snapshot;

/// The number of snapshots that the writer cycles through.
const POOL: u64 = 16;

/// Returns the initial snapshot and its successors. They share their topics, as a client's
/// consecutive snapshots do.
fn snapshots(partitions: i32) -> (Arc<Snapshot>, Vec<Arc<Snapshot>>) {
    let first = Arc::new(cluster::snapshot(partitions, 1));
    let pool = (2..2 + POOL)
        .map(|version| Arc::new(cluster::again(&first, version)))
        .collect();
    (first, pool)
}

fn main() {
    let has = |flag: &str| std::env::args().any(|argument| argument == flag);
    let is_grid = has("--grid") || has("--out");
    // `cargo bench` passes `--bench`. Without it, both parts run as smoke tests.
    if is_grid || !has("--bench") {
        grid::run();
    }
    if !is_grid {
        summary::run();
    }
}
