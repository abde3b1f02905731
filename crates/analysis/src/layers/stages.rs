//! Builds the stages of a change through all layers, for every node, broker and group.

use std::collections::{BTreeMap, BTreeSet};

use super::caches::Serving;
use super::clients::Discovery;
use super::index::ProducerKey;
use super::log::{ChangeKind, EventKind, LogEvent, PartitionChange};
use super::order::{StageObservation, TightBounds, TimeBounds, tighten};
use super::path::Wait;
use super::results::NOT_PROBED;
use super::step::LayerStep;
use super::{Layers, text};
use chaos_common::ids::BrokerId;
use chaos_common::ordering::CollectTree;
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::layer_events::Layer;

#[derive(Clone, Debug)]
pub(crate) struct LayerStage {
    pub(crate) layer: Layer,
    pub(crate) node: Option<BrokerId>,
    pub(crate) group: Option<u32>,
    pub(crate) what: String,
    pub(crate) is_down: bool,
    /// For a group: when each producer reached it.
    pub(crate) times_us: Vec<i64>,
    /// For a group: the producers that never did.
    pub(crate) never: u64,
    pub(crate) by_reason: BTreeMap<String, u64>,
    pub(crate) by_node: BTreeMap<i32, u64>,
}

/// All stages of one change.
#[derive(Debug, Default)]
pub(crate) struct LayerStages {
    /// `None` for hidden stages that only constrain the order, such as the first producer that
    /// learned from a broker.
    pub(crate) stages: Vec<Option<LayerStage>>,
    pub(crate) tightened: Vec<TightBounds>,
    graph: Vec<StageObservation>,
}

impl LayerStages {
    fn push(
        &mut self,
        stage: Option<LayerStage>,
        bounds: Option<TimeBounds>,
        after: &[usize],
    ) -> usize {
        self.stages.push(stage);
        self.graph.push(StageObservation {
            bounds,
            after: after.to_vec(),
        });
        self.graph.len() - 1
    }

    /// The visible stages with their time bounds.
    pub(crate) fn visible(&self) -> impl Iterator<Item = (&LayerStage, TightBounds)> {
        self.stages
            .iter()
            .zip(&self.tightened)
            .filter_map(|(stage, tightened)| Some((stage.as_ref()?, *tightened)))
    }

    /// When the last of a stage's dependencies had caught up. `None` if one of them has not.
    pub(crate) fn ready_us(&self, at: usize) -> Option<i64> {
        let ends: Option<Vec<i64>> = self.graph[at]
            .after
            .iter()
            .map(|before| self.tightened[*before].no_later_us)
            .collect();
        ends?.into_iter().max()
    }

    /// The number of producers that should have caught up but never did, and when the last stage
    /// was observed. Every producer should learn of new partitions. A new leader matters only to
    /// those that send to it, which the acknowledgements cover.
    pub(crate) fn completed(&self, kind: ChangeKind) -> (u64, Option<i64>) {
        let should = |stage: &LayerStage| {
            stage.layer == Layer::Delivery
                || (stage.layer == Layer::ClientCache && kind == ChangeKind::Created)
        };
        let never = self
            .visible()
            .filter(|(stage, _)| should(stage))
            .map(|(stage, _)| stage.never)
            .sum();
        let last = |lowest: Layer| {
            self.visible()
                .filter(|(stage, _)| stage.layer >= lowest)
                .filter_map(|(_, tightened)| tightened.time_us)
                .max()
        };
        (
            never,
            last(Layer::ClientCache).or_else(|| last(Layer::Detected)),
        )
    }
}

fn stage(layer: Layer, node: Option<BrokerId>, what: String) -> LayerStage {
    let group = None;
    let is_down = false;
    let never = 0;
    LayerStage {
        layer,
        node,
        group,
        what,
        is_down,
        times_us: Vec::new(),
        never,
        by_reason: BTreeMap::new(),
        by_node: BTreeMap::new(),
    }
}

