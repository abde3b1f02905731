//! Recognises a `--command-config` file that has client settings in another program's form: YAML or
//! JSON, or the names of Spring Boot, Quarkus or a shell. Pure.
//!
//! Read as Java properties, some of its lines would apply and others not, so it is refused.

use std::collections::BTreeSet;

use serde::Deserialize;
use yaml_serde::Value;

use chaos_common::ordering::CollectTree;
use chaos_config::properties::command_config::{Role, role};
use chaos_config::properties::names::{Owner, property_spelt};
use chaos_config::properties::{is_read_from_files, is_security};
use chaos_kafka::properties::parse;
use chaos_model::secret::mask_text;

/// What frameworks put between `kafka` and the name of a property.
const FRAMEWORK_WORDS: [&str; 7] = [
    "admin",
    "binder",
    "configuration",
    "consumer",
    "producer",
    "properties",
    "streams",
];

/// The lines that a properties file needs for the settings that `text` has in another form. `None`
/// if it is a properties file that has none. The value of a security setting is `...`.
pub fn lines_to_write(text: &str) -> Option<Vec<String>> {
    let structured = structured_entries(text);
    let is_structured = structured.is_some();
    let entries = structured.unwrap_or_else(|| flat_entries(text));
    let names: BTreeSet<&str> = entries.iter().map(|(name, _)| name.as_str()).collect_tree();
    let mut lines = Vec::new();
    let mut written = BTreeSet::new();
    for (name, value) in &entries {
        let Some((client, property)) = property_meant(name) else {
            continue;
        };
        // Kafka Connect's files repeat each security setting under `producer.` and `consumer.`.
        let is_applied =
            names.contains(property) || (!is_security(property) && role(name) != Role::Unknown);
        let is_used = is_security(property) || role(property) == Role::Setting;
        if is_used && (is_structured || !is_applied) && written.insert((client, property)) {
            lines.push(line(client, property, value));
        }
    }
    (is_structured || !lines.is_empty()).then_some(lines)
}

fn line(client: &str, property: &str, value: &str) -> String {
    let is_shown = is_read_from_files(property)
        && !value.contains(char::is_control)
        && mask_text(value) == value;
    let value = if is_shown { value.trim() } else { "..." };
    format!("{client}{property}={value}")
}

fn flat_entries(text: &str) -> Vec<(String, String)> {
    let mut entries = Vec::new();
    for entry in parse(text) {
        entries.push(match entry.value.split_once('=') {
            // Read as a property, the line has the name `export`.
            Some((name, value)) if entry.name == "export" => (
                format!("export {name}"),
                value.trim_matches(['"', '\'']).to_owned(),
            ),
            _ => (entry.name, entry.value),
        });
    }
    entries
}

/// The values of nested YAML or of JSON, under dotted names. Flat YAML is also a properties file.
fn structured_entries(text: &str) -> Option<Vec<(String, String)>> {
    let documents = yaml_serde::Deserializer::from_str(text)
        .map_while(|document| Value::deserialize(document).ok());
    let mut entries = Vec::new();
    let mut is_structured = false;
    for document in documents {
        if let Value::Mapping(mapping) = &document {
            is_structured |=
                text.trim_start().starts_with('{') || mapping.values().any(Value::is_mapping);
            flatten("", &document, &mut entries);
        }
    }
    is_structured.then_some(entries)
}

fn flatten(name: &str, value: &Value, entries: &mut Vec<(String, String)>) {
    let text = match value {
        Value::Mapping(mapping) => {
            for (key, value) in mapping {
                let key = key.as_str().unwrap_or_default();
                flatten(&format!("{name}.{key}"), value, entries);
            }
            return;
        }
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        Value::Bool(flag) => flag.to_string(),
        Value::Sequence(_) | Value::Tagged(_) | Value::Null => "...".to_owned(),
    };
    entries.push((name.to_owned(), text));
}

