//! A client backs off between failed connections to one broker.

use super::Instance;
use chaos_common::digits::grouped;

/// For each client ID. The Java client's backoff allows 20.
const FAILURES_PER_SECOND: u64 = 50;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let peak = instance.flood(FAILURES_PER_SECOND, |second| second.failed_connections_max)?;
    let text = format!(
        "{} made {} failed connections to one broker in one second, at {} s.",
        instance.name,
        grouped(peak.failed_connections_max),
        peak.second
    );
    Some((peak.second, text))
}
