//! Black-box tests of `chaos compare`: arguments, dry runs and recorded runs.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::figures::with_histories;
use crate::program::{chaos, text};

/// Runs of a few seconds on one node.
const TINY: &str = r#"name = "tiny"
about = "For tests."

[cluster]
kafka = "4.3.0"
nodes = 1

[[topic]]
name = "orders"
partitions = 2
replication = 1

[[producers]]
name = "steady"
count = 2
topics = ["orders"]
rate = "20/s"

[phases]
warmup = "1s"
steady = "3s"
recovery = "1s"
"#;

fn write_plan(folder: &Path, text: &str) -> PathBuf {
    let plan = folder.join("tiny.toml");
    std::fs::write(&plan, text).unwrap();
    plan
}

#[test]
fn invalid_arguments_exit_with_2_and_name_the_problem() {
    let folder = tempfile::tempdir().unwrap();
    let plan = write_plan(folder.path(), TINY);
    let plan = plan.to_str().unwrap();
    let empty = folder.path().to_str().unwrap();
    let cell = format!("before={empty}");
    let cell = cell.as_str();
    let rows: [(&[&str], &str); 20] = [
        (&[], "required"),
        (&["no-such.toml"], "cannot read the plan"),
        (&[plan, "--vary", "topic.orders.partitions"], "missing `=`"),
        (
            &[plan, "--vary", "topic.oders.partitions=1,2"],
            "did you mean `orders`",
        ),
        (
            &[plan, "--vary", "topic.orders.partitions=1,0"],
            "tiny.toml with 0:",
        ),
        (
            &[plan, "--along", "phases.steady=1s,2s"],
            "--along must follow a --vary",
        ),
        (
            &[
                plan,
                "--vary",
                "topic.orders.partitions=1,2",
                "--repeat",
                "0",
            ],
            "--repeat",
        ),
        (&[plan, "--resume", empty], "cannot be used with"),
        (&["--resume", empty], "comparison.json is missing"),
        (&[empty], "one run cannot be compared"),
        (&[empty, empty], "is not the folder of a run"),
        (&[empty, "--vary", "seed=1,2"], "--vary requires a plan"),
        (&["--variant", "before"], "expected NAME=DIR,DIR"),
        (&[empty, "--kafka", "4.3.0"], "--kafka requires a plan"),
        (
            &["--resume", empty, "--kafka", "4.3.0"],
            "--kafka requires a plan",
        ),
        (
            &["--variant", cell, "--kafka", "4.3.0"],
            "--kafka requires a plan",
        ),
        (
            &[
                plan,
                "--kafka",
                "4.3.0",
                "--vary",
                "cluster.kafka=3.9.2,4.3.0",
            ],
            "both set the Kafka version",
        ),
        (&[plan, "--again"], "--resume"),
        (
            &["--resume", empty, "--dry-run"],
            "comparison.json is missing",
        ),
        (
            &[plan, "--out", empty, "--vary", "seed=1,2"],
            "is not empty",
        ),
    ];
    for (arguments, expected) in rows {
        let arguments: Vec<&str> = ["compare"].iter().chain(arguments).copied().collect();
        let output = chaos(&arguments).output().unwrap();
        let printed = text(&output);
        // As in `chaos report`, an unreadable folder is an environment error.
        let code = if expected == "is not the folder of a run" {
            3
        } else {
            2
        };
        assert_eq!(
            (output.status.code(), printed.contains(expected)),
            (Some(code), true),
            "{arguments:?} without {expected:?}: {printed}"
        );
    }
}

#[test]
fn a_dry_run_prints_variants_order_and_time_and_starts_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let plan = write_plan(folder.path(), TINY);
    let vary = [
        "--vary",
        "producers.*.config.\"linger.ms\"=0,5ms",
        "--along",
        "phases.recovery=1s,2s",
    ];
    let mut arguments = vec![
        "compare",
        plan.to_str().unwrap(),
        "--repeat",
        "3",
        "--seed",
        "5",
        "--dry-run",
    ];
    arguments.extend(vary);
    let output = chaos(&arguments)
        .current_dir(folder.path())
        .env("DOCKER_HOST", "unix:///no-such.sock")
        .output()
        .unwrap();
    let printed = text(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    for part in [
        "2 variants x 3 runs and 2 controls = 8 runs",
        "producers.*.config.\"linger.ms\" = 5ms, phases.recovery = 2s",
        "round 3",
    ] {
        assert!(printed.contains(part), "{part} is not in:\n{printed}");
    }
    assert!(!folder.path().join("results").exists());
}

#[test]
fn a_misspelt_property_of_all_variants_gets_one_warning() {
    let folder = tempfile::tempdir().unwrap();
    let plan = write_plan(folder.path(), TINY);
    let vary = "cluster.config.broker.session.timout.ms=9000,4500";
    let output = chaos(&["compare", "--dry-run", "--vary", vary])
        .arg(plan)
        .output()
        .unwrap();
    let printed = text(&output);
    let hints = printed.matches("did you mean `broker.session.timeout.ms`");
    assert_eq!(
        (output.status.code(), hints.count()),
        (Some(0), 1),
        "{printed}"
    );
}

