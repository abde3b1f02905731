//! The rates and curves of a load test, and whether its load was sustained.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use super::limit::Evidence;
use super::model::{Allowed, Curves, DEFAULT_MARK, Limit, LoadTest, Overload, Storage, TimePoint};
use super::{LoadTestFold, Second};
use crate::Analysis;
use crate::load::quantiles;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::{counted, grouped};
use chaos_common::ordering::Order;
use chaos_model::secret::mask_properties;
use chaos_model::{ConsumerEngine, EngineKind, Load, ProducerSpec};
use chaos_plan::Scenario;
use chaos_recording::histogram::LatencyHistogram;

/// A queue grows if it gains more than this share of the records that enter it.
pub(super) const GROWTH_MAX: f64 = 0.02;
/// A queue of a few records varies by chance.
const GROWTH_RECORDS_MIN: f64 = 10.0;
/// A queue is long if it holds the records of this many seconds.
const LONG_QUEUE_SECONDS: f64 = 0.25;
/// The errors of records that waited too long, as Java and librdkafka name them.
const TIMEOUTS: [&str; 5] = [
    "TimeoutException",
    "BufferExhaustedException",
    "MessageTimedOut",
    "RequestTimedOut",
    "QueueFull",
];
/// A trend compares the first third of the measured time with the last, in whole seconds.
const TREND_SECONDS: usize = 3;
const POINTS_MAX: usize = 300;
const PERCENTILES: [f64; 13] = [
    0.0, 25.0, 50.0, 75.0, 90.0, 95.0, 98.0, 99.0, 99.5, 99.9, 99.95, 99.99, 99.999,
];

impl Analysis {
    /// `None` unless the run is a load test with a measured second.
    pub fn load_test(&self) -> Option<LoadTest> {
        if !self.load_test.has_window() {
            return None;
        }
        let fold = &self.load_test;
        let plan = self.settings.plan.as_deref()?;
        let measured = || fold.seconds.range(fold.window.clone());
        let from_us = measured().next()?.0 * SECOND_US;
        let until_us = (measured().next_back()?.0 + 1) * SECOND_US;
        let [writing, reading] = self
            .work_ended_us()
            .map(|end_us| (until_us.min(end_us) - from_us) as f64 / 1e6);
        let per_second = |records: f64, seconds: f64| (seconds > 0.0).then(|| records / seconds);
        let seconds = Vec::from_iter(fold.measured());
        // The end offsets do not show when a record was dropped, so all count against this time.
        let missing = fold.storage.map_or(0, Storage::missing);
        let written = (written_in(&seconds) - missing as f64).max(0.0);
        let read = fold.least_read_in(&seconds);
        let is_max = plan.producers.iter().any(|group| group.load == Load::Max);
        let queue_growth = fold.queue_growth(|_| true);
        let lag_growth = fold.lag_growth();
        let unacknowledged = fold.unacknowledged();
        let failures = self.failures(unacknowledged, from_us..until_us);
        let shortfall = shortfall(failures.clone(), queue_growth, lag_growth);
        let shortfall = shortfall.or_else(|| fold.final_queue());
        let is_judged = !is_max
            && !plan.producers.is_empty()
            && (shortfall.is_some() || measured().count() >= TREND_SECONDS);
        let latencies = fold.observed.latencies.as_ref();
        let end_to_end = fold.observed.end_to_end.as_ref();
        let p95_us = |times: &LatencyHistogram| times.quantile_us(0.95);
        let mut test = LoadTest {
            seconds: if plan.producers.is_empty() {
                reading
            } else {
                writing
            }
            .max(0.0),
            written: (!plan.producers.is_empty()).then_some(written as u64),
            written_per_second: if plan.producers.is_empty() {
                None
            } else {
                per_second(written, writing)
            },
            read_per_second: read.and_then(|read| per_second(read, reading)),
            value_bytes: value_bytes(plan, self),
            latency: quantiles(latencies),
            end_to_end: quantiles(end_to_end),
            latency_mean_us: latencies.and_then(LatencyHistogram::mean_us),
            latency_p95_us: latencies.and_then(p95_us),
            end_to_end_mean_us: end_to_end.and_then(LatencyHistogram::mean_us),
            end_to_end_p95_us: end_to_end.and_then(p95_us),
            is_sustained: is_judged.then_some(shortfall.is_none()),
            shortfall: if is_judged { shortfall } else { None },
            from_second: from_us / SECOND_US,
            unacknowledged,
            storage: fold.storage,
            errors: failures
                .or_else(|| self.failures_in_warm_up(from_us))
                .or_else(|| self.signals.most_frequent_error(&(from_us..until_us))),
            allowed: Allowed::of(&fold.configuration),
            written_deviation: Some(statrs::statistics::Statistics::std_dev(
                measured().map(|(_, second)| second.ok as f64),
            ))
            .filter(|all| all.is_finite()),
            is_throttled: fold.observed.is_throttled(),
            is_catching_up: !is_max && fold.long_queue_change() == Ordering::Less,
            brokers_with_metrics: fold
                .metrics
                .iter()
                .filter(|(_, [first, last])| first.0 < last.0)
                .map(|(node, _)| *node)
                .collect(),
            lost_brokers: fold.lost_brokers.findings(),
            limit: None,
            settings: settings(plan),
            curves: fold.curves(!plan.producers.is_empty() && missing == 0),
        };
        test.limit = self.limit_of(&test, plan, from_us..until_us);
        Some(test)
    }