/// The stages of a partition's change.
pub(crate) fn for_change(
    layers: &Layers,
    step: &LayerStep<'_>,
    change: &PartitionChange,
) -> LayerStages {
    let mut stages = LayerStages::default();
    let cause = causes(&mut stages, layers, step, change.offset, change.written);
    let what = text::state(layers, change);
    let record = stages.push(
        Some(stage(Layer::Detected, None, what)),
        Some(change.written),
        cause.as_slice(),
    );
    let (committed, fetched) =
        log_stages(&mut stages, layers, change.offset, change.written, record);
    let written_us = change.written.earliest_us();
    let probed = layers
        .caches
        .brokers(written_us)
        .filter(|broker| layers.caches.is_probed(*broker, change.partition));
    let reports = probed.map(|broker| (broker, layers.first_reported(broker, change)));
    let caches = broker_caches(
        &mut stages,
        layers,
        written_us,
        reports,
        committed,
        &fetched,
    );
    let leader_cache = change
        .after
        .leader
        .and_then(|leader| caches.get(&leader).copied());
    let mut servable = committed;
    if let Some(leader) = change.after.leader
        && matches!(change.kind, ChangeKind::Created | ChangeKind::NewEpoch)
    {
        let (bounds, what) = match layers.caches.serving(change) {
            Serving::Since(bounds) => (Some(bounds), "accepts requests".to_owned()),
            Serving::Rejected(code) => (None, format!("returns {}", ErrorCode(code))),
            Serving::NotProbed => (None, NOT_PROBED.to_owned()),
        };
        let after: Vec<usize> = leader_cache.into_iter().chain([committed]).collect();
        servable = stages.push(
            Some(stage(Layer::Servable, Some(leader), what)),
            bounds,
            &after,
        );
    }
    let mut learned = BTreeMap::new();
    let mut clients = BTreeMap::new();
    if matches!(change.kind, ChangeKind::Created | ChangeKind::NewEpoch) {
        learned = layers.clients.learned(change, &layers.index);
        clients = client_stages(
            &mut stages,
            layers,
            step,
            change,
            &learned,
            &caches,
            committed,
        );
    }
    let served_by = if change.kind == ChangeKind::IsrShrunk {
        leader_cache.unwrap_or(committed)
    } else {
        servable
    };
    let acks = acks(layers, step, change, &learned);
    delivery(&mut stages, change, acks, served_by, &clients);
    stages.tightened = tighten(&stages.graph);
    stages
}

/// For a step without partition changes: the description, offset and stages of its last record.
pub(crate) fn for_events(
    layers: &Layers,
    step: &LayerStep<'_>,
) -> Option<(String, i64, LayerStages)> {
    let mut last = *step.events.last()?;
    let mut stages = LayerStages::default();
    let mut record = causes(&mut stages, layers, step, last.offset, last.written);
    if last.node.is_some() {
        // Records about other nodes are ignored if the step's own nodes have any.
        last = step
            .causes(layers, last.offset, last.written)
            .last()
            .copied()?;
    }
    if last.node.is_none() {
        record = Some(record_stage(&mut stages, layers, last, record));
    }
    let (committed, fetched) = log_stages(&mut stages, layers, last.offset, last.written, record?);
    if let EventKind::TopicRemoved { topic, topic_id } = &last.kind
        && let Some(topic) = layers.index.topics.find(topic)
    {
        let written_us = last.written.earliest_us();
        let first_dropped = |broker| {
            (
                broker,
                layers
                    .caches
                    .first_dropped(broker, topic, *topic_id, written_us),
            )
        };
        let caches = broker_caches(
            &mut stages,
            layers,
            written_us,
            layers.caches.brokers(written_us).map(first_dropped),
            committed,
            &fetched,
        );
        let dropped = layers.clients.dropped_topic(topic, *topic_id, written_us);
        client_caches(
            &mut stages,
            layers,
            &by_group(layers, step, topic, written_us, &dropped),
            &caches,
            committed,
        );
    }
    stages.tightened = tighten(&stages.graph);
    Some((text::describe_event(layers, last), last.offset, stages))
}

/// Adds the stage of a record that is not about a partition.
fn record_stage(
    stages: &mut LayerStages,
    layers: &Layers,
    event: &LogEvent,
    after: Option<usize>,
) -> usize {
    stages.push(
        Some(stage(
            Layer::Detected,
            event.node,
            text::describe_event(layers, event),
        )),
        Some(event.written),
        after.as_slice(),
    )
}

