//! Producers' metadata caches over time: partition counts and partition leaders.
//!
//! A run can have a million producer-partition pairs, and all report an initial leader, so capacity
//! is reserved for pairs whose leader changes later. Only changes are recorded: the last value is
//! valid until the producer stops or the lane's event limit is reached.

use std::collections::{BTreeMap, BTreeSet};

use super::charts::{Caches, CountLane, LeaderLane, UnreportedCaches};
use super::lanes::within_bounds;
use crate::layers::index::Names;
use chaos_common::ids::{PartitionIndex, ProducerIndex, TopicName};
use chaos_common::ordering::Order;
use chaos_common::sorted_map::push_compact;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::millis;

const KEPT_MAX: usize = 20_000;

/// Maximum leader lanes opened by an initial value. The remaining lanes are reserved for leader
/// changes.
const KEPT_FROM_FIRST_MAX: usize = KEPT_MAX / 2;

const EVENTS_MAX: usize = 500;

const SHOWN_MAX: usize = 200;

const SHOWN_EVENTS_MAX: usize = 10_000;

/// Group index, producer, topic index and partition. Partition -1 means the whole topic.
type Key = (usize, u32, usize, i32);

const WHOLE_TOPIC: i32 = -1;

#[derive(Clone, Debug)]
struct CacheLane<E> {
    events: Vec<E>,
    dropped: Option<Box<DroppedEvents>>,
}

#[derive(Clone, Debug)]
struct DroppedEvents {
    count: u64,
    first_ms: i64,
}

/// Lanes of one kind.
#[derive(Clone, Debug)]
struct CacheLanes<E> {
    lanes: BTreeMap<Key, CacheLane<E>>,
    dropped: u64,
    /// Group and producer of every lane, including dropped lanes.
    reporting: BTreeSet<(usize, u32)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CacheSeries {
    groups: Names,
    topics: Names,
    reasons: Names,
    /// Number of clients per group. A shared client reports once for all its producers.
    clients: Vec<(usize, u32)>,
    counts: CacheLanes<(i64, u32, Option<usize>)>,
    leaders: CacheLanes<(i64, Option<i32>)>,
    /// When each producer stopped, by group and producer.
    ended_ms: BTreeMap<(usize, u32), i64>,
}

/// Returns a pair's longest outage in microseconds, or 0 if it had none.
pub(super) type Outage<'a> = &'a dyn Fn(&str, u32, &str, i32) -> i64;

impl CacheSeries {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        let time_ms = millis(timed.time_us);
        match &timed.event {
            Event::RunStarted(run) => {
                self.clients = run
                    .groups
                    .iter()
                    .map(|group| (self.groups.intern(&group.name), group.clients()))
                    .collect();
            }
            Event::ProducerTotals {
                group, producer, ..
            } => {
                self.ended_ms
                    .insert((self.groups.intern(group), producer.0), time_ms);
            }
            Event::PartitionCount {
                group,
                producer,
                topic,
                to,
                reason,
                ..
            } => {
                let key = self.key(group, *producer, topic, PartitionIndex(WHOLE_TOPIC));
                let reason = reason.as_ref().map(|reason| self.reasons.intern(reason));
                self.counts
                    .event(key, time_ms, (time_ms, *to, reason), KEPT_MAX);
            }
            Event::LeaderSeen {
                group,
                producer,
                topic,
                partition,
                from,
                to,
                ..
            } => {
                let key = self.key(group, *producer, topic, *partition);
                let capacity = if from.is_some() {
                    KEPT_MAX
                } else {
                    KEPT_FROM_FIRST_MAX
                };
                self.leaders
                    .event(key, time_ms, (time_ms, to.map(|node| node.0)), capacity);
            }
            _ => {}
        }
    }

