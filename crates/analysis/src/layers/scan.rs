//! Finds layers that lagged although their dependencies had caught up, whether or not a record
//! waited: the quorum, a node, a broker's cache, a leader, or a group's caches after a topic grew.

use super::index::PartitionKey;
use super::log::{ChangeKind, PartitionChange};
use super::results::NOT_PROBED;
use super::stages::{LayerStage, LayerStages};
use super::step::LayerStep;
use super::text::describe_leader;
use super::{IDLE_BOTTLENECK_US, Layers};
use crate::explanation::phrases::span;
use chaos_common::digits::seconds;
use chaos_common::ids::BrokerId;
use chaos_recording::event::StepOutcome;
use chaos_recording::layer_events::Layer;

#[derive(Clone, Debug)]
pub(crate) struct LateLayer<'a> {
    pub(crate) layer: Layer,
    pub(crate) node: Option<BrokerId>,
    pub(crate) group: Option<u32>,
    pub(crate) change: Option<&'a PartitionChange>,
    pub(crate) offset: Option<i64>,
    pub(crate) since_us: i64,
    /// `None` if it had not caught up by the end.
    pub(crate) until_us: Option<i64>,
    /// For a group: the producers that have not caught up, and the total.
    pub(crate) producers: (u64, u64),
    /// The stage's last description.
    pub(crate) what: String,
    pub(crate) is_without_controller: bool,
}

impl LateLayer<'_> {
    fn new(layer: Layer, since_us: i64, until_us: Option<i64>) -> Self {
        Self {
            layer,
            node: None,
            group: None,
            change: None,
            offset: None,
            since_us,
            until_us,
            producers: (0, 0),
            what: String::new(),
            is_without_controller: false,
        }
    }

    pub(crate) fn partition(&self) -> Option<PartitionKey> {
        self.change.map(|change| change.partition)
    }

    pub(crate) fn for_us(&self, step: &LayerStep<'_>) -> i64 {
        self.until_us.unwrap_or(step.end_us) - self.since_us
    }
}

/// Explains a step without any metadata record: either the quorum was lost, or an admin request
/// failed.
pub(crate) fn without_record<'a>(layers: &Layers, step: &LayerStep<'a>) -> Option<LateLayer<'a>> {
    if !step.changes.is_empty() || !step.events.is_empty() {
        return None;
    }
    if let Some(lost_us) = layers
        .quorum
        .lost_since_us()
        .filter(|lost_us| *lost_us < step.until_us)
    {
        let late = LateLayer {
            is_without_controller: true,
            ..LateLayer::new(Layer::Committed, lost_us.max(step.began_us), None)
        };
        return (late.for_us(step) > IDLE_BOTTLENECK_US).then_some(late);
    }
    let is_rejected = matches!(
        step.record.outcome,
        Some(StepOutcome::Failed | StepOutcome::NotObserved)
    ) && step.record.nodes.is_empty();
    let until_us = Some(step.until_us).filter(|until_us| *until_us < step.end_us);
    is_rejected.then(|| LateLayer::new(Layer::Detected, step.began_us, until_us))
}

/// The stages of a change that caught up late or never.
pub(crate) fn late_layers<'a>(
    layers: &Layers,
    step: &LayerStep<'_>,
    change: Option<&'a PartitionChange>,
    offset: i64,
    stages: &LayerStages,
) -> Vec<LateLayer<'a>> {
    let mut late = Vec::new();
    for (at, stage) in stages.stages.iter().enumerate() {
        let Some(stage) = stage else { continue };
        late.extend(match stage.layer {
            // No client needs to know that a replica has rejoined the ISR.
            Layer::BrokerCache if change.is_some_and(|change| change.kind == ChangeKind::Other) => {
                None
            }
            Layer::Committed | Layer::Fetched | Layer::BrokerCache | Layer::Servable => {
                late_node(layers, step, stages, at, stage)
            }
            // The waits already show which clients a new leader affects.
            Layer::ClientCache
                if change.is_none_or(|change| change.kind == ChangeKind::Created) =>
            {
                late_group(step, stages, at, stage)
            }
            _ => None,
        });
    }
    for late in &mut late {
        late.change = change;
        late.offset = Some(offset);
    }
    late
}

/// The more severe of two: stuck before merely late. Among stuck layers the one that others depend
/// on wins, and among late ones the longer delay.
pub(crate) fn more_severe<'a>(
    step: &LayerStep<'_>,
    worst: Option<LateLayer<'a>>,
    candidate: LateLayer<'a>,
) -> LateLayer<'a> {
    let rank = |late: &LateLayer<'_>| match late.until_us {
        None => (0, late.layer, late.since_us),
        Some(_) => (1, Layer::Detected, -late.for_us(step)),
    };
    match worst {
        Some(worst) if rank(&worst) <= rank(&candidate) => worst,
        _ => candidate,
    }
}

