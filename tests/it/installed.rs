//! The installed program, in a directory without a checkout.

use std::path::Path;

use serde_json::Value;

use crate::program::{chaos, text};

/// Exit code and output. There is no container engine.
fn run(folder: &Path, arguments: &[&str]) -> (i32, String) {
    let engine = format!("unix://{}/none.sock", folder.display());
    let output = chaos(arguments)
        .current_dir(folder)
        .env("DOCKER_HOST", engine)
        .output()
        .unwrap();
    (output.status.code().unwrap(), text(&output))
}

fn listed(folder: &Path, more: &[&str]) -> Vec<Value> {
    serde_json::from_str(&run(folder, &[&["plan", "list", "--json"], more].concat()).1).unwrap()
}

#[test]
fn every_shipped_plan_is_built_in() {
    let folder = tempfile::tempdir().unwrap();
    let mut expected = listed(Path::new(env!("CARGO_MANIFEST_DIR")), &[]);
    for plan in &mut expected {
        assert_eq!(plan["ok"], true, "{plan}");
        plan["file"] = Path::new(plan["file"].as_str().unwrap())
            .file_stem()
            .unwrap()
            .to_str()
            .into();
    }
    assert_eq!(listed(folder.path(), &[]), expected);
    std::fs::create_dir(folder.path().join("plans")).unwrap();
    assert_eq!(
        (
            listed(folder.path(), &[]),
            listed(folder.path(), &["--built-in"])
        ),
        (vec![], expected)
    );
    assert_eq!(
        run(folder.path(), &["plan", "list", "--dir", "missing"]).0,
        3
    );
}

#[test]
fn commands_accept_the_name_of_a_built_in_plan() {
    let folder = tempfile::tempdir().unwrap();
    // As after `--out rolling-restart`.
    std::fs::create_dir(folder.path().join("rolling-restart")).unwrap();
    for arguments in [
        &["run", "rolling-restart", "--dry-run"][..],
        &[
            "compare",
            "broker-kill",
            "--vary",
            "cluster.kafka=3.9.2,4.3.0",
            "--dry-run",
        ],
        &["plan", "show", "rolling-restart"],
        &["plan", "new", "mine", "--template", "rolling-restart"],
        &["plan", "check", "mine.toml"],
    ] {
        let (code, output) = run(folder.path(), arguments);
        assert_eq!(code, 0, "{arguments:?}: {output}");
    }
}

#[test]
fn a_file_wins_over_a_built_in_plan_and_a_missing_file_is_never_replaced() {
    let folder = tempfile::tempdir().unwrap();
    for path in ["plans/broker-kill.toml", "broker-kill.toml", "broker-kil"] {
        let (code, output) = run(folder.path(), &["run", path, "--dry-run"]);
        assert!(
            code == 2 && output.contains("did you mean the built-in plan `broker-kill`?"),
            "{output}"
        );
    }
    std::fs::write(folder.path().join("broker-kill"), "not a plan").unwrap();
    let (code, output) = run(folder.path(), &["plan", "check", "broker-kill"]);
    assert!(code == 2 && output.contains("not a plan"), "{output}");
}

#[test]
fn setup_without_an_engine_fails_and_leaves_no_files() {
    let folder = tempfile::tempdir().unwrap();
    let engine = format!("unix://{}/none.sock", folder.path().display());
    let output = chaos(&["setup"])
        .env("TMPDIR", folder.path())
        .env("DOCKER_HOST", engine)
        .output()
        .unwrap();
    assert!(
        output.status.code() == Some(3)
            && text(&output).contains("cannot reach a container engine"),
        "{}",
        text(&output)
    );
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}
