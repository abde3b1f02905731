//! After the faults, a process holds no more files, connections, threads and memory than its work needs.
//!
//! A pool keeps its threads and a cache its memory, so those count only while they keep growing.

use super::Instance;
use crate::analyze::apps::processes::Sample;
use crate::analyze::window::SECOND_US;
use crate::digits::{bytes, grouped};
use crate::model::thresholds::{LEAK_BYTES_MIN, LEAK_COUNT_MIN, LEAK_FACTOR, RESUME_TIME};

struct Resource {
    name: &'static str,
    of: fn(&Sample) -> Option<u64>,
    growth_min: u64,
    may_be_pooled: bool,
    show: fn(u64) -> String,
}

const RESOURCES: [Resource; 4] = [
    Resource { name: "open files", of: |one| one.used.open_files, growth_min: LEAK_COUNT_MIN, may_be_pooled: false, show: grouped },
    Resource { name: "connections", of: |one| one.connections, growth_min: LEAK_COUNT_MIN, may_be_pooled: false, show: grouped },
    Resource { name: "threads", of: |one| Some(one.used.threads), growth_min: LEAK_COUNT_MIN, may_be_pooled: true, show: grouped },
    Resource { name: "of memory", of: |one| Some(one.used.rss_bytes), growth_min: LEAK_BYTES_MIN, may_be_pooled: true, show: bytes },
];

/// The most before the faults and the least at the end, and whether that is a leak. `None` unless it has grown that much.
fn growth(resource: &Resource, before: &[Sample], after: &[Sample]) -> Option<(u64, u64, bool)> {
    let least = |samples: &[Sample]| samples.iter().map(resource.of).min().flatten();
    let from = before.iter().filter_map(resource.of).max()?;
    let to = least(&after[after.len().checked_sub(RESUME_TIME.as_secs() as usize)?..])?;
    if to < LEAK_FACTOR * from || to - from < resource.growth_min {
        return None;
    }
    // It keeps growing if each quarter of that time has added at least half of its share.
    let floors: Vec<u64> = after.chunks(after.len().div_ceil(4)).filter_map(least).chain([to]).collect();
    let keeps_growing = floors.windows(2).skip(1).all(|pair| pair[1].saturating_sub(pair[0]) * 8 >= to - from);
    Some((from, to, keeps_growing || !resource.may_be_pooled))
}

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let (before, after) = instance.evidence.processes?.around_faults(instance.index, instance.evidence.faults.as_ref()?)?;
    let grown: Vec<_> = RESOURCES.iter().filter_map(|resource| Some((resource, growth(resource, before, after)?))).collect();
    grown.iter().find(|(_, (.., is_leak))| *is_leak)?;
    let amount = |(Resource { name, show, .. }, (from, to, _)): &(&Resource, (u64, u64, bool))| {
        format!("{} {name} ({} before)", show(*to), show(*from))
    };
    let amounts: Vec<String> = grown.iter().map(amount).collect();
    Some((after.first()?.at_us / SECOND_US, format!("{} leaks: after the faults it still held {}.", instance.name, amounts.join(", "))))
}
