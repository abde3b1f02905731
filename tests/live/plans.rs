//! Plans for tests, and the broker settings that make their clusters cheap.

use std::path::{Path, PathBuf};

/// Becomes `KAFKA_OPTS`. In a broker's first minute the optimising JIT compiler costs more CPU time
/// than it saves.
pub(crate) const QUICK_JIT: (&str, &str) = ("opts", "-XX:TieredStopAtLevel=1");

/// Broker settings of every test cluster, unless its plan sets them. Shipped plans run without
/// them.
pub(crate) const LIGHT_BROKER: [(&str, &str); 5] = [
    QUICK_JIT,
    ("log.cleaner.dedupe.buffer.size", "2097152"),
    ("offsets.topic.num.partitions", "1"),
    ("broker.session.timeout.ms", "5000"),
    ("broker.heartbeat.interval.ms", "500"),
];

/// The plan with [`LIGHT_BROKER`] added to its cluster.
pub(crate) fn light(text: &str) -> String {
    with_broker_defaults(text, &LIGHT_BROKER)
}

/// The plan with these broker settings, unless it has its own.
pub(crate) fn with_broker_defaults(text: &str, settings: &[(&str, &str)]) -> String {
    let mut plan: toml_edit::DocumentMut = text.parse().unwrap();
    for &(name, value) in settings {
        plan["cluster"]["config"][name].or_insert(toml_edit::value(value));
    }
    plan.to_string()
}

/// Writes the [`light`] plan into a folder.
pub(crate) fn write(folder: &Path, text: &str) -> PathBuf {
    let path = folder.join("plan.toml");
    std::fs::write(&path, light(text)).unwrap();
    path
}

pub(crate) fn shipped(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("plans/{name}.toml"))
}

/// The experiments of a kind that test advice.
pub(crate) fn experiments(kind: &str) -> Vec<toml::Value> {
    include_str!("../data/advice.toml")
        .parse::<toml::Table>()
        .unwrap()
        .remove(kind)
        .unwrap()
        .try_into()
        .unwrap()
}

/// The entries that `CHAOS_TEST_PLANS` names, else all. A name that matches none fails the test, so
/// that a typo cannot pass.
pub(crate) fn selected<T>(mut all: Vec<T>, name_of: impl Fn(&T) -> &str) -> Vec<T> {
    if let Ok(names) = std::env::var("CHAOS_TEST_PLANS") {
        let names = Vec::from_iter(names.split_whitespace());
        for name in &names {
            assert!(
                all.iter().any(|entry| name_of(entry) == *name),
                "CHAOS_TEST_PLANS names `{name}`, which this test does not run"
            );
        }
        all.retain(|entry| names.contains(&name_of(entry)));
    }
    assert!(!all.is_empty(), "no plan is selected");
    all
}

/// `[[step]]` tables that run these actions one after the other.
pub(crate) fn steps<'a>(actions: impl IntoIterator<Item = &'a str>) -> String {
    actions
        .into_iter()
        .map(|action| format!("[[step]]\nat = \"0s\"\n{action}\n"))
        .collect()
}

/// A plan with one node under a small load. `more` is appended as further tables.
pub(crate) fn one_node(steady: &str, more: &str) -> String {
    format!(
        r#"
name = "one-node"
about = "One node, for tests."
seed = 1

[cluster]
kafka = "4.3.0"
nodes = 1

[[topic]]
name = "orders"
partitions = 2
replication = 1

[[producers]]
name = "lone"
count = 4
topics = ["orders"]
rate = "20/s"

[phases]
warmup = "1s"
steady = "{steady}"
recovery = "2s"
{more}"#
    )
}

/// The sorted names, without this suffix, of the files that have it in a folder of the repository.
pub(crate) fn names_in(folder: &str, suffix: &str) -> Vec<String> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap() {
        let file_name = entry.unwrap().file_name();
        if let Some(name) = file_name.to_str().unwrap().strip_suffix(suffix) {
            names.push(name.to_owned());
        }
    }
    names.sort();
    names
}
