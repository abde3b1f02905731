//! Analyses a run of the matrix without what was planted, and grades the result of each client.

use std::fs;
use std::path::Path;

use kafka_chaos::report::replay::Replay;
use serde_json::{Value, json};
use toml::Table;

use super::conditions::{CLIENTS, Cell, Condition, Observation};

pub(crate) const HISTORY: &str = "apps/app.history.jsonl.gz";

/// One line of the table.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) is_right: bool,
    pub(crate) text: String,
}

/// The rows of a condition, for the events and the history in `folder`.
pub(crate) fn grade(condition: &Condition, folder: &Path) -> Vec<Row> {
    let copy = tempfile::tempdir().unwrap();
    let events = blinded(&fs::read_to_string(folder.join("facts.jsonl")).unwrap(), condition.is_permanent);
    fs::write(copy.path().join("facts.jsonl"), events).unwrap();
    fs::create_dir(copy.path().join("apps")).unwrap();
    fs::copy(folder.join(HISTORY), copy.path().join(HISTORY)).unwrap();
    let run: Value = serde_json::from_str(&Replay::read(copy.path()).unwrap().json().unwrap()).unwrap();

    let row = |column: &str, (is_right, found): (bool, String)| {
        let mark = if is_right { "right" } else { "WRONG" };
        Row { is_right, text: format!("{:<20} {column:<17} {mark}  {found}", condition.name) }
    };
    let mut rows: Vec<Row> = CLIENTS.into_iter().map(|client| row(client, grade_cell(condition.cell(client), client, &run))).collect();
    let statements = statements(&run);
    let false_ones = Vec::from_iter(statements.iter().filter(|statement| !is_true(statement, condition)));
    rows.push(row("sentences", (false_ones.is_empty(), format!("{} graded; false: {false_ones:?}", statements.len()))));
    let incidents = items(&run["incidents"]);
    let advised =
        incidents.iter().chain(incidents.iter().flat_map(|incident| items(&incident["consumer_groups"]))).chain(items(&run["damage"]));
    let settings = Vec::from_iter(advised.flat_map(|entry| items(&entry["advice"])).map(|advice| text(&advice["setting"])));
    rows.push(row("advice", (settings.iter().all(|setting| condition.fixes.iter().any(|fix| fix == setting)), format!("{settings:?}"))));
    if condition.is_harmless {
        assert!(run["incidents"][0].is_object(), "without an incident, nothing was compared");
        // The steps really set this property.
        let mut changes = all_changes(&run);
        changes.retain(|change| change["kind"] != "config" || !text(&change["description"]).contains("retention.ms"));
        changes.extend(items(&run["other_changes"]));
        rows.push(row("changes", (changes.is_empty(), json!(changes).to_string())));
    }
    rows
}

/// Gives every run the same steps: one fault of the whole cluster at the time of the first step, and its repair at that of the last.
fn blinded(text: &str, is_permanent: bool) -> String {
    let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let numbers = |field: &str| -> Vec<u64> {
        events.iter().filter(|event| event["fact"] == "step_requested").filter_map(|event| event[field].as_u64()).collect()
    };
    // A step with `for` acts through its parts.
    let (mut steps, parents) = (numbers("step"), numbers("parent"));
    steps.retain(|step| !parents.contains(step));
    let kept = if is_permanent { vec![steps[0]] } else { vec![steps[0], steps[steps.len() - 1]] };
    let mut lines = Vec::new();
    for mut event in events {
        if let Some(plan) = event["plan_text"].as_str().map(blinded_plan) {
            event["plan_text"] = json!(plan);
        }
        if let Some(step) = event["step"].as_u64() {
            let Some(index) = kept.iter().position(|one| *one == step) else { continue };
            blind_step(&mut event, index);
        }
        lines.push(format!("{event}\n"));
    }
    lines.concat()
}

fn blinded_plan(text: &str) -> String {
    let mut plan: Table = text.parse().unwrap();
    plan.remove("step");
    if let Some(security) = plan.get_mut("cluster").and_then(|cluster| cluster.get_mut("security")) {
        security.as_table_mut().unwrap().remove("valid");
    }
    plan.to_string()
}

/// `index` is 0 for the fault and 1 for its repair.
fn blind_step(event: &mut Value, index: usize) {
    let effect = if index == 0 { json!({ "fault": "unchanged" }) } else { json!({ "repair": "unchanged" }) };
    let fields = [
        ("step", json!(index + 1)),
        ("effect", effect),
        ("subject", json!({ "kind": "cluster" })),
        ("action", json!("step")),
        ("target", json!("")),
        ("detail", json!("")),
        ("nodes", json!([])),
        ("parent", Value::Null),
        ("was_controller", Value::Null),
    ];
    for (name, value) in fields {
        if let Some(field) = event.get_mut(name) {
            *field = value;
        }
    }
}

