//! The reports of recorded runs with consumer groups. `causes` has one group for each cause;
//! `unclean-election` adds one to that plan. `slow-baseline` ran on an overloaded machine.

use std::collections::BTreeMap;
use std::fs::File;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{chaos, text};

/// The directory after `chaos report`, and its `run.json`.
pub(crate) fn replayed(name: &str) -> (TempDir, Value) {
    let folder = tempfile::tempdir().unwrap();
    let mut recorded = flate2::read::GzDecoder::new(
        File::open(format!(
            "{}/tests/data/{name}.jsonl.gz",
            env!("CARGO_MANIFEST_DIR")
        ))
        .unwrap(),
    );
    std::io::copy(
        &mut recorded,
        &mut File::create(folder.path().join("facts.jsonl")).unwrap(),
    )
    .unwrap();
    let summary = chaos(&["report"]).arg(folder.path()).output().unwrap();
    let json = chaos(&["report", "--json"])
        .arg(folder.path())
        .output()
        .unwrap();
    let run: Value = serde_json::from_slice(&json.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(&summary)));
    let code = match run["verdict"].as_str() {
        Some("PASS") => 0,
        Some("UNKNOWN") => 4,
        _ => 1,
    };
    assert_eq!(summary.status.code(), Some(code), "{}", text(&summary));
    (folder, run)
}

/// Like [`replayed`], and asserts that the run passed.
pub(crate) fn reported(name: &str) -> (TempDir, Value) {
    let (folder, run) = replayed(name);
    assert_eq!(run["verdict"], "PASS", "{}", run["reasons"]);
    (folder, run)
}

fn list<'a>(value: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value[key].as_array().unwrap().iter()
}

#[test]
fn each_cause_is_named_under_its_step_with_a_command_that_runs() {
    let (folder, run) = replayed("groups/causes");
    assert_eq!(
        run["reasons"],
        serde_json::json!([
            "`skipping` skipped 100 records",
            "`latest` skipped 22 records"
        ])
    );
    std::fs::write(
        folder.path().join("plan.toml"),
        run["plan_text"].as_str().unwrap(),
    )
    .unwrap();
    for (incident, name, cause, setting) in [
        (
            "kill member crashed/0",
            "crashed",
            "member_session_timeout",
            "session.timeout.ms",
        ),
        (
            "kill member kip848/0",
            "kip848",
            "member_session_timeout",
            "group.consumer.session.timeout.ms",
        ),
        (
            "kill member repeating/0",
            "repeating",
            "member_session_timeout",
            "commit",
        ),
        (
            "kill member skipping/0",
            "skipping",
            "committed_before_processing",
            "commit",
        ),
        (
            "stop member static/0",
            "static",
            "member_down",
            "group.instance.id",
        ),
        (
            "scale group cooperative",
            "cooperative",
            "rebalance",
            "heartbeat.interval.ms",
        ),
        (
            "scale group stateful",
            "stateful",
            "state_load",
            "partition.assignment.strategy",
        ),
        (
            "no step",
            "expelled",
            "max_poll_interval",
            "records per poll",
        ),
        ("no step", "slow", "slow_processing", "count"),
        (
            "add-partitions growing",
            "late",
            "stale_client_metadata",
            "topic.metadata.refresh.interval.ms",
        ),
        (
            "add-partitions quiet",
            "latest",
            "offset_reset",
            "auto.offset.reset",
        ),
        (
            "kill member copier/0",
            "abandoned",
            "open_transaction",
            "transaction.timeout",
        ),
        (
            "no step",
            "blocked",
            "open_transaction",
            "transaction.duration",
        ),
    ] {
        let incidents = list(&run, "incidents")
            .filter(|found| found["name"].as_str().unwrap().starts_with(incident));
        let impact = incidents
            .flat_map(|found| list(found, "consumer_groups"))
            .find(|impact| impact["name"] == name)
            .expect(name);
        assert_eq!(impact["cause"], cause, "{impact}");
        let command = &list(impact, "advice")
            .find(|advice| advice["setting"] == setting)
            .expect(setting)["command"];
        let line = format!(
            "exec \"$0\" {} --dry-run",
            command.as_str().unwrap().strip_prefix("chaos ").unwrap()
        );
        let output = Command::new("sh")
            .current_dir(folder.path())
            .args(["-c", &line, env!("CARGO_BIN_EXE_chaos")])
            .output()
            .unwrap();
        assert!(output.status.success(), "{command}: {}", text(&output));
    }
}

