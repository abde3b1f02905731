//! `[[topic]]` and the shape of a topic, which `create-topic` shares.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::digits::counted;
use chaos_common::ids::{BrokerId, TopicName};
use chaos_common::ordering::CollectTree;
use chaos_config::grammar::problem::{Problem, Severity};
use chaos_config::grammar::raw::{At, Fields, Property};
use chaos_config::properties::Scope;
use chaos_model::{Replication, Reshape, TopicSpec};

use super::PlanState;
use chaos_config::grammar::words;
use chaos_config::properties;

/// Maximum number of topics per plan, so that a typo in `count` cannot overload the machine.
const TOPICS_MAX: usize = 20_000;

/// Each topic of a `count` has its own copy of the assignment and the properties.
const COPIES_BYTES_MAX: usize = 64 << 20;

/// The hint for an invalid replica list.
const ROWS: &str = "list the replicas of each partition, preferred leader first, as in [1, 2]";

/// Reads all sections; families are expanded.
pub fn read(sections: &[Fields<'_>], plan_state: &mut PlanState<'_>) -> Vec<TopicSpec> {
    let mut specs = Vec::new();
    let mut copied_bytes = 0;
    for fields in sections {
        let spec = shape(fields, Severity::Error, plan_state);
        let Some(name) = fields
            .text("name")
            .and_then(|name| words::name(&name, "name", plan_state.problems))
        else {
            plan_state.topics.complete = false;
            continue;
        };
        let members = members(name, fields);
        if let Some(taken) = members
            .iter()
            .find(|member| plan_state.topics.contains(member))
        {
            let message = format!("topic `{taken}` already exists");
            plan_state.report(
                Problem::error(fields.span_of("name"), message)
                    .label("duplicate name")
                    .hint("give each topic a unique name"),
            );
            continue;
        }
        let partitions = spec.as_ref().map(|spec| spec.partitions);
        for member in &members {
            plan_state
                .topics
                .set_replicas(member, spec.as_ref().map(|spec| spec.replication.count()));
        }
        if fields.has("count") {
            plan_state.topics.create_family(name, &members, partitions);
        } else {
            plan_state.topics.create(name, partitions);
        }
        copied_bytes += spec.as_ref().map_or(0, size_in_memory) * members.len();
        let exceeded = if specs.len() + members.len() > TOPICS_MAX {
            Some(format!("a plan can create at most {TOPICS_MAX} topics"))
        } else if copied_bytes > COPIES_BYTES_MAX {
            Some(format!(
                "the assignments and properties of all topics can take at most {} MiB",
                COPIES_BYTES_MAX >> 20
            ))
        } else {
            None
        };
        if let Some(message) = exceeded {
            plan_state.error(fields.span_of("count"), message, "lower `count`");
            plan_state.topics.complete = false;
            break;
        }
        let spec = spec.unwrap_or_else(|| TopicSpec {
            name: TopicName::from(name),
            partitions: 0,
            replication: Replication::Factor(0),
            config: BTreeMap::new(),
        });
        specs.extend(members.iter().map(|member| TopicSpec {
            name: TopicName::from(member.as_str()),
            ..spec.clone()
        }));
    }
    specs
}

fn size_in_memory(spec: &TopicSpec) -> usize {
    const ENTRY_BYTES: usize = 64;
    let properties: usize = spec
        .config
        .iter()
        .map(|(key, value)| ENTRY_BYTES + key.len() + value.len())
        .sum();
    match &spec.replication {
        Replication::Assignment(rows) => {
            properties
                + rows
                    .iter()
                    .map(|row| ENTRY_BYTES + size_of_val(row.as_slice()))
                    .sum::<usize>()
        }
        Replication::Factor(_) => properties,
    }
}

fn members(name: &str, fields: &Fields<'_>) -> Vec<String> {
    match fields.integer("count") {
        Some(count) => (0..count).map(|index| format!("{name}-{index}")).collect(),
        None => vec![name.to_owned()],
    }
}

/// Reads a topic's settings other than its name; `None` if they are invalid. A value that Kafka
/// rejects is reported with `severity`.
pub(crate) fn shape(
    fields: &Fields<'_>,
    severity: Severity,
    plan_state: &PlanState<'_>,
) -> Option<TopicSpec> {
    let config = config(fields, "config", severity, plan_state);
    let placed = if fields.has("assignment") {
        assignment(fields, plan_state)
    } else {
        factor(fields, plan_state)
    };
    let partitions = partitions(fields, placed.as_ref(), plan_state);
    if let Some(replication) = &placed {
        check_min_in_sync(fields, &config, replication, plan_state);
    }
    Some(TopicSpec {
        name: TopicName::from(""),
        partitions: partitions?,
        replication: placed?,
        config: properties::values(&config),
    })
}

/// The topic properties under a key. A step only warns of a value that Kafka rejects: the run then
/// records the failed step.
pub(crate) fn config(
    fields: &Fields<'_>,
    key: &str,
    severity: Severity,
    plan_state: &PlanState<'_>,
) -> Vec<Property> {
    properties::validated(
        fields,
        properties::inline(fields, key, Scope::Topic),
        Scope::Topic,
        &plan_state.kafka,
        severity,
    )
}

/// Reads the settings that `recreate-topic` changes; `None` if they are invalid.
pub(crate) fn reshape(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Reshape> {
    let config = config(fields, "config", Severity::Warning, plan_state);
    let replication = if fields.has("assignment") {
        Some(assignment(fields, plan_state)?)
    } else if fields.has("replication") {
        Some(factor(fields, plan_state)?)
    } else {
        None
    };
    let partitions = match (&replication, fields.has("partitions")) {
        (Some(Replication::Assignment(_)), _) | (_, true) => {
            Some(partitions(fields, replication.as_ref(), plan_state)?)
        }
        _ => None,
    };
    if let Some(replication) = &replication {
        check_min_in_sync(fields, &config, replication, plan_state);
    }
    Some(Reshape {
        partitions,
        replication,
        config: fields.has("config").then(|| properties::values(&config)),
    })
}

fn factor(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Replication> {
    let factor = u16::try_from(fields.integer("replication")?).ok()?;
    let brokers = plan_state.nodes.brokers().len();
    if brokers > 0 && usize::from(factor) > brokers {
        let message = format!(
            "replication factor {factor} is too high for {}",
            counted(brokers, "broker")
        );
        return plan_state.reject(
            fields.span_of("replication"),
            message,
            plan_state.describe_nodes(),
        );
    }
    Some(Replication::Factor(factor))
}

fn assignment(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Option<Replication> {
    let rows = fields.integer_lists("assignment")?;
    let mut partitions: Vec<Vec<BrokerId>> = Vec::new();
    let mut is_valid = !rows.is_empty();
    if rows.is_empty() {
        plan_state.error(
            fields.span_of("assignment"),
            "`assignment` must not be empty",
            "for example `assignment = [[1, 2], [2, 1]]`",
        );
    }
    let first = rows.first().map_or(0, |first| first.value.len());
    for row in &rows {
        if row.value.len() != first && !row.value.is_empty() {
            let message = format!(
                "all partitions must have the same number of replicas: the first has {first}, but \
                 this one has {}",
                row.value.len()
            );
            plan_state.error(row.span.clone(), message, ROWS);
            is_valid = false;
        }
        match replicas(row, plan_state) {
            Some(brokers) => partitions.push(brokers),
            None => is_valid = false,
        }
    }
    is_valid.then_some(Replication::Assignment(partitions))
}

/// Reads one partition's replicas: at least one, all distinct, and all existing brokers.
pub(crate) fn replicas(
    row: &At<Vec<At<u64>>>,
    plan_state: &PlanState<'_>,
) -> Option<Vec<BrokerId>> {
    let brokers: Vec<BrokerId> = row
        .value
        .iter()
        .filter_map(|id| plan_state.broker(id))
        .collect();
    let distinct: BTreeSet<u64> = row.value.iter().map(|id| id.value).collect_tree();
    if row.value.is_empty() {
        return plan_state.reject(
            row.span.clone(),
            "a partition requires at least one replica",
            ROWS,
        );
    }
    if distinct.len() < row.value.len() {
        return plan_state.reject(
            row.span.clone(),
            "a partition cannot have two replicas on the same broker",
            ROWS,
        );
    }
    (brokers.len() == row.value.len()).then_some(brokers)
}

fn partitions(
    fields: &Fields<'_>,
    placed: Option<&Replication>,
    plan_state: &PlanState<'_>,
) -> Option<u32> {
    let given = fields
        .integer("partitions")
        .and_then(|partitions| u32::try_from(partitions).ok());
    let Some(Replication::Assignment(rows)) = placed else {
        if !fields.has("partitions") && !fields.has("assignment") {
            let problem = Problem::error(
                fields.span.clone(),
                "a topic requires `partitions` or `assignment`",
            );
            plan_state.report(problem.hint("for example `partitions = 6`").absent());
        }
        return given;
    };
    let assigned = u32::try_from(rows.len()).ok()?;
    if let Some(given) = given.filter(|given| *given != assigned) {
        let message = format!("`partitions` = {given}, but `assignment` has {assigned}");
        plan_state.error(
            fields.span_of("partitions"),
            message,
            "remove `partitions`; `assignment` determines the partition count",
        );
    }
    Some(assigned)
}

/// Kafka caps `min.insync.replicas` at the replication factor, so a higher value promises more
/// durability than the topic has.
fn check_min_in_sync(
    fields: &Fields<'_>,
    config: &[Property],
    replication: &Replication,
    plan_state: &PlanState<'_>,
) {
    let replicas = replication.count();
    let min_isr_property = config
        .iter()
        .find(|property| property.key == "min.insync.replicas")
        .cloned();
    let (min_isr, span) = match min_isr_property {
        Some(property) => match property.value.trim().parse::<u64>() {
            Ok(min_isr) if min_isr > 0 => (Some(min_isr), property.value_span),
            _ => {
                let message = "`min.insync.replicas` must be an integer of at least 1";
                plan_state.error(
                    property.value_span,
                    message,
                    "for example `\"min.insync.replicas\" = 2`",
                );
                return;
            }
        },
        None => (
            plan_state.min_in_sync_replicas,
            fields.span_of(if fields.has("assignment") {
                "assignment"
            } else {
                "replication"
            }),
        ),
    };
    if let Some(min_isr) =
        min_isr.filter(|min_isr| usize::try_from(*min_isr).is_ok_and(|min_isr| min_isr > replicas))
    {
        let message = format!(
            "`min.insync.replicas` = {min_isr}, but a partition has only {}",
            counted(replicas, "replica")
        );
        let problem = Problem::warning(
            span,
            format!("{message}, so Kafka requires only {replicas}"),
        );
        plan_state
            .report(problem.hint("raise the replication factor or lower `min.insync.replicas`"));
    }
}
