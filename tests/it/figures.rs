//! The figures of every stored run agree with its CSV files and `latency.hlog`, and its sentences
//! with its figures.

#[path = "../support/consistency.rs"]
mod consistency;
#[path = "../support/invariants.rs"]
mod invariants;
#[path = "../support/views.rs"]
mod views;

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use chaos_report::replay::Replay;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::Value;
use tempfile::TempDir;

use self::views::Views;
use crate::program::{chaos, text};
use crate::released::{files, rewritten, runs_in, unpack};

/// The paths below `tests/data` that have this ending, without it.
pub(crate) fn stored(folder: &str, ending: &str) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(folder);
    let paths = files(&root).into_keys();
    paths
        .filter_map(|path| {
            Some(
                path.strip_prefix(&root)
                    .ok()?
                    .to_str()?
                    .strip_suffix(ending)?
                    .to_owned(),
            )
        })
        .collect()
}

/// Returns the run's summary, and adds its contradictions. A run that was stored without its CSV
/// files gets them from its events.
fn check(name: &str, run: &Path, violations: &mut Vec<String>) -> String {
    let written = (!run.join("seconds.csv").exists()).then(|| rewritten(run));
    let (json, summary) = replay(name, run, violations);
    // The figures of a feeder are details.
    let details = || {
        text(
            &chaos(&["report", "--details", "--no-html"])
                .arg(run)
                .output()
                .unwrap(),
        )
    };
    let figures = if summary.contains("\nThroughput ") {
        summary.clone()
    } else {
        details()
    };
    invariants::assert_hold(
        name,
        written.as_ref().map_or(run, |folder| folder.path()),
        &json,
        &figures,
    );
    summary
}

/// Returns `run.json` and the summary, and adds their contradictions.
fn replay(name: &str, run: &Path, violations: &mut Vec<String>) -> (String, String) {
    let replay = Replay::read(run).unwrap();
    let json = replay.json().unwrap();
    let summary = replay.text(false, false);
    assert!(!json.contains("plan_unreadable"), "{name}: {summary}");
    replay.write_page().unwrap();
    let parsed: Value = serde_json::from_str(&json).unwrap();
    let problems = parsed["problems"].as_array().unwrap();
    let table_lines = parsed["by_setting"]["groups"]
        .as_array()
        .map_or(0, |rows| rows.len() + 1);
    let repeated = problems
        .iter()
        .enumerate()
        .filter(|(at, problem)| problems[..*at].contains(problem));
    violations.extend(
        repeated.map(|(_, problem)| format!("{name}: listed twice: {}", problem["effect"])),
    );
    let heading_lines = usize::from(summary.contains("\nIncidents, and how many"));
    if problems.len() == 1 && summary.lines().count() > 20 + table_lines + heading_lines {
        violations.push(format!("{name}: over 20 lines for one problem"));
    }
    violations.extend(
        consistency::violations(run, &json, &summary)
            .into_iter()
            .map(|violation| format!("{name}: {violation}")),
    );
    violations.extend(
        Views::of(&replay)
            .violations()
            .into_iter()
            .map(|violation| format!("{name}: {violation}")),
    );
    (json, summary)
}

