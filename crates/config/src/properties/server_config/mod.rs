//! Broker and topic properties: which exist in each Kafka release, and which values they take.
//! Pure.
//!
//! `catalog.txt` is generated from Kafka's own definitions. A property has one row for each
//! distinct rule.

use std::sync::LazyLock;

use super::Scope;
use super::names::{Owner, meant};
use crate::grammar::problem::Severity;
use chaos_common::masking::MASK;
use chaos_model::is_script_setting;

/// The releases in the catalog, oldest first.
pub const RELEASES: [&str; 4] = ["3.9.2", "4.0.2", "4.3.0", "4.4.0"];

/// Read by the standard authorizer, so the broker does not define them.
pub(crate) const AUTHORIZER_PROPERTIES: [&str; 2] =
    ["super.users", "allow.everyone.if.no.acl.found"];

/// These can only be set on a running broker, so the catalog lacks them.
const DYNAMIC_ONLY: [&str; 3] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

#[derive(Debug)]
struct CatalogRow {
    scope: Scope,
    name: &'static str,
    /// Kafka's type, in lower case.
    kind: &'static str,
    /// `MIN,MAX` for a number, where either may be empty. Otherwise the allowed values, or `*`.
    allowed: &'static str,
    releases: &'static str,
}

static CATALOG: LazyLock<Vec<CatalogRow>> = LazyLock::new(|| {
    include_str!("catalog.txt")
        .lines()
        .filter_map(CatalogRow::parse)
        .collect()
});

/// A version between two releases of the catalog may have the properties of either.
pub(super) fn is_among(kafka: &str, releases: &str) -> bool {
    let older = RELEASES
        .iter()
        .rfind(|release| series(release) <= series(kafka));
    let newer = RELEASES
        .iter()
        .find(|release| series(release) >= series(kafka));
    older
        .into_iter()
        .chain(newer)
        .any(|release| releases.contains(release))
}

impl CatalogRow {
    fn parse(line: &'static str) -> Option<Self> {
        let [scope, name, kind, allowed, releases] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Self {
            scope: if scope == "topic" {
                Scope::Topic
            } else {
                Scope::Broker
            },
            name,
            kind,
            allowed,
            releases,
        })
    }

    fn applies_to(&self, kafka: &str) -> bool {
        is_among(kafka, self.releases)
    }

    fn words(&self) -> Vec<&'static str> {
        if matches!(self.kind, "string" | "list") && self.allowed != "*" {
            self.allowed.split(',').collect()
        } else {
            Vec::new()
        }
    }

    /// What the value must be, if Kafka rejects it.
    fn violation(&self, value: &str) -> Option<String> {
        let (min, max) = self.allowed.split_once(',').unwrap_or_default();
        let (is_valid, what) = match self.kind {
            "short" => (is_within::<i16>(value, min, max), "a 16-bit integer"),
            "int" => (is_within::<i32>(value, min, max), "a 32-bit integer"),
            "long" => (is_within::<i64>(value, min, max), "an integer"),
            "double" => (is_within::<f64>(value, min, max), "a number"),
            _ => {
                let words = self.words();
                let is_list = self.kind == "list"
                    && (value.is_empty()
                        || value.split(',').all(|item| words.contains(&item.trim())));
                return (!words.is_empty() && !is_list && !words.contains(&value))
                    .then(|| format!("one of {}", words.join(", ")));
            }
        };
        (!is_valid).then(|| match (min, max) {
            ("", "") => what.to_owned(),
            (_, "") => format!("{what} of at least {min}"),
            ("", _) => format!("{what} of at most {max}"),
            _ => format!("{what} from {min} to {max}"),
        })
    }
}

fn is_within<T: std::str::FromStr + PartialOrd>(value: &str, min: &str, max: &str) -> bool {
    let min = min.parse::<T>().ok();
    let max = max.parse::<T>().ok();
    value
        .parse::<T>()
        .is_ok_and(|value| min.is_none_or(|min| value >= min) && max.is_none_or(|max| value <= max))
}

fn series(version: &str) -> Vec<u32> {
    version
        .split('.')
        .take(2)
        .filter_map(|part| part.parse().ok())
        .collect()
}

/// The properties of any release. A name can be repeated.
pub fn names(scope: Scope) -> impl Iterator<Item = &'static str> {
    CATALOG
        .iter()
        .filter(move |row| row.scope == scope)
        .map(|row| row.name)
}