#[test]
fn totals_equal_the_csv_rows_and_the_incidents() {
    let (folder, run) = replayed("groups/causes");
    let rows = |file: &str| -> Vec<BTreeMap<String, String>> {
        csv::Reader::from_path(folder.path().join(format!("group-{file}.csv")))
            .unwrap()
            .deserialize()
            .map(Result::unwrap)
            .collect()
    };
    let [lag, rebalances, pauses, audit] = ["lag", "rebalances", "pauses", "audit"].map(rows);
    let summary = text(
        &chaos(&["report", "--no-html", "--details"])
            .arg(folder.path())
            .output()
            .unwrap(),
    );
    assert!(
        summary.contains("18,875 processed, 122 skipped, 1,029 reprocessed"),
        "{summary}"
    );
    for group in list(&run, "consumer_groups") {
        let column = |rows: &[BTreeMap<String, String>], name: &str| -> Vec<u64> {
            rows.iter()
                .filter(|row| group["name"] == row["group"])
                .map(|row| row[name].parse().unwrap())
                .collect()
        };
        assert_eq!(
            group["processed"],
            column(&lag, "processed").iter().sum::<u64>(),
            "{group}"
        );
        assert_eq!(
            group["rebalances"],
            column(&rebalances, "generation").len(),
            "{group}"
        );
        assert_eq!(
            group["revoked"],
            column(&rebalances, "revoked").iter().sum::<u64>(),
            "{group}"
        );
        assert_eq!(
            group["longest_pause_ms"],
            column(&pauses, "duration_ms")
                .into_iter()
                .max()
                .unwrap_or(0),
            "{group}"
        );
        for finding in ["skipped", "reprocessed"] {
            let found: Vec<_> = audit
                .iter()
                .filter(|row| row["finding"] == finding)
                .cloned()
                .collect();
            assert_eq!(
                group[finding],
                column(&found, "records").iter().sum::<u64>(),
                "{group}"
            );
            let impacts =
                list(&run, "incidents").flat_map(|incident| list(incident, "consumer_groups"));
            let shares = impacts
                .filter(|impact| impact["name"] == group["name"])
                .map(|impact| impact[finding].as_u64().unwrap());
            assert_eq!(group[finding], shares.sum::<u64>(), "{group}");
        }
    }
    let triggers = |name: &str| -> Vec<&str> {
        rebalances
            .iter()
            .filter(|row| row["group"] == name)
            .map(|row| &*row["trigger"])
            .collect()
    };
    assert_eq!(
        [
            "crashed",
            "kip848",
            "cooperative",
            "expelled",
            "late",
            "static"
        ]
        .map(triggers),
        [
            &["session_timeout"][..],
            &["session_timeout"],
            &["member_joined", "follow_up"],
            &["poll_timeout"; 3],
            &["partitions_added"],
            &[]
        ]
    );
}

#[test]
fn a_reader_of_lost_records_pauses_for_the_kill_and_not_for_the_start_after_it() {
    let (_, run) = reported("groups/unclean-election");
    assert_eq!(
        [
            &run["consumer_groups"][0]["truncated"],
            &run["audit"]["totals"]["lost"]
        ],
        [782, 782]
    );
    let paused = list(&run, "incidents")
        .filter(|incident| list(incident, "consumer_groups").next().is_some());
    assert_eq!(
        paused.map(|incident| &incident["name"]).collect::<Vec<_>>(),
        ["kill broker 1"]
    );
}

/// Two of the records that the link fault delays were due over 0.5 s before it. The topic grows
/// from 6 to 8 partitions afterwards.
#[test]
fn a_fault_owns_the_pauses_of_records_that_were_already_waiting() {
    let (_, run) = reported("groups/slow-baseline");
    let impacts = list(&run, "incidents").flat_map(|incident| {
        list(incident, "consumer_groups").map(move |impact| (incident, impact))
    });
    let of_billing = impacts.filter(|(_, impact)| impact["name"] == "billing");
    let found: Vec<_> = of_billing
        .map(|(incident, impact)| {
            json!([
                incident["steps"],
                impact["paused_partitions"],
                impact["total_partitions"]
            ])
        })
        .collect();
    assert_eq!(found, [json!([[1, 3], 6, 6]), json!([[5], 2, 8])]);
}

/// `search/0` receives its assignment of generation 3 again, 16 s after that rebalance.
#[test]
fn a_repeated_assignment_does_not_lengthen_its_rebalance() {
    let (_, run) = reported("groups/slow-baseline");
    let search = list(&run, "consumer_groups")
        .find(|group| group["name"] == "search")
        .unwrap();
    assert_eq!(
        [&search["rebalances"], &search["longest_rebalance_ms"]],
        [3, 6_725]
    );
}