    fn key(
        &mut self,
        group: &str,
        producer: ProducerIndex,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Key {
        (
            self.groups.intern(group),
            producer.0,
            self.topics.intern(topic.as_str()),
            partition.0,
        )
    }

    /// Selects the lanes to show: stale partition counts and pairs with the longest outages first,
    /// then lanes with the most changes.
    pub(super) fn finding(&self, outage: Outage<'_>) -> Caches {
        let of_pair = |(group, producer, topic, partition): &Key| {
            outage(
                self.groups.name(*group),
                *producer,
                self.topics.name(*topic),
                *partition,
            )
        };
        let grown = self.grown();
        let (counts, counts_left_out) = self
            .counts
            .shown(|key| i64::from(self.is_behind(key, &grown)));
        let (leaders, leaders_left_out) = self.leaders.shown(of_pair);
        Caches {
            counts: counts
                .into_iter()
                .map(|(key, lane)| self.count_lane(*key, lane))
                .collect(),
            counts_left_out,
            counts_refused: self.counts.dropped,
            leaders: leaders
                .into_iter()
                .map(|(key, lane)| self.leader_lane(*key, lane))
                .collect(),
            leaders_left_out,
            leaders_refused: self.leaders.dropped,
            unreported: self.unreported(),
        }
    }

    /// For each topic, the highest partition count in any cache and when it first appeared.
    fn grown(&self) -> BTreeMap<usize, (u32, i64)> {
        let mut grown: BTreeMap<usize, (u32, i64)> = BTreeMap::new();
        for ((_, _, topic, _), lane) in &self.counts.lanes {
            for (time_ms, count, _) in &lane.events {
                let highest = grown.entry(*topic).or_insert((*count, *time_ms));
                if *count > highest.0 || *count == highest.0 && *time_ms < highest.1 {
                    *highest = (*count, *time_ms);
                }
            }
        }
        grown
    }

    /// Whether another cache had more partitions while this producer was still running.
    fn is_behind(&self, key: &Key, grown: &BTreeMap<usize, (u32, i64)>) -> bool {
        let last = self
            .counts
            .lanes
            .get(key)
            .and_then(|lane| lane.events.last());
        let (Some((_, count, _)), Some((highest, since_ms))) = (last, grown.get(&key.2)) else {
            return false;
        };
        count < highest
            && self
                .ended_ms
                .get(&(key.0, key.1))
                .is_none_or(|ended_ms| ended_ms > since_ms)
    }

    fn unreported(&self) -> Vec<UnreportedCaches> {
        let of_group = |(group, clients): &(usize, u32)| {
            let clients = u64::from(*clients);
            let counts = self.counts.reporting_in(*group);
            let leaders = self.leaders.reporting_in(*group);
            UnreportedCaches {
                group: self.groups.name(*group).to_owned(),
                clients,
                counts: clients.saturating_sub(counts),
                leaders: clients.saturating_sub(leaders),
            }
        };
        self.clients
            .iter()
            .map(of_group)
            .filter(|unreported| unreported.counts + unreported.leaders > 0)
            .collect()
    }

    /// The time after which a lane's last event is no longer known to be valid.
    fn known_until_ms<E>(&self, (group, producer, ..): Key, lane: &CacheLane<E>) -> Option<i64> {
        let ended_ms = self.ended_ms.get(&(group, producer)).copied();
        lane.dropped
            .iter()
            .map(|dropped| dropped.first_ms)
            .chain(ended_ms)
            .min()
    }

    fn count_lane(&self, key: Key, lane: &CacheLane<(i64, u32, Option<usize>)>) -> CountLane {
        let (group, producer, topic, _) = key;
        let reason = |number: usize| self.reasons.name(number).to_owned();
        CountLane {
            group: self.groups.name(group).to_owned(),
            producer,
            topic: self.topics.name(topic).to_owned(),
            events: lane
                .events
                .iter()
                .map(|(time_ms, count, number)| (*time_ms, *count, number.map(reason)))
                .collect(),
            events_left_out: lane.dropped.as_ref().map_or(0, |dropped| dropped.count),
            known_until_ms: self.known_until_ms(key, lane),
        }
    }

    fn leader_lane(&self, key: Key, lane: &CacheLane<(i64, Option<i32>)>) -> LeaderLane {
        let (group, producer, topic, partition) = key;
        LeaderLane {
            group: self.groups.name(group).to_owned(),
            producer,
            topic: self.topics.name(topic).to_owned(),
            partition,
            events: lane.events.clone(),
            events_left_out: lane.dropped.as_ref().map_or(0, |dropped| dropped.count),
            known_until_ms: self.known_until_ms(key, lane),
        }
    }
}

impl<E> Default for CacheLanes<E> {
    fn default() -> Self {
        Self {
            lanes: BTreeMap::new(),
            dropped: 0,
            reporting: BTreeSet::new(),
        }
    }
}

impl<E> CacheLanes<E> {
    /// Adds an event to its lane. A new lane is created only if fewer than `capacity` exist.
    fn event(&mut self, key: Key, time_ms: i64, event: E, capacity: usize) {
        self.reporting.insert((key.0, key.1));
        if self.lanes.len() >= capacity && !self.lanes.contains_key(&key) {
            self.dropped += 1;
            return;
        }
        let lane = self.lanes.entry(key).or_insert_with(|| CacheLane {
            events: Vec::new(),
            dropped: None,
        });
        if lane.events.len() < EVENTS_MAX {
            push_compact(&mut lane.events, event);
        } else {
            lane.dropped
                .get_or_insert_with(|| {
                    Box::new(DroppedEvents {
                        count: 0,
                        first_ms: time_ms,
                    })
                })
                .count += 1;
        }
    }

    fn reporting_in(&self, group: usize) -> u64 {
        self.reporting.range((group, 0)..=(group, u32::MAX)).count() as u64
    }

    /// Returns the sorted lanes to show and the number of stored lanes omitted. Changed and
    /// unchanged lanes can each claim half of the limit, because a stale cache is visible only next
    /// to one that was updated.
    fn shown(&self, weight: impl Fn(&Key) -> i64) -> (Vec<(&Key, &CacheLane<E>)>, u64) {
        let mut order: Vec<_> = self
            .lanes
            .iter()
            .map(|(key, lane)| (weight(key), key, lane))
            .collect();
        order.order_by_key(|(weight, _, lane)| std::cmp::Reverse((*weight, lane.events.len())));
        let (changed, mut unchanged): (Vec<_>, Vec<_>) = order
            .into_iter()
            .partition(|(_, _, lane)| lane.events.len() > 1);
        unchanged.truncate(SHOWN_MAX - changed.len().min(SHOWN_MAX / 2));
        unchanged.extend(changed);
        let shown = within_bounds(
            unchanged,
            |(_, _, lane)| lane.events.len(),
            SHOWN_MAX,
            SHOWN_EVENTS_MAX,
        );
        let mut shown: Vec<_> = shown
            .into_iter()
            .map(|(_, key, lane)| (key, lane))
            .collect();
        shown.order_by_key(|(key, _)| **key);
        let left_out = (self.lanes.len() - shown.len()) as u64;
        (shown, left_out)
    }
}
