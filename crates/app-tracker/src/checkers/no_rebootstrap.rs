//! A client that can reach none of the brokers that it knows returns to its bootstrap servers.
//!
//! One that connects again in the end may have been in a long backoff, so it does not have this
//! bug.

use std::time::Duration;

use super::{Instance, StallSegment};
use crate::timing::FAILOVER_TIME;
use chaos_causes::Cause;
use chaos_causes::Why;
use chaos_common::clock::SECOND_US;

/// Until then, a client may wait for the brokers that it knows.
const DISCONNECTED_FOR: Duration = FAILOVER_TIME;

pub(super) fn check(instance: &Instance<'_>) -> Option<(i64, String)> {
    let is_client_side = |stall: &&StallSegment| {
        // The proxy does not see an attempt that a name leads elsewhere.
        !matches!(stall.segment.reason.why, Why::Access(_))
            && matches!(
                stall.segment.reason.cause,
                Cause::StaleClientMetadata
                    | Cause::UnreachableLeader
                    | Cause::ProtocolFault
                    | Cause::StaleAddress
                    | Cause::Unknown
            )
    };
    // Its wait state can change while it has no connection.
    let mut stalls = Vec::from_iter(
        instance
            .stalls()
            .filter(is_client_side)
            .map(|stall| stall.segment.from_us..stall.segment.until_us),
    );
    stalls.dedup_by(|next, stall| {
        (next.start == stall.end)
            .then(|| stall.end = next.end)
            .is_some()
    });
    stalls.iter().find_map(|stall| {
        let cut_off = instance.longest(stall, |second| {
            second.established + second.counts.responses + second.counts.bootstrap_connections == 0
        });
        if cut_off.len() < DISCONNECTED_FOR.as_secs() as usize {
            return None;
        }
        let second = cut_off.first()?.second;
        // A listener that refuses connections hides the attempts on it. When brokers move, the
        // bootstrap listeners stay open.
        let have_moved = instance
            .stalls()
            .any(|stall| stall.segment.reason.cause == Cause::StaleAddress);
        let later = instance.within(second * SECOND_US, i64::MAX);
        let has_connected = later.iter().any(|second| second.counts.connections > 0);
        let all = instance.within(i64::MIN, i64::MAX).iter().rev();
        let mut disconnected = all.take_while(|second| second.established == 0);
        if has_connected || (!have_moved && disconnected.any(|second| second.is_refusing)) {
            return None;
        }
        let text = format!(
            "{} had no connection to any broker for {} s from {second} s on, and did not try its \
             bootstrap servers.",
            instance.name,
            cut_off.len()
        );
        Some((second, text))
    })
}
