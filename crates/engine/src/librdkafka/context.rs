//! The callbacks of one librdkafka client: delivery reports, statistics and log lines.
//!
//! The crate splits a batch's delivery event into one callback per record. They are reassembled
//! here, so that the recorder is called about once per batch. All records of an event, or of each
//! part of a large one, get the time of the first callback.
//!
//! Partition count changes come from the log, at the time of the change. A topic's initial count is
//! not logged, so it comes from the statistics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::KafkaError;
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::ProducerContext;
use tokio::sync::Notify;

use crate::group::client::ClientStatus;
use crate::librdkafka::outcome;
use crate::librdkafka::requests::Requests;
use crate::librdkafka::statistics::{Completed, Statistics};
use crate::recorder::client::ClientRecorder;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{PartitionIndex, TopicName};
use chaos_kafka::event::{BatchDelivery, ClientObserver, Outcome, RecordTag};
use chaos_member::librdkafka_evidence::ClientEvidence;

const BATCH_MAX: usize = 4_096;

/// The facility of log lines about a change of a topic's partition count, other than from 0.
const PARTITION_COUNT: &str = "PARTCNT";

#[derive(Debug)]
pub(super) struct Context {
    clock: Clock,
    recorder: Arc<ClientRecorder>,
    /// Records sent and without an outcome.
    pub(super) outstanding: AtomicU64,
    /// Callbacks of all kinds so far. Shows whether a poll handled anything.
    events: AtomicU64,
    /// Wakes tasks that wait for queue space or for the last outcome.
    pub(super) outcome_known: Notify,
    /// Signalled once new statistics, and the log lines before them, have been processed.
    pub(super) stats_processed: Notify,
    /// New statistics have arrived and have not been signalled yet.
    has_new_stats: AtomicBool,
    batch: Mutex<Batch>,
    requests: Mutex<Requests>,
    last_stats: Mutex<Option<(Moment, Statistics)>>,
    partition_counts: Mutex<BTreeMap<String, u32>>,
    /// The last statistics could not be parsed, so the previous ones are out of date.
    is_stale: AtomicBool,
    completed: Mutex<Completed>,
    evidence: Mutex<ClientEvidence>,
}

/// Consecutive acknowledged records of one partition.
#[derive(Debug)]
struct Batch {
    topic: TopicName,
    partition: PartitionIndex,
    since: Moment,
    records: Vec<RecordTag>,
}

impl Context {
    pub(super) fn new(clock: Clock, recorder: Arc<ClientRecorder>) -> Self {
        let batch = Batch {
            topic: TopicName::from(""),
            partition: PartitionIndex(-1),
            since: Moment(0),
            records: Vec::new(),
        };
        Self {
            clock,
            recorder,
            outstanding: AtomicU64::new(0),
            events: AtomicU64::new(0),
            outcome_known: Notify::new(),
            stats_processed: Notify::new(),
            has_new_stats: AtomicBool::new(false),
            batch: Mutex::new(batch),
            requests: Mutex::default(),
            last_stats: Mutex::new(None),
            partition_counts: Mutex::default(),
            is_stale: AtomicBool::new(false),
            completed: Mutex::default(),
            evidence: Mutex::default(),
        }
    }

    /// Calls `poll_one` until it handles nothing, at most `events_max` times. Returns whether there
    /// may be more.
    pub(super) fn poll_round(&self, events_max: usize, poll_one: impl Fn()) -> bool {
        for _ in 0..events_max {
            let before = self.events.load(Ordering::Relaxed);
            poll_one();
            if self.events.load(Ordering::Relaxed) == before {
                self.flush(true);
                return false;
            }
            // Flush now, so that the next event's records do not get this one's time.
            self.report_batch(&mut self.batch.lock());
        }
        self.flush(false);
        true
    }

    /// Reports the results of a round of polls. `is_empty`: the queue is drained.
    fn flush(&self, is_empty: bool) {
        if is_empty {
            self.requests.lock().reconcile();
        }
        let sent = self.requests.lock().take();
        for (reason, count) in sent {
            self.recorder.metadata_requests(reason, count);
        }
        let observed = self.evidence.lock().take();
        self.recorder.observe(observed);
        if is_empty && self.has_new_stats.swap(false, Ordering::AcqRel) {
            self.stats_processed.notify_waiters();
        }
    }