fn late_node<'a>(
    layers: &Layers,
    step: &LayerStep<'_>,
    stages: &LayerStages,
    at: usize,
    stage: &LayerStage,
) -> Option<LateLayer<'a>> {
    let since_us = stages.ready_us(at)?;
    let until_us = stages.tightened[at].no_later_us;
    if let Some(node) = stage.node {
        // A node that was down or has just started is not stuck.
        if !layers.nodes.is_settled(node, since_us)
            || layers
                .nodes
                .was_down(node, since_us, until_us.unwrap_or(step.end_us))
        {
            return None;
        }
        if stage.layer == Layer::Servable && stage.what == NOT_PROBED {
            return None;
        }
    }
    let lost_us = layers.quorum.lost_since_us();
    let is_without_controller =
        stage.layer == Layer::Committed && until_us.is_none() && lost_us.is_some();
    let since_us = if is_without_controller {
        since_us.max(lost_us.unwrap_or(since_us))
    } else {
        since_us
    };
    let late = LateLayer {
        node: stage.node,
        what: stage.what.clone(),
        is_without_controller,
        ..LateLayer::new(stage.layer, since_us, until_us)
    };
    (late.for_us(step) > IDLE_BOTTLENECK_US).then_some(late)
}

/// A group whose caches do not show that a topic has grown.
fn late_group<'a>(
    step: &LayerStep<'_>,
    stages: &LayerStages,
    at: usize,
    stage: &LayerStage,
) -> Option<LateLayer<'a>> {
    // Start when the first broker had the change, because from then on a Metadata request could
    // have returned it.
    let first_cached = stages
        .visible()
        .filter(|(stage, _)| stage.layer == Layer::BrokerCache)
        .filter_map(|(_, bounds)| bounds.no_later_us)
        .min();
    let committed = stages
        .visible()
        .find(|(stage, _)| stage.layer == Layer::Committed)
        .and_then(|(_, bounds)| bounds.no_later_us);
    let since_us = first_cached.or(committed)?;
    let until_us = if stage.never == 0 {
        stages.tightened[at].time_us
    } else {
        None
    };
    let producers = (stage.never, stage.never + stage.times_us.len() as u64);
    let late = LateLayer {
        group: stage.group,
        producers,
        ..LateLayer::new(Layer::ClientCache, since_us, until_us)
    };
    (late.for_us(step) > IDLE_BOTTLENECK_US).then_some(late)
}

/// Describes a layer that caught up late or never, although no record waited for it.
pub(super) fn describe(layers: &Layers, step: &LayerStep<'_>, late: &LateLayer<'_>) -> String {
    let node = late
        .node
        .map_or_else(|| "?".to_owned(), |node| node.to_string());
    let offset = late
        .offset
        .map_or_else(String::new, |offset| offset.to_string());
    let since = seconds(late.since_us);
    let took = span(late.for_us(step));
    let partition = late.partition().map_or_else(
        || "the change".to_owned(),
        |partition| layers.index.partition_name(partition),
    );
    let cached = late
        .node
        .zip(late.partition())
        .and_then(|(node, partition)| layers.caches.at(node, partition, late.since_us));
    let still = cached.map_or_else(String::new, |cached| {
        format!(
            "; it still reported {} for {partition}",
            describe_leader(cached.leader, cached.epoch)
        )
    });
    let silent = late
        .node
        .and_then(|node| {
            layers
                .caches
                .silent(node, late.until_us.unwrap_or(step.end_us))
        })
        .map(|(_, why)| why);
    let group = late
        .group
        .map_or("", |group| layers.index.group_name(group));
    let (missing, all) = late.producers;
    let role = match late.node {
        Some(node) if layers.is_controller_only(node) => layers.controller_role(),
        _ => "broker",
    };
    match (late.layer, late.until_us) {
        (Layer::Committed, None) if late.is_without_controller => {
            format!("no controller was active from {since} s to the end of the run")
        }
        (Layer::Committed, None) => format!(
            "offset {offset} of the metadata log, written at {since} s, was never committed"
        ),
        (Layer::Committed, Some(_)) => {
            format!("offset {offset} of the metadata log took {took} to commit")
        }
        (Layer::Fetched, None) => format!(
            "{role} {node} never fetched offset {offset} of the metadata log, written at {since} \
             s{still}"
        ),
        (Layer::Fetched, Some(_)) => {
            format!("{role} {node} took {took} to fetch offset {offset} of the metadata log")
        }
        (Layer::BrokerCache, None) => match silent {
            Some(why) => format!("broker {node} did not respond to Metadata requests ({why})"),
            None if layers.uses_zookeeper => {
                format!("broker {node} never applied the change written at {since} s{still}")
            }
            None => format!(
                "broker {node} fetched offset {offset} at {since} s but never applied it{still}"
            ),
        },
        (Layer::BrokerCache, Some(_)) => {
            format!("broker {node} took {took} to update its metadata for {partition}")
        }
        (Layer::Servable, None) => {
            format!("leader {node} never served {partition}: it {}", late.what)
        }
        (Layer::Servable, Some(_)) => format!("leader {node} took {took} to serve {partition}"),
        (Layer::ClientCache, None) => format!(
            "{missing} of {all} producers of `{group}` had not discovered {partition} after {took}"
        ),
        (Layer::ClientCache, Some(_)) => {
            format!("the producers of `{group}` took up to {took} to discover {partition}")
        }
        (Layer::Detected | Layer::Route | Layer::Delivery, _) => {
            let store = if layers.uses_zookeeper {
                "ZooKeeper"
            } else {
                "the metadata log"
            };
            format!(
                "the request at {since} s left no record in {store}: {}",
                step.record.detail
            )
        }
    }
}
