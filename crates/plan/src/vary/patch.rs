//! Sets one key in a plan's text and preserves everything else. The grammar defines the valid keys;
//! `check` validates the result.

use toml_edit::{
    Array, ArrayOfTables, DocumentMut, InlineTable, Item, RawString, TableLike, Value,
};

use super::path::{KeyPath, PathSegment};
use super::value::KeyValue;
use crate::sections::PLAN;
use chaos_config::grammar::problem::{list, nearest};
use chaos_config::grammar::{Kind, Table};
use chaos_config::properties::Scope;
use chaos_model::{EngineKind, units};

const NAMES_SHOWN_MAX: usize = 12;

/// What happens to other spellings of a property that is set, such as `KAFKA_LINGER_MS` for
/// `linger.ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aliases {
    Remove,
    /// As in the first release. Its stored comparisons identify each variant by the hash of that
    /// text.
    Keep,
}

/// The error says why the path does not lead to a key, and lists the alternatives.
pub(super) fn set(
    document: &mut DocumentMut,
    path: &KeyPath,
    value: &KeyValue,
    aliases: Aliases,
) -> Result<(), String> {
    set_in(&PLAN, document.as_table_mut(), &path.0, value, aliases)
}

fn set_in(
    rules: &Table,
    table: &mut dyn TableLike,
    path: &[PathSegment],
    value: &KeyValue,
    aliases: Aliases,
) -> Result<(), String> {
    let Some((first, rest)) = path.split_first() else {
        return Err(format!(
            "the path ends at {}; append one of its keys: {}",
            rules.name,
            names(&rules.names())
        ));
    };
    let Some(key) = rules.key(first.text()) else {
        return Err(unknown(
            &format!("{} has no key", rules.name),
            first.text(),
            &rules.names(),
        ));
    };
    match &key.kind {
        Kind::Config { .. } if rest.is_empty() && !value.is_table() => Err(format!(
            "the path ends at a table of properties; append `.\"PROPERTY\"` after `{}`",
            key.name
        )),
        Kind::Config { .. } if !rest.is_empty() => {
            // Property names contain dots, and may be quoted or not.
            let property = rest
                .iter()
                .map(PathSegment::text)
                .collect::<Vec<_>>()
                .join(".");
            let scope = scope_of(rules, key.name, table).filter(|_| aliases == Aliases::Remove);
            let properties = nested_table(table, key.name)?;
            if let Some(scope) = scope {
                let name = scope.canonical(&property, "").0;
                remove(properties, "", &|other, is_nested| {
                    (is_nested || other != property) && scope.canonical(other, "").0 == name
                });
            }
            put(properties, &property, value.property(&property));
            Ok(())
        }
        Kind::Table(inner) if !rest.is_empty() || !value.is_table() => {
            set_in(inner, nested_table(table, key.name)?, rest, value, aliases)
        }
        Kind::Tables(inner) if !rest.is_empty() || !value.plain().is_array() => set_in_list(
            inner,
            key.name,
            table.get_mut(key.name),
            rest,
            value,
            aliases,
        ),
        Kind::Integer { .. } if rest.is_empty() => {
            let plain = value.plain();
            let count = plain
                .as_str()
                .and_then(units::count)
                .and_then(|count| i64::try_from(count).ok());
            put(table, key.name, count.map_or(plain, Value::from));
            Ok(())
        }
        _ if rest.is_empty() => {
            put(
                table,
                key.name,
                if matches!(key.kind, Kind::Text { .. }) {
                    value.string()
                } else {
                    value.plain()
                },
            );
            Ok(())
        }
        _ => Err(format!("`{}` is a value and has no nested keys", key.name)),
    }
}

/// Which names mean the same property under this key. Environment variables and headers have only
/// one spelling.
fn scope_of(rules: &Table, key: &str, section: &dyn TableLike) -> Option<Scope> {
    let engine = section
        .get("engine")
        .and_then(Item::as_str)
        .and_then(|name| EngineKind::of_name(&name.to_lowercase()));
    match rules.id {
        _ if matches!(key, "env" | "headers") => None,
        "producers" => Some(Scope::Producer(engine.unwrap_or(EngineKind::Native))),
        "consumer-groups" => Some(Scope::Consumer(engine.unwrap_or(EngineKind::Librdkafka))),
        // Brokers and topics have the same spellings.
        _ => Some(Scope::Broker),
    }
}

/// Removes the properties for which `is_replaced(name, is_nested)` holds. An unquoted dotted name
/// is a nested table.
fn remove(table: &mut dyn TableLike, prefix: &str, is_replaced: &dyn Fn(&str, bool) -> bool) {
    let keys: Vec<String> = table.iter().map(|(key, _)| key.to_owned()).collect();
    for key in keys {
        let is_removed = match table.get_mut(&key).and_then(Item::as_table_like_mut) {
            Some(nested) => {
                remove(nested, &format!("{prefix}{key}."), is_replaced);
                nested.is_empty()
            }
            None => is_replaced(&format!("{prefix}{key}"), !prefix.is_empty()),
        };
        if is_removed {
            table.remove(&key);
        }
    }
}

