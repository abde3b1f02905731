//! The crate's own view of a plan. The public [`Plan`] is closed, so new kinds of step and new sections belong here.

use std::cell::LazyCell;

use super::model::{Action, Plan};
use crate::step::{self, Timed};

/// What a plan holds beyond the fields of [`Plan`].
pub(crate) struct Scenario {
    /// One for each of `Plan::steps`, in the same order.
    pub(crate) steps: Vec<Timed>,
}

impl Scenario {
    /// The public fields take precedence, since a program may have edited them. What they cannot express is read from `Plan::source`.
    pub(crate) fn of(plan: &Plan) -> Self {
        let source = LazyCell::new(|| super::read(&plan.source.path, &plan.source.text));
        let restore = |placeholder: &Action| {
            let (_, source) = source.as_ref().ok()?;
            let step = step::flatten(&source.steps).into_iter().find(|step| step.to_public().action == *placeholder)?;
            Some(step.operation.clone())
        };
        Self { steps: step::from_public(&plan.steps, &restore) }
    }
}