/// Adds the controller's records that led to a change, in order. A registered broker must catch up
/// before it is unfenced.
fn causes(
    stages: &mut LayerStages,
    layers: &Layers,
    step: &LayerStep<'_>,
    offset: i64,
    written: TimeBounds,
) -> Option<usize> {
    let mut last: Option<usize> = None;
    let causes = step.causes(layers, offset, written);
    for (at, event) in causes.iter().enumerate() {
        if let Some((node, bounds)) = caught_up(layers, &causes[..at], event) {
            let what = "caught up to its registration".to_owned();
            last = Some(stages.push(
                Some(stage(Layer::Detected, Some(node), what)),
                Some(bounds),
                last.as_slice(),
            ));
        }
        last = Some(record_stage(stages, layers, event, last));
    }
    last
}

/// For an unfencing record: when the broker had fetched its own registration.
fn caught_up(
    layers: &Layers,
    before: &[&LogEvent],
    event: &LogEvent,
) -> Option<(BrokerId, TimeBounds)> {
    if event.kind != EventKind::Unfenced {
        return None;
    }
    let node = event.node?;
    let registered = before.iter().rfind(|before| {
        before.node == Some(node) && matches!(before.kind, EventKind::Registered { .. })
    })?;
    Some((
        node,
        layers
            .quorum
            .fetched(node, registered.offset, registered.written.earliest_us())?,
    ))
}

/// Adds the stages in which a record is committed and fetched by each node.
fn log_stages(
    stages: &mut LayerStages,
    layers: &Layers,
    offset: i64,
    written: TimeBounds,
    record: usize,
) -> (usize, BTreeMap<BrokerId, usize>) {
    let written_us = written.earliest_us();
    let what = || {
        if layers.uses_zookeeper {
            "visible in ZooKeeper".to_owned()
        } else {
            format!("offset {offset}")
        }
    };
    let committed = layers.quorum.committed(offset, written_us);
    let committed = stages.push(
        Some(stage(Layer::Committed, None, what())),
        committed,
        &[record],
    );
    let mut add_fetch_stage = |node: BrokerId| {
        let is_down = layers.nodes.is_down(node, written_us);
        let stage = LayerStage {
            is_down,
            ..stage(Layer::Fetched, Some(node), what())
        };
        (
            node,
            stages.push(
                Some(stage),
                layers.quorum.fetched(node, offset, written_us),
                &[record],
            ),
        )
    };
    (
        committed,
        layers
            .quorum
            .nodes(written_us)
            .map(&mut add_fetch_stage)
            .collect_tree(),
    )
}

/// Adds a stage for each broker's metadata cache. `reports` has when each first showed the change.
fn broker_caches(
    stages: &mut LayerStages,
    layers: &Layers,
    written_us: i64,
    reports: impl Iterator<Item = (BrokerId, Option<TimeBounds>)>,
    committed: usize,
    fetched: &BTreeMap<BrokerId, usize>,
) -> BTreeMap<BrokerId, usize> {
    let add_cache_stage = |(broker, bounds)| {
        let after: Vec<usize> = fetched
            .get(&broker)
            .copied()
            .into_iter()
            .chain([committed])
            .collect();
        let is_down = layers.nodes.is_down(broker, written_us);
        let stage = LayerStage {
            is_down,
            ..stage(
                Layer::BrokerCache,
                Some(broker),
                "Metadata response".to_owned(),
            )
        };
        (broker, stages.push(Some(stage), bounds, &after))
    };
    reports.map(add_cache_stage).collect_tree()
}

/// Adds each group's cache and route stages. Returns, by group, the indices of the hidden stages of
/// its first informed producers.
fn client_stages(
    stages: &mut LayerStages,
    layers: &Layers,
    step: &LayerStep<'_>,
    change: &PartitionChange,
    learned: &BTreeMap<ProducerKey, Discovery>,
    caches: &BTreeMap<BrokerId, usize>,
    committed: usize,
) -> BTreeMap<u32, Vec<usize>> {
    let topic = layers
        .index
        .topic_and_index(change.partition)
        .map_or(u32::MAX, |(topic, _)| topic);
    let groups = by_group(layers, step, topic, change.written.earliest_us(), learned);
    let firsts = client_caches(stages, layers, &groups, caches, committed);
    let waiting = waiting_clients(layers, step, change, learned);
    for (group, (learned, _)) in &groups {
        let Some(leader) = change.after.leader else {
            continue;
        };
        // A client without a waiting record changes its route only with its next record: that time
        // is idle, not a delay. For a new partition the time to its first use is what is measured.
        let mut times_us: Vec<i64> = Vec::new();
        for (producer_key, discovery) in learned {
            if change.kind == ChangeKind::Created || waiting.contains(producer_key) {
                times_us.extend(layers.clients.routed(
                    change.partition,
                    *producer_key,
                    leader,
                    discovery.time_us,
                ));
            }
        }
        if let Some(last) = times_us.iter().max().copied() {
            let route = LayerStage {
                group: Some(*group),
                times_us,
                ..stage(Layer::Route, Some(leader), "first request".to_owned())
            };
            stages.push(Some(route), Some(TimeBounds::exact(last)), &firsts[group]);
        }
    }
    firsts
}

