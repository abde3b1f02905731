//! Finds the keys in which plans, or sections of a plan, differ. Pure.

use std::collections::{BTreeMap, BTreeSet};

use toml::{Table, Value};

use super::path::{KeyPath, PathSegment};

/// For each table, its value of every key in which they differ. The keys are paths as `--vary`
/// takes them. `ignored` has keys of the top level.
pub fn differences(tables: &[&Table], ignored: &[&str]) -> Vec<Vec<(String, String)>> {
    let mut flattened = Vec::new();
    for table in tables {
        let mut values = BTreeMap::new();
        for (key, value) in table
            .iter()
            .filter(|(key, _)| !ignored.contains(&key.as_str()))
        {
            flatten(&[key.as_str()], value, &mut values);
        }
        flattened.push(values);
    }
    let mut paths = BTreeSet::new();
    paths.extend(flattened.iter().flat_map(BTreeMap::keys));
    paths.retain(|path| {
        flattened
            .iter()
            .any(|values| values.get(*path) != flattened[0].get(*path))
    });

    let settings_of = |values: &BTreeMap<String, String>| {
        let value = |path: &str| values.get(path).map_or(UNSET, String::as_str).to_owned();
        paths
            .iter()
            .map(|path| ((*path).clone(), value(path)))
            .collect()
    };
    flattened.iter().map(settings_of).collect()
}

/// The value of a key that a table lacks.
pub const UNSET: &str = "default";

fn flatten(path: &[&str], value: &Value, values: &mut BTreeMap<String, String>) {
    match value {
        Value::Table(table) => {
            for (key, value) in table {
                flatten(&[path, &[key]].concat(), value, values);
            }
        }
        Value::Array(entries) if entries.iter().all(Value::is_table) => {
            for (index, entry) in entries.iter().enumerate() {
                let index = index.to_string();
                let name = entry.get("name").and_then(Value::as_str).unwrap_or(&index);
                flatten(&[path, &[name]].concat(), entry, values);
            }
        }
        _ => {
            // A property is the same with and without quotes.
            let keys = path
                .iter()
                .position(|key| *key == "config")
                .map_or(path.len(), |at| at + 1);
            let (keys, property) = path.split_at(keys);
            let words = keys
                .iter()
                .copied()
                .chain(property.iter().flat_map(|name| name.split('.')));
            let path = KeyPath(
                words
                    .map(|word| PathSegment::Word(word.to_owned()))
                    .collect(),
            );
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            values.insert(path.to_string(), text);
        }
    }
}

#[test]
fn only_keys_with_different_values_are_named() {
    let plans = [
        "name = 'a'\nproducers = [{ name = 'p', config = { 'linger.ms' = 5, acks = 1 } }]",
        "name = 'b'\n[[producers]]\nname = 'p'\ncount = 2\nconfig = { linger.ms = '5', acks = \
         'all' }",
    ];
    let [first, second] = plans.map(|plan| plan.parse::<Table>().unwrap());
    let found = differences(&[&first, &second], &["name"]);
    let setting = |path: &str, value: &str| (format!("producers.p.{path}"), value.to_owned());
    assert_eq!(
        found[0],
        [setting("config.acks", "1"), setting("count", "default")]
    );
    assert_eq!(
        found[1],
        [setting("config.acks", "all"), setting("count", "2")]
    );
}
