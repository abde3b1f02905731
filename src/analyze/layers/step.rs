//! A step with what belongs to it: the partitions that the controller's log changed in its window, what the controller noticed then, and the
//! producers whose records waited because of it.

use std::collections::BTreeMap;

use super::index::Part;
use super::log::{Change, Event, Kind, Noticed};
use super::order::Sight;
use super::path::{Segment, Wait};
use super::{Layers, ORDINARY_US, Scene};
use crate::analyze::outage::GroupBasis;
use crate::analyze::window::StepWindow;
use crate::record::step::StepRecord;

/// What the controller noticed last is told up to so many times per change.
const CAUSES_MAX: usize = 6;

/// A wait and its explanation.
pub(crate) struct Path {
    pub(crate) wait: Wait,
    pub(crate) segments: Vec<Segment>,
}

/// A step without parts.
#[derive(Debug)]
pub(crate) struct Step<'a> {
    pub(crate) record: &'a StepRecord,
    pub(crate) began_us: i64,
    pub(crate) until_us: i64,
    /// The end of the run.
    pub(crate) end_us: i64,
    /// Of each partition that changed, the change that counts.
    pub(crate) changes: BTreeMap<Part, &'a Change>,
    pub(crate) events: Vec<&'a Event>,
    /// Its own outages of partitions of which nobody saw anything.
    pub(crate) of_unknown_parts: u64,
    /// Its own outages, the worst last: the longest, and after them those that did not end.
    pub(crate) waits: Vec<Wait>,
    /// The same by partition.
    pub(crate) waits_of: BTreeMap<Part, Vec<Wait>>,
    /// The stretch that each of `waits` is a share of.
    stretches: Vec<usize>,
    scene: Scene<'a>,
}

/// All steps that can disturb by themselves.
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

/// Of several changes in one window, the last one that gave a leader counts most: that is whom clients have to find.
fn weight(change: &Change) -> u8 {
    match change.kind {
        Kind::Made | Kind::Led if change.after.leader.is_some() => 3,
        Kind::Made | Kind::Led => 2,
        Kind::Shrunk => 1,
        Kind::Other => 0,
    }
}

/// A step's shares of outages with their stretches, and the number of shares on partitions that were not observed.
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

    /// The change that let a waiting partition be served again (or should have): the last one with a leader up to a time, else the last one that
    /// took a replica out of its ISR, else the last one that left it without a leader. It need not lie in the step's own window.
    pub(crate) fn releasing(&self, layers: &'a Layers, part: Part, until_us: i64) -> Option<&'a Change> {
        let within = |change: &&Change| (self.began_us..=until_us).contains(&change.made.earliest_us());
        let last = |least: u8| layers.log.changes_of(part).rfind(|change| within(change) && weight(change) == least);
        last(3).or_else(|| last(1)).or_else(|| last(2))
    }

    /// Whether the controller's log was seen to say nothing of what a record waited for.
    pub(crate) fn is_unseen(&self, layers: &Layers, wait: &Wait) -> bool {
        let is_known = layers.log.state_at(wait.part, wait.from_us).is_some();
        !is_known && self.releasing(layers, wait.part, wait.until_us.unwrap_or(self.end_us)).is_none()
    }

    /// What the controller noticed before a record, as far as it is about the step's own nodes or about controllers, if any is. What it noticed
    /// stands behind what follows from it in the log, in the same batch: a broker is fenced after its leaderships are moved.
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

    /// Whether a group's records were still due so long after the fault that a change had to reach it.
    pub(crate) fn is_active(&self, group: &str, until_us: i64) -> bool {
        self.basis(group).is_some_and(|basis| basis.due_until_us >= until_us)
    }

    /// How long a record of the producer that waited may wait without anything being told as having held it up.
    pub(crate) fn ordinary_us(&self, layers: &Layers, wait: Wait) -> i64 {
        self.basis(layers.index.group_name(wait.who.group)).map_or(ORDINARY_US, |basis| basis.ordinary_us)
    }

    fn basis(&self, group: &str) -> Option<&GroupBasis> {
        let number = self.scene.stretches.groups.iter().find(|(_, name)| *name == group).map(|(number, _)| number);
        number.and_then(|number| self.scene.basis.get(number))
    }
}
