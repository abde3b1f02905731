//! Progress and outcomes of running steps.

use std::fmt;
use std::time::Duration;

use crate::fault::operation::Operation;
use crate::fault::target::ResolvedNode;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, StepNumber};

/// The position of a step within its parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The enclosing step; `None` for a top-level step.
    pub parent: Option<StepNumber>,
    /// The iteration of a `repeat` parent, or the position of the node in a `rolling` parent.
    /// Starts at 1.
    pub round: Option<u32>,
}

#[derive(Clone, Debug)]
pub struct NumberedStep {
    pub number: StepNumber,
    pub scope: Scope,

    pub operation: Operation,
}

/// How a step ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The step was applied and its effect was observed.
    Done,
    /// The step was skipped because it would have changed nothing.
    NoOp(String),
    /// The step could not be applied, its target does not exist, or its wait timed out.
    Failed(String),
    /// The step was applied, but its effect was not observed in time.
    NotObserved(String),
}

impl Outcome {
    /// Whether the step succeeded. Any other outcome fails the run.
    pub(crate) fn is_done(&self) -> bool {
        *self == Self::Done
    }

    /// A short label for tables.
    #[cfg(test)]
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::NoOp(_) => "no-op",
            Self::Failed(_) => "failed",
            Self::NotObserved(_) => "not-observed",
        }
    }

    /// Why the step did not succeed; empty if it did.
    pub fn reason(&self) -> &str {
        match self {
            Self::Done => "",
            Self::NoOp(why) | Self::Failed(why) | Self::NotObserved(why) => why,
        }
    }
}

/// Receives the progress of each step, in the order of these methods. Called from several tasks;
/// must not block.
pub trait StepObserver: fmt::Debug + Send + Sync {
    /// Called just before the step acts. `nodes` are the nodes that its target resolved to.
    fn requested(&self, step: &NumberedStep, nodes: Vec<ResolvedNode>, at: Moment);

    /// The call returned, or the condition of a wait held.
    fn acknowledged(&self, step: StepNumber, at: Moment);

    /// The change was confirmed from outside. Not called for groups.
    fn observed(&self, step: StepNumber, at: Moment, detail: String);

    /// A broker that is down has lost its whole disk, or what it had not flushed.
    fn removed_data(&self, _node: BrokerId, _is_whole_disk: bool, _at: Moment) {}

    /// A node that was started this long ago runs, and does not serve yet.
    fn still_starting(&self, _node: BrokerId, _elapsed: Duration, _at: Moment) {}

    /// Always called, unless the run is cut off.
    fn finished(&self, step: StepNumber, at: Moment, outcome: Outcome);
}
