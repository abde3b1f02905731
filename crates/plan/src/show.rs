//! Renders a checked plan as text or JSON for `chaos plan show`. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::timeline::Times;
use super::{Scenario, show_groups, show_load};
use chaos_common::clock::millis;
use chaos_common::ids::TopicName;
use chaos_common::ordering::CollectTree;
use chaos_model::cluster::stored::shown_properties;
use chaos_model::secret::mask_properties;
use chaos_model::units::{show_duration, show_size};
use chaos_model::{
    Active, Arrivals, BootstrapServer, ConsumerSpec, ContentSpec, Estimate, Load, NetworkMode,
    ProducerSpec, Replication, RequesterGroup, SecuritySpec, TopicList, TopicSpec, ValueSpec,
};
use chaos_steps::fault::operation::{TimedStep, Work};

/// The plan as text, with a trailing newline.
pub fn to_text(plan: &Scenario) -> String {
    let mut lines = vec![format!("{} (seed {})", plan.name, plan.seed)];
    if !plan.about.is_empty() {
        lines.push(plan.about.clone());
    }
    lines.push(String::new());
    section(&mut lines, "cluster", cluster(plan));
    section(&mut lines, "topics", topics(&plan.topics));
    let Scenario { groups, apps, .. } = plan;
    let producers = |spec: &ProducerSpec| {
        let lines = [
            group(spec, spec.content.as_ref()),
            show_load::profile_text(&spec.profile),
        ]
        .concat();
        lines
            .into_iter()
            .chain(spec.transaction.as_ref().map(show_groups::transaction))
    };
    section(
        &mut lines,
        "producers",
        plan.producers.iter().flat_map(producers),
    );
    section(
        &mut lines,
        "requesters",
        plan.requesters.iter().flat_map(requesters),
    );
    let consumers = plan
        .consumers
        .iter()
        .map(|group| consumer(group) + &show_load::options_text(group));
    section(&mut lines, "consumers", consumers);
    section(
        &mut lines,
        "groups",
        groups.iter().flat_map(show_groups::text),
    );
    section(
        &mut lines,
        "apps",
        apps.iter().flat_map(show_groups::app_text),
    );
    section(
        &mut lines,
        "rules",
        plan.rules.iter().map(show_groups::rule_text),
    );
    section(
        &mut lines,
        "verify",
        super::show_effects::text(&plan.effects),
    );
    section(
        &mut lines,
        "audit",
        (!plan.audit.is_on)
            .then(|| "disabled: lost and duplicated records are not detected".to_owned()),
    );
    section(&mut lines, "time", time(plan));
    section(
        &mut lines,
        "expect",
        plan.expectations.iter().map(ToString::to_string),
    );
    lines.join("\n") + "\n"
}

const NAMES_SHOWN_MAX: usize = 4;

/// Appends a section's lines, with its name in the left column.
fn section(lines: &mut Vec<String>, name: &str, body: impl IntoIterator<Item = String>) {
    for (index, line) in body.into_iter().enumerate() {
        lines.push(format!("{:<10} {line}", if index == 0 { name } else { "" }));
    }
}

fn cluster(plan: &Scenario) -> Vec<String> {
    let cluster = &plan.cluster;
    let joiners: Vec<String> = cluster.joiners().iter().map(ToString::to_string).collect();
    let joining = match &joiners[..] {
        [] => String::new(),
        [only] => format!("; broker {only} is added"),
        several => format!("; brokers {} are added", several.join(", ")),
    };
    let mut lines = vec![format!(
        "{}: {}{joining}",
        cluster.release(),
        cluster.layout.describe(cluster.uses_zookeeper)
    )];
    let memory = show_size(cluster.memory_bytes);
    let heap = show_size(cluster.heap_bytes);
    lines.push(format!(
        "{memory} memory and {heap} heap per node, {} network",
        network(cluster.network)
    ));
    lines.extend(cluster.security.as_ref().map(security));
    lines.extend(properties(&shown_properties(cluster)));
    lines
}

fn security(security: &SecuritySpec) -> String {
    let login = security
        .login
        .as_ref()
        .map(|login| format!(", user {} with {}", login.user, login.mechanism))
        .unwrap_or_default();
    let valid = security
        .valid
        .map(|valid| format!(", certificates valid for {}", show_duration(valid)))
        .unwrap_or_default();
    format!("listeners {}{login}{valid}", security.protocol())
}

fn security_json(security: &SecuritySpec) -> Value {
    json!({
        "protocol": security.protocol(),
        "mechanism": security.login.as_ref().map(|login| login.mechanism),
        "user": security.login.as_ref().map(|login| &login.user),
        "valid_ms": security.valid.map(millis),
    })
}

