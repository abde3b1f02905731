//! The conditions of `tests/data/matrix`, and the right result for each kind of client.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;
use toml::Table;

/// The columns of the matrix, by their names in the plan.
pub(crate) const CLIENTS: [&str; 7] = [
    "native",
    "librdkafka",
    "java",
    "consumer",
    "librdkafka-group",
    "java-group",
    "app",
];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Condition {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) is_harmless: bool,
    #[serde(default)]
    pub(crate) is_permanent: bool,
    /// The broker that it takes down.
    pub(crate) down: Option<i64>,
    #[serde(default)]
    pub(crate) fixes: Vec<String>,
    plan: Table,
    cells: BTreeMap<String, Cell>,
}

/// `conditions.toml` describes the fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Cell {
    pub(crate) unaffected: Option<String>,
    pub(crate) unreachable: Option<String>,
    pub(crate) damage: Option<String>,
    pub(crate) causes: Vec<String>,
    pub(crate) node: Option<i64>,
    pub(crate) descriptions: Vec<String>,
    pub(crate) first: Vec<Observation>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Observation {
    pub(crate) kind: String,
    pub(crate) code: Option<String>,
    /// What the client itself has logged.
    pub(crate) quote: Option<String>,
    pub(crate) node: Option<i64>,
}

impl Cell {
    /// Whether a report may give the client this cause, at this node.
    pub(crate) fn allows(&self, cause: &str, node: Option<i64>) -> bool {
        let is_listed = |codes: &[String]| codes.iter().any(|code| code == cause);
        let is_right_node = node.is_none() || self.node.is_none() || node == self.node;
        cause == "unknown"
            || is_listed(&self.descriptions)
            || (is_listed(&self.causes) && is_right_node)
            || self.damage.as_deref() == Some(cause)
    }
}

pub(crate) fn all() -> Vec<Condition> {
    let mut file: BTreeMap<String, Vec<Condition>> =
        toml::from_str(include_str!("../../data/matrix/conditions.toml")).unwrap();
    file.remove("condition").unwrap()
}

impl Condition {
    pub(crate) fn cell(&self, client: &str) -> &Cell {
        let found: Vec<_> = self
            .cells
            .iter()
            .filter(|(names, _)| names.split(' ').any(|name| name == client))
            .collect();
        assert_eq!(
            found.len(),
            1,
            "{} must have one cell for {client}",
            self.name
        );
        found[0].1
    }

    pub(crate) fn cells(&self) -> impl Iterator<Item = &Cell> {
        self.cells.values()
    }

    pub(crate) fn plan_text(&self) -> String {
        let mut plan: Table = include_str!("../../data/matrix/plan.toml").parse().unwrap();
        merge(&mut plan, &self.plan);
        plan.to_string()
    }

    /// An archive of `facts.jsonl` and the application's uncompressed history.
    pub(crate) fn recording(&self) -> PathBuf {
        PathBuf::from(format!(
            "{}/tests/data/matrix/recorded/{}.tar.xz",
            env!("CARGO_MANIFEST_DIR"),
            self.name
        ))
    }
}

fn merge(base: &mut Table, changes: &Table) {
    for (key, change) in changes {
        match (base.get_mut(key), change.as_table()) {
            (Some(toml::Value::Table(table)), Some(inner)) => merge(table, inner),
            (Some(toml::Value::Array(entries)), Some(by_names)) => merge_by_name(entries, by_names),
            _ => {
                base.insert(key.clone(), change.clone());
            }
        }
    }
}

fn merge_by_name(entries: &mut [toml::Value], by_names: &Table) {
    for (names, changes) in by_names {
        for name in names.split(' ') {
            let entry = entries
                .iter_mut()
                .find(|entry| entry["name"].as_str() == Some(name))
                .expect(name);
            merge(entry.as_table_mut().unwrap(), changes.as_table().unwrap());
        }
    }
}
