//! A comparison that is interrupted twice and then completed, and the state between its runs.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::program::{Running, chaos, text};
use crate::results::run_json;
use crate::{plans, repeats, support};

#[tokio::test]
async fn a_comparison_is_interrupted_killed_resumed_and_told_again() {
    let _turn = support::turn(1).await;
    let folder = tempfile::tempdir().unwrap();
    let plan = plans::write(folder.path(), &plans::one_node("2s", ""));
    let out = folder.path().join("out");
    let plan = plan.to_str().unwrap();
    let out = out.to_str().unwrap();
    let arguments = [
        "compare",
        plan,
        "--vary",
        "topic.orders.partitions=2,4",
        "--repeat",
        "2",
        "--seed",
        "3",
        "--out",
        out,
    ];

    let mut running = Running::start(&arguments);
    running.wait_for("run 2 of 6");
    running.wait_for("run 3 of 6");
    running.signal("INT");
    let (status, _) = running.end();
    assert_eq!(status.code(), Some(130), "{}", running.stderr);
    assert!(
        running
            .stderr
            .contains("stopped after 2 of 6 runs; resume with: chaos compare --resume"),
        "{}",
        running.stderr
    );
    assert_eq!(containers_of(running.pid()), [""; 0]);
    let first = events_of(Path::new(out));

    // Repeating the command resumes the comparison. A kill then leaves its containers behind.
    let mut running = Running::start(&arguments);
    running.wait_for("run 3 of 6 (");
    running.wait_for("run 4 of 6");
    until_started(&Path::new(out).join("runs"), "004-").await;
    let killed = running.pid();
    assert!(!containers_of(killed).is_empty());
    running.signal("KILL");
    running.end();

    let mut running = Running::start(&["compare", "--resume", out]);
    let (status, table) = running.end();
    assert_eq!(status.code(), Some(0), "{}", running.stderr);
    for run in ["run 4 of 6", "run 5 of 6", "run 6 of 6"] {
        assert!(
            running.stderr.contains(run),
            "{run} is not in:\n{}",
            running.stderr
        );
    }
    assert!(!running.stderr.contains("run 2 of 6"), "{}", running.stderr);
    assert_eq!(
        (containers_of(killed), containers_of(running.pid())),
        (Vec::new(), Vec::new())
    );
    let all = events_of(Path::new(out));
    assert_eq!(all.len(), 6);
    assert!(
        first
            .iter()
            .filter(|(run, _)| run.as_str() < "003")
            .all(|(run, events)| all[run] == *events),
        "finished runs stay as they are"
    );
    assert_eq!(
        std::fs::read_dir(Path::new(out).join("set-aside"))
            .unwrap()
            .count(),
        2
    );
    for (run, events) in &all {
        // The topics are recreated for each run, so nothing carries over from the previous one.
        assert!(
            events.lines().next().unwrap().contains("\"plan_text\"")
                && !events.contains("\"interrupted\":\""),
            "{run}"
        );
    }
    assert_results(Path::new(out), &repeat_late_runs(out, table));
}

#[tokio::test]
async fn a_comparison_gives_each_run_the_same_coordinator() {
    const PLAN: &str = r#"
name = "coordinator"
cluster = { nodes = 3 }
topic = [{ name = "orders", partitions = 1, replication = 3 }]
producers = [{ name = "feed", topics = ["orders"], rate = "5/s" }]
consumer-groups = [{ name = "billing", topics = ["orders"] }]
phases = { warmup = "3s", steady = "2s", recovery = "10s" }
step = [{ at = "0s", stop = { broker = "coordinator-of(billing)" } }]
"#;
    let _turn = support::turn(3).await;
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("out");
    let mut compare = chaos(&[
        "compare",
        "--vary",
        "linger.ms=0,5",
        "--repeat",
        "1",
        "--out",
    ]);
    let output = compare
        .arg(&out)
        .arg(plans::write(folder.path(), PLAN))
        .output()
        .unwrap();
    let runs = std::fs::read_dir(out.join("runs")).unwrap();
    let stopped = Vec::from_iter(
        runs.map(|run| run_json(&run.unwrap().path())["steps"][0]["nodes"][0].clone()),
    );
    assert!(
        stopped.len() == 2 && stopped[0].is_number(),
        "{}",
        text(&output)
    );
    assert_eq!(stopped[0], stopped[1]);
}

