//! `[[step]]`: reads steps in execution order, checking each against the state that the earlier
//! ones leave.

use std::sync::Arc;
use std::time::Duration;

use super::plan_state::PlanState;
use super::{restart, wait};
use crate::KINDS;
use crate::fault::operation::{Operation, TimedStep};
use chaos_cluster::runtime::Capability;
use chaos_common::ordering::Order;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields};
use chaos_config::grammar::words;
use chaos_model::{Condition, Estimate, StepDuration, Usage};

pub fn read(steps: &[Fields<'_>], plan_state: &mut PlanState<'_>) -> Vec<TimedStep> {
    let mut timed: Vec<(Duration, &Fields<'_>)> = Vec::new();
    for step in steps {
        // A step with an invalid time keeps its position in the file, to avoid follow-on errors
        // from a wrong order.
        let before = timed.last().map_or(Duration::ZERO, |(at, _)| *at);
        timed.push((step.duration("at").unwrap_or(before), step));
    }
    timed.order_by_key(|(at, _)| *at);
    plan_state.depth += 1;
    let read = |(at, step)| {
        Some(TimedStep {
            at,
            operation: operation(step, plan_state)?,
            line: plan_state.line(&step.span),
        })
    };
    let steps = timed.into_iter().filter_map(read).collect();
    plan_state.depth -= 1;
    steps
}

fn operation(step: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let definition = KINDS
        .iter()
        .find(|definition| step.has(definition.kind().name));
    // The grammar reports a step with several actions. The first one is still checked.
    let Some((definition, arguments)) =
        definition.and_then(|definition| Some((definition, step.table(definition.kind().name)?)))
    else {
        plan_state.nodes.forget_all();
        plan_state.links.forget_all();
        plan_state.client_links.forget_all();
        return None;
    };
    let mut operation = (definition.read)(&arguments, plan_state)?;
    if step.has("hold") {
        operation = held(operation, step, &arguments, plan_state)?;
    }
    if operation.needs.is_some_and(Capability::requires_kraft) {
        let name = definition.kind().name;
        plan_state.require_kraft(
            step.key_span(name),
            &format!("`{name}`"),
            "remove the step, or use KRaft",
        );
    }
    let label = step
        .text("label")
        .and_then(|label| words::name(&label, "label", plan_state.problems))
        .map(str::to_owned);
    Some(Operation {
        label,
        only_if: step.text("if").and_then(|text| usage(&text, plan_state)),
        ..operation
    })
}

fn held(
    operation: Operation,
    step: &Fields<'_>,
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Operation> {
    let span = step.key_span("hold");
    if plan_state.members.apps.is_empty() {
        return plan_state.reject(
            span,
            "`hold` requires an application, but the plan has none",
            "add `[[apps]]`, or remove this key",
        );
    }
    let within = step.duration("hold")?;
    let apps = plan_state.members.apps.iter().cloned().collect();
    let wait = wait::for_apps_or_continue(Condition::AppsMet(apps), within);
    let has_duration = arguments.has("for") || operation.kind == restart::KIND.kind();
    let Some(work) = operation.work.held(&wait).filter(|_| has_duration) else {
        return plan_state.reject(
            span,
            "`hold` applies only to a `restart`, and to a fault with `for`",
            "remove this key, or add a `wait` for \"apps-met\" before the repair",
        );
    };
    let length = Arc::clone(&operation.length);
    let held = Estimate::between(Duration::ZERO, within);
    Some(Operation {
        work,
        length: Arc::new(move |brokers| {
            let StepDuration {
                acknowledged,
                observed,
            } = length(brokers);
            StepDuration {
                acknowledged: acknowledged + held,
                observed: observed + held,
            }
        }),
        ..operation
    })
}

fn usage(text: &At<&str>, plan_state: &PlanState<'_>) -> Option<Usage> {
    let problem = |message: String| Problem::error(text.span.clone(), message);
    let Some(usage) = Usage::parse(text.value) else {
        let unknown = problem(format!("`if` = \"{}\" is not a condition", text.value));
        plan_state
            .report(unknown.did_you_mean(text.value, Usage::forms().iter().map(String::as_str)));
        return None;
    };
    for app in usage
        .apps
        .iter()
        .filter(|app| !plan_state.members.apps.contains(*app))
    {
        let known = plan_state.members.apps.iter().map(String::as_str);
        plan_state.report(problem(format!("unknown application `{app}`")).did_you_mean(app, known));
    }
    Some(usage)
}

/// The estimated start time of each step, and their total length.
pub struct StepTimes {
    pub fired: Vec<Estimate>,
    pub length: StepDuration,
}

/// Schedules steps from `origin`. A step never starts before the previous one is acknowledged.
pub fn lay_out(steps: &[TimedStep], origin: Estimate, brokers: usize) -> StepTimes {
    let mut length = StepDuration::both(origin);
    let mut fired = Vec::with_capacity(steps.len());
    for step in steps {
        let at = length.acknowledged.max(origin + Estimate::exactly(step.at));
        let step_length = (step.operation.length)(brokers);
        fired.push(at);
        length.acknowledged = at + step_length.acknowledged;
        length.observed = length.observed.max(at + step_length.observed);
    }
    StepTimes { fired, length }
}
