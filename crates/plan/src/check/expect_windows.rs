//! `window` and `except` of `[[expect]]`: checks that the plan has the window and that the metric
//! supports it.

use std::collections::BTreeSet;

use chaos_config::grammar::problem::{Problem, list};
use chaos_config::grammar::raw::{At, Fields};
use chaos_model::{MetricId, Window, Windows};
use chaos_recording::steps::Effect;
use chaos_steps::fault::operation::TimedStep;

use super::extent::{Extent, StepParts};
use chaos_steps::plan_state::PlanState;

pub(super) struct PlanWindows<'a> {
    /// `None` if a step is invalid, in which case windows are not checked against the steps.
    steps: Option<&'a [TimedStep]>,
    parts: StepParts,
    actions: BTreeSet<&'static str>,
}

impl<'a> PlanWindows<'a> {
    pub(super) fn of(steps: Option<&'a [TimedStep]>) -> Self {
        let parts = StepParts::of(steps.unwrap_or_default());
        Self {
            steps,
            actions: parts.actions(),
            parts,
        }
    }

    /// The window of an expectation, or the metric's default window if none is given.
    pub(super) fn read(
        &self,
        fields: &Fields<'_>,
        metric: Option<MetricId>,
        plan_state: &PlanState<'_>,
    ) -> Option<Window> {
        let Some(text) = fields.text("window") else {
            return metric
                .filter(|_| !fields.has("window"))
                .and_then(|metric| self.default_window(fields, metric));
        };
        let window = self.known(&text, plan_state)?;
        let Some(metric) = metric.filter(|metric| !metric.info().windows.know(&window)) else {
            return Some(window);
        };
        let problem = Problem::error(
            text.span,
            format!("`{}` is not measured over `{window}`", metric.name()),
        );
        plan_state.report(problem.hint(window_hint(metric.info().windows)));
        None
    }

    /// The metric's default window, if the plan has it.
    fn default_window(&self, fields: &Fields<'_>, metric: MetricId) -> Option<Window> {
        let info = metric.info();
        if info.window != Window::Steps || self.steps.is_none() || !self.parts.is_empty() {
            return Some(info.window.clone());
        }
        let message = format!(
            "`{}` is measured over steps, but the plan has no step that changes the cluster",
            info.name
        );
        let hint = if info.windows.know(&Window::Run) {
            "add a `[[step]]`, or set `window = \"run\"`"
        } else {
            "add a `[[step]]`"
        };
        fields.reject("metric", message, hint);
        None
    }

    pub(super) fn read_exceptions(
        &self,
        fields: &Fields<'_>,
        metric: Option<MetricId>,
        from: Option<&Window>,
        plan_state: &PlanState<'_>,
    ) -> Vec<Window> {
        let texts = fields.texts("except").unwrap_or_default();
        let exception = |text: &At<&str>| {
            let window = self.known(text, plan_state)?;
            let Some(metric) =
                metric.filter(|metric| !metric.info().windows.can_leave_out(&window))
            else {
                return Some(window);
            };
            let problem = Problem::error(
                text.span.clone(),
                format!("`{}` does not support excluding `{window}`", metric.name()),
            );
            plan_state.report(problem.hint(except_hint(metric.info().windows)));
            None
        };
        let windows: Vec<Window> = texts.iter().filter_map(exception).collect();
        if let (Some(metric), Some(from)) = (metric, from)
            && self.steps.is_some()
            && !windows.is_empty()
            && windows.len() == texts.len()
        {
            self.check_exceptions(&texts, &windows, (metric, from), plan_state);
        }
        windows
    }

