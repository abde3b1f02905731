//! Applications and the protocol-aware proxy on real brokers.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};

use crate::program::{chaos, leftovers, run_text, run_text_once, text};
use crate::repeats;
use crate::results::{Results, named};
use crate::support::{self, KAFKA};

pub(crate) fn app<'a>(run: &'a Value, name: &str) -> &'a Value {
    named(&run["apps"], name)
}

/// The app's impact in the incident whose name starts with `incident`.
fn impact<'a>(run: &'a Value, name: &str, incident: &str) -> &'a Value {
    let number = run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .position(|candidate| candidate["name"].as_str().unwrap().starts_with(incident));
    &app(run, name)["incidents"]
        [number.unwrap_or_else(|| panic!("no {incident} in {}", run["incidents"]))]
}

/// The local Kafka image, which contains the verifiable clients.
fn image() -> String {
    let is_here = |image: &String| {
        Command::new("docker")
            .args(["image", "inspect", image])
            .output()
            .unwrap()
            .status
            .success()
    };
    chaos_cluster::image::candidates(KAFKA)
        .into_iter()
        .find(is_here)
        .unwrap()
}

/// Analyses the run again, with the proxy's events in place of those that the group recorded
/// itself.
fn from_proxy_events(results: &Results, group: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let unwrapped = |line: &str| {
        let mut event: Value = serde_json::from_str(line).unwrap();
        if event["app"] == group && event["event"] == "observed" {
            let time_us = event["time_us"].take();
            let mut observed = event["observed"].take();
            observed["time_us"] = time_us;
            observed["worker"] = json!(0);
            return Some(format!("{observed}\n"));
        }
        (event["group"] != group).then(|| format!("{line}\n"))
    };
    std::fs::write(
        folder.path().join("facts.jsonl"),
        results
            .text("facts.jsonl")
            .lines()
            .filter_map(unwrapped)
            .collect::<String>(),
    )
    .unwrap();
    let output = chaos(&["report", "--json", folder.path().to_str().unwrap()])
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)))
}

/// The length of each pair's longest gap after the warm-up, in milliseconds.
fn outages(gaps: impl Iterator<Item = Value>) -> BTreeMap<String, i64> {
    let mut gaps: Vec<Value> = gaps
        .filter(|gap| {
            gap["fact"] == "gap"
                && gap["group"] == "native"
                && gap["first_due_us"].as_i64() > Some(0)
        })
        .collect();
    let length_ms = |gap: &Value| {
        (gap["first_ok_us"].as_i64().unwrap() - gap["first_due_us"].as_i64().unwrap()) / 1_000
    };
    gaps.sort_by_key(length_ms);
    gaps.iter()
        .map(|gap| {
            (
                format!("{}/{}", gap["producer"], gap["partition"]),
                length_ms(gap),
            )
        })
        .collect()
}

#[tokio::test]
async fn protocol_faults_apply_on_a_secured_broker_and_failed_applications_are_named() {
    let _turn = support::turn(1).await;
    let provoked = [
        "app_never_connected",
        "app_crashed",
        "records.duplicated",
        "app.duplicated",
        "records.out-of-order",
        "app.out-of-order",
        "group.reprocessed",
    ];
    let run = |_| {
        with_faults_checked(run_text_once(
            include_str!("../data/apps/faults.toml"),
            &["--allow-exec"],
        ))
    };
    let results = repeats::until_on_time(&provoked, run);
    results.assert_verdict("FAIL", 1);
    assert_eq!(
        results.run["reason_codes"],
        json!(FAULT_CODES),
        "{}",
        results.run["reasons"]
    );
}

const FAULT_CODES: [&str; 3] = ["app_crashed", "app_never_connected", "app_never_connected"];

