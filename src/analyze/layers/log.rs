//! Replays the metadata log: partition changes, and the controller's records about brokers.
//!
//! The first image provides the initial state. Records that a new controller truncates are discarded.

mod inferred;

use std::collections::{BTreeMap, BTreeSet};

use super::index::{Index, NodeSet, Part, Room};
use super::order::Sight;
use crate::analyze::settings::MIN_ISR;
use crate::analyze::window::SECOND_US;
use crate::ids::{BrokerId, LeaderEpoch, TopicName};
use crate::record::layer::{BrokerState, ControllerChange, ControllerImage, ControllerRecord, PartitionState};

/// The most changes and events that are kept. Further ones are only counted.
pub(super) const KEPT_MAX: usize = 500_000;

/// A controller timestamp older than this is ignored, because it must come from a different clock.
const CLOCK_SKEW_MAX_US: i64 = 10_000_000;

/// A partition's state in the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) topic_id: u32,
    pub(crate) leader: Option<BrokerId>,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) isr: NodeSet,
    pub(crate) is_unclean: bool,
}

/// How a partition changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The partition was created.
    Made,
    /// Its leader epoch changed: it has another leader, none, or the same one again.
    Led,
    /// A replica has left its ISR.
    Shrunk,
    /// Anything else, such as a replica that rejoined the ISR.
    Other,
}

/// A change of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    pub(crate) offset: i64,
    pub(crate) made: Sight,
    pub(crate) part: Part,
    pub(crate) kind: Kind,
    pub(crate) before: Option<State>,
    pub(crate) after: State,
}

impl Change {
    /// Whether clients must learn of it to reach the leader.
    pub(crate) fn moves_leader(&self) -> bool {
        self.kind == Kind::Made || self.before.is_some_and(|before| before.leader != self.after.leader)
    }

    /// The replicas that left the ISR. Before Kafka 4.1 the last one stays listed when it stops leading.
    pub(crate) fn removed(&self, index: &Index) -> impl Iterator<Item = BrokerId> {
        let before = self.before.filter(|before| before.leader.is_some() && self.kind != Kind::Made);
        let members = before.map_or(&[][..], |before| index.nodes(before.isr));
        members.iter().copied().filter(|node| self.after.leader.is_none() || !index.nodes(self.after.isr).contains(node))
    }
}

/// The kinds of record that are not about a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Noticed {
    /// A broker's session expired, or it completed a controlled shutdown.
    Fenced,
    /// A broker was unfenced and is in service again.
    Unfenced,
    /// A broker requested a controlled shutdown.
    Stopping,
    Registered {
        broker_epoch: i64,
    },
    /// A broker was removed permanently.
    Unregistered,
    /// A controller has become the active one.
    Elected,
    /// A topic was deleted.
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
pub(crate) struct Event {
    pub(crate) offset: i64,
    pub(crate) made: Sight,
    pub(crate) node: Option<BrokerId>,
    pub(crate) noticed: Noticed,
}

/// The metadata log as read so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct ControllerLog {
    /// Whether any of it was read.
    pub(crate) is_seen: bool,
    states: BTreeMap<Part, State>,
    pub(super) brokers: BTreeMap<BrokerId, (bool, bool)>,
    changes: Vec<Change>,
    /// Each partition's indices into `changes`.
    changes_of: BTreeMap<Part, Vec<usize>>,
    events: Vec<Event>,
    /// The offsets of records that could not be applied.
    not_taken_in: BTreeSet<i64>,
    /// Changes of `min.insync.replicas`: time, topic (`None`: a broker default) and value (`None`: removed).
    min_isr: Vec<(i64, Option<String>, Option<i64>)>,
    last_offset: i64,
    last_epoch: Option<LeaderEpoch>,
    pub(crate) room: Room<KEPT_MAX>,
}

