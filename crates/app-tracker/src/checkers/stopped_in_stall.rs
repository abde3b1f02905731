//! An application ends its own stalls. If a step stops it first, its recovery was not seen.

use super::{BugEvidence, StallSegment};
use chaos_causes::Cause;
use chaos_causes::Why;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::seconds;
use chaos_common::ids::AccessEvent;

/// A correct client has resumed within this time once the cluster can serve it.
const STALLED_FOR_US: i64 = 10_000_000;

fn is_own(stall: &StallSegment) -> bool {
    use Cause::*;
    // A restart is the usual way to get a new password.
    if stall.segment.reason.why == Why::Access(AccessEvent::WrongPassword) {
        return false;
    }
    matches!(
        stall.segment.reason.cause,
        ApplicationStalled
            | RequestLoop
            | UnansweredRequest
            | SequenceStuck
            | StaleAddress
            | StaleClientMetadata
            | BatchTooLarge
            | SaslFailed
            | UnsupportedVersion
    )
}

pub(super) fn check(evidence: &BugEvidence<'_>) -> Option<String> {
    evidence
        .processes
        .stops
        .iter()
        .find_map(|&(stop_us, instance)| {
            let is_cut_short = |stall: &&StallSegment| {
                // Some causes are known only to the second.
                let has_lasted = stall.segment.from_us + STALLED_FOR_US <= stop_us
                    && stop_us / SECOND_US <= stall.segment.until_us / SECOND_US;
                is_own(stall)
                    && stall.instance.is_none_or(|stalled| stalled == instance)
                    && has_lasted
            };
            let StallSegment {
                partition,
                began_us,
                ..
            } = evidence.stalls.iter().find(is_cut_short)?;
            let app = evidence.app;
            let [began, stopped] = [*began_us, stop_us].map(seconds);
            Some(format!(
                "`{app}` had stalled on {partition} since {began} s when `{app}/{instance}` was \
                 stopped at {stopped} s, so it is unknown whether it hangs; leave more time \
                 before that stop"
            ))
        })
}
