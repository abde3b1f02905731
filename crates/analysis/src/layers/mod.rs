//! Finds the layer that delayed a change. Layer events are folded into one waterfall per step, from
//! the fault to the first acknowledgement.
//!
//! ```text
//! ControllerImage, ControllerRecord  -> log      partition changes, broker and controller events \
//! ControllerCommitted, NodeFetched   -> quorum   committed, fetched, active controller or none    \
//! BrokerShows, Servable              -> caches   each broker's own responses                       > step -> stages, path -> LayerFinding
//! LeaderSeen, RouteChanged, ...      -> clients  caches, routes, first acks                       /
//! steps, Broker                      -> nodes    which nodes were down                           /
//! ```
//!
//! Steps supply only the time of the fault and which nodes are down; the stuck layer follows from
//! observations. The waits that are explained come from `outage`.

mod access;
pub(crate) mod bottleneck;
mod caches;
mod changes;
mod clients;
mod cost;
mod health;
pub(super) mod index;
mod internal;
mod interruptions;
mod log;
mod log_ends;
mod nodes;
mod order;
pub(crate) mod path;
mod quorum;
mod remarks;
pub mod results;
mod scan;
mod stages;
mod step;
pub(crate) mod stuck;
pub mod text;

use std::collections::BTreeSet;

use results::ProbeFinding;

use crate::settings::Settings;
use chaos_common::ids::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_recording::event::{Event, TimedEvent};
use chaos_recording::layer_events::ControllerChange;
use chaos_recording::step::StepLedger;
use chaos_recording::steps::RunEvent;

/// While records wait, a layer is a bottleneck if it takes longer than this plus
/// [`BOTTLENECK_BASELINES`]. Outages begin at half of this.
const BOTTLENECK_US: i64 = 1_000_000;

/// A multiple of the baseline's p99 latency. A change takes work (creating logs, opening
/// connections, running cold code), and a machine that is slow in the baseline is slow at that too.
const BOTTLENECK_BASELINES: i64 = 3;

/// The threshold if no record waited. It is higher because clients may be in no hurry to refresh,
/// and the machine may be busy.
const IDLE_BOTTLENECK_US: i64 = 5_000_000;

/// The time above which a layer is a bottleneck. A plan's outage threshold replaces the baseline,
/// as it does for outages.
pub(super) fn bottleneck_us(baseline_p99_us: i64, planned_us: Option<i64>) -> i64 {
    planned_us.map_or(
        BOTTLENECK_US + BOTTLENECK_BASELINES * baseline_p99_us,
        |threshold_us| threshold_us.max(BOTTLENECK_US),
    )
}

/// All observations of the layers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layers {
    /// Whether the metadata log is inferred from brokers' responses instead of being read.
    pub(super) infers_log: bool,
    index: index::Index,
    log: log::MetadataLog,
    quorum: quorum::Quorum,
    caches: caches::BrokerCaches,
    clients: clients::ClientHistory,
    nodes: nodes::NodeStates,
    health: health::Health,
    ends: log_ends::LogEnds,
    cost: cost::ProbeCost,
    internal: internal::InternalIsrs,
    interruptions: interruptions::Interruptions,
    /// If so, the log holds the observed znode changes, and no node fetches it.
    pub(super) uses_zookeeper: bool,
}

impl Layers {
    pub(crate) fn fold(&mut self, timed: &TimedEvent, steps: &StepLedger) {
        match &timed.event {
            Event::ControllerImage(image) => self.log.image(timed.time_us, image, &mut self.index),
            Event::ControllerRecord(record) => {
                // Only in ZooKeeper mode is a broker in service as soon as it registers.
                if let ControllerChange::BrokerChanged(state)
                | ControllerChange::BrokerRegistered(state) = &record.change
                    && !state.is_fenced
                {
                    self.nodes.unfenced(state.broker, timed.time_us);
                    self.health.unfenced(state.broker, timed.time_us);
                }
                self.log.record(timed.time_us, record, &mut self.index);
            }
            Event::ControllerTruncated { end_offset, .. } => self.log.truncated(*end_offset),
            Event::ControllerCommitted { .. }
            | Event::ControllerFollowed { .. }
            | Event::NodeFetched { .. } => self.quorum.fold(timed),
            Event::BrokerReported {
                node,
                not_before_us,
                report,
            } => {
                self.health.responded(
                    *node,
                    *not_before_us,
                    timed.time_us,
                    report,
                    &mut self.index,
                );
                if self.infers_log {
                    self.log
                        .infer(*node, timed.time_us, report, &self.health, &mut self.index);
                }
                self.caches.fold(timed, &mut self.index);
            }
            Event::Servable { .. } => self.caches.fold(timed, &mut self.index),
            Event::Broker(seen) => {
                self.nodes.fold(timed, steps);
                self.health.sampled(seen);
                self.ends.fold(seen, &mut self.index);
            }
            Event::StepRequested { .. } => {
                self.nodes.fold(timed, steps);
                self.clients.fold(timed, &mut self.index);
            }
            Event::RunStarted(run) => {
                for group in &run.groups {
                    self.index.groups.intern(&group.name);
                }
            }
            Event::Run(_) => self
                .internal
                .fold(timed.time_us, RunEvent::of(&timed.event)),
            Event::App(event) => self.interruptions.fold(timed.time_us, event),
            Event::Second(second) => self.ends.fold_clients(second),
            Event::ProbeSecond(second) => self.cost.fold(second),
            _ => self.clients.fold(timed, &mut self.index),
        }
    }