fn network(mode: NetworkMode) -> &'static str {
    match mode {
        NetworkMode::Bridge => "bridge",
        NetworkMode::Host => "host",
    }
}

pub(super) fn properties(config: &BTreeMap<String, String>) -> Option<String> {
    let each: Vec<String> = mask_properties(config)
        .iter()
        .map(|(key, value)| format!("{key} = {value}"))
        .collect();
    (!each.is_empty()).then(|| each.join(", "))
}

/// Consecutive topics with the same settings share a line.
fn topics(topics: &[TopicSpec]) -> Vec<String> {
    let alike = |a: &TopicSpec, b: &TopicSpec| {
        a.partitions == b.partitions && a.replication == b.replication && a.config == b.config
    };
    let line = |chunk: &[TopicSpec]| {
        let first = chunk.first()?;
        let last = chunk.last()?;
        let name = if chunk.len() == 1 {
            first.name.to_string()
        } else {
            format!("{} to {} ({} topics)", first.name, last.name, chunk.len())
        };
        let config = properties(&first.config)
            .map(|config| format!(", {config}"))
            .unwrap_or_default();
        Some(format!(
            "{name}: {} partitions, {}{config}",
            first.partitions, first.replication
        ))
    };
    topics.chunk_by(alike).filter_map(line).collect()
}

fn group(group: &ProducerSpec, content: Option<&ContentSpec>) -> Vec<String> {
    let noun = if group.count == 1 {
        "producer"
    } else {
        "producers"
    };
    let mut lines = vec![format!(
        "{}: {} {noun}, {}",
        group.name,
        group.count,
        load(&group.load, group.count)
    )];
    let topics: Vec<&str> = group
        .topics
        .iter()
        .take(NAMES_SHOWN_MAX)
        .map(TopicName::as_str)
        .collect();
    let more = if group.topics.len() > topics.len() {
        format!(" and {} more", group.topics.len() - topics.len())
    } else {
        String::new()
    };
    let keys = group
        .record
        .keys
        .map_or_else(|| "no keys".to_owned(), |keys| format!("{keys} keys"));
    let records = match content.map(|content| &content.value) {
        None => format!(
            "of {} with {keys}",
            show_size(group.record.size_bytes as u64)
        ),
        Some(ValueSpec::Template(_)) => "from a template".to_owned(),
        Some(ValueSpec::TemplateFile(path)) => format!("from the template in {path:?}"),
        Some(ValueSpec::File(path, _)) => format!("replayed from {path:?}"),
    };
    lines.push(format!(
        "  to {}{more}, records {records}",
        topics.join(", ")
    ));
    if let Some((registry, schema)) =
        content.and_then(|content| content.registry().zip(content.schema.as_ref()))
    {
        let action = if registry.may_register {
            "registered if it is missing"
        } else {
            "looked up"
        };
        lines.push(format!(
            "  the {} schema is {action} under {:?} at {}",
            schema.format.name(),
            registry.subject,
            registry.url
        ));
    }
    if let Some(share) = group.share {
        lines.push(format!("  {share} producers per client"));
    }
    lines.extend(active(&group.active).map(|active| format!("  sends {active}")));
    if !group.ramp.is_zero() {
        lines.push(format!("  ramps up over {}", show_duration(group.ramp)));
    }
    lines.extend(group.bootstrap.as_deref().map(show_groups::bootstrap));
    lines.extend(properties(&group.config).map(|config| format!("  {config}")));
    lines
}

fn requesters(group: &RequesterGroup) -> Vec<String> {
    let noun = if group.count == 1 {
        "requester"
    } else {
        "requesters"
    };
    let requested = match &group.list {
        TopicList::All => "all topics".to_owned(),
        TopicList::Nothing => "no topics".to_owned(),
        TopicList::Named(topics) if topics.len() > NAMES_SHOWN_MAX => {
            format!("{} topics by name", topics.len())
        }
        TopicList::Named(topics) => topics
            .iter()
            .map(TopicName::as_str)
            .collect::<Vec<_>>()
            .join(", "),
    };
    let all = if group.count == 1 {
        String::new()
    } else {
        format!(
            " ({}/s total)",
            group.rate_per_second * f64::from(group.count)
        )
    };
    let mut lines = vec![format!(
        "{}: {} {noun}, {}/s each{all}, for {requested}",
        group.name, group.count, group.rate_per_second
    )];
    lines.extend(active(&group.active).map(|active| format!("  sends requests {active}")));
    lines
}

