//! The results of a load test as plain values. Field names and codes are an interface: `run.json`
//! holds them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::lost_brokers::LostBroker;
use crate::explanation::model::Advice;
use crate::findings::Quantiles;
use chaos_common::digits::{counted, grouped};
use chaos_common::ids::BrokerId;
use chaos_recording::load_test::Configuration;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadTest {
    /// The measured time: the baseline, or with steps the last two thirds of the recovery.
    pub seconds: f64,
    pub from_second: i64,
    /// The records that were acknowledged in that time. This and their rate are `None` without
    /// producers.
    pub written: Option<u64>,
    pub written_per_second: Option<f64>,
    /// What the slowest set of consumers read. Consumers that wait for a backlog, or that read only
    /// some topics, are left out.
    pub read_per_second: Option<f64>,
    /// The mean size of a value, if the plan or its file gives one.
    pub value_bytes: Option<f64>,
    pub latency: Option<Quantiles>,
    pub end_to_end: Option<Quantiles>,
    pub latency_mean_us: Option<u64>,
    pub latency_p95_us: Option<u64>,
    pub end_to_end_mean_us: Option<u64>,
    pub end_to_end_p95_us: Option<u64>,
    /// `None` at the maximum rate, and for a time too short to tell.
    pub is_sustained: Option<bool>,
    /// Why the load was not sustained.
    pub shortfall: Option<String>,
    /// The records that failed or are indeterminate.
    pub unacknowledged: u64,
    /// Only in a benchmark with `acks=0`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<Storage>,
    /// The failures until the end of the measured time, or else its retried errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub errors: Option<String>,
    #[serde(skip)]
    pub allowed: Allowed,
    /// The standard deviation of the records that were written in a second.
    pub written_deviation: Option<f64>,
    /// A response had a throttle time.
    pub is_throttled: bool,
    /// The clients were still working off a queue from before the measured time, which raises the
    /// rates and the latencies.
    pub is_catching_up: bool,
    /// The brokers whose metrics were read at least twice.
    #[serde(skip)]
    pub brokers_with_metrics: Vec<BrokerId>,
    /// The brokers that failed without a step.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost_brokers: Vec<LostBroker>,
    /// `None` if the load stayed below every limit.
    pub limit: Option<Limit>,
    /// The values in force, with the defaults, by `GROUP.PROPERTY`.
    pub settings: BTreeMap<String, String>,
    pub curves: Curves,
}

/// What the end offsets show of a whole run's records. With `acks=0`, a producer counts a record as
/// acknowledged once it is written to a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    pub(crate) sent: u64,
    /// The growth of the end offsets, which includes the records of other writers. `None` if they
    /// could not be read.
    pub(crate) stored: Option<u64>,
}

impl Storage {
    /// The records that are proven not to be stored.
    pub(crate) fn missing(self) -> u64 {
        self.stored
            .map_or(0, |stored| self.sent.saturating_sub(stored))
    }

    /// `None` if the end offsets account for every record.
    pub fn problem(self) -> Option<String> {
        let sent = counted(self.sent as usize, "record");
        match self.stored {
            None => Some(format!(
                "the end offsets could not be read, so it is unknown whether the brokers stored \
                 the {sent} sent with acks=0"
            )),
            Some(stored) if stored < self.sent => Some(format!(
                "the brokers stored only {} of {sent} sent with acks=0; to see their errors, use \
                 -X acks=1",
                grouped(stored)
            )),
            Some(_) => None,
        }
    }
}

/// Follows a value in `settings` that the plan does not set.
pub(super) const DEFAULT_MARK: &str = " (default)";

/// The defaults that are worth naming beside a result.
const MAIN_PROPERTIES: [&str; 4] = ["acks", "batch.size", "compression.type", "linger.ms"];

impl LoadTest {
    /// What is set for a group, and its main defaults, each as `NAME=VALUE`.
    pub fn main_settings(&self, group: &str) -> Vec<String> {
        let mut shown = Vec::new();
        for (path, value) in &self.settings {
            let Some(name) = path.strip_prefix(&format!("{group}.")) else {
                continue;
            };
            match value.strip_suffix(DEFAULT_MARK) {
                None => shown.push(format!("{name}={value}")),
                Some(value) if MAIN_PROPERTIES.contains(&name) => {
                    shown.push(format!("{name}={value}"));
                }
                Some(_) => {}
            }
        }
        shown
    }

    /// `None` if the rate was sustained.
    pub fn describe_shortfall(&self) -> Option<String> {
        let mut why = self.shortfall.clone()?;
        // Their errors are reported separately.
        if self.unacknowledged > 0 {
            why = format!(
                "in the measured {:.0} s, {}",
                self.seconds,
                Self::unacknowledged_text(self.unacknowledged)
            );
        }
        Some(format!("the rate was not sustained: {why}"))
    }

    pub fn describe_lost_brokers(&self) -> Option<String> {
        self.lost_brokers
            .iter()
            .map(LostBroker::describe)
            .reduce(|first, next| format!("{first}, and {next}"))
    }

    /// The records per second that were both written and read.
    pub fn records_per_second(&self) -> Option<f64> {
        self.written_per_second
            .into_iter()
            .chain(self.read_per_second)
            .reduce(f64::min)
    }
}

