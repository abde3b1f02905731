//! The properties of Kafka's Java clients and of librdkafka, and the values that each takes. Pure.
//!
//! `client_catalog.txt` is generated from the clients' own definitions.

use std::sync::LazyLock;

use super::without_unit;
use crate::grammar::problem::list;
use chaos_model::EngineKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    Producer,
    Consumer,
    Admin,
}

#[derive(Debug)]
pub(super) struct Definition {
    pub(super) is_librdkafka: bool,
    pub(super) client: Client,
    pub(super) name: &'static str,
    kind: &'static str,
    /// The minimum and maximum of a number, and perhaps one more value. Otherwise the words.
    allowed: Vec<&'static str>,
    /// Those of Kafka's releases whose Java client has it.
    pub(super) releases: &'static str,
}

pub(super) static CATALOG: LazyLock<Vec<Definition>> = LazyLock::new(|| {
    include_str!("client_catalog.txt")
        .lines()
        .filter_map(Definition::parse)
        .collect()
});

/// The native clients have Java's properties.
pub(super) fn find(engine: EngineKind, client: Client, name: &str) -> Option<&'static Definition> {
    let wanted = (engine == EngineKind::Librdkafka, client, name);
    CATALOG
        .iter()
        .find(|row| (row.is_librdkafka, row.client, row.name) == wanted)
}

/// The names of both libraries. A name can be repeated.
pub(super) fn names(client: Client) -> impl Iterator<Item = &'static str> {
    CATALOG
        .iter()
        .filter(move |row| row.client == client)
        .map(|row| row.name)
}

/// librdkafka has short forms of `true` and `false`. Any other value is unchanged.
pub(super) fn long_form<'v>(
    engine: EngineKind,
    client: Client,
    name: &str,
    value: &'v str,
) -> &'v str {
    let is_boolean =
        find(engine, client, name).is_some_and(|row| row.is_librdkafka && row.kind == "boolean");
    match value {
        "1" | "t" | "T" if is_boolean => "true",
        "0" | "f" | "F" if is_boolean => "false",
        _ => value,
    }
}

impl Definition {
    fn parse(line: &'static str) -> Option<Self> {
        let [library, client, name, kind, allowed, releases] =
            line.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        Some(Self {
            is_librdkafka: library == "librdkafka",
            client: match client {
                "producer" => Client::Producer,
                "consumer" => Client::Consumer,
                _ => Client::Admin,
            },
            name,
            kind,
            allowed: allowed.split(',').collect(),
            releases,
        })
    }

    /// The value as the client takes it. The error is a message and a hint.
    pub(super) fn check(&self, value: &str) -> Result<String, (String, String)> {
        let name = self.name;
        let (min, max, is_number, is_valid) = match (self.kind, &self.allowed[..]) {
            ("text", _) => return Ok(value.to_owned()),
            ("integer", [min, max, also @ ..]) => (
                min,
                max,
                value.parse::<i64>().is_ok(),
                is_within::<i64>(value, min, max) || also.contains(&value),
            ),
            ("number", [min, max]) => (
                min,
                max,
                value.parse::<f64>().is_ok(),
                is_within::<f64>(value, min, max),
            ),
            _ => return self.check_word(value),
        };
        if is_valid {
            Ok(value.to_owned())
        } else if is_number {
            let hint = "the client rejects other values".to_owned();
            Err((format!("`{name}` must be between {min} and {max}"), hint))
        } else {
            let article = if self.kind == "integer" { "an" } else { "a" };
            let message = format!("`{name}` must be {article} {}", self.kind);
            Err((message, without_unit(name, value)))
        }
    }

    fn check_word(&self, value: &str) -> Result<String, (String, String)> {
        for word in &self.allowed {
            // Such as `by_duration:PnDTnHnMn.nS`, which stands for any duration in ISO 8601.
            if let Some(prefix) = word.strip_suffix("PnDTnHnMn.nS") {
                let is_duration =
                    |text: &str| text.starts_with(['P', 'p']) && text.parse::<jiff::Span>().is_ok();
                if value.strip_prefix(prefix).is_some_and(is_duration) {
                    return Ok(value.to_owned());
                }
            } else if word.eq_ignore_ascii_case(value) {
                // Java defines a few words in upper case, but only this property insists on it.
                return Ok(match self.name {
                    "metrics.recording.level" => (*word).to_owned(),
                    _ => word.to_ascii_lowercase(),
                });
            }
        }
        Err((
            format!("`{}` cannot be \"{value}\"", self.name),
            format!("use {}", list(&self.allowed)),
        ))
    }
}