impl ControllerLog {
    /// Applies a metadata image. A difference from the known state means that records were missed, so that change has no known start.
    pub(crate) fn image(&mut self, time_us: i64, image: &ControllerImage, index: &mut Index) {
        let is_first = !std::mem::replace(&mut self.is_seen, true);
        for broker in &image.brokers {
            self.brokers.insert(broker.broker, (broker.is_fenced, broker.in_controlled_shutdown));
        }
        for partition in &image.partitions {
            let (part, state) = (index.part(&partition.topic, partition.partition), state_of(partition, index));
            if is_first {
                self.states.insert(part, state);
            } else if self.states.get(&part) != Some(&state) {
                self.changed(image.offset, Sight { not_before_us: None, time_us }, part, state, index);
            }
        }
        self.last_offset = self.last_offset.max(image.offset);
    }

    /// Discards the records from this offset on.
    pub(crate) fn truncated(&mut self, end_offset: i64) {
        self.cut_off(end_offset);
        self.last_offset = self.last_offset.min(end_offset - 1);
    }

    /// Applies one record.
    pub(crate) fn record(&mut self, time_us: i64, record: &ControllerRecord, index: &mut Index) {
        if let ControllerChange::NotTakenIn { .. } = record.change {
            // It may precede the first image, which does not include it either.
            if self.room.take() {
                self.not_taken_in.insert(record.offset);
            }
            return;
        }
        self.is_seen = true;
        if record.offset <= self.last_offset && self.last_epoch.is_some_and(|epoch| epoch < record.controller_epoch) {
            self.cut_off(record.offset);
        } else if record.offset < self.last_offset && self.last_epoch.is_some() {
            return;
        }
        (self.last_offset, self.last_epoch) = (record.offset, Some(record.controller_epoch));
        let is_ours = (0..CLOCK_SKEW_MAX_US).contains(&(time_us - record.controller_time_us));
        let made = Sight { not_before_us: is_ours.then_some(record.controller_time_us), time_us };
        let event = |node, noticed| Some(Event { offset: record.offset, made, node, noticed });
        let event = match &record.change {
            ControllerChange::PartitionMade(state) | ControllerChange::PartitionChanged(state) => {
                let (part, state) = (index.part(&state.topic, state.partition), state_of(state, index));
                self.changed(record.offset, made, part, state, index);
                None
            }
            ControllerChange::BrokerRegistered(state) => {
                self.brokers.insert(state.broker, (state.is_fenced, state.in_controlled_shutdown));
                event(Some(state.broker), Noticed::Registered { broker_epoch: state.broker_epoch })
            }
            ControllerChange::BrokerChanged(state) => self.broker_changed(state).and_then(|noticed| event(Some(state.broker), noticed)),
            ControllerChange::BrokerUnregistered { broker } => event(Some(*broker), Noticed::Unregistered),
            ControllerChange::ControllerElected { node } => event(Some(*node), Noticed::Elected),
            ControllerChange::TopicMade { topic, .. } => event(None, Noticed::Other(format!("topic {topic} created"))),
            ControllerChange::TopicRemoved { topic, topic_id } => {
                event(None, Noticed::TopicRemoved { topic: topic.clone(), topic_id: index.topic_ids.number(topic_id) })
            }
            ControllerChange::Config { kind, name, key, value } => {
                if key == MIN_ISR.name && self.room.take() {
                    let value = value.as_ref().and_then(|value| value.parse().ok());
                    self.min_isr.push((made.earliest_us(), (kind == "topic").then(|| name.clone()), value));
                }
                event(None, Noticed::Other(format!("{kind} {name}: {key} set")))
            }
            ControllerChange::FeatureLevel { feature, .. } => event(None, Noticed::Other(format!("feature {feature}"))),
            ControllerChange::NotTakenIn { .. } => None,
        };
        if let Some(event) = event.filter(|_| self.room.take()) {
            self.events.push(event);
        }
    }

    /// The number of records that could not be applied.
    pub(crate) fn not_taken_in(&self) -> usize {
        self.not_taken_in.len()
    }

    pub(crate) fn events(&self) -> &[Event] {
        &self.events
    }

    pub(crate) fn changes(&self) -> &[Change] {
        &self.changes
    }

