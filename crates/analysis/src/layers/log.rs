//! Replays the metadata log: partition changes, and the controller's records about brokers.
//!
//! The first image provides the initial state. Records that a new controller truncates are
//! discarded.

mod inferred;

use std::collections::{BTreeMap, BTreeSet};

use super::index::{Index, NodeSet, PartitionKey, Quota};
use super::order::TimeBounds;
use crate::settings::MIN_ISR;
use chaos_common::clock::SECOND_US;
use chaos_common::ids::{BrokerId, LeaderEpoch, TopicName};
use chaos_recording::layer_events::{
    BrokerState, ControllerChange, ControllerImage, ControllerRecord, PartitionState,
};

/// The most changes and events that are kept. Further ones are only counted.
pub(super) const KEPT_MAX: usize = 500_000;

/// A controller timestamp older than this is ignored, because it must come from a different clock.
const CLOCK_SKEW_MAX_US: i64 = 10_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderAndIsr {
    pub(crate) topic_id: u32,
    pub(crate) leader: Option<BrokerId>,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) isr: NodeSet,
    pub(crate) is_unclean: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeKind {
    Created,
    /// Its leader epoch changed: it has another leader, none, or the same one again.
    NewEpoch,
    IsrShrunk,
    /// Anything else, such as a replica that rejoined the ISR.
    Other,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionChange {
    pub(crate) offset: i64,
    pub(crate) written: TimeBounds,
    pub(crate) partition: PartitionKey,
    pub(crate) kind: ChangeKind,
    pub(crate) before: Option<LeaderAndIsr>,
    pub(crate) after: LeaderAndIsr,
}

impl PartitionChange {
    /// Whether clients must learn of it to reach the leader.
    pub(crate) fn moves_leader(&self) -> bool {
        self.kind == ChangeKind::Created
            || self
                .before
                .is_some_and(|before| before.leader != self.after.leader)
    }

    /// The replicas that left the ISR. Before Kafka 4.1 the last one stays listed when it stops
    /// leading.
    pub(crate) fn removed(&self, index: &Index) -> impl Iterator<Item = BrokerId> {
        let before = self
            .before
            .filter(|before| before.leader.is_some() && self.kind != ChangeKind::Created);
        let members = before.map_or(&[][..], |before| index.nodes(before.isr));
        members.iter().copied().filter(|node| {
            self.after.leader.is_none() || !index.nodes(self.after.isr).contains(node)
        })
    }
}

/// The kinds of record that are not about a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    /// A broker's session expired, or it completed a controlled shutdown.
    Fenced,
    Unfenced,
    Stopping,
    Registered {
        broker_epoch: i64,
    },
    /// A broker was removed permanently.
    Unregistered,
    Elected,
    TopicRemoved {
        topic: TopicName,
        /// The interned topic ID.
        topic_id: u32,
    },
    /// A description of any other record that concerns no node.
    Other(String),
}

/// A record that is not about a partition.
#[derive(Clone, Debug)]
pub(crate) struct LogEvent {
    pub(crate) offset: i64,
    pub(crate) written: TimeBounds,
    pub(crate) node: Option<BrokerId>,
    pub(crate) kind: EventKind,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct MetadataLog {
    /// Whether any of it was read.
    pub(crate) is_read: bool,
    states: BTreeMap<PartitionKey, LeaderAndIsr>,
    pub(super) brokers: BTreeMap<BrokerId, (bool, bool)>,
    changes: Vec<PartitionChange>,
    /// Each partition's indices into `changes`.
    changes_of: BTreeMap<PartitionKey, Vec<usize>>,
    events: Vec<LogEvent>,
    /// The offsets of records that could not be applied.
    unapplied: BTreeSet<i64>,
    /// Changes of `min.insync.replicas`: time, topic (`None`: a broker default) and value (`None`:
    /// removed).
    min_isr: Vec<(i64, Option<String>, Option<i64>)>,
    last_offset: i64,
    last_epoch: Option<LeaderEpoch>,
    pub(crate) quota: Quota<KEPT_MAX>,
}

impl MetadataLog {
    /// Applies a metadata image. A difference from the known state means that records were missed,
    /// so that change has no known start.
    pub(crate) fn image(&mut self, time_us: i64, image: &ControllerImage, index: &mut Index) {
        let is_first = !std::mem::replace(&mut self.is_read, true);
        for broker in &image.brokers {
            self.brokers.insert(
                broker.broker,
                (broker.is_fenced, broker.in_controlled_shutdown),
            );
        }
        for partition in &image.partitions {
            let key = index.partition_key(&partition.topic, partition.partition);
            let state = state_of(partition, index);
            if is_first {
                self.states.insert(key, state);
            } else if self.states.get(&key) != Some(&state) {
                self.changed(
                    image.offset,
                    TimeBounds {
                        not_before_us: None,
                        time_us,
                    },
                    key,
                    state,
                    index,
                );
            }
        }
        self.last_offset = self.last_offset.max(image.offset);
    }