/// Whether the client's result is right, and what it is.
fn grade_cell(cell: &Cell, client: &str, run: &Value) -> (bool, String) {
    if let Some(cause) = &cell.damage {
        let is_skip = |damage: &&Value| damage["group"] == client && damage["kind"] == "skipped";
        let causes: Vec<&str> = items(&run["damage"]).iter().filter(is_skip).map(|damage| text(&damage["cause"])).collect();
        return (!causes.is_empty() && causes.iter().all(|found| *found == cause.as_str()), format!("skipped records: {causes:?}"));
    }
    let entries = items(&run["incidents"]).iter().flat_map(|incident| items(&incident["clients"]));
    let worst = entries.filter(|entry| entry["name"] == client).max_by_key(|entry| entry["longest_outage_ms"].as_i64());
    // A client that is not delayed can still observe that a broker is gone.
    let is_delayed = |entry: &&Value| !entry["longest_outage_ms"].is_null() || entry["cause"] != "unknown";
    let Some(entry) = worst.filter(|entry| cell.unaffected.is_none() || is_delayed(entry)) else {
        return match (&cell.unaffected, &cell.unreachable) {
            (Some(reason), _) => (true, format!("unaffected: {reason}")),
            (None, Some(reason)) => (true, format!("out of reach: {reason}")),
            (None, None) => (false, "in no incident".to_owned()),
        };
    };
    let (cause, first) = (text(&entry["cause"]), &entry["changes"][0]);
    let has_cause = cell.causes.iter().any(|one| one == cause) && cell.node.is_none_or(|node| entry["node"] == node);
    let is_true = cause == "unknown" || cell.descriptions.iter().any(|one| one == cause);
    let is_right = has_cause || (is_true && cell.first.iter().any(|observation| is_observed(observation, first)));
    let (node, length_ms) = (&entry["node"], &entry["longest_outage_ms"]);
    (is_right, format!("{cause}, node {node}, {length_ms} ms; first {} {}", first["kind"], first["description"]))
}

/// The sentences that explain each client's outages and damage, without the messages that they quote.
fn statements(run: &Value) -> Vec<&str> {
    let clients = items(&run["incidents"]).iter().flat_map(|incident| items(&incident["clients"]));
    let explanations = clients.chain(items(&run["damage"])).filter_map(|entry| entry["explanation"].as_str());
    explanations.filter_map(|all| all.split(" The message was: ").next()).flat_map(|all| all.trim_end_matches('.').split(". ")).collect()
}

fn is_true(statement: &str, condition: &Condition) -> bool {
    // The tests of the figures compare these with the CSV files.
    const MEASUREMENTS: [&str; 8] = [
        "No partition of",
        "Rebalances: ",
        "Catching up took",
        "The group never caught up",
        "Skipped records: ",
        "Reprocessed records: ",
        "In the window of step",
        "That was during incident",
    ];
    if let Some(partition) = statement.strip_prefix("At that time, ") {
        return is_partition_right(partition, condition);
    }
    let is_only_a_length = statement.ends_with(" s") && !statement.contains([',', ';']) && !statement.contains("because");
    is_only_a_length
        || MEASUREMENTS.iter().any(|start| statement.starts_with(start))
        || condition.true_phrases.iter().any(|phrase| statement.contains(phrase))
}

/// `output/0 had leader 1 and the ISR 1 2`, against the replicas of the plan.
fn is_partition_right(statement: &str, condition: &Condition) -> bool {
    let (name, state) = statement.split_once(" had leader ").unwrap();
    let (topic, partition) = name.split_once('/').unwrap();
    let plan: Table = condition.plan_text().parse().unwrap();
    let topic = plan["topic"].as_array().unwrap().iter().find(|one| one["name"].as_str() == Some(topic)).unwrap();
    let replicas = topic["assignment"][partition.parse::<usize>().unwrap()].as_array().unwrap();
    let (brokers, down) = state.split_once("; ").map_or((state, None), |(brokers, down)| (brokers, Some(down)));
    let mut brokers = brokers.split(' ').filter_map(|word| word.parse::<i64>().ok());
    brokers.all(|broker| replicas.contains(&broker.into()))
        && down.is_none_or(|down| condition.true_phrases.iter().any(|phrase| down.contains(phrase)))
}

fn is_observed(observation: &Observation, change: &Value) -> bool {
    change["kind"] == observation.kind.as_str()
        && text(&change["description"]).to_lowercase().contains(&observation.word.to_lowercase())
        && observation.node.is_none_or(|node| items(&change["nodes"]).contains(&json!(node)))
}

fn all_changes(run: &Value) -> Vec<&Value> {
    let incidents = items(&run["incidents"]);
    let clients = incidents.iter().flat_map(|incident| items(&incident["clients"]));
    incidents.iter().chain(clients).flat_map(|entry| items(&entry["changes"])).collect()
}

/// `run.json` omits some empty lists.
fn items(list: &Value) -> &[Value] {
    if list.is_null() { &[] } else { list.as_array().unwrap().as_slice() }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
