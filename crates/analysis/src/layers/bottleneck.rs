//! Builds a step's finding: the layer that delayed it, and the waterfall that shows this.
//!
//! The bottleneck comes from waits that never ended, then from layers that never caught up, then
//! from the longest wait, and last from layers that were late.

use std::collections::BTreeMap;

use super::log::{ChangeKind, PartitionChange};
use super::order::TightBounds;
use super::results::{
    Bottleneck, LayerFinding, LayerSpread, SegmentFinding, StageFinding, Waterfall,
};
use super::scan::{self, LateLayer};
use super::stages::{self, LayerStage, LayerStages};
use super::step::{ExplainedWait, LayerStep};
use super::{Layers, path, remarks, step, text};
use crate::Analysis;
use crate::evidence::proof::{CandidateReason, Proof, Rank};
use crate::spread::Spread;
use chaos_causes::{Cause, Reason, Why};
use chaos_common::digits::seconds;
use chaos_common::ids::BrokerId;
use chaos_recording::files::millis;
use chaos_recording::layer_events::Layer;

/// The most unfinished waits that are sampled to find where most of them are stuck.
const STUCK_WAITS_MAX: usize = 64;

/// A final segment shorter than this is not where a wait is stuck: the client was about to do
/// something else.
const STUCK_MIN_US: i64 = 500_000;

pub(crate) fn finding(layers: &Layers, step: &LayerStep<'_>) -> LayerFinding {
    let mut aggregate = StepAggregate::default();
    let waiting = step.waits.last().map(|wait| wait.partition);
    for change in step.changes.values() {
        aggregate.add_change(layers, step, change, waiting == Some(change.partition));
    }
    if let Some(wait) = step
        .waits
        .last()
        .filter(|wait| !step.changes.contains_key(&wait.partition))
    {
        // The wait was ended by a metadata change of a later step.
        let change = step.releasing(layers, wait.partition, wait.until_us);
        aggregate.worst = change
            .map(|change| (change, stages::for_change(layers, step, change)))
            .or(aggregate.worst);
    }
    if step.changes.is_empty() {
        aggregate.add_events(layers, step);
    }
    if let Some(late) = scan::without_record(layers, step) {
        aggregate.late = Some(late);
    }
    let worst = step.path(layers, step.waits.len().saturating_sub(1));
    let median = step.path(layers, step.waits.len().saturating_sub(1) / 2);
    let bottleneck = stuck(layers, step)
        .or_else(|| {
            aggregate
                .late
                .as_ref()
                .filter(|late| late.until_us.is_none())
                .map(|late| late_bottleneck(layers, step, late))
        })
        .or_else(|| {
            worst
                .as_ref()
                .and_then(|path| path_bottleneck(layers, step, path))
        })
        .or_else(|| {
            aggregate
                .late
                .as_ref()
                .map(|late| late_bottleneck(layers, step, late))
        });
    LayerFinding {
        step: step.record.step.0,
        began_ms: millis(step.began_us),
        partitions: step.changes.len() as u64,
        leaders_changed: step
            .changes
            .values()
            .filter(|change| change.kind == ChangeKind::NewEpoch)
            .count() as u64,
        waits: step.waits.len() as u64 + step.unobserved_waits,
        unexplained: step.unobserved_waits
            + step
                .waits
                .iter()
                .filter(|wait| step.is_unobserved(layers, wait))
                .count() as u64,
        bottleneck,
        bottleneck_median: median
            .as_ref()
            .and_then(|path| path_bottleneck(layers, step, path)),
        remarks: remarks::for_step(layers, step),
        waterfall: waterfall(layers, step, &aggregate, worst.as_ref()),
        spreads: aggregate.spreads(layers, step),
    }
}