fn is_within<T: std::str::FromStr + PartialOrd>(value: &str, min: &str, max: &str) -> bool {
    match [value, min, max].map(str::parse::<T>) {
        [Ok(value), Ok(min), Ok(max)] => (min..=max).contains(&value),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grammar::problem::Severity;
    use crate::properties::{Scope, consumer_config, is_security, producer_config, server_config};

    /// Each word, or the ends of the range.
    fn valid_values(row: &Definition) -> Vec<String> {
        match (row.kind, row.name) {
            (_, "partition.assignment.strategy") => vec!["range".to_owned()],
            ("text", _) => vec!["text".to_owned()],
            _ => row
                .allowed
                .iter()
                .map(|value| value.replace("PnDTnHnMn.nS", "P1DT2H"))
                .collect(),
        }
    }

    #[test]
    fn the_catalog_is_read_completely() {
        let lines = include_str!("client_catalog.txt").lines().count();
        assert_eq!(CATALOG.len() + 1, lines);
    }

    #[test]
    fn every_property_and_value_of_a_client_is_accepted() {
        let mut rejected = Vec::new();
        for row in CATALOG.iter() {
            let engine = if row.is_librdkafka {
                EngineKind::Librdkafka
            } else {
                EngineKind::Java
            };
            let scope = match row.client {
                Client::Producer => Scope::Producer(engine),
                Client::Consumer => Scope::Consumer(engine),
                Client::Admin => continue,
            };
            for value in valid_values(row) {
                let (name, value) = scope.canonical(row.name, &value);
                // A plan has tables of its own for these.
                let has_table = is_security(&name) || name == "transactional.id";
                if has_table || scope.set_by_run(&name).is_some() {
                    continue;
                }
                let errors: Vec<String> = if row.client == Client::Producer {
                    producer_config::validate_one(&name, &value, engine)
                        .filter(|finding| finding.severity == Severity::Error)
                        .map(|finding| finding.message)
                        .into_iter()
                        .collect()
                } else {
                    let rejection = consumer_config::translate(&name, &value, engine).err();
                    Vec::from_iter(rejection.map(|rejection| rejection.message))
                };
                if !errors.is_empty() {
                    rejected.push(format!("{scope:?} {}={value}: {errors:?}", row.name));
                }
            }
        }
        assert_eq!(rejected, [""; 0]);
    }

    #[test]
    fn no_valid_name_is_called_a_misspelling() {
        let mut names = Vec::from_iter(CATALOG.iter().map(|row| row.name));
        names.extend(server_config::names(Scope::Broker));
        names.extend(server_config::names(Scope::Topic));
        for scope in [
            Scope::Broker,
            Scope::Topic,
            Scope::Producer(EngineKind::Native),
            Scope::Producer(EngineKind::Librdkafka),
            Scope::Consumer(EngineKind::Java),
            Scope::Consumer(EngineKind::Librdkafka),
        ] {
            for name in &names {
                let (name, _) = scope.canonical(name, "");
                let problem = format!("{:?}", scope.unavailable(&name, "4.3.0"));
                assert!(!problem.contains("did you mean"), "{scope:?}: {problem}");
            }
        }
    }

    #[cfg(feature = "librdkafka")]
    #[test]
    fn librdkafka_itself_agrees_on_the_range_of_each_number() {
        let numbers = CATALOG
            .iter()
            .filter(|row| row.is_librdkafka && row.kind == "integer" && !is_security(row.name));
        for row in numbers {
            let [min, max] = [0, 1].map(|end| row.allowed[end].parse::<i64>().unwrap());
            for number in [min - 1, min, max, max + 1] {
                let value = number.to_string();
                let mut config = rdkafka::ClientConfig::new();
                let is_accepted = config.set(row.name, &value).create_native_config().is_ok();
                assert_eq!(
                    row.check(&value).is_ok(),
                    is_accepted,
                    "{}={value}",
                    row.name
                );
            }
        }
    }
}
