//! Collects the metrics of a requester group.

use std::time::Duration;

use chaos_common::clock::micros;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::{ResponseCounts, RpcError};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::requesters::RequesterSecond;

/// Counts for the current second. `in_flight` and `connected` are gauges.
#[derive(Debug, Default)]
pub(super) struct RequesterMetrics {
    counts: RequesterSecond,
    round_trip: LatencyHistogram,
    response: LatencyHistogram,
}

impl RequesterMetrics {
    pub(super) fn connected(&mut self, is_connected: bool) {
        let change: fn(u64, u64) -> u64 = if is_connected {
            u64::saturating_add
        } else {
            u64::saturating_sub
        };
        self.counts.connected = change(self.counts.connected, 1);
    }

    pub(super) fn sent(&mut self, node: BrokerId) {
        self.counts.sent += 1;
        self.counts.in_flight += 1;
        *self.counts.by_node.entry(node.to_string()).or_default() += 1;
    }

    pub(super) fn count_bytes(&mut self, request_bytes: u64, response_bytes: u64) {
        self.counts.request_bytes += request_bytes;
        self.counts.response_bytes += response_bytes;
    }

    pub(super) fn responded(
        &mut self,
        round_trip: Duration,
        response: Duration,
        content: &ResponseCounts,
    ) {
        self.counts.in_flight -= 1;
        self.counts.ok += 1;
        self.round_trip.record(micros(round_trip));
        self.response.record(micros(response));
        // `None` is less than any count.
        self.counts.topics_max = self.counts.topics_max.max(Some(content.topics));
        self.counts.partitions_max = self.counts.partitions_max.max(Some(content.partitions));
        for code in &content.codes {
            self.error(&code.0.to_string());
        }
    }

    pub(super) fn failed(&mut self, error: &RpcError) {
        self.counts.in_flight -= 1;
        self.counts.failed += 1;
        self.error(error.kind());
    }

    pub(super) fn fail_in_flight(&mut self) {
        let left = std::mem::take(&mut self.counts.in_flight);
        self.counts.failed += left;
        if left > 0 {
            *self
                .counts
                .errors
                .entry("unanswered".to_owned())
                .or_default() += left;
        }
    }

    /// Returns and resets the counts. The gauges keep their values.
    pub(super) fn take(&mut self) -> RequesterSecond {
        let RequesterSecond {
            in_flight,
            connected,
            ..
        } = self.counts;
        let gauges = RequesterSecond {
            in_flight,
            connected,
            ..RequesterSecond::default()
        };
        let mut counts = std::mem::replace(&mut self.counts, gauges);
        // Encoding into memory cannot fail. If it did, the histogram would be reported as missing.
        let _ = counts.put_times(&self.round_trip, &self.response);
        self.round_trip.reset();
        self.response.reset();
        counts
    }

    pub(super) fn error(&mut self, kind: &str) {
        *self.counts.errors.entry(kind.to_owned()).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use chaos_common::ids::HostPort;
    use chaos_kafka::admin::ErrorCode;

    #[test]
    fn counts_are_reported_once_and_gauges_keep_their_values() {
        let mut metrics = RequesterMetrics::default();
        let closed = RpcError::Closed {
            address: HostPort::new("127.0.0.1", 1),
            source: std::io::ErrorKind::ConnectionReset.into(),
        };
        metrics.connected(true);
        for _ in 0..3 {
            metrics.sent(BrokerId(2));
        }
        let content = ResponseCounts {
            codes: vec![ErrorCode(3)],
            topics: 1,
            partitions: 0,
        };
        metrics.responded(
            Duration::from_micros(300),
            Duration::from_micros(900),
            &content,
        );
        metrics.failed(&closed);
        let counts = metrics.take();
        assert_eq!(
            (
                counts.sent,
                counts.ok,
                counts.failed,
                counts.in_flight,
                counts.connected
            ),
            (3, 1, 1, 1, 1)
        );
        assert_eq!(
            (counts.round_trip_max_us, counts.response_max_us),
            (300, 900)
        );
        assert_eq!(
            (counts.topics_max, counts.partitions_max),
            (Some(1), Some(0))
        );
        assert_eq!(counts.by_node, BTreeMap::from([("2".to_owned(), 3)]));
        assert_eq!(
            counts.errors,
            BTreeMap::from([("3".to_owned(), 1), ("disconnected".to_owned(), 1)])
        );
        let nothing = RequesterSecond {
            in_flight: 1,
            connected: 1,
            ..RequesterSecond::default()
        };
        assert_eq!(metrics.take(), nothing);
        metrics.fail_in_flight();
        let counts = metrics.take();
        assert_eq!(
            (counts.failed, counts.in_flight, counts.errors["unanswered"]),
            (1, 0, 1)
        );
    }
}