fn assert_none(violations: &[String]) {
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn the_runs_of_the_releases() {
    let mut count = 0;
    let mut violations = Vec::new();
    for archive in stored("released", ".tar.xz") {
        let folder = unpack(&archive);
        for run in runs_in(folder.path()) {
            check(
                &format!("{archive}/{}", run.display()),
                &folder.path().join(run),
                &mut violations,
            );
            count += 1;
        }
    }
    assert!(count >= 79, "{count}");
    assert_none(&violations);
}

#[test]
fn the_recordings_of_other_tests() {
    let names = stored("", ".jsonl.gz");
    let mut violations = Vec::new();
    assert!(names.len() >= 62, "{names:?}");
    for name in names {
        let folder = tempfile::tempdir().unwrap();
        fs::copy(
            format!("{}/tests/data/{name}.jsonl.gz", env!("CARGO_MANIFEST_DIR")),
            folder.path().join("facts.jsonl.gz"),
        )
        .unwrap();
        check(&name, folder.path(), &mut violations);
    }
    assert_none(&violations);
}

/// Unpacks a run below `tests/data`, and compresses its histories, which the archive holds as plain
/// text.
pub(crate) fn with_histories(name: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("{}/tests/data/{name}.tar.xz", env!("CARGO_MANIFEST_DIR"));
    assert!(
        Command::new("tar")
            .args(["-xJf", &archive, "--strip-components=1"])
            .current_dir(&folder)
            .status()
            .unwrap()
            .success(),
        "{name}"
    );
    let files = Vec::from_iter(
        fs::read_dir(folder.path().join("apps"))
            .into_iter()
            .flatten()
            .map(|entry| entry.unwrap().path()),
    );
    for plain in files.iter().filter(|path| {
        path.extension()
            .is_some_and(|extension| extension == "jsonl")
    }) {
        let mut compressed = GzEncoder::new(
            File::create(plain.with_extension("jsonl.gz")).unwrap(),
            Compression::none(),
        );
        std::io::copy(&mut File::open(plain).unwrap(), &mut compressed).unwrap();
        compressed.finish().unwrap();
    }
    folder
}

/// The `run.json` of a run without CSV files of its seconds, which must have no contradiction.
pub(crate) fn consistent(name: &str, run: &Path) -> Value {
    let mut violations = Vec::new();
    let (json, _) = replay(name, run, &mut violations);
    assert_none(&violations);
    serde_json::from_str(&json).unwrap()
}

#[test]
fn the_damaged_runs_with_histories() {
    let names = stored("damage", ".tar.xz");
    assert!(names.len() >= 3, "{names:?}");
    for name in names {
        consistent(&name, with_histories(&format!("damage/{name}")).path());
    }
}

#[test]
fn the_drain_is_not_in_the_headline_of_a_load_test() {
    let loads = unpack("0cbd7b34/loads");
    for (run, expected) in [
        // 107,310 records in the baseline of 8 s, and 30,721 in the drain.
        ("max", "Throughput  13,414 records/s"),
        // The 7 records of the drain have a p99 of 8.20 ms.
        (
            "fixed",
            "p99 76.4 ms, max 125 ms; end-to-end p99 76.7 ms in the baseline",
        ),
    ] {
        let (_, summary) = replay(run, &loads.path().join(run), &mut Vec::new());
        assert!(summary.contains(expected), "{summary}");
    }
}

/// The views of a run whose events were changed, or left out if the change returns `false`.
fn views_with(folder: &Path, events: &str, change: impl Fn(&mut Value) -> bool) -> Views {
    let mut changed = String::new();
    for line in events.lines() {
        let mut event: Value = serde_json::from_str(line).unwrap();
        if change(&mut event) {
            changed += &format!("{event}\n");
        }
    }
    fs::write(folder.join("facts.jsonl"), changed).unwrap();
    let replay = Replay::read(folder).unwrap();
    replay.write_page().unwrap();
    Views::of(&replay)
}

fn names_a_loss(views: &Views, effect: &str) -> [bool; 4] {
    let is_listed = views
        .problems()
        .iter()
        .any(|problem| problem["kind"] == "lost");
    [
        is_listed,
        views.summary.contains(effect),
        views.markdown.contains(effect),
        views.page.contains(effect),
    ]
}

#[test]
fn a_loss_of_a_flow_that_is_removed_from_the_events_is_in_no_view() {
    let folder = with_histories("apps/histories/killed-writer");
    let events = fs::read_to_string(folder.path().join("facts.jsonl")).unwrap();
    let effect = "flume-memory lost 83 of 381 records";
    let lost_in_scorecard = |views: &Views| {
        let apps = views.scorecard.as_ref().unwrap()["apps"]
            .as_array()
            .unwrap();
        apps.iter()
            .map(|app| app["lost"].as_u64().unwrap())
            .sum::<u64>()
    };

    let lossy = views_with(folder.path(), &events, |_| true);
    assert_eq!(
        (
            names_a_loss(&lossy, effect),
            lossy.junit.contains(effect),
            lost_in_scorecard(&lossy)
        ),
        ([true; 4], true, 83)
    );
    let whole = views_with(folder.path(), &events, |event| {
        if event["event"] == "flow" && event["counts"]["missing"] == 83 {
            event["counts"]["missing"] = 0.into();
            event["counts"]["delivered"] = 381.into();
            event["counts"]["outputs"] = 381.into();
            event["findings"] = Value::Array(Vec::new());
        }
        true
    });
    assert_eq!(
        (
            names_a_loss(&whole, effect),
            whole.junit.as_str(),
            lost_in_scorecard(&whole)
        ),
        ([false; 4], "", 0)
    );
    assert!(
        whole.summary.starts_with("flume-kill pass"),
        "{}",
        whole.summary
    );
}

#[test]
fn a_loss_of_the_audit_that_is_removed_from_the_events_is_in_no_view() {
    let folder = tempfile::tempdir().unwrap();
    let file = File::open(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/data/damage/power-loss.jsonl.gz"
    ))
    .unwrap();
    let events = std::io::read_to_string(GzDecoder::new(file)).unwrap();
    assert_eq!(
        names_a_loss(&views_with(folder.path(), &events, |_| true), " were lost"),
        [true; 4]
    );
    let whole = views_with(folder.path(), &events, |event| {
        if event["fact"] == "audit_pair" {
            (event["lost"], event["found"]) = (0.into(), event["acknowledged"].clone());
        }
        event["fact"] != "lost_records"
    });
    assert_eq!(
        (
            names_a_loss(&whole, " were lost"),
            whole.junit.contains(" were lost")
        ),
        ([false; 4], false)
    );
}
