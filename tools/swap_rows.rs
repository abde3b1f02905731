//! The CSV format that the `snapshot_swap` benchmark writes and the results page reads. Both share
//! it so that their names cannot diverge.

use serde::{Deserialize, Serialize};

pub(crate) const FILE: &str = "snapshot_swap.csv";

/// This project's snapshot cell.
pub(crate) const OURS: &str = "snapshot_cell";
/// The baseline for the 10x target.
pub(crate) const RW_LOCK: &str = "rwlock_arc";
/// One uncontended `arc-swap` load.
pub(crate) const UNIT: &str = "arc_swap_alone";

/// Rows that measure reads during swaps.
pub(crate) const READS: &str = "reads";
/// Rows that measure the time until all readers have seen a new snapshot.
pub(crate) const SEEN: &str = "seen_by_all";
/// Rows that measure how long a reader takes to drop the last reference to a snapshot.
pub(crate) const DROP: &str = "drop";

pub(crate) const READERS: [usize; 4] = [1, 2, 4, READERS_MAX];
pub(crate) const READERS_MAX: usize = 8;
/// The highest swap rate that is measured.
pub(crate) const SWAPS_PER_SECOND_MAX: u32 = 10_000;

/// The minimum fraction of the requested swap rate that must be achieved.
const ACHIEVED_FRACTION_MIN: f64 = 0.9;

/// With two cores in use for less than half of the time, a lock is mostly uncontended.
const PARALLEL_CORES_MIN: f64 = 1.5;

pub(crate) const NOT_PARALLEL: &str =
    "the readers mostly did not run in parallel, so contention is understated";

/// Whether several readers mostly took turns on one core. Both times are sums over the readers.
pub(crate) fn took_turns(readers: usize, cpu_ns: f64, wall_ns: f64) -> bool {
    readers > 1 && readers as f64 * cpu_ns / wall_ns < PARALLEL_CORES_MIN
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Row {
    /// [`READS`], [`SEEN`] or [`DROP`].
    pub(crate) what: String,
    /// The implementation through which readers get the snapshot.
    pub(crate) way: String,
    pub(crate) partitions: i32,
    pub(crate) readers: usize,
    pub(crate) swaps_per_second: u32,
    pub(crate) round: u32,
    /// CPU time per read; `None` for other kinds of rows.
    pub(crate) cpu_ns: Option<f64>,
    /// Wall time per read, or the measured time for other kinds of rows.
    pub(crate) wall_ns: f64,
    /// The number of reads, or 1 for other kinds of rows.
    pub(crate) count: u64,
    pub(crate) swaps: u64,
    /// The achieved swap rate; `None` for other kinds of rows.
    #[serde(rename = "swaps_per_second_made")]
    pub(crate) swaps_per_second_achieved: Option<f64>,
    /// The writer's time per swap; `None` without swaps.
    pub(crate) swap_ns: Option<f64>,
}

impl Row {
    /// Whether the achieved swap rate is close enough to the requested one for the row to be valid.
    pub(crate) fn reached_swap_rate(&self) -> bool {
        let requested = f64::from(self.swaps_per_second);
        requested == 0.0
            || self
                .swaps_per_second_achieved
                .is_some_and(|achieved| achieved >= requested * ACHIEVED_FRACTION_MIN)
    }
}
