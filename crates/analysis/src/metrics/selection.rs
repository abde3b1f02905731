//! Selects the parts of a run that lie in a window and in none of the excluded windows.

use std::collections::BTreeSet;

use super::Unknown;
use crate::parts::{RunPart, RunParts};
use chaos_common::clock::SECOND_US;
use chaos_common::ids::StepNumber;
use chaos_common::ordering::CollectTree;
use chaos_model::Window;
use chaos_recording::step::StepLedger;

/// Every step has a part of its own here, even beyond the limit and if it has child steps.
type PartSet = BTreeSet<RunPart>;

/// A window minus the excluded windows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selection {
    included: PartSet,
    excluded: PartSet,
    steady_us: i64,
    /// Steps beyond the limit, which share their per-second metrics.
    more_steps: BTreeSet<StepNumber>,
    has_exceptions: bool,
}

impl Selection {
    /// Selects `window` minus `except`. An excluded window whose step never ran is ignored.
    ///
    /// # Errors
    /// If no step of the window ran, or the whole window is excluded.
    pub(super) fn of(
        window: &Window,
        except: &[Window],
        steps: &StepLedger,
        parts: &RunParts,
    ) -> Result<Self, Unknown> {
        let whole = parts_of(window, steps);
        if whole.is_empty() && matches!(window, Window::Step(_) | Window::Action(_)) {
            return Err(Unknown::Step(window.to_string()));
        }
        let excluded: PartSet = except
            .iter()
            .flat_map(|window| parts_of(window, steps))
            .collect_tree();
        let included = &whole - &excluded;
        if included.is_empty() && !whole.is_empty() {
            return Err(Unknown::NothingLeft);
        }
        let steady_us = parts.steady_us();
        let more_steps = parts.more_steps().collect_tree();
        Ok(Self {
            included,
            excluded,
            steady_us,
            more_steps,
            has_exceptions: !except.is_empty(),
        })
    }

    pub(super) fn has_exceptions(&self) -> bool {
        self.has_exceptions
    }

    /// A predicate for the selected parts of the run. A part shared by several steps is selected
    /// only if all of them are.
    ///
    /// # Errors
    /// If only some of the steps that share a part are selected, because their seconds cannot be
    /// separated.
    pub(super) fn parts(&self) -> Result<impl Fn(RunPart) -> bool + Copy, Unknown> {
        let shared = self
            .more_steps
            .iter()
            .filter(|step| self.contains(**step))
            .count();
        if shared > 0 && shared < self.more_steps.len() {
            return Err(Unknown::TooManySteps);
        }
        Ok(move |part| {
            if part == RunPart::MoreSteps {
                shared > 0
            } else {
                self.included.contains(&part)
            }
        })
    }

    pub(super) fn contains(&self, step: StepNumber) -> bool {
        self.included.contains(&RunPart::Step(step))
    }

    /// Whether an outage is selected: by its step, or by its start time if it has none.
    pub(super) fn contains_outage(&self, step: Option<StepNumber>, first_due_us: i64) -> bool {
        self.included.contains(&self.part_of(step, first_due_us))
    }

    /// Whether such an outage lies in an excluded window.
    pub(super) fn excludes(&self, step: Option<StepNumber>, first_due_us: i64) -> bool {
        self.excluded.contains(&self.part_of(step, first_due_us))
    }

    fn part_of(&self, step: Option<StepNumber>, first_due_us: i64) -> RunPart {
        match step {
            Some(step) => RunPart::Step(step),
            None if first_due_us < 0 => RunPart::Warmup,
            None if first_due_us < self.steady_us.div_euclid(SECOND_US) * SECOND_US => {
                RunPart::Baseline
            }
            None => RunPart::After,
        }
    }
}

fn parts_of(window: &Window, steps: &StepLedger) -> PartSet {
    let all = steps.steps().map(|step| RunPart::Step(step.step));
    let with_children = |pick: &dyn Fn(StepNumber) -> bool| {
        let own_or_above = |step: &StepNumber| {
            std::iter::successors(Some(*step), |step| steps.get(*step)?.parent).any(pick)
        };
        steps
            .steps()
            .map(|step| step.step)
            .filter(own_or_above)
            .map(RunPart::Step)
            .collect_tree()
    };
    match window {
        Window::WarmUp => [RunPart::Warmup].into(),
        Window::Baseline => [RunPart::Baseline].into(),
        Window::After => all.chain([RunPart::After]).collect_tree(),
        Window::Run => all
            .chain([RunPart::Warmup, RunPart::Baseline, RunPart::After])
            .collect_tree(),
        Window::Steps => all.collect_tree(),
        Window::Step(number) => {
            let at = usize::try_from(*number)
                .unwrap_or(usize::MAX)
                .saturating_sub(1);
            let step = steps
                .steps()
                .filter(|step| step.parent.is_none())
                .nth(at)
                .map(|step| step.step);
            with_children(&|other| Some(other) == step)
        }
        Window::Action(action) => {
            with_children(&|step| steps.get(step).is_some_and(|step| step.action == *action))
        }
    }
}
