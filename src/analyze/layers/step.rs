//! A step with the partition changes and other metadata records in its window, and the waits attributed to it.

use std::collections::BTreeMap;

use super::index::Part;
use super::log::{Change, Event, Kind, Noticed};
use super::order::Sight;
use super::path::{Segment, Wait};
use super::{Layers, ORDINARY_US, Scene};
use crate::analyze::outage::GroupBasis;
use crate::analyze::window::StepWindow;
use crate::record::step::StepRecord;

/// The most preceding controller records that are reported per change.
const CAUSES_MAX: usize = 6;

/// A wait and its explanation.
pub(crate) struct Path {
    pub(crate) wait: Wait,
    pub(crate) segments: Vec<Segment>,
}

/// A step without child steps.
#[derive(Debug)]
pub(crate) struct Step<'a> {
    pub(crate) record: &'a StepRecord,
    pub(crate) began_us: i64,
    pub(crate) until_us: i64,
    /// The end of the run.
    pub(crate) end_us: i64,
    /// The most significant change of each partition.
    pub(crate) changes: BTreeMap<Part, &'a Change>,
    pub(crate) events: Vec<&'a Event>,
    /// The number of its outages on partitions that were not observed.
    pub(crate) of_unknown_parts: u64,
    /// Its outages from shortest to longest, followed by those that never ended.
    pub(crate) waits: Vec<Wait>,
    /// The same by partition.
    pub(crate) waits_of: BTreeMap<Part, Vec<Wait>>,
    /// The index of the interval that each of `waits` is a share of.
    stretches: Vec<usize>,
    scene: Scene<'a>,
}

/// All steps that can cause a disturbance by themselves.
pub(crate) fn steps<'a>(layers: &'a Layers, scene: Scene<'a>) -> Vec<Step<'a>> {
    let of_window = |(at, window): (usize, &StepWindow)| {
        let within = |time_us: i64| (window.requested_us..window.until_us).contains(&time_us);
        let mut changes: BTreeMap<Part, &Change> = BTreeMap::new();
        for change in layers.log.changes().iter().filter(|change| within(change.made.earliest_us())) {
            let counts = changes.entry(change.part).or_insert(change);
            if weight(change) >= weight(counts) {
                *counts = change;
            }
        }
        let (waits, of_unknown_parts) = waits(scene, at);
        let (waits, stretches): (Vec<Wait>, Vec<usize>) = waits.into_iter().unzip();
        let mut waits_of: BTreeMap<Part, Vec<Wait>> = BTreeMap::new();
        waits.iter().for_each(|wait| waits_of.entry(wait.part).or_default().push(*wait));
        Some(Step {
            record: scene.steps.find(window.step).filter(|step| step.subject.members().is_none())?,
            began_us: window.requested_us,
            until_us: window.until_us,
            end_us: scene.end_us,
            changes,
            events: layers.log.events().iter().filter(|event| within(event.made.earliest_us())).collect(),
            of_unknown_parts,
            waits,
            waits_of,
            stretches,
            scene,
        })
    };
    scene.windows.iter().enumerate().filter_map(of_window).collect()
}

/// Ranks the changes in one window. The last one that set a leader counts most, because that is the leader that clients must find.
fn weight(change: &Change) -> u8 {
    match change.kind {
        Kind::Made | Kind::Led if change.after.leader.is_some() => 3,
        Kind::Made | Kind::Led => 2,
        Kind::Shrunk => 1,
        Kind::Other => 0,
    }
}

