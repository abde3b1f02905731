//! ZooKeeper mode on Kafka 3.9: steps, the layers from znodes, and `chaos trace`. `shipped` runs
//! the controller failover.

use std::process::Command;

use serde_json::Value;

use crate::plans::steps;
use crate::program::{KeptCluster, chaos, leftovers, run_text};
use crate::support;

const HEAD: &str = r#"
name = "zookeeper-steps"

[cluster]
kafka = "3.9.2"
metadata = "zookeeper"
brokers = 2
controllers = 3
# A new controller would otherwise elect preferred leaders after 5 s.
config = { "zookeeper.session.timeout.ms" = 8000, "auto.leader.rebalance.enable" = false }

[[topic]]
name = "orders"
assignment = [[1, 2], [2, 1]]

[[topic]]
name = "moved"
assignment = [[1, 2]]

[[topic]]
name = "reshaped"
assignment = [[1]]

[[producers]]
name = "steady"
topics = ["orders"]
rate = "20/s"

[phases]
warmup = "1s"
steady = "2s"
recovery = "2s"
"#;

const STEPS: [&str; 14] = [
    "config = { topic = 'moved', set = { 'retention.ms' = 600000 } }",
    "config = { broker = 'controller', set = { 'num.io.threads' = 6 } }",
    "recreate-topic = { topic = 'reshaped' }",
    "add-partitions = { topic = 'orders', to = 3 }",
    "reassign = { topic = 'moved', partition = 0, to = [2, 1] }",
    "wait = { for = '2s' }",
    "elect-leaders = { topic = 'moved' }",
    "wait = { for = 'leader-of(moved/0)', is = 2 }",
    "restart = { node = 3, down = '2s' }",
    "wait = { for = '5s' }",
    // It is started before its old session has expired.
    "restart = { broker = 'controller', down = '1s' }",
    "wait = { for = 'isr-full' }",
    "rolling = { restart = 'stop', brokers = [2], down = '1s', then = 'isr-full' }",
    "delete-topic = { topic = 'reshaped' }",
];

/// Traces the cluster until its first finding has this cause, or it is healthy.
async fn traced(kept: &KeptCluster, cause: Option<&str>) -> Value {
    let joined = |nodes: &[i32], port| {
        nodes
            .iter()
            .map(|node| kept.listener(*node, port).to_string())
            .collect::<Vec<_>>()
            .join(",")
    };
    let bootstrap = joined(&[1, 2], "9094/tcp");
    let zookeeper = joined(&[3, 4, 5], "9093/tcp");
    let trace = async || {
        let output = chaos(&[
            "trace",
            "--bootstrap",
            &bootstrap,
            "--zookeeper",
            &zookeeper,
            "--json",
        ])
        .output()
        .unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    let is_expected = |json: &Value| {
        json["findings"][0]["cause"].as_str() == cause
            && (cause.is_some() || json["outcome"] == "healthy")
    };
    let json = support::eventually(trace, is_expected).await;
    assert!(is_expected(&json), "expected {cause:?}: {json:#}");
    json
}

/// Advice for such a cluster must name ZooKeeper's session timeout, not KRaft's.
fn is_recognised_as_an_existing_cluster(kept: &KeptCluster) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("p.toml"), crate::existing::plan("")).unwrap();
    let bootstrap = kept.listener(1, "9094/tcp").to_string();
    let mut command = chaos(&["run", "p.toml", "--bootstrap", &bootstrap, "--out", "out"]);
    let output = command
        .current_dir(&folder)
        .env("XDG_STATE_HOME", folder.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let plan: toml::Table = crate::results::run_json(&folder.path().join("out"))["plan_text"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let config = &plan["existing"]["config"];
    assert_eq!(
        [
            &config["chaos:metadata"],
            &config["zookeeper.session.timeout.ms"]
        ]
        .map(toml::Value::as_str),
        [Some("zookeeper"), Some("8000")]
    );
    assert!(config.get("zookeeper.connect").is_none(), "{config}");
}

fn kill(kept: &KeptCluster, node: i64) {
    assert!(
        Command::new("docker")
            .args(["kill", &format!("chaos-{}-{node}", kept.0)])
            .output()
            .unwrap()
            .status
            .success()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_layers_and_trace() {
    let _turn = support::turn(5).await;
    let results = run_text(&format!("{HEAD}\n{}", steps(STEPS)), &["--keep"]);
    let kept = KeptCluster(results.run["run_id"].as_str().unwrap().to_owned());
    for row in results.rows("steps.csv") {
        assert_eq!(row["outcome"], "done", "{row:?}");
    }
    let records = results.events(&["controller_record"]);
    for change in [
        "config",
        "topic_removed",
        "topic_made",
        "partition_made",
        "broker_changed",
        "broker_registered",
        "controller_elected",
    ] {
        assert!(
            records.iter().any(|record| record["change"] == change),
            "no {change} in {records:#?}"
        );
    }
    let causes: Vec<&Value> = results.run["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|incident| &incident["cause"])
        .collect();
    assert!(
        causes.contains(&&Value::from("session_timeout")),
        "{causes:?}"
    );

    is_recognised_as_an_existing_cluster(&kept);

    let controller = traced(&kept, None).await["zookeeper"]["controller"]
        .as_i64()
        .unwrap();
    kill(&kept, controller);
    assert_eq!(
        traced(&kept, Some("undetected")).await["findings"][0]["nodes"][0],
        controller
    );
    assert_eq!(
        traced(&kept, Some("down")).await["zookeeper"]["controller"],
        3 - controller
    );
    for server in [3, 4] {
        kill(&kept, server);
    }
    traced(&kept, Some("no_majority")).await;
    drop(kept);
    assert_eq!(leftovers(&results.run), [""; 0]);
}
