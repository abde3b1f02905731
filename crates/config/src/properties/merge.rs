//! Merges `--command-config`, `config-file` and `config` into one list of properties under their
//! Java names.
//! `producer_config` and `consumer_config` check the values of client properties afterwards.

use std::collections::BTreeMap;

use super::{Scope, is_security, is_variable, producer_config, server_config};
use crate::grammar::problem::{Origin, Problem, Severity};
use crate::grammar::raw::{Fields, Property};
use chaos_common::ordering::{CollectTree, Order};
use chaos_model::secret::holds_secret;
use chaos_model::{SecuritySpec, secret};

/// The plan's copies of properties files. Each property is as written in its file: `name=value`, or
/// `name` if the value was left out.
#[derive(Debug)]
pub struct Files {
    by_path: BTreeMap<String, Vec<Property>>,
    /// The file of `--command-config`.
    pub command_path: String,
    of_command: Vec<Property>,
}

/// The path and the lines of one copy. A problem in a line is shown at its place in the file.
fn read_copy(fields: &Fields<'_>) -> Option<(String, Vec<Property>)> {
    let path = fields.text("path")?.value;
    let mut lines = fields.config("lines");
    lines.order_by_key(|entry| entry.key.parse::<u32>().ok());
    for entry in &lines {
        let Ok(line) = entry.key.parse::<u32>() else {
            let problem = Problem::error(entry.key_span.clone(), "this key must be a line number");
            fields
                .problems
                .push(problem.hint("remove the [[config-files]] table; chaos writes it"));
            continue;
        };
        let hint = "in a properties file, quotes and trailing comments are part of the value";
        let origin = Origin {
            path: path.to_owned(),
            line: line as usize,
            text: secret::mask_text(&entry.value),
            hint: entry.value.contains(['"', '\'', '#']).then_some(hint),
        };
        fields.problems.set_origin(&entry.value_span, origin);
    }
    Some((path.to_owned(), lines))
}

/// The property in a line of a copy, and whether the line has its value.
fn property_of(line: &Property, scope: Scope) -> (Property, bool) {
    let (name, value) = line.value.split_once('=').unwrap_or((&line.value, ""));
    let (key, value) = scope.canonical(name, value);
    let property = Property {
        key,
        value,
        key_span: line.value_span.clone(),
        value_span: line.value_span.clone(),
    };
    (property, line.value.contains('='))
}

impl Files {
    pub fn read(root: &Fields<'_>, command_config: Option<&Fields<'_>>) -> Self {
        let copies = root.tables("config-files");
        let (command_path, of_command) = command_config.and_then(read_copy).unwrap_or_default();
        Self {
            by_path: copies.iter().filter_map(read_copy).collect_tree(),
            command_path,
            of_command,
        }
    }

    /// Those of a group's final properties that come from `--command-config`.
    pub fn taken_from_command(
        &self,
        config: &BTreeMap<String, String>,
        fields: &Fields<'_>,
        scope: Scope,
    ) -> BTreeMap<String, String> {
        let mut properties = BTreeMap::new();
        for (Property { key, .. }, _) in self.of_command(fields, scope) {
            if let Some(value) = config.get(&key) {
                properties.insert(key, value.clone());
            }
        }
        for property in fields.config("config") {
            properties.remove(&scope.canonical(&property.key, "").0);
        }
        if fields.has("config-file") {
            for (property, _) in self.of(fields, scope) {
                properties.remove(&property.key);
            }
        }
        properties
    }

    /// The properties of `--command-config` that the clients of this section take, each with whether
    /// it has its value.
    pub fn of_command(&self, fields: &Fields<'_>, scope: Scope) -> Vec<(Property, bool)> {
        if matches!(scope, Scope::Producer(_)) && fields.choice("command-config") == Some("access")
        {
            return Vec::new();
        }
        self.of_command
            .iter()
            .map(|line| property_of(line, scope))
            .filter(|(property, _)| scope.client_has(&property.key))
            .collect()
    }

    /// The properties of a section's `config-file`, each with whether it has its value.
    fn of(&self, fields: &Fields<'_>, scope: Scope) -> Vec<(Property, bool)> {
        let Some(path) = fields.text("config-file") else {
            return Vec::new();
        };
        let Some(lines) = self.by_path.get(path.value) else {
            let problem = Problem::error(path.span, format!("{} has not been read", path.value));
            fields.problems.push(
                problem
                    .hint("`config-file` requires a plan that is loaded from a file")
                    .absent(),
            );
            return Vec::new();
        };
        lines.iter().map(|line| property_of(line, scope)).collect()
    }
}

