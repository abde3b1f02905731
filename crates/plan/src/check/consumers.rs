//! `[[consumers]]`, and the `existing-topics` of consumers, producers and applications.

use std::collections::BTreeSet;

use super::group_names::GroupNames;
use crate::Scenario;
use chaos_common::ids::TopicName;
use chaos_common::ordering::{CollectTree, Tree};
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::{Fields, Property};
use chaos_config::grammar::words;
use chaos_config::properties::{self, Files, Scope, consumer_config, unsupported};
use chaos_model::{ConsumerEngine, ConsumerSpec, EngineKind, ProducerSpec};
use chaos_steps::plan_state::PlanState;

/// Each native client has a connection to every broker.
const CLIENTS_MAX: u32 = 10_000;
/// Each Java client has a thread and its own buffers.
const JAVA_CLIENTS_MAX: u32 = 500;

pub(super) fn read(
    sections: &[Fields<'_>],
    names: &mut GroupNames,
    plan_state: &PlanState<'_>,
) -> Vec<ConsumerSpec> {
    let group = |fields: &Fields<'_>| {
        ConsumerSpec::new(
            names.read(fields, plan_state),
            [topics(fields, plan_state), existing_topics(fields)].concat(),
        )
    };
    sections.iter().map(group).collect()
}

pub(super) fn topics(fields: &Fields<'_>, plan_state: &PlanState<'_>) -> Vec<TopicName> {
    let names = fields.texts("topics").unwrap_or_default();
    if names.is_empty() && fields.is_list("topics") {
        fields.reject(
            "topics",
            "`topics` must not be empty",
            "list at least one topic, such as `topics = [\"orders\"]`",
        );
    }
    names
        .iter()
        .flat_map(|name| plan_state.topics_named(name))
        .map(|name| TopicName::from(name.as_str()))
        .collect()
}

pub(super) fn existing_topics(fields: &Fields<'_>) -> Vec<TopicName> {
    let Some(names) = fields.texts("existing-topics") else {
        return Vec::new();
    };
    if names.is_empty() {
        let problem = Problem::error(
            fields.span_of("existing-topics"),
            "`existing-topics` must not be empty",
        );
        fields.problems.push(
            problem.hint("list at least one topic, such as `existing-topics = [\"orders\"]`"),
        );
    }
    let valid: BTreeSet<&str> = names
        .iter()
        .filter_map(|name| words::name(name, "existing-topics", fields.problems))
        .collect_tree();
    valid.into_iter().map(TopicName::from).collect()
}