/// What the cluster's configuration allows, as far as it reports that. Each limit is the lowest of
/// any broker, with its property.
#[derive(Clone, Copy, Debug, Default)]
pub struct Allowed {
    pub batch_bytes: Option<(&'static str, u64)>,
    pub(crate) connections: Option<(&'static str, u64)>,
    pub(crate) has_mutation_quota: bool,
}

impl Allowed {
    pub(super) fn of(configuration: &Configuration) -> Self {
        let lowest = |names: [&'static str; 2]| {
            let values = |name| {
                configuration
                    .properties
                    .iter()
                    .filter_map(move |(_, all)| Some((name, all.get(name)?.parse::<u64>().ok()?)))
            };
            // A connection limit of 0 has overrides for the addresses that may connect.
            names
                .into_iter()
                .flat_map(values)
                .filter(|(_, limit)| *limit > 0)
                .min_by_key(|(_, limit)| *limit)
        };
        Self {
            batch_bytes: lowest(["max.message.bytes", "segment.bytes"]),
            connections: lowest(["max.connections.per.ip", "max.connections"]),
            has_mutation_quota: configuration
                .quotas
                .iter()
                .any(|(name, _)| name == "controller_mutation_rate"),
        }
    }
}

/// A queue grew while no fault was in force.
#[derive(Clone, Debug)]
pub(crate) struct Overload {
    pub(crate) reason: String,
    /// What was written and read in the last third of that time.
    pub(crate) final_per_second: f64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Curves {
    /// Percentiles with their milliseconds. A percentile needs ten records above it.
    pub latency: Vec<(f64, f64)>,
    pub end_to_end: Vec<(f64, f64)>,
    pub timeline: Vec<TimePoint>,
    /// Each partition's percentage of the acknowledged records, the largest first.
    pub partition_percent: Vec<f64>,
}

/// Whether a partition with this share of the records has half of them, and twice its even share.
pub(crate) fn is_hot_partition(share: f64, partitions: usize) -> bool {
    share >= 0.5 && share * partitions as f64 >= 2.0
}

/// One second, or several in a long run: their mean rates, and the highest p99 that any group or
/// worker had in one of them.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct TimePoint {
    pub second: i64,
    pub written_per_second: Option<f64>,
    pub read_per_second: Option<f64>,
    pub latency_p99_ms: Option<f64>,
    pub end_to_end_p99_ms: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LimitKind {
    Quota,
    BrokerCpu,
    Link,
    Consumers,
    Generator,
    MachineCpu,
    HotPartition,
    FewPartitions,
    Batching,
    Replication,
    Recompression,
    Flush,
    SocketBuffers,
    Broker,
    Unknown,
}

impl LimitKind {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Quota => "a quota",
            Self::BrokerCpu => "a broker's CPU",
            Self::Link => "the link",
            Self::Consumers => "the consumers",
            Self::Generator => "the load generator",
            Self::MachineCpu => "this machine's CPU",
            Self::HotPartition => "a hot partition",
            Self::FewPartitions => "too few partitions",
            Self::Batching => "batching and requests in flight",
            Self::Replication => "replication",
            Self::Recompression => "recompression",
            Self::Flush => "forced flushes",
            Self::SocketBuffers => "socket buffers",
            Self::Broker => "the brokers",
            Self::Unknown => "unknown",
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Limit {
    pub kind: LimitKind,
    /// The limit was observed, or a run without it was faster. Otherwise it only fits the
    /// observations.
    #[serde(default)]
    pub(crate) is_confirmed: bool,
    /// Set if the limit is that of one broker.
    pub(crate) broker: Option<BrokerId>,
    pub(crate) evidence: String,
    pub advice: Option<Advice>,
    /// The assignments of `--set` that lift it.
    pub(crate) changes: Vec<String>,
    /// The other limits that fit the observations, in order. They apply if another run rules this
    /// one out.
    #[serde(skip)]
    pub(crate) alternatives: Vec<Self>,
}

impl Limit {
    pub fn sentence(&self) -> String {
        let doubt = if self.is_confirmed || self.kind == LimitKind::Unknown {
            ""
        } else {
            "probably "
        };
        let label = match (self.kind, self.broker) {
            (LimitKind::Broker, Some(broker)) => format!("broker {broker}"),
            (LimitKind::BrokerCpu, Some(broker)) => format!("the CPU of broker {broker}"),
            (LimitKind::Link, Some(broker)) => format!("the link to broker {broker}"),
            (kind, _) => kind.label().to_owned(),
        };
        format!("{doubt}{label}: {}", self.evidence)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backlog {
    pub consumer: String,
    /// What the topics held when reading began. This and the following are `None` if that never
    /// happened.
    pub records: Option<u64>,
    pub(crate) start_ms: Option<i64>,
    /// `None` if the consumer had not caught up by the end.
    pub drained: Option<Drained>,
    pub producers_before: Option<ProducerEffect>,
    pub producers_during: Option<ProducerEffect>,
}

/// The counts include the records that were written during the drain.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Drained {
    pub duration_us: i64,
    pub records: u64,
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ProducerEffect {
    pub records_per_second: f64,
    pub latency: Option<Quantiles>,
}