impl Bottleneck {
    /// `None` unless the clients' metadata caches were measured to be late.
    pub(crate) fn stale_cache_proof(&self) -> Option<Proof> {
        if self.layer != Layer::ClientCache {
            return None;
        }
        let reason = Reason {
            cause: Cause::StaleClientMetadata,
            layer: self.layer,
            node: None,
            why: Why::NotRefreshed,
        };
        let during = self.since_ms * 1_000..(self.since_ms + self.for_ms) * 1_000;
        let candidate = CandidateReason::during(Rank::Propagation, &during, reason, &during);
        Proof::from_candidates(&during, Vec::from_iter(candidate)).pop()
    }
}

/// Where most of the waits that never ended are stuck.
fn stuck(layers: &Layers, step: &LayerStep<'_>) -> Option<Bottleneck> {
    let mut by_location: BTreeMap<(Layer, Option<BrokerId>, u32), (usize, Bottleneck)> =
        BTreeMap::new();
    let unended = step.waits.partition_point(|wait| wait.has_ended)..step.waits.len();
    for at in unended
        .clone()
        .step_by(unended.len().div_ceil(STUCK_WAITS_MAX).max(1))
    {
        let Some(path) = step.path(layers, at) else {
            continue;
        };
        let Some(segment) = path
            .segments
            .iter()
            .rfind(|segment| segment.for_us() >= STUCK_MIN_US)
        else {
            continue;
        };
        let bottleneck = || bottleneck_in(layers, &path, segment, &[segment], true);
        by_location
            .entry((
                segment.reason.layer,
                segment.reason.node,
                path.wait.producer_key.group,
            ))
            .or_insert_with(|| (0, bottleneck()))
            .0 += 1;
    }
    // On a tie, choose the layer on which the others depend.
    by_location
        .into_values()
        .rev()
        .max_by_key(|(count, _)| *count)
        .map(|(_, bottleneck)| bottleneck)
}

/// The layer in which a wait spent most of its time, if that was unusually long.
fn path_bottleneck(
    layers: &Layers,
    step: &LayerStep<'_>,
    path: &ExplainedWait,
) -> Option<Bottleneck> {
    let mut by_key: BTreeMap<(Layer, Option<BrokerId>), Vec<&Proof>> = BTreeMap::new();
    for segment in &path.segments {
        by_key
            .entry((segment.reason.layer, segment.reason.node))
            .or_default()
            .push(segment);
    }
    let sum = |segments: &[&Proof]| segments.iter().map(|segment| segment.for_us()).sum::<i64>();
    let segments = by_key.into_values().max_by_key(|segments| sum(segments))?;
    let longest = segments
        .iter()
        .rev()
        .max_by_key(|segment| segment.for_us())?;
    let is_bottleneck = sum(&segments) > step.bottleneck_us(layers, path.wait);
    is_bottleneck.then(|| bottleneck_in(layers, path, longest, &segments, !path.wait.has_ended))
}

/// `segment` is the longest of `segments`, which share its layer and node.
fn bottleneck_in(
    layers: &Layers,
    path: &ExplainedWait,
    segment: &Proof,
    segments: &[&Proof],
    is_stuck: bool,
) -> Bottleneck {
    let for_us = segments.iter().map(|segment| segment.for_us()).sum();
    let total_us = path.segments.iter().map(|segment| segment.for_us()).sum();
    Bottleneck {
        layer: segment.reason.layer,
        node: segment.reason.node.map(|node| node.0),
        group: group_of(layers, path, segment),
        partition: Some(layers.index.partition_name(path.wait.partition)),
        since_ms: millis(segment.from_us),
        for_ms: millis(for_us),
        of_ms: millis(total_us),
        is_stuck,
        in_words: if is_stuck {
            stuck_in(layers, path, segment)
        } else {
            delayed_in(layers, path, segment, for_us, total_us)
        },
    }
}

