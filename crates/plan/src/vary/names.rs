//! Finds the place in a plan of a Kafka property or environment variable that is given by its own
//! name, such as `acks`. Pure.

use toml::{Table, Value};

use super::path::{self, KeyPath, PathSegment};
use crate::sections::PLAN;
use chaos_config::grammar::problem::nearest;
use chaos_config::properties::{Scope, consumer_config, producer_config, server_config};

/// The sections with a `config`.
const SECTIONS: [&str; 5] = [
    "producers",
    "consumer-groups",
    "consumers",
    "topic",
    "cluster",
];

/// The full path of a property or variable. Any other path is returned as it is. The error is a
/// message for the user.
pub(super) fn full_path(plan: &Table, path: KeyPath) -> Result<KeyPath, String> {
    let name = Vec::from_iter(path.0.iter().map(PathSegment::text)).join(".");
    let starts_with_key = PLAN.key(path.0[0].text()).is_some();
    let is_property = SECTIONS.iter().any(|section| has_property(section, &name));
    if starts_with_key && (path.0.len() == 1 || !is_property) {
        return Ok(path);
    }
    let mut places = places(plan, &name);
    let apps = entries(plan, "apps");
    let is_of_clients = SECTIONS[..3]
        .iter()
        .any(|section| has_property(section, &name));
    // The user may mean the application's client, which chaos cannot configure.
    let app_hint = apps.first().filter(|_| is_of_clients).map(|app| {
        let app = app.get("name").and_then(Value::as_str).unwrap_or("NAME");
        format!(
            "\n  an application gets its settings from its environment: vary \
             apps.{app}.env.VARIABLE, and read that variable in the program"
        )
    });
    let choices = String::from_iter(
        places
            .iter()
            .map(|place| format!("\n  {}", unquoted(place))),
    );
    match (places.len(), app_hint) {
        (1, None) => Ok(places.remove(0)),
        (0, Some(hint)) => Err(format!("no built-in client of the plan has `{name}`{hint}")),
        (0, None) if is_property => {
            Err(format!("no section of the plan has the property `{name}`"))
        }
        (0, None) => nearest_property(&name).map_or(Ok(path), |near| {
            Err(format!(
                "`{name}` is no Kafka property or key of a plan; did you mean `{near}`?"
            ))
        }),
        (_, hint) => Err(format!(
            "`{name}` fits several parts of the plan; write the full path:{choices}{}",
            hint.unwrap_or_default()
        )),
    }
}

/// The shortest spelling of a path that means the same in this plan.
pub fn shortest_path(plan: &Table, written: &str) -> String {
    let Ok(path) = path::read(written) else {
        return written.to_owned();
    };
    let words = Vec::from_iter(path.0.iter().map(PathSegment::text));
    let (section, name) = match words[..] {
        ["cluster", "config", ref name @ ..] => ("cluster", name.join(".")),
        [section, entry, "config", ref name @ ..]
            if entry == "*" || entries(plan, section).len() == 1 =>
        {
            (section, name.join("."))
        }
        _ => return unquoted(&path),
    };
    let found = path::read(&name)
        .ok()
        .and_then(|short| full_path(plan, short).ok());
    // A name that Kafka does not define is found only where it is set, which may be by this path.
    if has_property(section, &name) && found == Some(in_config(section, &name)) {
        name
    } else {
        unquoted(&path)
    }
}

/// The dots of a property need no quotes, and without them a shell needs none either.
fn unquoted(path: &KeyPath) -> String {
    let text = path.to_string();
    match text.split_once(".config.") {
        Some((owner, property)) => format!("{owner}.config.{}", property.replace('"', "")),
        None => text,
    }
}

fn places(plan: &Table, name: &str) -> Vec<KeyPath> {
    let mut places = Vec::new();
    for section in SECTIONS {
        let entries = entries(plan, section);
        let is_set = entries.iter().any(|entry| has_key(entry, "config", name));
        let is_present = section == "cluster" || !entries.is_empty();
        if is_set || is_present && has_property(section, name) {
            places.push(in_config(section, name));
        }
    }
    for app in entries(plan, "apps") {
        if let Some(app_name) = app.get("name").and_then(Value::as_str)
            && has_key(app, "env", name)
        {
            let words = ["apps", app_name, "env", name];
            places.push(KeyPath(
                words.map(|word| PathSegment::Word(word.to_owned())).into(),
            ));
        }
    }
    places
}

