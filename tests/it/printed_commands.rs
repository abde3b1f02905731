//! Every command that a stored run, suite or hunt suggests passes a dry run as it is printed.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use chaos_report::replay::Replay;
use serde_json::Value;

use crate::program::{chaos, text};
use crate::released::{runs_in, unpack};

const TEMPLATE: &str = r#"{"id":"{id}"}"#;

fn add_commands(value: &Value, commands: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            if let Some(command) = fields.get("command").and_then(Value::as_str) {
                assert!(fields["command_seconds"].as_u64() > Some(0), "{command}");
                commands.insert(command.to_owned());
            }
            for field in fields.values() {
                add_commands(field, commands);
            }
        }
        Value::Array(items) => {
            for item in items {
                add_commands(item, commands);
            }
        }
        _ => {}
    }
}

/// A working directory with the programs and the template that the stored plans name.
fn working_directory() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("order.json"), TEMPLATE).unwrap();
    for program in ["python", "reader"] {
        let path = folder.path().join(program);
        fs::write(&path, "#!/bin/sh\n").unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    folder
}

fn write_plan(working: &Path, path: &str, plan: &str) {
    let file = working.join(path.trim_start_matches('/'));
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, plan.replace("/srv", working.to_str().unwrap())).unwrap();
}

fn assert_dry_run(working: &Path, command: &str) {
    let (name, arguments) = command
        .strip_prefix("chaos ")
        .unwrap()
        .split_once(' ')
        .unwrap();
    // An absolute path is that of the machine that recorded the run.
    let line = format!(
        "exec \"$0\" {name} --dry-run {}",
        arguments.trim_start_matches('/')
    );
    let path = format!("{}:{}", working.display(), std::env::var("PATH").unwrap());
    let output = Command::new("sh")
        .args(["-c", &line, env!("CARGO_BIN_EXE_chaos")])
        .current_dir(working)
        .env("PATH", path)
        .output()
        .unwrap();
    assert!(output.status.success(), "{command}: {}", text(&output));
}

#[test]
fn the_comparisons_that_stored_runs_suggest_are_accepted() {
    for (archive, has_commands) in [
        ("runs/rolling-kill", true),
        ("runs/duplicates", true),
        ("0c850cb/runs/groups", true),
        ("0c850cb/suite", true),
        ("e4750a79/suite", true),
        // The plan of a trial is no file.
        ("e4750a79/hunt", false),
    ] {
        let stored = unpack(archive);
        let working = working_directory();
        let mut commands = BTreeSet::new();
        for run in runs_in(stored.path()) {
            let json = Replay::read(&stored.path().join(run))
                .unwrap()
                .json()
                .unwrap();
            let run: Value = serde_json::from_str(&json).unwrap();
            let [path, plan] = ["plan_path", "plan_text"].map(|key| run[key].as_str().unwrap());
            // The user's own file has the values of `env`, which a report masks.
            write_plan(
                working.path(),
                path,
                &plan.replace("\"********\"", "\"value\""),
            );
            add_commands(&run, &mut commands);
        }
        assert_eq!(
            !commands.is_empty(),
            has_commands,
            "{archive}: {commands:?}"
        );
        for command in commands {
            assert!(command.contains(" --repeat 1"), "{command}");
            assert_dry_run(working.path(), &command);
        }
    }
}

/// The file lacks what `--set` has added to the plan of the run.
#[test]
fn a_suggested_comparison_repeats_each_override_so_that_the_file_accepts_it() {
    let stored = unpack("runs/rolling-kill");
    let working = working_directory();
    let events = stored.path().join("facts.jsonl");
    let recorded = fs::read_to_string(&events).unwrap();
    let (first, rest) = recorded.split_once('\n').unwrap();
    let mut started: Value = serde_json::from_str(first).unwrap();
    let [path, plan] = ["plan_path", "plan_text"].map(|key| started[key].as_str().unwrap());
    write_plan(working.path(), path, plan);

    let mut changed: toml_edit::DocumentMut = plan.parse().unwrap();
    changed["cluster"]["config"]["opts"] = toml_edit::value("-Xint");
    started["plan_text"] = format!("{changed}\n# From --set: cluster.config.opts=-Xint\n").into();
    fs::write(&events, format!("{started}\n{rest}")).unwrap();
    let json = Replay::read(stored.path()).unwrap().json().unwrap();
    let mut commands = BTreeSet::new();
    add_commands(&serde_json::from_str(&json).unwrap(), &mut commands);
    assert!(!commands.is_empty());
    for command in commands {
        assert!(command.contains("=-Xint"), "{command}");
        assert_dry_run(working.path(), &command);
    }
}

#[test]
fn the_plans_of_stored_findings_are_accepted() {
    for (archive, file) in [
        ("0cbd7b34/hunt", "finding-1.toml"),
        ("e4750a79/hunt", "unconfirmed-1.toml"),
    ] {
        let working = working_directory();
        let plan = fs::read_to_string(unpack(archive).path().join(file)).unwrap();
        write_plan(working.path(), file, &plan);
        assert_dry_run(working.path(), &format!("chaos run {file} --allow-exec"));
    }
}

#[test]
fn a_generated_plan_works_after_its_project_has_moved() {
    let root = tempfile::tempdir().unwrap();
    let [laptop, checkout] = ["laptop", "checkout"].map(|name| root.path().join(name));
    fs::create_dir_all(laptop.join("service/bin")).unwrap();
    fs::write(laptop.join("order.json"), TEMPLATE).unwrap();
    let apps = "[[apps]]\nname = 'a'\ncommand = ['true']\ndirectory = 'bin'\n";
    fs::write(laptop.join("service/apps.toml"), apps).unwrap();
    let feed = [
        "--feed",
        "orders=order.json",
        "--flow",
        "orders:invoices",
        "--dry-run",
    ];
    for (command, program) in [
        ("hunt", &["--", "true"][..]),
        ("suite", &["--apps", "service/apps.toml", "--allow-exec"]),
    ] {
        let output = chaos(&[command])
            .args(feed)
            .args(program)
            .current_dir(&laptop)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", text(&output));
        fs::write(laptop.join(format!("{command}-plan.toml")), output.stdout).unwrap();
    }
    fs::rename(laptop, &checkout).unwrap();
    for plan in ["hunt-plan.toml", "suite-plan.toml"] {
        assert_dry_run(&checkout, &format!("chaos run {plan} --allow-exec"));
    }
}
