//! A client backs off between Metadata requests.

use super::Instance;
use chaos_common::digits::grouped;

/// For each client ID. The Java client's backoff allows 10.
const REQUESTS_PER_SECOND: u64 = 50;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let peak = instance.flood(REQUESTS_PER_SECOND, |second| {
        second.counts.metadata_requests
    })?;
    let text = format!(
        "{} sent {} Metadata requests in one second, at {} s.",
        instance.name,
        grouped(peak.counts.metadata_requests),
        peak.second
    );
    Some((peak.second, text))
}