    /// What limited the rate. `None` if the load did not reach a limit.
    fn limit_of(&self, test: &LoadTest, plan: &Scenario, during_us: Range<i64>) -> Option<Limit> {
        let fold = &self.load_test;
        let is_max = plan.producers.iter().any(|group| group.load == Load::Max);
        let lag_growth = fold.lag_growth();
        // A group without any acknowledgement, such as one with a missing topic, shows nothing
        // about the capacity.
        let is_served = |group: &str| {
            self.loads
                .get(group)
                .is_some_and(|load| load.seconds.ok > 0)
        };
        let served = || plan.producers.iter().filter(|group| is_served(&group.name));
        let at_max = served().find(|group| group.load == Load::Max);
        let is_queueing = at_max.is_some() || fold.queue_growth(is_served).is_some();
        // Records that a broker rejects would fail at any rate.
        let is_waiting = is_queueing
            || lag_growth.is_some()
            || served().any(|group| self.has_timeouts(&group.name, during_us.clone()));
        // A shorter load may only have filled the buffers.
        let is_limited = fold.is_load_test
            && is_waiting
            && test.seconds >= TREND_SECONDS as f64
            && (is_max || test.is_sustained == Some(false));
        let only_consumers_are_behind = !is_queueing && lag_growth.is_some();
        let evidence = |group| Evidence {
            analysis: self,
            plan,
            group,
            test,
            only_consumers_are_behind,
        };
        if is_limited {
            at_max
                .or(served().next())
                .map(|group| evidence(group).limit())
        } else {
            None
        }
    }

    /// The bytes per second of a load that may have filled a link. `None` under a quota, which
    /// padding would bypass.
    pub fn load_on_links(&self) -> Option<f64> {
        let test = self
            .load_test()
            .filter(|test| test.limit.is_some() && !test.is_throttled)?;
        self.sent_bytes_per_second(&test)
    }

    /// Of all producers. Only the native engine counts its requests.
    pub(super) fn sent_bytes_per_second(&self, test: &LoadTest) -> Option<f64> {
        let groups = &self.settings.plan.as_ref()?.producers;
        let counted = |group: &ProducerSpec| {
            Some(self.load_test.observed.requests.get(&group.name)?.bytes)
                .filter(|bytes| *bytes > 0)
        };
        let of_requests = groups
            .iter()
            .map(counted)
            .sum::<Option<u64>>()
            .map(|bytes| bytes as f64 / test.seconds);
        if groups.iter().any(ProducerSpec::compresses) {
            return of_requests;
        }
        of_requests.or_else(|| Some(test.written_per_second? * test.value_bytes?))
    }

    fn failures(&self, count: u64, during_us: Range<i64>) -> Option<String> {
        let errors = || {
            self.main_error(during_us)
                .sentence(&[])
                .map(|errors| format!("; in the whole run, {errors}"))
                .unwrap_or_default()
        };
        (count > 0).then(|| LoadTest::unacknowledged_text(count) + &errors())
    }

    fn failures_in_warm_up(&self, until_us: i64) -> Option<String> {
        let seconds = || self.load_test.seconds.range(..until_us / SECOND_US);
        let failures = self.failures(
            seconds().map(|(_, second)| second.bad).sum(),
            seconds().next()?.0 * SECOND_US..until_us,
        )?;
        Some(format!("in the warm-up, {failures}"))
    }

    fn has_timeouts(&self, group: &str, during_us: Range<i64>) -> bool {
        let mut timeouts = self
            .errors
            .sums()
            .filter(|(key, _)| key.group == group && TIMEOUTS.contains(&&*key.kind));
        timeouts.any(|(_, sum)| sum.first_us < during_us.end && sum.last_us >= during_us.start)
    }
}

impl LoadTest {
    pub(crate) fn unacknowledged_text(count: u64) -> String {
        format!(
            "{} failed or {} indeterminate",
            counted(count as usize, "record"),
            if count == 1 { "is" } else { "are" }
        )
    }
}

