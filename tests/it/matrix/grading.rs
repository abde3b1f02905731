//! Analyses a run of the matrix without what was planted, and grades the result of each client.

use std::fs;
use std::path::Path;

use chaos_report::replay::Replay;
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
    let events = blinded(
        &fs::read_to_string(folder.join("facts.jsonl")).unwrap(),
        condition.is_permanent,
    );
    fs::write(copy.path().join("facts.jsonl"), events).unwrap();
    fs::create_dir(copy.path().join("apps")).unwrap();
    fs::copy(folder.join(HISTORY), copy.path().join(HISTORY)).unwrap();
    let run: Value =
        serde_json::from_str(&Replay::read(copy.path()).unwrap().json().unwrap()).unwrap();

    let row = |column: &str, (is_right, found): (bool, String)| {
        let mark = if is_right { "right" } else { "WRONG" };
        Row {
            is_right,
            text: format!("{:<20} {column:<17} {mark}  {found}", condition.name),
        }
    };
    let mut rows: Vec<Row> = CLIENTS
        .into_iter()
        .map(|client| row(client, grade_cell(condition.cell(client), client, &run)))
        .collect();
    rows.push(row("all causes", grade_all_causes(condition, &run)));
    rows.push(row("partitions", grade_partitions(condition, &run)));
    let incidents = items(&run["incidents"]);
    let advised = incidents
        .iter()
        .chain(
            incidents
                .iter()
                .flat_map(|incident| items(&incident["consumer_groups"])),
        )
        .chain(items(&run["damage"]));
    let settings = Vec::from_iter(
        advised
            .flat_map(|entry| items(&entry["advice"]))
            .map(|advice| text(&advice["setting"])),
    );
    rows.push(row(
        "advice",
        (
            settings
                .iter()
                .all(|setting| condition.fixes.iter().any(|fix| fix == setting)),
            format!("{settings:?}"),
        ),
    ));
    if condition.is_harmless {
        assert!(
            run["incidents"][0].is_object(),
            "without an incident, nothing was compared"
        );
        // The steps really set this property.
        let mut changes = all_changes(&run);
        changes.retain(|change| change["code"] != "retention.ms");
        changes.extend(items(&run["other_changes"]));
        rows.push(row(
            "changes",
            (changes.is_empty(), json!(changes).to_string()),
        ));
    }
    rows
}

/// Gives every run the same steps: one fault of the whole cluster at the time of the first step,
/// and its repair at that of the last.
fn blinded(text: &str, is_permanent: bool) -> String {
    let events: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let numbers = |field: &str| -> Vec<u64> {
        events
            .iter()
            .filter(|event| event["fact"] == "step_requested")
            .filter_map(|event| event[field].as_u64())
            .collect()
    };
    // A step with `for` acts through its parts.
    let mut steps = numbers("step");
    let parents = numbers("parent");
    steps.retain(|step| !parents.contains(step));
    let kept = if is_permanent {
        vec![steps[0]]
    } else {
        vec![steps[0], steps[steps.len() - 1]]
    };
    let mut lines = Vec::new();
    for mut event in events {
        if let Some(plan) = event["plan_text"].as_str().map(blinded_plan) {
            event["plan_text"] = json!(plan);
        }
        if let Some(step) = event["step"].as_u64() {
            let Some(index) = kept.iter().position(|kept_step| *kept_step == step) else {
                continue;
            };
            blind_step(&mut event, index);
        }
        lines.push(format!("{event}\n"));
    }
    lines.concat()
}

fn blinded_plan(text: &str) -> String {
    let mut plan: Table = text.parse().unwrap();
    plan.remove("step");
    if let Some(security) = plan
        .get_mut("cluster")
        .and_then(|cluster| cluster.get_mut("security"))
    {
        security.as_table_mut().unwrap().remove("valid");
    }
    plan.to_string()
}

/// `index` is 0 for the fault and 1 for its repair.
fn blind_step(event: &mut Value, index: usize) {
    let effect = if index == 0 {
        json!({ "fault": "unchanged" })
    } else {
        json!({ "repair": "unchanged" })
    };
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
        let causes: Vec<&str> = items(&run["damage"])
            .iter()
            .filter(is_skip)
            .map(|damage| text(&damage["cause"]))
            .collect();
        return (
            !causes.is_empty() && causes.iter().all(|found| *found == cause.as_str()),
            format!("skipped records: {causes:?}"),
        );
    }
    let entries = items(&run["incidents"])
        .iter()
        .flat_map(|incident| items(&incident["clients"]));
    let worst = entries
        .filter(|entry| entry["name"] == client)
        .max_by_key(|entry| entry["longest_outage_ms"].as_i64());
    // A client that is not delayed can still observe that a broker is gone.
    let is_delayed =
        |entry: &&Value| !entry["longest_outage_ms"].is_null() || entry["cause"] != "unknown";
    let Some(entry) = worst.filter(|entry| cell.unaffected.is_none() || is_delayed(entry)) else {
        return match (&cell.unaffected, &cell.unreachable) {
            (Some(reason), _) => (true, format!("unaffected: {reason}")),
            (None, Some(reason)) => (true, format!("out of reach: {reason}")),
            (None, None) => (false, "in no incident".to_owned()),
        };
    };
    let cause = text(&entry["cause"]);
    let first = &entry["changes"][0];
    let has_cause = cell.causes.iter().any(|allowed| allowed == cause)
        && cell.node.is_none_or(|node| entry["node"] == node);
    let is_true = cause == "unknown"
        || cell
            .descriptions
            .iter()
            .any(|description| description == cause);
    let is_right = has_cause
        || (is_true
            && cell
                .first
                .iter()
                .any(|observation| is_observed(observation, first)));
    let node = &entry["node"];
    let length_ms = &entry["longest_outage_ms"];
    (
        is_right,
        format!(
            "{cause}, node {node}, {length_ms} ms; first {} {}",
            first["kind"], first["description"]
        ),
    )
}