    /// A snapshot from the last statistics.
    pub(super) fn view(&self) -> ClientStatus {
        let last_stats = self.last_stats.lock();
        let Some((at, statistics)) = last_stats
            .as_ref()
            .filter(|_| !self.is_stale.load(Ordering::Relaxed))
        else {
            return ClientStatus::default();
        };
        let age = |ms| Duration::from_millis(ms) + self.clock.now().since(*at);
        ClientStatus {
            metadata_age: statistics.metadata_age_ms.map(age),
            partition_counts: Some(
                statistics
                    .partition_counts
                    .iter()
                    .map(|(topic, count)| (TopicName::from(topic.as_str()), *count))
                    .collect(),
            ),
            buffer_free_bytes: Some(statistics.queue_free_bytes),
            throttle_ms: statistics.throttle_ms,
            held_by_leader: statistics.held_by_leader.clone(),
            ..ClientStatus::default()
        }
    }

    fn acknowledged(&self, topic: &str, partition: i32, record: RecordTag) {
        let mut batch = self.batch.lock();
        if batch.partition.0 != partition
            || batch.topic.as_str() != topic
            || batch.records.len() >= BATCH_MAX
        {
            self.report_batch(&mut batch);
        }
        if batch.records.is_empty() {
            batch.since = self.clock.now();
            batch.partition = PartitionIndex(partition);
            if batch.topic.as_str() != topic {
                batch.topic = TopicName::from(topic);
            }
        }
        batch.records.push(record);
    }

    fn report_batch(&self, batch: &mut Batch) {
        if batch.records.is_empty() {
            return;
        }
        // The offset and the number of attempts are not known here.
        let outcome = Outcome::Ok { base_offset: -1 };
        let topic = &batch.topic;
        let partition = batch.partition;
        let records = &batch.records[..];
        self.recorder.delivered(
            batch.since,
            &BatchDelivery {
                topic,
                partition,
                records,
                outcome: &outcome,
                sends: 1,
            },
        );
        self.completed(topic.as_str(), partition.0, records.len());
        batch.records.clear();
    }

    fn failed(&self, topic: &str, partition: i32, record: RecordTag, outcome: &Outcome) {
        self.report_batch(&mut self.batch.lock());
        let topic = TopicName::from(topic);
        let delivery = BatchDelivery {
            topic: &topic,
            partition: PartitionIndex(partition),
            records: &[record],
            outcome,
            sends: 1,
        };
        self.recorder.delivered(self.clock.now(), &delivery);
        self.completed(topic.as_str(), partition, 1);
    }

    fn completed(&self, topic: &str, partition: i32, records: usize) {
        let mut completed = self.completed.lock();
        match completed.get_mut(topic) {
            Some(known) => *known.entry(partition).or_default() += records as u64,
            None => {
                completed.insert(topic.to_owned(), [(partition, records as u64)].into());
            }
        }
        self.outstanding.fetch_sub(records as u64, Ordering::AcqRel);
        self.outcome_known.notify_waiters();
    }

    fn on_statistics(&self, statistics: Statistics) {
        self.is_stale.store(false, Ordering::Relaxed);
        self.requests.lock().counters(&statistics.metadata_requests);
        let now = self.clock.now();
        for (topic, to) in &statistics.partition_counts {
            // Report only the initial count. Later changes are in the log, which these statistics
            // may have overtaken.
            if !self.has_count(topic) {
                self.partition_count(now, topic, *to);
            }
        }
        *self.last_stats.lock() = Some((now, statistics));
        self.has_new_stats.store(true, Ordering::Release);
    }

    /// Handles a log line about a changed partition count.
    fn partitions_changed(&self, line: &str) {
        let Some((topic, from, to)) = partition_change(line) else {
            return;
        };
        let now = self.clock.now();
        // Before the first statistics, the previous count must be reported too.
        if !self.has_count(topic) {
            self.partition_count(now, topic, from);
        }
        self.partition_count(now, topic, to);
        if let Some((_, statistics)) = self.last_stats.lock().as_mut() {
            statistics.partition_counts.insert(topic.to_owned(), to);
        }
    }

