//! Adapts a plan to an existing cluster. Pure.
//!
//! The cluster's description and the run's prefix are added to the plan's text, so a stored run is
//! read exactly as it ran. The rest of the text stays as it was written: [`prefix_topics`] renames
//! the topics whenever it is parsed.

use toml::de::{DeTable, DeValue};
use toml_edit::DocumentMut;

use super::sections::PLAN;
use super::{Problems, Scenario};
use chaos_common::ids::BrokerId;
use chaos_config::grammar::{CONDITION_PATTERN, Kind, TOPIC_NAME, Table};
use chaos_model::{ClusterConfig, ExistingSpec, PodSelector};

const HEADER: &str = "\n[existing]\n";

/// What the command line and the cluster add to a plan.
#[derive(Clone, Debug, Default)]
pub struct Additions {
    pub cluster: ExistingSpec,
    /// The broker properties, racks and mode that the cluster reported.
    pub config: ClusterConfig,
    /// The client settings of `--command-config`, as a table.
    pub command_config: Option<toml::Value>,
    /// Replaces the plan's `[compose]`.
    pub compose: Option<String>,
    /// Replaces every mapping of the plan.
    pub pods: Option<PodSelector>,
    /// `[[node]]` tables, which replace the plan's.
    pub nodes: Option<String>,
}

impl Additions {
    /// For a cluster that also has these brokers, whose racks are unknown.
    pub fn with_brokers(&self, more: &[BrokerId]) -> Self {
        let mut this = self.clone();
        this.cluster.brokers.extend(more);
        this.cluster.brokers.sort();
        this.config.racks.clear();
        this
    }

    /// The text with the additions. An `[existing]` table that it already has is dropped, since a
    /// plan must not choose its prefix.
    pub fn apply(&self, text: &str) -> String {
        let [compose, pods, nodes] = [
            self.compose.is_some(),
            self.pods.is_some(),
            self.nodes.is_some(),
        ];
        let replaced = [
            ("existing", true),
            ("compose", compose || pods),
            ("node", nodes || pods),
            ("pods", compose || pods || nodes),
        ];
        // Syntax errors are reported when the result is parsed.
        let mut document: DocumentMut = text.parse().unwrap_or_default();
        let removed = replaced
            .iter()
            .filter(|(key, is_replaced)| *is_replaced && document.remove(key).is_some())
            .count();
        let mut text = if removed > 0 {
            document.to_string()
        } else {
            text.to_owned()
        };
        text.extend(self.nodes.iter().map(|nodes| format!("\n\n{nodes}\n")));
        text.extend(self.compose.iter().map(|project| {
            format!(
                "\n\n[compose]\nproject = {}\n",
                toml::Value::from(project.as_str())
            )
        }));
        if let Some(PodSelector {
            selector,
            namespace,
        }) = &self.pods
        {
            text += &format!(
                "\n\n[pods]\nselector = {}\n",
                toml::Value::from(selector.as_str())
            );
            text.extend(namespace.iter().map(|namespace| {
                format!("namespace = {}\n", toml::Value::from(namespace.as_str()))
            }));
        }
        let ids =
            |ids: &[BrokerId]| toml::Value::from(ids.iter().map(|id| id.0).collect::<Vec<_>>());
        let ExistingSpec {
            cluster_id,
            brokers,
            controllers,
            options,
            ..
        } = &self.cluster;
        let values: [(&str, toml::Value); 5] = [
            ("cluster-id", cluster_id.as_str().into()),
            ("brokers", ids(brokers)),
            ("controllers", ids(controllers)),
            (
                "config",
                chaos_model::cluster::stored::encode(&self.config).into(),
            ),
            ("options", options.clone().into()),
        ];
        text += "\n";
        text += HEADER;
        let command_config = self.command_config.clone();
        let command_config = command_config.map(|copy| ("command-config", copy));
        for (key, value) in values.into_iter().chain(command_config) {
            text += &format!("{key} = {value}\n");
        }
        text
    }
}

/// The text of a `--node-map` file, ready to be appended to a plan. It is checked alone, so that
/// problems refer to its own lines.
pub fn node_tables(path: &str, text: &str) -> Result<String, Problems> {
    let text = super::suite::only_tables(path, text, "--node-map", &["node"])?;
    let problems = super::check::node_table_problems(super::syntax::parse(&text).tree.get_ref());
    if problems.is_empty() {
        Ok(text)
    } else {
        Err(Problems::new(path, &text, problems))
    }
}

/// The plan of one run. It keeps the digest of `plan`, so that runs of one plan count as repeats.
///
/// # Errors
/// If a name becomes too long.
pub fn with_prefix(plan: &Scenario, prefix: &str) -> Result<Scenario, Problems> {
    let mut text = plan.source.text.clone();
    if let Some(at) = text.rfind(HEADER) {
        text.insert_str(at + HEADER.len(), &format!("prefix = \"{prefix}\"\n"));
    }
    let mut prefixed = super::read(&plan.source.path, &text)?.plan;
    prefixed.seed = plan.seed;
    prefixed.cluster.kafka = plan.cluster.kafka.clone();
    prefixed.source.sha256 = plan.source.sha256.clone();
    prefixed.own_directory.clone_from(&plan.own_directory);
    Ok(prefixed)
}

/// Puts `existing.prefix` or `namespace` before every topic name that the grammar knows.
pub(super) fn prefix_topics(root: &mut DeTable<'_>) {
    let prefix = match root.get("existing") {
        Some(existing) => existing
            .get_ref()
            .as_table()
            .and_then(|table| table.get("prefix")),
        None => root.get("namespace"),
    };
    let prefix = prefix
        .and_then(|prefix| prefix.get_ref().as_str())
        .map(str::to_owned);
    if let Some(prefix) = &prefix {
        in_table(root, &PLAN, prefix);
    }
}

fn in_table(table: &mut DeTable<'_>, grammar: &Table, prefix: &str) {
    for (key, value) in table.iter_mut() {
        if let Some(key) = grammar.key(key.get_ref()) {
            in_value(value.get_mut(), &key.kind, prefix);
        }
    }
}

fn in_value(value: &mut DeValue<'_>, kind: &Kind, prefix: &str) {
    match (kind, value) {
        (Kind::Table(grammar) | Kind::Tables(grammar), DeValue::Table(table)) => {
            in_table(table, grammar, prefix);
        }
        (Kind::Tables(_), DeValue::Array(items)) => {
            for item in items.iter_mut() {
                in_value(item.get_mut(), kind, prefix);
            }
        }
        (Kind::List(kind), DeValue::Array(items)) => {
            for item in items.iter_mut() {
                in_value(item.get_mut(), kind, prefix);
            }
        }
        (Kind::TopicList, DeValue::Array(items)) => {
            for item in items.iter_mut() {
                in_value(item.get_mut(), &TOPIC_NAME, prefix);
            }
        }
        (Kind::Text { what, .. }, DeValue::String(name)) if *what == TOPIC_NAME.what() => {
            name.to_mut().insert_str(0, prefix);
        }
        (
            Kind::Target
            | Kind::Sender
            | Kind::Text {
                pattern: CONDITION_PATTERN,
                ..
            },
            DeValue::String(text),
        ) => {
            // The other roles name a group or a rack.
            if let Some(role) = ["leader-of(", "follower-of("]
                .iter()
                .find(|role| text.starts_with(**role))
            {
                text.to_mut().insert_str(role.len(), prefix);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests;