fn rows(scope: Scope, name: &str) -> impl Iterator<Item = &'static CatalogRow> {
    CATALOG
        .iter()
        .filter(move |row| row.scope == scope && row.name == name)
}

/// Whether something other than the broker's own configuration reads this name, so that no
/// definition of it exists.
pub fn is_external(name: &str) -> bool {
    is_script_setting(name)
        || AUTHORIZER_PROPERTIES.contains(&name)
        || name.starts_with("listener.name.")
        || name.starts_with("config.providers")
}

/// Whether some release has this broker property and does not treat it as a password.
pub(crate) fn is_public(name: &str) -> bool {
    rows(Scope::Broker, name).any(|row| row.kind != "password")
}

/// The value of a broker or topic property as it may be stored. Like Kafka, this treats a property
/// without a definition as a secret.
pub fn shown<'a>(name: &str, value: &'a str) -> &'a str {
    let name = name
        .strip_prefix("listener.name.")
        .and_then(|rest| rest.split_once('.'))
        .map_or(name, |(_, name)| name);
    if is_public(name) || DYNAMIC_ONLY.contains(&name) || rows(Scope::Topic, name).next().is_some()
    {
        value
    } else {
        MASK
    }
}

pub fn is_password(name: &str) -> bool {
    rows(Scope::Broker, name).any(|row| row.kind == "password")
}

/// An enumerated value, or a list of them, in Kafka's letter case. Other values are unchanged.
pub(crate) fn respelled(scope: Scope, name: &str, value: &str) -> String {
    let words: Vec<&str> = rows(scope, name).flat_map(CatalogRow::words).collect();
    let word = |item: &str| {
        words
            .iter()
            .copied()
            .find(|word| word.eq_ignore_ascii_case(item.trim()))
    };
    value
        .split(',')
        .map(word)
        .collect::<Option<Vec<_>>>()
        .map_or_else(|| value.to_owned(), |items| items.join(","))
}

/// A message and a hint if this Kafka version lacks the property.
pub fn unavailable(scope: Scope, name: &str, kafka: &str) -> Option<(String, String)> {
    if rows(scope, name).any(|row| row.applies_to(kafka))
        || scope == Scope::Broker && is_external(name)
    {
        return None;
    }
    let (noun, other, effect) = match scope {
        Scope::Topic => (
            "topic",
            Scope::Broker,
            "Kafka rejects unknown topic properties",
        ),
        _ => (
            "broker",
            Scope::Topic,
            "brokers ignore it unless a plugin reads it",
        ),
    };
    let known: Vec<&str> = CATALOG
        .iter()
        .filter(|row| row.scope == scope && row.applies_to(kafka))
        .map(|row| row.name)
        .collect();
    let releases: Vec<&str> = rows(scope, name).map(|row| row.releases).collect();
    let is_newer = RELEASES
        .iter()
        .all(|release| series(release) < series(kafka));
    let advice = match meant(name, &known) {
        _ if name.starts_with("zookeeper.") => "KRaft clusters do not use ZooKeeper".to_owned(),
        _ if !releases.is_empty() => format!(
            "it exists in Kafka {}",
            releases.join(",").replace(',', " and ")
        ),
        Some(near) => format!("did you mean `{near}`?"),
        None if rows(other, name).next().is_some() => {
            let is = if noun == "topic" { "broker" } else { "topic" };
            match counterpart(name).find(|same| known.contains(&same.as_str())) {
                Some(same) => format!("it is a {is} property, which a {noun} calls `{same}`"),
                None => format!("it is a {is} property"),
            }
        }
        None if Owner::of(name).is_some() => format!("it is {}", Owner::of(name)?.property()),
        // It may have been added in a later release. The run checks it against the broker.
        None if is_newer => return None,
        None => "check the name".to_owned(),
    };
    // The advice is part of the message, because a run prints no hints.
    Some((
        format!("Kafka {kafka} has no {noun} property `{name}`; {advice}"),
        effect.to_owned(),
    ))
}

/// What a topic may call a broker's default, or a broker a topic's property.
fn counterpart(name: &str) -> impl Iterator<Item = String> {
    let renamed = match name {
        "max.message.bytes" => "message.max.bytes",
        "message.max.bytes" => "max.message.bytes",
        _ => name.strip_prefix("log.").unwrap_or(name),
    };
    [renamed.to_owned(), format!("log.{name}")].into_iter()
}