fn late_bottleneck(layers: &Layers, step: &LayerStep<'_>, late: &LateLayer<'_>) -> Bottleneck {
    Bottleneck {
        layer: late.layer,
        node: late.node.map(|node| node.0),
        group: late
            .group
            .map(|group| layers.index.group_name(group).to_owned()),
        partition: late
            .partition()
            .map(|partition| layers.index.partition_name(partition)),
        since_ms: millis(late.since_us),
        for_ms: millis(late.for_us(step)),
        of_ms: millis(late.until_us.unwrap_or(step.end_us) - step.began_us),
        is_stuck: late.until_us.is_none(),
        in_words: scan::describe(layers, step, late),
    }
}

type StageKey = (Layer, Option<BrokerId>, Option<u32>);

/// Aggregates over all changes of a step.
#[derive(Default)]
struct StepAggregate<'a> {
    /// The change that is shown, with its stages.
    worst: Option<(&'a PartitionChange, LayerStages)>,
    /// For a step that changed no partition: the description, offset and stages of its last record.
    events: Option<(String, i64, LayerStages)>,
    late: Option<LateLayer<'a>>,
    /// The observed times, and the number of missing observations.
    by_key: BTreeMap<StageKey, (Vec<i64>, u64)>,
}

impl<'a> StepAggregate<'a> {
    /// `is_waiting`: a record waited longest for this partition, so it is the one to show.
    fn add_change(
        &mut self,
        layers: &Layers,
        step: &LayerStep<'_>,
        change: &'a PartitionChange,
        is_waiting: bool,
    ) {
        let stages = stages::for_change(layers, step, change);
        self.add(layers, step, Some(change), change.offset, &stages);
        let completed = stages.completed(change.kind);
        let is_worse = self
            .worst
            .as_ref()
            .is_none_or(|(shown, worst)| completed > worst.completed(shown.kind));
        let is_shown = step.waits.last().is_some_and(|wait| {
            self.worst
                .as_ref()
                .is_some_and(|(shown, _)| shown.partition == wait.partition)
        });
        if is_waiting || (is_worse && !is_shown) {
            self.worst = Some((change, stages));
        }
    }

    fn add_events(&mut self, layers: &Layers, step: &LayerStep<'_>) {
        let Some((what, offset, stages)) = stages::for_events(layers, step) else {
            return;
        };
        self.add(layers, step, None, offset, &stages);
        self.events = Some((what, offset, stages));
    }

    fn add(
        &mut self,
        layers: &Layers,
        step: &LayerStep<'_>,
        change: Option<&'a PartitionChange>,
        offset: i64,
        stages: &LayerStages,
    ) {
        for late in scan::late_layers(layers, step, change, offset, stages) {
            self.late = Some(scan::more_severe(step, self.late.take(), late));
        }
        for (stage, bounds) in stages.visible().filter(|(stage, _)| !stage.is_down) {
            let (times_us, missing) = self
                .by_key
                .entry((stage.layer, stage.node, stage.group))
                .or_default();
            match stage.group {
                Some(_) => {
                    times_us.extend(&stage.times_us);
                    *missing += stage.never;
                }
                None => {
                    times_us.extend(bounds.time_us);
                    *missing += u64::from(bounds.time_us.is_none());
                }
            }
        }
    }

    fn spreads(&self, layers: &Layers, step: &LayerStep<'_>) -> Vec<LayerSpread> {
        let spread =
            |((layer, node, group), (times_us, missing)): (&StageKey, &(Vec<i64>, u64))| {
                LayerSpread {
                    layer: *layer,
                    node: node.map(|node| node.0),
                    group: group.map(|group| layers.index.group_name(group).to_owned()),
                    after_ms: Spread::of(
                        times_us
                            .iter()
                            .map(|time_us| millis(time_us - step.began_us)),
                    ),
                    not_seen: *missing,
                }
            };
        self.by_key.iter().map(spread).collect()
    }
}