/// Returns the last summary. `--again` discards every run that is UNKNOWN, so each run must have
/// passed or be repeatable.
fn repeat_late_runs(out: &str, mut table: String) -> String {
    let mut pending: Vec<_> = std::fs::read_dir(Path::new(out).join("runs"))
        .unwrap()
        .map(|run| run.unwrap().path())
        .collect();
    for attempt in 1.. {
        pending.retain(|folder| {
            let run = run_json(folder);
            let repeats = repeats::must_repeat(&run, &[], attempt);
            assert!(
                repeats || run["verdict"] == "PASS",
                "{}: {}",
                folder.display(),
                run["reasons"]
            );
            repeats
        });
        if pending.is_empty() {
            break;
        }
        let mut running = Running::start(&["compare", "--resume", out, "--again"]);
        let (status, summary) = running.end();
        assert_eq!(status.code(), Some(0), "{}", running.stderr);
        table = summary;
    }
    table
}

/// Waits until the run whose folder name begins with `start` has written its `run.json`.
async fn until_started(runs: &Path, start: &str) {
    let has_begun = || {
        let mut entries = std::fs::read_dir(runs).unwrap().map(|entry| entry.unwrap());
        entries.any(|entry| {
            entry.file_name().to_string_lossy().starts_with(start)
                && entry.path().join("run.json").exists()
        })
    };
    support::until("the run has begun", has_begun).await;
}

/// Checks the result files, and that `chaos compare` reproduces the table from the folder alone.
fn assert_results(out: &Path, table: &str) {
    let again = chaos(&["compare", out.to_str().unwrap()]).output().unwrap();
    assert_eq!(again.status.code(), Some(0), "{}", text(&again));
    let shown = String::from_utf8_lossy(&again.stdout);
    assert!(
        table.starts_with(shown.trim_end()),
        "{table}\nand again:\n{shown}"
    );
    let rows = |file: &str| {
        csv::Reader::from_path(out.join(file))
            .unwrap()
            .records()
            .map(Result::unwrap)
            .collect::<Vec<_>>()
    };
    assert_eq!(rows("runs.csv").len(), 6);
    assert!(!rows("compare.csv").is_empty() && !rows("differences.csv").is_empty());
    let page = std::fs::read_to_string(out.join("compare.html")).unwrap();
    assert_eq!(
        page.matches("/report.html\"").count(),
        6,
        "a link to each run"
    );
    let json: serde_json::Value =
        serde_json::from_str(&std::fs::read_to_string(out.join("compare.json")).unwrap()).unwrap();
    let runs: Vec<u64> = json["cells"]
        .as_array()
        .unwrap()
        .iter()
        .map(|cell| cell["runs"].as_u64().unwrap())
        .collect();
    assert_eq!(runs, [2, 2], "controls are in no cell");
}

/// The events of each run, by folder name.
fn events_of(out: &Path) -> BTreeMap<String, String> {
    let runs = std::fs::read_dir(out.join("runs"))
        .unwrap()
        .map(Result::unwrap);
    runs.map(|run| {
        (
            run.file_name().into_string().unwrap(),
            std::fs::read_to_string(run.path().join("facts.jsonl")).unwrap(),
        )
    })
    .collect()
}

/// Containers that a process has started and not removed.
fn containers_of(pid: u32) -> Vec<String> {
    let label = format!("label=io.kafka-chaos.owner-pid={pid}");
    let output = Command::new("docker")
        .args(["ps", "-a", "--filter", &label, "--format", "{{.Names}}"])
        .output()
        .unwrap();
    assert!(output.status.success());
    String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}
