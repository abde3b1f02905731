//! `delete-topic`.

use super::prelude::*;

static KEYS: Table = arguments(
    "`delete-topic`",
    "delete-topic",
    "Deletes a topic.",
    &[TOPIC],
    &[],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    Footprint::OWN,
    read,
    "delete-topic = { topic = \"orders\" }",
);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let topic = arguments.text("topic")?;
    plan_state.topic(&topic)?;
    let line = plan_state.line(&topic.span);
    plan_state.topics.delete(topic.value, line);
    Some(operation(&topic.value.into()))
}

pub(crate) fn operation(topic: &TopicName) -> Operation {
    let call = Call::new(perform, topic.clone());
    Operation::admin(KIND.kind(), topic, "", call)
        .about(Subject::of_topic(topic, TopicChange::Delete))
}

async fn perform(step: Attempt, topic: TopicName) -> Confirmed {
    let delete = step
        .injector
        .admin
        .delete_topic(&topic)
        .map_ok(|id| step.injector.record_deleted(&topic, id));
    step.change(delete, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        .await?;
    let is_gone = |view: &ClusterView| {
        if view.topic(&topic).is_none() {
            Ok(())
        } else {
            Err(format!("still shows topic {topic}"))
        }
    };
    step.confirm(|| step.poller.poll_topic(&topic, is_gone))
        .await
}