/// The clients that had a record waiting for the partition when they learned of the change.
fn waiting_clients(
    layers: &Layers,
    step: &LayerStep<'_>,
    change: &PartitionChange,
    learned: &BTreeMap<ProducerKey, Discovery>,
) -> BTreeSet<ProducerKey> {
    let stalled = step
        .waits_by_partition
        .get(&change.partition)
        .into_iter()
        .flatten()
        .map(|wait| {
            (
                wait.producer_key,
                wait.from_us..=wait.ended_us().unwrap_or(i64::MAX),
            )
        });
    let delivered = layers
        .clients
        .delivered(change.partition, change.written.earliest_us())
        .map(|at| (at.producer_key, at.due_us..=at.time_us));
    let waited = stalled
        .chain(delivered)
        .filter_map(|(producer_key, during)| {
            Some((layers.clients.client_of(producer_key)?, during))
        });
    waited
        .filter(|(client, during)| {
            learned
                .get(client)
                .is_some_and(|discovery| during.contains(&discovery.time_us))
        })
        .map(|(client, _)| client)
        .collect_tree()
}

/// Adds each group's cache stage. Returns the same indices as [`client_stages`].
fn client_caches(
    stages: &mut LayerStages,
    layers: &Layers,
    groups: &ByGroup,
    caches: &BTreeMap<BrokerId, usize>,
    committed: usize,
) -> BTreeMap<u32, Vec<usize>> {
    let mut firsts = BTreeMap::new();
    for (&group, &(ref learned, never)) in groups {
        let first = first_informed(stages, learned, caches, committed);
        let mut cache = LayerStage {
            group: Some(group),
            never,
            ..stage(Layer::ClientCache, None, "metadata cache".to_owned())
        };
        for (_, discovery) in learned {
            cache.times_us.push(discovery.time_us);
            *cache
                .by_reason
                .entry(discovery.reason_name(&layers.index))
                .or_default() += 1;
            if let Some(node) = discovery.node {
                *cache.by_node.entry(node.0).or_default() += 1;
            }
        }
        let last = cache.times_us.iter().max().copied().map(TimeBounds::exact);
        stages.push(Some(cache), last, &first);
        firsts.insert(group, first);
    }
    firsts
}

/// By group: the clients that learned of the change, and the number that did not although they had
/// the topic cached and were still sending.
type ByGroup = BTreeMap<u32, (Vec<(ProducerKey, Discovery)>, u64)>;

fn by_group(
    layers: &Layers,
    step: &LayerStep<'_>,
    topic: u32,
    written_us: i64,
    learned: &BTreeMap<ProducerKey, Discovery>,
) -> ByGroup {
    let mut groups = ByGroup::new();
    for (producer_key, discovery) in learned {
        groups
            .entry(producer_key.group)
            .or_default()
            .0
            .push((*producer_key, *discovery));
    }
    for producer_key in layers
        .clients
        .with_topic(topic, step.began_us)
        .iter()
        .filter(|producer_key| !learned.contains_key(producer_key))
    {
        if step.is_active(layers.index.group_name(producer_key.group), written_us) {
            groups.entry(producer_key.group).or_default().1 += 1;
        }
    }
    groups
}