fn shortfall(
    failures: Option<String>,
    queue_growth: Option<f64>,
    lag_growth: Option<f64>,
) -> Option<String> {
    let growing = |what: &str, growth: Option<f64>| {
        Some(format!(
            "{what} grew by {} records/s",
            grouped(growth?.round() as u64)
        ))
    };
    failures
        .or_else(|| growing("the producers' queue", queue_growth))
        .or_else(|| growing("the consumers' lag", lag_growth))
}

fn written_in(seconds: &[&Second]) -> f64 {
    seconds.iter().map(|second| second.ok).sum::<u64>() as f64
}

impl LoadTestFold {
    /// What one set of a follower's clients read, on average.
    fn read_in(&self, second: &Second, follower: usize) -> f64 {
        second.read.get(follower).copied().unwrap_or(0) as f64
            / f64::from(self.followers[follower].1)
    }

    /// The window, or in a run with faults the baseline.
    pub(super) fn measured(&self) -> impl Iterator<Item = &Second> {
        self.seconds
            .range(if self.has_window() {
                self.window.clone()
            } else {
                self.baseline.clone()
            })
            .map(|(_, second)| second)
    }

    pub(super) fn unacknowledged(&self) -> u64 {
        self.measured().map(|second| second.bad).sum()
    }

    /// The records per second that were both written and read.
    pub(super) fn rate_in(&self, seconds: &[&Second]) -> f64 {
        self.least_read_in(seconds)
            .unwrap_or(f64::INFINITY)
            .min(written_in(seconds))
            / seconds.len().max(1) as f64
    }

    /// What the slowest consumers read. `None` without consumers.
    fn least_read_in(&self, seconds: &[&Second]) -> Option<f64> {
        (0..self.followers.len())
            .map(|at| seconds.iter().map(|second| self.read_in(second, at)).sum())
            .reduce(f64::min)
    }

    pub(super) fn due_per_second(&self) -> f64 {
        self.measured()
            .flat_map(|second| &second.queues)
            .map(|(due, _)| *due as f64)
            .sum::<f64>()
            / self.measured().count().max(1) as f64
    }

    /// Whether the records that are due but unread have become more, or fewer, by a long queue.
    pub(super) fn long_queue_change(&self) -> Ordering {
        let seconds = Vec::from_iter(self.measured());
        let due = self.due_per_second();
        // Consumers that catch up read more than is written.
        let gained = due * seconds.len() as f64
            - self
                .least_read_in(&seconds)
                .unwrap_or_else(|| written_in(&seconds));
        if due > 0.0 && gained.abs() > (LONG_QUEUE_SECONDS * due).max(GROWTH_RECORDS_MIN) {
            gained.total_cmp(&0.0)
        } else {
            Ordering::Equal
        }
    }

    /// A benchmark drops a run's queue when the next run begins, so a long one counts even without
    /// a trend.
    fn final_queue(&self) -> Option<String> {
        let seconds = Vec::from_iter(self.measured());
        let missing = 1.0 - self.rate_in(&seconds) / self.due_per_second();
        (self.has_chosen_window
            && self.long_queue_change() == Ordering::Greater
            && missing > GROWTH_MAX)
            .then(|| {
                format!(
                    "the clients ended {:.1} s behind",
                    missing * seconds.len() as f64
                )
            })
    }

    pub(crate) fn overload(&self) -> Option<Overload> {
        let reason = shortfall(None, self.queue_growth(|_| true), self.lag_growth())?;
        let seconds = Vec::from_iter(self.measured());
        Some(Overload {
            reason,
            final_per_second: self.rate_in(&seconds[seconds.len() * 2 / 3..]),
        })
    }

    /// The records per second by which the queue of these producer groups grew, if it did.
    pub(super) fn queue_growth(&self, includes: impl Fn(&str) -> bool) -> Option<f64> {
        growth(self.measured().map(|second| {
            let queues = second
                .queues
                .iter()
                .zip(&self.producers)
                .filter(|(_, name)| includes(name));
            queues.fold((0.0, 0.0), |sum, ((entered, left), _)| {
                (sum.0 + *entered as f64, sum.1 + *left as f64)
            })
        }))
    }

    /// The same for the lag of the slowest consumers.
    pub(super) fn lag_growth(&self) -> Option<f64> {
        let of_follower = |at| {
            growth(
                self.measured()
                    .map(|second| (second.ok as f64, self.read_in(second, at))),
            )
        };
        (0..self.followers.len())
            .filter_map(of_follower)
            .reduce(f64::max)
    }

