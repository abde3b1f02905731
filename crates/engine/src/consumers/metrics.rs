//! Collects a consumer's metrics and reports them once a second.

use std::sync::Arc;

use parking_lot::Mutex;

use super::ConsumerState;
use super::positions::Positions;
use crate::dedicated::Reporter;
use chaos_common::clock::Moment;
use chaos_kafka::admin::{AdminError, ErrorCode};
use chaos_recording::consumers::ConsumerSecond;
use chaos_recording::event::Event;
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::load_test::LoadEvent;

#[derive(Debug, Default)]
pub(crate) struct SharedMetrics(Mutex<ConsumerMetrics>);

#[derive(Debug, Default)]
struct ConsumerMetrics {
    counts: ConsumerSecond,
    latencies: LatencyHistogram,
    last_arrival: Moment,
    /// The highest throttle time in this second.
    throttle_ms: u64,
    /// The records and the bytes of their values, since the start.
    totals: (u64, u64),
    /// The sum of a Java consumer's positions, and its lag.
    reported_position: (u64, Option<u64>),
}

/// The records that arrived at one moment.
#[derive(Debug, Default)]
pub(crate) struct Arrival {
    /// Each time since the records were due, with their number.
    pub(crate) latencies_us: Vec<(u64, u32)>,
    pub(crate) undated: u64,
    pub(crate) value_bytes: u64,
}

impl SharedMetrics {
    /// `bytes` is the size in which the records were received.
    pub(crate) fn arrived(&self, at: Moment, arrival: &Arrival, bytes: u64) {
        let mut metrics = self.0.lock();
        let mut records = arrival.undated;
        for &(latency_us, count) in &arrival.latencies_us {
            metrics.latencies.record_n(latency_us, count);
            records += u64::from(count);
        }
        metrics.counts.records += records;
        metrics.counts.undated += arrival.undated;
        metrics.counts.bytes += bytes;
        metrics.totals = (
            metrics.totals.0 + records,
            metrics.totals.1 + arrival.value_bytes,
        );
        if records > 0 {
            metrics.last_arrival = at;
        }
    }

    pub(crate) fn throttled(&self, throttle_ms: u64) {
        let mut metrics = self.0.lock();
        metrics.throttle_ms = metrics.throttle_ms.max(throttle_ms);
    }

    pub(crate) fn report_position(&self, position: (u64, Option<u64>)) {
        self.0.lock().reported_position = position;
    }

    pub(super) fn reported_position(&self) -> (u64, Option<u64>) {
        self.0.lock().reported_position
    }

    pub(super) fn totals(&self) -> (u64, u64) {
        self.0.lock().totals
    }

    pub(super) fn failed(&self, error: &AdminError) {
        self.error(match error {
            AdminError::Rpc(error) => error.kind(),
            _ => "refused",
        });
    }

    pub(super) fn code(&self, code: ErrorCode) {
        self.error(&code.0.to_string());
    }

    /// Records that were already read are no longer in the log.
    pub(super) fn truncated(&self) {
        self.error("LOG_TRUNCATION");
    }

    pub(super) fn error(&self, kind: &str) {
        *self
            .0
            .lock()
            .counts
            .errors
            .entry(kind.to_owned())
            .or_default() += 1;
    }

    pub(super) fn last_arrival(&self) -> Moment {
        self.0.lock().last_arrival
    }

    pub(super) fn take(&self) -> ConsumerSecond {
        let mut metrics = self.0.lock();
        let mut counts = std::mem::take(&mut metrics.counts);
        // Encoding into memory cannot fail. If it did, the histogram would be reported as missing.
        let _ = counts.put_times(&metrics.latencies);
        metrics.latencies.reset();
        counts
    }
}

pub(super) fn reporter(consumer: Arc<ConsumerState>) -> Reporter {
    Box::new(move |second, at, _| {
        let mut counts = consumer.metrics.take();
        counts.group.clone_from(&consumer.spec.name);
        counts.second = second;
        counts.behind = consumer.metrics.reported_position().1;
        for (behind, without_leader) in consumer.positions.iter().map(Positions::lag) {
            counts.behind = counts
                .behind
                .into_iter()
                .chain(behind)
                .reduce(|sum, more| sum + more);
            counts.without_leader = counts.without_leader.max(without_leader);
        }
        let events = &consumer.context.events;
        let throttle_ms = std::mem::take(&mut consumer.metrics.0.lock().throttle_ms);
        if consumer.context.is_load_test || throttle_ms > 0 {
            let last_arrival_us =
                (counts.records > 0).then(|| events.time_us(consumer.metrics.last_arrival()));
            events.emit(
                at,
                LoadEvent::Fetch {
                    consumer: counts.group.clone(),
                    second,
                    throttle_ms,
                    last_arrival_us,
                }
                .into_event(),
            );
        }
        if let Some(evidence) = consumer.evidence.take(&consumer.spec.name, second, at) {
            events.emit(at, evidence.into_event());
        }
        events.emit(at, Event::ConsumerSecond(Box::new(counts)));
    })
}
