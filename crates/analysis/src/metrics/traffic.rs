//! A run's throughput and latency for `run.json`, the summary and the capacity search. They come
//! from the code that computes the metrics.

use serde::Serialize;

use super::scope::{MetricSource, Scope, count};
use crate::findings::Quantiles;
use crate::load::quantiles;
use chaos_model::Window;

/// `None`: unknown.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Traffic {
    /// This and the next two cover everything after the warm-up.
    records_per_second: Option<f64>,
    bytes_per_second: Option<u64>,
    latency: Option<Quantiles>,
    baseline_latency: Option<Quantiles>,
    after_latency: Option<Quantiles>,
    /// Over the whole run.
    pub metadata_requests_per_second_max: Option<u64>,
    pub baseline: WindowTraffic,
    pub after: WindowTraffic,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct WindowTraffic {
    /// The time that the rates cover, and the records that were acknowledged in it.
    pub seconds: Option<f64>,
    records: Option<u64>,
    pub records_per_second: Option<f64>,
    pub bytes_per_second: Option<u64>,
    pub latency: Option<Quantiles>,
    pub end_to_end: Option<Quantiles>,
}

impl MetricSource<'_> {
    pub(crate) fn traffic(&self) -> Traffic {
        let both = self.traffic_in(&Window::Run, &[Window::WarmUp]);
        let [baseline, after] =
            [Window::Baseline, Window::After].map(|window| self.traffic_in(&window, &[]));
        Traffic {
            records_per_second: both.records_per_second,
            bytes_per_second: both.bytes_per_second,
            latency: both.latency,
            baseline_latency: baseline.latency,
            after_latency: after.latency,
            metadata_requests_per_second_max: self.analysis.loads.metadata_requests.get(),
            baseline,
            after,
        }
    }

    fn traffic_in(&self, window: &Window, except: &[Window]) -> WindowTraffic {
        let selection = self.analysis.select(window, except);
        let scope = Scope::new(self, window, &selection, None);
        let throughput = scope.throughput().ok();
        WindowTraffic {
            seconds: throughput.map(|throughput| throughput.seconds),
            records: throughput.map(|throughput| throughput.records),
            records_per_second: throughput
                .map(|throughput| (100.0 * throughput.records_per_second()).round() / 100.0),
            bytes_per_second: throughput.and_then(|throughput| {
                Some((count(throughput.bytes?) / throughput.seconds).round() as u64)
            }),
            latency: scope
                .latencies()
                .ok()
                .and_then(|latencies| quantiles(latencies.response.as_ref())),
            end_to_end: quantiles(scope.end_to_end_times().as_ref()),
        }
    }
}
