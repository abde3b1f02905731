//! `create-topic`.

use kafka_protocol::messages::ApiKey;

use super::prelude::*;
use chaos_config::grammar::problem::Severity;
use chaos_kafka::admin::{NewTopic, Placement};

static KEYS: Table = arguments(
    "`create-topic`",
    "create-topic",
    "Creates a topic.",
    &[
        key(
            "name",
            TOPIC_NAME,
            Required,
            "name = \"late\"",
            "Topic name.",
        ),
        key(
            "partitions",
            PARTITIONS,
            Optional,
            "partitions = 6",
            "Partition count. Required unless `assignment` is set.",
        ),
        key(
            "replication",
            REPLICATION,
            Optional,
            "replication = 3",
            "Replication factor. Kafka assigns the replicas.",
        ),
        key(
            "assignment",
            ASSIGNMENT,
            Optional,
            "assignment = [[2], [2], [2]]",
            "Replicas of each partition, preferred leader first.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"min.insync.replicas\" = 2 }",
            "Topic properties.",
        ),
    ],
    &[OneOf {
        keys: &["replication", "assignment"],
        required: true,
    }],
);

pub(super) static KIND: Definition = define(
    &KEYS,
    Effect::AdminChange,
    Footprint::of(Change::NewReplicas).needs(&[(ApiKey::CreateTopics, 2)]),
    read,
    "create-topic = { name = \"late\", partitions = 3, replication = 1 }",
);

fn read(arguments: &Fields<'_>, plan_state: &mut PlanState<'_>) -> Option<Operation> {
    let shape = topics::shape(arguments, Severity::Warning, plan_state);
    let Some(name) = arguments
        .text("name")
        .and_then(|name| words::name(&name, "name", plan_state.problems))
    else {
        plan_state.topics.complete = false;
        return None;
    };
    if plan_state.topics.contains(name) {
        let message = format!("topic `{name}` already exists");
        plan_state.error(
            arguments.span_of("name"),
            message,
            "choose another name, or delete the existing topic first",
        );
    }
    plan_state
        .topics
        .create(name, shape.as_ref().map(|shape| shape.partitions));
    plan_state
        .topics
        .set_replicas(name, shape.as_ref().map(|shape| shape.replication.count()));
    let mut topic = shape?;
    topic.name = TopicName::from(name);
    Some(operation(&topic))
}

pub fn operation(topic: &TopicSpec) -> Operation {
    let TopicSpec {
        name,
        partitions,
        replication,
        ..
    } = topic;
    let call = Call::new(perform, topic.clone());
    let operation = Operation::admin(
        KIND.kind(),
        name,
        format!(": {partitions} partitions, {replication}"),
        call,
    )
    .details(format!(
        "({partitions} partition{})",
        if *partitions == 1 { "" } else { "s" }
    ));
    Operation {
        partitions: Some(*partitions),
        new_topic: Some(topic.clone()),
        ..operation
    }
    .about(Subject::of_topic(name, TopicChange::Create))
}

async fn perform(step: Attempt, topic: TopicSpec) -> Confirmed {
    let new = new_topic(&topic);
    step.change(
        step.injector
            .admin
            .create_topics(std::slice::from_ref(&new)),
        ErrorCode::TOPIC_ALREADY_EXISTS,
    )
    .await?;
    let confirmed = step
        .confirm(|| {
            step.poller.poll_topic(&topic.name, |view| {
                check_created(&topic.name, topic.partitions, view)
            })
        })
        .await;
    step.with_unapplied(confirmed, &new).await
}

pub fn new_topic(topic: &TopicSpec) -> NewTopic {
    let placement = match &topic.replication {
        Replication::Factor(factor) => Placement::Counted {
            partitions: topic.partitions,
            replication_factor: *factor,
        },
        Replication::Assignment(replicas) => Placement::Assigned(replicas.clone()),
    };
    NewTopic {
        name: topic.name.clone(),
        placement,
        config: topic.config.clone(),
    }
}

pub(super) fn check_created(
    name: &TopicName,
    partitions: u32,
    view: &ClusterView,
) -> Result<(), String> {
    let topic = view
        .topic(name)
        .ok_or_else(|| format!("does not show topic {name}"))?;
    // More partitions are acceptable: a later step may have added some.
    if topic.partitions.len() < partitions as usize {
        return Err(format!(
            "shows {} partitions of {name} instead of {partitions}",
            topic.partitions.len()
        ));
    }
    let led = topic
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_some())
        .count();
    if led == topic.partitions.len() {
        Ok(())
    } else {
        Err(format!("shows leaders for only {led} partitions of {name}"))
    }
}
