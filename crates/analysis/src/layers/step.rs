//! A step with the partition changes and other metadata records in its window, and the waits
//! attributed to it.

use std::collections::BTreeMap;

use super::index::PartitionKey;
use super::log::{ChangeKind, EventKind, LogEvent, PartitionChange};
use super::order::TimeBounds;
use super::path::{OutageExplainer, Wait};
use super::{BOTTLENECK_US, Layers};
use crate::Analysis;
use crate::evidence::proof::Proof;
use crate::outage::{GroupBasis, StepOutage};
use crate::window::StepWindow;
use chaos_common::ordering::Order;
use chaos_recording::step::StepRecord;

/// The most preceding controller records that are reported per change.
const CAUSES_MAX: usize = 6;

pub(crate) struct ExplainedWait {
    pub(crate) wait: Wait,
    pub(crate) segments: Vec<Proof>,
}

#[derive(Debug)]
pub(crate) struct LayerStep<'a> {
    pub(crate) record: &'a StepRecord,
    pub(crate) began_us: i64,
    pub(crate) until_us: i64,
    pub(crate) end_us: i64,
    /// The most significant change of each partition.
    pub(crate) changes: BTreeMap<PartitionKey, &'a PartitionChange>,
    pub(crate) events: Vec<&'a LogEvent>,
    /// The number of its outages on partitions that were not observed.
    pub(crate) unobserved_waits: u64,
    /// Its outages from shortest to longest, followed by those that never ended.
    pub(crate) waits: Vec<Wait>,
    /// The same by partition.
    pub(crate) waits_by_partition: BTreeMap<PartitionKey, Vec<Wait>>,
    /// The index of the interval that each of `waits` is a share of.
    intervals: Vec<usize>,
    analysis: &'a Analysis,
    explainer: &'a OutageExplainer<'a>,
}

/// All steps that can cause a disturbance by themselves.
pub(crate) fn steps<'a>(
    analysis: &'a Analysis,
    explainer: &'a OutageExplainer<'a>,
) -> Vec<LayerStep<'a>> {
    let layers = &analysis.layers;
    let attribution = analysis.attribution();
    let mut by_window = vec![Vec::new(); attribution.windows.len()];
    for step_outage in &attribution.step_outages {
        if let Some(window) = step_outage.window {
            by_window[window].push(step_outage);
        }
    }
    let layer_step = |(at, window): (usize, &StepWindow)| {
        let within = |time_us: i64| (window.requested_us..window.until_us).contains(&time_us);
        let mut changes: BTreeMap<PartitionKey, &PartitionChange> = BTreeMap::new();
        for change in layers
            .log
            .changes()
            .iter()
            .filter(|change| within(change.written.earliest_us()))
        {
            let counts = changes.entry(change.partition).or_insert(change);
            if weight(change) >= weight(counts) {
                *counts = change;
            }
        }
        let (waits, unobserved_waits) = waits(analysis, explainer, &by_window[at]);
        let (waits, intervals): (Vec<Wait>, Vec<usize>) = waits.into_iter().unzip();
        let mut waits_by_partition: BTreeMap<PartitionKey, Vec<Wait>> = BTreeMap::new();
        for wait in &waits {
            waits_by_partition
                .entry(wait.partition)
                .or_default()
                .push(*wait);
        }
        Some(LayerStep {
            record: analysis
                .steps
                .get(window.step)
                .filter(|step| step.subject.members().is_none())?,
            began_us: window.requested_us,
            until_us: window.until_us,
            end_us: analysis.end_us(),
            changes,
            events: layers
                .log
                .events()
                .iter()
                .filter(|event| within(event.written.earliest_us()))
                .collect(),
            unobserved_waits,
            waits,
            waits_by_partition,
            intervals,
            analysis,
            explainer,
        })
    };
    attribution
        .windows
        .iter()
        .enumerate()
        .filter_map(layer_step)
        .collect()
}

/// Ranks the changes in one window. The last one that set a leader counts most, because that is the
/// leader that clients must find.
fn weight(change: &PartitionChange) -> u8 {
    match change.kind {
        ChangeKind::Created | ChangeKind::NewEpoch if change.after.leader.is_some() => 3,
        ChangeKind::Created | ChangeKind::NewEpoch => 2,
        ChangeKind::IsrShrunk => 1,
        ChangeKind::Other => 0,
    }
}

