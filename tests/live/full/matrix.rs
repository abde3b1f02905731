//! The matrix: each condition of `tests/data/matrix` against every kind of client, graded without
//! the steps that planted it.
//!
//! `CHAOS_TEST_SCENARIOS='a b'` selects conditions. `CHAOS_MATRIX_RECORD=1` rewrites the recordings
//! that `tests/it/matrix` replays.

#[path = "../../it/matrix/conditions.rs"]
mod conditions;
#[path = "../../it/matrix/grading.rs"]
mod grading;

use std::fs::{self, File};
use std::process::Command;

use flate2::read::GzDecoder;

use self::conditions::Condition;
use self::grading::{HISTORY, grade};
use crate::program::{run_text_once, text};
use crate::results::Results;
use crate::support;

fn selected() -> Vec<Condition> {
    let mut all = conditions::all();
    if let Ok(names) = std::env::var("CHAOS_TEST_SCENARIOS") {
        all.retain(|condition| names.split_whitespace().any(|name| name == condition.name));
    }
    assert!(!all.is_empty(), "no condition is selected");
    all
}

#[tokio::test]
async fn each_client_has_the_true_cause_or_the_true_observation_first() {
    let _turn = support::alone().await;
    // Their directories are kept if the test fails.
    let mut wrong = Vec::new();
    for condition in selected() {
        let results = run_text_once(&condition.plan_text(), &["--allow-exec"]);
        if std::env::var_os("CHAOS_MATRIX_RECORD").is_some() {
            record(&condition, &results);
        }
        let rows = grade(&condition, &results.folder);
        for row in &rows {
            support::progress(&format!("matrix: {}", row.text));
        }
        if rows.iter().any(|row| !row.is_right) {
            wrong.push((condition.name, results));
        }
    }
    let names: Vec<String> = wrong
        .iter()
        .map(|(name, results)| format!("{name} in {}", results.folder.display()))
        .collect();
    assert!(names.is_empty(), "wrong cells: {names:#?}");
}

fn record(condition: &Condition, results: &Results) {
    let folder = tempfile::tempdir().unwrap();
    let events = results
        .text("facts.jsonl")
        .replace(results.run["plan_path"].as_str().unwrap(), "plan.toml");
    fs::write(folder.path().join("facts.jsonl"), events).unwrap();
    let history = std::io::read_to_string(GzDecoder::new(
        File::open(results.folder.join(HISTORY)).unwrap(),
    ))
    .unwrap();
    let plain = HISTORY.strip_suffix(".gz").unwrap();
    fs::create_dir(folder.path().join("apps")).unwrap();
    fs::write(folder.path().join(plain), history).unwrap();
    let mut tar = Command::new("tar");
    // For JSON lines, these settings give a sixth less than the default.
    tar.env("XZ_OPT", "--lzma2=preset=9e,pb=0,lc=4,nice=273,dict=16MiB");
    let output = tar
        .arg("-cJf")
        .arg(condition.recording())
        .args(["facts.jsonl", plain])
        .current_dir(folder.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", text(&output));
}