    /// Each exception must exclude something, and together they must not exclude the whole window.
    fn check_exceptions(
        &self,
        texts: &[At<&str>],
        windows: &[Window],
        (metric, from): (MetricId, &Window),
        plan_state: &PlanState<'_>,
    ) {
        let outer = self.parts.extent(from);
        let mut excluded = Extent::default();
        for (text, window) in texts.iter().zip(windows) {
            let extent = self.parts.extent(window);
            // An outage is excluded by the step in which it began, and may extend into the windows
            // of other steps.
            let may_reach = is_outage_metric(metric) && from.is_of_steps() && window.is_of_steps();
            if !may_reach && extent.is_disjoint(&outer) {
                let problem = Problem::error(
                    text.span.clone(),
                    format!("`{window}` is not part of `{from}`, so excluding it has no effect"),
                );
                plan_state
                    .report(problem.hint("remove it from `except`, or choose another `window`"));
            }
            excluded.extend(extent);
        }
        if let Some(last) = texts.last()
            && outer.is_subset(&excluded)
        {
            let names: Vec<String> = windows.iter().map(|window| format!("`{window}`")).collect();
            let message = format!(
                "excluding {} leaves the window `{from}` empty",
                names.join(", ")
            );
            plan_state.report(
                Problem::error(last.span.clone(), message).hint(except_hint(metric.info().windows)),
            );
        }
    }

    /// The window, if the plan has it.
    fn known(&self, text: &At<&str>, plan_state: &PlanState<'_>) -> Option<Window> {
        let window = Window::read(text.value);
        let Some(steps) = self.steps else {
            return Some(window);
        };
        let problem = |message: String| Problem::error(text.span.clone(), message);
        let found = match &window {
            Window::Step(number) => {
                let step = usize::try_from(*number)
                    .ok()
                    .and_then(|number| steps.get(number - 1));
                match step {
                    Some(step) if step.operation.effect() == Effect::Wait => Err(problem(format!(
                        "step {number} is a `wait`, which has no window"
                    ))
                    .hint("use the preceding step")),
                    Some(_) => Ok(()),
                    None => {
                        Err(problem(format!("step {number} does not exist")).hint(describe(steps)))
                    }
                }
            }
            Window::Steps if self.parts.is_empty() => Err(problem(
                "the plan has no step that changes the cluster".to_owned(),
            )
            .hint("add a `[[step]]`, or choose another window")),
            Window::Action(action) if !self.actions.contains(action.as_str()) => {
                let known = Window::NAMES
                    .into_iter()
                    .chain(["step 1"])
                    .chain(self.actions.iter().copied());
                Err(problem(format!("unknown window `{action}`")).did_you_mean(action, known))
            }
            _ => Ok(()),
        };
        found.map_err(|problem| plan_state.report(problem)).ok()?;
        Some(window)
    }
}

fn is_outage_metric(metric: MetricId) -> bool {
    matches!(
        metric,
        MetricId::Outage(_) | MetricId::OutageStalled | MetricId::OutageHang
    )
}

fn describe(steps: &[TimedStep]) -> String {
    let named: Vec<String> = steps
        .iter()
        .take(STEPS_SHOWN_MAX)
        .zip(1..)
        .map(|(step, number)| format!("{number} {}", step.operation.summary))
        .collect();
    match steps.len() {
        0 => "add a `[[step]]`, or choose another window".to_owned(),
        count if count > STEPS_SHOWN_MAX => format!(
            "steps in execution order: {} and so on up to {count}",
            named.join("; ")
        ),
        _ => format!("steps in execution order: {}", named.join("; ")),
    }
}

const STEPS_SHOWN_MAX: usize = 5;

fn window_hint(windows: Windows) -> String {
    let names = match windows {
        Windows::Any => return "this metric supports every window".to_owned(),
        Windows::OfSteps => {
            return "this metric supports `steps`, `step 1`, or an action such as `kill`"
                .to_owned();
        }
        Windows::Phases => list(&["baseline", "after", "run"]),
        Windows::Run => list(&["run"]),
    };
    format!("this metric supports {names}")
}

fn except_hint(windows: Windows) -> &'static str {
    match windows {
        Windows::Any => "`except` must list parts of the window, such as a step",
        Windows::OfSteps => "this metric is measured over steps, so `except` can only list steps",
        Windows::Phases | Windows::Run => "remove `except`; this metric cannot be split into parts",
    }
}
