//! `[[flow]]`, `[[check]]` and `[[helper]]`. Their topics need not be in the plan, because an
//! application can create them.

use std::collections::BTreeSet;
use std::time::Duration;

use super::apps::program;
use chaos_common::ids::TopicName;
use chaos_common::ordering::Tree;
use chaos_config::grammar::problem::Problem;
use chaos_config::grammar::raw::Fields;
use chaos_config::grammar::words;
use chaos_model::{
    AppSpec, CheckSpec, FlowEnd, FlowSpec, FlowsAndCommands, Guarantee, HelperRole, HelperSpec,
    IdSource, InputCondition, ProducerSpec, Readiness,
};

pub(super) fn read(
    root: &Fields<'_>,
    phases: &Fields<'_>,
    producers: &[ProducerSpec],
    apps: &[AppSpec],
    prefix: &str,
) -> FlowsAndCommands {
    let mut names = Names(BTreeSet::new());
    let flows: Vec<FlowSpec> = root
        .tables("flow")
        .iter()
        .filter_map(|fields| flow(fields, &mut names, apps, prefix))
        .collect();
    let fed = producers
        .iter()
        .flat_map(|group| &group.topics)
        .chain(flows.iter().filter_map(|flow| flow.from.topic()));
    let fed = Vec::from_iter(BTreeSet::of(fed.cloned()));
    let checks: Vec<CheckSpec> = (1..)
        .zip(root.tables("check"))
        .map(|(number, fields)| check(&fields, number, &mut names, &fed))
        .collect();
    let helpers = root
        .tables("helper")
        .iter()
        .map(|fields| helper(fields, &mut names))
        .collect();
    // An application that is fed at its own pace can be expected to finish its input.
    let is_verified = !flows.is_empty()
        || !checks.is_empty()
        || producers.iter().any(|group| group.profile.has_backpressure);
    let settle = phases
        .duration("settle")
        .filter(|_| is_verified)
        .unwrap_or(Duration::ZERO);
    FlowsAndCommands {
        flows,
        checks,
        helpers,
        settle,
    }
}

/// The names of flows, checks and helpers. They must be unique, because each names a log file.
struct Names(BTreeSet<String>);

impl Names {
    fn read(&mut self, fields: &Fields<'_>, default: String) -> String {
        let name = fields
            .text("name")
            .and_then(|name| words::name(&name, "name", fields.problems))
            .map_or(default, str::to_owned);
        if !self.0.insert(name.clone()) {
            let problem = Problem::error(
                fields.span_of("name"),
                format!("another flow, check or helper is named `{name}`"),
            );
            fields
                .problems
                .push(problem.hint("give each its own `name`"));
        }
        name
    }
}

fn topic(fields: &Fields<'_>, key: &str) -> Option<TopicName> {
    words::name(&fields.text(key)?, key, fields.problems).map(TopicName::from)
}

fn id_source(fields: &Fields<'_>, key: &str) -> Option<IdSource> {
    let text = fields.text(key)?;
    let source = IdSource::parse(text.value);
    if source.is_none() {
        let hint = "write \"generated\", \"key\", \"value\", \"offset\", \"header:NAME\", or a \
                    JSON pointer such as \"/order/id\"";
        fields.problems.push(
            Problem::error(
                text.span,
                format!("`{key}` = {:?} is not the place of an ID", text.value),
            )
            .hint(hint),
        );
    }
    source
}