#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub files: &'a Files,
    pub kafka: &'a str,
    pub security: Option<&'a SecuritySpec>,
}

/// The properties of a section that take effect. `config` overrides `config-file`, which
/// overrides `--command-config`. In a file, the last line wins.
pub fn merged(fields: &Fields<'_>, scope: Scope, context: Context<'_>) -> Vec<Property> {
    let mut by_name: BTreeMap<String, (Property, Source)> = BTreeMap::new();
    let of_file = context
        .files
        .of_command(fields, scope)
        .into_iter()
        .chain(context.files.of(fields, scope))
        .map(|(property, has_value)| (property, Source::File { has_value }));
    let of_plan =
        with_spellings(fields, "config", scope)
            .into_iter()
            .filter(|(property, written)| {
                let problem = invalid_variable(property, written, scope, context.kafka);
                problem
                    .map(|problem| fields.problems.push(problem))
                    .is_none()
            });
    for (property, source) in of_file.chain(of_plan.map(|(property, _)| (property, Source::Plan))) {
        by_name.insert(property.key.clone(), (property, source));
    }
    // The `commit` key is the plan's way to set this property, so it overrides the file too.
    if matches!(scope, Scope::Consumer(_)) && fields.has("commit") {
        by_name.retain(|name, (_, source)| name != "enable.auto.commit" || *source == Source::Plan);
    }
    let applies = |(property, source): &(Property, Source)| {
        let is_client = scope != Scope::Broker;
        if is_client
            && in_effect(&property.key, context.security)
                .is_some_and(|value| value.eq_ignore_ascii_case(&property.value))
        {
            return false;
        }
        ignored(property, *source, scope, context)
            .map(|problem| fields.problems.push(problem))
            .is_none()
    };
    by_name
        .into_values()
        .filter(applies)
        .map(|(property, _)| property)
        .collect()
}

#[derive(Clone, Copy, PartialEq)]
enum Source {
    Plan,
    File { has_value: bool },
}

/// A table of properties in the plan, under their Java names.
pub fn inline(fields: &Fields<'_>, key: &str, scope: Scope) -> Vec<Property> {
    with_spellings(fields, key, scope)
        .into_iter()
        .map(|(property, _)| property)
        .collect()
}

/// Like `inline`, but also returns each name as written.
fn with_spellings(fields: &Fields<'_>, key: &str, scope: Scope) -> Vec<(Property, String)> {
    let mut properties: Vec<(Property, String)> = Vec::new();
    let all = fields.config(key);
    if let Some(surplus) = all.get(PROPERTIES_MAX) {
        fields.problems.push(Problem::error(
            surplus.key_span.clone(),
            format!("a table can have at most {PROPERTIES_MAX} properties"),
        ));
        return properties;
    }
    for written in all {
        let (key, value) = scope.canonical(&written.key, &written.value);
        let mut new = (
            Property {
                key,
                value,
                ..written
            },
            written.key,
        );
        let Some(kept) = properties
            .iter_mut()
            .find(|(property, _)| property.key == new.0.key)
        else {
            properties.push(new);
            continue;
        };
        // Java's name wins, and otherwise the later one.
        if kept.1 != kept.0.key || new.1 == new.0.key {
            std::mem::swap(kept, &mut new);
        }
        if kept.0.value != new.0.value {
            let message = format!(
                "this value of `{}` is ignored, because `{}` sets the same property",
                new.1, kept.1
            );
            fields
                .problems
                .push(Problem::warning(new.0.key_span, message).hint("remove one of them"));
        }
    }
    properties
}

/// A warning if a broker property that is written as an environment variable is a secret, or has a
/// value that Kafka rejects. Such names had no effect in the first release, so its plans must still
/// run, without the property.
fn invalid_variable(
    property: &Property,
    written: &str,
    scope: Scope,
    kafka: &str,
) -> Option<Problem> {
    if scope != Scope::Broker || kafka.is_empty() || !is_variable(written) {
        return None;
    }
    if holds_secret(&property.key) {
        let problem = Problem::warning(
            property.key_span.clone(),
            format!("`{written}` is ignored: a plan cannot set secrets"),
        );
        return Some(problem.hint("configure TLS and SASL with `[cluster.security]`"));
    }
    let (_, message, hint) = server_config::invalid(scope, &property.key, &property.value, kafka)?;
    Some(
        Problem::warning(
            property.value_span.clone(),
            format!("`{written}` is ignored: {message}"),
        )
        .hint(hint),
    )
}

