//! The sums over the measured time of a load test, from which its limit is derived.

use std::collections::{BTreeMap, BTreeSet};

use crate::histograms::Histograms;
use crate::histograms::add;
use chaos_common::ids::BrokerId;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::load_test::{LoadEvent, ProduceCounts};

#[derive(Clone, Debug, Default)]
pub(super) struct Observed {
    pub(super) latencies: Option<LatencyHistogram>,
    pub(super) end_to_end: Option<LatencyHistogram>,
    pub(super) produce_throttle: Throttle,
    pub(super) fetch_throttle: Throttle,
    /// By producer group.
    pub(super) requests: BTreeMap<String, ProduceCounts>,
    /// Whether a send waited for memory, for each second in which the clients report that.
    pub(super) is_blocked: BTreeMap<i64, bool>,
    /// The busy ticks and all ticks of each second.
    pub(super) machine: Vec<(u64, u64)>,
    pub(super) brokers: BTreeMap<BrokerId, CpuTime>,
    /// Of the ApiVersions requests to each broker: their number, and the sum of their round trips
    /// in microseconds.
    pub(super) round_trips: BTreeMap<BrokerId, (u64, u64)>,
    /// How often the replicas were compared, and how often each broker was behind.
    pub(super) comparisons: u64,
    pub(super) behind: BTreeMap<BrokerId, u64>,
    /// By worker, and by the group if its clients have a process of their own.
    pub(super) generators: BTreeMap<(u32, Option<String>), CpuTime>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Throttle {
    pub(super) seconds: BTreeSet<i64>,
    pub(super) max_ms: u64,
}

/// The first and the latest reading of a process: its time and its CPU time, in microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct CpuTime([(i64, u64); 2]);

impl CpuTime {
    pub(super) fn cores(self) -> Option<f64> {
        let [(from_us, before_us), (until_us, after_us)] = self.0;
        Some(
            after_us.checked_sub(before_us)? as f64
                / Some(until_us - from_us).filter(|us| *us > 0)? as f64,
        )
    }
}

fn add_reading<K: Ord>(all: &mut BTreeMap<K, CpuTime>, key: K, reading: (i64, u64)) {
    all.entry(key).or_insert(CpuTime([reading; 2])).0[1] = reading;
}

impl Observed {
    /// `end_to_end` is the decoded histogram of a consumer's second.
    pub(super) fn fold(
        &mut self,
        timed: &TimedEvent,
        histograms: &Histograms,
        end_to_end: Option<&LatencyHistogram>,
    ) {
        // Other folds count a histogram that cannot be merged.
        if let Some(more) = &histograms.response_ok {
            let _ = add(&mut self.latencies, more);
        }
        if let Some(more) = &end_to_end {
            let _ = add(&mut self.end_to_end, more);
        }
        match (&timed.event, LoadEvent::of(&timed.event)) {
            (Event::Second(second), _) => {
                if let Some(sends) = &second.blocked_memory {
                    *self.is_blocked.entry(second.second).or_default() |= *sends > 0;
                }
            }
            (Event::Generator(second), _) => add_reading(
                &mut self.generators,
                (timed.worker, None),
                (timed.time_us, second.cpu_us_total),
            ),
            (Event::ClientProcess(process), _) => {
                add_reading(
                    &mut self.generators,
                    (timed.worker, Some(process.group.clone())),
                    (timed.time_us, process.cpu_us_total),
                );
            }
            (Event::Broker(second), _) => {
                let reading = second
                    .usage
                    .and_then(|usage| Some((usage.read_at_us, usage.cpu_us_total?)));
                if let Some(reading) = reading {
                    add_reading(&mut self.brokers, second.node, reading);
                }
            }
            (
                _,
                Some(LoadEvent::Produce {
                    group,
                    second,
                    throttle_ms,
                    requests,
                }),
            ) => {
                self.produce_throttle.add(*second, *throttle_ms);
                self.requests
                    .entry(group.clone())
                    .or_default()
                    .add(requests);
            }
            (
                _,
                Some(LoadEvent::Fetch {
                    second,
                    throttle_ms,
                    ..
                }),
            ) => self.fetch_throttle.add(*second, *throttle_ms),
            (
                _,
                Some(LoadEvent::Machine {
                    busy_ticks,
                    all_ticks,
                    ..
                }),
            ) => {
                self.machine.push((*busy_ticks, *all_ticks));
            }
            (_, Some(LoadEvent::RoundTrips { node, times_us, .. })) => {
                let (count, sum_us) = self.round_trips.entry(*node).or_default();
                *count += times_us.len() as u64;
                *sum_us += times_us.iter().sum::<u64>();
            }
            (_, Some(LoadEvent::Followers { behind, .. })) => {
                self.comparisons += 1;
                for node in behind {
                    *self.behind.entry(*node).or_default() += 1;
                }
            }
            _ => {}
        }
    }

    pub(super) fn is_throttled(&self) -> bool {
        self.produce_throttle.max_ms > 0 || self.fetch_throttle.max_ms > 0
    }

    /// The busy share of all cores.
    pub(super) fn machine_use(&self) -> Option<f64> {
        let (busy, all) = self
            .machine
            .iter()
            .fold((0, 0), |sum, second| (sum.0 + second.0, sum.1 + second.1));
        (all > 0).then(|| busy as f64 / all as f64)
    }
}

impl Throttle {
    fn add(&mut self, second: i64, throttle_ms: u64) {
        if throttle_ms > 0 {
            self.seconds.insert(second);
        }
        self.max_ms = self.max_ms.max(throttle_ms);
    }
}

/// The second that a per-second event describes.
pub(super) fn second_of(event: &Event) -> Option<i64> {
    match (event, LoadEvent::of(event)) {
        (Event::Second(event), _) => Some(event.second),
        (Event::ConsumerSecond(event), _) => Some(event.second),
        (Event::Generator(event), _) => Some(event.second),
        (Event::ClientProcess(event), _) => Some(event.second),
        (Event::Broker(event), _) => Some(event.second),
        (
            _,
            Some(
                LoadEvent::Produce { second, .. }
                | LoadEvent::Fetch { second, .. }
                | LoadEvent::Machine { second, .. },
            ),
        ) => Some(*second),
        (_, Some(LoadEvent::RoundTrips { second, .. } | LoadEvent::Followers { second, .. })) => {
            Some(*second)
        }
        _ => None,
    }
}
