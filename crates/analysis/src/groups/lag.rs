//! Describes a built-in group that keeps working, but more slowly than its input arrives. That need
//! not pause any partition.

use std::collections::BTreeSet;

use super::model::History;
use super::timeline::Timeline;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{counted, grouped, seconds};
use chaos_common::ordering::CollectTree;
use chaos_model::GroupSpec;

/// The lag must grow for this long, and by two seconds of input. The rates are those of this time
/// before its peak.
const GROWING_US: i64 = 5 * SECOND_US;

/// `None`: the group caught up, had stopped, or was rebalancing.
pub(super) fn describe(spec: &GroupSpec, timeline: &Timeline, history: &History) -> Option<String> {
    let caught_up_us = history
        .caught_up_us
        .last()
        .copied()
        .unwrap_or(history.measured.start);
    let behind = || {
        timeline
            .samples
            .iter()
            .filter(|(at_us, _)| (caught_up_us..history.measured.end).contains(at_us))
    };
    let lags = || behind().filter_map(|(at_us, sample)| Some((*at_us, sample.lag?)));
    let (_, first) = lags().next()?;
    let (peak_us, peak) = lags().rev().max_by_key(|(_, lag)| *lag)?;
    let (earlier_us, earlier) = lags().rfind(|(at_us, _)| peak_us - at_us >= GROWING_US)?;
    let processed: u64 = behind()
        .filter(|(at_us, _)| (earlier_us + 1..=peak_us).contains(at_us))
        .map(|(_, sample)| sample.processed)
        .sum();
    let per_second = |records: u64| records as f64 * 1e6 / (peak_us - earlier_us) as f64;
    let rate = per_second(processed);
    let growth = per_second(peak - earlier);
    let owners = history
        .owners
        .values()
        .flatten()
        .filter(|(_, during)| during.contains(&peak_us));
    let owners = owners
        .map(|(member, _)| *member)
        .collect_tree::<BTreeSet<_>>()
        .len();
    // A rebalance moves positions back, which would count as input.
    let has_rebalanced = history.rebalances.iter().any(|(_, rebalance)| {
        rebalance.during.start <= peak_us && earlier_us <= rebalance.during.end
    });
    if has_rebalanced
        || processed == 0
        || owners == 0
        || ((peak - first) as f64) < 2.0 * (rate + growth)
    {
        return None;
    }
    let mut text = format!(
        "`{}` fell behind, to a lag of {} at {} s, when it processed {rate:.0} records/s and its \
         lag grew by {growth:.0} offsets/s",
        spec.name,
        grouped(peak),
        seconds(peak_us)
    );
    let idle = timeline
        .view(peak_us)
        .map_or(0, |view| view.processes.len())
        .saturating_sub(owners);
    if idle > 0 {
        text += &format!("; {} had no partition", counted(idle, "other member"));
    }
    Some(text)
}
