//! Finds the requests that an instance repeated without moving a record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;

use super::timing::FAILOVER_TIME;
use chaos_common::clock::SECOND_US;
use chaos_common::ordering::{Order, Tree};
use chaos_recording::apps::AppSecond;

/// FindCoordinator requests are no loop for this long after a lost connection.
const COORDINATOR_FAILOVER: Duration = FAILOVER_TIME;
/// Requests of one API per second without any progress. With the usual backoff of 100 ms, a client
/// sends 10.
const LOOP_PER_SECOND: u64 = 100;
/// A client that reconnects sends its queued requests within fewer seconds.
const LOOP_SECONDS: usize = 3;
/// An idle client sends fewer requests of one API per second, so one that sends this many is
/// retrying.
const RETRIES_PER_SECOND: u64 = 3;
/// Retries with a backoff are a loop after this time.
const RETRY_LOOP_TIME: Duration = Duration::from_secs(10);

/// The APIs that a working application can send at any rate.
const DATA_APIS: [&str; 10] = [
    "Produce",
    "Fetch",
    "ShareFetch",
    "ShareAcknowledge",
    "OffsetCommit",
    "TxnOffsetCommit",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "EndTxn",
    "ListOffsets",
];

/// Consecutive seconds in which one instance repeated a request without producing or consuming a
/// record.
#[derive(Clone, Debug)]
pub struct RequestLoop {
    pub instance: u32,
    pub api: String,
    pub during: Range<i64>,
    pub requests: u64,
    /// The client backed off between requests. Such a loop is harmless unless nothing else explains
    /// a stall.
    pub has_backoff: bool,
}

impl RequestLoop {
    /// Whether its part in this period is a loop by itself.
    pub fn lasts_within(&self, period: &Range<i64>) -> bool {
        self.during.end.min(period.end) - self.during.start.max(period.start)
            >= LOOP_SECONDS as i64 * SECOND_US
    }
}

pub fn during(seconds: &[&AppSecond]) -> Range<i64> {
    seconds.first().map_or(0, |first| first.second * SECOND_US)
        ..seconds
            .last()
            .map_or(0, |last| (last.second + 1) * SECOND_US)
}

pub fn by_instance<'a>(
    seconds: impl IntoIterator<Item = &'a AppSecond>,
) -> BTreeMap<u32, Vec<&'a AppSecond>> {
    let mut all: BTreeMap<u32, Vec<&AppSecond>> = BTreeMap::new();
    for second in seconds {
        all.entry(second.instance).or_default().push(second);
    }
    all
}

pub fn loops(seconds: &[AppSecond]) -> Vec<RequestLoop> {
    let mut all = Vec::new();
    for (instance, seconds) in by_instance(seconds) {
        for api in BTreeSet::of(
            seconds
                .iter()
                .flat_map(|second| second.counts.requests.keys()),
        ) {
            let requests =
                |second: &AppSecond| second.counts.requests.get(api).copied().unwrap_or(0);
            let is_working = |second: &AppSecond| {
                DATA_APIS.contains(&api.as_str())
                    && second.counts.acknowledged + second.counts.fetched + second.counts.commits
                        > 0
            };
            // Until a failed coordinator is replaced, every response names it again.
            let awaits_failover = |second: &AppSecond| {
                let from = seconds.partition_point(|other| {
                    other.second < second.second - COORDINATOR_FAILOVER.as_secs().cast_signed()
                });
                let mut recent = seconds[from..]
                    .iter()
                    .take_while(|other| other.second <= second.second);
                api == "FindCoordinator" && recent.any(|other| other.counts.lost_connections > 0)
            };
            let can_repeat = !DATA_APIS.contains(&api.as_str())
                && !api.ends_with("Heartbeat")
                && api != "ApiVersions";
            let limits = [
                Some((LOOP_PER_SECOND, LOOP_SECONDS)),
                can_repeat.then_some((RETRIES_PER_SECOND, RETRY_LOOP_TIME.as_secs() as usize)),
            ];
            for (per_second, length) in limits.into_iter().flatten() {
                // The coordinator tells a client to retry until another member's transaction has
                // ended.
                let awaits_transaction = |second: &AppSecond| {
                    api == "OffsetFetch"
                        && per_second < LOOP_PER_SECOND
                        && second.counts.responses_with(
                            ApiKey::OffsetFetch,
                            ResponseError::UnstableOffsetCommit,
                        ) > 0
                };
                let is_looping = |second: &&AppSecond| {
                    let must_wait = awaits_failover(second) || awaits_transaction(second);
                    requests(second) >= per_second
                        && !is_working(second)
                        && !must_wait
                        && second.counts.sent_without_acks == 0
                };
                all.extend(
                    seconds
                        .split(|second| !is_looping(second))
                        .filter(|run| run.len() >= length)
                        .map(|run| RequestLoop {
                            instance,
                            api: api.clone(),
                            during: during(run),
                            requests: run.iter().map(|second| requests(second)).sum(),
                            has_backoff: per_second < LOOP_PER_SECOND,
                        }),
                );
            }
        }
    }
    // A client refreshes its metadata after each failure of another request.
    all.order_by_key(|request_loop| request_loop.api == "Metadata");
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_with_a_backoff_are_no_loop_while_a_transaction_holds_the_offsets() {
        for (per_second, error, is_loop) in [
            (10, "UNSTABLE_OFFSET_COMMIT", false),
            (200, "UNSTABLE_OFFSET_COMMIT", true),
            (10, "NOT_COORDINATOR", true),
        ] {
            let mut seconds = Vec::new();
            for second in 0..20 {
                let mut counted = AppSecond {
                    second,
                    ..AppSecond::default()
                };
                counted
                    .counts
                    .requests
                    .insert("OffsetFetch".to_owned(), per_second);
                counted.counts.errors.insert(
                    format!("OffsetFetch {error}").try_into().unwrap(),
                    per_second,
                );
                seconds.push(counted);
            }
            assert_eq!(!loops(&seconds).is_empty(), is_loop, "{per_second} {error}");
        }
    }
}
