//! Groups steps into episodes: a fault or admin change together with its repair.

use crate::layers::Layers;
use crate::roles::step_phrase;
use crate::window::StepWindow;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::joined;
use chaos_common::ids::BrokerId;
use chaos_recording::detected::Detected;
use chaos_recording::event::RunStarted;
use chaos_recording::step::{StepLedger, StepRecord};
use chaos_recording::steps::{Effect, NodeEffect, Subject};

/// Node faults of one kind that follow each other within this time are one fault.
const SIMULTANEOUS_US: i64 = SECOND_US;

#[derive(Clone, Debug)]
pub(crate) struct Episode {
    pub(super) first: StepRecord,
    /// Positions among the step windows, in order.
    pub(super) windows: Vec<usize>,
    pub(super) nodes: Vec<BrokerId>,
    /// When the last repair, or the change itself, was complete. `None`: never.
    pub(super) end_us: Option<i64>,
    unrepaired: Vec<StepRecord>,
}

impl Episode {
    pub(super) fn start_us(&self) -> i64 {
        self.first.requested_us
    }

    /// Whether it is a fault of the cluster or of a link.
    pub(super) fn is_fault(&self) -> bool {
        matches!(self.first.effect, Effect::Fault(_)) && self.first.subject.members().is_none()
    }

    /// A degraded link or node can stall clients at any time. The cluster settles without a node
    /// that is down.
    pub(super) fn is_degradation(&self) -> bool {
        self.first.effect == Effect::Fault(NodeEffect::Unchanged)
    }

    /// `kill broker 1`, `link 2 -> 1 black-hole`, `broker 2 restart at 10:02:17 UTC`.
    pub(super) fn name(&self, layers: &Layers, run: Option<&RunStarted>) -> String {
        let StepRecord { action, target, .. } = &self.first;
        let nodes: Vec<String> = self.nodes.iter().map(ToString::to_string).collect();
        let plural = if nodes.len() > 1 { "s" } else { "" };
        let nodes = nodes.join(", ");
        if let Some(kind) = Detected::named(action) {
            let what = match kind {
                Detected::LeaderMove => kind.describe(target),
                Detected::Down if self.end_us.is_some() => {
                    format!("broker{plural} {nodes} restart")
                }
                _ => format!("broker{plural} {nodes} {action}"),
            };
            return run
                .and_then(|run| run.time_of_day(self.start_us()))
                .map_or_else(|| what.clone(), |time| format!("{what} at {time}"));
        }
        format!("{action} {}", self.subject(layers))
            .trim_end()
            .to_owned()
    }

    /// What follows "during": `the kill of broker 1`, or the name of what a watch has detected.
    pub(super) fn phrase(&self, layers: &Layers, run: Option<&RunStarted>) -> String {
        if Detected::named(&self.first.action).is_some() {
            return self.name(layers, run);
        }
        step_phrase(&self.first.action, &self.subject(layers))
    }

    /// What the first step acts on.
    fn subject(&self, layers: &Layers) -> String {
        let target = &self.first.target;
        if matches!(self.first.subject, Subject::Protocol { .. }) {
            return target.trim_start_matches("all clients: ").to_owned();
        }
        if self.nodes.is_empty()
            || self.first.subject.is_link()
            || self.first.effect == Effect::AdminChange
        {
            return target.clone();
        }
        let role = if self
            .nodes
            .iter()
            .all(|node| layers.is_controller_only(*node))
        {
            layers.controller_role()
        } else {
            "broker"
        };
        let plural = if self.nodes.len() > 1 { "s" } else { "" };
        format!("{role}{plural} {}", joined(&self.nodes, ", "))
    }

    /// Whether a step is a further part of the same fault or change.
    fn continues_with(&self, step: &StepRecord, steps: &StepLedger) -> bool {
        let parent = match step.parent {
            Some(parent) if step.parent == self.first.parent => steps.get(parent),
            _ => None,
        };
        let is_simultaneous = |fault: &StepRecord| {
            fault.action == step.action && step.requested_us - fault.requested_us <= SIMULTANEOUS_US
        };
        parent.is_some_and(|parent| parent.effect != Effect::Group)
            || (!self.is_degradation()
                && step.subject.members() == self.first.subject.members()
                && self.unrepaired.first().is_some_and(is_simultaneous))
    }

    fn add(&mut self, window: usize, step: &StepRecord) {
        self.windows.push(window);
        if matches!(step.effect, Effect::Fault(_)) {
            self.unrepaired.push(step.clone());
        }
        self.end_us = self.unrepaired.is_empty().then(|| {
            step.observed_us
                .or(step.acknowledged_us)
                .unwrap_or(step.requested_us)
        });
    }
}

/// The episodes of a run, in order. A repair without a fault is an episode of its own.
pub(super) fn from_steps(steps: &StepLedger, windows: &[StepWindow]) -> Vec<Episode> {
    let mut episodes: Vec<Episode> = Vec::new();
    for (at, step) in windows
        .iter()
        .enumerate()
        .filter_map(|(at, window)| Some((at, steps.get(window.step)?)))
    {
        let mut has_repaired = false;
        for episode in episodes
            .iter_mut()
            .filter(|episode| episode.unrepaired.iter().any(|fault| repairs(step, fault)))
        {
            episode.unrepaired.retain(|fault| !repairs(step, fault));
            episode.add(at, step);
            has_repaired = true;
        }
        if has_repaired {
            continue;
        }
        let new = || Episode {
            first: step.clone(),
            windows: Vec::new(),
            nodes: Vec::new(),
            end_us: None,
            unrepaired: Vec::new(),
        };
        let mut episode = episodes
            .pop_if(|last| last.continues_with(step, steps))
            .unwrap_or_else(new);
        episode.nodes.extend(&step.nodes);
        episode.add(at, step);
        episodes.push(episode);
    }
    episodes
}

fn repairs(step: &StepRecord, fault: &StepRecord) -> bool {
    let (Effect::Repair(restored), Effect::Fault(broken)) = (step.effect, fault.effect) else {
        return false;
    };
    let covers = |outer: &StepRecord, inner: &StepRecord| {
        inner.nodes.iter().all(|node| outer.nodes.contains(node))
    };
    let fits = match (restored, broken) {
        (NodeEffect::Running, NodeEffect::Exited | NodeEffect::Paused)
        | (NodeEffect::Connected, NodeEffect::Disconnected) => true,
        (NodeEffect::Unchanged, NodeEffect::Unchanged) => step.action == fault.action,
        _ => false,
    };
    fits && step.subject.covers(&fault.subject) && (covers(step, fault) || covers(fault, step))
}
