//! After the faults, a process holds no more files, connections, threads and memory than its work
//! needs.
//!
//! A pool keeps its threads and a cache its memory, so those count only while they keep growing.

use super::Instance;
use crate::processes::Sample;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{bytes, grouped};

/// A process that takes over the work of a peer can double what it holds, so a leak must triple it.
const LEAK_FACTOR: u64 = 3;
/// Threads, files or connections. The default pools of JVMs and database clients are smaller.
const LEAK_COUNT_MIN: u64 = 32;
/// A JVM's resident memory grows by less while it touches its young generation for the first time.
const LEAK_BYTES_MIN: u64 = 512 << 20;
/// What it holds at the end is the least of this many samples.
const FINAL_SAMPLES: usize = 5;
/// The time after the first fault is divided into this many periods.
const PERIODS: usize = 4;
/// A resource keeps growing if each period has added this share of the growth.
const GROWTH_PER_PERIOD: f64 = 0.125;

struct Resource {
    name: &'static str,
    read: fn(&Sample) -> Option<u64>,
    growth_min: u64,
    may_be_pooled: bool,
    show: fn(u64) -> String,
}

fn resources() -> [Resource; 4] {
    [
        Resource {
            name: "open files",
            read: |sample| sample.used.open_files,
            growth_min: LEAK_COUNT_MIN,
            may_be_pooled: false,
            show: grouped,
        },
        Resource {
            name: "connections",
            read: |sample| sample.connections,
            growth_min: LEAK_COUNT_MIN,
            may_be_pooled: false,
            show: grouped,
        },
        Resource {
            name: "threads",
            read: |sample| Some(sample.used.threads),
            growth_min: LEAK_COUNT_MIN,
            may_be_pooled: true,
            show: grouped,
        },
        Resource {
            name: "of memory",
            read: |sample| Some(sample.used.rss_bytes),
            growth_min: LEAK_BYTES_MIN,
            may_be_pooled: true,
            show: bytes,
        },
    ]
}

/// The most before the faults and the least at the end, and whether that is a leak. `None` unless
/// it has grown that much.
fn growth(resource: &Resource, before: &[Sample], after: &[Sample]) -> Option<(u64, u64, bool)> {
    let least = |samples: &[Sample]| samples.iter().map(resource.read).min().flatten();
    let from = before.iter().filter_map(resource.read).max()?;
    let to = least(&after[after.len().checked_sub(FINAL_SAMPLES)?..])?;
    if to < LEAK_FACTOR * from || to - from < resource.growth_min {
        return None;
    }
    let latest_first: Vec<u64> = after
        .rchunks_exact((after.len() / PERIODS).max(1))
        .filter_map(least)
        .collect();
    // A cache that has filled within the last period does not grow at the very end.
    let grows_at_end = after.last().and_then(resource.read) > Some(to);
    let keeps_growing = latest_first.windows(2).all(|pair| {
        pair[0].saturating_sub(pair[1]) as f64 >= GROWTH_PER_PERIOD * (to - from) as f64
    });
    Some((
        from,
        to,
        (keeps_growing && grows_at_end) || !resource.may_be_pooled,
    ))
}

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let (before, after) = instance
        .evidence
        .processes
        .around_faults(instance.index, instance.evidence.faults.as_ref()?)?;
    let resources = resources();
    let grown: Vec<_> = resources
        .iter()
        .filter_map(|resource| Some((resource, growth(resource, before, after)?)))
        .collect();
    grown.iter().find(|(_, (.., is_leak))| *is_leak)?;
    let amount = |(Resource { name, show, .. }, (from, to, _)): &(&Resource, (u64, u64, bool))| {
        format!("{} {name} ({} before)", show(*to), show(*from))
    };
    let amounts: Vec<String> = grown.iter().map(amount).collect();
    Some((
        after.first()?.at_us / SECOND_US,
        format!(
            "{} leaks: after the faults it still held {}.",
            instance.name,
            amounts.join(", ")
        ),
    ))
}