/// The table under a key, which is created if it is absent.
fn nested_table<'t>(
    table: &'t mut dyn TableLike,
    key: &str,
) -> Result<&'t mut dyn TableLike, String> {
    let item = table
        .entry(key)
        .or_insert_with(|| Item::Value(Value::InlineTable(InlineTable::new())));
    item.as_table_like_mut()
        .ok_or_else(|| format!("`{key}` is not a table in this plan"))
}

/// Sets a key, keeping the whitespace and comment of the previous value.
fn put(table: &mut dyn TableLike, key: &str, mut value: Value) {
    match table.get_mut(key).and_then(Item::as_value_mut) {
        Some(before) => {
            *value.decor_mut() = before.decor().clone();
            *before = value;
        }
        None => {
            // In an inline table, the last value holds the space before the closing brace.
            if let Some(last) = table
                .iter_mut()
                .last()
                .and_then(|(_, item)| item.as_value_mut())
            {
                let space = last
                    .decor()
                    .suffix()
                    .and_then(RawString::as_str)
                    .unwrap_or_default()
                    .to_owned();
                if !space.is_empty() && space.trim().is_empty() {
                    last.decor_mut().set_suffix("");
                    value.decor_mut().set_suffix(space);
                }
            }
            table.insert(key, Item::Value(value));
        }
    }
}

fn set_in_list(
    rules: &Table,
    key: &str,
    list: Option<&mut Item>,
    path: &[PathSegment],
    value: &KeyValue,
    aliases: Aliases,
) -> Result<(), String> {
    let mut entries = list.map(entries).unwrap_or_default();
    let known: Vec<String> = entries
        .iter()
        .enumerate()
        .map(|(index, entry)| name_of(*entry, index))
        .collect();
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    let Some((which, rest)) = path.split_first() else {
        return Err(format!(
            "the path ends at a list; append `.*` or one of {} after `{key}`",
            names(&known)
        ));
    };
    if entries.is_empty() {
        return Err(format!("the plan has no `{key}`"));
    }
    let chosen: Vec<usize> = match which {
        PathSegment::Wildcard => (0..entries.len()).collect(),
        PathSegment::Word(word) => {
            let by_index = || word.parse().ok().filter(|index| *index < entries.len());
            let found = known.iter().position(|name| name == word).or_else(by_index);
            vec![found.ok_or_else(|| unknown(&format!("`{key}` has no entry"), word, &known))?]
        }
    };
    for index in chosen {
        set_in(rules, &mut *entries[index], rest, value, aliases)?;
    }
    Ok(())
}

/// The tables of a list, however it is written.
fn entries(list: &mut Item) -> Vec<&mut dyn TableLike> {
    match list {
        Item::ArrayOfTables(tables) => ArrayOfTables::iter_mut(tables)
            .map(|table| table as &mut dyn TableLike)
            .collect(),
        Item::Value(Value::Array(values)) => {
            let tables = Array::iter_mut(values).filter_map(Value::as_inline_table_mut);
            tables.map(|table| table as &mut dyn TableLike).collect()
        }
        _ => Vec::new(),
    }
}

/// The name of a list entry, or its index if it has none.
fn name_of(entry: &dyn TableLike, index: usize) -> String {
    entry
        .get("name")
        .and_then(Item::as_str)
        .map_or_else(|| index.to_string(), str::to_owned)
}

fn unknown(what: &str, word: &str, known: &[&str]) -> String {
    let hint = match nearest(word, known) {
        Some(near) => format!("did you mean `{near}`? Expected one of {}", names(known)),
        None => format!("expected one of {}", names(known)),
    };
    format!("{what} `{word}`: {hint}")
}