    /// Whether the probes followed a topic.
    pub(crate) fn has_observed(&self, topic: &TopicName) -> bool {
        let first = self.index.find_partition(topic, PartitionIndex(0));
        first.is_some_and(|partition| {
            self.log.state_at(partition, i64::MIN).is_some()
                || self.log.changes_of(partition).next().is_some()
        })
    }

    /// The brokers that were in a partition's ISR at any time.
    pub(crate) fn replicas_of(&self, name: &TopicPartition) -> BTreeSet<BrokerId> {
        let Some(partition) = self.index.find_partition(&name.topic, name.partition) else {
            return BTreeSet::new();
        };
        let states = self
            .log
            .state_at(partition, i64::MIN)
            .into_iter()
            .chain(self.log.changes_of(partition).map(|change| change.after));
        states
            .flat_map(|state| self.index.nodes(state.isr))
            .copied()
            .collect_tree()
    }

    /// The replicas whose brokers had come back by this time, and that were not in the ISR.
    pub(crate) fn catching_up(
        &self,
        name: &TopicPartition,
        at_us: i64,
    ) -> impl Iterator<Item = BrokerId> {
        let state = self
            .index
            .find_partition(&name.topic, name.partition)
            .and_then(|partition| self.log.state_at(partition, at_us));
        let is_out = move |node: &BrokerId| {
            state.is_some_and(|state| !self.index.nodes(state.isr).contains(node))
        };
        self.replicas_of(name)
            .into_iter()
            .filter(move |node| is_out(node) && self.nodes.has_returned(*node, at_us))
    }

    /// The number of controllers or ZooKeeper servers, and how many of them were down in a period.
    pub(crate) fn voters_down(
        &self,
        settings: &Settings,
        during_us: &std::ops::Range<i64>,
    ) -> (usize, usize) {
        let servers = match &settings.plan {
            Some(plan) if self.uses_zookeeper => plan.cluster.layout.controllers(),
            _ => Vec::new(),
        };
        let voters: BTreeSet<BrokerId> = servers
            .into_iter()
            .chain(self.quorum.voters().iter().copied())
            .collect_tree();
        (
            voters.len(),
            voters
                .iter()
                .filter(|voter| self.health.was_down(**voter, during_us))
                .count(),
        )
    }

    /// `orders/0 had leader 1 and the ISR 1 2; broker 3 was down`.
    pub(crate) fn describe_partition(&self, name: &TopicPartition, at_us: i64) -> Option<String> {
        let state = self.log.state_at(
            self.index.find_partition(&name.topic, name.partition)?,
            at_us,
        )?;
        let leader = text::describe_leader(state.leader, None);
        let down = self
            .replicas_of(name)
            .into_iter()
            .filter(|node| self.health.was_down(*node, &(at_us..at_us + 1)));
        let down = String::from_iter(down.map(|node| format!("; broker {node} was down")));
        Some(format!(
            "{name} had {leader} and the ISR {}{down}",
            text::nodes(self.index.nodes(state.isr))
        ))
    }

    /// Whether all replicas of a partition were running and in sync.
    pub(crate) fn is_healthy(&self, name: &TopicPartition, at_us: i64) -> bool {
        let partition = self.index.find_partition(&name.topic, name.partition);
        let Some(state) = partition.and_then(|partition| self.log.state_at(partition, at_us))
        else {
            return false;
        };
        let isr = self.index.nodes(state.isr);
        let is_ready = |node: &BrokerId| {
            isr.contains(node) && !self.health.was_down(*node, &(at_us..at_us + 1))
        };
        self.replicas_of(name).iter().all(is_ready)
    }

    /// When a broker first reported a change or a later state. That includes a later state equal to
    /// the one before the change, because a broker that was down in between never reports a
    /// difference.
    pub(crate) fn first_reported(
        &self,
        broker: BrokerId,
        change: &log::PartitionChange,
    ) -> Option<order::TimeBounds> {
        let later = || {
            self.log
                .changes_of(change.partition)
                .filter(|later| later.offset > change.offset)
        };
        let later_report = later().find_map(|later| self.caches.first_reported(broker, later));
        self.caches
            .first_reported(broker, change)
            .into_iter()
            .chain(later_report)
            .min_by_key(|bounds| bounds.time_us)
    }

    /// Whether the metadata log lists other brokers but not this node.
    pub(crate) fn is_controller_only(&self, node: BrokerId) -> bool {
        self.log.is_read && !self.log.brokers.contains_key(&node)
    }

    pub(crate) fn controller_role(&self) -> &'static str {
        if self.uses_zookeeper {
            "ZooKeeper server"
        } else {
            "controller"
        }
    }

    pub(crate) fn probes(&self) -> Option<ProbeFinding> {
        self.cost.finding()
    }

    /// The number of metadata records that could not be applied. If there are any, the replayed
    /// state may be wrong.
    pub(crate) fn unapplied(&self) -> usize {
        self.log.unapplied()
    }

    /// The number of observations dropped at the limits. If there are any, stages may be missing.
    pub(crate) fn dropped(&self) -> u64 {
        let cluster = self.log.quota.dropped
            + self.quorum.quota.dropped
            + self.caches.quota.dropped
            + self.ends.quota.dropped;
        cluster
            + self.clients.quota.dropped
            + self.interruptions.quota.dropped
            + self.internal.quota.dropped
    }
}

#[test]
fn interruptions_beyond_the_limit_count_as_dropped() {
    let mut layers = Layers::default();
    layers.interruptions.quota.dropped = 2;
    assert_eq!(layers.dropped(), 2);
}

#[cfg(test)]
mod tests;
