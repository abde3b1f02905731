//! Finds the errors of each client in a run's events.

use std::ops::Range;

use super::{ClientError, Counted, Errors};
use crate::Analysis;
use crate::consumers::error_name;
use crate::evidence::broker_code;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::counted;
use chaos_common::masking::Masked;
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::error_sums::{ErrorKey, ErrorSum};
use chaos_recording::evidence::one_line;

/// A batch that times out was last retried at most this long before.
const LAST_RETRY_US: i64 = 5 * SECOND_US;

impl Analysis {
    /// The errors of records and consumers that occurred in this time.
    pub(crate) fn main_error(&self, during_us: Range<i64>) -> Errors {
        let writers = self
            .errors
            .sums()
            .filter(|(key, _)| key.is_failure())
            .map(|(key, _)| key.group.clone())
            .collect_tree();
        Errors {
            all: [
                self.errors_of_records(&during_us),
                self.errors_of_consumers(&during_us),
            ]
            .concat(),
            writers,
        }
    }

    /// The errors of records, and the retried errors that lasted until records failed: a timeout
    /// does not name them.
    fn errors_of_records(&self, during_us: &Range<i64>) -> Vec<ClientError> {
        let is_during =
            |sum: &ErrorSum| sum.first_us < during_us.end && sum.last_us >= during_us.start;
        let failures = Vec::from_iter(
            self.errors
                .sums()
                .filter(|(key, sum)| key.is_failure() && is_during(sum)),
        );
        let led_to_failure = |(key, sum): &(&ErrorKey, &ErrorSum)| {
            let mut group_failures = failures
                .iter()
                .filter(|(failure, _)| failure.group == key.group);
            key.is_retry()
                && group_failures
                    .clone()
                    .all(|(failure, _)| failure.code != key.code)
                && group_failures.any(|(_, failed)| {
                    (sum.first_us..=sum.last_us + LAST_RETRY_US).contains(&failed.first_us)
                })
        };
        failures
            .iter()
            .copied()
            .chain(self.errors.sums().filter(led_to_failure))
            .map(record_error)
            .collect()
    }

    /// Consumers retry most errors, so theirs count only if commits failed, or if they read nothing
    /// afterwards.
    fn errors_of_consumers(&self, during_us: &Range<i64>) -> Vec<ClientError> {
        let mut all = Vec::new();
        for consumer in self.consumers.named(None) {
            let group = self
                .consumer_groups()
                .iter()
                .find(|group| group.name == consumer.name && !group.is_app);
            let has_failed = group.is_some_and(|group| {
                group.totals.commit_failures > 0
                    || group
                        .history
                        .pauses
                        .iter()
                        .any(|(_, pause)| pause.is_hang())
            });
            let from_second = consumer
                .last_read
                .filter(|_| !has_failed)
                .map_or(i64::MIN, |second| second + 1);
            for (kind, (count, seconds)) in consumer
                .error_times
                .iter()
                .filter(|(_, (_, seconds))| seconds.end > from_second)
            {
                let what = format!(
                    "`{}` had {}",
                    consumer.name,
                    counted(*count as usize, &format!("{} error", error_name(kind)))
                );
                let client = consumer.name.clone();
                let first_us = seconds.start * SECOND_US;
                let error = ClientError {
                    client,
                    first_us,
                    count: *count,
                    is_retry: false,
                    counted: Counted::Errors,
                    name: error_name(kind),
                    what,
                    message: Masked::default(),
                };
                if error.first_us < during_us.end && seconds.end * SECOND_US > during_us.start {
                    all.push(error);
                }
            }
        }
        all
    }
}

fn record_error((key, sum): (&ErrorKey, &ErrorSum)) -> ClientError {
    let name = broker_code(&key.kind, key.code)
        .map_or_else(|| one_line(&key.kind).into(), |code| ErrorCode(code).name());
    let records = counted(sum.count as usize, "record");
    let group = &key.group;
    let (unit, what) = match key.outcome.as_str() {
        // One event can stand for several batches.
        _ if key.is_retry() => (
            Counted::Errors,
            format!(
                "`{group}` retried at least {} after {name}",
                counted(sum.count as usize, "time")
            ),
        ),
        "failed" => (
            Counted::FailedRecords,
            format!("{records} of `{group}` failed with {name}"),
        ),
        _ => (
            Counted::IndeterminateRecords,
            format!("{records} of `{group}` became indeterminate with {name}"),
        ),
    };
    let message = if key.is_retry() {
        Masked::default()
    } else {
        one_line(sum.message(key))
    };
    ClientError {
        client: group.clone(),
        first_us: sum.first_us,
        count: sum.count,
        is_retry: key.is_retry(),
        counted: unit,
        name,
        what,
        message,
    }
}
