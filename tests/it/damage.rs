//! The causes of damage in recorded runs: the shipped plans, `power-loss` on Kafka 3.9, and the
//! plans in `tests/data/damage`.

use serde_json::{Value, json};

use crate::figures::with_histories;
use crate::groups::replayed;
use crate::program::{chaos, text};

fn summary(folder: &tempfile::TempDir, flags: &[&str]) -> String {
    text(
        &chaos(&["report"])
            .arg(folder.path())
            .args(flags)
            .output()
            .unwrap(),
    )
}

fn incident<'a>(run: &'a Value, damage: &Value) -> &'a str {
    let first = run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .find(|incident| incident["incident"] == damage["incidents"][0]);
    first.map_or("", |incident| incident["name"].as_str().unwrap())
}

#[test]
fn each_cause_has_its_incident_and_a_fix_above_the_incidents() {
    for (recording, kind, cause, name, advice) in [
        (
            "damage/acks-1-loss",
            "lost",
            "acks_before_replication",
            "kill broker 1",
            "producers.hasty.config.acks=1,all",
        ),
        (
            "damage/unclean-election",
            "lost",
            "unclean_election",
            "kill broker 1",
            "unclean.leader.election.enable=true,false",
        ),
        (
            "damage/power-loss",
            "lost",
            "power_loss",
            "power-loss broker 1",
            "cluster.kafka=3.9.2,4.3.0",
        ),
        (
            "damage/disk-replaced",
            "lost",
            "disk_replaced",
            "kill broker 1",
            "topic.orders.assignment=[[1]],[[1,2]]",
        ),
        (
            "damage/duplicates",
            "duplicated",
            "retry_without_idempotence",
            "kill broker",
            "enable.idempotence=false,true",
        ),
        (
            "damage/in-flight",
            "reordered",
            "requests_in_flight",
            "protocol",
            "enable.idempotence=false,true",
        ),
        (
            "groups/causes",
            "skipped",
            "committed_before_processing",
            "kill member skipping/0",
            "consumer-groups.skipping.commit=",
        ),
    ] {
        let (folder, run) = replayed(recording);
        let all = run["damage"].as_array().unwrap();
        let first = all.iter().find(|damage| damage["kind"] == kind).unwrap();
        assert_eq!(first["cause"], cause, "{recording}");
        assert!(
            incident(&run, first).starts_with(name),
            "{recording}: {first}"
        );
        for (kind, total) in [
            ("lost", "lost"),
            ("duplicated", "duplicated"),
            ("reordered", "out_of_order"),
        ] {
            let explained: u64 = all
                .iter()
                .filter(|damage| damage["kind"] == kind)
                .map(|damage| damage["records"].as_u64().unwrap())
                .sum();
            assert_eq!(
                explained, run["audit"]["totals"][total],
                "{recording}: {kind}"
            );
        }
        for (flags, table) in [
            (&["--details"], "\nIncident  "),
            (&["--markdown"], "| Incident "),
        ] {
            let summary = summary(&folder, flags);
            assert!(
                summary
                    .split(table)
                    .next()
                    .unwrap()
                    .replace('\\', "")
                    .contains(advice),
                "{summary}"
            );
        }
        let page = std::fs::read_to_string(folder.path().join("report.html")).unwrap();
        let [setting, new_value] =
            ["setting", "new_value"].map(|key| first["advice"][0][key].as_str().unwrap());
        let fix = page.split("<dd class=\"fix\">").nth(1).unwrap();
        let starts = [
            format!("Set {setting}={new_value}"),
            format!("Set the {setting} to {new_value}"),
        ];
        assert!(
            starts.iter().any(|start| fix.starts_with(start)),
            "{recording}: {starts:?}"
        );
    }
}

#[test]
fn the_name_of_a_step_does_not_prove_what_it_removed() {
    // A power loss in a release that did not record the cut logs.
    let damage = replayed("damage/short-log").1["damage"][0].clone();
    assert_eq!(damage["cause"], "unknown");
    assert!(
        damage["explanation"]
            .as_str()
            .unwrap()
            .contains("broker 1 had restarted, and then became the leader"),
        "{damage}"
    );
}

