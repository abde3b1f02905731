//! The seconds of a run, a producer group's per-second metrics, and record counts by outcome.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use chaos_common::clock::{Clock, Moment, SECOND_US};

/// The second that contains `at`, counted from the start of `steady`.
pub fn second_of(at: Moment, steady: Moment) -> i64 {
    at.micros_from(steady).div_euclid(SECOND_US)
}

/// The moment at which `second` ends.
pub fn second_end(second: i64, steady: Moment) -> Moment {
    let from_steady = Duration::from_micros((second + 1).unsigned_abs() * SECOND_US.unsigned_abs());
    if second < -1 {
        steady - from_steady
    } else {
        steady + from_steady
    }
}

/// Calls `report(second, end, is_last)` at the end of each second after `from`, and at `stop` for
/// the last, partial second.
pub async fn each_second(
    clock: &Clock,
    from: Moment,
    steady: Moment,
    stop: &CancellationToken,
    mut report: impl FnMut(i64, Moment, bool),
) {
    for second in second_of(from, steady).. {
        let end = second_end(second, steady);
        tokio::select! {
            () = tokio::time::sleep_until(clock.instant_of(end)) => report(second, end, false),
            () = stop.cancelled() => return report(second, clock.now(), true),
        }
    }
}

/// Record counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Scheduled to be sent, whether or not they were.
    pub due: u64,
    /// Passed to the client's `send()`.
    pub sent: u64,
    /// Acknowledged.
    pub ok: u64,
    /// Certainly not in the log.
    pub failed: u64,
    /// May be in the log.
    pub indeterminate: u64,
}

impl Totals {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        self.due += other.due;
        self.sent += other.sent;
        self.ok += other.ok;
        self.failed += other.failed;
        self.indeterminate += other.indeterminate;
    }
}

/// A group's metrics for one second. Counts are not cumulative unless a field says so. `None` means
/// that the client does not expose the value, or that no client exists yet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GroupSecond {
    /// The producer group's name.
    pub group: String,
    /// Second 0 begins with `steady`; warm-up seconds are negative.
    pub second: i64,
    /// Record counts by outcome in this second.
    pub counts: Totals,
    /// Sends that waited for metadata in this second (ended or still waiting).
    pub blocked_metadata: Option<u64>,
    /// Sends that waited for memory.
    pub blocked_memory: Option<u64>,
    /// Records sent whose outcome is still unknown at the end of the second.
    pub in_flight: u64,
    /// Minimum free `buffer.memory` across producers, at the end of the second.
    pub buffer_free_bytes: Option<u64>,
    /// Metadata requests sent, by reason. Clients that give no reason count under
    /// [`UNKNOWN_REASON`](super::event::UNKNOWN_REASON).
    pub metadata_requests: Option<BTreeMap<String, u64>>,
    /// Bytes of the Metadata requests sent.
    pub metadata_request_bytes: Option<u64>,
    /// Bytes of the Metadata responses received.
    pub metadata_response_bytes: Option<u64>,
    /// Maximum time since a producer's last full Metadata response, at the end of the second.
    /// Ignores producers that have had none.
    pub metadata_age_max_ms: Option<u64>,
    /// Minimum partition count of a topic in any producer's cache, at the end of the second; 0 if a
    /// topic is missing from a cache.
    pub cached_partitions_min: Option<u32>,
    /// Maximum partition count of a topic in any producer's cache.
    pub cached_partitions_max: Option<u32>,
    /// Highest partition index acknowledged in this second, plus one; 0 without any.
    pub partitions_used_max: u32,
    /// Producer-partition pairs whose oldest unserved record has been due for longer than 500 ms,
    /// at the end of the second.
    pub stalled_pairs: Option<u64>,
    /// The longest time for which such a record has been due.
    pub stalled_max_ms: Option<u64>,
    /// Histograms by name, each in HDR's V2-deflate form as base64: `response_ok`, `response_bad`,
    /// `service_ok`, `service_bad`, `metadata_round_trip`; unit: microseconds. Absent when empty.
    pub histograms: BTreeMap<String, String>,
    /// Exact maximum of each histogram, in microseconds. A histogram keeps only three significant
    /// digits.
    #[serde(default)]
    pub histogram_max_us: BTreeMap<String, u64>,
    /// Values above the histograms' bound (they are counted here and recorded as the bound).
    pub out_of_range: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_count_from_steady_and_are_negative_before() {
        let steady = Moment(10_500_000);
        for (at, second, end) in [
            (10_500_000, 0, 11_500_000),
            (11_499_999, 0, 11_500_000),
            (10_499_999, -1, 10_500_000),
            (8_500_000, -2, 9_500_000),
            (8_499_999, -3, 8_500_000),
        ] {
            assert_eq!(second_of(Moment(at), steady), second);
            assert_eq!(second_end(second, steady), Moment(end));
        }
    }
}