fn in_config(section: &str, name: &str) -> KeyPath {
    let mut segments =
        Vec::from([section, "config", name].map(|word| PathSegment::Word(word.to_owned())));
    if section != "cluster" {
        segments.insert(1, PathSegment::Wildcard);
    }
    KeyPath(segments)
}

fn entries<'a>(plan: &'a Table, section: &str) -> Vec<&'a Value> {
    match plan.get(section) {
        Some(Value::Array(entries)) => entries.iter().collect(),
        other => Vec::from_iter(other),
    }
}

fn has_key(entry: &Value, table: &str, name: &str) -> bool {
    entry
        .get(table)
        .is_some_and(|table| table.get(name).is_some())
}

fn has_property(section: &str, name: &str) -> bool {
    match section {
        "producers" => producer_config::exists(name),
        "consumer-groups" => consumer_config::exists(name),
        // The readers without a group take only the settings of their fetches.
        "consumers" => consumer_config::exists(name) && name.contains("fetch."),
        "topic" => server_config::names(Scope::Topic).any(|known| known == name),
        _ => server_config::names(Scope::Broker).any(|known| known == name),
    }
}

/// `None` also if the path is more likely a misspelt key of a plan.
fn nearest_property(name: &str) -> Option<&'static str> {
    let mut known = Vec::from_iter(
        producer_config::settings()
            .iter()
            .map(|setting| setting.name),
    );
    known.extend(server_config::names(Scope::Topic).chain(server_config::names(Scope::Broker)));
    let first = name.split('.').next().unwrap_or(name);
    nearest(name, &known).filter(|_| nearest(first, &PLAN.names()).is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRODUCERS: &str = "topic = [{ name = 't' }]\nproducers = [{ name = 'p' }]\n";
    const GROUP: &str = "consumer-groups = [{ name = 'g' }]\n";
    const APP: &str = "apps = [{ name = 'billing', env = { RESET = 'latest' } }]\n";

    fn resolved(more: &str, name: &str) -> Result<String, String> {
        let plan = format!("{PRODUCERS}{more}").parse().unwrap();
        full_path(&plan, path::read(name).unwrap()).map(|path| unquoted(&path))
    }

    #[test]
    fn a_name_that_fits_one_kind_of_section_is_enough() {
        for (more, name, owner) in [
            ("", "acks", "producers.*.config."),
            ("", "metadata.max.age.ms", "producers.*.config."),
            (
                "",
                "topic.metadata.refresh.interval.ms",
                "producers.*.config.",
            ),
            ("", "broker.session.timeout.ms", "cluster.config."),
            ("", "retention.ms", "topic.*.config."),
            (GROUP, "auto.offset.reset", "consumer-groups.*.config."),
            (APP, "RESET", "apps.billing.env."),
            ("", "phases.steady", ""),
            ("", "topic.t.partitions", ""),
        ] {
            assert_eq!(resolved(more, name), Ok(format!("{owner}{name}")));
        }
    }

    #[test]
    fn any_other_name_gets_the_paths_to_choose_from() {
        for (more, name, parts) in [
            (
                GROUP,
                "metadata.max.age.ms",
                ["producers.*.config.", "consumer-groups.*.config."],
            ),
            (
                "",
                "min.insync.replicas",
                ["topic.*.config.", "cluster.config."],
            ),
            (
                APP,
                "acks",
                ["producers.*.config.acks", "apps.billing.env.VARIABLE"],
            ),
            (
                APP,
                "auto.offset.reset",
                ["no built-in client", "apps.billing.env.VARIABLE"],
            ),
            (
                "",
                "metadata.max.age",
                ["did you mean", "`metadata.max.age.ms`"],
            ),
        ] {
            let error = resolved(more, name).unwrap_err();
            assert!(parts.iter().all(|part| error.contains(part)), "{error}");
        }
    }

    #[test]
    fn a_path_is_shortened_only_if_it_keeps_its_meaning() {
        let path = "producers.p.config.\"linger.ms\"";
        let shortest = |plan: &str| shortest_path(&plan.parse().unwrap(), path);
        assert_eq!(shortest(PRODUCERS), "linger.ms");
        let with_options = "cluster = { config = { opts = '-Xint' } }".parse().unwrap();
        assert_eq!(
            shortest_path(&with_options, "cluster.config.opts"),
            "cluster.config.opts"
        );
        for plan in [
            &format!("{PRODUCERS}{APP}"),
            "producers = [{ name = 'p' }, { name = 'q' }]",
        ] {
            assert_eq!(shortest(plan), "producers.p.config.linger.ms");
        }
    }
}