#[test]
fn a_loss_is_shown_beside_pass() {
    let (folder, run) = replayed("damage/topic-deleted");
    assert_eq!(
        json!([run["damage"][0]["cause"], run["damage"][0]["incidents"]]),
        json!(["topic_deleted", [1]])
    );
    let expected = format!(
        "topic-deleted  PASS, but {} records of ",
        run["audit"]["totals"]["lost"]
    );
    assert!(
        summary(&folder, &[]).starts_with(&expected),
        "{}",
        summary(&folder, &[])
    );
    assert!(
        summary(&replayed("damage/acks-1-loss").0, &[])
            .starts_with("acks-1-loss  PASS, but 641 records of `hasty` were lost\n")
    );
}

/// The summary on one line, and `run.json`.
fn judged(archive: &str) -> (String, Value) {
    let folder = with_histories(archive);
    let words = Vec::from_iter(
        summary(&folder, &["--no-html", "--details"])
            .split_whitespace()
            .map(str::to_owned),
    )
    .join(" ");
    (
        words,
        serde_json::from_str(&summary(&folder, &["--json"])).unwrap(),
    )
}

#[test]
fn retention_is_the_cause_of_what_a_group_skipped_and_the_counts_of_readers_are_not_added() {
    let (summary, run) = judged("damage/retention");
    let builtin = run["damage"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|damage| damage["group"] == "builtin");
    // Of 13,200 records, the group processed 1,606, and 2,751 were still in the log.
    let expected = json!([["skipped", "retention", 13_200 - 1_606 - 2_751]]);
    assert_eq!(
        Value::from_iter(builtin.map(|damage| json!([
            damage["kind"],
            damage["cause"],
            damage["records"]
        ]))),
        expected
    );
    assert!(
        summary.contains("8,843 records of `builtin` were skipped"),
        "{summary}"
    );
}

/// The settings of each incident with this cause.
fn advice<'a>(run: &'a Value, cause: &str) -> Vec<Vec<&'a str>> {
    let settings = |incident: &'a Value| {
        incident["advice"]
            .as_array()
            .unwrap()
            .iter()
            .map(|advice| advice["setting"].as_str().unwrap())
            .collect()
    };
    run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|incident| incident["cause"] == cause)
        .map(settings)
        .collect()
}

#[test]
fn a_roll_that_does_not_wait_for_the_isr_gets_that_observation_and_no_further_replica() {
    let (summary, run) = judged("damage/roll-without-isr");
    let advice = advice(&run, "not_enough_replicas");
    assert!(
        !advice.is_empty() && advice.iter().all(Vec::is_empty),
        "{advice:?}"
    );
    assert!(
        summary.contains("Broker 1 had come back, but was not in the ISR when broker 2 left it."),
        "{summary}"
    );
}

#[test]
fn a_topic_without_a_spare_replica_keeps_its_minimum_isr() {
    let (_, run) = replayed("blind/causes/below-min-isr");
    let advice = advice(&run, "not_enough_replicas");
    assert_eq!(advice, [["replication factor"]]);
}

#[test]
fn replicas_in_one_rack_get_no_further_replica() {
    let (summary, run) = judged("apps/histories/zone-loss");
    assert_eq!(advice(&run, "no_live_replica"), [[""; 0]], "{summary}");
}

#[test]
fn rejected_records_have_their_error_in_every_format() {
    let folder = with_histories("damage/batch-too-large");
    let junit = folder.path().join("junit.xml");
    let printed = [
        &["--junit", junit.to_str().unwrap()][..],
        &["--markdown"],
        &["--json"],
    ]
    .map(|flags| summary(&folder, flags));
    let written = ["report.html", "junit.xml"]
        .map(|file| std::fs::read_to_string(folder.path().join(file)).unwrap());
    for text in printed.iter().chain(&written) {
        let words = Vec::from_iter(text.split_whitespace())
            .join(" ")
            .replace('\\', "");
        assert!(
            ["1,566 records of ", " failed with MESSAGE_TOO_LARGE"]
                .iter()
                .all(|part| words.contains(part)),
            "{words}"
        );
    }
}
