//! Adds the application after `--` and `--create-topic` options to a plan. They are appended as
//! text, so the stored plan is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::Scenario;
use chaos_common::digits::joined;
use chaos_common::ordering::CollectTree;

/// The properties that a group of clients has from the file of `--command-config`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct FileSettings {
    pub(crate) group: String,
    pub(crate) file: String,
    pub(crate) properties: BTreeMap<String, String>,
}

impl fmt::Display for FileSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let properties = self.properties.iter();
        let properties = properties.map(|(name, value)| format!("{name}={value}"));
        let properties = joined(properties, ", ");
        write!(f, "`{}` has {properties} from {}", self.group, self.file)
    }
}

/// The plan, ready for more `[[key]]` tables. TOML cannot add them to an inline list, so such a
/// list moves to the end as tables.
pub fn extendable(text: &str, key: &str) -> String {
    let moved = || {
        let entries = text.parse::<toml::Table>().ok()?.remove(key)?;
        let syntax = super::syntax::parse(text);
        let (name, list) = syntax
            .tree
            .get_ref()
            .iter()
            .find(|(name, _)| name.get_ref() == key)?;
        let start = name.span().start;
        let end = list.span().end;
        if has_array_header(text, start)
            || entries.as_array()?.is_empty()
            || !entries.as_array()?.iter().all(toml::Value::is_table)
        {
            return None;
        }
        // Errors in the other lines keep their line numbers.
        let blank = "\n".repeat(text[start..end].matches('\n').count());
        Some(format!(
            "{}{blank}{}\n\n{}",
            &text[..start],
            &text[end..],
            toml::Table::from_iter([(key.to_owned(), entries)])
        ))
    };
    moved().unwrap_or_else(|| text.to_owned())
}

/// Marks the table, so that suggested commands can repeat the application.
pub const COMMAND_MARK: &str = "# The command after `--`.";

/// An `[[apps]]` table named `app`, to be appended to a plan.
pub fn command_app(command: &[String]) -> String {
    format!(
        "\n\n{COMMAND_MARK}\n[[apps]]\nname = \"app\"\ncommand = {}\n",
        toml::Value::from(command.to_vec())
    )
}

/// Removes the marks from the text of a file, which may be a copy of a run's plan. They must stand
/// only for what this command line adds. Every line keeps its number.
pub fn without_marks(text: &str) -> String {
    let mut unmarked = String::new();
    for line in text.split_inclusive('\n') {
        let is_mark =
            line.starts_with(SET_MARK) || [COMMAND_MARK, TOPIC_MARK].contains(&line.trim_end());
        unmarked += if is_mark { "\n" } else { line };
    }
    unmarked
}

/// The first lines of a suite's plan.
pub(super) const SUITE_IDENTITY: &str =
    "name = \"suite\"\nabout = \"Runs applications through the standard faults.\"\n";

/// Stands for the path of a trial's plan, which is not written to a file.
pub const TRIAL_PATH: &str = "hunt.toml";

/// Where the text of a run's plan comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A file or a built-in plan, and the additions of the command line.
    File,
    Suite,
    /// A trial of a hunt.
    Trial,
}

pub fn origin(plan: &Scenario) -> Origin {
    if plan.source.text.contains(SUITE_IDENTITY) {
        Origin::Suite
    } else if plan.source.path == TRIAL_PATH && plan.name == "hunt" && plan.namespace.is_some() {
        Origin::Trial
    } else {
        Origin::File
    }
}

/// Starts the comment that records one `--set`.
pub const SET_MARK: &str = "# From --set: ";

/// Starts the comment of a suite's plan that names the file of `--apps`, relative to that plan.
pub const ENV_MARK: &str = "# The masked variables are read from ";

/// Marks the tables of `--create-topic`.
pub const TOPIC_MARK: &str = "# From --topic.";

pub fn command_topic(name: &str, brokers: usize) -> String {
    format!("\n\n{TOPIC_MARK}\n{}", topic_table(name, brokers, ""))
}

/// A `[[topic]]` table that survives the loss of one broker, if there are enough of them. `more`
/// continues its `config`.
pub(super) fn topic_table(name: &str, brokers: usize, more: &str) -> String {
    let name = toml::Value::from(name);
    let replicas = brokers.min(3);
    let config = format!(
        "config = {{ \"min.insync.replicas\" = {}{more} }}",
        replicas.saturating_sub(1).max(1)
    );
    format!("[[topic]]\nname = {name}\npartitions = 6\nreplication = {replicas}\n{config}\n")
}

pub fn declared_topics(written: &toml::Table) -> BTreeSet<&str> {
    let topics = written
        .get("topic")
        .and_then(toml::Value::as_array)
        .into_iter()
        .flatten();
    topics
        .filter_map(|topic| topic.get("name")?.as_str())
        .collect_tree()
}

/// Whether the key that starts at this byte is written as `[[key]]`.
pub(super) fn has_array_header(text: &str, key_start: usize) -> bool {
    text.get(..key_start)
        .is_some_and(|before| before.trim_end().ends_with("[["))
}
