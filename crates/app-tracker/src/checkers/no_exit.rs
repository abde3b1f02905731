//! A process exits within its grace period when a step sends it its stop signal.

use super::Instance;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::seconds;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let kill = instance
        .evidence
        .processes
        .kills
        .iter()
        .find(|kill| kill.instance == instance.index && !kill.is_at_end)?;
    let stopped_us = kill.at_us - kill.grace_us;
    let text = format!(
        "{} got its stop signal at {} s, did not exit within {} s, and was sent SIGKILL.",
        instance.name,
        seconds(stopped_us),
        seconds(kill.grace_us)
    );
    Some((stopped_us / SECOND_US, text))
}