fn consumer(group: &ConsumerSpec) -> String {
    let names = group
        .topics
        .iter()
        .map(TopicName::as_str)
        .collect::<Vec<_>>();
    let topics = if names.len() > NAMES_SHOWN_MAX {
        format!("{} topics", names.len())
    } else {
        names.join(", ")
    };
    format!("{}: reads {topics}", group.name)
}

/// Describes when a group is active. `None` if it always is.
fn active(active: &Active) -> Option<String> {
    let until = active
        .until
        .map_or_else(|| "the end".to_owned(), show_duration);
    (active.until.is_some() || active.from > Duration::ZERO)
        .then(|| format!("from {} until {until}", show_duration(active.from)))
}

fn load(load: &Load, count: u32) -> String {
    match load {
        Load::Open {
            rate_per_second,
            arrivals,
        } => {
            let spacing = match arrivals {
                Arrivals::Constant => "constant",
                Arrivals::Poisson => "poisson",
            };
            let all = if count == 1 {
                String::new()
            } else {
                format!(" ({}/s total)", rate_per_second * f64::from(count))
            };
            format!("{rate_per_second}/s each{all}, open loop, {spacing}")
        }
        Load::Max => "maximum rate".to_owned(),
        Load::Closed { wait, every } => {
            let every = if every.is_zero() {
                String::new()
            } else {
                format!(", at most one per {}", show_duration(*every))
            };
            format!(
                "closed loop, waiting at most {}{every}",
                show_duration(*wait)
            )
        }
    }
}

fn time(plan: &Scenario) -> Vec<String> {
    let Times {
        steady_at,
        steps,
        recovery_at,
        end_at,
        ..
    } = plan.timeline();
    let mut lines = vec![
        event(
            &time_text(Estimate::default()),
            &format!("warm-up for {}", show_duration(plan.phases.warmup)),
        ),
        event(
            &time_text(Estimate::exactly(steady_at)),
            &format!(
                "steady state for {} (baseline)",
                show_duration(plan.phases.steady)
            ),
        ),
    ];
    for ((at, step), number) in steps.into_iter().zip(1..) {
        lines.push(event(
            &time_text(at),
            &format!(
                "{} (step {number}, line {})",
                step.operation.summary, step.line
            ),
        ));
        lines.extend(rounds(step, 1));
    }
    lines.push(event(
        &time_text(recovery_at),
        &format!("recovery for {}", show_duration(plan.phases.recovery)),
    ));
    let length = if end_at.least == end_at.most {
        String::new()
    } else {
        format!(", at least {}", show_duration(end_at.least))
    };
    lines.push(event(
        &time_text(end_at),
        &format!("end of the load{length}"),
    ));
    lines
}

fn event(at: &str, what: &str) -> String {
    format!("{at:>9}  {what}")
}

/// Formats a time. An estimate is truncated to seconds and marked with `~`.
pub fn time_text(at: Estimate) -> String {
    if at.least == at.most {
        show_duration(at.expected)
    } else {
        format!(
            "~{}",
            show_duration(Duration::from_secs(at.expected.as_secs()))
        )
    }
}

/// Steps inside `repeat`, with their times within a round.
fn rounds(step: &TimedStep, depth: usize) -> Vec<String> {
    let Work::Repeat(_, steps) = &step.operation.work else {
        return Vec::new();
    };
    let mut lines = Vec::new();
    for inner in steps {
        let indent = "  ".repeat(depth);
        lines.push(event(
            "",
            &format!(
                "{indent}+{} {}",
                show_duration(inner.at),
                inner.operation.summary
            ),
        ));
        lines.extend(rounds(inner, depth + 1));
    }
    lines
}

