//! Finds the security settings of a properties file that have no effect, as they would have none in
//! Kafka's tools. Called by `cli`.
//!
//! No warning shows a value.

use std::collections::HashSet;

use super::{PROTOCOL, Security, name_list};
use crate::properties::{PropertyEntry, parse};

const VERIFICATION: &str = "enable.ssl.certificate.verification";

/// Marks of the files that are given by mistake, and what to say about each.
const OTHER_FILES: [(&str, &str); 2] = [
    (
        "LoginModule",
        "it is a JAAS file; put its login module in `sasl.jaas.config` of a properties file, with \
         `security.protocol` and `sasl.mechanism`",
    ),
    (
        "-----BEGIN ",
        "it is a PEM file; name it in `ssl.truststore.location` of a properties file, with \
         `security.protocol=SSL`",
    ),
];

impl Security {
    /// A warning for each reason why these settings, which were read from `text`, ignore some of
    /// it.
    pub fn ignored_in(&self, text: &str) -> Vec<String> {
        let entries = parse(text);
        let protocol = self.protocol();
        let names = HashSet::<&str>::from_iter(entries.iter().map(|entry| entry.name.as_str()));
        let is_stated = names.contains(PROTOCOL);
        let mut warnings = Vec::new();
        for (layer, is_used, needed) in [
            ("sasl.", self.has_sasl(), "SASL_SSL or SASL_PLAINTEXT"),
            ("ssl.", self.tls.is_some(), "SSL or SASL_SSL"),
        ] {
            let is_unused = |entry: &&PropertyEntry| {
                !is_used && entry.name.starts_with(layer) && !entry.value.trim().is_empty()
            };
            let unused = Vec::from_iter(
                entries
                    .iter()
                    .filter(is_unused)
                    .map(|entry| entry.name.as_str()),
            );
            if !unused.is_empty() {
                let state = if is_stated {
                    format!("is {protocol}")
                } else {
                    "is not set, which means PLAINTEXT".to_owned()
                };
                warnings.push(format!(
                    "ignoring `{}`, because `{PROTOCOL}` {state}; set it to {needed}",
                    name_list(&unused)
                ));
            }
        }
        let skips_verification = |entry: &PropertyEntry| {
            entry.name == VERIFICATION
                && ["false", "f", "0"].contains(&entry.value.trim().to_ascii_lowercase().as_str())
        };
        if self.tls.is_some() && entries.iter().any(skips_verification) {
            warnings.push(format!(
                "`{VERIFICATION}=false` is not supported, so the brokers' certificates are \
                 verified; name their authority in `ssl.ca.location`"
            ));
        }
        // Kafka Connect's files repeat each setting under `producer.` and `consumer.`.
        let is_foreign = |name: &&str| {
            !is_kafkas(name)
                && kafka_name(name).is_some_and(|canonical| !names.contains(canonical.as_str()))
        };
        let foreign = Vec::from_iter(
            entries
                .iter()
                .map(|entry| entry.name.as_str())
                .filter(is_foreign),
        );
        if !foreign.is_empty() {
            let hint = format!(
                "write NAME=VALUE with the Kafka client's own names, such as `{PROTOCOL}`, \
                 without a prefix"
            );
            warnings.push(format!(
                "ignoring `{}`, and connecting with {protocol}; {hint}",
                name_list(&foreign)
            ));
        }
        if warnings.is_empty() && !is_stated {
            let reason = other_file(&entries, text)
                .map(|why| format!("connecting with PLAINTEXT, because {why}"));
            warnings.extend(reason);
        }
        warnings
    }
}

fn is_kafkas(name: &str) -> bool {
    ["security.", "sasl.", "ssl.", "enable.ssl."]
        .iter()
        .any(|layer| name.starts_with(layer))
}

/// The name of a security setting without the prefix and the spelling of a framework, a shell or
/// JSON. `None` for other names, and for the settings of a schema registry.
fn kafka_name(name: &str) -> Option<String> {
    let name = name
        .to_ascii_lowercase()
        .replace("securityprotocol", PROTOCOL);
    let words = Vec::from_iter(
        name.split(|c: char| !c.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty()),
    );
    let start = (0..words.len()).find(|at| {
        matches!(
            words[*at..],
            ["sasl" | "ssl" | "jaas", ..] | ["security", "protocol", ..]
        )
    })?;
    (!words[..start].iter().any(|word| word.contains("registry"))).then(|| words[start..].join("."))
}

/// Why a file without any name of a security setting was still meant to secure the connection.
fn other_file(entries: &[PropertyEntry], text: &str) -> Option<String> {
    let lines = || {
        text.split(['\n', '\r'])
            .filter(|line| !line.trim_start().starts_with(['#', '!']))
    };
    let names_protocol = |entry: &&PropertyEntry| {
        let value = entry.value.to_ascii_uppercase();
        value
            .split(|c: char| !c.is_ascii_alphanumeric() && !"_-./".contains(c))
            .any(|word| ["SSL", "SASL_SSL", "SASL_PLAINTEXT"].contains(&word))
    };
    if let Some(entry) = entries.iter().find(names_protocol) {
        return Some(format!(
            "line {} names a protocol, but not as `{PROTOCOL}=VALUE`",
            entry.line
        ));
    }
    OTHER_FILES
        .iter()
        .find(|(mark, _)| lines().any(|line| line.contains(mark)))
        .map(|(_, why)| (*why).to_owned())
}
