//! After an error or a lost connection, a client requests metadata while its partition has a new
//! leader.
//!
//! Silence alone is no bug: the client may be in a long backoff, or dial an address that refuses
//! connections.

use std::time::Duration;

use super::{Instance, has_errors};
use chaos_causes::Why;
use chaos_common::clock::SECOND_US;

/// No default backoff between Metadata requests lasts this long.
const SILENT_FOR: Duration = Duration::from_secs(10);

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    instance
        .stalls()
        .filter(|stall| stall.segment.reason.why == Why::NotRefreshed)
        .find_map(|stall| {
            let silent = instance
                .longest(&(stall.segment.from_us..stall.segment.until_us), |second| {
                    second.counts.metadata_requests == 0 && second.established > 0
                });
            if silent.len() < SILENT_FOR.as_secs() as usize {
                return None;
            }
            let second = silent.first()?.second;
            // A client that saw no error since the second of its last request had no reason to
            // refresh.
            let before = instance.within(
                stall.began_us.div_euclid(SECOND_US) * SECOND_US,
                (second + 1) * SECOND_US,
            );
            let refreshed = before
                .iter()
                .rposition(|second| second.counts.metadata_requests > 0)
                .unwrap_or(0);
            let failed = before[refreshed..]
                .iter()
                .find(|second| has_errors(second))?
                .second;
            let has_retried = silent.iter().any(|second| {
                second.second >= failed + SILENT_FOR.as_secs().cast_signed() && has_errors(second)
            });
            let later = instance.within(second * SECOND_US, i64::MAX);
            let has_given_up = later
                .iter()
                .all(|second| second.counts.metadata_requests == 0 && !second.is_refusing);
            if !has_retried && !has_given_up {
                return None;
            }
            let text = format!(
                "{} had errors or lost its connection and {} had a new leader, but it sent no \
                 Metadata request for {} s from {second} s on.",
                instance.name,
                stall.partition,
                silent.len()
            );
            Some((second, text))
        })
}
