//! A client backs off between Metadata requests.

use super::Instance;
use crate::digits::grouped;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let peak = instance.flood(|one| one.counts.metadata_requests)?;
    let text =
        format!("{} sent {} Metadata requests in one second, at {} s.", instance.name, grouped(peak.counts.metadata_requests), peak.second);
    Some((peak.second, text))
}