fn names(names: &[&str]) -> String {
    let shown = list(&names[..names.len().min(NAMES_SHOWN_MAX)]);
    if names.len() > NAMES_SHOWN_MAX {
        format!("{shown} and {} more", names.len() - NAMES_SHOWN_MAX)
    } else {
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vary::{path, value};

    const PLAN: &str = r#"# a plan
name = "p"

[cluster]
nodes = 3   # small

[[topic]]
name = "orders"
partitions = 6
replication = 3

[[producers]]
name = "steady"
topics = ["orders"]
rate = "10/s"
config = { acks = "all", "metadata.max.age.ms" = 2000 }

[[producers]]
name = "other"
topics = ["orders"]
rate = "10/s"

[[step]]
at = "0s"
kill = { broker = 2 }

[[step]]
at = "4s"
repeat = { times = 2, steps = [{ at = "0s", start = { broker = 2 } }] }
"#;

    fn set_to(path: &str, value: &str) -> Result<String, String> {
        let mut document: DocumentMut = PLAN.parse().unwrap();
        set(
            &mut document,
            &path::read(path).unwrap(),
            &value::list(value).unwrap()[0],
            Aliases::Remove,
        )?;
        Ok(document.to_string())
    }

    /// The lines that a change adds, followed by those that it removes, prefixed with `-`.
    fn changed(path: &str, value: &str) -> Vec<String> {
        let text = set_to(path, value).unwrap();
        let added = text
            .lines()
            .filter(|line| !PLAN.lines().any(|before| before == *line))
            .map(str::to_owned);
        let removed = PLAN
            .lines()
            .filter(|line| !text.lines().any(|after| after == *line))
            .map(|line| format!("-{line}"));
        added.chain(removed).collect()
    }

    #[test]
    fn a_key_is_set_and_all_else_stays() {
        const REPLACED: &str = "-config = { acks = \"all\", \"metadata.max.age.ms\" = 2000 }";
        let raised = [
            "config = { acks = \"all\", \"metadata.max.age.ms\" = 10000 }",
            REPLACED,
        ];
        let rows: [(&str, &str, &[&str]); 11] = [
            (
                "cluster.nodes",
                "5",
                &["nodes = 5   # small", "-nodes = 3   # small"],
            ),
            ("cluster.kafka", "4.0.2", &["kafka = \"4.0.2\""]),
            (
                "topic.orders.partitions",
                "12",
                &["partitions = 12", "-partitions = 6"],
            ),
            (
                "producers.steady.config.\"metadata.max.age.ms\"",
                "10s",
                &raised,
            ),
            ("producers.0.config.metadata.max.age.ms", "10s", &raised),
            (
                "producers.other.config.\"linger.ms\"",
                "5",
                &["config = { \"linger.ms\" = 5 }"],
            ),
            (
                "phases.recovery",
                "12s",
                &["phases = { recovery = \"12s\" }"],
            ),
            (
                "producers.steady.config.\"linger.ms\"",
                "5ms",
                &[
                    "config = { acks = \"all\", \"metadata.max.age.ms\" = 2000, \"linger.ms\" = 5 \
                     }",
                    REPLACED,
                ],
            ),
            (
                "step.0.kill",
                "{ broker = 3 }",
                &["kill = { broker = 3 }", "-kill = { broker = 2 }"],
            ),
            (
                "step.0.kill.broker",
                "1",
                &["kill = { broker = 1 }", "-kill = { broker = 2 }"],
            ),
            (
                "step.1.repeat.steps.0.at",
                "2s",
                &[
                    "repeat = { times = 2, steps = [{ at = \"2s\", start = { broker = 2 } }] }",
                    "-repeat = { times = 2, steps = [{ at = \"0s\", start = { broker = 2 } }] }",
                ],
            ),
        ];
        for (path, value, expected) in rows {
            assert_eq!(changed(path, value), expected, "{path}={value}");
        }
    }

    #[test]
    fn variables_and_headers_have_no_aliases() {
        let plan = "apps = [{ env = { FOO = 'a' } }]\ncheck = [{ env = { FOO = 'a' } \
                    }]\nproducers = [{ record = { headers = { FOO = 'a' } } }]";
        for table in ["apps.0.env", "check.0.env", "producers.0.record.headers"] {
            let mut document: DocumentMut = plan.parse().unwrap();
            let path = path::read(&format!("{table}.KAFKA_FOO")).unwrap();
            set(
                &mut document,
                &path,
                &value::list("b").unwrap()[0],
                Aliases::Remove,
            )
            .unwrap();
            let text = document.to_string();
            assert_eq!(
                (
                    text.matches(" FOO = 'a'").count(),
                    text.matches("KAFKA_FOO").count()
                ),
                (3, 1),
                "{text}"
            );
        }
    }

    #[test]
    fn a_star_sets_every_entry() {
        let text = set_to("producers.*.config.\"metadata.max.age.ms\"", "10s").unwrap();
        assert_eq!(
            text.matches("\"metadata.max.age.ms\" = 10000").count(),
            2,
            "{text}"
        );
    }

    #[test]
    fn an_unknown_path_is_reported_with_the_alternatives() {
        let rows = [
            (
                "produsers.*.count",
                "the plan has no key `produsers`: did you mean `producers`? Expected one of \
                 `name`,",
            ),
            (
                "producers.stedy.count",
                "`producers` has no entry `stedy`: did you mean `steady`? Expected one of \
                 `steady`, `other`",
            ),
            (
                "producers.*.cuont",
                "[[producers]] has no key `cuont`: did you mean `count`?",
            ),
            (
                "step.7.at",
                "`step` has no entry `7`: expected one of `0`, `1`",
            ),
            ("requesters.*.count", "the plan has no `requesters`"),
            (
                "phases",
                "the path ends at [phases]; append one of its keys: `warmup`, `steady`, `recovery`",
            ),
            (
                "producers",
                "the path ends at a list; append `.*` or one of `steady`, `other` after \
                 `producers`",
            ),
            (
                "producers.*",
                "the path ends at [[producers]]; append one of its keys",
            ),
            (
                "producers.*.config",
                "the path ends at a table of properties",
            ),
            (
                "phases.recovery.x",
                "`recovery` is a value and has no nested keys",
            ),
        ];
        for (path, expected) in rows {
            let error = set_to(path, "5").unwrap_err();
            assert!(error.starts_with(expected), "{path}: {error}");
        }
    }
}
