//! The experiments of `examples/settings`: each library's fix, typed as it was printed.
//!
//! `CHAOS_TEST_PLANS='retries acks'` selects mechanisms.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::{plans, support};

const PUBLISHED: &str = "results/client-settings";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn result(folder: &Path, mechanism: &str) -> Value {
    let path = folder.join(format!("{mechanism}.json"));
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Runs one experiment, and returns the libraries whose outcome is not the published one.
fn differences(mechanism: &str, work: &Path) -> Vec<String> {
    let out = work.join("results");
    let status = Command::new("python3")
        .arg("-B")
        .arg(root().join("examples/settings/experiment.py"))
        .args(["--chaos", env!("CARGO_BIN_EXE_chaos"), "--work"])
        .arg(work)
        .arg("--out")
        .arg(&out)
        .arg(mechanism)
        .status()
        .unwrap();
    if !status.success() {
        return vec![format!("the experiment ended with {status}")];
    }

    let new = result(&out, mechanism);
    let old = result(&root().join(PUBLISHED), mechanism);
    let mut differences = Vec::new();
    for (library, old_cell) in old["libraries"].as_object().unwrap() {
        let new_cell = &new["libraries"][library];
        let harm = new_cell["fix"]["harm"].as_u64();
        let is_fixed = harm.is_some_and(|harm| Some(harm) <= new["limit"].as_u64());
        if is_fixed != old_cell.get("fix").is_some() {
            differences.push(format!("{library}: {new_cell}, published {old_cell}"));
        }
    }
    differences
}

#[tokio::test]
async fn advice_for_each_library_ends_its_harm() {
    let _turn = support::alone().await;
    let mut failures = Vec::new();
    for mechanism in plans::selected(plans::names_in(PUBLISHED, ".json"), String::as_str) {
        let work = tempfile::tempdir().unwrap();
        let differences = differences(&mechanism, work.path());
        if differences.is_empty() {
            support::progress(&format!("settings: {mechanism} ok"));
        } else {
            let kept = work.keep();
            support::progress(&format!(
                "settings: {mechanism} FAILED in {}",
                kept.display()
            ));
            failures.push((mechanism, differences));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}