fn with_faults_checked(results: Results) -> Results {
    crate::descriptions::assert_ignored(&results);
    let judged_again = chaos(&["report", "--json", results.folder.to_str().unwrap()])
        .output()
        .unwrap()
        .stdout;
    assert_eq!(
        String::from_utf8(judged_again).unwrap(),
        results.text("run.json")
    );
    let run = &results.run;
    let codes = run["reason_codes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|code| code.as_str().unwrap());
    assert!(
        codes
            .filter(|code| !repeats::is_lateness(code))
            .eq(FAULT_CODES),
        "{}",
        run["reasons"]
    );
    let crash = &app(run, "crasher")["exits"][0];
    assert_eq!(
        json!([crash["code"], crash["last_output"]]),
        json!([3, ["cannot log in with ********"]])
    );
    assert_eq!(
        app(run, "silent")["exits"]
            .as_array()
            .unwrap()
            .iter()
            .map(|exit| &exit["code"])
            .collect::<Vec<_>>(),
        [137]
    );
    assert_eq!(
        text(
            &Command::new("pgrep")
                .args(["-fx", "sleep 987"])
                .output()
                .unwrap()
        ),
        ""
    );

    let idempotent = app(run, "idempotent");
    let plain = app(run, "plain");
    assert!(
        idempotent["errors"]["Produce NOT_ENOUGH_REPLICAS"].is_number()
            && plain["errors"]["Produce NOT_ENOUGH_REPLICAS"].is_null()
    );
    assert_eq!(
        impact(run, "idempotent", "protocol idempotent: Produce")["cause"],
        "protocol_fault"
    );
    assert!(
        idempotent["duplicated"] == 0 && plain["duplicated"].as_u64() > Some(0),
        "a lost acknowledgement duplicates only without idempotence"
    );
    // Depending on timing, `plain` reorders records and `readers` repeats some. Nothing else is
    // allowed.
    let audited = named(&run["audit"]["groups"], "idempotent");
    assert_eq!(
        [
            &idempotent["out_of_order"],
            &audited["out_of_order"],
            &run["consumer_groups"][0]["skipped"]
        ],
        [0; 3]
    );
    assert!(
        plain["errors"]["Produce NOT_LEADER_OR_FOLLOWER"].is_number()
            && app(run, "readers")["failed_commits"].as_u64() > Some(0)
    );
    assert!(
        results
            .events(&["rebootstrapped"])
            .iter()
            .any(|event| event["group"] == "idempotent")
    );
    for name in ["idempotent", "plain"] {
        assert_eq!(
            app(run, name)["acknowledged"],
            results.group(name)["totals"]["ok"],
            "{name}"
        );
    }
    results
}

mod full {
    use super::*;

    #[tokio::test]
    async fn the_wire_agrees_with_the_clients_through_a_broker_kill() {
        let _turn = support::turn(5).await;
        let results = run_text(
            &include_str!("../data/apps/kill.toml").replace("chaos-kafka:4.3.0", &image()),
            &["--allow-exec"],
        );
        let run = &results.run;
        // Kafka's verifiable producer does not retry, so a record in flight at the kill fails.
        let log = results.text("apps/producer-0.log");
        let failed = log.matches("producer_send_error").count();
        assert_eq!(app(run, "producer")["failed"], failed);
        if failed == 0 {
            results.assert_passed();
        } else {
            results.assert_verdict("FAIL", 1);
            assert_eq!(run["reason_codes"], json!(["records_failed"]));
        }
        assert_eq!(app(run, "consumer")["verdict"], "PASS");
        for name in ["native", "foreign"] {
            assert_eq!(app(run, name)["failed"], 0, "{name}");
            assert_eq!(
                app(run, name)["acknowledged"],
                results.group(name)["totals"]["ok"],
                "{name}"
            );
            assert_eq!(
                impact(run, name, "kill")["cause"],
                "session_timeout",
                "{name}"
            );
        }
        // A request that is written to a closing connection may never reach the proxy.
        let is_request =
            |event: &Value| event["fact"] == "metadata_request" && event["group"] == "native";
        let has_response = |event: &Value| is_request(event) && event["outcome"] != "disconnected";
        let answered = results
            .events(&["metadata_request"])
            .into_iter()
            .filter(has_response)
            .count();
        assert_eq!(
            results
                .events(&["app"])
                .iter()
                .filter(|event| has_response(&event["observed"]))
                .count(),
            answered
        );
        let sent = results.group("native")["metadata_requests"]["total"]
            .as_u64()
            .unwrap();
        assert!(
            (answered as u64..=sent)
                .contains(&app(run, "native")["metadata_requests"].as_u64().unwrap())
        );
        let wire = outages(
            results
                .events(&["app"])
                .into_iter()
                .map(|mut event| event["observed"].take()),
        );
        let wire_outages = outages(results.events(&["gap"]).into_iter());
        // The agreement depends on the machine's load, so it is printed but not asserted.
        support::progress(&format!(
            "outages in ms by the wire {wire:?}, by the producer {wire_outages:?}"
        ));
        assert_eq!(
            Vec::from_iter(wire.keys()),
            Vec::from_iter(wire_outages.keys())
        );
        let replayed = from_proxy_events(&results, "native");
        for field in ["cause", "stalled_pairs"] {
            assert_eq!(
                impact(&replayed, "native", "kill")[field],
                impact(run, "native", "kill")[field],
                "{field}"
            );
        }
        assert!(
            results
                .events(&["route_changed"])
                .iter()
                .any(|event| event["group"] == "foreign" && event["from"] == 2 && event["to"] == 1)
        );

        let producer = app(run, "producer");
        let consumer = app(run, "consumer");
        assert_eq!(
            json!([
                producer["clients"][0]["software"],
                producer["clients"][0]["version"]
            ]),
            json!(["apache-kafka-java", KAFKA])
        );
        assert!(
            producer["acknowledged"].as_u64() > Some(0)
                && producer["acknowledged"] == producer["found"],
            "{producer}"
        );
        assert_eq!(
            ["lost", "duplicated", "out_of_order"].map(|field| &producer[field]),
            [0; 3],
            "{producer}"
        );
        assert!(
            consumer["commits"].as_u64() > Some(0) && consumer["skipped"] == 0,
            "{consumer}"
        );
        for name in ["producer", "consumer"] {
            assert_eq!(
                json!([impact(run, name, "kill")["cause"], app(run, name)["bugs"]]),
                json!(["session_timeout", []]),
                "{name}"
            );
            let fetched = results
                .rows_with("app-seconds.csv", "app", name)
                .iter()
                .map(|row| row["fetched"].parse::<u64>().unwrap())
                .sum::<u64>();
            assert_eq!(app(run, name)["fetched"], fetched);
        }
        // The Java client logs this for a refused connection, but not for one that is accepted and
        // closed, as Docker's port does.
        let is_refusal = |line: &str| {
            line.contains("Connection to node 2 ") && line.contains("could not be established")
        };
        assert!(
            log.lines().any(is_refusal),
            "the proxy did not refuse connections to the killed broker"
        );
        assert_eq!(leftovers(run), Vec::<String>::new());
    }
}
