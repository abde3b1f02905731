//! A run's throughput and latency for `run.json`, the summary and the capacity search. They come
//! from the code that computes the metrics.

use serde::Serialize;

use crate::findings::Quantiles;

/// `None`: unknown.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Traffic {
    /// This and the next two cover everything after the warm-up.
    pub(super) records_per_second: Option<f64>,
    pub(super) bytes_per_second: Option<u64>,
    pub(super) latency: Option<Quantiles>,
    pub(super) baseline_latency: Option<Quantiles>,
    pub(super) after_latency: Option<Quantiles>,
    /// Over the whole run.
    pub metadata_requests_per_second_max: Option<u64>,
    pub baseline: WindowTraffic,
    pub after: WindowTraffic,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct WindowTraffic {
    /// The time that the rates cover, and the records that were acknowledged in it.
    pub seconds: Option<f64>,
    pub(super) records: Option<u64>,
    pub records_per_second: Option<f64>,
    pub bytes_per_second: Option<u64>,
    pub latency: Option<Quantiles>,
    pub end_to_end: Option<Quantiles>,
}
