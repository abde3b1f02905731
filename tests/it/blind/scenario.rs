//! Faults with a known cause, and grading of an analysis that does not know what the steps did.

use std::path::{Path, PathBuf};

use chaos_report::replay::Replay;
use serde_json::Value;
use toml::Table;

/// The scenarios, with `leader` as the broker that leads every partition.
pub(crate) fn scenarios(leader: i32) -> Vec<Table> {
    let text = include_str!("../../data/blind/scenarios.toml");
    let nodes = [("$L", leader), ("$F", 3 - leader), ("$T", 3), ("$C", 3)];
    let text = nodes.iter().fold(text.to_owned(), |text, (name, node)| {
        text.replace(name, &node.to_string())
    });
    text.parse::<Table>()
        .unwrap()
        .remove("scenario")
        .unwrap()
        .try_into()
        .unwrap()
}

pub(crate) fn name(scenario: &Table) -> &str {
    scenario["name"].as_str().unwrap()
}

pub(crate) fn list<'a>(table: &'a Table, key: &str) -> Vec<&'a str> {
    table
        .get(key)
        .into_iter()
        .flat_map(|list| list.as_array().unwrap())
        .map(|item| item.as_str().unwrap())
        .collect()
}

/// The event file of one run of the scenario, with broker 1 as the leader.
pub(crate) fn recording(scenario: &Table) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!(
        "tests/data/blind/causes/{}.jsonl.gz",
        name(scenario)
    ))
}

pub(crate) fn recorded(scenario: &Table) -> String {
    std::io::read_to_string(flate2::read::GzDecoder::new(
        std::fs::File::open(recording(scenario)).unwrap(),
    ))
    .unwrap()
}

/// `run.json` for these events.
pub(crate) fn analysed(events: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("facts.jsonl"), events).unwrap();
    serde_json::from_str(&Replay::read(folder.path()).unwrap().json().unwrap()).unwrap()
}

/// Writes the recorded run's plan into `folder`, and returns the command that the advice on
/// `setting` suggests, set to run there `repeat` times.
pub(crate) fn suggested(
    scenario: &Table,
    setting: &str,
    folder: &Path,
    repeat: u32,
    more: &str,
) -> std::process::Command {
    let run = analysed(&recorded(scenario));
    std::fs::write(folder.join("plan.toml"), run["plan_text"].as_str().unwrap()).unwrap();
    let mut advice = run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|incident| incident["advice"].as_array().unwrap());
    let advice = advice
        .find(|advice| advice["setting"] == setting)
        .unwrap_or_else(|| panic!("no {setting} in {:#}", run["incidents"]));
    let arguments = advice["command"]
        .as_str()
        .unwrap()
        .strip_prefix("chaos ")
        .unwrap()
        .replace("--repeat 1", &format!("--repeat {repeat}"));
    let mut shell = std::process::Command::new("sh");
    shell.current_dir(folder).args([
        "-c",
        &format!("exec \"$0\" {arguments} {more}"),
        env!("CARGO_BIN_EXE_chaos"),
    ]);
    shell
}

/// Removes the steps from the plan, and gives every fault, change and repair the same kind. Their
/// times and nodes remain.
fn blinded(line: &str) -> String {
    let mut event: Value = serde_json::from_str(line).unwrap();
    if let Some(text) = event["plan_text"].as_str() {
        let mut plan: Table = text.parse().unwrap();
        plan.remove("step");
        event["plan_text"] = plan.to_string().into();
    }
    if let Some(action) = event["action"].as_str().filter(|action| *action != "wait") {
        let is_repair = ["start", "unpause", "connect"].contains(&action)
            || event["target"].as_str().unwrap().contains(" none");
        event["action"] = "limit".into();
        event["target"] = if is_repair { "(cpus none)" } else { "(cpus 1)" }.into();
    }
    format!("{event}\n")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Grade {
    Right,
    Unknown,
    Wrong,
}

/// Grades the blinded analysis, which must report exactly the scenario's incidents. Also returns
/// what it reported.
pub(crate) fn grade(scenario: &Table, events: &str) -> (Grade, Vec<String>) {
    let run = analysed(&events.lines().map(blinded).collect::<String>());
    let diagnosis = |incident: &Value| {
        format!(
            "{} {}",
            incident["cause"].as_str().unwrap(),
            incident["node"]
        )
    };
    let (found, right): (Vec<String>, _) = (
        run["incidents"]
            .as_array()
            .unwrap()
            .iter()
            .map(diagnosis)
            .collect(),
        list(scenario, "answer"),
    );
    let of_one = |at: usize| match (found.get(at), right.get(at)) {
        (Some(found), Some(right)) if found.starts_with(right) => Grade::Right,
        (Some(found), _) if found.starts_with("unknown") => Grade::Unknown,
        _ => Grade::Wrong,
    };
    (
        (0..found.len().max(right.len())).map(of_one).max().unwrap(),
        found,
    )
}
