//! The rate of Metadata requests returns to that of the baseline when the errors have ended.

use std::ops::Range;
use std::time::Duration;

use super::{Instance, has_errors};
use crate::timing::FAILOVER_TIME;
use chaos_common::clock::SECOND_US;
use chaos_recording::apps::AppSecond;

/// The end of the run that is compared with the baseline.
const WINDOW: Duration = Duration::from_secs(10);
/// A client has no reason to refresh after this long without an error.
const WITHOUT_ERRORS: Duration = FAILOVER_TIME;
/// A rate is raised at this multiple of the baseline's, which is measured over only a few seconds.
const RATE_FACTOR: u64 = 5;
/// Requests in fewer seconds of the window are a burst, or the periodic refreshes of several
/// clients.
const ACTIVE_SECONDS: usize = 8;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let Range { start, end } = instance.evidence.faults.clone()?;
    let last_seconds = WINDOW.as_secs().cast_signed();
    let end = end.div_euclid(SECOND_US) * SECOND_US;
    let baseline = instance.within(0, start);
    let last = instance.within(end - last_seconds * SECOND_US, end);
    let requests = |seconds: &[&AppSecond]| {
        seconds
            .iter()
            .map(|second| second.counts.metadata_requests)
            .sum::<u64>()
    };
    let quiet_from_us = end - WITHOUT_ERRORS.as_secs().cast_signed() * SECOND_US;
    let is_quiet = !instance
        .within(quiet_from_us, end)
        .iter()
        .any(|second| has_errors(second) || second.counts.bootstrap_connections > 0)
        && instance
            .stalls()
            .all(|stall| stall.segment.until_us < quiet_from_us);
    let is_steady = last
        .iter()
        .filter(|second| second.counts.metadata_requests > 0)
        .count()
        >= ACTIVE_SECONDS;
    let is_raised = requests(last) * baseline.len() as u64
        > RATE_FACTOR * requests(baseline) * last_seconds.unsigned_abs();
    if !is_quiet || !is_steady || !is_raised {
        return None;
    }
    let text = format!(
        "{} sent {} Metadata requests in the last {last_seconds} s of the run, long after its \
         last error, and {} in the {} s of the baseline.",
        instance.name,
        requests(last),
        requests(baseline),
        baseline.len()
    );
    Some((last.first()?.second, text))
}