/// Adds the keys that depend on the rest of the plan: the existing topics and the consumers'
/// options.
pub(super) fn complete(
    plan: &mut Scenario,
    producers: &[Fields<'_>],
    consumers: &[Fields<'_>],
    files: &Files,
) {
    let written = plan
        .producers
        .iter()
        .map(|group| &group.topics)
        .zip(producers);
    let read = plan
        .consumers
        .iter()
        .map(|consumer| &consumer.topics)
        .zip(consumers);
    let existing = written
        .chain(read)
        .filter(|(_, fields)| fields.has("existing-topics"));
    plan.existing_topics = existing
        .flat_map(|(topics, _)| topics)
        .cloned()
        .collect_tree();
    for fields in producers
        .iter()
        .filter(|fields| fields.has("existing-topics") && plan.audit.is_on)
    {
        fields.reject_key(
            "existing-topics",
            "records in existing topics cannot be audited",
            "add `read = \"none\"` to [audit]",
        );
    }
    plan.consumers = plan
        .consumers
        .iter()
        .zip(consumers)
        .map(|(consumer, fields)| with_options(plan, consumer, fields, files))
        .collect();
}

fn with_options(
    plan: &Scenario,
    consumer: &ConsumerSpec,
    fields: &Fields<'_>,
    files: &Files,
) -> ConsumerSpec {
    let name = fields.choice("engine");
    let engine = ConsumerEngine::ALL
        .into_iter()
        .find(|engine| Some(engine.name()) == name)
        .unwrap_or(ConsumerEngine::Native);
    let [count, fan_out] =
        ["count", "fan-out"].map(|key| fields.integer(key).map_or(1, |count| count as u32));
    let backlog_records = fields
        .size("backlog")
        .and_then(|bytes| backlog_records(plan, consumer, bytes, fields));
    // Without writers, everything in the topics is a backlog.
    let backlog_records = backlog_records.or((!plan.has_writers()).then_some(0));
    let options = ConsumerSpec {
        count,
        fan_out,
        engine,
        backlog_records,
        config: config(engine, fields, files),
        ..consumer.clone()
    };
    let max = if engine == ConsumerEngine::Native {
        CLIENTS_MAX
    } else {
        JAVA_CLIENTS_MAX
    };
    if options.clients() > max {
        let message = format!(
            "`count` and `fan-out` make {} clients, and the {} engine has at most {max}",
            options.clients(),
            engine.name()
        );
        fields.reject("count", message, "lower one of them");
    }
    if engine == ConsumerEngine::JavaShare {
        let version: Vec<u32> = plan
            .cluster
            .kafka
            .split('.')
            .filter_map(|part| part.parse().ok())
            .collect();
        if plan.needs_existing_cluster() {
            fields.reject(
                "engine",
                "share groups cannot run on an existing cluster",
                "they would leave their settings behind",
            );
        } else if !version.is_empty() && version[..] < [4, 2][..] {
            fields.reject(
                "engine",
                format!(
                    "share groups require Kafka 4.2 or later, not {}",
                    plan.cluster.kafka
                ),
                "use \"java\"",
            );
        } else if fields.has("backlog") {
            fields.reject(
                "backlog",
                "a share group cannot wait for a backlog",
                "remove `backlog`, or use `engine = \"java\"`",
            );
        }
    }
    options
}

/// The number of records whose values have this size, on average.
fn backlog_records(
    plan: &Scenario,
    consumer: &ConsumerSpec,
    bytes: u64,
    fields: &Fields<'_>,
) -> Option<u64> {
    let topics = BTreeSet::of(&consumer.topics);
    let writers = plan
        .producers
        .iter()
        .filter(|group| group.topics.iter().any(|topic| topics.contains(topic)));
    let mut sizes: Vec<Option<f64>> = writers.map(ProducerSpec::mean_value_bytes).collect();
    sizes.dedup();
    if let [Some(size)] = sizes[..] {
        return Some((bytes as f64 / size.max(1.0)).ceil() as u64);
    }
    let problem = Problem::error(
        fields.key_span("backlog"),
        "`backlog` requires producers that write binary values of one mean size",
    );
    fields.problems.push(
        problem.hint("give all producers of these topics the same `record = { size = ... }`"),
    );
    None
}

fn config(
    engine: ConsumerEngine,
    fields: &Fields<'_>,
    files: &Files,
) -> std::collections::BTreeMap<String, String> {
    let scope = Scope::Consumer(EngineKind::Java);
    let is_unsupported = |property: &Property| {
        engine == ConsumerEngine::Native
            && unsupported::by_native_consumer(&property.key, &property.value)
    };
    let mut inline = properties::inline(fields, "config", scope);
    properties::drop_those_of_other_clients(fields, scope, &mut inline);
    let mut properties = Vec::new();
    for (property, _) in files.of_command(fields, scope) {
        let key = &property.key;
        if inline.iter().any(|later| later.key == *key) {
            continue;
        }
        // That file also serves other clients, so what these cannot use is no mistake in it.
        let reason = consumer_config::unavailable(key, EngineKind::Java)
            .map(|_| "only librdkafka has it")
            .or(consumer_config::without_effect(key, engine));
        match reason {
            Some(reason) if !is_unsupported(&property) => fields.problems.push(Problem::note(
                property.key_span.clone(),
                format!("`{key}` does not apply to [[consumers]]: {reason}"),
            )),
            _ => properties.push(property),
        }
    }
    properties.extend(inline);
    properties.retain(|property| {
        let key = &property.key;
        let span = property.key_span.clone();
        let problem = if let Some(reason) = scope.set_by_run(key) {
            Problem::note(span, format!("`{key}` is ignored: {reason}"))
        } else if let Some(rejection) = consumer_config::invalid(key, &property.value) {
            Problem::error(span, rejection.message).hint(rejection.hint)
        } else if is_unsupported(property) {
            let message = format!("the native consumer cannot apply `{key}`, so no run will start");
            fields.problems.push(
                Problem::warning(span, message).hint("set `engine = \"java\"`, or remove it"),
            );
            return true;
        } else if let Some(reason) = consumer_config::without_effect(key, engine) {
            Problem::warning(span, format!("`{key}` is ignored: {reason}")).hint("remove it")
        } else {
            return !property.value.is_empty();
        };
        fields.problems.push(problem);
        false
    });
    properties::values(&properties)
}