/// The causes of every incident, of each of its clients, and of all damage.
fn grade_all_causes(condition: &Condition, run: &Value) -> (bool, String) {
    let incidents = items(&run["incidents"]);
    let of_clients = incidents
        .iter()
        .flat_map(|incident| items(&incident["clients"]))
        .map(|entry| (&entry["name"], entry));
    let of_incidents = incidents
        .iter()
        .map(|incident| (&incident["group"], incident));
    let of_damage = items(&run["damage"])
        .iter()
        .map(|damage| (&damage["group"], damage));
    // An incident without an outage has the cause `none`.
    let has_cause = |entry: &Value| entry["cause"].as_str().is_some_and(|cause| cause != "none");
    let mut graded = 0;
    let mut wrong = Vec::new();
    for (client, entry) in of_clients
        .chain(of_incidents)
        .chain(of_damage)
        .filter(|(_, entry)| has_cause(entry))
    {
        let cause = text(&entry["cause"]);
        let node = entry["node"].as_i64();
        let is_right = match client.as_str().filter(|client| CLIENTS.contains(client)) {
            Some(client) => condition.cell(client).allows(cause, node),
            // The feed has no cell of its own.
            None => condition.cells().any(|cell| cell.allows(cause, node)),
        };
        graded += 1;
        if !is_right {
            wrong.push(format!("{client}: {cause}, node {node:?}"));
        }
    }
    (
        wrong.is_empty(),
        format!("{graded} graded; wrong: {wrong:?}"),
    )
}

/// The sentences that give the state of a partition have no code, so their brokers are compared
/// with the plan.
fn grade_partitions(condition: &Condition, run: &Value) -> (bool, String) {
    let clients = items(&run["incidents"])
        .iter()
        .flat_map(|incident| items(&incident["clients"]));
    let explanations = clients
        .chain(items(&run["damage"]))
        .filter_map(|entry| entry["explanation"].as_str());
    let sentences = explanations.flat_map(|all| all.trim_end_matches('.').split(". "));
    let states =
        Vec::from_iter(sentences.filter_map(|sentence| sentence.strip_prefix("At that time, ")));
    let wrong = Vec::from_iter(
        states
            .iter()
            .filter(|state| !is_partition_right(state, condition)),
    );
    (
        wrong.is_empty(),
        format!("{} graded; wrong: {wrong:?}", states.len()),
    )
}

/// `output/0 had leader 1 and the ISR 1 2; broker 1 was down`.
fn is_partition_right(statement: &str, condition: &Condition) -> bool {
    let (name, state) = statement.split_once(" had leader ").unwrap();
    let (topic, partition) = name.split_once('/').unwrap();
    let plan: Table = condition.plan_text().parse().unwrap();
    let topic = plan["topic"]
        .as_array()
        .unwrap()
        .iter()
        .find(|table| table["name"].as_str() == Some(topic))
        .unwrap();
    let replicas = topic["assignment"][partition.parse::<usize>().unwrap()]
        .as_array()
        .unwrap();
    let (brokers, down) = state
        .split_once("; ")
        .map_or((state, None), |(brokers, down)| (brokers, Some(down)));
    let mut brokers = brokers
        .split(' ')
        .filter_map(|word| word.parse::<i64>().ok());
    brokers.all(|broker| replicas.contains(&broker.into()))
        && down.is_none_or(|down| {
            condition
                .down
                .is_some_and(|broker| down == format!("broker {broker} was down"))
        })
}

fn is_observed(observation: &Observation, change: &Value) -> bool {
    change["kind"] == observation.kind.as_str()
        && observation
            .code
            .as_deref()
            .is_none_or(|code| change["code"] == code)
        && observation
            .quote
            .as_deref()
            .is_none_or(|quote| text(&change["description"]).contains(quote))
        && observation
            .node
            .is_none_or(|node| items(&change["nodes"]).contains(&json!(node)))
}

fn all_changes(run: &Value) -> Vec<&Value> {
    let incidents = items(&run["incidents"]);
    let clients = incidents
        .iter()
        .flat_map(|incident| items(&incident["clients"]));
    incidents
        .iter()
        .chain(clients)
        .flat_map(|entry| items(&entry["changes"]))
        .collect()
}

/// `run.json` omits some empty lists.
fn items(list: &Value) -> &[Value] {
    if list.is_null() {
        &[]
    } else {
        list.as_array().unwrap().as_slice()
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
