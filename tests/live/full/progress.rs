//! Verdicts on applications with a real client library. They need `examples/build confluent-kafka`.

use serde_json::{Value, json};

use crate::apps::app;
use crate::program::{Running, chaos, run_text_once};
use crate::support;

fn one_application(keys: &str, rest: &str) -> String {
    let topic = "[[topic]]\nname = \"orders\"\npartitions = 1\nreplication = 1";
    format!(
        "name = \"one\"\n[cluster]\nnodes = 1\n{topic}\n[[apps]]\nname = \"app\"\n{keys}\n{rest}"
    )
}

#[tokio::test]
async fn each_way_to_stop_working_gets_its_verdict_and_each_healthy_twin_passes() {
    let _turn = support::alone().await;
    let results = run_text_once(
        include_str!("../../data/apps/progress.toml"),
        &["--allow-exec"],
    );
    results.assert_verdict("HANG", 1);
    let run = &results.run;
    for (name, expected) in [
        ("continue", json!(["PASS", []])),
        ("hang", json!(["HANG", ["not_recovered"]])),
        ("exit", json!(["FAIL", ["app_exited"]])),
        ("crash", json!(["FAIL", ["app_crashed"]])),
        ("refreshes", json!(["PASS", []])),
        ("stale", json!(["HANG", ["not_recovered"]])),
        ("relay", json!(["PASS", []])),
        ("delayed", json!(["PASS", []])),
    ] {
        assert_eq!(
            json!([app(run, name)["verdict"], app(run, name)["reason_codes"]]),
            expected,
            "{name}"
        );
    }
    assert_eq!(run["steps"][0]["outcome"], "no_op");
    assert!(
        !run["reason_codes"]
            .as_array()
            .unwrap()
            .contains(&json!("step_no_op"))
    );
    let stall = |name| &app(run, name)["stalls"][0];
    assert_eq!(stall("hang")["symptom"], "commits_stopped");
    assert!(
        stall("hang")["last_output"]
            .as_array()
            .unwrap()
            .last()
            .unwrap()
            .as_str()
            .unwrap()
            .contains("commit failed")
    );
    assert_eq!(
        json!([stall("stale")["symptom"], stall("stale")["partitions"]]),
        json!(["never_fetched", ["growing/1"]])
    );
    assert!(app(run, "delayed")["longest_outage_ms"].as_u64() > Some(10_000));
    // The relays forward the feeder's records.
    assert_eq!(
        [
            &run["audit"]["totals"]["duplicated"],
            &app(run, "relay")["duplicated"]
        ],
        [0, 0]
    );
}

#[tokio::test]
async fn a_crash_at_start_up_ends_the_run_before_its_steps() {
    let _turn = support::turn(1).await;
    let rest = "[phases]\nwarmup = \"1h\"\n[[step]]\nat = \"0s\"\nkill = { broker = 1 }";
    let results = run_text_once(
        &one_application(
            r#"command = ["sh", "-c", "echo no database; exit 3"]"#,
            rest,
        ),
        &["--allow-exec"],
    );
    results.assert_verdict("FAIL", 1);
    assert_eq!(
        json!([results.run["reason_codes"], results.run["steps"]]),
        json!([["app_crashed"], []])
    );
    assert!(
        results.run["reasons"][0]
            .as_str()
            .unwrap()
            .ends_with("no database")
    );
}

#[tokio::test]
async fn a_kill_that_reaches_only_a_wrapper_fails() {
    let _turn = support::turn(1).await;
    let command = "docker run --network=host --entrypoint=/opt/kafka/bin/kafka-run-class.sh \
                   chaos-kafka:4.3.0 org.apache.kafka.tools.VerifiableProducer \
                   --bootstrap-server={bootstrap} --topic=orders --throughput=20";
    let keys = format!(
        "command = {:?}\nstart-within = '2m'",
        Vec::from_iter(command.split(' '))
    );
    let rest = "[phases]\nwarmup = \"2s\"\nsteady = \"2s\"\nrecovery = \"1s\"\n[[step]]\nat = \
                \"0s\"\nkill = { member = \"app/0\" }";
    let results = run_text_once(&one_application(&keys, rest), &["--allow-exec"]);
    results.assert_verdict("FAIL", 1);
    assert!(
        results.run["reasons"][0]
            .as_str()
            .unwrap()
            .contains("connections are still open"),
        "{}",
        results.run["reasons"]
    );
}

#[tokio::test]
async fn healthy_consumers_pass_when_they_are_restarted_killed_and_scaled() {
    let _turn = support::alone().await;
    let folder = tempfile::tempdir().unwrap();
    let mut suite = chaos(&[
        "suite",
        "--apps",
        "examples/consumers.toml",
        "--feed",
        "orders",
        "--allow-exec",
        "--json",
    ]);
    let (status, stdout) = Running::of(suite.args(["--faults", "app", "--out"]).arg(folder.path()))
        .within(std::time::Duration::from_secs(1_200))
        .end();
    let scorecard: Value = serde_json::from_str(&stdout).unwrap();
    // These faults skip a job, so nothing is known about it.
    let others = scorecard["apps"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|app| app["verdict"] != "PASS");
    let others = Vec::from_iter(others.map(|app| [&app["name"], &app["verdict"]]));
    assert_eq!(
        (status.code(), others),
        (Some(4), vec![[&json!("job"), &json!("UNKNOWN")]]),
        "{stdout}"
    );
    let faults = scorecard["faults"]
        .as_array()
        .unwrap()
        .iter()
        .map(|fault| fault["name"].as_str().unwrap());
    assert_eq!(
        Vec::from_iter(faults),
        [
            "app-restart",
            "app-kill",
            "error-kill",
            "reject",
            "app-scale"
        ]
    );
}
