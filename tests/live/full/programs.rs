//! The default suite against one program with many behaviours and defects, compared with the
//! program's own record. It needs `examples/build confluent-kafka`.
//!
//! The results stay in `target/tmp/programs-*`. `tests/data/apps/programs` has recordings of them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::flows::path;
use super::suite::lost_orders;
use crate::program::{Running, chaos};
use crate::support;

const SUITE_MAX: Duration = Duration::from_secs(30 * 60);
const HUNT_MAX: Duration = Duration::from_secs(3 * 3600);

const BEHAVIOURS: [&str; 14] = [
    "plain",
    "batching",
    "filter",
    "retry-topic",
    "dead-letters",
    "timestamps",
    "slow-handler",
    "slow-start",
    "timer",
    "database",
    "transactions",
    "only-reading",
    "only-writing",
    "last-per-key",
];

const DEFECTS: [(&str, [&str; 3]); 5] = [
    ("commits-early", ["plain", "batching", "database"]),
    ("swallows-errors", ["plain", "dead-letters", "timestamps"]),
    ("skips-offset", ["plain", "filter", "only-reading"]),
    ("drops-batch", ["batching", "timer", "database"]),
    ("acks-1", ["plain", "batching", "retry-topic"]),
];

struct Program {
    name: String,
    behaviour: &'static str,
    defect: Option<&'static str>,
}

impl Program {
    fn new(behaviour: &'static str, defect: Option<&'static str>) -> Self {
        let name = defect.map_or(behaviour.to_owned(), |defect| {
            format!("{behaviour}-{defect}")
        });
        // A topic with that word would be taken for dead letters.
        let name = name
            .replace("dead-letters", "validating")
            .replace("-errors", "");
        Self {
            name,
            behaviour,
            defect,
        }
    }

    /// No flow is declared, except for a database.
    fn tables(&self, directory: &Path) -> String {
        let Self {
            name,
            behaviour,
            defect,
        } = self;
        let python = path("examples/out/confluent-kafka/bin/python");
        let script = path("tests/data/flows/programs.py");
        let arguments = Vec::from_iter([name.as_str(), behaviour].into_iter().chain(*defect));
        let arguments = arguments.join("', '");
        // The slowest reader of a topic sets the rate of its feed.
        let input = if *behaviour == "slow-handler" {
            "slow-orders"
        } else {
            "orders"
        };
        let mut text = format!(
            "[[apps]]\nname = '{name}'\ncommand = [{python:?}, {script:?}, '{arguments}']\ndirectory = {directory:?}\nenv = {{ INPUT = '{input}' }}\n"
        );
        let suffixes: &[&str] = match *behaviour {
            "database" | "only-reading" => &[],
            "retry-topic" => &["", "-retry"],
            "dead-letters" => &["", "-dlq"],
            _ => &[""],
        };
        for suffix in suffixes {
            text += &format!(
                "[[topic]]\nname = '{name}{suffix}'\npartitions = 3\nreplication = 3\nconfig = {{ 'min.insync.replicas' = 2 }}\n"
            );
        }
        if *behaviour == "database" {
            let database = directory.join(format!("{name}.db"));
            text += &format!(
                "[[flow]]\nname = '{name}'\napp = '{name}'\nfrom = 'orders'\ncommand = [{python:?}, '-c', {PRINT_ROWS:?}, {database:?}]\n"
            );
        }
        text
    }
}

const PRINT_ROWS: &str = "import sqlite3, sys\nfor id, in sqlite3.connect(sys.argv[1]).execute('SELECT id FROM orders'): print(id)";

/// Returns the directory of the programs' records, and the scorecard.
fn default_suite(name: &str, programs: &[Program]) -> (PathBuf, Value) {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    if directory.exists() {
        fs::remove_dir_all(&directory).unwrap();
    }
    fs::create_dir_all(&directory).unwrap();
    let apps = directory.join("apps.toml");
    fs::write(
        &apps,
        String::from_iter(programs.iter().map(|program| program.tables(&directory))),
    )
    .unwrap();
    let mut suite = chaos(&[
        "suite",
        "--allow-exec",
        "--json",
        "--feed",
        "orders=examples/order.json",
    ]);
    if programs
        .iter()
        .any(|program| program.behaviour == "slow-handler")
    {
        suite.args(["--feed", "slow-orders=examples/order.json"]);
    }
    let (_, stdout) = Running::of(
        suite
            .arg("--apps")
            .arg(&apps)
            .arg("--out")
            .arg(directory.join("out")),
    )
    .within(SUITE_MAX)
    .end();
    let scorecard =
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}"));
    (directory, scorecard)
}

