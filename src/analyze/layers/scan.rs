//! Finds layers that lagged although their dependencies had caught up, whether or not a record waited: the quorum, a node, a broker's
//! cache, a leader, or a group's caches after a topic grew.

use super::findings::NOT_ASKED;
use super::index::Part;
use super::log::{Change, Kind};
use super::stages::{Stage, Stages};
use super::step::Step;
use super::{Layers, QUIET_ORDINARY_US};
use crate::ids::BrokerId;
use crate::record::fact::StepOutcome;
use crate::record::layer::Layer;

/// A layer that caught up late, or never.
#[derive(Clone, Debug)]
pub(crate) struct Late<'a> {
    pub(crate) layer: Layer,
    pub(crate) node: Option<BrokerId>,
    pub(crate) group: Option<u32>,
    /// The partition change, if there is one.
    pub(crate) change: Option<&'a Change>,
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

impl Late<'_> {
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

    pub(crate) fn part(&self) -> Option<Part> {
        self.change.map(|change| change.part)
    }

    pub(crate) fn for_us(&self, step: &Step<'_>) -> i64 {
        self.until_us.unwrap_or(step.end_us) - self.since_us
    }
}

/// Explains a step without any metadata record: either the quorum was lost, or an admin request failed.
pub(crate) fn without_record<'a>(layers: &Layers, step: &Step<'a>) -> Option<Late<'a>> {
    if !step.changes.is_empty() || !step.events.is_empty() {
        return None;
    }
    if let Some(lost_us) = layers.quorum.lost_since_us().filter(|lost_us| *lost_us < step.until_us) {
        let late = Late { is_without_controller: true, ..Late::new(Layer::Committed, lost_us.max(step.began_us), None) };
        return (late.for_us(step) > QUIET_ORDINARY_US).then_some(late);
    }
    let is_refused = matches!(step.record.outcome, Some(StepOutcome::Failed | StepOutcome::NotObserved)) && step.record.nodes.is_empty();
    let until_us = Some(step.until_us).filter(|until_us| *until_us < step.end_us);
    is_refused.then(|| Late::new(Layer::Detected, step.began_us, until_us))
}

/// The stages of a change that caught up late or never.
pub(crate) fn of_stages<'a>(layers: &Layers, step: &Step<'_>, change: Option<&'a Change>, offset: i64, stages: &Stages) -> Vec<Late<'a>> {
    let mut late = Vec::new();
    for (at, stage) in stages.stages.iter().enumerate() {
        let Some(stage) = stage else { continue };
        late.extend(match stage.layer {
            // No client needs to know that a replica has rejoined the ISR.
            Layer::BrokerCache if change.is_some_and(|change| change.kind == Kind::Other) => None,
            Layer::Committed | Layer::Fetched | Layer::BrokerCache | Layer::Servable => of_node(layers, step, stages, at, stage),
            // The waits already show which clients a new leader affects.
            Layer::ClientCache if change.is_none_or(|change| change.kind == Kind::Made) => of_group(step, stages, at, stage),
            _ => None,
        });
    }
    for late in &mut late {
        (late.change, late.offset) = (change, Some(offset));
    }
    late
}

/// The more severe of two: stuck before merely late. Among stuck layers the one that others depend on wins, and among late ones the longer
/// delay.
pub(crate) fn weightier<'a>(step: &Step<'_>, one: Option<Late<'a>>, other: Late<'a>) -> Late<'a> {
    let rank = |late: &Late<'_>| match late.until_us {
        None => (0, late.layer, late.since_us),
        Some(_) => (1, Layer::Detected, -late.for_us(step)),
    };
    match one {
        Some(one) if rank(&one) <= rank(&other) => one,
        _ => other,
    }
}

fn of_node<'a>(layers: &Layers, step: &Step<'_>, stages: &Stages, at: usize, stage: &Stage) -> Option<Late<'a>> {
    let since_us = stages.ready_us(at)?;
    let until_us = stages.placed[at].no_later_us;
    if let Some(node) = stage.node {
        // A node that was down or has just started is not stuck.
        if !layers.nodes.is_settled(node, since_us) || layers.nodes.was_down(node, since_us, until_us.unwrap_or(step.end_us)) {
            return None;
        }
        if stage.layer == Layer::Servable && stage.what == NOT_ASKED {
            return None;
        }
    }
    let lost_us = layers.quorum.lost_since_us();
    let is_without_controller = stage.layer == Layer::Committed && until_us.is_none() && lost_us.is_some();
    let since_us = if is_without_controller { since_us.max(lost_us.unwrap_or(since_us)) } else { since_us };
    let late = Late { node: stage.node, what: stage.what.clone(), is_without_controller, ..Late::new(stage.layer, since_us, until_us) };
    (late.for_us(step) > QUIET_ORDINARY_US).then_some(late)
}

/// A group whose caches do not show that a topic has grown.
fn of_group<'a>(step: &Step<'_>, stages: &Stages, at: usize, stage: &Stage) -> Option<Late<'a>> {
    // Start when the first broker had the change, because from then on a Metadata request could have returned it.
    let knew = stages.shown().filter(|(stage, _)| stage.layer == Layer::BrokerCache).filter_map(|(_, placed)| placed.no_later_us).min();
    let committed = stages.shown().find(|(stage, _)| stage.layer == Layer::Committed).and_then(|(_, placed)| placed.no_later_us);
    let since_us = knew.or(committed)?;
    let until_us = stages.placed[at].time_us.filter(|_| stage.never == 0);
    let producers = (stage.never, stage.never + stage.times_us.len() as u64);
    let late = Late { group: stage.group, producers, ..Late::new(Layer::ClientCache, since_us, until_us) };
    (late.for_us(step) > QUIET_ORDINARY_US).then_some(late)
}