fn waterfall(
    layers: &Layers,
    step: &LayerStep<'_>,
    aggregate: &StepAggregate<'_>,
    worst: Option<&ExplainedWait>,
) -> Option<Waterfall> {
    let (partition, change, offset, stages) = match (&aggregate.worst, &aggregate.events) {
        (Some((change, stages)), _) => (
            Some(layers.index.partition_name(change.partition)),
            text::change(layers, change),
            change.offset,
            stages,
        ),
        (None, Some((what, offset, stages))) => (None, what.clone(), *offset, stages),
        (None, None) => return None,
    };
    let last_ack_us = stages
        .visible()
        .filter(|(stage, _)| stage.layer == Layer::Delivery)
        .filter_map(|(_, bounds)| bounds.time_us)
        .max();
    Some(Waterfall {
        partition,
        change,
        offset,
        last_ack_ms: last_ack_us.map(millis),
        stages: stages
            .visible()
            .map(|(stage, bounds)| stage_finding(layers, step, stage, bounds))
            .collect(),
        segments: worst.map_or_else(Vec::new, |path| {
            path.segments
                .iter()
                .map(|segment| segment_finding(layers, path, segment))
                .collect()
        }),
    })
}

fn stage_finding(
    layers: &Layers,
    step: &LayerStep<'_>,
    stage: &LayerStage,
    bounds: TightBounds,
) -> StageFinding {
    StageFinding {
        layer: stage.layer,
        node: stage.node.map(|node| node.0),
        group: stage
            .group
            .map(|group| layers.index.group_name(group).to_owned()),
        what: stage.what.clone(),
        not_before_ms: bounds.not_before_us.map(millis),
        time_ms: bounds.time_us.map(millis),
        is_pulled_in: bounds.is_pulled_in,
        is_down: stage.is_down,
        after_ms: Spread::of(
            stage
                .times_us
                .iter()
                .map(|time_us| millis(time_us - step.began_us)),
        ),
        never: stage.never,
        by_reason: stage.by_reason.clone(),
        by_node: stage.by_node.clone(),
    }
}

fn segment_finding(layers: &Layers, path: &ExplainedWait, segment: &Proof) -> SegmentFinding {
    SegmentFinding {
        layer: segment.reason.layer,
        node: segment.reason.node.map(|node| node.0),
        group: group_of(layers, path, segment),
        since_ms: millis(segment.from_us),
        for_ms: millis(segment.for_us()),
    }
}

/// The group, if the segment lies in one of the clients' layers.
fn group_of(layers: &Layers, path: &ExplainedWait, segment: &Proof) -> Option<String> {
    (segment.reason.layer >= Layer::ClientCache).then(|| {
        layers
            .index
            .group_name(path.wait.producer_key.group)
            .to_owned()
    })
}

/// The finding of each step. Empty if the metadata log was not read.
pub(crate) fn step_findings(
    analysis: &Analysis,
    explainer: &path::OutageExplainer<'_>,
) -> Vec<LayerFinding> {
    if !analysis.layers.log.is_read {
        return Vec::new();
    }
    step::steps(analysis, explainer)
        .iter()
        .map(|step| finding(&analysis.layers, step))
        .collect()
}

/// A wait that ended: `orders/3: 9.0 of 9.3 s because the controller had not yet fenced broker 2`.
fn delayed_in(
    layers: &Layers,
    path: &ExplainedWait,
    segment: &Proof,
    for_us: i64,
    total_us: i64,
) -> String {
    let ending = segment.ending(layers.index.group_name(path.wait.producer_key.group));
    format!(
        "{}: {} of {} s{ending}",
        layers.index.partition_name(path.wait.partition),
        seconds(for_us),
        seconds(total_us)
    )
}

/// A wait that did not end.
fn stuck_in(layers: &Layers, path: &ExplainedWait, segment: &Proof) -> String {
    let ending = segment.ending(layers.index.group_name(path.wait.producer_key.group));
    format!(
        "{}: from {} s to the end of the run{ending}",
        layers.index.partition_name(path.wait.partition),
        seconds(segment.from_us)
    )
}
