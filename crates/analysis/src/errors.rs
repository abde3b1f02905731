//! The errors behind failed records, failed commits and clients that did not recover, worded once
//! for every summary.

mod of_clients;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::ApiKey;

use crate::apps::model::App;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{counted, joined, seconds};
use chaos_common::masking::Masked;
use chaos_common::ordering::Order;
use chaos_recording::apps::{ApiError, AppSecond};

/// The first error and the most frequent of the others.
const SHOWN_MAX: usize = 3;

/// What the count of an error is that of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Counted {
    FailedRecords,
    IndeterminateRecords,
    /// Those of requests, retries or a consumer.
    Errors,
}

/// One error of one client.
#[derive(Clone, Debug)]
pub(crate) struct ClientError {
    pub(crate) client: String,
    pub(crate) first_us: i64,
    pub(crate) count: u64,
    pub(crate) is_retry: bool,
    pub(crate) counted: Counted,
    /// Such as `INVALID_RECORD`.
    pub(crate) name: String,
    /// Such as "20 records of `g` failed with INVALID_RECORD".
    pub(crate) what: String,
    message: Masked,
}

impl ClientError {
    /// Without its full stop.
    pub(crate) fn message(&self) -> Option<&str> {
        let message = self
            .message
            .strip_suffix('.')
            .filter(|rest| !rest.ends_with('.'))
            .unwrap_or(&self.message);
        Some(message).filter(|message| !message.is_empty())
    }

    /// `: "Too large"`, or nothing.
    fn quotation(&self) -> String {
        self.message()
            .map_or_else(String::new, |message| format!(": \"{message}\""))
    }

    pub(crate) fn describe(&self) -> String {
        self.what.clone() + &self.quotation()
    }
}

/// The errors of the clients that had failures. Their counts cover the whole run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Errors {
    all: Vec<ClientError>,
    /// The groups and applications whose failed records have an error.
    writers: BTreeSet<String>,
}

impl Errors {
    pub(crate) fn all(&self, apps: &[App]) -> Vec<ClientError> {
        let on_wire = apps
            .iter()
            .filter(|app| app.is_process())
            .flat_map(|app| on_wire(app, self.writers.contains(&app.name)));
        self.all.iter().cloned().chain(on_wire).collect()
    }

    /// Forgets the errors of a client's records.
    pub(crate) fn remove(&mut self, client: &str) {
        self.all.retain(|error| error.client != client);
    }

    /// The earliest error first. `None` without failures.
    pub(crate) fn sentence(&self, apps: &[App]) -> Option<String> {
        let mut all = self.all(apps);
        all.order_by_key(|error| error.first_us);
        let mut later = all.split_off(all.len().min(1));
        later.order_by_key(|error| Reverse(error.count));
        let omitted = later.split_off(later.len().min(SHOWN_MAX - 1)).len();
        later.order_by_key(|error| error.first_us);
        let text = |error: &ClientError| {
            format!(
                "{}, first at {} s{}",
                error.what,
                seconds(error.first_us),
                error.quotation()
            )
        };
        let more = (omitted > 0).then(|| format!("and {} of error", counted(omitted, "more kind")));
        (!all.is_empty()).then(|| joined(all.iter().chain(&later).map(text).chain(more), "; "))
    }
}

