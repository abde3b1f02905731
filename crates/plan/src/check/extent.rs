//! The phases, steps and step parts that a window covers, derived from the plan alone.
//!
//! This is only enough to decide whether one window contains another. `analysis::metrics` selects a
//! run's metrics from its recorded steps.

use std::collections::BTreeSet;

use chaos_common::ordering::CollectTree;
use chaos_model::Window;
use chaos_recording::steps::Effect;
use chaos_steps::fault::operation::{Operation, TimedStep, Work};

/// A step that changes the cluster, or one part of it if it has parts. The parts cover the step's
/// whole duration.
#[derive(Clone, Debug)]
struct StepPart {
    /// The step's number in the plan, from 1.
    step: usize,
    /// The actions from the top-level step down to this part.
    actions: Vec<&'static str>,
}

/// All step parts, in execution order.
#[derive(Clone, Debug, Default)]
pub(super) struct StepParts(Vec<StepPart>);

/// The phases and step parts that a window covers.
pub(super) type Extent = BTreeSet<Period>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Period {
    Phase(&'static str),
    /// Its index among the step parts.
    StepPart(usize),
}

impl StepParts {
    pub(super) fn of(steps: &[TimedStep]) -> Self {
        let mut step_parts = Self::default();
        for (step, number) in steps.iter().zip(1..) {
            step_parts.add(step, number, &[]);
        }
        step_parts
    }

    fn add(&mut self, step: &TimedStep, number: usize, ancestors: &[&'static str]) {
        let Operation {
            kind, parts, work, ..
        } = &step.operation;
        let step_part = |actions: Vec<&'static str>| StepPart {
            step: number,
            actions,
        };
        let path = [ancestors, &[kind.name]].concat();
        match work {
            _ if kind.effect == Effect::Wait => {}
            Work::Repeat(_, steps) => {
                for step in steps {
                    self.add(step, number, &path);
                }
            }
            _ if parts.is_empty() => self.0.push(step_part(path)),
            _ => self.0.extend(
                parts
                    .iter()
                    .map(|part| step_part([&path[..], &[part.name]].concat())),
            ),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn actions(&self) -> BTreeSet<&'static str> {
        self.0
            .iter()
            .flat_map(|step_part| &step_part.actions)
            .copied()
            .collect_tree()
    }

    pub(super) fn extent(&self, window: &Window) -> Extent {
        let phases: &[&str] = match window {
            Window::WarmUp => &["warm-up"],
            Window::Baseline => &["baseline"],
            Window::After => &["after"],
            Window::Run => &["warm-up", "baseline", "after"],
            Window::Steps | Window::Step(_) | Window::Action(_) => &[],
        };
        let covers = |step_part: &StepPart| match window {
            Window::WarmUp | Window::Baseline => false,
            Window::After | Window::Run | Window::Steps => true,
            Window::Step(number) => usize::try_from(*number) == Ok(step_part.step),
            Window::Action(action) => step_part.actions.contains(&action.as_str()),
        };
        let step_parts = (0..self.0.len())
            .filter(|index| covers(&self.0[*index]))
            .map(Period::StepPart);
        phases
            .iter()
            .copied()
            .map(Period::Phase)
            .chain(step_parts)
            .collect_tree()
    }
}
