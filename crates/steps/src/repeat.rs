//! `repeat`: runs its steps several times.

use super::prelude::*;
use super::sequence::lay_out;
use super::{STEP, add_broker, sequence};
use crate::fault::operation::joining;

/// The arguments of `repeat`. `steps` uses the grammar of `[[step]]` recursively.
static KEYS: Table = arguments(
    "`repeat`",
    "repeat",
    "Repeats a sequence of steps.",
    &[
        key(
            "times",
            Kind::Integer { min: 1, max: 1000 },
            Required,
            "times = 3",
            "Number of iterations.",
        ),
        key(
            "steps",
            Kind::Tables(&STEP),
            Required,
            "steps = [{ at = \"0s\", kill = { broker = 2 } }]",
            "Steps to repeat. `at` is relative to the start of each iteration.",
        ),
    ],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::Group,
    Footprint::OWN,
    read,
    "repeat = { times = 3, steps = [{ at = \"0s\", kill = { broker = 2 } }] }",
);

/// Maximum nesting depth of `repeat`, limited because each level is checked twice.
const REPEAT_DEPTH_MAX: usize = 3;

/// Checks the body twice if it runs more than once, because the state after the first iteration may
/// be invalid for the second.
fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    if plan_state.depth > REPEAT_DEPTH_MAX {
        let message = format!("`repeat` can be nested at most {REPEAT_DEPTH_MAX} levels deep");
        return plan_state.reject(
            arguments.span.clone(),
            message,
            "multiply the outer `times` instead",
        );
    }
    let times = arguments
        .integer("times")
        .and_then(|times| u32::try_from(times).ok());
    let body = arguments.tables("steps");
    if body.is_empty() && arguments.has("steps") {
        plan_state.error(
            arguments.span_of("steps"),
            "`steps` must not be empty",
            "for example `{ at = \"0s\", kill = { broker = 2 } }`",
        );
    }
    let steps = sequence::read(&body, plan_state);
    if times.is_some_and(|times| times > 1) {
        sequence::read(&body, plan_state);
    }
    // Brokers added in the iterations that are not checked still join the cluster.
    let more = u64::from(times?.saturating_sub(2)).saturating_mul(u64::from(joining(&steps)));
    if more > 0 && plan_state.layout.is_some() {
        add_broker::join(
            usize::try_from(more).unwrap_or(usize::MAX),
            arguments.span_of("times"),
            plan_state,
        )?;
    }
    Some(operation(times?, steps))
}

pub fn operation(times: u32, steps: Vec<TimedStep>) -> Operation {
    let operation = Operation::new(
        KIND.kind(),
        format!("{} steps {times} times", steps.len()),
        Work::Repeat(times, steps.clone()),
    )
    .details(format!("{times} times"));
    // Times are relative to the start of each iteration, so all iterations are equally long.
    let length = Arc::new(move |brokers| {
        let StepDuration {
            acknowledged,
            observed,
        } = lay_out(&steps, Estimate::default(), brokers).length;
        StepDuration {
            acknowledged: acknowledged.times(times),
            observed: acknowledged.times(times.saturating_sub(1)) + observed,
        }
    });
    Operation {
        length,
        ..operation
    }
}
