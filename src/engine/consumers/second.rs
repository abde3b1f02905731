//! Collects a consumer's metrics and reports them once a second.

use std::sync::{Arc, Mutex};

use super::Shared;
use crate::clock::Moment;
use crate::engine::apart::Reporter;
use crate::engine::recorder::lock;
use crate::kafka::admin::{AdminError, ErrorCode};
use crate::record::consumers::ConsumerSecond;
use crate::record::fact::Fact;
use crate::record::histogram::LatencyHistogram;

/// A consumer's metrics, shared by its tasks.
#[derive(Debug, Default)]
pub(super) struct Gathered(Mutex<Figures>);

#[derive(Debug, Default)]
struct Figures {
    told: ConsumerSecond,
    ages: LatencyHistogram,
    last_arrival: Moment,
}

impl Gathered {
    /// Records an arrival. `ages_us` are the times since the records were due.
    pub(super) fn arrived(&self, at: Moment, ages_us: &[u64], undated: u64, bytes: u64) {
        let mut figures = lock(&self.0);
        let records = ages_us.len() as u64 + undated;
        figures.told.records += records;
        figures.told.undated += undated;
        figures.told.bytes += bytes;
        if records > 0 {
            figures.last_arrival = at;
        }
        ages_us.iter().for_each(|age_us| figures.ages.record(*age_us));
    }

    /// A Fetch request failed.
    pub(super) fn failed(&self, error: &AdminError) {
        self.error(match error {
            AdminError::Rpc(error) => error.kind(),
            _ => "refused",
        });
    }

    /// A leader returned an error for a partition.
    pub(super) fn code(&self, code: ErrorCode) {
        self.error(&code.0.to_string());
    }

    /// Records that were already read are no longer in the log.
    pub(super) fn truncated(&self) {
        self.error("LOG_TRUNCATION");
    }

    /// A batch could not be read.
    pub(super) fn malformed(&self) {
        self.error("malformed");
    }

    fn error(&self, kind: &str) {
        *lock(&self.0).told.errors.entry(kind.to_owned()).or_default() += 1;
    }

    pub(super) fn last_arrival(&self) -> Moment {
        lock(&self.0).last_arrival
    }

    /// Returns and resets the metrics.
    pub(super) fn take(&self) -> ConsumerSecond {
        let mut figures = lock(&self.0);
        let mut told = std::mem::take(&mut figures.told);
        // Encoding into memory cannot fail. If it did, the histogram would be reported as missing.
        let _ = told.put_times(&figures.ages);
        figures.ages.reset();
        told
    }
}

/// Emits the consumer's metrics for each second.
pub(super) fn reporter(consumer: Arc<Shared>) -> Reporter {
    Box::new(move |second, at, _| {
        let mut told = consumer.gathered.take();
        told.group.clone_from(&consumer.spec.name);
        told.second = second;
        (told.behind, told.without_leader) = consumer.positions.behind();
        consumer.context.facts.emit(at, Fact::ConsumerSecond(Box::new(told)));
    })
}