    fn curves(&self, knows_writes: bool) -> Curves {
        let seconds = Vec::from_iter(&self.seconds);
        let point = |chunk: &[(&i64, &Second)]| {
            let mean = |field: &dyn Fn(&Second) -> f64| {
                chunk.iter().map(|(_, second)| field(second)).sum::<f64>() / chunk.len() as f64
            };
            let highest = |field: fn(&Second) -> Option<u64>| {
                chunk
                    .iter()
                    .filter_map(|(_, second)| field(second))
                    .max()
                    .map(|us| us as f64 / 1e3)
            };
            TimePoint {
                second: *chunk[0].0,
                written_per_second: knows_writes.then(|| mean(&|second| second.ok as f64)),
                read_per_second: (0..self.followers.len())
                    .map(|at| mean(&|second| self.read_in(second, at)))
                    .reduce(f64::min),
                latency_p99_ms: highest(|second| second.latency_p99_us),
                end_to_end_p99_ms: highest(|second| second.end_to_end_p99_us),
            }
        };
        let mut counts = Vec::from_iter(self.acknowledged.values().copied());
        counts.order_by_key(|count| std::cmp::Reverse(*count));
        let all = counts.iter().sum::<u64>().max(1) as f64;
        Curves {
            latency: percentiles(self.observed.latencies.as_ref()),
            end_to_end: percentiles(self.observed.end_to_end.as_ref()),
            timeline: seconds
                .chunks(seconds.len().div_ceil(POINTS_MAX).max(1))
                .map(point)
                .collect(),
            partition_percent: counts
                .iter()
                .take(POINTS_MAX)
                .map(|count| (1e5 * *count as f64 / all).round() / 1e3)
                .collect(),
        }
    }
}

/// The growth per second of a queue, given what entered and left it in each second. `None` if it
/// does not grow.
///
/// It compares the shortest queue of the last third with the queue at the start, so a pause from
/// which the queue recovers is no growth.
pub(super) fn growth(seconds: impl Iterator<Item = (f64, f64)>) -> Option<f64> {
    let mut entered = 0.0;
    let mut lengths = vec![0.0];
    for (more, less) in seconds {
        entered += more;
        lengths.push(lengths[lengths.len() - 1] + more - less);
    }
    let count = lengths.len() - 1;
    let third = (count >= TREND_SECONDS).then(|| count.div_ceil(3))?;
    let distance = lengths.len() - third;
    let gained = lengths[distance..]
        .iter()
        .copied()
        .fold(f64::INFINITY, f64::min);
    let per_second = gained / distance as f64;
    (gained >= GROWTH_RECORDS_MIN && per_second > GROWTH_MAX * entered / count as f64)
        .then_some(per_second)
}

fn percentiles(times: Option<&LatencyHistogram>) -> Vec<(f64, f64)> {
    let point = |percentile: f64| {
        let times = times.filter(|times| {
            (times.count() as f64 * (100.0 - percentile) / 100.0).round() >= 10.0
        })?;
        Some((
            percentile,
            times.quantile_us(percentile / 100.0)? as f64 / 1e3,
        ))
    };
    PERCENTILES.into_iter().filter_map(point).collect()
}

/// The mean size of a value, if all groups have the same.
fn value_bytes(plan: &Scenario, analysis: &Analysis) -> Option<f64> {
    plan.producers
        .iter()
        .map(|group| analysis.mean_value_bytes(group))
        .reduce(|first, other| if first == other { first } else { None })?
}

/// What the plan sets, and the defaults of the properties that decide the throughput.
fn settings(plan: &Scenario) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    let mut add = |owner: &str, defaults: &[(&str, &str)], config| {
        let defaults = defaults
            .iter()
            .map(|(name, value)| (*name, format!("{value}{DEFAULT_MARK}")));
        all.extend(
            defaults
                .chain(mask_properties(config))
                .map(|(name, value)| (format!("{owner}.{name}"), value)),
        );
    };
    for group in &plan.producers {
        let is_old_java = group.engine == EngineKind::Java && plan.cluster.kafka.starts_with("3.");
        let defaults = [
            ("acks", "all"),
            ("compression.type", "none"),
            ("linger.ms", if is_old_java { "0" } else { "5" }),
            (
                "enable.idempotence",
                if group.is_idempotent() {
                    "true"
                } else {
                    "false"
                },
            ),
            ("batch.size", "16384"),
            ("max.in.flight.requests.per.connection", "5"),
            ("buffer.memory", "33554432"),
        ];
        // The last three are those of the Java client.
        add(
            &group.name,
            &defaults[..if group.engine == EngineKind::Librdkafka {
                4
            } else {
                7
            }],
            &group.config,
        );
    }
    for consumer in &plan.consumers {
        let defaults = [
            ("fetch.min.bytes", "1"),
            ("fetch.max.wait.ms", "500"),
            ("max.partition.fetch.bytes", "1048576"),
        ];
        add(
            &consumer.name,
            if consumer.engine == ConsumerEngine::JavaShare {
                &[]
            } else {
                &defaults
            },
            &consumer.config,
        );
    }
    all
}
