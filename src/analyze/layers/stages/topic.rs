//! The stages of a topic deletion: when brokers and clients drop the topic from their caches.

use std::collections::BTreeMap;

use super::{LayerStages, by_group, cache_stage, first_informed, stage};
use crate::analyze::layers::Layers;
use crate::analyze::layers::order::TimeBounds;
use crate::analyze::layers::stages::LayerStage;
use crate::analyze::layers::step::LayerStep;
use crate::ids::BrokerId;
use crate::record::layer_events::Layer;

/// Adds the cache stages of a deleted topic after those of its record.
#[allow(clippy::too_many_arguments, reason = "a topic, its record and the stages that it follows")]
pub(super) fn removed(
    stages: &mut LayerStages,
    layers: &Layers,
    step: &LayerStep<'_>,
    topic: u32,
    topic_id: u32,
    written: TimeBounds,
    committed: usize,
    fetched: &BTreeMap<BrokerId, usize>,
) {
    let written_us = written.earliest_us();
    let mut caches = BTreeMap::new();
    for broker in layers.caches.brokers(written_us) {
        let after: Vec<usize> = fetched.get(&broker).copied().into_iter().chain([committed]).collect();
        let is_down = layers.nodes.is_down(broker, written_us);
        let cache = LayerStage { is_down, ..stage(Layer::BrokerCache, Some(broker), "Metadata response".to_owned()) };
        let at = stages.push(Some(cache), layers.caches.first_dropped(broker, topic, topic_id, written_us), &after);
        caches.insert(broker, at);
    }
    let dropped = layers.clients.dropped_topic(topic, topic_id, written_us);
    for (group, (dropped, never)) in by_group(layers, step, topic, written_us, &dropped) {
        let first = first_informed(stages, &dropped, &caches, committed);
        let cache = cache_stage(layers, group, &dropped, never);
        let last = cache.times_us.iter().max().copied().map(TimeBounds::exact);
        stages.push(Some(cache), last, &first);
    }
}
