//! A member commits between the times that it loses its place in the group, unless a fault explains
//! them.

use kafka_protocol::error::ResponseError::{FencedMemberEpoch, UnknownMemberId};

use super::Instance;
use chaos_common::clock::SECOND_US;
use chaos_recording::apps::{ApiError, AppSecond};

/// Fewer evictions can each have a cause of their own.
const EVICTIONS_MIN: usize = 3;
/// The responses that report one eviction can fall into neighbouring seconds.
const SAME_EVICTION_SECONDS: i64 = 2;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let is_evicted = |second: &AppSecond| {
        let is_rejected = |error: &ApiError| error.is_any(&[UnknownMemberId, FencedMemberEpoch]);
        second.counts.requests.contains_key("LeaveGroup")
            || second.counts.errors.keys().any(is_rejected)
    };
    let is_explained = |second: &&AppSecond| {
        let changes_us = &instance.evidence.processes.changes_us;
        let has_fault = instance
            .evidence
            .steps_us
            .iter()
            .chain(changes_us)
            .any(|at_us| at_us.div_euclid(SECOND_US) == second.second);
        has_fault
            || second.counts.commits
                + second.counts.lost_connections
                + second.counts.injected_faults
                > 0
    };
    instance.seconds.split(is_explained).find_map(|period| {
        // Until it joins again, every rejected request repeats one eviction.
        let joins = |second: &&AppSecond| {
            second
                .counts
                .requests
                .keys()
                .any(|api| api == "JoinGroup" || api.ends_with("GroupHeartbeat"))
        };
        let memberships = period.chunk_by(|_, next| !joins(next));
        let mut evictions: Vec<i64> = memberships
            .filter_map(|seconds| Some(seconds.iter().find(|second| is_evicted(second))?.second))
            .collect();
        evictions.dedup_by(|next, first| *next - *first < SAME_EVICTION_SECONDS);
        if evictions.len() < EVICTIONS_MIN {
            return None;
        }
        let (first, last) = evictions.first().zip(evictions.last())?;
        let text = format!(
            "{} lost its place in the group {} times between {first} s and {last} s without a \
             commit; a batch may take longer than its poll interval or session.",
            instance.name,
            evictions.len()
        );
        Some((*first, text))
    })
}
