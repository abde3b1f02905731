//! The observations from which the limit of a load test is derived, and the course of a backlog.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::course::RunEvent;
use super::event::Event;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum LoadEvent {
    /// The run is a load test. Only such a run has the next four events.
    Started,
    /// The Produce requests of a group in one second. Only the native engine counts `requests`.
    Produce { group: String, second: i64, throttle_ms: u64, requests: ProduceCounts },
    /// The Fetch responses of a consumer in one second.
    Fetch { consumer: String, second: i64, throttle_ms: u64, last_arrival_us: Option<i64> },
    /// The clock ticks of all of this machine's cores in one second.
    Machine { second: i64, busy_ticks: u64, all_ticks: u64 },
    /// After the load: the bytes per second that one connection to each broker carried, all at the same time.
    Link { bytes_per_second: Vec<u64> },
    /// A consumer begins to read topics that hold this many records.
    BacklogStarted { consumer: String, records: u64 },
    /// The consumer has caught up, with this many records and bytes of values read.
    BacklogDrained { consumer: String, records: u64, bytes: u64 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProduceCounts {
    pub(crate) requests: u64,
    pub(crate) batches: u64,
    pub(crate) bytes: u64,
    /// Each broker's ID, with the sum of the round trips that ended. Divided by the time, it is the mean number of requests in flight.
    #[serde(with = "pairs")]
    pub(crate) round_trips_us: BTreeMap<i32, u64>,
    /// The sum of the time in which the clients built requests and handled responses. Only the native producer reports it.
    #[serde(default)]
    pub(crate) busy_us: Option<u64>,
}

impl ProduceCounts {
    pub(crate) fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.batches += other.batches;
        self.bytes += other.bytes;
        self.busy_us = self.busy_us.into_iter().chain(other.busy_us).reduce(u64::saturating_add);
        other.round_trips_us.iter().for_each(|(node, us)| *self.round_trips_us.entry(*node).or_default() += us);
    }
}

/// Serde cannot read the numeric keys of a map inside a tagged enum.
mod pairs {
    use super::{BTreeMap, Deserialize};

    pub(super) fn serialize<S: serde::Serializer>(map: &BTreeMap<i32, u64>, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(map)
    }

    pub(super) fn deserialize<'de, D: serde::Deserializer<'de>>(from: D) -> Result<BTreeMap<i32, u64>, D::Error> {
        Vec::<(i32, u64)>::deserialize(from).map(BTreeMap::from_iter)
    }
}

impl LoadEvent {
    pub(crate) fn into_event(self) -> Event {
        RunEvent::Load(self).into_event()
    }

    pub(crate) fn of(event: &Event) -> Option<&Self> {
        if let RunEvent::Load(event) = RunEvent::of(event)? { Some(event) } else { None }
    }
}