#[test]
fn a_dry_run_takes_the_output_options_of_a_ci_job_and_writes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    write_plan(folder.path(), TINY);
    for command in [
        "run tiny.toml --dry-run --junit out.xml --markdown",
        "compare tiny.toml --dry-run --vary topic.orders.partitions=1,2 --markdown",
        "suite --dry-run --junit out.xml --markdown -- true",
        "hunt --dry-run --junit out.xml --json -- true",
    ] {
        let arguments = Vec::from_iter(command.split(' '));
        let output = chaos(&arguments).current_dir(&folder).output().unwrap();
        assert!(output.status.success(), "{command}: {}", text(&output));
        assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1, "{command}");
    }
}

#[test]
fn a_varied_version_and_existing_runs_override_the_version_from_the_environment() {
    let folder = tempfile::tempdir().unwrap();
    let plan = write_plan(folder.path(), TINY);
    let with_env = |arguments: &[&str]| {
        chaos(arguments)
            .env("CHAOS_KAFKA", "3.9.2")
            .output()
            .unwrap()
    };
    let output = with_env(&[
        "compare",
        plan.to_str().unwrap(),
        "--dry-run",
        "--vary",
        "cluster.kafka=4.0.2,4.3.0",
    ]);
    assert!(
        output.status.success() && !text(&output).contains("3.9.2"),
        "{}",
        text(&output)
    );
    let output = with_env(&[
        "compare",
        plan.to_str().unwrap(),
        "--dry-run",
        "--vary",
        "seed=1,2",
    ]);
    assert!(
        output.status.success() && text(&output).contains("cluster.kafka = 3.9.2, seed = 2"),
        "{}",
        text(&output)
    );
    let output = with_env(&["compare", "--resume", folder.path().to_str().unwrap()]);
    assert!(
        text(&output).contains("comparison.json is missing"),
        "{}",
        text(&output)
    );
}

#[test]
fn without_a_container_engine_a_comparison_fails_and_leaves_no_folder() {
    let folder = tempfile::tempdir().unwrap();
    let plan = write_plan(folder.path(), TINY);
    let out = folder.path().join("out");
    let output = chaos(&[
        "compare",
        plan.to_str().unwrap(),
        "--vary",
        "seed=1,2",
        "--out",
        out.to_str().unwrap(),
    ])
    .env(
        "DOCKER_HOST",
        format!("unix://{}/no-such.sock", folder.path().display()),
    )
    .output()
    .unwrap();
    let printed = text(&output);
    assert_eq!(output.status.code(), Some(3), "{printed}");
    assert!(
        printed.contains("run 1 of 14 (1, control) could not be completed")
            && printed.contains("no-such.sock"),
        "{printed}"
    );
    assert!(!out.exists(), "a folder was left");
}

/// The two runs differ in the `auto.offset.reset` of a Java consumer. By its own log, it began the
/// two new partitions at the offsets 49 and 46 with `latest`, and at 0 with `earliest`.
#[test]
fn two_runs_are_compared_by_their_problems_and_the_key_in_which_their_plans_differ() {
    let [latest, again, earliest, twin] = ["latest", "latest", "earliest", "earliest"]
        .map(|name| with_histories(&format!("compare/{name}")));
    let compared = |first: &TempDir, second: &TempDir| {
        let mut command = chaos(&["compare", "--json"]);
        let output = command
            .args([first.path(), second.path()])
            .output()
            .unwrap();
        let found: Value = serde_json::from_slice(&output.stdout).unwrap();
        (output.status.code(), found)
    };

    let (code, found) = compared(&latest, &earliest);
    assert_eq!(code, Some(0));
    assert_eq!(
        found["answer"],
        "RESET: with `latest`, `billing` skipped 95 records; with `earliest`, it skipped none \
         (one run each)"
    );
    let cell = |count: u64| {
        json!(
            {"runs": 1, "harmed_runs": count.min(1), "min": count, "max": count, "is_exact": true}
        )
    };
    assert_eq!(
        found["harms"],
        json!([{"kind": "skipped", "clients": ["billing"], "cells": [cell(49 + 46), cell(0)]}])
    );

    for (first, second, expected_code, start) in [
        (&earliest, &latest, 1, "RESET: "),
        (&latest, &again, 1, "No variant avoids the harm: "),
        (&earliest, &twin, 0, "Every variant passed; "),
    ] {
        let (code, found) = compared(first, second);
        assert_eq!(code, Some(expected_code));
        assert!(
            found["answer"].as_str().unwrap().starts_with(start),
            "{}",
            found["answer"]
        );
    }
}

#[test]
fn a_propertys_own_name_and_one_run_each_are_enough() {
    let arguments = "compare rolling-restart --set broker.session.timeout.ms=4500 --vary \
                     metadata.max.age.ms=2s,10s --repeat 1 --dry-run";
    let output = chaos(&Vec::from_iter(arguments.split(' ')))
        .output()
        .unwrap();
    let printed = text(&output);
    for part in [
        "2 variants x 1 run = 2 runs, about ",
        "producers.*.config.\"metadata.max.age.ms\" = 10s",
    ] {
        assert!(
            output.status.success() && printed.contains(part),
            "{printed}"
        );
    }
}
