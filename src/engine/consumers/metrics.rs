//! Collects a consumer's metrics and reports them once a second.

use std::sync::{Arc, Mutex};

use super::ConsumerState;
use crate::clock::Moment;
use crate::engine::dedicated::Reporter;
use crate::engine::recorder::lock;
use crate::kafka::admin::{AdminError, ErrorCode};
use crate::record::consumers::ConsumerSecond;
use crate::record::event::Event;
use crate::record::histogram::LatencyHistogram;

#[derive(Debug, Default)]
pub(super) struct SharedMetrics(Mutex<ConsumerMetrics>);

#[derive(Debug, Default)]
struct ConsumerMetrics {
    counts: ConsumerSecond,
    latencies: LatencyHistogram,
    last_arrival: Moment,
}

impl SharedMetrics {
    /// Records an arrival. `latencies_us` are the times since the records were due.
    pub(super) fn arrived(&self, at: Moment, latencies_us: &[u64], undated: u64, bytes: u64) {
        let mut metrics = lock(&self.0);
        let records = latencies_us.len() as u64 + undated;
        metrics.counts.records += records;
        metrics.counts.undated += undated;
        metrics.counts.bytes += bytes;
        if records > 0 {
            metrics.last_arrival = at;
        }
        latencies_us.iter().for_each(|latency_us| metrics.latencies.record(*latency_us));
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

    pub(super) fn malformed(&self) {
        self.error("malformed");
    }

    fn error(&self, kind: &str) {
        *lock(&self.0).counts.errors.entry(kind.to_owned()).or_default() += 1;
    }

    pub(super) fn last_arrival(&self) -> Moment {
        lock(&self.0).last_arrival
    }

    pub(super) fn take(&self) -> ConsumerSecond {
        let mut metrics = lock(&self.0);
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
        (counts.behind, counts.without_leader) = consumer.positions.lag();
        consumer.context.facts.emit(at, Event::ConsumerSecond(Box::new(counts)));
    })
}