/// The severity, message and hint for a value that this version rejects. It is only a warning if
/// another release accepts the value, because `--kafka` can replace the version after the plan is
/// checked.
pub(crate) fn invalid(
    scope: Scope,
    name: &str,
    value: &str,
    kafka: &str,
) -> Option<(Severity, String, &'static str)> {
    // A config provider replaces `${...}` before Kafka reads the value.
    if value.contains("${") {
        return None;
    }
    let violations: Option<Vec<String>> = rows(scope, name)
        .filter(|row| row.applies_to(kafka))
        .map(|row| row.violation(value))
        .collect();
    let message = format!("`{name}` must be {}", violations?.first()?);
    if rows(scope, name).any(|row| row.violation(value).is_none()) {
        return Some((
            Severity::Warning,
            format!("in Kafka {kafka}, {message}"),
            "change the value, or use another Kafka version",
        ));
    }
    let has_unit =
        value.starts_with(|c: char| c.is_ascii_digit()) && value.ends_with(char::is_alphabetic);
    Some((
        Severity::Error,
        message,
        if has_unit {
            "write the number without a unit"
        } else {
            "Kafka rejects other values"
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalog_is_read_completely_and_covers_the_releases() {
        assert_eq!(
            CATALOG.len() + 1,
            include_str!("catalog.txt").lines().count()
        );
        let listed: std::collections::BTreeSet<&str> = CATALOG
            .iter()
            .flat_map(|row| row.releases.split(','))
            .collect();
        assert_eq!(Vec::from_iter(listed), RELEASES);
    }

    /// A stored plan has asterisks for such values, and must still pass the check.
    #[test]
    fn properties_that_are_masked_take_any_text() {
        let is_masked =
            |name| chaos_model::secret::is_secret(name) && !chaos_model::secret::holds_secret(name);
        assert_eq!(
            CATALOG
                .iter()
                .find(|row| is_masked(row.name) && row.violation("***").is_some())
                .map(|row| row.name),
            None
        );
    }

    #[test]
    fn names_depend_on_the_version() {
        for (scope, name, kafka, expected) in [
            (Scope::Broker, "log.message.format.version", "3.9.0", None),
            (
                Scope::Broker,
                "log.message.format.version",
                "4.1.0",
                Some("it exists in Kafka 3.9.2"),
            ),
            (Scope::Broker, "share.coordinator.threads", "4.2.0", None),
            (Scope::Broker, "opts", "4.3.0", None),
            (
                Scope::Broker,
                "not.known.yet",
                "4.3.1",
                Some("check the name"),
            ),
            (Scope::Broker, "not.known.yet", "9.0.0", None),
            (
                Scope::Broker,
                "num.io.thread",
                "9.0.0",
                Some("did you mean `num.io.threads`?"),
            ),
            (
                Scope::Topic,
                "num.partitions",
                "4.3.0",
                Some("it is a broker property"),
            ),
            (
                Scope::Broker,
                "retention.ms",
                "4.3.0",
                Some("it is a topic property, which a broker calls `log.retention.ms`"),
            ),
        ] {
            let found = unavailable(scope, name, kafka);
            assert_eq!(
                found
                    .as_ref()
                    .map(|(message, _)| message.split_once("; ").unwrap().1),
                expected,
                "{name} in {kafka}"
            );
        }
    }

    #[test]
    fn a_value_is_an_error_only_if_every_release_rejects_it() {
        for (name, value, kafka, expected) in [
            ("retention.ms", "-1", "4.3.0", None),
            ("retention.ms", "-2", "4.3.0", Some(Severity::Error)),
            ("retention.ms", "${env:RETENTION}", "4.3.0", None),
            ("cleanup.policy", "compact,delete", "4.3.0", None),
            (
                "cleanup.policy",
                "compact,remove",
                "4.3.0",
                Some(Severity::Error),
            ),
            ("preallocate", "yes", "4.3.0", Some(Severity::Error)),
            (
                "min.cleanable.dirty.ratio",
                "1.5",
                "4.3.0",
                Some(Severity::Error),
            ),
            ("segment.bytes", "1024", "3.9.2", None),
            ("segment.bytes", "1024", "4.3.0", Some(Severity::Warning)),
        ] {
            assert_eq!(
                invalid(Scope::Topic, name, value, kafka).map(|found| found.0),
                expected,
                "{name}={value} in {kafka}"
            );
        }
    }
}