    /// Discards the records from this offset on.
    pub(crate) fn truncated(&mut self, end_offset: i64) {
        self.roll_back(end_offset);
        self.last_offset = self.last_offset.min(end_offset - 1);
    }

    pub(crate) fn record(&mut self, time_us: i64, record: &ControllerRecord, index: &mut Index) {
        if let ControllerChange::NotTakenIn { .. } = record.change {
            // It may precede the first image, which does not include it either.
            if self.quota.take() {
                self.unapplied.insert(record.offset);
            }
            return;
        }
        self.is_read = true;
        // A known offset in a later epoch means that a new controller has overwritten the end of
        // the log.
        if record.offset <= self.last_offset
            && self
                .last_epoch
                .is_some_and(|epoch| epoch < record.controller_epoch)
        {
            self.roll_back(record.offset);
        } else if record.offset < self.last_offset && self.last_epoch.is_some() {
            return;
        }
        self.last_offset = record.offset;
        self.last_epoch = Some(record.controller_epoch);
        let is_same_clock = (0..CLOCK_SKEW_MAX_US).contains(&(time_us - record.controller_time_us));
        let written = TimeBounds {
            not_before_us: is_same_clock.then_some(record.controller_time_us),
            time_us,
        };
        let event = |node, kind| {
            Some(LogEvent {
                offset: record.offset,
                written,
                node,
                kind,
            })
        };
        let event = match &record.change {
            ControllerChange::PartitionCreated(state)
            | ControllerChange::PartitionChanged(state) => {
                let partition = index.partition_key(&state.topic, state.partition);
                let state = state_of(state, index);
                self.changed(record.offset, written, partition, state, index);
                None
            }
            ControllerChange::BrokerRegistered(state) => {
                self.brokers.insert(
                    state.broker,
                    (state.is_fenced, state.in_controlled_shutdown),
                );
                event(
                    Some(state.broker),
                    EventKind::Registered {
                        broker_epoch: state.broker_epoch,
                    },
                )
            }
            ControllerChange::BrokerChanged(state) => self
                .broker_changed(state)
                .and_then(|kind| event(Some(state.broker), kind)),
            ControllerChange::BrokerUnregistered { broker } => {
                event(Some(*broker), EventKind::Unregistered)
            }
            ControllerChange::ControllerElected { node } => event(Some(*node), EventKind::Elected),
            ControllerChange::TopicCreated { topic, .. } => {
                event(None, EventKind::Other(format!("topic {topic} created")))
            }
            ControllerChange::TopicRemoved { topic, topic_id } => event(
                None,
                EventKind::TopicRemoved {
                    topic: topic.clone(),
                    topic_id: index.topic_ids.intern(topic_id),
                },
            ),
            ControllerChange::Config {
                kind,
                name,
                key,
                value,
            } => {
                let value = value.as_ref().and_then(|value| value.parse().ok());
                if key == MIN_ISR.name && self.quota.take() {
                    self.min_isr.push((
                        written.earliest_us(),
                        (kind == "topic").then(|| name.clone()),
                        value,
                    ));
                }
                event(None, EventKind::Other(format!("{kind} {name}: {key} set")))
            }
            ControllerChange::FeatureLevel { feature, .. } => {
                event(None, EventKind::Other(format!("feature {feature}")))
            }
            ControllerChange::NotTakenIn { .. } => None,
        };
        if let Some(event) = event
            && self.quota.take()
        {
            self.events.push(event);
        }
    }

    pub(crate) fn unapplied(&self) -> usize {
        self.unapplied.len()
    }

    pub(crate) fn events(&self) -> &[LogEvent] {
        &self.events
    }

    pub(crate) fn changes(&self) -> &[PartitionChange] {
        &self.changes
    }

    pub(crate) fn changes_of(
        &self,
        partition: PartitionKey,
    ) -> impl DoubleEndedIterator<Item = &PartitionChange> {
        self.changes_of
            .get(&partition)
            .into_iter()
            .flatten()
            .map(|at| &self.changes[*at])
    }

