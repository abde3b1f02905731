//! What replication costs the producers: replicas that are being copied, and replicas in the ISR
//! that are behind.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::histograms::Histograms;
use super::parts::STEPS_MAX;
use crate::histograms::add;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::{BrokerId, TopicPartition};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::histogram::LatencyHistogram;
use chaos_recording::layer_events::{ControllerChange, PartitionState};
use chaos_recording::steps::{FollowerSample, RunEvent};

/// About 10 MB. Later seconds name no broker.
const SECONDS_MAX: usize = 100_000;

/// Fewer samples can be chance.
const SAMPLES_MIN: usize = 3;

/// A time in which running brokers copied replicas that were not in sync.
#[derive(Clone, Debug, Default)]
pub(super) struct Copying {
    pub(super) during: Range<i64>,
    /// Otherwise a broker has returned.
    pub(super) is_reassignment: bool,
    pub(super) replicas: BTreeSet<(TopicPartition, BrokerId)>,
    /// The lowest rate of any broker, if one of the topics had throttled replicas.
    pub(super) throttle: Option<u64>,
    received: BTreeMap<BrokerId, Received>,
    /// By group, of the seconds that overlap it.
    pub(super) latencies: BTreeMap<String, Option<LatencyHistogram>>,
}

/// A broker's first and last sample of its received bytes, each with its time.
#[derive(Clone, Copy, Debug)]
struct Received {
    first: (i64, u64),
    last: (i64, u64),
}

impl Copying {
    /// The bytes per second of the broker that received most, including its other traffic.
    pub(super) fn rate(&self) -> Option<u64> {
        let rate = |received: &Received| {
            let ((from_us, from), (to_us, to)) = (received.first, received.last);
            to.checked_sub(from)?
                .saturating_mul(1_000)
                .checked_div(to_us.abs_diff(from_us) / 1_000)
        };
        self.received.values().filter_map(rate).max()
    }
}

/// The broker that most samples of lagging replicas point to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SlowReplica {
    pub(super) broker: BrokerId,
    /// The seconds in which it was a follower that was behind, and a leader all of whose followers
    /// were.
    pub(super) as_follower: usize,
    pub(super) as_leader: usize,
}

#[derive(Clone, Debug, Default)]
struct Suspects {
    at_us: i64,
    followers: BTreeSet<BrokerId>,
    leaders: BTreeSet<BrokerId>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Replication {
    partitions: BTreeMap<TopicPartition, PartitionState>,
    /// The replicas of the last entry of `copies` that are still being copied.
    pending: BTreeSet<(TopicPartition, BrokerId)>,
    /// The values of throttle properties, by topic or broker and by key.
    throttles: BTreeMap<(String, String), String>,
    pub(super) copies: Vec<Copying>,
    suspects: Vec<Suspects>,
}

impl Replication {
    pub(super) fn fold(
        &mut self,
        TimedEvent { time_us, event, .. }: &TimedEvent,
        histograms: &Histograms,
    ) {
        let copy = self.copies.last_mut();
        match (event, RunEvent::of(event)) {
            (Event::ControllerImage(image), _) => {
                for state in &image.partitions {
                    self.partition(*time_us, state);
                }
            }
            (Event::ControllerRecord(record), _) => self.record(*time_us, &record.change),
            (Event::Second(second), _) => {
                let from_us = second.second * SECOND_US;
                let copy = copy.filter(|copy| {
                    copy.during.start < from_us + SECOND_US && from_us < copy.during.end
                });
                if let Some((copy, latency)) = copy.zip(
                    histograms
                        .response_ok
                        .as_ref()
                        .or(histograms.service_ok.as_ref()),
                ) {
                    // `Loads` reports a histogram that cannot be merged.
                    let _ = add(
                        copy.latencies.entry(second.group.clone()).or_default(),
                        latency,
                    );
                }
            }
            (Event::Broker(sample), _)
                if self
                    .pending
                    .iter()
                    .any(|(_, broker)| *broker == sample.node) =>
            {
                let received = sample
                    .usage
                    .and_then(|usage| Some((usage.read_at_us, usage.rx_bytes_total?)));
                if let Some((copy, received)) = copy.zip(received) {
                    let samples = copy.received.entry(sample.node).or_insert(Received {
                        first: received,
                        last: received,
                    });
                    samples.last = received;
                }
            }
            (_, Some(RunEvent::Followers { samples })) if self.suspects.len() < SECONDS_MAX => {
                self.followers(*time_us, samples);
            }
            _ => {}
        }
        if let Some(copy) = self.copies.last_mut()
            && self.pending.is_empty()
            && copy.during.end == i64::MAX
        {
            copy.during.end = *time_us;
        }
    }