    fn has_count(&self, topic: &str) -> bool {
        self.partition_counts
            .lock()
            .get(topic)
            .is_some_and(|count| *count > 0)
    }

    fn partition_count(&self, now: Moment, topic: &str, to: u32) {
        let from = self
            .partition_counts
            .lock()
            .insert(topic.to_owned(), to)
            .unwrap_or(0);
        if from != to {
            self.recorder
                .partition_count(now, &TopicName::from(topic), from, to);
        }
    }

    /// Handles unparsable statistics: the metrics become unknown, and the request counts, which
    /// need every counter, stay unknown.
    fn on_bad_statistics(&self) {
        self.is_stale.store(true, Ordering::Relaxed);
        self.recorder.metadata_requests_unknown();
        self.has_new_stats.store(true, Ordering::Release);
    }
}

/// Topic and partition counts of a line such as `[thrd:main]: Topic orders partition count changed
/// from 3 to 6`.
fn partition_change(line: &str) -> Option<(&str, u32, u32)> {
    let (before, counts) = line.split_once(" partition count changed from ")?;
    let (_, topic) = before.rsplit_once("Topic ")?;
    let (from, to) = counts.split_once(" to ")?;
    Some((topic, from.parse().ok()?, to.parse().ok()?))
}

impl ClientContext for Context {
    /// Called during a poll. The crate queues log lines together with outcomes, and ahead of them.
    fn log(&self, level: RDKafkaLogLevel, fac: &str, log_message: &str) {
        self.events.fetch_add(1, Ordering::Relaxed);
        match level {
            RDKafkaLogLevel::Debug => self.requests.lock().line(log_message),
            _ if fac == PARTITION_COUNT => self.partitions_changed(log_message),
            _ => {
                tracing::debug!(target: "librdkafka", fac, "{log_message}");
                self.evidence.lock().log(level, fac, log_message);
            }
        }
    }

    fn stats_raw(&self, statistics: &[u8]) {
        self.events.fetch_add(1, Ordering::Relaxed);
        let read = Statistics::read(
            statistics,
            &self.completed.lock(),
            &mut self.evidence.lock(),
        );
        match read {
            Ok(statistics) => self.on_statistics(statistics),
            Err(error) => {
                tracing::warn!(
                    target: "librdkafka",
                    "cannot parse librdkafka statistics; the affected metrics are unknown: {error}"
                );
                self.on_bad_statistics();
            }
        }
    }

    /// Broker errors, from which librdkafka recovers by itself. Their effect shows in the records'
    /// outcomes.
    fn error(&self, error: KafkaError, reason: &str) {
        self.events.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(target: "librdkafka", "{error}: {reason}");
        self.evidence.lock().error(&error, reason);
    }
}

impl ProducerContext for Context {
    type DeliveryOpaque = Box<RecordTag>;

