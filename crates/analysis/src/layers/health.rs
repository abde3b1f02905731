//! When each node was observed to be down, slow or without a log directory. Uses the probes and the
//! container samples, never a step.

use std::collections::BTreeMap;
use std::ops::Range;

use super::index::{Index, PartitionKey};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::BrokerId;
use chaos_recording::broker_second::BrokerSecond;
use chaos_recording::layer_events::BrokerReport;

/// The probes report a silent broker at most this long after its last response.
const REPORTED_WITHIN_US: i64 = 2 * SECOND_US;

/// An interval in which a broker did not respond to the probes.
#[derive(Clone, Debug)]
pub(super) struct Silence {
    pub(super) during: Range<i64>,
    /// Its process was running and connected throughout.
    pub(super) is_slow: bool,
}

#[derive(Clone, Debug, Default)]
struct NodeHealth {
    /// Open intervals end at `i64::MAX`.
    silent: Vec<Range<i64>>,
    /// From the first to the last consecutive sample in which it was stopped, frozen, restarted or
    /// disconnected.
    down: Vec<Range<i64>>,
    is_sampled: bool,
    cpu_us_total: Option<u64>,
    /// The unfenced brokers in its last Metadata response.
    lists: Vec<BrokerId>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    nodes: BTreeMap<BrokerId, NodeHealth>,
    /// When a replica was first reported offline on a live broker.
    offline: BTreeMap<PartitionKey, BTreeMap<BrokerId, i64>>,
}

impl Health {
    pub(super) fn responded(
        &mut self,
        id: BrokerId,
        not_before_us: Option<i64>,
        time_us: i64,
        report: &BrokerReport,
        index: &mut Index,
    ) {
        let node = self.nodes.entry(id).or_default();
        match (
            node.silent.last_mut().filter(|last| last.end == i64::MAX),
            matches!(report, BrokerReport::Nothing { .. }),
        ) {
            (None, true) => node.silent.push(
                not_before_us
                    .unwrap_or(time_us)
                    .max(time_us - REPORTED_WITHIN_US)..i64::MAX,
            ),
            (Some(open), false) => open.end = time_us,
            _ => {}
        }
        match report {
            BrokerReport::Brokers { brokers } => node.lists.clone_from(brokers),
            // The replicas of a fenced broker are offline too, but such a broker is not listed.
            BrokerReport::Partition {
                topic,
                partition,
                offline,
                ..
            } if offline.contains(&id) && node.lists.contains(&id) => {
                self.offline
                    .entry(index.partition_key(topic, *partition))
                    .or_default()
                    .entry(id)
                    .or_insert(time_us);
            }
            _ => {}
        }
    }

    /// An unfenced broker is running again. If it is still silent, a new interval begins.
    pub(super) fn unfenced(&mut self, id: BrokerId, time_us: i64) {
        let silent = &mut self.nodes.entry(id).or_default().silent;
        if let Some(open) = silent.last_mut().filter(|last| last.end == i64::MAX) {
            open.end = time_us;
            silent.push(time_us..i64::MAX);
        }
    }

    pub(super) fn sampled(&mut self, sample: &BrokerSecond) {
        let Some(state) = &sample.state else { return };
        let node = self.nodes.entry(sample.node).or_default();
        let time_us = (sample.second + 1) * SECOND_US;
        node.is_sampled = true;
        let cpu_us_total = sample
            .usage
            .and_then(|usage| usage.cpu_us_total)
            .or(node.cpu_us_total);
        // The total CPU time of a container only decreases when it restarts.
        let is_restarted = cpu_us_total < std::mem::replace(&mut node.cpu_us_total, cpu_us_total);
        if state != "running" || is_restarted {
            match node
                .down
                .last_mut()
                .filter(|last| last.end + SECOND_US > time_us)
            {
                Some(last) => last.end = time_us + 1,
                None => node.down.push(time_us..time_us + 1),
            }
        }
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = BrokerId> {
        self.nodes.keys().copied()
    }

    /// Whether a sample within the interval found the node down.
    pub(super) fn was_down(&self, id: BrokerId, during: &Range<i64>) -> bool {
        self.nodes
            .get(&id)
            .is_some_and(|node| overlapping(&node.down, during).next().is_some())
    }

    pub(super) fn silences(&self, id: BrokerId, during: &Range<i64>) -> Vec<Silence> {
        let Some(node) = self.nodes.get(&id) else {
            return Vec::new();
        };
        let silence = |silent: &Range<i64>| Silence {
            during: silent.clone(),
            is_slow: node.is_sampled && !self.was_down(id, silent),
        };
        overlapping(&node.silent, during).map(silence).collect()
    }

    /// The replicas of a partition whose log directory failed, and when that was first seen.
    pub(super) fn offline_replicas(
        &self,
        partition: PartitionKey,
    ) -> impl Iterator<Item = (BrokerId, i64)> {
        self.offline
            .get(&partition)
            .into_iter()
            .flatten()
            .map(|(node, time_us)| (*node, *time_us))
    }
}

fn overlapping<'a>(
    sorted: &'a [Range<i64>],
    during: &'a Range<i64>,
) -> impl Iterator<Item = &'a Range<i64>> {
    sorted[sorted.partition_point(|span| span.end <= during.start)..]
        .iter()
        .take_while(|span| span.start < during.end)
}
