//! Measures reads during swaps, the delay until the slowest reader sees a new snapshot, and the
//! time a reader takes to drop one.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Duration;

use chaos_metadata::{Snapshot, SnapshotCell};
use rustix::time::{ClockId, clock_gettime};

use crate::cells::{Handles, Publish, ReadMany};

/// The number of reads between checks of the stop flag.
const READS_PER_CHECK: u32 = 1_000;

/// The number of checks after which a reader yields, about 100 us with `SnapshotCell`. Real senders
/// also yield. Otherwise, with more readers than cores, the writer would wait for a reader's time
/// slice to end and miss dozens of swaps.
const CHECKS_PER_YIELD: u64 = 20;

/// Readers run at the lowest priority, so that the writer gets a core first when a swap is due.
/// They still share the cores equally.
const READERS_NICE: i32 = 19;

/// The number of reads between version checks while a reader waits for a new snapshot.
const READS_PER_POLL: u32 = 16;

/// The most swaps that the writer performs in a burst after waiting for a core. Further missed
/// swaps are skipped and lower the achieved rate, because one long burst would disturb the readers
/// less often than the target rate implies.
const CATCH_UP_MAX: u64 = 10;

const SECOND_NS: u64 = 1_000_000_000;

pub(crate) fn nanoseconds(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    time.tv_sec.unsigned_abs() * SECOND_NS + time.tv_nsec.unsigned_abs()
}

/// The totals of one measurement interval.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reads {
    pub(crate) reads: u64,
    /// CPU time, summed over the readers.
    pub(crate) cpu_ns: u64,
    /// Wall time, summed over the readers.
    pub(crate) wall_ns: u64,
    pub(crate) swaps: u64,
    /// The writer's total time in swaps.
    pub(crate) swap_ns: u64,
    /// How long the writer ran.
    pub(crate) length_ns: u64,
}

impl Reads {
    /// The swap rate that the writer achieved.
    pub(crate) fn swaps_per_second(&self) -> f64 {
        self.swaps as f64 * 1e9 / self.length_ns as f64
    }
}

/// Runs the readers for `length` while the writer swaps `swaps_per_second` times a second, provided
/// that it gets a core. The writer cycles through `pool`, which keeps the snapshots alive.
pub(crate) fn reads_under_swaps(
    handles: Handles,
    pool: &[Arc<Snapshot>],
    swaps_per_second: u32,
    length: Duration,
) -> Reads {
    let (mut writer, readers) = handles;
    let stop = AtomicBool::new(false);
    let all_ready = Barrier::new(readers.len() + 1);
    thread::scope(|scope| {
        let stop = &stop;
        let all_ready = &all_ready;
        let running: Vec<_> = readers
            .into_iter()
            .map(|reader| scope.spawn(|| read(reader, stop, all_ready)))
            .collect();
        all_ready.wait();
        let mut sum = swap(&mut *writer, pool, swaps_per_second, length);
        stop.store(true, Ordering::Relaxed);
        for reader in running {
            let reads = reader.join().unwrap();
            sum.reads += reads.reads;
            sum.cpu_ns += reads.cpu_ns;
            sum.wall_ns += reads.wall_ns;
        }
        sum
    })
}

/// Runs the writer. The first swap is due after half an interval.
fn swap(
    writer: &mut dyn Publish,
    pool: &[Arc<Snapshot>],
    swaps_per_second: u32,
    length: Duration,
) -> Reads {
    let mut sum = Reads::default();
    let rate = u64::from(swaps_per_second);
    let length_ns = u64::try_from(length.as_nanos()).unwrap_or(u64::MAX);
    let start = nanoseconds(ClockId::Monotonic);
    let mut settled = 0;
    while sum.length_ns < length_ns {
        let due = (sum.length_ns * rate + SECOND_NS / 2) / SECOND_NS;
        for _ in 0..(due - settled).min(CATCH_UP_MAX) {
            let next = Arc::clone(&pool[sum.swaps as usize % pool.len()]);
            let before = nanoseconds(ClockId::Monotonic);
            writer.publish(next);
            sum.swap_ns += nanoseconds(ClockId::Monotonic) - before;
            sum.swaps += 1;
        }
        settled = due;
        let next_due_ns = (due * SECOND_NS + SECOND_NS / 2)
            .checked_div(rate)
            .unwrap_or(length_ns);
        let now_ns = nanoseconds(ClockId::Monotonic) - start;
        thread::sleep(Duration::from_nanos(
            next_due_ns.min(length_ns).saturating_sub(now_ns),
        ));
        sum.length_ns = nanoseconds(ClockId::Monotonic) - start;
    }
    sum
}

