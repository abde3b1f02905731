//! The results of producer groups, consumers and requesters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::spread::Spread;
use chaos_recording::event::Totals;

/// The results of one producer group. A value that its client does not report is `None`, not 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GroupFinding {
    /// The group's name.
    pub name: String,
    /// The client that generated its load.
    pub engine: String,
    /// The number of producers.
    pub producers: u32,
    /// Its records, warm-up included.
    pub totals: Totals,
    /// Its records in the warm-up alone.
    pub warmup_totals: Totals,
    /// Its Metadata requests.
    pub metadata_requests: RequestFinding,
    /// Time from a producer's construction to its first acknowledged record, over the producers
    /// that had one.
    pub first_ack_ms: Option<Spread>,
    /// That time by stage.
    pub first_ack_stages_ms: StageFinding,
    /// Latencies by window.
    pub latency: LatencyFinding,
    /// A gap in service must be longer than this to count as an outage: the plan's value, or 500 ms
    /// above the usual latency.
    pub outage_threshold_ms: i64,
    /// Time that sends waited for metadata, over all producers.
    pub blocked_metadata_ms: Option<u64>,
    /// Time that sends waited for memory.
    pub blocked_memory_ms: Option<u64>,
    /// Resource usage of its clients' process. `None` if they run in this process.
    pub process: Option<ProcessFinding>,
    /// The minimum and maximum partition count of any topic in any producer's cache at the end.
    pub cached_partitions: Option<(u32, u32)>,
    /// Warnings, such as settings without effect.
    pub warnings: Vec<String>,
}

/// The results of one consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerFinding {
    /// The consumer's name.
    pub name: String,
    /// The topics that it read.
    pub(crate) topics: Vec<String>,
    /// Records received.
    pub records: u64,
    /// Received records that carry no due time.
    pub(crate) undated: u64,
    /// Bytes received.
    pub(crate) bytes: u64,
    /// The maximum lag in records at the end of any second. `None` if no leader ever responded.
    pub behind_max: Option<u64>,
    /// The lag at the end of the run.
    pub behind_at_end: Option<u64>,
    /// Error counts by kind.
    pub errors: BTreeMap<String, u64>,
    /// End-to-end latency (from due time to arrival) in the warm-up.
    pub warmup: Option<Quantiles>,
    /// End-to-end latency in the baseline.
    pub baseline: Option<Quantiles>,
    /// End-to-end latency after the baseline.
    pub after: Option<Quantiles>,
}

/// The results of one group of requesters, which send Metadata requests independently of any
/// producer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequesterFinding {
    /// The group's name.
    pub name: String,
    /// The number of requesters.
    pub requesters: u32,
    /// The topics requested: `all`, `none`, or the number of named topics.
    pub list: String,
    /// Requests that became due.
    pub(crate) due: u64,
    /// Requests that were sent.
    pub sent: u64,
    /// Requests that got a response.
    pub ok: u64,
    /// Requests that were sent and got no response.
    pub failed: u64,
    /// The most requests sent in one second.
    pub(crate) sent_per_second_max: u64,
    /// Bytes sent.
    pub(crate) request_bytes: u64,
    /// Bytes received.
    pub response_bytes: u64,
    /// The mean response size in bytes. `None` without responses.
    #[serde(rename = "response_bytes_per_answer")]
    pub bytes_per_response: Option<u64>,
    /// The most topics in a response. `None` without responses.
    #[serde(default)]
    pub topics_max: Option<u32>,
    /// The most partitions in a response.
    #[serde(default)]
    pub partitions_max: Option<u32>,
    /// Requests by destination node.
    pub(crate) by_node: BTreeMap<String, u64>,
    /// Error counts by kind or code.
    pub errors: BTreeMap<String, u64>,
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
pub struct ProcessFinding {
    /// CPU time.
    pub cpu_seconds: f64,
    /// Peak resident memory.
    pub rss_bytes_max: u64,
    /// Peak number of threads.
    pub threads_max: u64,
}

/// A group's Metadata requests over its producers' whole lifetimes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFinding {
    /// The total. `None` if the client does not count requests.
    pub total: Option<u64>,
    /// Counts by reason. Requests whose client gives no reason are under `unknown`.
    pub by_reason: BTreeMap<String, u64>,
    /// The distribution of requests per producer.
    pub per_producer: Option<Spread>,
    /// The same for requests caused only by `metadata.max.age.ms`.
    pub by_age_per_producer: Option<Spread>,
    /// Bytes sent.
    pub request_bytes: Option<u64>,
    /// Bytes received.
    pub response_bytes: Option<u64>,
    /// Counts by outcome.
    pub by_outcome: Option<BTreeMap<String, u64>>,
}

/// The time from a producer's construction to each start-up stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageFinding {
    /// The first connection is up.
    pub connected: Option<Spread>,
    /// Its ApiVersions response has arrived.
    pub ready: Option<Spread>,
    /// The first topic is in the snapshot.
    pub metadata: Option<Spread>,
    /// The producer ID has been assigned. `None` without idempotence.
    pub producer_id: Option<Spread>,
    /// The first record is acknowledged.
    pub acknowledged: Option<Spread>,
}

/// A group's latencies by window.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyFinding {
    /// Before the baseline.
    pub warmup: WindowFinding,
    /// During the `steady` phase.
    pub baseline: WindowFinding,
    /// From the end of `steady` to the end of the load.
    pub after: WindowFinding,
}

/// Latencies of one window; `None` without any record of the kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowFinding {
    /// Acknowledgement minus due time.
    pub response: Option<Quantiles>,
    /// Acknowledgement minus send.
    pub service: Option<Quantiles>,
    /// Response time of records that failed or are indeterminate.
    pub response_bad: Option<Quantiles>,
}

/// Quantiles of a histogram, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantiles {
    /// The number of values.
    pub count: u64,
    /// The median.
    pub p50_us: u64,
    /// The 99th percentile.
    pub p99_us: u64,
    /// The exact maximum.
    pub max_us: u64,
}
