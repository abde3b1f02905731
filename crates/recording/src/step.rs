//! Reconstructs steps from their events: one row per executed step.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::event::{Event, TimedEvent};
use crate::steps::{Effect, Subject};
use chaos_common::ids::{BrokerId, StepNumber};

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepOutcome {
    /// Done and observed.
    Done,
    /// It changed nothing: fails the run.
    NoOp,
    /// The call failed.
    Failed,
    /// The call succeeded, but the change was not seen from outside in time.
    NotObserved,
    /// The run ended first.
    Cancelled,
}

/// The state of a step, accumulated from its events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepRecord {
    /// The step's number.
    pub step: StepNumber,
    /// The step that contains this one.
    pub parent: Option<StepNumber>,
    /// Round of a `repeat` or position in a `rolling`, from 1.
    pub round: Option<u32>,
    /// Such as `kill`.
    pub action: String,
    /// The target as written in the plan.
    pub target: String,
    pub effect: Effect,
    pub subject: Subject,
    /// The nodes that the target resolved to.
    pub nodes: Vec<BrokerId>,
    /// Whether the node was the active controller, if that could be queried.
    pub was_controller: Option<bool>,
    /// The time just before the call.
    pub requested_us: i64,
    /// When the call returned.
    pub acknowledged_us: Option<i64>,
    /// When the effect was confirmed from outside.
    pub observed_us: Option<i64>,
    /// `None` until the step ends.
    pub outcome: Option<StepOutcome>,
    /// A description of the observation and the outcome.
    pub detail: String,
}

/// All steps of a run, by number.
#[derive(Clone, Debug, Default)]
pub struct StepLedger {
    steps: BTreeMap<StepNumber, StepRecord>,
}

impl StepLedger {
    /// Applies an event and returns whether it concerned a step.
    pub fn fold(&mut self, timed: &TimedEvent) -> bool {
        if let Event::StepRequested {
            step,
            parent,
            round,
            action,
            target,
            nodes,
            was_controller,
            effect,
            subject,
        } = &timed.event
        {
            let record = StepRecord {
                step: *step,
                parent: *parent,
                round: *round,
                action: action.clone(),
                target: target.clone(),
                effect: *effect,
                subject: subject.clone(),
                nodes: nodes.clone(),
                was_controller: *was_controller,
                requested_us: timed.time_us,
                acknowledged_us: None,
                observed_us: None,
                outcome: None,
                detail: String::new(),
            };
            self.steps.insert(*step, record);
            return true;
        }
        match &timed.event {
            Event::StepAcknowledged { step } => {
                self.change(*step, |row| row.acknowledged_us = Some(timed.time_us));
            }
            Event::StepObserved { step, detail } => self.change(*step, |row| {
                row.observed_us = Some(timed.time_us);
                row.add_detail(detail);
            }),
            Event::StepFinished {
                step,
                outcome,
                detail,
            } => self.change(*step, |row| {
                row.outcome = Some(*outcome);
                row.add_detail(detail);
            }),
            _ => return false,
        }
        true
    }

    /// All steps in the order in which they started.
    pub fn steps(&self) -> impl Iterator<Item = &StepRecord> + Clone {
        self.steps.values()
    }

    /// The step with this number.
    pub fn get(&self, step: StepNumber) -> Option<&StepRecord> {
        self.steps.get(&step)
    }

    /// Whether there was no step at all.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Ignores the event if the step's `StepRequested` event was lost.
    fn change(&mut self, step: StepNumber, change: impl FnOnce(&mut StepRecord)) {
        if let Some(row) = self.steps.get_mut(&step) {
            change(row);
        }
    }
}

impl StepRecord {
    fn add_detail(&mut self, detail: &str) {
        if detail.is_empty() || self.detail == detail {
            return;
        }
        if !self.detail.is_empty() {
            self.detail.push_str("; ");
        }
        self.detail.push_str(detail);
    }
}

impl StepOutcome {
    /// The outcome's name in result files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::NoOp => "no_op",
            Self::Failed => "failed",
            Self::NotObserved => "not_observed",
            Self::Cancelled => "cancelled",
        }
    }
}
