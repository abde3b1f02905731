//! The diagnoses of `chaos trace` on a real cluster: healthy, with a paused broker, with a broker
//! cut off, and without a quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use chaos_cluster::{Cluster, DockerCluster};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::{Admin, NewTopic, Placement};
use chaos_model::Layout;
use serde_json::Value;

use crate::examples::{self, Rule};
use crate::program::{Running, chaos, text};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

const TOPICS_PER_REQUEST: usize = 250;

/// The exit code and JSON output of `chaos trace`.
struct TraceOutput {
    code: Option<i32>,
    json: Value,
}

impl TraceOutput {
    fn causes(&self) -> Vec<&str> {
        self.json["findings"]
            .as_array()
            .unwrap()
            .iter()
            .map(|finding| finding["cause"].as_str().unwrap())
            .collect()
    }

    fn sentence(&self) -> &str {
        self.json["sentence"].as_str().unwrap()
    }

    /// Asserts the exit code, the first cause and a part of the summary sentence.
    fn expect(&self, what: &str, code: i32, cause: &str, expected: &str) {
        eprintln!("  {what}: exit {:?}: {}", self.code, self.sentence());
        eprintln!("    next: {}", self.json["next"].as_str().unwrap());
        assert_eq!(self.code, Some(code), "{what}: {:#}", self.json);
        assert_eq!(
            self.causes().first().copied().unwrap_or(""),
            cause,
            "{what}: {:#}",
            self.json["findings"]
        );
        assert!(
            self.sentence().contains(expected),
            "{what}: {}",
            self.sentence()
        );
    }
}

fn trace(arguments: &[&str]) -> TraceOutput {
    let output = chaos(&["trace", "--json"])
        .args(arguments)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let json = serde_json::from_str(&text).unwrap_or_else(|error| {
        panic!("{error}: {text}{}", String::from_utf8_lossy(&output.stderr))
    });
    TraceOutput {
        code: output.status.code(),
        json,
    }
}