/// The value that `[cluster.security]` gives this client property.
fn in_effect<'s>(name: &str, security: Option<&'s SecuritySpec>) -> Option<&'s str> {
    match name {
        "security.protocol" => Some(security.map_or("PLAINTEXT", SecuritySpec::protocol)),
        "sasl.mechanism" => Some(security?.login.as_ref()?.mechanism),
        _ => None,
    }
}

/// Why a property is ignored, if it is. Forbidden properties are kept, so that the section's own
/// check rejects them.
fn ignored(
    property: &Property,
    source: Source,
    scope: Scope,
    context: Context<'_>,
) -> Option<Problem> {
    let name = property.key.as_str();
    let span = &property.key_span;
    let note = |reason: &str| {
        Some(Problem::note(
            span.clone(),
            format!("`{name}` is ignored: {reason}"),
        ))
    };
    let warning = |reason: &str, hint: &str| {
        Some(Problem::warning(span.clone(), format!("`{name}` is ignored: {reason}")).hint(hint))
    };
    if let Some(reason) = scope.set_by_run(name) {
        return note(reason);
    }
    // A plan can misconfigure a producer on purpose, which the Java engine passes on.
    let is_passed_on = source == Source::Plan
        && (scope == Scope::Broker
            || matches!(scope, Scope::Producer(_)) && producer_config::setting(name).is_some());
    if let Some(value) = in_effect(name, context.security)
        && scope != Scope::Broker
        && (context.security.is_some() || !is_passed_on)
    {
        return warning(
            &format!("the cluster uses {value}"),
            "configure TLS and SASL with `[cluster.security]`",
        );
    }
    let Source::File { has_value } = source else {
        return note("`[cluster.security]` sets TLS and SASL")
            .filter(|_| is_security(name) && !is_passed_on && !secret::is_secret(name));
    };
    if is_security(name) || secret::is_secret(name) {
        return note("security settings are not read from files; use `[cluster.security]`");
    }
    if scope != Scope::Broker && name.starts_with("transaction") {
        return warning(
            "transactions are not configured by properties",
            "use the group's `transaction` table",
        );
    }
    if scope == Scope::Broker && server_config::is_external(name) {
        return note("it is not read from files; set it in `config` if the brokers need it");
    }
    if let Some((message, hint)) = scope.unavailable(name, context.kafka) {
        return Some(
            Problem::warning(span.clone(), message)
                .label("ignored")
                .hint(hint),
        );
    }
    warning(
        "its value was not read, because it may be a secret",
        "set it in `config` if it is needed",
    )
    .filter(|_| !has_value)
}

/// A broker has about 300.
const PROPERTIES_MAX: usize = 1_000;

/// Reports the broker or topic properties that this Kafka version lacks or rejects, with at most
/// the given severity. Returns those without an error.
pub fn validated(
    fields: &Fields<'_>,
    mut properties: Vec<Property>,
    scope: Scope,
    kafka: &str,
    worst: Severity,
) -> Vec<Property> {
    // An invalid version is empty, and has been reported.
    if kafka.is_empty() {
        return properties;
    }
    properties.retain(
        |Property {
             key,
             key_span,
             value,
             value_span,
         }| {
            if fields.problems.takes_warnings()
                && let Some((message, hint)) = scope.unavailable(key, kafka)
            {
                fields
                    .problems
                    .push(Problem::warning(key_span.clone(), message).hint(hint));
            }
            let Some((severity, message, hint)) = server_config::invalid(scope, key, value, kafka)
            else {
                return true;
            };
            let is_error = severity == Severity::Error && worst == Severity::Error;
            let problem = if is_error {
                Problem::error(value_span.clone(), message)
            } else {
                Problem::warning(value_span.clone(), message)
            };
            fields.problems.push(problem.hint(hint));
            !is_error
        },
    );
    properties
}

pub fn values(properties: &[Property]) -> BTreeMap<String, String> {
    properties
        .iter()
        .map(|property| (property.key.clone(), property.value.clone()))
        .collect_tree()
}
