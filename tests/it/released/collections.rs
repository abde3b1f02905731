//! The stored suites, capacity search, comparisons and hunt, each read as a whole. `reports` checks
//! their runs.

use std::fs;
use std::path::Path;

use kafka_chaos::run::compare::Manifest;

use super::{
    THROUGHPUT, assert_stored, assert_superset, chaos_in, printed_json, read_json,
    remove_throughput, unpack,
};
use crate::program::text;

#[test]
fn a_suite_gives_the_same_scorecard() {
    const FILES: [&str; 3] = ["scorecard.json", "scorecard.md", "scorecard.xml"];
    // The first application has a client bug, and the second is healthy. Only that has a history.
    for (archive, code) in [("0c850cb/suite", 1), ("e4750a79/suite", 0)] {
        let stored = unpack(archive);
        let folder = unpack(archive);
        for file in FILES {
            fs::remove_file(folder.path().join(file)).unwrap();
        }
        let output = chaos_in(folder.path(), &["suite", "--report", "."]);
        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        let json = |folder: &Path| read_json(&folder.join("scorecard.json"));
        let mut expected = json(stored.path());
        // Its history shows that it wrote nothing.
        expected["apps"][0]["duplicated"] = 0.into();
        assert_superset(archive, &expected, &json(folder.path()), &[]);
        // The suites of the releases had no time, and did not say how to check for losses.
        let xml = fs::read_to_string(folder.path().join("scorecard.xml")).unwrap();
        let xml = xml.replace(
            "losses were not checked: add --flow orders --sink COMMAND",
            "loss could not be checked",
        );
        assert_stored(
            archive,
            &stored.path().join("scorecard.xml"),
            xml.replace(r#" time="0" tests="#, " tests="),
        );
        let markdown = |folder: &Path| fs::read_to_string(folder.join("scorecard.md")).unwrap();
        let found = markdown(folder.path());
        for line in markdown(stored.path())
            .replace(
                "| 1,571 | unknown | unknown | unknown |",
                "| 1,571 | unknown | not checked | 0 |",
            )
            .lines()
            .filter(|line| line.starts_with(['|', '-']))
        {
            assert!(found.contains(line), "{line}\n{found}");
        }
    }
}

#[test]
fn a_suite_gives_its_scorecard_in_the_order_in_which_the_faults_ran() {
    // Its application breaks a flow. `app-kill` ran first, but the stored files have `error` first.
    let stored = unpack("0cbd7b34/suite");
    let folder = unpack("0cbd7b34/suite");
    let output = chaos_in(folder.path(), &["suite", "--report", "."]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    let markdown = fs::read_to_string(folder.path().join("scorecard.md")).unwrap();
    assert!(
        markdown.contains("| verdict | app-kill | error |")
            && markdown.contains("| FAIL | 6.02 s | lost 100 |"),
        "{markdown}"
    );
    let [mut stored, found] =
        [stored, folder].map(|folder| read_json(&folder.path().join("scorecard.json")));
    stored["faults"].as_array_mut().unwrap().reverse();
    for app in stored["apps"].as_array_mut().unwrap() {
        app["faults"].as_array_mut().unwrap().reverse();
    }
    // The release left the 100 missing records of the flow out of `lost`, and passed the fault that
    // lost them.
    stored["apps"][0]["lost"] = 100.into();
    stored["apps"][0]["faults"][1]["verdict"] = "FAIL".into();
    assert_superset("scorecard.json", &stored, &found, &[]);
}

#[test]
fn a_capacity_search_gives_the_same_forecast() {
    let folder = unpack("0c850cb/capacity");
    let reports = unpack("0c850cb/reports");
    let output = chaos_in(
        folder.path(),
        &["forecast", ".", "--clients", "1000", "--json"],
    );
    assert!(output.status.success(), "{}", text(&output));
    let mut expected = read_json(&reports.path().join("0c850cb/capacity/forecast.json"));
    // The only field added since.
    expected["peak_at_most"] = serde_json::json!({
        "requests_per_second": expected["peak"]["requests_per_second"]["high"],
        "response_bytes_per_second": expected["peak"]["response_bytes_per_second"]["high"],
    });
    assert_eq!(
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap(),
        expected
    );
}

#[test]
fn a_finished_comparison_resumes_with_the_same_results() {
    const TABLES: [&str; 3] = ["compare.csv", "differences.csv", "runs.csv"];
    let stored = unpack("0c850cb/comparison");
    let folder = unpack("0c850cb/comparison");
    for file in TABLES.iter().chain(&["compare.json"]) {
        fs::remove_file(folder.path().join(file)).unwrap();
    }
    let mut found = printed_json(folder.path(), &["compare", "--resume", ".", "--json"]);
    let mut expected = read_json(&stored.path().join("compare.json"));
    remove_throughput(&mut expected);
    // By seconds.csv, the second variant's run has 5 acknowledgements in its 4 whole seconds of
    // load after the baseline.
    let after = remove_throughput(&mut found)
        .into_iter()
        .find(|figure| figure["name"]["window"] == "after")
        .unwrap();
    assert_eq!(after["cells"][1]["median"], 1.25);
    super::remove_added_metrics(&mut found);
    // The audit of the second run found no leader, which makes it UNKNOWN today. It is still
    // compared.
    assert_superset(
        "compare.json",
        &expected,
        &found,
        &["about", "cells/1/verdicts", "verdict"],
    );
    for file in TABLES {
        assert_eq!(
            without_throughput(&folder.path().join(file)),
            without_throughput(&stored.path().join(file)),
            "{file}"
        );
    }
    assert_stored(
        "comparison.json",
        &stored.path().join("comparison.json"),
        fs::read(folder.path().join("comparison.json")).unwrap(),
    );
}

#[test]
fn a_comparison_of_the_seventh_release_gives_the_same_results() {
    let folder = unpack("e4750a79/comparison");
    let expected = read_json(&folder.path().join("compare.json"));
    let mut found = printed_json(folder.path(), &["compare", ".", "--json"]);
    super::remove_added_metrics(&mut found);
    assert_superset("compare.json", &expected, &found, &["about"]);
}

#[test]
fn a_suite_of_the_eighth_release_gives_the_same_scorecard() {
    let suite = unpack("7d58ba32/suite");
    let scorecard = suite.path().join("scorecard.json");
    let mut expected = read_json(&scorecard);
    // Its history shows that it wrote nothing.
    expected["apps"][0]["duplicated"] = 0.into();
    fs::remove_file(&scorecard).unwrap();
    let output = chaos_in(suite.path(), &["suite", "--report", "."]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    assert_superset("scorecard.json", &expected, &read_json(&scorecard), &[]);
}

/// The cells of a CSV file, except for the verdicts, and the rows and columns of the throughput and
/// of the metrics that no release had.
fn without_throughput(path: &Path) -> Vec<Vec<(String, String)>> {
    let mut reader = csv::Reader::from_path(path).unwrap();
    let header = reader.headers().unwrap().clone();
    let is_left_out = |cell: &str| cell.starts_with(THROUGHPUT) || super::is_added_metric(cell);
    let rows = reader
        .records()
        .map(Result::unwrap)
        .filter(|row| !row.iter().any(is_left_out));
    let cells = |row: csv::StringRecord| {
        let kept = header.iter().zip(&row).filter(|(column, _)| {
            !is_left_out(column) && !["verdict", "at_least"].contains(column)
        });
        kept.map(|(column, cell)| (column.to_owned(), cell.to_owned()))
            .collect()
    };
    rows.map(cells).collect()
}

#[test]
fn an_unfinished_comparison_resumes_with_the_same_plans() {
    let folder = unpack("0c850cb/comparison");
    let manifest = Manifest::read(folder.path()).unwrap().unwrap();
    let variants = manifest.variants(folder.path()).unwrap();
    let hashes: Vec<&String> = variants
        .iter()
        .map(|variant| &variant.checked.plan.source.sha256)
        .collect();
    assert_eq!(
        hashes,
        [
            &manifest.variants[0].plan_sha256,
            &manifest.variants[1].plan_sha256
        ]
    );

    fs::remove_dir_all(folder.path().join("runs/004-1s-control")).unwrap();
    let output = chaos_in(folder.path(), &["compare", "--resume", "."]);
    let printed = text(&output);
    assert!(printed.contains("3 of 4 runs are finished"), "{printed}");
    assert!(
        printed.contains("chaos 0.1.0 started this comparison"),
        "{printed}"
    );
    assert!(
        output.status.code() == Some(3) && printed.contains("cannot reach a container engine"),
        "{printed}"
    );
}

#[test]
fn stored_results_are_baselines_that_accept_their_own_problems() {
    let suite = unpack("0c850cb/suite");
    let comparison = unpack("0c850cb/comparison");
    let later_suite = unpack("0cbd7b34/suite");
    let repeated = unpack("0cbd7b34/baseline");
    let later_comparison = unpack("e4750a79/comparison");
    let rows: [(_, &[&str], _, _); 10] = [
        (
            &later_suite,
            &["suite", "--report", ".", "--baseline", "."],
            0,
            "(known)",
        ),
        (
            &repeated,
            &[
                "compare",
                ".",
                "--baseline",
                ".",
                "--tolerance",
                "outage.max=1%",
            ],
            0,
            "Against the baseline: PASS",
        ),
        (
            &suite,
            &["suite", "--report", ".", "--baseline", "."],
            0,
            "(known)",
        ),
        (
            &suite,
            &["suite", "--report", ".", "--baseline", ".", "--markdown"],
            0,
            "## Against the baseline: PASS",
        ),
        (
            &suite,
            &[
                "suite",
                "--baseline",
                ".",
                "--tolerance",
                "outage.max=1s",
                "--",
                "true",
            ],
            2,
            "record the baseline with --repeat",
        ),
        (
            &suite,
            &[
                "suite",
                "--baseline",
                ".",
                "--tolerance",
                "latency.p99=1s",
                "--",
                "true",
            ],
            2,
            "the suite does not compare latency.p99",
        ),
        (
            &comparison,
            &["compare", ".", "--baseline", "."],
            4,
            "the audit of 002-3s did not finish",
        ),
        (
            &later_comparison,
            &["compare", ".", "--baseline", "."],
            0,
            "Against the baseline: PASS",
        ),
        (
            &comparison,
            &["compare", ".", "--baseline", "runs"],
            2,
            "--baseline runs: ",
        ),
        (
            &comparison,
            &["compare", "runs", "runs", "--baseline", "."],
            2,
            "--baseline needs a plan",
        ),
    ];
    for (folder, arguments, code, expected) in rows {
        let output = chaos_in(folder.path(), arguments);
        assert!(
            output.status.code() == Some(code) && text(&output).contains(expected),
            "{arguments:?}: {}",
            text(&output)
        );
    }
}

#[test]
fn a_hunt_resumes_and_its_plans_are_valid() {
    assert_hunt_resumes("0cbd7b34/hunt", &["finding-1.toml", "unconfirmed-1.toml"]);
    assert_hunt_resumes("bd2a6543/hunt", &["unconfirmed-1.toml"]);
}

fn assert_hunt_resumes(archive: &str, plans: &[&str]) {
    let folder = unpack(archive);
    let template = folder.path().canonicalize().unwrap().join("order.json");
    fs::write(&template, r#"{"id":"{id}","amount":{int:1..500}}"#).unwrap();
    for file in ["state.json"]
        .iter()
        .chain(plans)
        .map(|file| folder.path().join(file))
    {
        fs::write(
            &file,
            fs::read_to_string(&file)
                .unwrap()
                .replace("/srv/order.json", template.to_str().unwrap()),
        )
        .unwrap();
    }
    let output = chaos_in(folder.path(), &[&["plan", "check"], plans].concat());
    assert!(output.status.success(), "{}", text(&output));

    let resume = "hunt --feed orders=order.json --flow orders:swallowing-bug --resume . -- python \
                  service.py swallowing bug";
    let output = chaos_in(folder.path(), &Vec::from_iter(resume.split(' ')));
    assert!(
        output.status.code() == Some(3)
            && text(&output).contains("cannot reach a container engine"),
        "{}",
        text(&output)
    );

    let changed = resume.replace("--resume", "--auto-create-topics --resume");
    let output = chaos_in(folder.path(), &Vec::from_iter(changed.split(' ')));
    assert!(
        output.status.code() == Some(2) && text(&output).contains("auto.create.topics.enable"),
        "{}",
        text(&output)
    );
}
