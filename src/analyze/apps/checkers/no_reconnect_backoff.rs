//! A client backs off between failed connections to one broker.

use super::Instance;
use crate::digits::grouped;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let peak = instance.flood(|one| one.failed_connections_max)?;
    let text = format!(
        "{} made {} failed connections to one broker in one second, at {} s.",
        instance.name,
        grouped(peak.failed_connections_max),
        peak.second
    );
    Some((peak.second, text))
}
