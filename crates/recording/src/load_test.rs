//! The observations from which the limit of a load test is derived, and the progress of a backlog.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::counts::add_all;
use super::event::Event;
use super::steps::RunEvent;
use chaos_common::ids::BrokerId;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum LoadEvent {
    /// The run is a load test. Other runs have only the `Produce` and `Fetch` events of throttled
    /// seconds.
    Started,
    /// The Produce requests of a group in one second. Only the native engine counts `requests`.
    Produce {
        group: String,
        second: i64,
        throttle_ms: u64,
        requests: ProduceCounts,
    },
    /// The Fetch responses of a consumer in one second.
    Fetch {
        consumer: String,
        second: i64,
        throttle_ms: u64,
        last_arrival_us: Option<i64>,
    },
    /// The clock ticks of all of this machine's cores in one second.
    Machine {
        second: i64,
        busy_ticks: u64,
        all_ticks: u64,
    },
    /// What one connection to each broker carried, in runs of 0.3.0. That does not show the
    /// capacity of a link.
    Link { bytes_per_second: Vec<u64> },
    /// The seconds that are measured, in place of those that the plan implies. It precedes the
    /// events of any second that it adds.
    Window { from: i64, until: i64 },
    /// The limits and properties in force.
    Configured(Configuration),
    /// The round trips of ApiVersions requests beside the load.
    RoundTrips {
        second: i64,
        node: BrokerId,
        times_us: Vec<u64>,
    },
    /// The brokers that lacked records which another replica had [`FOLLOWER_DELAY`] earlier.
    Followers { second: i64, behind: Vec<BrokerId> },
    /// One response of a broker's Prometheus endpoint.
    Metrics {
        node: BrokerId,
        sample: Box<BrokerMetrics>,
    },
    /// After the load, for all brokers at the same time.
    LinkProbed { node: BrokerId, link: LinkProbe },
    /// After a benchmark's load with `acks=0`: how far the end offsets of its topics have grown.
    /// `None` if they could not be read. The last of these events counts.
    Stored { records: Option<u64> },
    /// A consumer begins to read topics that hold this many records.
    BacklogStarted { consumer: String, records: u64 },
    /// The consumer has caught up, with this many records and bytes of values read.
    BacklogDrained {
        consumer: String,
        records: u64,
        bytes: u64,
    },
}

/// A healthy follower in the same region needs far less to fetch a batch.
pub const FOLLOWER_DELAY: Duration = Duration::from_millis(30);

/// What the user may not describe is missing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Configuration {
    /// Properties of the first topic as each broker applies them, and of that broker.
    pub properties: Vec<(BrokerId, BTreeMap<String, String>)>,
    /// The quotas that can apply to the run's client IDs and user. Before 1.2.0, also those of
    /// other users.
    pub quotas: Vec<(String, f64)>,
    /// The CPU limits of the brokers' containers.
    pub broker_cpus: Vec<(BrokerId, f64)>,
    /// The CPU limit of the coordinator's cgroup.
    pub own_cpus: Option<f64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkProbe {
    pub idle_round_trip_us: u64,
    /// What many connections carried in small padded requests, and in large ones. `None`: no
    /// padding was sent, or it failed.
    pub bytes_per_second: Option<[u64; 2]>,
}

/// The parts of a request's time in a broker: a label and Kafka's metric.
pub const REQUEST_PARTS: [(&str, &str); 5] = [
    ("request queue", "RequestQueueTimeMs"),
    ("local", "LocalTimeMs"),
    ("remote", "RemoteTimeMs"),
    ("response queue", "ResponseQueueTimeMs"),
    ("send", "ResponseSendTimeMs"),
];

/// `None`: the endpoint does not export it. Times in seconds are totals since the broker started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BrokerMetrics {
    pub cpu_seconds: Option<f64>,
    pub gc_seconds: Option<f64>,
    /// Of the average request handler.
    pub handler_idle_seconds: Option<f64>,
    /// The mean of all listeners.
    pub network_idle_share: Option<f64>,
    /// Of each network thread, by listener.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub network_idle_seconds: BTreeMap<String, Vec<f64>>,
    pub produce_requests: Option<f64>,
    /// The [`REQUEST_PARTS`] of Produce requests since the broker started.
    pub mean_ms: [Option<f64>; 5],
    /// The same for about the last five minutes.
    pub median_ms: [Option<f64>; 5],
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProduceCounts {
    pub requests: u64,
    pub batches: u64,
    pub bytes: u64,
    /// Each broker's ID, with the sum of the round trips that ended. Divided by the time, it is the
    /// mean number of requests in flight.
    #[serde(with = "pairs")]
    pub round_trips_us: BTreeMap<i32, u64>,
    #[serde(default, with = "pairs")]
    pub bytes_by_broker: BTreeMap<i32, u64>,
    /// The sum of the time in which the clients built requests and handled responses. Only the
    /// native producer reports it.
    #[serde(default)]
    pub busy_us: Option<u64>,
}

impl ProduceCounts {
    pub fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.batches += other.batches;
        self.bytes += other.bytes;
        self.busy_us = self
            .busy_us
            .into_iter()
            .chain(other.busy_us)
            .reduce(u64::saturating_add);
        add_all(&mut self.bytes_by_broker, &other.bytes_by_broker);
        add_all(&mut self.round_trips_us, &other.round_trips_us);
    }
}

/// Serde cannot read the numeric keys of a map inside a tagged enum.
mod pairs {
    use super::{BTreeMap, Deserialize};

    pub(super) fn serialize<S: serde::Serializer>(
        map: &BTreeMap<i32, u64>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(map)
    }

    pub(super) fn deserialize<'de, D: serde::Deserializer<'de>>(
        from: D,
    ) -> Result<BTreeMap<i32, u64>, D::Error> {
        Vec::<(i32, u64)>::deserialize(from).map(BTreeMap::from_iter)
    }
}

impl LoadEvent {
    pub fn into_event(self) -> Event {
        RunEvent::Load(self).into_event()
    }

    pub fn of(event: &Event) -> Option<&Self> {
        if let RunEvent::Load(event) = RunEvent::of(event)? {
            Some(event)
        } else {
            None
        }
    }
}