    fn delivery(&self, delivery_result: &DeliveryResult<'_>, delivery_opaque: Box<RecordTag>) {
        self.events.fetch_add(1, Ordering::Relaxed);
        match delivery_result {
            Ok(message) => {
                self.acknowledged(message.topic(), message.partition(), *delivery_opaque);
            }
            Err((error, message)) => {
                let code = error
                    .rdkafka_error_code()
                    .unwrap_or(rdkafka::types::RDKafkaErrorCode::Fail);
                self.evidence.lock().error(error, "");
                let outcome = outcome::outcome_of_error(code, message.partition());
                self.failed(
                    message.topic(),
                    message.partition(),
                    *delivery_opaque,
                    &outcome,
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use rdkafka::types::RDKafkaErrorCode;

    use super::*;
    use crate::librdkafka::tests::group;
    use crate::recorder::supported::SupportedMetrics;
    use crate::recorder::{GroupRecorder, mark};
    use chaos_audit::Ledger;
    use chaos_common::ids::ProducerIndex;
    use chaos_recording::channel::{self, EventSource};
    use chaos_recording::event::Event;

    const TEXT: &[u8] = br#"{ "msg_size": 100, "msg_size_max": 1000, "topics": {},
        "brokers": { "b/1": { "req": { "Metadata": 2 } } } }"#;

    struct Fixture {
        clock: Clock,
        recorder: Arc<GroupRecorder>,
        events: EventSource,
        context: Context,
    }

    impl Fixture {
        fn new() -> Self {
            let clock = Clock::manual();
            let (events, source) = channel::channel(clock.now(), 0, 20);
            let recorder = Arc::new(GroupRecorder::new(
                &group(&[]),
                events,
                Arc::new(Ledger::new(0)),
                SupportedMetrics::LIBRDKAFKA,
            ));
            let client =
                ClientRecorder::new(Arc::clone(&recorder), ProducerIndex(0), 1, clock.now());
            let context = Context::new(clock.clone(), Arc::new(client));
            Self {
                clock,
                recorder,
                events: source,
                context,
            }
        }

        /// Sends a record now and acknowledges it `after_ms` later.
        fn acknowledge(&self, partition: i32, after_ms: u64) {
            let now = self.clock.now();
            self.clock.advance(Duration::from_millis(after_ms));
            self.context.acknowledged(
                "orders",
                partition,
                RecordTag {
                    mark: mark::pack(0, now),
                    number: 0,
                    sent_at: now,
                },
            );
        }

        /// One round of polls that handles these events in order.
        fn poll_round(&self, events: &[&dyn Fn()]) {
            let next = Cell::new(0);
            let poll_one = || {
                if let Some(event) = events.get(next.replace(next.get() + 1)) {
                    self.context.events.fetch_add(1, Ordering::Relaxed);
                    event();
                }
            };
            assert!(!self.context.poll_round(64, poll_one));
        }

        fn partitions_change(&self, from: u32, to: u32) {
            let line =
                format!("[thrd:main]: Topic orders partition count changed from {from} to {to}");
            self.context.log(RDKafkaLogLevel::Notice, "PARTCNT", &line);
        }

        fn statistics(&self, partitions: u32) {
            let partitions: Vec<String> = (0..partitions)
                .map(|number| format!(r#""{number}": {{ "partition": {number} }}"#))
                .collect();
            let orders = format!(
                r#"{{ "metadata_age": 5, "partitions": {{ {} }} }}"#,
                partitions.join(",")
            );
            let text = format!(
                r#"{{ "msg_size": 0, "msg_size_max": 9, "brokers": {{}}, "topics": {{ "orders": {orders} }} }}"#
            );
            self.context.stats_raw(text.as_bytes());
        }

        /// The reported partition counts and first uses, with times in milliseconds.
        fn reported(&mut self) -> Vec<(i64, String)> {
            let events = std::iter::from_fn(|| self.events.try_next());
            events
                .filter_map(|timed| match timed.event {
                    Event::PartitionCount { from, to, .. } => {
                        Some((timed.time_us / 1_000, format!("{from} -> {to}")))
                    }
                    Event::PartitionFirstUsed { partition, .. } => {
                        Some((timed.time_us / 1_000, format!("uses {}", partition.0)))
                    }
                    _ => None,
                })
                .collect()
        }
    }

    #[test]
    fn records_of_one_poll_round_have_the_times_of_their_own_events() {
        let fixture = Fixture::new();
        // Both go to one partition, and the second is sent after the first was acknowledged.
        fixture.poll_round(&[&|| fixture.acknowledge(0, 10), &|| {
            fixture.acknowledge(0, 30);
        }]);
        let second = fixture.recorder.take_second(0);
        let response = second.histogram("response_ok").unwrap().unwrap();
        let median_us = response.quantile_us(0.5).unwrap();
        assert_eq!(
            (
                response.count(),
                median_us / 1_000,
                response.max_us() / 1_000
            ),
            (2, 10, 30)
        );
    }

    #[test]
    fn new_partitions_are_dated_by_the_log_line_and_not_by_the_next_statistics() {
        let mut fixture = Fixture::new();
        fixture.poll_round(&[&|| fixture.statistics(3)]);
        fixture.poll_round(&[&|| fixture.acknowledge(0, 100)]);
        fixture.poll_round(&[&|| fixture.partitions_change(3, 6), &|| {
            fixture.acknowledge(4, 50);
        }]);
        assert_eq!(
            fixture.context.view().partition_counts,
            Some(vec![(TopicName::from("orders"), 6)]),
            "known before the next statistics"
        );
        fixture.clock.advance(Duration::from_millis(550));
        fixture.poll_round(&[&|| fixture.statistics(6)]);
        let reported = [
            (0, "0 -> 3"),
            (100, "uses 0"),
            (100, "3 -> 6"),
            (150, "uses 4"),
        ];
        assert_eq!(
            fixture.reported(),
            reported.map(|(at, what)| (at, what.to_owned()))
        );
    }

    #[test]
    fn a_partition_count_is_reported_once_in_any_order_of_statistics_and_log_lines() {
        let mut fixture = Fixture::new();
        fixture.poll_round(&[&|| fixture.statistics(3)]);
        fixture.poll_round(&[&|| fixture.statistics(6), &|| {
            fixture.partitions_change(3, 6);
        }]);
        // The topic is deleted and recreated. The log shows only the deletion.
        fixture.poll_round(&[
            &|| fixture.partitions_change(6, 0),
            &|| fixture.statistics(0),
            &|| fixture.statistics(2),
        ]);
        assert_eq!(
            fixture
                .reported()
                .into_iter()
                .map(|(_, what)| what)
                .collect::<Vec<_>>(),
            ["0 -> 3", "3 -> 6", "6 -> 0", "0 -> 2"]
        );
        let mut fixture = Fixture::new();
        fixture.poll_round(&[&|| fixture.partitions_change(3, 6)]);
        assert_eq!(
            fixture
                .reported()
                .into_iter()
                .map(|(_, what)| what)
                .collect::<Vec<_>>(),
            ["0 -> 3", "3 -> 6"],
            "before any statistics"
        );
        assert_eq!(
            partition_change("[thrd:main]: Topic orders is now unknown"),
            None
        );
    }

    #[test]
    fn requests_are_counted_before_new_statistics_are_signalled() {
        let fixture = Fixture::new();
        let mut processed = std::pin::pin!(fixture.context.stats_processed.notified());
        processed.as_mut().enable();
        // More events are queued than one round handles, so log lines may wait behind the
        // statistics.
        assert!(
            fixture
                .context
                .poll_round(1, || fixture.context.stats_raw(TEXT))
        );
        assert!(!processed.as_mut().enable(), "nothing is counted yet");
        fixture.poll_round(&[]);
        assert!(processed.as_mut().enable());
        assert_eq!(
            fixture.recorder.take_second(0).metadata_requests.unwrap()["unknown"],
            2
        );
    }

    #[test]
    fn unparsable_statistics_make_metrics_unknown() {
        let Fixture {
            recorder, context, ..
        } = Fixture::new();
        let feed = |text| {
            context.stats_raw(text);
            context.flush(true);
        };
        feed(TEXT);
        assert_eq!(context.view().buffer_free_bytes, Some(900));
        assert_eq!(
            recorder.take_second(0).metadata_requests.unwrap()["unknown"],
            2
        );
        feed(b"nonsense");
        assert_eq!(context.view().buffer_free_bytes, None);
        assert_eq!(recorder.take_second(1).metadata_requests, None);
        feed(TEXT);
        assert_eq!(
            context.view().buffer_free_bytes,
            Some(900),
            "it is reported again"
        );
        assert_eq!(
            recorder.take_second(2).metadata_requests,
            None,
            "what was missed stays unknown"
        );
    }

    #[test]
    fn log_lines_and_errors_count_as_events() {
        let context = Fixture::new().context;
        context.log(RDKafkaLogLevel::Debug, "METADATA", "anything");
        context.log(RDKafkaLogLevel::Warning, "FAIL", "anything");
        context.error(
            KafkaError::Global(RDKafkaErrorCode::AllBrokersDown),
            "anything",
        );
        assert_eq!(
            context.events.load(Ordering::Relaxed),
            3,
            "a poll that brought one of them may bring an outcome next"
        );
    }
}