fn read(mut reader: Box<dyn ReadMany>, stop: &AtomicBool, all_ready: &Barrier) -> Reads {
    let lowered = rustix::process::nice(READERS_NICE);
    all_ready.wait();
    // Unwrap after the barrier. An earlier panic would leave the other threads waiting at it
    // forever.
    lowered.unwrap();
    let cpu = nanoseconds(ClockId::ThreadCPUTime);
    let wall = nanoseconds(ClockId::Monotonic);
    let mut checks = 0_u64;
    loop {
        reader.read_many(READS_PER_CHECK);
        checks += 1;
        if stop.load(Ordering::Relaxed) {
            break;
        }
        if checks.is_multiple_of(CHECKS_PER_YIELD) {
            thread::yield_now();
        }
    }
    let reads = checks * u64::from(READS_PER_CHECK);
    Reads {
        reads,
        cpu_ns: nanoseconds(ClockId::ThreadCPUTime) - cpu,
        wall_ns: nanoseconds(ClockId::Monotonic) - wall,
        ..Reads::default()
    }
}

/// Returns, for each swap, the nanoseconds from its start until the last reader has seen the new
/// snapshot. All readers are running before the first swap.
pub(crate) fn visibility_delays(handles: Handles, template: &Snapshot, swaps: u32) -> Vec<u64> {
    let (mut writer, readers) = handles;
    let stop = AtomicBool::new(false);
    let all_ready = Barrier::new(readers.len() + 1);
    let seen: Vec<(AtomicU64, AtomicU64)> = readers
        .iter()
        .map(|_| (AtomicU64::new(0), AtomicU64::new(0)))
        .collect();
    thread::scope(|scope| {
        for (reader, seen) in readers.into_iter().zip(&seen) {
            let stop = &stop;
            let all_ready = &all_ready;
            scope.spawn(move || watch(reader, seen, stop, all_ready));
        }
        all_ready.wait();
        let first = template.update_version.0 + 1;
        let delays = (first..first + u64::from(swaps)).map(|version| {
            let next = Arc::new(crate::cluster::again(template, version));
            let begin = nanoseconds(ClockId::Monotonic);
            writer.publish(next);
            while seen
                .iter()
                .any(|(known, _)| known.load(Ordering::Acquire) < version)
            {
                thread::sleep(Duration::from_micros(50));
            }
            seen.iter()
                .map(|(_, at)| at.load(Ordering::Relaxed))
                .max()
                .unwrap_or(begin)
                .saturating_sub(begin)
        });
        let delays = delays.collect();
        stop.store(true, Ordering::Relaxed);
        delays
    })
}

/// Reads until stopped, and records each new version with the time at which it was first seen.
fn watch(
    mut reader: Box<dyn ReadMany>,
    (known, at): &(AtomicU64, AtomicU64),
    stop: &AtomicBool,
    all_ready: &Barrier,
) {
    let mut last = reader.read_many(READS_PER_POLL);
    all_ready.wait();
    while !stop.load(Ordering::Relaxed) {
        let version = reader.read_many(READS_PER_POLL);
        if version != last {
            at.store(nanoseconds(ClockId::Monotonic), Ordering::Relaxed);
            known.store(version, Ordering::Release);
            last = version;
        }
    }
}

/// Returns the nanoseconds that a reader thread takes to drop a snapshot that the cell has
/// replaced, when it holds the last reference.
pub(crate) fn last_reference_drop_ns(held: Snapshot, next: Arc<Snapshot>) -> u64 {
    let cell = SnapshotCell::new(held);
    let is_held = Barrier::new(2);
    let is_swapped = Barrier::new(2);
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let held = cell.load_full();
            is_held.wait();
            is_swapped.wait();
            let begin = nanoseconds(ClockId::Monotonic);
            drop(Arc::into_inner(held).expect("the reader is the last holder"));
            nanoseconds(ClockId::Monotonic) - begin
        });
        is_held.wait();
        cell.publish(next);
        is_swapped.wait();
        reader.join().unwrap()
    })
}