    pub(crate) fn changes_of(&self, part: Part) -> impl DoubleEndedIterator<Item = &Change> {
        self.changes_of.get(&part).into_iter().flatten().map(|at| &self.changes[*at])
    }

    /// A partition's state at that time. Before its first change, the earliest known state.
    pub(crate) fn state_at(&self, part: Part, time_us: i64) -> Option<State> {
        let of_part = || self.changes_of(part);
        match of_part().rfind(|change| change.made.earliest_us() <= time_us) {
            Some(change) => Some(change.after),
            None => of_part().next().map_or_else(|| self.states.get(&part).copied(), |first| first.before),
        }
    }

    /// The events within a second of a time.
    pub(crate) fn events_near(&self, time_us: i64) -> impl Iterator<Item = &Event> {
        let first = self.events.partition_point(|event| event.made.earliest_us() < time_us - SECOND_US);
        self.events[first..].iter().take_while(move |event| event.made.earliest_us() <= time_us + SECOND_US)
    }

    /// When the topic with this id was deleted.
    pub(crate) fn deleted_us(&self, id: u32) -> Option<i64> {
        let is_deletion = |event: &&Event| matches!(event.noticed, Noticed::TopicRemoved { topic_id, .. } if topic_id == id);
        self.events.iter().find(is_deletion).map(|event| event.made.earliest_us())
    }

    /// The last change before a time that can affect a topic's `min.insync.replicas`, and the resulting value where that is certain.
    pub(crate) fn min_isr(&self, topic: &str, time_us: i64) -> Option<(i64, Option<i64>)> {
        let (set_us, of, value) =
            self.min_isr.iter().rfind(|(at_us, of, _)| *at_us <= time_us && of.as_ref().is_none_or(|of| of == topic))?;
        Some((*set_us, value.filter(|_| of.is_some())))
    }

    /// Updates a broker's state. `None` if nothing relevant changed.
    fn broker_changed(&mut self, state: &BrokerState) -> Option<Noticed> {
        let now = (state.is_fenced, state.in_controlled_shutdown);
        let before = self.brokers.insert(state.broker, now);
        match now {
            _ if before == Some(now) => None,
            (true, _) if before.is_some_and(|(was_fenced, _)| was_fenced) => None,
            (true, _) => Some(Noticed::Fenced),
            (false, true) => Some(Noticed::Stopping),
            (false, false) => Some(Noticed::Unfenced),
        }
    }

    fn changed(&mut self, offset: i64, made: Sight, part: Part, after: State, index: &Index) {
        let before = self.states.insert(part, after);
        if before == Some(after) {
            return;
        }
        if !self.room.take() {
            return;
        }
        let kind = match before {
            None => Kind::Made,
            Some(before) if before.topic_id != after.topic_id => Kind::Made,
            Some(before) if before.epoch != after.epoch => Kind::Led,
            Some(before) if index.nodes(before.isr).iter().any(|node| !index.nodes(after.isr).contains(node)) => Kind::Shrunk,
            Some(_) => Kind::Other,
        };
        self.changes_of.entry(part).or_default().push(self.changes.len());
        self.changes.push(Change { offset, made, part, kind, before, after });
    }

    /// Rolls back to this offset: the former controller's records from there on were never committed.
    fn cut_off(&mut self, offset: i64) {
        let keep = |at: i64| at < offset;
        while let Some(change) = self.changes.pop_if(|change| !keep(change.offset)) {
            self.changes_of.get_mut(&change.part).and_then(Vec::pop);
            match change.before {
                Some(before) => _ = self.states.insert(change.part, before),
                None => _ = self.states.remove(&change.part),
            }
        }
        self.events.retain(|event| keep(event.offset));
        self.not_taken_in.retain(|offset| keep(*offset));
    }
}

fn state_of(partition: &PartitionState, index: &mut Index) -> State {
    State {
        topic_id: index.topic_ids.number(&partition.topic_id),
        leader: partition.leader,
        epoch: partition.leader_epoch,
        isr: index.set(&partition.isr),
        is_unclean: partition.is_unclean,
    }
}

#[cfg(test)]
pub(super) mod tests;
