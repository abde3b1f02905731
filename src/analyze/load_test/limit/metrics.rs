//! What a broker's own metrics say about the time between two of their samples.

use super::{millis, percent};
use crate::digits::listed;
use crate::record::load_test::{BrokerMetrics, REQUEST_PARTS};

/// The moment at which a broker reads its counters is known only roughly.
const IDLE_SHARE_MAX: f64 = 1.15;

#[derive(Debug, Default, PartialEq)]
pub(super) struct BrokerUse {
    pub(super) cores: Option<f64>,
    /// These three are shares of the time.
    pub(super) gc: Option<f64>,
    pub(super) handlers: Option<f64>,
    pub(super) network_threads: Option<f64>,
    /// The parts of a Produce request's time, in milliseconds.
    means_ms: Option<Vec<f64>>,
    /// They also cover earlier requests, so no rule uses them.
    medians_ms: Option<Vec<f64>>,
}

impl BrokerUse {
    pub(super) fn between([(from_us, first), (until_us, last)]: &[(i64, BrokerMetrics); 2]) -> Option<Self> {
        let seconds = Some((until_us - from_us) as f64 / 1e6).filter(|seconds| *seconds > 0.0)?;
        // A counter that has fallen belongs to a restarted broker.
        let gain = |of: &dyn Fn(&BrokerMetrics) -> Option<f64>| Some(of(last)? - of(first)?).filter(|gain| *gain >= 0.0);
        let share = |of: fn(&BrokerMetrics) -> Option<f64>| Some(gain(&of)? / seconds);
        let requests = gain(&|sample| sample.produce_requests).filter(|requests| *requests > 0.0);
        let total = |sample: &BrokerMetrics, part: usize| Some(sample.mean_ms[part]? * sample.produce_requests?);
        let mean = |part| Some((total(last, part)? - total(first, part)?).max(0.0) / requests?);
        let busy = |idle: f64| (idle <= IDLE_SHARE_MAX).then_some((1.0 - idle).max(0.0));
        Some(Self {
            cores: share(|sample| sample.cpu_seconds),
            gc: share(|sample| sample.gc_seconds),
            handlers: share(|sample| sample.handler_idle_seconds).and_then(busy),
            // Kafka 4.3 reports exactly 1 under any load.
            network_threads: last.network_idle_share.filter(|idle| *idle < 1.0).and_then(busy),
            means_ms: (0..REQUEST_PARTS.len()).map(mean).collect(),
            medians_ms: last.median_ms.into_iter().collect(),
        })
    }

    /// The share of a Produce request's time in which it waited for the followers.
    pub(super) fn remote_share(&self) -> Option<f64> {
        let parts @ [_, _, remote, _, _] = &self.means_ms.as_ref()?[..] else { return None };
        Some(remote / parts.iter().sum::<f64>()).filter(|share| share.is_finite())
    }

    pub(super) fn describe(&self) -> Vec<String> {
        let parts = |times: &Vec<f64>| {
            listed(&Vec::from_iter(REQUEST_PARTS.iter().zip(times).map(|((label, _), ms)| format!("{label} {}", millis(1e3 * ms)))))
        };
        let means = self.means_ms.as_ref().map(|times| format!("its mean Produce times were {}", parts(times)));
        let medians = self.medians_ms.as_ref().map(|times| format!("its median Produce times of recent minutes were {}", parts(times)));
        let clauses = [
            self.handlers.map(|share| format!("its request handlers were {} busy", percent(share))),
            self.network_threads.map(|share| format!("its network threads were {} busy", percent(share))),
            self.cores.map(|cores| format!("it used {cores:.2} cores")),
            means.or(medians),
        ];
        clauses.into_iter().flatten().collect()
    }
}
