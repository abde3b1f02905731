//! The changes of nodes, leaders and ISRs in a period, from the metadata log and the probes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Layers;
use super::index::PartitionKey;
use super::log::{self, EventKind, PartitionChange};
use crate::explanation::model::{Change, ChangeKind};
use chaos_common::digits::{counted, moment_ms};
use chaos_common::ids::{BrokerId, TopicName, TopicPartition};
use chaos_recording::files::millis;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Move {
    Created,
    NoLeader,
    LostLeadership(BrokerId),
    Elected(BrokerId),
    LeftIsr(BrokerId),
    JoinedIsr(BrokerId),
}

impl Layers {
    /// `end_us` is the end of the load.
    pub(crate) fn changes(&self, during: &Range<i64>, end_us: i64) -> Vec<Change> {
        let mut all = self.partition_changes(during);
        for event in self
            .log
            .events()
            .iter()
            .filter(|event| during.contains(&event.written.earliest_us()))
        {
            let node = event.node.map_or_else(String::new, |node| node.to_string());
            let (kind, description) = match &event.kind {
                EventKind::Fenced if self.uses_zookeeper => (
                    ChangeKind::Node,
                    format!("the ZooKeeper session of broker {node} ended"),
                ),
                EventKind::Fenced => (
                    ChangeKind::Node,
                    format!("the controller fenced broker {node}"),
                ),
                EventKind::Unfenced => (
                    ChangeKind::Node,
                    format!("broker {node} returned to service"),
                ),
                EventKind::Stopping => (
                    ChangeKind::Node,
                    format!("broker {node} began a controlled shutdown"),
                ),
                EventKind::Unregistered => {
                    (ChangeKind::Node, format!("broker {node} was unregistered"))
                }
                EventKind::Elected => (
                    ChangeKind::Node,
                    if event.node.is_some_and(|id| self.is_controller_only(id)) {
                        format!("controller {node} became active")
                    } else {
                        format!("broker {node} became the active controller")
                    },
                ),
                EventKind::TopicRemoved { topic, .. } => {
                    let mut text = format!("topic {topic} was deleted");
                    if let Some(at_us) = self.next_creation_us(topic, event.written.earliest_us()) {
                        let at = moment_ms(millis(at_us));
                        text += &format!(", and created again with a new ID at {at}");
                    }
                    (ChangeKind::Config, text)
                }
                EventKind::Registered { .. } | EventKind::Other(_) => continue,
            };
            let at_ms = millis(event.written.earliest_us());
            all.push(Change::in_cluster(
                kind,
                event.node.as_slice(),
                at_ms..at_ms,
                description,
            ));
        }
        for node in self.health.nodes() {
            let silences = self.health.silences(node, during);
            let Some((first, last)) = silences.first().zip(silences.last()) else {
                continue;
            };
            let description = match (
                silences.iter().all(|silence| silence.is_slow),
                silences.len(),
            ) {
                (true, 1) => format!(
                    "broker {node} was running, but did not respond to the probes within 1 s"
                ),
                (true, count) => format!(
                    "broker {node} was running, but {count} times did not respond to the probes \
                     within 1 s"
                ),
                (false, 1) => format!("broker {node} did not respond to the probes"),
                (false, count) => {
                    format!("broker {node} stopped responding to the probes {count} times")
                }
            };
            let during_ms = millis(first.during.start)
                ..millis(last.during.end.min(end_us).max(first.during.start));
            all.push(Change::in_cluster(
                ChangeKind::Node,
                &[node],
                during_ms,
                description,
            ));
        }
        all
    }

    /// The first broker that became the leader of an existing partition in this period, and when.
    pub(crate) fn first_election(
        &self,
        name: &TopicPartition,
        during: &Range<i64>,
    ) -> Option<(BrokerId, i64)> {
        let partition = self.index.find_partition(&name.topic, name.partition)?;
        self.log
            .changes_of(partition)
            .filter(|change| change.moves_leader() && change.kind != log::ChangeKind::Created)
            .filter_map(|change| Some((change.after.leader?, change.written.earliest_us())))
            .find(|(_, at_us)| during.contains(at_us))
    }

    fn next_creation_us(&self, topic: &TopicName, after_us: i64) -> Option<i64> {
        let creations = self.log.changes().iter().filter(|change| {
            change.kind == log::ChangeKind::Created
                && self.index.topic_name(change.partition) == topic.as_str()
        });
        let times_us = creations.map(|change| change.written.earliest_us());
        times_us.filter(|at_us| *at_us > after_us).min()
    }

    fn moves(&self, change: &PartitionChange) -> Vec<Move> {
        let before = match change.before {
            Some(before) if change.kind != log::ChangeKind::Created => before,
            _ => return vec![Move::Created],
        };
        let had = self.index.nodes(before.isr);
        let has = self.index.nodes(change.after.isr);
        let leader_move = match (before.leader, change.after.leader) {
            (before, after) if before == after => None,
            (_, None) => Some(Move::NoLeader),
            (Some(former), _) => Some(Move::LostLeadership(former)),
            (None, Some(leader)) => Some(Move::Elected(leader)),
        };
        let left = had
            .iter()
            .filter(|node| !has.contains(node))
            .map(|node| Move::LeftIsr(*node));
        let joined = has
            .iter()
            .filter(|node| !had.contains(node))
            .map(|node| Move::JoinedIsr(*node));
        leader_move.into_iter().chain(left).chain(joined).collect()
    }

    fn partition_changes(&self, during: &Range<i64>) -> Vec<Change> {
        let mut all: BTreeMap<Move, (Range<i64>, BTreeSet<PartitionKey>)> = BTreeMap::new();
        for change in self
            .log
            .changes()
            .iter()
            .filter(|change| during.contains(&change.written.earliest_us()))
        {
            let at_ms = millis(change.written.earliest_us());
            for movement in self.moves(change) {
                let (during_ms, partitions) = all
                    .entry(movement)
                    .or_insert((at_ms..at_ms, BTreeSet::new()));
                *during_ms = during_ms.start.min(at_ms)..during_ms.end.max(at_ms);
                partitions.insert(change.partition);
            }
        }
        let change =
            |(movement, (during_ms, partitions)): (Move, (Range<i64>, BTreeSet<PartitionKey>))| {
                let first = self.index.partition_name(*partitions.first()?);
                let names = if partitions.len() == 1 {
                    first
                } else {
                    format!(
                        "{first} and {}",
                        counted(partitions.len() - 1, "other partition")
                    )
                };
                let (kind, node, description) = match movement {
                    Move::Created => (
                        ChangeKind::Leader,
                        None,
                        format!("the controller created {names}"),
                    ),
                    Move::NoLeader => (
                        ChangeKind::Leader,
                        None,
                        format!("no leader was left for {names}"),
                    ),
                    Move::LostLeadership(node) => (
                        ChangeKind::Leader,
                        Some(node),
                        format!("the leadership of {names} moved off broker {node}"),
                    ),
                    Move::Elected(node) => (
                        ChangeKind::Leader,
                        Some(node),
                        format!("broker {node} became the leader of {names}"),
                    ),
                    Move::LeftIsr(node) => (
                        ChangeKind::Isr,
                        Some(node),
                        format!("broker {node} left the ISR of {names}"),
                    ),
                    Move::JoinedIsr(node) => (
                        ChangeKind::Isr,
                        Some(node),
                        format!("broker {node} joined the ISR of {names}"),
                    ),
                };
                Some(Change::in_cluster(
                    kind,
                    node.as_slice(),
                    during_ms,
                    description,
                ))
            };
        all.into_iter().filter_map(change).collect()
    }
}
