//! A client does not repeat one request without progress while the cluster can serve it.

use super::{Instance, StallSegment};
use crate::loops::RequestLoop;
use chaos_causes::Cause;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::grouped;

/// A client may poll an idle topic quickly, or retry quickly during a fault. The loop is a bug only
/// if it causes the stall.
pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let is_cause = |found: &&RequestLoop| {
        let duration = |stall: &StallSegment| {
            found.lasts_within(&(stall.segment.from_us..stall.segment.until_us))
        };
        instance
            .stalls()
            .any(|stall| stall.segment.reason.cause == Cause::RequestLoop && duration(stall))
    };
    let instance_loops = instance
        .evidence
        .loops
        .iter()
        .filter(|found| found.instance == instance.index && found.api != "Metadata");
    let RequestLoop {
        api,
        during,
        requests,
        ..
    } = instance_loops
        .filter(is_cause)
        .max_by_key(|found| found.requests)?;
    let [from, length] = [during.start, during.end - during.start].map(|us| us / SECOND_US);
    let text = format!(
        "{} sent {} {api} requests in {length} s from {from} s on, and made no progress.",
        instance.name,
        grouped(*requests)
    );
    Some((from, text))
}
