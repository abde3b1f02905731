//! Generates the JSON Schema of plans, `plans/plan.schema.json`, from the grammar, for
//! `chaos plan schema`.
//!
//! It covers names, types, bounds and mutually exclusive keys. Cross-references, such as whether a
//! topic exists, need `chaos plan check`.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::sections::PLAN;
use chaos_common::ordering::CollectTree;
use chaos_config::grammar::{
    CPU_CORES, DURATION_PATTERN, Key, Kind, NAME_PATTERN, PARTITION_MAX, Presence, SIZE_PATTERN,
    Table,
};
use chaos_config::properties::SET_FOR_CLIENTS;
use chaos_config::properties::producer_config::{self, Support, librdkafka_names};
use chaos_model::{MetricId, Window};
use chaos_recording::steps::Effect;
use chaos_steps::KINDS;
use chaos_steps::plan_state::targets::{ROLE_PATTERN, SENDER_PATTERN};

/// The schema as a JSON value.
#[must_use]
pub fn schema() -> Value {
    let mut definitions = Map::new();
    let mut root = table(&PLAN, &mut definitions);
    root["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    root["title"] = json!("chaos plan");
    root["$defs"] = Value::Object(definitions);
    root
}

/// The schema as text, with a trailing newline.
pub fn text() -> String {
    format!("{:#}\n", schema())
}

fn table(grammar: &Table, definitions: &mut Map<String, Value>) -> Value {
    let properties: Map<String, Value> = grammar
        .keys
        .iter()
        .map(|key| (key.name.to_owned(), property(key, definitions)))
        .collect();
    let required: Vec<&str> = grammar
        .keys
        .iter()
        .filter(|key| matches!(key.presence, Presence::Required))
        .map(|key| key.name)
        .collect();
    let mut schema = json!({
        "type": "object",
        "description": grammar.about,
        "properties": properties,
        "additionalProperties": false,
    });
    if !required.is_empty() {
        schema["required"] = json!(required);
    }
    let choices: Vec<Value> = grammar
        .choices
        .iter()
        .map(|choice| one_of(choice.keys, choice.required))
        .collect();
    if !choices.is_empty() {
        schema["allOf"] = Value::Array(choices);
    }
    schema
}

/// Exactly one of the keys if `required`, otherwise not all of them together.
fn one_of(keys: &[&str], required: bool) -> Value {
    if required {
        return json!(
            { "oneOf": keys.iter().map(|key| json!({ "required": [key] })).collect::<Vec<_>>() }
        );
    }
    json!({ "not": { "required": keys } })
}

fn property(key: &Key, definitions: &mut Map<String, Value>) -> Value {
    let mut schema = value(&key.kind, definitions);
    schema["description"] = json!(key.about);
    if let Presence::Default(default) = key.presence {
        schema["default"] = match key.kind {
            Kind::Integer { .. } => default.parse::<u64>().map_or(Value::Null, Value::from),
            _ => json!(default),
        };
    }
    schema
}

fn value(kind: &Kind, definitions: &mut Map<String, Value>) -> Value {
    match kind {
        Kind::Text { pattern: "", .. } => json!({ "type": "string" }),
        Kind::Text { pattern, .. } => json!({ "type": "string", "pattern": pattern }),
        Kind::Integer { min, max } => json!({ "type": "integer", "minimum": min, "maximum": max }),
        Kind::Duration => json!({ "type": "string", "pattern": DURATION_PATTERN }),
        Kind::Size { .. } => json!({ "type": "string", "pattern": SIZE_PATTERN }),
        Kind::SizeOrNone { .. } => {
            json!({ "anyOf": [{ "const": "none" }, { "type": "string", "pattern": SIZE_PATTERN }] })
        }
        Kind::Ratio => json!({ "type": "number", "minimum": 0, "maximum": 1 }),
        Kind::CpusOrNone => {
            json!(
                {
                    "anyOf": [
                        { "const": "none" },
                        { "type": "number", "minimum": CPU_CORES[0], "maximum": CPU_CORES[1] }
                    ]
                }
            )
        }
        Kind::Choice { words } => json!({ "enum": words }),
        Kind::Metric => {
            json!({ "enum": MetricId::all().iter().map(|info| info.name).collect::<Vec<_>>() })
        }
        Kind::Window => {
            let actions = KINDS
                .iter()
                .map(|definition| definition.kind())
                .filter(|kind| kind.effect != Effect::Wait)
                .map(|kind| kind.name);
            let words: Vec<&str> = Window::NAMES.into_iter().chain(actions).collect();
            json!(
                {
                    "anyOf": [
                        { "enum": words }, { "type": "string", "pattern": "^step [1-9][0-9]*$" }
                    ]
                }
            )
        }
        Kind::Target => {
            json!(
                {
                    "anyOf": [
                        { "type": "integer", "minimum": 1 },
                        { "type": "string", "pattern": ROLE_PATTERN }
                    ]
                }
            )
        }
        Kind::Sender => {
            json!(
                {
                    "anyOf": [
                        { "type": "integer", "minimum": 1 },
                        { "type": "string", "pattern": SENDER_PATTERN }
                    ]
                }
            )
        }
        Kind::Brokers => {
            json!(
                {
                    "anyOf": [
                        { "const": "all" },
                        {
                            "type": "array",
                            "minItems": 1,
                            "items": { "type": "integer", "minimum": 1 }
                        }
                    ]
                }
            )
        }
        Kind::TopicList => {
            json!(
                {
                    "anyOf": [
                        { "enum": ["all", "none"] },
                        {
                            "type": "array",
                            "minItems": 1,
                            "items": { "type": "string", "pattern": NAME_PATTERN }
                        }
                    ]
                }
            )
        }
        Kind::PartitionOrAll => {
            json!(
                {
                    "anyOf": [
                        { "const": "all" },
                        { "type": "integer", "minimum": 0, "maximum": PARTITION_MAX }
                    ]
                }
            )
        }
        Kind::Replicas => {
            let brokers = json!(
                { "type": "array", "minItems": 1, "items": { "type": "integer", "minimum": 1 } }
            );
            json!({ "anyOf": [brokers, { "type": "array", "minItems": 1, "items": brokers }] })
        }
        Kind::List(item) => {
            json!({ "type": "array", "minItems": 1, "items": value(item, definitions) })
        }
        Kind::Table(grammar) => reference(grammar, definitions),
        Kind::Tables(grammar) => {
            json!({ "type": "array", "minItems": 1, "items": reference(grammar, definitions) })
        }
        Kind::Config { producer: false } => {
            json!({ "type": "object", "additionalProperties": property_value() })
        }
        Kind::Config { producer: true } => producer_properties(),
    }
}

/// An unquoted dotted name is an object.
fn property_value() -> Value {
    json!({ "type": ["string", "number", "boolean", "object"] })
}

/// A `$ref` to a table. The definition is registered before it is built, because `repeat` and steps
/// are mutually recursive.
fn reference(grammar: &Table, definitions: &mut Map<String, Value>) -> Value {
    if !definitions.contains_key(grammar.id) {
        definitions.insert(grammar.id.to_owned(), Value::Null);
        let definition = table(grammar, definitions);
        definitions.insert(grammar.id.to_owned(), definition);
    }
    json!({ "$ref": format!("#/$defs/{}", grammar.id) })
}

fn producer_properties() -> Value {
    let mut properties = Map::new();
    for setting in producer_config::group_settings() {
        let mut schema = property_value();
        match setting.support {
            Support::Honoured => {}
            Support::NotYet { .. } => {
                schema["description"] = json!("Accepted, but ignored by the native producer.");
            }
            Support::Refused(_) | Support::Unknown => continue,
        }
        properties.insert(setting.name.to_owned(), schema);
    }
    let others = librdkafka_names::all().chain(
        SET_FOR_CLIENTS
            .iter()
            .flat_map(|(names, _)| names.iter().copied()),
    );
    let others: BTreeSet<&str> = others.collect_tree();
    let heads = properties
        .keys()
        .map(String::as_str)
        .chain(others.iter().copied())
        .filter_map(|name| Some(name.split_once('.')?.0));
    let alternatives = |names: &BTreeSet<&str>| {
        format!(
            "^({})$",
            Vec::from_iter(names.iter().copied())
                .join("|")
                .replace('.', "\\.")
        )
    };
    let heads = alternatives(&heads.filter(|head| !others.contains(head)).collect_tree());
    let others = alternatives(&others);
    let patterns = json!(
        { heads: { "type": "object" }, others: property_value(), "^[A-Z0-9_]+$": property_value() }
    );
    json!(
        {
            "type": "object",
            "properties": properties,
            "patternProperties": patterns,
            "additionalProperties": false
        }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_is_defined_once_and_closed() {
        let schema = schema();
        let definitions = schema["$defs"].as_object().unwrap();
        for id in [
            "cluster",
            "topic",
            "producers",
            "closed",
            "phases",
            "step",
            "kill",
            "rolling",
            "repeat",
            "wait",
            "expect",
        ] {
            assert_eq!(
                definitions[id]["additionalProperties"],
                json!(false),
                "{id}"
            );
        }
        assert_eq!(schema["required"], json!(["name"]));
    }
}
