//! Per-second metrics of consumers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::histogram::{HistogramError, LatencyHistogram};

/// A consumer's description in the run's first event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerInfo {
    /// Its name.
    pub name: String,
    /// The topics that it reads.
    pub topics: Vec<String>,
}

/// A consumer's metrics for one second. Counts are not cumulative, unless a field says so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerSecond {
    /// The consumer.
    pub group: String,
    /// The second: 0 is the start of `steady`, and warm-up is negative.
    pub second: i64,
    /// Records received.
    pub records: u64,
    /// Received records that have no latency, because they are damaged or carry no scheduled send
    /// time.
    pub undated: u64,
    /// Bytes received.
    pub bytes: u64,
    /// The lag at the end of the second, from the leaders' latest responses. `None` if no leader
    /// has responded.
    pub behind: Option<u64>,
    /// Partitions without a known leader at the end of the second.
    pub without_leader: u64,
    /// Error counts by kind: `connect`, `disconnected`, `timed_out`, `malformed`, `refused`,
    /// `unsendable`, `LOG_TRUNCATION`, or a numeric error code.
    pub errors: BTreeMap<String, u64>,
    /// Latency from scheduled send time to arrival, in microseconds, as a base64 HDR V2-deflate
    /// histogram. Absent without records.
    pub end_to_end: Option<String>,
    /// The exact maximum of that latency.
    pub end_to_end_max_us: u64,
    /// Values above the histogram's bound (they are recorded as the bound).
    pub out_of_range: u64,
}

impl ConsumerSecond {
    /// Stores the latency histogram, unless it is empty.
    ///
    /// # Errors
    /// If it cannot be encoded.
    pub fn put_times(&mut self, end_to_end: &LatencyHistogram) -> Result<(), HistogramError> {
        if !end_to_end.is_empty() {
            self.end_to_end = Some(end_to_end.encode()?);
            self.end_to_end_max_us = end_to_end.max_us();
        }
        self.out_of_range = end_to_end.out_of_range();
        Ok(())
    }

    /// Decodes the latency histogram. `None` without records.
    ///
    /// # Errors
    /// If the stored text is not a valid histogram.
    pub fn times(&self) -> Result<Option<LatencyHistogram>, HistogramError> {
        self.end_to_end
            .as_ref()
            .map(|text| LatencyHistogram::decode(text, Some(self.end_to_end_max_us)))
            .transpose()
    }
}
