//! `add-partitions`: grows a topic.

use super::create_topic::check_created;
use super::prelude::*;

static KEYS: Table = arguments(
    "`add-partitions`",
    "add-partitions",
    "Adds partitions to a topic.",
    &[
        TOPIC,
        key(
            "to",
            PARTITIONS,
            Required,
            "to = 6",
            "New total partition count.",
        ),
    ],
    &[],
);

const FOOTPRINT: Footprint =
    Footprint::of(Change::NewReplicas).needs(&[(ApiKey::CreatePartitions, 0)]);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    FOOTPRINT,
    read,
    "add-partitions = { topic = \"orders\", to = 6 }",
);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let to = arguments
        .integer("to")
        .and_then(|to| u32::try_from(to).ok());
    let topic = arguments.text("topic")?;
    let now = plan_state.topic(&topic)?;
    let to = to?;
    if let Some(now) = now.filter(|now| to <= *now) {
        let message = format!(
            "topic `{}` already has {now} partitions at this step, so `to` = {to} adds none",
            topic.value
        );
        plan_state.error(
            arguments.span_of("to"),
            message,
            "`to` is the new total and must exceed the current partition count",
        );
    }
    plan_state.topics.grow(topic.value, to);
    Some(operation(&topic.value.into(), to))
}

pub(crate) fn operation(topic: &TopicName, to: u32) -> Operation {
    let call = Call::new(perform, (topic.clone(), to));
    let operation = Operation::admin(KIND.kind(), topic, format!(" to {to}"), call)
        .details(format!("(to {to})"));
    Operation {
        partitions: Some(to),
        ..operation
    }
    .about(Subject::of_topic(
        topic,
        TopicChange::Grow { from: None, to },
    ))
}

async fn perform(step: Attempt, (topic, to): (TopicName, u32)) -> Confirmed {
    step.change(
        step.injector.admin.create_partitions(&topic, to),
        ErrorCode::INVALID_PARTITIONS,
    )
    .await?;
    step.confirm(|| {
        step.poller
            .poll_topic(&topic, |view| check_created(&topic, to, view))
    })
    .await
}
