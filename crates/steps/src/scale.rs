//! `scale`: adds members to a consumer group, or stops those with the highest numbers.

use super::member::{self, Member};
use super::prelude::*;
use super::process::GRACE;
use chaos_member::control::Act;

const GROUP: Key = key(
    "group",
    NAME,
    Required,
    "group = \"billing\"",
    "Consumer group or application.",
);
const TO: Key = key(
    "to",
    Kind::Integer {
        min: 0,
        max: MEMBERS_MAX,
    },
    Required,
    "to = 3",
    "New number of members.",
);
static KEYS: Table = arguments(
    "`scale`",
    "scale",
    "Adds group members, or stops those with the highest numbers.",
    &[GROUP, TO, GRACE],
    &[],
);
pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    Footprint::OWN,
    read,
    "scale = { group = \"billing\", to = 3 }",
);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let to = arguments.integer("to");
    let grace = arguments.duration("grace");
    let name = arguments.text("group")?;
    let states = plan_state.group(&name)?;
    let to = to? as u32;
    let grace = grace?;
    let group = name.value.to_owned();
    if to > 1 && plan_state.members.listening.contains(&group) {
        let message = format!("`{group}` has `listen`, which serves one instance");
        plan_state.error(
            arguments.span_of("to"),
            message,
            "make it read KAFKA_BOOTSTRAP_SERVERS, and remove `listen`",
        );
    }
    let stopped: Vec<u32> = (to..states.len() as u32)
        .filter(|index| states[*index as usize] != NodeEffect::Exited)
        .collect();
    if stopped.is_empty() && to as usize <= states.len() {
        let message = format!("scaling `{group}` to {to} starts or stops no member at this step");
        plan_state.error(
            arguments.span_of("to"),
            message,
            "choose another size; `start` brings back a member that is down",
        );
    }
    for index in stopped {
        member::apply(
            &Member {
                group: group.clone(),
                index,
            },
            Act::Stop(grace),
            &name.span,
            plan_state,
        );
    }
    plan_state
        .members
        .groups
        .get_mut(&group)?
        .resize(to as usize, NodeEffect::Running);
    let more = if arguments.has("grace") {
        format!(", grace {}", show_duration(grace))
    } else {
        String::new()
    };
    let call = Call::new(perform, (group.clone(), to, grace));
    Some(
        Operation::admin(KIND.kind(), format!("group {group} to {to}"), more, call).about(
            Subject::Members {
                group,
                member: None,
            },
        ),
    )
}

/// The current size is read when the step runs, because it can differ between the iterations of a
/// `repeat`.
async fn perform(step: Attempt, (group, to, grace): (String, u32, Duration)) -> Confirmed {
    let (from, running) = member::group_of(&step, &group)?.resize(to);
    let (members, act): (Vec<u32>, _) = if to > from {
        ((from..to).collect(), Act::Start)
    } else {
        (
            running.into_iter().filter(|index| *index >= to).collect(),
            Act::Stop(grace),
        )
    };
    if members.is_empty() && to < from {
        // Their exits are judged by themselves, and must not keep the later steps from running.
        step.request();
        let now = step.injector.clock.now();
        step.acknowledge(now).await;
        return Ok((now, "the surplus members had already exited".to_owned()));
    }
    if members.is_empty() {
        return Err(Outcome::NoOp(
            "no member had to be started or stopped".to_owned(),
        ));
    }
    member::perform(step, (group, members, act)).await
}