    fn record(&mut self, at_us: i64, change: &ControllerChange) {
        match change {
            ControllerChange::PartitionCreated(state)
            | ControllerChange::PartitionChanged(state) => self.partition(at_us, state),
            ControllerChange::TopicRemoved { topic, .. } => {
                self.partitions.retain(|name, _| name.topic != *topic);
                self.pending.retain(|(name, _)| name.topic != *topic);
            }
            ControllerChange::BrokerChanged(state) | ControllerChange::BrokerRegistered(state) => {
                let broker = state.broker;
                if state.is_fenced || state.in_controlled_shutdown {
                    return self
                        .pending
                        .retain(|(_, pending_broker)| *pending_broker != broker);
                }
                let lags = |partition: &PartitionState| {
                    partition.leader.is_some()
                        && partition.replicas.contains(&broker)
                        && !partition.isr.contains(&broker)
                };
                let lagging = Vec::from_iter(
                    self.partitions
                        .iter()
                        .filter(|(_, partition)| lags(partition))
                        .map(|(name, _)| name.clone()),
                );
                for name in lagging {
                    self.begin(at_us, (name, broker), false);
                }
            }
            ControllerChange::Config {
                name, key, value, ..
            } if key.contains(".replication.throttled.") => {
                self.throttles.insert(
                    (name.clone(), key.clone()),
                    value.clone().unwrap_or_default(),
                );
            }
            _ => {}
        }
    }

    fn partition(&mut self, at_us: i64, state: &PartitionState) {
        let name = TopicPartition {
            topic: state.topic.clone(),
            partition: state.partition,
        };
        let Some(before) = self.partitions.insert(name.clone(), state.clone()) else {
            return;
        };
        for broker in before.replicas.iter().chain(&state.replicas) {
            if state.isr.contains(broker) || !state.replicas.contains(broker) {
                self.pending.remove(&(name.clone(), *broker));
            } else if !before.replicas.contains(broker) {
                self.begin(at_us, (name.clone(), *broker), true);
            }
        }
    }

    fn begin(&mut self, at_us: i64, replica: (TopicPartition, BrokerId), is_reassignment: bool) {
        // Each holds histograms.
        if self
            .copies
            .last()
            .is_none_or(|last| last.during.end < i64::MAX)
            && self.copies.len() < STEPS_MAX
        {
            self.copies.push(Copying {
                during: at_us..i64::MAX,
                is_reassignment,
                ..Copying::default()
            });
        }
        let Some(copy) = self
            .copies
            .last_mut()
            .filter(|last| last.during.end == i64::MAX)
        else {
            return;
        };
        if self
            .throttles
            .iter()
            .any(|((name, _), value)| name == replica.0.topic.as_str() && !value.is_empty())
        {
            copy.throttle = self
                .throttles
                .values()
                .filter_map(|value| value.parse().ok())
                .min();
        }
        copy.replicas.insert(replica.clone());
        self.pending.insert(replica);
    }

    /// A leader whose followers are all behind is the likelier cause. With one follower, it can be
    /// either.
    fn followers(&mut self, at_us: i64, samples: &[FollowerSample]) {
        let mut suspects = Suspects {
            at_us,
            ..Suspects::default()
        };
        for FollowerSample {
            partition,
            leader,
            behind,
        } in samples
        {
            let isr = self
                .partitions
                .get(partition)
                .map_or(&[][..], |state| &state.isr);
            let behind = Vec::from_iter(behind.iter().filter(|broker| isr.contains(broker)));
            let are_all_behind = !behind.is_empty() && behind.len() + 1 == isr.len();
            if are_all_behind {
                suspects.leaders.insert(*leader);
            }
            if !are_all_behind || behind.len() == 1 {
                suspects.followers.extend(behind);
            }
        }
        self.suspects.push(suspects);
    }

    /// The brokers that a third of the seconds point to, and at least half as many as to any other.
    /// Several cannot be told apart.
    pub(super) fn slow_replicas(&self, during: &Range<i64>) -> Vec<SlowReplica> {
        let mut all: BTreeMap<BrokerId, SlowReplica> = BTreeMap::new();
        for Suspects {
            followers, leaders, ..
        } in self
            .suspects
            .iter()
            .filter(|second| during.contains(&second.at_us))
        {
            for &broker in followers.union(leaders) {
                let replica = all.entry(broker).or_insert(SlowReplica {
                    broker,
                    as_follower: 0,
                    as_leader: 0,
                });
                replica.as_follower += usize::from(followers.contains(&broker));
                replica.as_leader += usize::from(leaders.contains(&broker));
            }
        }
        let count = |replica: &SlowReplica| replica.as_follower + replica.as_leader;
        let third = (during.end.abs_diff(during.start) / SECOND_US.unsigned_abs() / 3) as usize;
        let most = all
            .values()
            .map(count)
            .max()
            .filter(|most| *most >= SAMPLES_MIN.max(third));
        all.into_values()
            .filter(|value| most.is_some_and(|most| 2 * count(value) > most))
            .collect()
    }
}
