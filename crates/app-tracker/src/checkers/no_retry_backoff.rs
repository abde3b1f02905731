//! A client backs off between its retries. Otherwise it has used them all before an election or a
//! coordinator's move can be over.
//!
//! Only requests whose repetition is certain count: rejected records, and requests to a
//! coordinator.

use std::time::Duration;

use rustc_hash::FxHashMap;

use crate::timing::RESOLUTION;
use chaos_common::clock::Moment;
use chaos_common::ids::TopicPartition;
use chaos_kafka::proxy::{Body, Call, Content, Reply};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::AppEvent;

/// Enough to find the leader or the coordinator again. No library's default backoff is this short.
const AT_ONCE: Duration = Duration::from_millis(15);

/// Some clients repeat a request once or twice at once, and back off only then.
const ATTEMPTS_MIN: u32 = 4;

/// COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR.
const COORDINATOR_ERRORS: std::ops::RangeInclusive<i16> = 14..=16;

const SERIES_MAX: usize = 10_000;

#[derive(Debug)]
struct Series {
    began: Moment,
    failed_at: Moment,
    error: ErrorCode,
    attempts: u32,
    has_backed_off: bool,
    is_in_flight: bool,
    /// Of a commit. Other offsets make it another request.
    offsets: Vec<(TopicPartition, i64)>,
}

/// The requests whose last attempt has failed: by instance, API, and the first record of a batch.
#[derive(Debug, Default)]
pub(crate) struct Retries(FxHashMap<(u32, i16, u64), Series>);

fn keys(call: &Call) -> &[u64] {
    if let Body::Produce(produce) = &call.body {
        &produce.resent
    } else {
        &[0]
    }
}

impl Retries {
    pub(crate) fn request(&mut self, instance: u32, call: &Call) {
        for key in keys(call) {
            self.0
                .entry((instance, call.api, *key))
                .and_modify(|series| series.is_in_flight = true);
        }
    }

    pub(crate) fn response(
        &mut self,
        at: Moment,
        instance: u32,
        (call, reply): (&Call, &Reply),
        error: Option<i16>,
    ) {
        let failures = match (&call.body, &reply.content) {
            (Body::Produce(_), Content::Partitions(all)) => {
                Vec::from_iter(all.iter().filter_map(|partition| {
                    partition.to_resend().first().copied().zip(partition.error)
                }))
            }
            _ => Vec::from_iter(
                error
                    .filter(|code| COORDINATOR_ERRORS.contains(code))
                    .map(|code| (0, ErrorCode(code))),
            ),
        };
        let mut earlier = FxHashMap::from_iter(
            keys(call)
                .iter()
                .filter_map(|key| self.0.remove_entry(&(instance, call.api, *key))),
        );
        for (key, error) in failures
            .into_iter()
            .take(SERIES_MAX.saturating_sub(self.0.len()))
        {
            let key = (instance, call.api, key);
            let offsets = if let Body::Commit(commit) = &call.body {
                commit.offsets.clone()
            } else {
                Vec::new()
            };
            let mut series = Series {
                began: call.sent_at,
                failed_at: at,
                error,
                attempts: 1,
                has_backed_off: false,
                is_in_flight: false,
                offsets,
            };
            // A client can list the partitions in any order.
            series.offsets.sort();
            if let Some(before) = earlier.remove(&key).filter(|before| {
                before.offsets == series.offsets && call.sent_at >= before.failed_at
            }) {
                series.began = before.began;
                series.attempts = before.attempts + 1;
                series.has_backed_off =
                    before.has_backed_off || call.sent_at.since(before.failed_at) > AT_ONCE;
            }
            self.0.insert(key, series);
        }
    }

    /// A process has ended. If it was stopped, a series that was going on then does not show that
    /// the client gives up.
    pub(crate) fn exited(
        &mut self,
        instance: u32,
        stopped_at: Option<Moment>,
    ) -> Option<(Moment, AppEvent)> {
        let is_given_up = |series: &Series| {
            let was_interrupted = stopped_at
                .is_some_and(|at| series.began < at && at < series.failed_at + RESOLUTION);
            series.attempts >= ATTEMPTS_MIN
                && !series.has_backed_off
                && !series.is_in_flight
                && !was_interrupted
        };
        let instance_series = self.0.extract_if(|(sender, ..), _| *sender == instance);
        let ((_, api, _), first) = instance_series
            .filter(|(_, series)| is_given_up(series))
            .min_by_key(|(_, series)| series.began)?;
        let Series {
            began,
            failed_at,
            error,
            attempts,
            ..
        } = first;
        let api = api_name(api);
        let error = error.name();
        let for_us = failed_at.micros_from(began);
        Some((
            failed_at,
            AppEvent::RetriedWithoutBackoff {
                instance,
                api,
                error,
                attempts,
                for_us,
            },
        ))
    }
}

pub(super) fn evidence(app: &str, second: i64, event: &AppEvent) -> Option<String> {
    let AppEvent::RetriedWithoutBackoff {
        instance,
        api,
        error,
        attempts,
        for_us,
    } = event
    else {
        return None;
    };
    let ms = for_us.unsigned_abs().div_ceil(1_000);
    Some(format!(
        "`{app}/{instance}` gave up one {api} request at {second} s, after {attempts} attempts \
         within {ms} ms that got {error}."
    ))
}
