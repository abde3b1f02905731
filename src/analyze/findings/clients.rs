//! The results of producer groups, consumers and requesters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::analyze::spread::Spread;
use crate::record::event::Totals;

/// The results of one producer group. A value that its client does not report is `None`, not 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GroupFinding {
    /// The group's name.
    pub(crate) name: String,
    /// The client that generated its load.
    pub(crate) engine: String,
    /// The number of producers.
    pub(crate) producers: u32,
    /// Its records, warm-up included.
    pub(crate) totals: Totals,
    /// Its records in the warm-up alone.
    pub(crate) warmup_totals: Totals,
    /// Its Metadata requests.
    pub(crate) metadata_requests: RequestFinding,
    /// Time from a producer's construction to its first acknowledged record, over the producers
    /// that had one.
    pub(crate) first_ack_ms: Option<Spread>,
    /// That time by stage.
    pub(crate) first_ack_stages_ms: StageFinding,
    /// Latencies by window.
    pub(crate) latency: LatencyFinding,
    /// A gap in service must be longer than this to count as an outage: the plan's value, or 500 ms
    /// above the usual latency.
    pub(crate) outage_threshold_ms: i64,
    /// Time that sends waited for metadata, over all producers.
    pub(crate) blocked_metadata_ms: Option<u64>,
    /// Time that sends waited for memory.
    pub(crate) blocked_memory_ms: Option<u64>,
    /// Resource usage of its clients' process. `None` if they run in this process.
    pub(crate) process: Option<ProcessFinding>,
    /// The minimum and maximum partition count of any topic in any producer's cache at the end.
    pub(crate) cached_partitions: Option<(u32, u32)>,
    /// Warnings, such as settings without effect.
    pub(crate) warnings: Vec<String>,
}

/// The results of one consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConsumerFinding {
    /// The consumer's name.
    pub(crate) name: String,
    /// The topics that it read.
    pub(crate) topics: Vec<String>,
    /// Records received.
    pub(crate) records: u64,
    /// Received records that carry no due time.
    pub(crate) undated: u64,
    /// Bytes received.
    pub(crate) bytes: u64,
    /// The maximum lag in records at the end of any second. `None` if no leader ever responded.
    pub(crate) behind_max: Option<u64>,
    /// The lag at the end of the run.
    pub(crate) behind_at_end: Option<u64>,
    /// Error counts by kind.
    pub(crate) errors: BTreeMap<String, u64>,
    /// End-to-end latency (from due time to arrival) in the warm-up.
    pub(crate) warmup: Option<Quantiles>,
    /// End-to-end latency in the baseline.
    pub(crate) baseline: Option<Quantiles>,
    /// End-to-end latency after the baseline.
    pub(crate) after: Option<Quantiles>,
}

/// The results of one group of requesters, which send Metadata requests independently of any
/// producer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequesterFinding {
    /// The group's name.
    pub(crate) name: String,
    /// The number of requesters.
    pub(crate) requesters: u32,
    /// The topics requested: `all`, `none`, or the number of named topics.
    pub(crate) list: String,
    /// Requests that became due.
    pub(crate) due: u64,
    /// Requests that were sent.
    pub(crate) sent: u64,
    /// Requests that got a response.
    pub(crate) ok: u64,
    /// Requests that were sent and got no response.
    pub(crate) failed: u64,
    /// The most requests sent in one second.
    pub(crate) sent_per_second_max: u64,
    /// Bytes sent.
    pub(crate) request_bytes: u64,
    /// Bytes received.
    pub(crate) response_bytes: u64,
    /// The mean response size in bytes. `None` without responses.
    #[serde(rename = "response_bytes_per_answer")]
    pub(crate) bytes_per_response: Option<u64>,
    /// The most topics in a response. `None` without responses.
    #[serde(default)]
    pub(crate) topics_max: Option<u32>,
    /// The most partitions in a response.
    #[serde(default)]
    pub(crate) partitions_max: Option<u32>,
    /// Requests by destination node.
    pub(crate) by_node: BTreeMap<String, u64>,
    /// Error counts by kind or code.
    pub(crate) errors: BTreeMap<String, u64>,
    /// Round-trip time (from send to response) in the warm-up.
    pub(crate) warmup_round_trip: Option<Quantiles>,
    /// Round-trip time in the baseline.
    pub(crate) baseline_round_trip: Option<Quantiles>,
    /// Round-trip time after the baseline.
    pub(crate) after_round_trip: Option<Quantiles>,
    /// Time from due time to response, over the whole load.
    pub(crate) response: Option<Quantiles>,
}

/// Resource usage of a group's client process over its whole lifetime, including start-up.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ProcessFinding {
    /// CPU time.
    pub(crate) cpu_seconds: f64,
    /// Peak resident memory.
    pub(crate) rss_bytes_max: u64,
    /// Peak number of threads.
    pub(crate) threads_max: u64,
}

/// A group's Metadata requests over its producers' whole lifetimes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestFinding {
    /// The total. `None` if the client does not count requests.
    pub(crate) total: Option<u64>,
    /// Counts by reason. Requests whose client gives no reason are under `unknown`.
    pub(crate) by_reason: BTreeMap<String, u64>,
    /// The distribution of requests per producer.
    pub(crate) per_producer: Option<Spread>,
    /// The same for requests caused only by `metadata.max.age.ms`.
    pub(crate) by_age_per_producer: Option<Spread>,
    /// Bytes sent.
    pub(crate) request_bytes: Option<u64>,
    /// Bytes received.
    pub(crate) response_bytes: Option<u64>,
    /// Counts by outcome.
    pub(crate) by_outcome: Option<BTreeMap<String, u64>>,
}

/// The time from a producer's construction to each start-up stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StageFinding {
    /// The first connection is up.
    pub(crate) connected: Option<Spread>,
    /// Its ApiVersions response has arrived.
    pub(crate) ready: Option<Spread>,
    /// The first topic is in the snapshot.
    pub(crate) metadata: Option<Spread>,
    /// The producer ID has been assigned. `None` without idempotence.
    pub(crate) producer_id: Option<Spread>,
    /// The first record is acknowledged.
    pub(crate) acknowledged: Option<Spread>,
}

/// A group's latencies by window.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LatencyFinding {
    /// Before the baseline.
    pub(crate) warmup: WindowFinding,
    /// During the `steady` phase.
    pub(crate) baseline: WindowFinding,
    /// From the end of `steady` to the end of the load.
    pub(crate) after: WindowFinding,
}

/// Latencies of one window; `None` without any record of the kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WindowFinding {
    /// Acknowledgement minus due time.
    pub(crate) response: Option<Quantiles>,
    /// Acknowledgement minus send.
    pub(crate) service: Option<Quantiles>,
    /// Response time of records that failed or are indeterminate.
    pub(crate) response_bad: Option<Quantiles>,
}

/// Quantiles of a histogram, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Quantiles {
    /// The number of values.
    pub(crate) count: u64,
    /// The median.
    pub(crate) p50_us: u64,
    /// The 99th percentile.
    pub(crate) p99_us: u64,
    /// The exact maximum.
    pub(crate) max_us: u64,
}
