//! A group stops rebalancing when nothing changes.

use std::time::Duration;

use super::Instance;
use crate::timing::FAILOVER_TIME;
use chaos_common::clock::SECOND_US;

/// A group without a rebalance for this long has settled.
const STABLE_AFTER: Duration = FAILOVER_TIME;
/// A rebalance within this time of a change is its consequence.
const REJOIN_TIME: Duration = Duration::from_secs(5);
/// All members finish a rebalance within this time.
const SAME_REBALANCE: Duration = Duration::from_secs(2);
/// A cooperative assignor can need this many rebalances for one change.
const FOLLOW_UPS: usize = 3;
/// Those rebalances take less than this.
const LOOP_TIME: Duration = Duration::from_secs(10);

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let evidence = instance.evidence;
    let facts = instance.evidence.processes;
    let disturbed = evidence.seconds.iter().filter(|second| {
        second.counts.lost_connections + second.counts.injected_faults > second.counts.short_delays
    });
    let mut changes_us: Vec<i64> = disturbed.map(|second| second.second * SECOND_US).collect();
    changes_us.extend(
        evidence
            .steps_us
            .iter()
            .chain(&facts.changes_us)
            .chain(&facts.end_us),
    );
    changes_us.sort_unstable();
    let gap_us = STABLE_AFTER.as_micros() as i64;
    changes_us.windows(2).find_map(|quiet| {
        let mut times_us = facts.rebalances_us.clone();
        times_us
            .retain(|at_us| (quiet[0] + REJOIN_TIME.as_micros() as i64..quiet[1]).contains(at_us));
        // All members report the same rebalance.
        times_us.dedup_by(|next, first| *next - *first < SAME_REBALANCE.as_micros() as i64);
        let series = times_us
            .chunk_by(|previous, next| next - previous <= gap_us)
            .next_back()?;
        let first_us = *series.first()?;
        let last_us = *series.last()?;
        if series.len() <= FOLLOW_UPS
            || last_us - first_us < LOOP_TIME.as_micros() as i64
            || quiet[1] - last_us > gap_us
        {
            return None;
        }
        let [changed, first, last] = [quiet[0], first_us, last_us].map(|at_us| at_us / SECOND_US);
        let text = format!(
            "Members of `{}` rejoined their group at least {} times between {first} s and {last} \
             s, with no fault or new process since {changed} s.",
            evidence.app,
            series.len()
        );
        Some((first, text))
    })
}