fn joined<T: ToString>(addresses: &[T]) -> String {
    addresses
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// Polls until the first finding has this cause, because the cluster needs time to reach the state.
async fn until(arguments: &[&str], cause: &str) -> TraceOutput {
    for _ in 0..40 {
        let traced = trace(arguments);
        if traced.causes().first() == Some(&cause) {
            return traced;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    panic!("no {cause}");
}

/// Waits until the cluster is healthy, which takes a while with a thousand topics.
async fn settled(arguments: &[&str]) {
    for _ in 0..60 {
        let traced = trace(arguments);
        if traced.code == Some(0) {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!(
        "the cluster has not become well: {:#}",
        trace(arguments).json["findings"]
    );
}

/// Creates single-replica topics spread over the nodes, and `orders` with a replica on each.
async fn fill(bootstrap: Vec<HostPort>, count: usize) {
    let admin = Admin::new(bootstrap, "test-admin", Clock::real())
        .with_call_timeout(Duration::from_secs(60));
    let on = |name: &str, brokers: &[i32]| NewTopic {
        name: name.into(),
        placement: Placement::Assigned(vec![brokers.iter().copied().map(BrokerId).collect()]),
        config: BTreeMap::new(),
    };
    let mut topics: Vec<NewTopic> = (1..count)
        .map(|index| on(&format!("topic-{index}"), &[[1], [2], [3]][index % 3]))
        .collect();
    topics.push(on("orders", &[3, 1, 2]));
    for some in topics.chunks(TOPICS_PER_REQUEST) {
        admin.create_topics(some).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_layer_is_asked_and_the_stuck_one_named() {
    let _turn = support::turn(3).await;
    diagnose(10).await;
}

/// Takes a cluster with this many topics (a multiple of three, plus one) through each fault.
pub(crate) async fn diagnose(topics: usize) {
    let mut spec = cluster_spec(KAFKA, Layout::Combined { nodes: 3 });
    spec.links.nodes = true;
    // Long enough to trace a paused broker before it is fenced.
    spec.config
        .insert("broker.session.timeout.ms".to_owned(), "9000".to_owned());
    let cluster = DockerCluster::create(&spec, &run_id("trace"), &up_options())
        .await
        .unwrap();
    crate::priority::raise_cluster(&cluster);
    let bootstrap = joined(&cluster.bootstrap());
    let controllers: Vec<_> = cluster
        .nodes()
        .iter()
        .filter_map(|node| node.controller_listener)
        .collect();
    let controllers = joined(&controllers);
    fill(cluster.bootstrap(), topics).await;
    healthy(&bootstrap, &controllers, topics).await;
    documented_commands_succeed(&bootstrap, &controllers);

    // Spare the active controller, so that there is no election to wait for.
    let active = trace(&["--bootstrap", &bootstrap]).json["quorum"]["leader"]
        .as_i64()
        .unwrap();
    let [other, killed] = [[2, 3], [1, 3], [1, 2]][usize::try_from(active).unwrap() - 1];
    a_broker_hangs(&cluster, &bootstrap, other, topics).await;

    cluster
        .cut_links(BrokerId(other), &[BrokerId(i32::try_from(active).unwrap())])
        .await
        .unwrap();
    let cut = until(&["--bootstrap", &bootstrap], "not_fetching").await;
    cut.expect(
        "a link is cut",
        1,
        "not_fetching",
        &format!("Broker {other} no longer fetches the metadata log"),
    );

    cluster.kill(BrokerId(killed)).await.unwrap();
    let stuck = until(
        &["--bootstrap", &bootstrap, "--controller", &controllers],
        "no_active_controller",
    )
    .await;
    stuck.expect(
        "no majority",
        1,
        "no_active_controller",
        "There is no active controller",
    );
    assert_eq!(
        stuck.json["quorum"],
        Value::Null,
        "no broker can describe the quorum"
    );
    cluster.down().await.unwrap();
}

/// Pauses a broker until it is fenced, while `chaos trace --watch` runs.
async fn a_broker_hangs(cluster: &DockerCluster, bootstrap: &str, paused: i32, topics: usize) {
    let all = ["--bootstrap", bootstrap];
    let mut watching = Running::start(&[
        "trace",
        "--bootstrap",
        bootstrap,
        "--topic",
        "orders",
        "--watch",
        "--json",
    ]);
    watching.wait_for("\"picture\"");
    cluster.pause(BrokerId(paused)).await.unwrap();
    watching.wait_for("responds yes -> timed out");
    until(&all, "undetected").await.expect(
        "a paused broker",
        1,
        "undetected",
        &format!("Broker {paused} is not responding (timed out"),
    );

    let fenced = until(&all, "no_leader_all_replicas_down").await;
    let expected = "have no leader: all replicas are down";
    fenced.expect("it is fenced", 1, "no_leader_all_replicas_down", expected);
    assert_eq!(
        fenced.json["findings"][0]["partition_count"],
        (topics - 1) / 3
    );
    let one_topic = until(&["--bootstrap", bootstrap, "--topic", "orders"], "down").await;
    one_topic.expect(
        "it is fenced, by a topic that has other replicas",
        1,
        "down",
        &format!("Broker {paused} is down"),
    );
    assert!(
        one_topic.causes().contains(&"out_of_sync"),
        "{:?}",
        one_topic.causes()
    );

    watching.wait_for("fenced no -> yes");
    cluster.unpause(BrokerId(paused)).await.unwrap();
    settled(&all).await;
    watching.wait_for("now: Metadata is consistent");
    watched(&mut watching, paused);
}

async fn healthy(bootstrap: &str, controllers: &str, topics: usize) {
    let all = ["--bootstrap", bootstrap, "--controller", controllers];
    // Brokers apply the new topics after the controller has acknowledged them.
    let is_applied = |traced: &TraceOutput| {
        traced.code == Some(0)
            && traced.json["partitions_seen"] == topics
            && traced.json["partitions_notable"] == 0
    };
    support::eventually(async || trace(&all), is_applied).await;
    let traced = trace(&all);
    let count = chaos_common::digits::grouped(topics as u64);
    traced.expect(
        "healthy",
        0,
        "",
        &format!("{count} partitions in {count} topics"),
    );
    assert_eq!(
        (
            traced.json["partitions_seen"].as_u64(),
            traced.json["partitions_notable"].as_u64()
        ),
        (Some(topics as u64), Some(0))
    );
    let active = traced.json["controllers"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|controller| controller["active"] == true);
    assert_eq!(active.count(), 1, "{:#}", traced.json["controllers"]);

    let one_topic = trace(&["--bootstrap", bootstrap, "--topic", "orders"]);
    one_topic.expect("one topic", 0, "", "1 partition in 1 topic");
    assert_eq!(
        one_topic.json["partitions"][0]["versions"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    assert_eq!(
        one_topic.json["partitions"][0]["elr"],
        serde_json::json!([]),
        "the ELR was requested and is empty"
    );
    let missing = trace(&["--bootstrap", bootstrap, "--topic", "ordrs"]);
    missing.expect(
        "a topic that does not exist",
        1,
        "unknown_topic",
        "Topic `ordrs` was not found",
    );
    let beyond = trace(&[
        "--bootstrap",
        bootstrap,
        "--topic",
        "orders",
        "--partition",
        "9",
    ]);
    beyond.expect(
        "a partition that does not exist",
        1,
        "unknown_partition",
        "the partition was not found",
    );
    let first = controllers.split(',').next().unwrap();
    let wrong = trace(&["--bootstrap", first]);
    wrong.expect(
        "a controller's listener as bootstrap",
        3,
        "nobody_answers",
        "does not respond as a broker",
    );
    assert!(
        wrong.json["next"]
            .as_str()
            .unwrap()
            .contains("--controller"),
        "{:#}",
        wrong.json
    );
}

/// Ends a watch with Ctrl-C and checks its output.
fn watched(watching: &mut Running, paused: i32) {
    watching.signal("INT");
    let (status, stdout) = watching.end();
    assert_eq!(status.code(), Some(130), "{stdout}");
    let lines: Vec<Value> = stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines[0]["kind"], "picture", "{stdout}");
    let texts: Vec<&str> = lines
        .iter()
        .filter_map(|line| line["text"].as_str())
        .collect();
    for part in [
        format!("node {paused}: responds yes -> timed out"),
        format!("node {paused}: fenced no -> yes"),
        format!("now: Broker {paused} is not responding"),
        "now: Metadata is consistent".to_owned(),
    ] {
        assert!(
            texts.iter().any(|text| text.contains(&part)),
            "no `{part}` in {texts:#?}"
        );
    }
}

/// The documents' `chaos trace` commands, with this cluster's addresses.
fn documented_commands_succeed(bootstrap: &str, controllers: &str) {
    let ran = examples::for_each(|example, folder| {
        if example.rule() != Rule::Trace {
            return false;
        }
        example.command = example
            .command
            .replace("127.0.0.1:9092", bootstrap)
            .replace("127.0.0.1:9093", controllers);
        let output = example.run(folder);
        assert!(
            text(&output).contains("Metadata is consistent"),
            "{}",
            text(&output)
        );
        true
    });
    assert!(ran > 0);
}