/// A step's shares of outages with their interval indices, and the number of shares on partitions
/// that were not observed.
fn waits(
    analysis: &Analysis,
    explainer: &OutageExplainer<'_>,
    step_outages: &[&StepOutage],
) -> (Vec<(Wait, usize)>, u64) {
    let mut waits = Vec::new();
    let mut unobserved = 0;
    for step_outage in step_outages {
        let Some((from_us, until_us)) = step_outage.share else {
            continue;
        };
        let interval = &analysis.intervals.intervals[step_outage.interval];
        match explainer.wait(interval) {
            Some(whole) => {
                waits.push((
                    Wait {
                        from_us,
                        until_us,
                        has_ended: whole.has_ended || until_us < whole.until_us,
                        ..whole
                    },
                    step_outage.interval,
                ));
            }
            None => unobserved += 1,
        }
    }
    waits.order_by_key(|(wait, _)| (!wait.has_ended, wait.until_us - wait.from_us));
    (waits, unobserved)
}

impl<'a> LayerStep<'a> {
    /// The wait at this position and its segments. `None`: the metadata log has nothing on its
    /// partition.
    pub(crate) fn path(&self, layers: &Layers, at: usize) -> Option<ExplainedWait> {
        let wait = *self
            .waits
            .get(at)
            .filter(|wait| !self.is_unobserved(layers, wait))?;
        let whole = self
            .explainer
            .explain(&self.analysis.intervals.intervals[self.intervals[at]]);
        let segments = whole
            .into_iter()
            .filter_map(|segment| segment.clipped(wait.from_us, wait.until_us));
        Some(ExplainedWait {
            wait,
            segments: segments.collect(),
        })
    }

    /// The change that ended a partition's wait, or should have: the last one by `until_us` that
    /// set a leader, else that shrank the ISR, else that removed the leader. It may lie after the
    /// step's own window.
    pub(crate) fn releasing(
        &self,
        layers: &'a Layers,
        partition: PartitionKey,
        until_us: i64,
    ) -> Option<&'a PartitionChange> {
        let within = |change: &&PartitionChange| {
            (self.began_us..=until_us).contains(&change.written.earliest_us())
        };
        let last = |wanted: u8| {
            layers
                .log
                .changes_of(partition)
                .rfind(|change| within(change) && weight(change) == wanted)
        };
        last(3).or_else(|| last(1)).or_else(|| last(2))
    }

    /// Whether the metadata log has nothing on the wait's partition.
    pub(crate) fn is_unobserved(&self, layers: &Layers, wait: &Wait) -> bool {
        let is_known = layers.log.state_at(wait.partition, wait.from_us).is_some();
        !is_known
            && self
                .releasing(layers, wait.partition, wait.until_us)
                .is_none()
    }

    /// The controller's records that led to a change. If the step's own nodes have any, only those
    /// and controller elections are kept. The record's whole batch is included, because a broker's
    /// fencing record comes after the leader changes that it causes.
    pub(crate) fn causes(
        &self,
        layers: &'a Layers,
        offset: i64,
        written: TimeBounds,
    ) -> Vec<&'a LogEvent> {
        let is_of_batch = |event: &LogEvent| {
            written.not_before_us.is_some() && event.written.not_before_us == written.not_before_us
        };
        let before = |event: &&LogEvent| {
            let is_before = event.offset <= offset || is_of_batch(event);
            is_before && event.node.is_some() && event.written.earliest_us() >= self.began_us
        };
        let mut causes: Vec<&LogEvent> = layers.log.events().iter().filter(before).collect();
        let is_on_step_node = |event: &&LogEvent| {
            event
                .node
                .is_some_and(|node| self.record.nodes.contains(&node))
        };
        if causes.iter().any(is_on_step_node) {
            causes.retain(|event| is_on_step_node(event) || event.kind == EventKind::Elected);
        }
        causes.drain(..causes.len().saturating_sub(CAUSES_MAX));
        causes
    }

    /// Whether a group still had records due at `until_us`, so that a change had to reach it.
    pub(crate) fn is_active(&self, group: &str, until_us: i64) -> bool {
        self.basis(group)
            .is_some_and(|basis| basis.due_until_us >= until_us)
    }

    /// How long a record of this producer may wait before a layer is reported as a bottleneck.
    pub(crate) fn bottleneck_us(&self, layers: &Layers, wait: Wait) -> i64 {
        self.basis(layers.index.group_name(wait.producer_key.group))
            .map_or(BOTTLENECK_US, |basis| basis.bottleneck_us)
    }

    fn basis(&self, group: &str) -> Option<&GroupBasis> {
        self.analysis
            .attribution()
            .basis
            .get(self.analysis.intervals.groups.find(group)?)
    }
}