/// The failed requests of an application: its writes if it reported failures that no record's error
/// explains, its commits while they kept failing, and all of them during a stall that never ended.
fn on_wire(app: &App, has_record_errors: bool) -> Vec<ClientError> {
    // The last failure of an instance that stopped is known with its time.
    let stalls = Vec::from_iter(app.stalls().iter().filter(|stall| {
        let stop = app.stop_in(stall);
        !app.lost_members_explain(stall) && stop.is_none_or(|stop| stop.failure.is_none())
    }));
    let is_in_stall = |second: &AppSecond| {
        stalls.iter().any(|stall| {
            let is_own = stall.symptom.is_of_reads()
                || stall.instance.is_none_or(|only| only == second.instance);
            let [from, until] =
                [stall.start_ms, stall.start_ms + stall.duration_ms].map(|ms| ms.div_euclid(1_000));
            is_own && (from..until).contains(&second.second)
        })
    };
    let commits = app
        .work
        .as_ref()
        .and_then(|work| work.commit_failures.as_ref());
    let commits_ms = commits
        .map(|failures| failures.start_ms..failures.start_ms + failures.duration_ms)
        .unwrap_or_default();
    let is_of_failure = |error: &ApiError, second: &AppSecond| {
        let is_write = error.is_from(ApiKey::Produce);
        if is_write && has_record_errors {
            return false;
        }
        let is_commit =
            error.is_from(ApiKey::OffsetCommit) || error.is_from(ApiKey::TxnOffsetCommit);
        (is_write && app.failed > Some(0))
            || (is_commit && commits_ms.contains(&(second.second * 1_000)))
            || (is_in_stall(second) && !error.is_routine())
    };
    let mut sums: BTreeMap<&ApiError, (u64, i64)> = BTreeMap::new();
    for second in &app.seconds {
        let errors = second.counts.errors.iter();
        for (key, count) in errors.filter(|(key, _)| is_of_failure(key, second)) {
            let (sum, first) = sums.entry(key).or_insert((0, second.second));
            *sum += count;
            *first = second.second.min(*first);
        }
    }
    let error = |(key, (count, second)): (&ApiError, (u64, i64))| {
        let (api, error) = (&key.api_name, &key.error_name);
        let what = format!(
            "{} of `{}` failed with {error}",
            counted(count as usize, &format!("{api} request")),
            app.name
        );
        ClientError {
            client: app.name.clone(),
            first_us: second * SECOND_US,
            count,
            is_retry: false,
            counted: Counted::Errors,
            name: error.clone(),
            what,
            message: Masked::default(),
        }
    };
    sums.into_iter().map(error).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Analysis;
    use chaos_common::ids::{BrokerId, PartitionIndex, ProducerIndex};
    use chaos_recording::event::Event;
    use chaos_recording::sample::Sample;

    fn failed(
        sample: Sample,
        second: i64,
        (outcome, kind, code, text): (&str, &str, Option<i16>, &str),
        count: u64,
    ) -> Sample {
        let [group, outcome, kind, text] = ["g", outcome, kind, text].map(str::to_owned);
        let first_us = second * SECOND_US;
        let last_us = second * SECOND_US;
        sample.at(
            second * 1_000,
            Event::RecordErrors {
                group,
                outcome,
                kind,
                code,
                text,
                count,
                first_us,
                last_us,
            },
        )
    }

    fn retried(sample: Sample, second: i64, code: i16) -> Sample {
        let group = "g".to_owned();
        let topic = "t".into();
        let producer = ProducerIndex(0);
        let partition = PartitionIndex(0);
        sample.at(
            second * 1_000,
            Event::BatchError {
                group,
                producer,
                topic,
                partition,
                node: BrokerId(1),
                code,
                retried: true,
                records: 1,
            },
        )
    }

    fn errors(sample: &Sample) -> Option<String> {
        Analysis::of_sample(sample)
            .main_error(i64::MIN..i64::MAX)
            .sentence(&[])
    }

    #[test]
    fn the_earliest_error_leads_and_the_most_frequent_ones_follow() {
        let sample = failed(
            Sample::new(&[("g", 1)]),
            2,
            ("failed", "MessageSizeTooLarge", Some(10), "Too\nlarge."),
            1,
        );
        let sample = failed(sample, 3, ("failed", "Rare", None, ""), 2);
        let sample = failed(sample, 4, ("failed", "QueueFull", Some(-184), ""), 30);
        let sample = failed(sample, 5, ("late_failed", "Late", None, ""), 9_000);
        let sample = failed(
            sample,
            9,
            ("indeterminate", "KafkaException", None, "Closed"),
            5_000,
        );
        let expected = "1 record of `g` failed with MESSAGE_TOO_LARGE, first at 2.0 s: \"Too \
                        large\"; 30 records of `g` failed with QueueFull, first at 4.0 s; 5,000 \
                        records of `g` became indeterminate with KafkaException, first at 9.0 s: \
                        \"Closed\"; and 1 more kind of error";
        assert_eq!(errors(&sample).unwrap(), expected);
    }

    #[test]
    fn a_retried_error_counts_only_if_it_lasts_until_records_fail() {
        let sample = [(1, 6), (20, 19), (29, 19)]
            .into_iter()
            .fold(Sample::new(&[("g", 1)]), |sample, (at, code)| {
                retried(sample, at, code)
            });
        assert_eq!(errors(&sample), None);
        let expected = "`g` retried at least 2 times after NOT_ENOUGH_REPLICAS, first at 20.0 s; \
                        7 records of `g` failed with TimeoutException, first at 30.0 s";
        assert_eq!(
            errors(&failed(
                sample,
                30,
                ("failed", "TimeoutException", None, ""),
                7
            ))
            .unwrap(),
            expected
        );
    }

    #[test]
    fn the_errors_of_a_consumer_count_if_it_reads_nothing_after_them() {
        let stops_at = |end: i64| {
            errors(&Sample::new(&[]).consumer("reader", 0, 10, |second| {
                second.records = u64::from(second.second < end);
                if (5..7).contains(&second.second) {
                    second.errors.insert("29".to_owned(), 3);
                }
            }))
        };
        assert_eq!(stops_at(10), None);
        assert_eq!(
            stops_at(5).unwrap(),
            "`reader` had 6 TOPIC_AUTHORIZATION_FAILED errors, first at 5.0 s"
        );
    }
}
