//! Targets: the nodes and partitions that a step names.

use chaos_common::ids::{PartitionIndex, TopicName, TopicPartition};
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{At, Fields, IdOrText};
use chaos_model::{Coordinator, Rack, Target};

use super::PlanState;
use chaos_config::grammar::words;

/// Roles that need no partition.
const PLAIN_ROLES: [(&str, Target); 3] = [
    ("controller", Target::Controller),
    ("random", Target::Random),
    ("all", Target::All),
];

const ROLES: [&str; 8] = [
    "controller",
    "random",
    "all",
    "leader-of(TOPIC/PARTITION)",
    "follower-of(TOPIC/PARTITION)",
    "coordinator-of(GROUP)",
    "transaction-coordinator-of(GROUP/NUMBER)",
    "rack(NAME)",
];

/// The pattern of all roles, for the schema.
pub const ROLE_PATTERN: &str = r"^(controller|random|all|leader-of\([A-Za-z0-9._-]+\)|(leader|follower)-of\([A-Za-z0-9._-]+/[0-9]+\)|((transaction-)?coordinator-of|rack)\(.+\))$";
/// The pattern of a link's `from`: a role that selects one node, or `clients`.
pub const SENDER_PATTERN: &str = r"^(clients|controller|random|leader-of\([A-Za-z0-9._-]+\)|(leader|follower)-of\([A-Za-z0-9._-]+/[0-9]+\)|(transaction-)?coordinator-of\(.+\))$";

/// A node or a role under `key`. Dedicated controllers are accepted.
pub(crate) fn node_or_role(
    key: &str,
    fields: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Target> {
    id_or_role(key, fields, plan_state, |id| {
        plan_state.node(id).map(Target::Node)
    })
}

pub(crate) fn broker_or_role(
    key: &str,
    fields: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<Target> {
    id_or_role(key, fields, plan_state, |id| {
        plan_state.broker(id).map(Target::Node)
    })
}

/// `broker = ...` or `node = ...`.
pub(crate) fn read(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Target> {
    if fields.has("node") {
        let id = At {
            value: fields.integer("node")?,
            span: fields.span_of("node"),
        };
        return plan_state.node(&id).map(Target::Node);
    }
    id_or_role("broker", fields, plan_state, |id| broker(id, plan_state))
}

fn id_or_role(
    key: &str,
    fields: &Fields<'_>,
    plan_state: &PlanState<'_>,
    by_id: impl FnOnce(&At<u64>) -> Option<Target>,
) -> Option<Target> {
    let At { value, span } = fields.target(key)?;
    match value {
        IdOrText::Id(value) => by_id(&At { value, span }),
        IdOrText::Text(value) => role(&At { value, span }, plan_state),
    }
}

fn broker(id: &At<u64>, plan_state: &PlanState<'_>) -> Option<Target> {
    let node = plan_state.node(id)?;
    if !plan_state.is_broker(node) {
        let message = format!(
            "node {node} is a {}, not a broker",
            plan_state.nodes.dedicated_role()
        );
        let it = if plan_state.nodes.uses_zookeeper {
            "server"
        } else {
            "controller"
        };
        return plan_state.reject(
            id.span.clone(),
            message,
            format!("to target the {it}, use `node = {node}`"),
        );
    }
    Some(Target::Node(node))
}

fn role(text: &At<&str>, plan_state: &PlanState<'_>) -> Option<Target> {
    if let Some((_, target)) = PLAIN_ROLES.iter().find(|(name, _)| *name == text.value) {
        return Some(target.clone());
    }
    if let Some(role) = Coordinator::parse(text.value) {
        return plan_state
            .has_coordinator(&role, text)
            .then_some(Target::Coordinator(role));
    }
    if let Some(name) = Rack::parse(text.value) {
        return rack(name, text, plan_state);
    }
    let argument = text
        .value
        .strip_prefix("leader-of(")
        .and_then(|rest| rest.strip_suffix(')'));
    if let Some(topic) = argument.filter(|argument| !argument.contains('/')) {
        plan_state.topic(&At {
            value: topic,
            span: text.span.clone(),
        })?;
        return Some(Target::LeaderIn(topic.into()));
    }
    match words::call(text.value) {
        Some(("leader-of", topic, partition)) => {
            existing_partition(topic, partition, text, plan_state).map(Target::LeaderOf)
        }
        Some(("follower-of", topic, partition)) => {
            existing_partition(topic, partition, text, plan_state).map(Target::FollowerOf)
        }
        _ => {
            let problem = Problem::error(
                text.span.clone(),
                format!("\"{}\" is not a node ID or a role", text.value),
            );
            plan_state.report(match text.value.trim().parse::<u32>() {
                Ok(id) => problem.hint(format!("write the node ID without quotes: `{id}`")),
                Err(_) => problem.did_you_mean(text.value, ROLES),
            });
            None
        }
    }
}

fn rack(name: &str, source: &At<&str>, plan_state: &PlanState<'_>) -> Option<Target> {
    let span = source.span.clone();
    if plan_state.racks.is_empty() {
        return plan_state.reject(
            span,
            "the cluster has no racks",
            "add `racks = [\"a\", \"b\", \"c\"]` to [cluster]",
        );
    }
    let rack = Rack {
        name: name.to_owned(),
        all: plan_state.racks.clone(),
    };
    if !rack.all.contains(&rack.name) {
        plan_state.report(
            Problem::error(span, format!("unknown rack `{name}`"))
                .did_you_mean(name, rack.all.iter().map(String::as_str)),
        );
        return None;
    }
    if plan_state.layout.is_some() && rack.select(plan_state.nodes.brokers()).is_empty() {
        return plan_state.reject(
            span,
            format!("rack `{name}` has no broker at this step"),
            "racks are assigned in turn; add more brokers",
        );
    }
    Some(Target::Rack(rack))
}

pub(crate) fn existing_partition(
    topic: &str,
    partition: u32,
    source: &At<&str>,
    plan_state: &PlanState<'_>,
) -> Option<TopicPartition> {
    let name = At {
        value: topic,
        span: source.span.clone(),
    };
    let partition = existing(
        &At {
            value: partition.into(),
            span: source.span.clone(),
        },
        &name,
        plan_state.topic(&name)?,
        plan_state,
    )?;
    Some(TopicPartition {
        topic: topic.into(),
        partition,
    })
}

/// `topic` and `partition`; `None` for the partition means all.
pub(crate) fn partitions(
    arguments: &Fields<'_>,
    plan_state: &PlanState<'_>,
) -> Option<(TopicName, Option<PartitionIndex>)> {
    let partition = arguments.partition_or_all("partition");
    let topic = arguments.text("topic")?;
    let count = plan_state.topic(&topic)?;
    let partition = if let Some(partition) = partition? {
        Some(existing(&partition, &topic, count, plan_state)?)
    } else {
        None
    };
    Some((topic.value.into(), partition))
}

/// Checks that the topic has this partition.
pub(crate) fn existing(
    partition: &At<u64>,
    topic: &At<&str>,
    partitions: Option<u32>,
    plan_state: &PlanState<'_>,
) -> Option<PartitionIndex> {
    if let Some(partitions) =
        partitions.filter(|partitions| partition.value >= u64::from(*partitions))
    {
        let message = format!(
            "topic `{}` has no partition {} at this step",
            topic.value, partition.value
        );
        return plan_state.reject(
            partition.span.clone(),
            message,
            format!("it has partitions 0 to {}", partitions.saturating_sub(1)),
        );
    }
    i32::try_from(partition.value).ok().map(PartitionIndex)
}