/// The client property that a name stands for, after `producer.` or `consumer.` if it is meant for
/// only one of the clients that have it.
fn property_meant(name: &str) -> Option<(&'static str, &'static str)> {
    let name = name.to_ascii_lowercase();
    let words = Vec::from_iter(
        name.split(|character: char| !character.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty()),
    );
    // The client of a schema registry has settings with the same names.
    if words.iter().any(|word| word.contains("registry")) {
        return None;
    }
    let start = if let Some(kafka) = words.iter().rposition(|word| *word == "kafka") {
        let rest = words[kafka + 1..].iter();
        kafka
            + 1
            + rest
                .take_while(|word| FRAMEWORK_WORDS.contains(word))
                .count()
    } else if name.trim_start_matches('.').starts_with("mp.messaging.") {
        // The direction and the channel follow, whose name can have several words.
        (4..words.len()).find(|at| client_property(&words[*at..].concat()).is_some())?
    } else {
        usize::from(matches!(words[..], ["producer" | "consumer", ..]))
    };
    let property = client_property(&words[start..].concat())?;
    let is_shared =
        Owner::Producer.has(property) && Owner::Consumer.has(property) && !is_security(property);
    let client = if is_shared && words[..start].contains(&"producer") {
        "producer."
    } else if is_shared && words[..start].contains(&"consumer") {
        "consumer."
    } else {
        ""
    };
    Some((client, property))
}

/// Spring leaves out the unit of a duration, and has a name of its own for `fetch.min.bytes`.
fn client_property(letters: &str) -> Option<&'static str> {
    let letters = if letters == "fetchminsize" {
        "fetchminbytes"
    } else {
        letters
    };
    property_spelt(letters)
        .or_else(|| property_spelt(&format!("{letters}ms")))
        .filter(|name| Owner::Producer.has(name) || Owner::Consumer.has(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_in_another_form_are_given_as_properties() {
        for (text, expected) in [
            (
                "spring:\n  kafka:\n    bootstrap-servers: a:1\n    producer:\n      acks: 1\n      \
                 batch-size: 65536\n      properties:\n        \"[request.timeout.ms]\": 9\n---\n\
                 spring.kafka.consumer.fetch-max-wait: 7\n",
                "acks=1 batch.size=65536 producer.request.timeout.ms=9 fetch.max.wait.ms=7",
            ),
            (
                "acks=1\nspring.kafka.consumer.fetch-min-size=2\nspring.kafka.security.protocol=SSL\n\
                 spring.kafka.ssl.trust-store-password=made-up",
                "fetch.min.bytes=2 security.protocol=SSL ssl.truststore.password=...",
            ),
            (
                "{ \"acks\": \"all\", \"linger.ms\": 5 }",
                "acks=all linger.ms=5",
            ),
            (
                "kafka.linger.ms=5\nmp.messaging.outgoing.new-orders.acks=1",
                "linger.ms=5 acks=1",
            ),
            (
                "compression_type=lz4\nlingerMs=5",
                "compression.type=lz4 linger.ms=5",
            ),
            (
                "KAFKA_SECURITY_PROTOCOL=SSL\nKAFKA_ACKS=1",
                "security.protocol=SSL",
            ),
            ("export KAFKA_ACKS=\"1\"", "acks=1"),
            // Read as properties, it would set `retries`.
            ("database:\n  retries: 0\n", ""),
        ] {
            assert_eq!(lines_to_write(text).unwrap().join(" "), expected, "{text}");
        }
    }

    #[test]
    fn a_file_that_kafkas_tools_take_is_accepted() {
        for text in [
            "",
            "acks: all\nlinger.ms: 5",
            "[default]\nproducer.acks=1\nKAFKA_LINGER_MS=5\ncompression.codec=lz4",
            "security.protocol=SSL\nproducer.security.protocol=SSL\nadmin.request.timeout.ms=1",
            "schema.registry.url=https://a\nschema.registry.ssl.truststore.location=b\nlingr.ms=5",
            "sasl.jaas.config=Module required \\\n  username=\"a\" \\\n  password=\"b\";",
        ] {
            assert_eq!(lines_to_write(text), None, "{text}");
        }
    }
}