/// The plan as JSON. Times are milliseconds from the start of the load, and sizes are bytes.
pub fn to_json(plan: &Scenario) -> Value {
    let timeline = plan.timeline();
    let transactions: BTreeMap<_, _> = plan
        .transactions()
        .map(|(group, spec)| (&group.name, show_groups::transaction_json(&spec)))
        .collect_tree();
    let cluster = &plan.cluster;
    let nodes =
        |ids: Vec<chaos_common::ids::BrokerId>| ids.into_iter().map(|id| id.0).collect::<Vec<_>>();
    let mut value = json!({
        "name": plan.name,
        "about": plan.about,
        "seed": plan.seed,
        "path": plan.source.path,
        "sha256": plan.source.sha256,
        "cluster": {
            "kafka": cluster.kafka,
            "image": cluster.image,
            "brokers": nodes(cluster.layout.brokers()),
            "controllers": nodes(cluster.layout.controllers()),
            "joining": nodes(cluster.joiners()),
            "memory_bytes": cluster.memory_bytes,
            "heap_bytes": cluster.heap_bytes,
            "network": network(cluster.network),
            "config": mask_properties(&shown_properties(cluster)),
            "security": cluster.security.as_ref().map(security_json),
        },
        "topics": plan.topics.iter().map(topic_json).collect::<Vec<_>>(),
        "producers": plan.producers.iter().map(
            |group| group_json(group, plan.value_bytes(&group.name))
        ).collect::<Vec<_>>(),
        "requesters": plan.requesters.iter().map(requesters_json).collect::<Vec<_>>(),
        "consumers": plan.consumers.iter().map(
            |group| json!({ "name": group.name, "topics": group.topics })
        ).collect::<Vec<_>>(),
        "consumer_groups": plan.groups.iter().map(show_groups::json).collect::<Vec<_>>(),
        "transactions": transactions,
        "apps": plan.apps.iter().map(show_groups::app_json).collect::<Vec<_>>(),
        "observed": plan.observed,
        "audit": {
            "read": if plan.audit.is_on { "all" } else { "none" },
            "within_ms": millis(plan.audit.within)
        },
        "phases": {
            "steady_at_ms": millis(timeline.steady_at), "steps_at_ms": millis(timeline.steps_at)
        },
        "steps": timeline.steps.iter().map(
            |(at, step)| step_json(step, Some(*at))
        ).collect::<Vec<_>>(),
        "recovery_at_ms": estimate_json(timeline.recovery_at),
        "end_at_ms": estimate_json(timeline.end_at),
        "expect": plan.expectations.iter().map(ToString::to_string).collect::<Vec<_>>(),
    });
    show_load::add_json(plan, &mut value);
    super::show_effects::add_json(&plan.effects, &mut value);
    value
}

fn topic_json(topic: &TopicSpec) -> Value {
    let mut value = json!(
        {
            "name": topic.name.as_str(),
            "partitions": topic.partitions,
            "config": mask_properties(&topic.config)
        }
    );
    match &topic.replication {
        Replication::Factor(factor) => value["replication"] = json!(factor),
        Replication::Assignment(rows) => value["assignment"] = json!(rows),
    }
    value
}

fn requesters_json(group: &RequesterGroup) -> Value {
    let list = match &group.list {
        TopicList::All => json!("all"),
        TopicList::Nothing => json!("none"),
        TopicList::Named(topics) => json!(topics),
    };
    json!({
        "name": group.name,
        "count": group.count,
        "rate_per_second": group.rate_per_second,
        "list": list,
        "active": {
            "from_ms": millis(group.active.from), "until_ms": group.active.until.map(millis)
        },
    })
}

fn group_json(group: &ProducerSpec, value_bytes: Option<usize>) -> Value {
    let mut value = json!({
        "name": group.name,
        "count": group.count,
        "engine": group.engine.name(),
        "share": group.share,
        "topics": group.topics,
        "record": { "size_bytes": value_bytes, "keys": group.record.keys },
        "active": {
            "from_ms": millis(group.active.from), "until_ms": group.active.until.map(millis)
        },
        "ramp_ms": millis(group.ramp),
        "config": mask_properties(&group.config),
        "bootstrap": group.bootstrap.as_deref().map(BootstrapServer::texts),
    });
    match group.load {
        Load::Open {
            rate_per_second,
            arrivals,
        } => {
            value["rate_per_second"] = json!(rate_per_second);
            value["arrivals"] = json!(if arrivals == Arrivals::Poisson {
                "poisson"
            } else {
                "constant"
            });
        }
        Load::Max => value["rate_per_second"] = json!("max"),
        Load::Closed { wait, every } => {
            value["closed"] = json!({ "wait_ms": millis(wait), "every_ms": millis(every) });
        }
    }
    value
}

/// Inside `repeat`, a step's time is relative to the start of the round.
fn step_json(step: &TimedStep, at: Option<Estimate>) -> Value {
    let mut value = json!(
        { "action": step.operation.kind.name, "what": step.operation.summary, "line": step.line }
    );
    match at {
        Some(at) => value["at_ms"] = estimate_json(at),
        None => value["at_in_round_ms"] = json!(millis(step.at)),
    }
    if let Work::Repeat(times, steps) = &step.operation.work {
        value["times"] = json!(times);
        value["steps"] = steps.iter().map(|step| step_json(step, None)).collect();
    }
    value
}

fn estimate_json(estimate: Estimate) -> Value {
    json!(
        {
            "least": millis(estimate.least),
            "expected": millis(estimate.expected),
            "most": millis(estimate.most)
        }
    )
}
