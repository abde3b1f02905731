//! The rate of Metadata requests returns to that of the baseline when the errors have ended.

use std::ops::Range;

use super::{Instance, has_errors};
use crate::analyze::window::SECOND_US;
use crate::model::thresholds::{FAILOVER_TIME, RATE_FACTOR, SAMPLES_MIN, SUSTAINED};
use crate::record::apps::AppSecond;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let Range { start, end } = instance.evidence.faults.clone()?;
    let last_seconds = SUSTAINED.as_secs().cast_signed();
    let end = end.div_euclid(SECOND_US) * SECOND_US;
    let baseline = instance.within(0, start);
    let last = instance.within(end - last_seconds * SECOND_US, end);
    let requests = |seconds: &[&AppSecond]| seconds.iter().map(|one| one.counts.metadata_requests).sum::<u64>();
    let quiet_from_us = end - FAILOVER_TIME.as_secs().cast_signed() * SECOND_US;
    let is_quiet = !instance.within(quiet_from_us, end).iter().any(|one| has_errors(one) || one.counts.bootstrap_connections > 0)
        && instance.stalls().all(|stall| stall.segment.until_us < quiet_from_us);
    let is_steady = 2 * last.iter().filter(|one| one.counts.metadata_requests > 0).count() as i64 > last_seconds;
    let is_raised = requests(last) * baseline.len() as u64 > RATE_FACTOR * requests(baseline) * last_seconds.unsigned_abs();
    if !is_quiet || !is_steady || !is_raised || requests(last) < SAMPLES_MIN.into() {
        return None;
    }
    let text = format!(
        "{} sent {} Metadata requests in the last {last_seconds} s of the run, long after its last error, and {} in the {} s of the baseline.",
        instance.name,
        requests(last),
        requests(baseline),
        baseline.len()
    );
    Some((last.first()?.second, text))
}