/// Adds a hidden stage for the first producer that learned from each broker, which must have had
/// the change by then.
fn first_informed(
    stages: &mut LayerStages,
    learned: &[(ProducerKey, Discovery)],
    caches: &BTreeMap<BrokerId, usize>,
    committed: usize,
) -> Vec<usize> {
    let mut first: BTreeMap<Option<BrokerId>, i64> = BTreeMap::new();
    for (_, discovery) in learned {
        // A leader hint comes from the broker's replica state, not from its metadata cache.
        let by = if discovery.is_hint {
            None
        } else {
            discovery.node
        };
        let time_us = first.entry(by).or_insert(discovery.time_us);
        *time_us = (*time_us).min(discovery.time_us);
    }
    let after = |by: Option<BrokerId>| {
        by.and_then(|by| caches.get(&by).copied())
            .unwrap_or(committed)
    };
    first
        .into_iter()
        .map(|(by, time_us)| stages.push(None, Some(TimeBounds::exact(time_us)), &[after(by)]))
        .collect()
}

/// Each producer's first acknowledgement after a change, or `None` if it waited in vain. A producer
/// that sent nothing until all layers were ready did not wait, so it is omitted unless the
/// partition is new.
fn acks(
    layers: &Layers,
    step: &LayerStep<'_>,
    change: &PartitionChange,
    learned: &BTreeMap<ProducerKey, Discovery>,
) -> BTreeMap<ProducerKey, Option<i64>> {
    let mut acks: BTreeMap<ProducerKey, Option<i64>> = BTreeMap::new();
    let ended_after_change = |wait: &&Wait| {
        wait.ended_us()
            .is_none_or(|until_us| until_us >= change.written.earliest_us())
    };
    for wait in step
        .waits_by_partition
        .get(&change.partition)
        .into_iter()
        .flatten()
        .filter(ended_after_change)
    {
        let first = acks.entry(wait.producer_key).or_insert(wait.ended_us());
        *first = first.iter().chain(&wait.ended_us()).min().copied();
    }
    if !matches!(change.kind, ChangeKind::Created | ChangeKind::NewEpoch) {
        return acks;
    }
    let served_us = match layers.caches.serving(change) {
        Serving::Since(bounds) => bounds.time_us,
        Serving::Rejected(_) | Serving::NotProbed => change.written.time_us,
    };
    for at in layers
        .clients
        .delivered(change.partition, change.written.earliest_us())
    {
        let discovery = layers
            .clients
            .client_of(at.producer_key)
            .and_then(|client| learned.get(&client));
        let ready_us = discovery.map_or(served_us, |discovery| discovery.time_us.max(served_us));
        let is_included = change.kind == ChangeKind::Created || at.due_us <= ready_us;
        if is_included && (at.node.is_none() || at.node == change.after.leader) {
            acks.entry(at.producer_key).or_insert(Some(at.time_us));
        }
    }
    acks
}

/// Adds each group's first-acknowledgement stage.
fn delivery(
    stages: &mut LayerStages,
    change: &PartitionChange,
    acks: BTreeMap<ProducerKey, Option<i64>>,
    served_by: usize,
    clients: &BTreeMap<u32, Vec<usize>>,
) {
    let mut groups: BTreeMap<u32, (Vec<i64>, u64)> = BTreeMap::new();
    for (producer_key, ack) in acks {
        let (times_us, never) = groups.entry(producer_key.group).or_default();
        match ack {
            Some(time_us) => times_us.push(time_us),
            None => *never += 1,
        }
    }
    for (group, (times_us, never)) in groups {
        // If the leader is unchanged, the acknowledgement may have come in the old epoch.
        let is_same_leader = change.kind == ChangeKind::NewEpoch
            && change
                .before
                .is_some_and(|before| before.leader == change.after.leader);
        let mut after: Vec<usize> = if is_same_leader {
            Vec::new()
        } else {
            vec![served_by]
        };
        // If the whole group learned from one broker, so did the producer with the first
        // acknowledgement.
        after.extend(
            clients
                .get(&group)
                .filter(|firsts| firsts.len() == 1)
                .into_iter()
                .flatten(),
        );
        let first = times_us.iter().min().copied().map(TimeBounds::exact);
        let first = stages.push(None, first, &after);
        let last = times_us.iter().max().copied().map(TimeBounds::exact);
        let acks = LayerStage {
            group: Some(group),
            times_us,
            never,
            ..stage(Layer::Delivery, None, "first ack".to_owned())
        };
        stages.push(Some(acks), last, &[first]);
    }
}