/// The verdict and the lost records in the scorecard, and the lost records by its own record.
fn result<'a>(
    program: &Program,
    directory: &Path,
    scorecard: &'a Value,
) -> (&'a str, Option<u64>, u64) {
    let mut apps = scorecard["apps"].as_array().unwrap().iter();
    let app = apps.find(|app| app["name"] == program.name).unwrap();
    let record = fs::read_to_string(directory.join(format!("{}.txt", program.name))).unwrap();
    (
        app["verdict"].as_str().unwrap(),
        app["lost"].as_u64(),
        lost_orders(&record) as u64,
    )
}

#[tokio::test]
async fn every_behaviour_passes_without_a_defect() {
    let _turn = support::alone().await;
    let programs = BEHAVIOURS.map(|behaviour| Program::new(behaviour, None));
    let (directory, scorecard) = default_suite("programs-correct", &programs);
    for program in &programs {
        let (verdict, lost, truth) = result(program, &directory, &scorecard);
        let name = &program.name;
        assert_eq!(truth, 0, "{name}");
        // From outside, a superseded record looks like a lost one.
        assert!(
            verdict == "PASS" || (name == "last-per-key" && verdict == "UNKNOWN"),
            "{name}: {verdict}"
        );
        let has_flow = !["filter", "only-reading", "last-per-key"].contains(&program.behaviour);
        assert_eq!(lost, has_flow.then_some(0), "{name}");
    }
}

#[tokio::test]
async fn every_defect_fails_with_three_behaviours() {
    let _turn = support::alone().await;
    let programs = Vec::from_iter(DEFECTS.iter().flat_map(|(defect, behaviours)| {
        behaviours.map(|behaviour| Program::new(behaviour, Some(defect)))
    }));
    let (directory, scorecard) = default_suite("programs-defects", &programs);
    for program in &programs {
        let (verdict, lost, truth) = result(program, &directory, &scorecard);
        let name = &program.name;
        assert!(
            verdict == "FAIL" && lost > Some(0) && truth > 0,
            "{name}: {verdict}, {lost:?} of {truth}"
        );
        // A killed process does not log its last acknowledgements, and the wire shows only some skips.
        match program.defect {
            Some("swallows-errors" | "drops-batch") => assert_eq!(lost, Some(truth), "{name}"),
            Some("commits-early" | "skips-offset") => assert!(lost <= Some(truth), "{name}"),
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_complete_hunt_finds_no_loss_in_a_correct_reader_or_writer() {
    let _turn = support::alone().await;
    let feed = format!("orders={}", path("examples/order.json").display());
    for (behaviour, topic) in [
        ("only-reading", ["--feed", &feed]),
        ("only-writing", ["--create-topic", "app"]),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mut hunt = chaos(&[
            "hunt",
            "--until-complete",
            "--parallel",
            "4",
            "--json",
            "--out",
            "out",
        ]);
        hunt.args(topic)
            .arg("--")
            .arg(path("examples/out/confluent-kafka/bin/python"))
            .arg(path("tests/data/flows/programs.py"))
            .args(["app", behaviour])
            .env("INPUT", "orders")
            .current_dir(&directory);
        let (_, stdout) = Running::of(&mut hunt).within(HUNT_MAX).end();
        let result: Value = serde_json::from_str(&stdout).unwrap();
        assert_eq!(result["faults_left"], 0, "{stdout}");
        // The client library can have defects of other kinds.
        let mut findings = result["findings"].as_array().unwrap().iter();
        let is_loss = |finding: &Value| {
            ["loss", "skipped", "broken_guarantee"]
                .iter()
                .any(|symptom| finding["symptom"] == *symptom)
        };
        assert!(!findings.any(is_loss), "{behaviour}: {stdout}");
    }
}
