//! Partitions over time: leader and ISR from the metadata log, and the high watermark that the
//! leader reports.

use std::collections::{BTreeMap, BTreeSet};

use super::charts::{Lane, Lanes, PartitionEvent};
use super::scale::{Line, Merge, Scale};
use chaos_common::ids::{PartitionIndex, TopicName};
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::broker_second::{BrokerSecond, LogEnd};
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::files::millis;
use chaos_recording::layer_events::{ControllerChange, ControllerImage, PartitionState};

/// Maximum partitions stored. Matches the number that the probes follow.
const KEPT_MAX: usize = 2_000;

/// Maximum dropped partitions that are counted.
const DROPPED_MAX: usize = 100_000;

const EVENTS_MAX: usize = 2_000;

const SHOWN_MAX: usize = 40;

const SHOWN_EVENTS_MAX: usize = 10_000;

type Key = (TopicName, PartitionIndex);

#[derive(Clone, Copy, Debug)]
struct Watermark {
    second: i64,
    /// Leader epoch of the reporting broker, if known.
    epoch: Option<i32>,
    offset: Option<i64>,
}

impl Merge for Watermark {
    fn merge(&mut self, later: Self) {
        // If two brokers both claim leadership, the higher epoch wins.
        if (later.second, later.epoch) >= (self.second, self.epoch) {
            *self = later;
        }
    }
}

#[derive(Clone, Debug, Default)]
struct PartitionLane {
    events: Vec<PartitionEvent>,
    events_left_out: u64,
    known_until_ms: Option<i64>,
    /// The last event, even if it was dropped.
    last: Option<PartitionEvent>,
    leaders_changed: u64,
    high_watermark: Line<Watermark>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct PartitionLanes {
    lanes: BTreeMap<Key, PartitionLane>,
    dropped: BTreeSet<Key>,
    /// Since when the metadata log has not been followed; `None` while it is.
    unfollowed_since_ms: Option<i64>,
}

impl PartitionLanes {
    pub(super) fn fold(&mut self, timed: &TimedEvent) {
        let time_ms = millis(timed.time_us);
        match &timed.event {
            Event::ControllerImage(image) => self.image(time_ms, image),
            Event::ControllerRecord(record) => {
                self.unfollowed_since_ms = None;
                match &record.change {
                    ControllerChange::PartitionCreated(state)
                    | ControllerChange::PartitionChanged(state) => self.state(time_ms, state),
                    ControllerChange::TopicRemoved { topic, .. } => self.deleted(time_ms, topic),
                    _ => {}
                }
            }
            Event::ControllerFollowed { node, .. } => {
                self.unfollowed_since_ms = if node.is_some() {
                    None
                } else {
                    self.unfollowed_since_ms.or(Some(time_ms))
                };
            }
            _ => {}
        }
    }

    /// Applies a full metadata image. A missing partition was deleted unobserved, or a new
    /// controller rolled back its creation.
    fn image(&mut self, time_ms: i64, image: &ControllerImage) {
        self.unfollowed_since_ms = None;
        for state in &image.partitions {
            self.state(time_ms, state);
        }
        let present: BTreeSet<(&TopicName, PartitionIndex)> = image
            .partitions
            .iter()
            .map(|state| (&state.topic, state.partition))
            .collect_tree();
        let missing = self.lanes.iter_mut().filter(|((topic, partition), lane)| {
            !present.contains(&(topic, *partition)) && lane.exists()
        });
        for (_, lane) in missing {
            lane.deleted(time_ms);
        }
    }

    /// Records the high watermarks of the partitions that a node leads.
    pub(super) fn add_watermarks(&mut self, bucket: i64, seen: &BrokerSecond) {
        for end in seen
            .led
            .iter()
            .flat_map(|add_watermarks| &add_watermarks.probed)
        {
            let LogEnd {
                topic,
                partition,
                leader_epoch,
                high_watermark,
                ..
            } = end;
            let mark = Watermark {
                second: seen.second,
                epoch: leader_epoch.map(|epoch| epoch.0),
                offset: *high_watermark,
            };
            if let Some(lane) = self.lane(topic, *partition) {
                lane.high_watermark.add(bucket, mark);
            }
        }
    }

    pub(super) fn halve(&mut self) {
        for lane in self.lanes.values_mut() {
            lane.high_watermark.halve();
        }
    }

