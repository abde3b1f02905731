//! Per-second metrics of requester groups, which send only Metadata requests.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::histogram::{HistogramError, LatencyHistogram};

/// A requester group's description in the run's first event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequesterInfo {
    /// Its name.
    pub name: String,
    /// The number of requesters.
    pub requesters: u32,
    /// The requested topics: `all`, `none`, or the number of named topics.
    pub list: String,
}

/// A group's metrics for one second. Counts are not cumulative, unless a field says so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequesterSecond {
    /// The group.
    pub group: String,
    /// The second: 0 is the start of `steady`, and warm-up is negative.
    pub second: i64,
    /// Requests that were scheduled.
    pub due: u64,
    /// Requests that were sent.
    pub sent: u64,
    /// Requests that got a response, with or without error codes.
    pub ok: u64,
    /// Requests that were sent and failed without a response.
    pub failed: u64,
    /// Requests in flight at the end of the second.
    pub in_flight: u64,
    /// Requesters that have a connection, at the end of the second.
    pub connected: u64,
    /// Bytes sent.
    pub request_bytes: u64,
    /// Bytes received.
    pub response_bytes: u64,
    /// The largest number of topics in a response. `None` without responses.
    #[serde(default)]
    pub topics_max: Option<u32>,
    /// The largest number of partitions in a response.
    #[serde(default)]
    pub partitions_max: Option<u32>,
    /// Requests sent, by destination node.
    pub by_node: BTreeMap<String, u64>,
    /// Error counts by kind: `connect` (failed attempts), `disconnected`, `timed_out`, `malformed`,
    /// `unanswered` (at the end of the run), another client error, or a numeric error code, counted
    /// once per response.
    pub errors: BTreeMap<String, u64>,
    /// Latency from send to response, in microseconds, as a base64 HDR V2-deflate histogram. Absent
    /// without responses.
    pub round_trip: Option<String>,
    /// The exact maximum of `round_trip`.
    pub round_trip_max_us: u64,
    /// Latency from the scheduled time to the response. It includes waiting for an earlier response
    /// or for a connection.
    pub response: Option<String>,
    /// The exact maximum of `response`.
    pub response_max_us: u64,
}

impl RequesterSecond {
    /// Stores both histograms, omitting empty ones.
    ///
    /// # Errors
    /// If one cannot be encoded.
    pub fn put_times(
        &mut self,
        round_trip: &LatencyHistogram,
        response: &LatencyHistogram,
    ) -> Result<(), HistogramError> {
        if !round_trip.is_empty() {
            self.round_trip = Some(round_trip.encode()?);
            self.round_trip_max_us = round_trip.max_us();
        }
        if !response.is_empty() {
            self.response = Some(response.encode()?);
            self.response_max_us = response.max_us();
        }
        Ok(())
    }

    /// The latencies from send to response. `None` without responses.
    ///
    /// # Errors
    /// If the stored text is not a valid histogram.
    pub fn round_trips(&self) -> Result<Option<LatencyHistogram>, HistogramError> {
        self.round_trip
            .as_ref()
            .map(|text| LatencyHistogram::decode(text, Some(self.round_trip_max_us)))
            .transpose()
    }

    /// The latencies from the scheduled time to the response. `None` without responses.
    ///
    /// # Errors
    /// If the stored text is not a valid histogram.
    pub fn responses(&self) -> Result<Option<LatencyHistogram>, HistogramError> {
        self.response
            .as_ref()
            .map(|text| LatencyHistogram::decode(text, Some(self.response_max_us)))
            .transpose()
    }
}
