//! What a run of steps tells about itself.

use std::fmt;

use crate::clock::Moment;
use crate::fault::operation::Operation;
use crate::fault::target::ResolvedNode;
use crate::ids::StepNumber;

/// Where a step belongs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The step that it is a part of; `None`: it stands in the plan by itself.
    pub parent: Option<StepNumber>,
    /// Which round of its parent, from 1: of `repeat`, or which node of `rolling`.
    pub round: Option<u32>,
}

/// A step that has started, and so has its number.
#[derive(Clone, Debug)]
pub(crate) struct NumberedStep {
    pub(crate) number: StepNumber,
    pub(crate) scope: Scope,
    /// Whether it only holds other steps together, so that counting both would count twice.
    pub(crate) is_group: bool,
    pub(crate) line: usize,
    pub(crate) operation: Operation,
}

/// How a step ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Done, and seen from outside.
    Done,
    /// It would have changed nothing, and was not tried.
    NoOp(String),
    /// It could not be done, its target does not exist, or what it waited for did not come in time.
    Failed(String),
    /// It was done, but nobody outside could see it in time.
    NotObserved(String),
}

impl Outcome {
    /// Whether the step did what it should. Anything else fails the run.
    #[must_use]
    pub fn is_done(&self) -> bool {
        *self == Self::Done
    }

    /// A word for tables.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::NoOp(_) => "no-op",
            Self::Failed(_) => "failed",
            Self::NotObserved(_) => "not-observed",
        }
    }

    /// Why it is not done; empty if it is.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Done => "",
            Self::NoOp(why) | Self::Failed(why) | Self::NotObserved(why) => why,
        }
    }
}

/// Receives the progress of steps, in this order for each. Called from several tasks; must return at once.
pub(crate) trait Observer: fmt::Debug + Send + Sync {
    /// Just before the call. `nodes` are those of its target at that moment.
    fn requested(&self, step: &NumberedStep, nodes: Vec<ResolvedNode>, at: Moment);

    /// The call returned, or the condition of a wait held.
    fn acknowledged(&self, step: StepNumber, at: Moment);

    /// The change was confirmed from outside. Not called for groups.
    fn observed(&self, step: StepNumber, at: Moment, detail: String);

    /// Always called, unless the run is cut off.
    fn finished(&self, step: StepNumber, at: Moment, outcome: Outcome);
}