    fn state(&mut self, time_ms: i64, state: &PartitionState) {
        let in_sync = state.isr.iter().map(|node| node.0).collect();
        let event = (
            time_ms,
            state.leader.map(|node| node.0),
            Some(state.leader_epoch.0),
            in_sync,
            state.replicas.len(),
        );
        if let Some(lane) = self.lane(&state.topic, state.partition) {
            lane.event(event);
        }
    }

    fn deleted(&mut self, time_ms: i64, topic: &TopicName) {
        let of_topic = self.lanes.range_mut(
            (topic.clone(), PartitionIndex(i32::MIN))..=(topic.clone(), PartitionIndex(i32::MAX)),
        );
        for (_, lane) in of_topic.filter(|(_, lane)| lane.exists()) {
            lane.deleted(time_ms);
        }
    }

    fn lane(&mut self, topic: &TopicName, partition: PartitionIndex) -> Option<&mut PartitionLane> {
        let key = (topic.clone(), partition);
        if self.lanes.len() >= KEPT_MAX && !self.lanes.contains_key(&key) {
            if self.dropped.len() < DROPPED_MAX {
                self.dropped.insert(key);
            }
            return None;
        }
        Some(self.lanes.entry(key).or_default())
    }

    /// Selects the lanes to show: most leader changes first, then most events.
    pub(super) fn finding(&self, scale: Scale) -> Lanes {
        let mut order: Vec<(&Key, &PartitionLane)> = self.lanes.iter().collect();
        order
            .order_by_key(|(_, lane)| std::cmp::Reverse((lane.leaders_changed, lane.events.len())));
        let mut shown = within_bounds(
            order,
            |(_, lane)| lane.events.len(),
            SHOWN_MAX,
            SHOWN_EVENTS_MAX,
        );
        shown.order_by_key(|(key, _)| *key);
        let left_out = self.lanes.len() - shown.len() + self.dropped.len();
        Lanes {
            topics: shown
                .into_iter()
                .map(|(key, lane)| self.lane_finding(key, lane, scale))
                .collect(),
            left_out: left_out as u64,
        }
    }

    fn lane_finding(&self, (topic, partition): &Key, lane: &PartitionLane, scale: Scale) -> Lane {
        Lane {
            topic: topic.to_string(),
            partition: partition.0,
            events: lane.events.clone(),
            events_left_out: lane.events_left_out,
            known_until_ms: lane
                .known_until_ms
                .into_iter()
                .chain(self.unfollowed_since_ms)
                .min(),
            high_watermark: lane.high_watermarks(scale),
        }
    }
}

/// The longest prefix of `order` with at most `lanes_max` lanes and `events_max` events in total.
pub(super) fn within_bounds<T>(
    order: Vec<T>,
    events_of: impl Fn(&T) -> usize,
    lanes_max: usize,
    events_max: usize,
) -> Vec<T> {
    let mut events = 0;
    let fits = |lane: &T| {
        events += events_of(lane);
        events <= events_max
    };
    order.into_iter().take(lanes_max).take_while(fits).collect()
}

impl PartitionLane {
    /// Ignores an event that repeats the current state, as happens when the image is reloaded.
    fn event(&mut self, event: PartitionEvent) {
        let last = self.last.replace(event.clone());
        let last = last.as_ref();
        if last.is_some_and(|last| {
            (last.1, last.2, &last.3, last.4) == (event.1, event.2, &event.3, event.4)
        }) {
            return;
        }
        self.leaders_changed +=
            u64::from(last.is_some_and(|last| (last.1, last.2) != (event.1, event.2)));
        if self.events.len() < EVENTS_MAX {
            self.events.push(event);
        } else {
            self.known_until_ms = self.known_until_ms.or(Some(event.0));
            self.events_left_out += 1;
        }
    }

    fn deleted(&mut self, time_ms: i64) {
        self.event((time_ms, None, None, Vec::new(), 0));
    }

    /// Whether the partition exists according to the last event.
    fn exists(&self) -> bool {
        self.last.as_ref().is_some_and(|last| last.2.is_some())
    }

    /// One point per bucket that had a leader, and a gap marker where reports stop.
    fn high_watermarks(&self, scale: Scale) -> Vec<(i64, Option<i64>)> {
        let mut points: Vec<(i64, Option<i64>)> = Vec::new();
        for bucket in scale.buckets() {
            match self.high_watermark.get(bucket) {
                Some(mark) => points.push((
                    mark.second.saturating_add(1).saturating_mul(1_000),
                    mark.offset,
                )),
                None if points.last().is_some_and(|(_, offset)| offset.is_some()) => {
                    points.push((scale.begin_ms(bucket + 1), None));
                }
                None => {}
            }
        }
        points
    }
}
