//! `report`, `suite` and the gate give one run the same verdict.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{chaos_in, unpack};
use crate::program::text;

fn edit_events(run: &Path, edit: impl FnOnce(&mut Vec<Value>)) {
    let path = run.join("facts.jsonl");
    let mut events = fs::read_to_string(&path)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    edit(&mut events);
    fs::write(
        path,
        events
            .iter()
            .map(|event| format!("{event}\n"))
            .collect::<String>(),
    )
    .unwrap();
    fs::write(
        run.join("run.json"),
        chaos_in(run, &["report", "--json", "."]).stdout,
    )
    .unwrap();
}

fn prepend_to_plan(events: &mut [Value], line: &str) {
    events[0]["plan_text"] = json!(format!(
        "{line}\n{}",
        events[0]["plan_text"].as_str().unwrap()
    ));
}

fn drop_an_event(events: &mut Vec<Value>) {
    events.insert(
        1,
        json!({"time_us": 0, "worker": 0, "fact": "facts_lost", "count": 1}),
    );
}

fn add_an_unknown_key(events: &mut [Value]) {
    prepend_to_plan(events, "key-of-a-later-version = 1");
}

#[test]
fn lost_records_fail_a_run_whatever_else_is_in_doubt() {
    type Edit = fn(&mut Vec<Value>);
    let rows: [Edit; 3] = [|_| {}, drop_an_event, |events| add_an_unknown_key(events)];
    for (row, edit) in rows.into_iter().enumerate() {
        for has_criteria in [true, false] {
            let suite = unpack("0c850cb/suite");
            edit_events(&suite.path().join("run-1"), |events| {
                prepend_to_plan(events, "checks = 'strict'");
                events.retain(|event| event["event"] != "bug");
                events
                    .iter_mut()
                    .find(|event| event["app"] == "writer" && event["event"] == "audit")
                    .unwrap()["lost"] = json!(3);
                if has_criteria {
                    events.insert(
                        1,
                        json!(
                            {
                                "time_us": 0,
                                "worker": 0,
                                "fact": "run",
                                "event": "criteria",
                                "is_strict": true
                            }
                        ),
                    );
                }
                edit(events);
            });
            let report = chaos_in(suite.path(), &["report", "--no-html", "run-1"]);
            assert!(
                report.status.code() == Some(1)
                    && text(&report).contains("3 records of `writer` were lost"),
                "row {row}: {}",
                text(&report)
            );

            let output = chaos_in(suite.path(), &["suite", "--report", ".", "--json"]);
            let scorecard: Value = serde_json::from_slice(&output.stdout).unwrap();
            let writer = scorecard["apps"]
                .as_array()
                .unwrap()
                .iter()
                .find(|app| app["name"] == "writer")
                .unwrap();
            assert_eq!(
                json!([output.status.code(), writer["verdict"], writer["lost"]]),
                json!([1, "FAIL", 3]),
                "row {row}"
            );
        }
    }
}

/// The exit codes of `report` and of the gate, after this edit of the first `count` of three
/// healthy runs.
fn report_and_gate(count: usize, edit: fn(&mut Vec<Value>)) -> [Option<i32>; 2] {
    let (baseline, edited) = (unpack("0cbd7b34/baseline"), unpack("0cbd7b34/baseline"));
    for number in 1..=count {
        edit_events(&edited.path().join(format!("runs/00{number}")), edit);
    }
    let commands: [&[&str]; 2] = [
        &["report", "runs/001"],
        &[
            "compare",
            ".",
            "--baseline",
            baseline.path().to_str().unwrap(),
        ],
    ];
    commands.map(|arguments| chaos_in(edited.path(), arguments).status.code())
}

#[test]
fn a_healthy_run_whose_plan_cannot_be_read_is_unknown() {
    assert_eq!(report_and_gate(3, |_| {}), [Some(0); 2]);
    assert_eq!(
        report_and_gate(3, |events| add_an_unknown_key(events)),
        [Some(4); 2]
    );
}

#[test]
fn a_loss_in_one_unreliable_run_fails_the_gate() {
    let codes = report_and_gate(1, |events| {
        prepend_to_plan(events, "checks = 'strict'");
        events
            .iter_mut()
            .find(|event| event["fact"] == "audit_pair")
            .unwrap()["lost"] = json!(3);
        drop_an_event(events);
    });
    assert_eq!(codes, [Some(1); 2]);
}

#[test]
fn an_unmet_expectation_in_an_unreliable_run_is_unknown_to_the_gate_too() {
    fn expect_no_outage(events: &mut Vec<Value>) {
        let plan = "[[expect]]\nmetric = 'outage.max'\nis = '< 1s'";
        let plan = format!("{}\n{plan}\n", events[0]["plan_text"].as_str().unwrap());
        let expectation = chaos_plan::read("p.toml", &plan)
            .unwrap()
            .plan
            .expectations
            .remove(0);
        let mut event = serde_json::to_value(chaos_analysis::expected(&expectation)).unwrap();
        event["time_us"] = json!(0);
        event["worker"] = json!(0);
        events.insert(1, event);
    }
    assert_eq!(report_and_gate(1, expect_no_outage), [Some(1); 2]);
    let codes = report_and_gate(1, |events| {
        expect_no_outage(events);
        drop_an_event(events);
    });
    assert_eq!(codes, [Some(4); 2]);
}
