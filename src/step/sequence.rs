//! `[[step]]`: reads steps in execution order, checking each against the state that the earlier
//! ones leave.

use std::sync::Arc;
use std::time::Duration;

use super::scene::Scene;
use super::{restart, wait};
use crate::cluster::runtime::Capability;
use crate::fault::operation::{Operation, TimedStep};
use crate::grammar::problem::Problem;
use crate::grammar::raw::{At, Fields};
use crate::grammar::words;
use crate::model::{Condition, Estimate, StepDuration, Usage};
use crate::ordering::Order;
use crate::step::KINDS;

pub(crate) fn read(steps: &[Fields<'_>], scene: &mut Scene<'_>) -> Vec<TimedStep> {
    let mut timed: Vec<(Duration, &Fields<'_>)> = Vec::new();
    for step in steps {
        // A step with an invalid time keeps its position in the file, to avoid follow-on errors
        // from a wrong order.
        let before = timed.last().map_or(Duration::ZERO, |(at, _)| *at);
        timed.push((step.duration("at").unwrap_or(before), step));
    }
    timed.order_by_key(|(at, _)| *at);
    scene.depth += 1;
    let read = |(at, step)| {
        Some(TimedStep {
            at,
            operation: operation(step, scene)?,
            line: scene.line(&step.span),
        })
    };
    let steps = timed.into_iter().filter_map(read).collect();
    scene.depth -= 1;
    steps
}

fn operation(step: &Fields<'_>, scene: &mut Scene<'_>) -> Option<Operation> {
    let definition = KINDS
        .iter()
        .find(|definition| step.has(definition.kind().name));
    // The grammar reports a step with several actions. The first one is still checked.
    let Some((definition, arguments)) =
        definition.and_then(|definition| Some((definition, step.table(definition.kind().name)?)))
    else {
        scene.nodes.forget_all();
        scene.links.forget_all();
        scene.client_links.forget_all();
        return None;
    };
    let mut operation = (definition.read)(&arguments, scene)?;
    if step.has("hold") {
        operation = held(operation, step, &arguments, scene)?;
    }
    if operation.needs.is_some_and(Capability::requires_kraft) {
        let name = definition.kind().name;
        scene.require_kraft(
            step.key_span(name),
            &format!("`{name}`"),
            "remove the step, or use KRaft",
        );
    }
    let label = step
        .text("label")
        .and_then(|label| words::name(&label, "label", scene.problems))
        .map(str::to_owned);
    Some(Operation {
        label,
        only_if: step.text("if").and_then(|text| usage(&text, scene)),
        ..operation
    })
}

fn held(
    operation: Operation,
    step: &Fields<'_>,
    arguments: &Fields<'_>,
    scene: &Scene<'_>,
) -> Option<Operation> {
    let span = step.key_span("hold");
    if scene.members.apps.is_empty() {
        return scene.reject(
            span,
            "`hold` requires an application, but the plan has none",
            "add `[[apps]]`, or remove this key",
        );
    }
    let within = step.duration("hold")?;
    let apps = scene.members.apps.iter().cloned().collect();
    let wait = wait::for_apps_or_continue(Condition::AppsMet(apps), within);
    let has_duration = arguments.has("for") || operation.kind == restart::KIND.kind();
    let Some(work) = operation.work.held(&wait).filter(|_| has_duration) else {
        return scene.reject(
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

fn usage(text: &At<&str>, scene: &Scene<'_>) -> Option<Usage> {
    let problem = |message: String| Problem::error(text.span.clone(), message);
    let Some(usage) = Usage::parse(text.value) else {
        let unknown = problem(format!("`if` = \"{}\" is not a condition", text.value));
        scene.report(unknown.did_you_mean(text.value, Usage::forms().iter().map(String::as_str)));
        return None;
    };
    for app in usage
        .apps
        .iter()
        .filter(|app| !scene.members.apps.contains(*app))
    {
        let known = scene.members.apps.iter().map(String::as_str);
        scene.report(problem(format!("unknown application `{app}`")).did_you_mean(app, known));
    }
    Some(usage)
}

/// The estimated start time of each step, and their total length.
pub(crate) struct StepTimes {
    pub(crate) fired: Vec<Estimate>,
    pub(crate) length: StepDuration,
}

/// Schedules steps from `origin`. A step never starts before the previous one is acknowledged.
pub(crate) fn lay_out(steps: &[TimedStep], origin: Estimate, brokers: usize) -> StepTimes {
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