fn flow(
    fields: &Fields<'_>,
    names: &mut Names,
    apps: &[AppSpec],
    prefix: &str,
) -> Option<FlowSpec> {
    let reject = |key, message: &str, hint: &str| {
        fields
            .problems
            .push(Problem::error(fields.span_of(key), message).hint(hint));
    };
    let from = topic(fields, "from");
    let to = topic(fields, "to");
    let dead_letter = topic(fields, "dead-letter");
    let has_source = fields.has("source");
    let default_id = if has_source {
        IdSource::Value
    } else {
        IdSource::Generated
    };
    let input_id = if fields.has("id") {
        id_source(fields, "id")
    } else {
        Some(default_id)
    };
    let output_id = id_source(fields, "output-id");
    let condition = fields
        .text("when")
        .and_then(|text| InputCondition::parse(text.value));
    if fields.text("when").is_some() && condition.is_none() {
        reject("when", "`when` is not a condition", InputCondition::HINT);
    }
    for (key, place) in [
        ("id", input_id.as_ref()),
        ("when", condition.as_ref().map(|condition| &condition.place)),
    ] {
        if has_source
            && matches!(
                place,
                Some(IdSource::Key | IdSource::Header(_) | IdSource::Offset)
            )
        {
            reject(
                key,
                "the lines of `source` have no key, header or offset",
                "write `value` for the whole line, or a JSON pointer",
            );
        }
    }
    let keeps_order = fields.choice("order") == Some("per-key");
    if from.is_some() && from == to {
        reject(
            "to",
            "`to` is the same topic as `from`",
            "name the topic that the application writes to",
        );
    }
    if dead_letter.is_some() && [&from, &to].contains(&&dead_letter) {
        reject(
            "dead-letter",
            "`dead-letter` is the same topic as `from` or `to`",
            "name a topic of its own",
        );
    }
    if keeps_order && (has_source || fields.has("command")) {
        reject(
            "order",
            "the lines of a command have no order",
            "remove `order`, or check it with [[check]]",
        );
    }
    let (input_id, output_id) = (input_id.clone()?, output_id.or(input_id)?);
    if (input_id == IdSource::Generated) != (output_id == IdSource::Generated) {
        reject(
            "output-id",
            "a generated ID is found anywhere, and a named one only at its place",
            "name both `id` and `output-id`, or neither",
        );
    }
    if (output_id == IdSource::Offset && to.is_some())
        || (input_id == IdSource::Offset && dead_letter.is_some())
    {
        reject(
            "id",
            "an offset identifies a record only in its own topic",
            "set `output-id` to where an output has PARTITION/OFFSET, and remove `dead-letter`",
        );
    }
    let app = fields.text("app").map(|app| app.value.to_owned());
    // The command after `--` is not in a plan that is only being checked.
    if let Some(app) = app
        .as_ref()
        .filter(|name| *name != "app" && apps.iter().all(|app| app.name != **name))
    {
        let problem = Problem::error(
            fields.span_of("app"),
            format!("unknown application `{app}`"),
        );
        fields
            .problems
            .push(problem.did_you_mean(app, apps.iter().map(|app| app.name.as_str())));
    }
    let plain = |topic: &TopicName| {
        topic
            .as_str()
            .strip_prefix(prefix)
            .unwrap_or_default()
            .to_owned()
    };
    let name = Vec::from_iter(from.iter().chain(&to).map(plain)).join("-to-");
    let from = if has_source {
        FlowEnd::Command(program(fields, "source"))
    } else {
        FlowEnd::Topic(from?)
    };
    Some(FlowSpec {
        name: names.read(
            fields,
            if name.is_empty() {
                "flow".to_owned()
            } else {
                name
            },
        ),
        from,
        condition,
        to: to.map_or_else(
            || FlowEnd::Command(program(fields, "command")),
            FlowEnd::Topic,
        ),
        dead_letter,
        guarantee: if fields.choice("guarantee") == Some("exactly-once") {
            Guarantee::ExactlyOnce
        } else {
            Guarantee::AtLeastOnce
        },
        keeps_order,
        input_id,
        output_id,
        app,
        before: fields.has("before").then(|| program(fields, "before")),
        within: fields.duration("within").unwrap_or_default(),
    })
}

fn check(fields: &Fields<'_>, number: u32, names: &mut Names, fed: &[TopicName]) -> CheckSpec {
    let named = |topics: Vec<_>| {
        topics
            .iter()
            .filter_map(|topic| words::name(topic, "topics", fields.problems))
            .map(TopicName::from)
            .collect()
    };
    CheckSpec {
        name: names.read(fields, format!("check-{number}")),
        program: program(fields, "command"),
        topics: fields.texts("topics").map_or_else(|| fed.to_vec(), named),
        within: fields.duration("within").unwrap_or_default(),
    }
}

fn helper(fields: &Fields<'_>, names: &mut Names) -> HelperSpec {
    let ready = fields.table("ready").and_then(|ready| {
        let output = ready
            .text("output")
            .map(|text| Readiness::Output(text.value.to_owned()));
        ready
            .integer("port")
            .map(|port| Readiness::Port(port as u16))
            .or(output)
    });
    HelperSpec {
        name: names.read(fields, format!("helper-{}", names.0.len())),
        program: program(fields, "command"),
        role: ready.map_or_else(
            || HelperRole::Driver(fields.integer("after-port").map(|port| port as u16)),
            HelperRole::Service,
        ),
        within: fields.duration("within").unwrap_or_default(),
    }
}
