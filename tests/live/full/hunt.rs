//! Rules and hunts against real clients. They need `examples/build confluent-kafka`.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::apps::app;
use crate::program::{Running, run_once, run_text_once};
use crate::support;

const PYTHON: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/examples/out/confluent-kafka/bin/python"
);
const SERVICE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/flows/service.py");
const ORDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/order.json");
const CONSUMER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/examples/confluent-kafka/consumer.py"
);

/// Each action, with its API and its other keys.
const ACTIONS: [(&str, &str, &str); 13] = [
    ("error", "Produce", "error = 'NOT_ENOUGH_REPLICAS'"),
    ("error-after", "Produce", "error = 'REQUEST_TIMED_OUT'"),
    ("reset", "Produce", ""),
    ("lose-request", "Produce", "delay = '200ms'"),
    ("lose-response", "Produce", "delay = '200ms'"),
    ("delay", "Fetch", "delay = '1s'"),
    ("hold", "Produce", "delay = '300ms'"),
    ("pause", "Fetch", "delay = '1s'"),
    ("move-leaders", "Produce", ""),
    ("restart", "Fetch", ""),
    ("kill", "Produce", ""),
    ("add-instance", "Fetch", ""),
    ("evict", "Heartbeat", ""),
];

#[tokio::test]
async fn every_action_fires_once_in_a_namespace_and_a_correct_service_loses_nothing() {
    let _turn = support::turn(4).await;
    let rule = |(action, api, keys)| {
        format!(
            "[[rule]]\nname = '{action}'\naction = '{action}'\napi = '{api}'\nphase = \
             'steady'\n{keys}\n"
        )
    };
    let plan = format!(
        "name = 'rules'\nnamespace = 'own-'\ncluster = {{ nodes = 3 }}\nphases = {{ warmup = \
         '1s', steady = '1s', recovery = '3s' }}\ntopic = [{{ name = 'orders', partitions = 2, \
         replication = 3 }}, {{ name = 'swallowing-fixed', partitions = 2, replication = 3 \
         }}]\nproducers = [{{ name = 'feed', topics = ['orders'], rate = '20/s', record = {{ \
         template-file = {ORDER:?} }} }}]\napps = [{{ name = 'app', command = [{PYTHON:?}, \
         {SERVICE:?}, 'swallowing', 'fixed'] }}]\nflow = [{{ from = 'orders', to = \
         'swallowing-fixed' }}]\n{}",
        ACTIONS.map(rule).concat()
    );
    let results = run_text_once(&plan, &["--allow-exec"]);
    let app = app(&results.run, "app");
    let flow = &results.run["flows"][0];
    let rules = app["rules"]
        .as_array()
        .unwrap()
        .iter()
        .map(|rule| json!([rule["name"], rule["fired"], rule["failure"]]));
    assert_eq!(
        Vec::from_iter(rules),
        ACTIONS.map(|(action, ..)| json!([action, 1, null])),
        "{}",
        results.stdout
    );
    assert_eq!(
        json!([flow["from"], flow["verdict"], flow["missing"]]),
        json!(["own-orders", "PASS", 0]),
        "{flow}"
    );
    // The brokers themselves returned these two.
    for error in [
        "Produce NOT_LEADER_OR_FOLLOWER",
        "Heartbeat UNKNOWN_MEMBER_ID",
    ] {
        assert!(
            app["errors"][error].is_number(),
            "{error}: {}",
            app["errors"]
        );
    }
}

/// A hunt on the service that commits although a send has failed, or on its twin.
fn hunt(variant: &str, options: &[&str]) -> Running {
    let feed = format!("orders={ORDER}");
    let flow = format!("orders:swallowing-{variant}");
    Running::start(
        &[
            &["hunt", "--feed", &feed, "--flow", &flow, "--parallel", "3"],
            options,
            &["--", PYTHON, SERVICE, "swallowing", variant],
        ]
        .concat(),
    )
}

fn result(folder: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(folder.join("hunt.json")).unwrap()).unwrap()
}

#[tokio::test]
async fn a_hunt_is_interrupted_and_resumed_and_its_plan_reproduces_a_planted_bug() {
    let _turn = support::alone().await;
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let mut first = hunt("bug", &["--out", out]);
    first.wait_for("suspect: ");
    first.signal("INT");
    assert_eq!(first.end().0.code(), Some(130));
    let interrupted = result(folder.path());
    assert!(
        interrupted["verdict"] == "INTERRUPTED" && interrupted["unconfirmed"][0].is_object(),
        "{interrupted}"
    );

    assert_eq!(hunt("fixed", &["--resume", out]).end().0.code(), Some(2));
    let mut second = hunt("bug", &["--resume", out]);
    // The hunt can find a defect of the client library first.
    let planted = || {
        result(folder.path())["findings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|finding| finding["symptom"] == "broken_guarantee")
            .cloned()
    };
    while planted().is_none() {
        second.wait_for(" trial ");
    }
    second.signal("INT");
    second.end();
    let resumed = result(folder.path());
    let finding = planted().unwrap();
    assert!(
        resumed["trials"].as_u64() > interrupted["trials"].as_u64()
            && !second.stderr.contains("clean run")
    );
    assert_eq!(
        json!([
            finding["rules"].as_array().unwrap().len(),
            finding["rules"][0]["api"]
        ]),
        json!([1, "Produce"])
    );
    let repeated = run_once(
        &folder.path().join(finding["plan"].as_str().unwrap()),
        &["--allow-exec"],
    );
    repeated.assert_verdict("FAIL", 1);
    assert!(repeated.run["flows"][0]["missing"].as_u64() > Some(0));
}

#[tokio::test]
async fn a_supervised_consumer_may_crash_once_but_not_in_a_loop() {
    let _turn = support::turn(2).await;
    let run = |arguments: &str, rules: &str| {
        let plan = format!(
            "name = 'supervised'\ncluster = {{ nodes = 1 }}\nphases = {{ warmup = '1s', steady = \
             '1s', recovery = '3s' }}\ntopic = [{{ name = 'orders', partitions = 1, replication = \
             1 }}]\nproducers = [{{ name = 'feed', topics = ['orders'], rate = '20/s' }}]\napps = \
             [{{ name = 'app', restart = 'always', command = [{PYTHON:?}, {CONSUMER:?}, 'orders', \
             'g', {arguments}] }}]\n{rules}"
        );
        run_text_once(&plan, &["--allow-exec"])
    };
    let rule = "rule = [{ api = 'OffsetCommit', phase = 'steady', action = 'error', error = \
                'ILLEGAL_GENERATION' }]";
    let once = run("'--commit-every', '1', '--on-commit-error', 'crash'", rule);
    once.assert_verdict("PASS", 0);
    let exits = app(&once.run, "app")["exits"]
        .as_array()
        .unwrap()
        .iter()
        .map(|exit| json!([exit["code"], exit["is_restarted"]]));
    assert_eq!(Vec::from_iter(exits), [json!([1, true])]);

    let always = run("'--records', '5'", "");
    always.assert_verdict("FAIL", 1);
    assert!(
        always.run["reasons"][0]
            .as_str()
            .unwrap()
            .contains("keeps crashing"),
        "{}",
        always.stdout
    );
}