    /// A partition's state at that time. Before its first change, the earliest known state.
    pub(crate) fn state_at(&self, partition: PartitionKey, time_us: i64) -> Option<LeaderAndIsr> {
        let changes = || self.changes_of(partition);
        match changes().rfind(|change| change.written.earliest_us() <= time_us) {
            Some(change) => Some(change.after),
            None => changes().next().map_or_else(
                || self.states.get(&partition).copied(),
                |first| first.before,
            ),
        }
    }

    /// The events within a second of a time.
    pub(crate) fn events_near(&self, time_us: i64) -> impl Iterator<Item = &LogEvent> {
        let first = self
            .events
            .partition_point(|event| event.written.earliest_us() < time_us - SECOND_US);
        self.events[first..]
            .iter()
            .take_while(move |event| event.written.earliest_us() <= time_us + SECOND_US)
    }

    /// When the topic with this id was deleted.
    pub(crate) fn deleted_us(&self, id: u32) -> Option<i64> {
        let is_deletion = |event: &&LogEvent| {
            matches!(
                event.kind, EventKind::TopicRemoved { topic_id, .. } if topic_id == id
            )
        };
        self.events
            .iter()
            .find(is_deletion)
            .map(|event| event.written.earliest_us())
    }

    /// The last change before a time that can affect a topic's `min.insync.replicas`, and the
    /// resulting value where that is certain.
    pub(crate) fn min_isr(&self, topic: &str, time_us: i64) -> Option<(i64, Option<i64>)> {
        let (set_us, changed_topic, value) =
            self.min_isr.iter().rfind(|(at_us, changed_topic, _)| {
                *at_us <= time_us
                    && changed_topic
                        .as_ref()
                        .is_none_or(|changed_topic| changed_topic == topic)
            })?;
        // A topic can override a broker default, so only a change of the topic itself gives a
        // certain value.
        Some((
            *set_us,
            if changed_topic.is_some() {
                *value
            } else {
                None
            },
        ))
    }

    /// Updates a broker's state. `None` if nothing relevant changed.
    fn broker_changed(&mut self, state: &BrokerState) -> Option<EventKind> {
        let now = (state.is_fenced, state.in_controlled_shutdown);
        let before = self.brokers.insert(state.broker, now);
        match now {
            _ if before == Some(now) => None,
            (true, _) if before.is_some_and(|(was_fenced, _)| was_fenced) => None,
            (true, _) => Some(EventKind::Fenced),
            (false, true) => Some(EventKind::Stopping),
            (false, false) => Some(EventKind::Unfenced),
        }
    }

    fn changed(
        &mut self,
        offset: i64,
        written: TimeBounds,
        partition: PartitionKey,
        after: LeaderAndIsr,
        index: &Index,
    ) {
        let before = self.states.insert(partition, after);
        if before == Some(after) || !self.quota.take() {
            return;
        }
        let kind = match before {
            None => ChangeKind::Created,
            Some(before) if before.topic_id != after.topic_id => ChangeKind::Created,
            Some(before) if before.epoch != after.epoch => ChangeKind::NewEpoch,
            Some(before)
                if index
                    .nodes(before.isr)
                    .iter()
                    .any(|node| !index.nodes(after.isr).contains(node)) =>
            {
                ChangeKind::IsrShrunk
            }
            Some(_) => ChangeKind::Other,
        };
        self.changes_of
            .entry(partition)
            .or_default()
            .push(self.changes.len());
        self.changes.push(PartitionChange {
            offset,
            written,
            partition,
            kind,
            before,
            after,
        });
    }

    /// Rolls back to this offset: the former controller's records from there on were never
    /// committed.
    fn roll_back(&mut self, offset: i64) {
        while let Some(change) = self.changes.pop_if(|change| change.offset >= offset) {
            self.changes_of
                .get_mut(&change.partition)
                .and_then(Vec::pop);
            match change.before {
                Some(before) => {
                    self.states.insert(change.partition, before);
                }
                None => {
                    self.states.remove(&change.partition);
                }
            }
        }
        self.events.retain(|event| event.offset < offset);
        self.unapplied.retain(|unapplied| *unapplied < offset);
    }
}

fn state_of(partition: &PartitionState, index: &mut Index) -> LeaderAndIsr {
    LeaderAndIsr {
        topic_id: index.topic_ids.intern(&partition.topic_id),
        leader: partition.leader,
        epoch: partition.leader_epoch,
        isr: index.set(&partition.isr),
        is_unclean: partition.is_unclean,
    }
}

#[cfg(test)]
pub(super) mod tests;
