//! Selects the parts of a run that lie in a window and in none of the excluded windows.

use std::collections::BTreeSet;

use super::Unknown;
use crate::analyze::parts::{RunPart, RunParts};
use crate::clock::SECOND_US;
use crate::ids::StepNumber;
use crate::model::Window;
use crate::ordering::CollectTree;
use crate::record::step::StepLedger;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct PartSet {
    warm_up: bool,
    baseline: bool,
    /// The time after the baseline and before the first step.
    after: bool,
    steps: BTreeSet<StepNumber>,
}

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
    pub(super) fn of(window: &Window, except: &[Window], steps: &StepLedger, parts: &RunParts) -> Result<Self, Unknown> {
        let mut included = PartSet::of(window, steps);
        if included.steps.is_empty() && matches!(window, Window::Step(_) | Window::Action(_)) {
            return Err(Unknown::Step(window.to_string()));
        }
        let mut excluded = PartSet::default();
        except.iter().for_each(|window| excluded.add(PartSet::of(window, steps)));
        let before = included.clone();
        included.remove(&excluded);
        if included == PartSet::default() && before != included {
            return Err(Unknown::NothingLeft);
        }
        let (steady_us, more_steps) = (parts.steady_us(), parts.more_steps().collect_tree());
        Ok(Self { included, excluded, steady_us, more_steps, has_exceptions: !except.is_empty() })
    }

    pub(super) fn has_exceptions(&self) -> bool {
        self.has_exceptions
    }

    /// A predicate for the selected parts of the run. A part shared by several steps is selected only if all of them are.
    ///
    /// # Errors
    /// If only some of the steps that share a part are selected, because their seconds cannot be separated.
    pub(super) fn parts(&self) -> Result<impl Fn(RunPart) -> bool + Copy, Unknown> {
        let shared = self.more_steps.intersection(&self.included.steps).count();
        if shared > 0 && shared < self.more_steps.len() {
            return Err(Unknown::TooManySteps);
        }
        Ok(|part| match part {
            RunPart::Warmup => self.included.warm_up,
            RunPart::Baseline => self.included.baseline,
            RunPart::After => self.included.after,
            RunPart::Step(step) => self.included.steps.contains(&step),
            RunPart::MoreSteps => !self.more_steps.is_empty() && self.more_steps.is_subset(&self.included.steps),
        })
    }

    pub(super) fn contains(&self, step: StepNumber) -> bool {
        self.included.steps.contains(&step)
    }

    /// Whether an outage is selected: by its step, or by its start time if it has none.
    pub(super) fn contains_outage(&self, step: Option<StepNumber>, first_due_us: i64) -> bool {
        self.included.contains(step, first_due_us, self.steady_us)
    }

    /// Whether such an outage lies in an excluded window.
    pub(super) fn excludes(&self, step: Option<StepNumber>, first_due_us: i64) -> bool {
        self.excluded.contains(step, first_due_us, self.steady_us)
    }
}

impl PartSet {
    fn of(window: &Window, steps: &StepLedger) -> Self {
        let all = || steps.steps().map(|step| step.step).collect_tree();
        let whole = |pick: &dyn Fn(StepNumber) -> bool| {
            let own_or_above = |step: StepNumber| {
                let mut next = Some(step);
                while let Some(step) = next {
                    if pick(step) {
                        return true;
                    }
                    next = steps.get(step).and_then(|step| step.parent);
                }
                false
            };
            steps.steps().map(|step| step.step).filter(|step| own_or_above(*step)).collect_tree()
        };
        let none = Self::default();
        match window {
            Window::WarmUp => Self { warm_up: true, ..none },
            Window::Baseline => Self { baseline: true, ..none },
            Window::After => Self { after: true, steps: all(), ..none },
            Window::Run => Self { warm_up: true, baseline: true, after: true, steps: all() },
            Window::Steps => Self { steps: all(), ..none },
            Window::Step(number) => {
                let at = usize::try_from(*number).unwrap_or(usize::MAX).saturating_sub(1);
                let step = steps.steps().filter(|step| step.parent.is_none()).nth(at).map(|step| step.step);
                Self { steps: whole(&|other| Some(other) == step), ..none }
            }
            Window::Action(action) => {
                let is_action = |step: StepNumber| steps.get(step).is_some_and(|step| step.action == *action);
                Self { steps: whole(&is_action), ..none }
            }
        }
    }

    fn add(&mut self, other: Self) {
        self.warm_up |= other.warm_up;
        self.baseline |= other.baseline;
        self.after |= other.after;
        self.steps.extend(other.steps);
    }

    fn remove(&mut self, other: &Self) {
        self.warm_up &= !other.warm_up;
        self.baseline &= !other.baseline;
        self.after &= !other.after;
        self.steps.retain(|step| !other.steps.contains(step));
    }

    fn contains(&self, step: Option<StepNumber>, first_due_us: i64, steady_us: i64) -> bool {
        match step {
            Some(step) => self.steps.contains(&step),
            None if first_due_us < 0 => self.warm_up,
            None if first_due_us < steady_us.div_euclid(SECOND_US) * SECOND_US => self.baseline,
            None => self.after,
        }
    }
}