/// A step's shares of outages with their interval indices, and the number of shares on partitions that were not observed.
fn waits(scene: Scene<'_>, window: usize) -> (Vec<(Wait, usize)>, u64) {
    let (mut waits, mut unobserved) = (Vec::new(), 0);
    for hit in scene.hits.iter().filter(|hit| hit.window == Some(window)) {
        let Some((from_us, until_us)) = hit.share else { continue };
        match scene.explainer.wait(&scene.stretches.stretches[hit.stretch]) {
            Some(whole) => {
                let has_ended = whole.until_us.is_some() || until_us < scene.end_us;
                waits.push((Wait { from_us, until_us: has_ended.then_some(until_us), ..whole }, hit.stretch));
            }
            None => unobserved += 1,
        }
    }
    waits.sort_by_key(|(wait, _)| (wait.until_us.is_none(), wait.until_us.unwrap_or(scene.end_us) - wait.from_us));
    (waits, unobserved)
}

impl<'a> Step<'a> {
    /// The wait at this position and its segments. `None`: the metadata log has nothing on its partition.
    pub(crate) fn path(&self, layers: &Layers, at: usize) -> Option<Path> {
        let wait = *self.waits.get(at).filter(|wait| !self.is_unseen(layers, wait))?;
        let whole = self.scene.explainer.explain(&self.scene.stretches.stretches[self.stretches[at]]);
        let segments = whole.into_iter().filter_map(|segment| segment.clipped(wait.from_us, wait.until_us.unwrap_or(self.end_us)));
        Some(Path { wait, segments: segments.collect() })
    }

    /// The change that ended a partition's wait, or should have: the last one by `until_us` that set a leader, else that shrank the ISR,
    /// else that removed the leader. It may lie after the step's own window.
    pub(crate) fn releasing(&self, layers: &'a Layers, part: Part, until_us: i64) -> Option<&'a Change> {
        let within = |change: &&Change| (self.began_us..=until_us).contains(&change.made.earliest_us());
        let last = |least: u8| layers.log.changes_of(part).rfind(|change| within(change) && weight(change) == least);
        last(3).or_else(|| last(1)).or_else(|| last(2))
    }

    /// Whether the metadata log has nothing on the wait's partition.
    pub(crate) fn is_unseen(&self, layers: &Layers, wait: &Wait) -> bool {
        let is_known = layers.log.state_at(wait.part, wait.from_us).is_some();
        !is_known && self.releasing(layers, wait.part, wait.until_us.unwrap_or(self.end_us)).is_none()
    }

    /// The controller's records that led to a change. If the step's own nodes have any, only those and controller elections are kept. The
    /// record's whole batch is included, because a broker's fencing record comes after the leader changes that it causes.
    pub(crate) fn causes(&self, layers: &'a Layers, offset: i64, made: Sight) -> Vec<&'a Event> {
        let is_of_batch = |event: &Event| made.not_before_us.is_some() && event.made.not_before_us == made.not_before_us;
        let before = |event: &&Event| {
            let is_before = event.offset <= offset || is_of_batch(event);
            is_before && event.node.is_some() && event.made.earliest_us() >= self.began_us
        };
        let mut causes: Vec<&Event> = layers.log.events().iter().filter(before).collect();
        let is_own = |event: &&Event| event.node.is_some_and(|node| self.record.nodes.contains(&node));
        if causes.iter().any(is_own) {
            causes.retain(|event| is_own(event) || event.noticed == Noticed::Elected);
        }
        causes.drain(..causes.len().saturating_sub(CAUSES_MAX));
        causes
    }

    /// Whether a group still had records due at `until_us`, so that a change had to reach it.
    pub(crate) fn is_active(&self, group: &str, until_us: i64) -> bool {
        self.basis(group).is_some_and(|basis| basis.due_until_us >= until_us)
    }

    /// How long a record of this producer may wait before a layer is reported as a bottleneck.
    pub(crate) fn ordinary_us(&self, layers: &Layers, wait: Wait) -> i64 {
        self.basis(layers.index.group_name(wait.who.group)).map_or(ORDINARY_US, |basis| basis.ordinary_us)
    }

    fn basis(&self, group: &str) -> Option<&GroupBasis> {
        let number = self.scene.stretches.groups.iter().find(|(_, name)| *name == group).map(|(number, _)| number);
        number.and_then(|number| self.scene.basis.get(number))
    }
}
