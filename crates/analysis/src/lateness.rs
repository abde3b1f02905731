//! How late the load generator was, and which times that can have changed.

use serde::Serialize;

use super::findings::GeneratorFinding;
use super::outage::ABOVE_BASELINE_US;
use super::workers::Worker;
use chaos_model::{MetricId, Statistic};

/// The generator is late if the p99 of its send delay in the baseline is above this.
pub(super) const DELAY_MAX_US: u64 = 20_000;

/// A longer stall of the generator after the warm-up can look like an outage.
pub(super) const STALL_MAX_US: u64 = ABOVE_BASELINE_US.unsigned_abs();

/// A time is unknown if the lateness can make up more than one part in this many.
const MEANINGFUL_PARTS: u64 = 10;

/// Each is `None` within its limit.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Lateness {
    /// The p99 of the send delay in the baseline. Of several workers, that of the latest.
    delay_us: Option<u64>,
    stall_us: Option<u64>,
    #[serde(skip)]
    worker: Option<String>,
}

impl Lateness {
    pub(super) fn new(generator: &GeneratorFinding, workers: &[Worker]) -> Self {
        let pooled_us = generator.baseline_lateness.map(|lateness| lateness.p99_us);
        // The pooled delay would hide one late worker among many.
        let latest = workers
            .iter()
            .max_by_key(|worker| worker.usage.baseline_lateness_p99_us);
        let worker_us = latest.and_then(|worker| worker.usage.baseline_lateness_p99_us);
        let windows = [generator.baseline_lateness, generator.after_lateness];
        let maxima = windows.iter().flatten().map(|lateness| lateness.max_us);
        let stall_us = maxima.fold(generator.standstill_max_us, u64::max);
        Self {
            delay_us: pooled_us.max(worker_us).filter(|us| *us > DELAY_MAX_US),
            stall_us: Some(stall_us).filter(|us| *us > STALL_MAX_US),
            worker: latest.filter(|_| worker_us >= pooled_us).map(Worker::title),
        }
    }

    pub(crate) fn is_late(&self) -> bool {
        self.delay_us.or(self.stall_us).is_some()
    }

    pub(crate) fn is_on_time(&self) -> bool {
        !self.is_late()
    }

    pub(super) fn describe_delay(&self) -> Option<String> {
        let late_ms = self.delay_us? / 1_000;
        Some(match &self.worker {
            Some(worker) => format!(
                "the load generator was late on {worker}: p99 {late_ms} ms in the baseline; add workers or CPU"
            ),
            None => format!(
                "the load generator was late: p99 {late_ms} ms in the baseline, the limit is {} ms",
                DELAY_MAX_US / 1_000
            ),
        })
    }

    pub(super) fn describe_stall(&self) -> Option<String> {
        Some(format!(
            "the load generator was late: it stalled for {} ms (limit {} ms), which can look like an outage",
            self.stall_us? / 1_000,
            STALL_MAX_US / 1_000
        ))
    }

    pub(crate) fn describe(&self) -> Option<String> {
        self.describe_stall().or_else(|| self.describe_delay())
    }

    pub fn can_change_p99(&self, latency_us: u64) -> bool {
        self.distortion_us(MetricId::EndToEnd(Statistic::P99), latency_us)
            .is_some()
    }

    /// How much of this value of a metric can be lateness, if that is a meaningful share.
    pub(crate) fn distortion_us(&self, metric: MetricId, value_us: u64) -> Option<u64> {
        let delay_us = match metric {
            // One stall delays too few records to move these.
            MetricId::Latency(_, Statistic::P50 | Statistic::P90)
            | MetricId::EndToEnd(Statistic::P50 | Statistic::P90) => self.delay_us,
            MetricId::Latency(..) | MetricId::EndToEnd(_) | MetricId::Outage(_) => {
                self.delay_us.max(self.stall_us)
            }
            _ => None,
        }?;
        (value_us > 0 && delay_us * MEANINGFUL_PARTS > value_us).then_some(delay_us)
    }
}

#[test]
fn a_delay_of_21_ms_changes_a_latency_of_40_ms_and_not_an_outage_of_9_s() {
    use chaos_model::{Point, Since};
    let lateness = Lateness {
        delay_us: Some(21_000),
        ..Lateness::default()
    };
    let latency = MetricId::Latency(Since::Due, Statistic::P99);
    assert_eq!(lateness.distortion_us(latency, 40_000), Some(21_000));
    assert_eq!(lateness.distortion_us(latency, 400_000), None);
    assert_eq!(
        lateness.distortion_us(MetricId::Outage(Point::Max), 9_000_000),
        None
    );
    assert_eq!(
        lateness.distortion_us(MetricId::Outage(Point::Max), 0),
        None
    );
}
