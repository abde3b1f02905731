//! After an error or a lost connection, a client requests metadata while its partition has a new leader.

use super::{Instance, has_errors};
use crate::analyze::layers::path::Why;
use crate::analyze::window::SECOND_US;
use crate::model::thresholds::SUSTAINED;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    instance.stalls().filter(|stall| stall.segment.reason.why == Why::NotRefreshed).find_map(|stall| {
        let silent = instance.longest(stall, |one| one.counts.metadata_requests == 0 && one.established > 0);
        let second = silent.first().filter(|_| silent.len() >= SUSTAINED.as_secs() as usize)?.second;
        // A client that saw no error since about its last request had no reason to refresh.
        let before = instance.within(stall.began_us - 2 * SECOND_US, (second + 1) * SECOND_US);
        let refreshed = before.iter().rposition(|one| one.counts.metadata_requests > 0).unwrap_or(0);
        before[refreshed.saturating_sub(2)..].iter().find(|one| has_errors(one))?;
        let text = format!(
            "{} had errors or lost its connection and {} had a new leader, but it sent no Metadata request for {} s from {second} s on.",
            instance.name,
            stall.partition,
            silent.len()
        );
        Some((second, text))
    })
}
