//! One broker kill under all three engines and the requesters: counts, outages and their cause.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::program::{chaos, leftovers, run_text};
use crate::results::{Results, Row, named, number, requests_in_logs, time_ms};
use crate::{audit, java, layers, librdkafka, support};

/// A broker is killed under acks=all and started again once it is fenced. The controller is
/// dedicated; `demo` kills active controllers.
const SHORT_KILL: &str = r#"
name = "short-kill"
about = "A short kill for tests."
# The default threshold depends on the machine's speed.
outage-threshold = "2s"

[cluster]
kafka = "4.3.0"
brokers = 3
controllers = 1
config = { "broker.session.timeout.ms" = 9000 }

[[topic]]
name = "orders"
assignment = [[2, 3, 1], [3, 1, 2], [1, 2, 3]]
config = { "min.insync.replicas" = 2 }

[[producers]]
name = "steady"
count = 4
topics = ["orders"]
rate = "5/s"
record = { size = "100 B", keys = 100 }
config = { acks = "all" }

[[requesters]]
name = "all-topics"
count = 3
rate = "1/s"
list = "all"

[[requesters]]
name = "no-topics"
count = 3
rate = "1/s"
list = "none"

[[requesters]]
name = "one-topic"
count = 3
rate = "1/s"
list = ["orders"]

[phases]
warmup = "5s"
steady = "3s"
recovery = "3s"

[[step]]
at = "0s"
wait = { for = "clients-recovered" }

[[step]]
at = "0s"
kill = { broker = 2 }

[[step]]
at = "0s"
wait = { for = "leader-of(orders/0)", is = 3 }

[[step]]
at = "0s"
wait = { for = "clients-recovered" }

[[step]]
at = "0s"
start = { broker = 2 }

[[step]]
at = "0s"
wait = { for = "isr-full" }

[[expect]]
metric = "records.failed"
is = "== 0"

[[expect]]
metric = "outage.hang"
is = "== 0"
"#;

#[tokio::test]
async fn a_kill_is_measured_and_every_count_agrees() {
    let _turn = support::turn(6).await;
    let folder = tempfile::tempdir().unwrap();
    let junit = folder.path().join("junit.xml");
    // A light load: logging requests is expensive.
    let plan = [
        SHORT_KILL,
        java::GROUP,
        &librdkafka::GROUP.replace("10/s", "5/s"),
    ]
    .concat();
    let results = run_text(
        &plan,
        &["--request-log", "--junit", junit.to_str().unwrap()],
    );

    results.assert_passed();
    assert!(
        std::fs::read_to_string(&junit)
            .unwrap()
            .contains("failures=\"0\"")
    );
    audit::assert_nothing_lost(&results);
    // 20 records per second from the start of the warm-up to the drain, to within one second.
    let due = results.group("steady")["totals"]["due"].as_f64().unwrap();
    assert!(
        (due - 0.02 * (5e3 + results.phase_ms("drain"))).abs() <= 20.0,
        "{due}"
    );

    layers::assert_kill_is_traced(&results, 2, 3);
    // Requests to a dying node are cut off on every connection that it still accepts.
    layers::assert_probes_are_counted(&results, 20);
    assert_eq!(
        nodes_down(&results),
        BTreeSet::from(["2".to_owned()]),
        "brokers.csv"
    );

    let kill = results.step("kill");
    assert_eq!(
        (kill["resolved_node"].as_str(), kill["outcome"].as_str()),
        ("2", "done")
    );
    for (group, producers) in [("steady", 4), ("java", 2), ("c", 4)] {
        results.assert_all_acknowledged(group);
        assert_stalled_until_fenced(&results, &kill, group, producers * 3);
        assert_longest_outage_is_within_latency(&results, group);
    }
    let outages = results.rows_with("recovery.csv", "step", &kill["step"]);
    let outages = outages
        .iter()
        .filter(|row| row["outage_ms"] != "0" && row["partition"] != "-1");
    let reported: BTreeSet<_> = outages
        .map(|row| [&row["group"], &row["producer"], &row["partition"]])
        .collect();
    assert_eq!(
        reported.len(),
        10 * 3,
        "every pair has an outage at the kill"
    );
    assert_layers(&results, results.layers_of(&kill));

    let ours = results.group("steady")["metadata_requests"]["total"]
        .as_u64()
        .unwrap();
    let brokers = requests_in_logs(&results, "steady").values().sum::<u64>();
    let is_cut_off = |event: &&Value| {
        matches!(
            event["outcome"].as_str(),
            Some("disconnected" | "timed_out" | "unanswered")
        )
    };
    let cut_off = results
        .events(&["metadata_request"])
        .iter()
        .filter(|event| event["group"] == "steady")
        .filter(is_cut_off)
        .count() as u64;
    let unlogged = 4 * UNLOGGED_RESPONSES_MAX;
    assert!(
        brokers <= ours && ours <= brokers + cut_off + unlogged,
        "brokers {brokers}, ours {ours}, of which {cut_off} cut off"
    );
    assert_storm(&results, ours);
    java::assert_counted(&results);
    librdkafka::assert_counted(&results, 3, 1);

    assert!(results.stdout.contains("kill"), "{}", results.stdout);
    assert_eq!(leftovers(&results.run), [""; 0]);

    let drawn = results.text("report.html");
    let reported = chaos(&["report", results.folder.to_str().unwrap()])
        .output()
        .unwrap();
    assert_eq!(reported.status.code(), results.code);
    assert!(
        results.text("report.html") == drawn,
        "the page made again is another one"
    );
}

/// With acks=all every pair of the group is stalled until the killed broker is fenced, as the
/// metadata log dates it. Only where the broker was a follower can its restart end the stall
/// sooner. This reads the recorded gaps, because the outage threshold depends on the machine's
/// speed.
pub(crate) fn assert_stalled_until_fenced(
    results: &Results,
    kill: &Row,
    group: &str,
    pairs: usize,
) {
    let node = number(kill, "resolved_node");
    let killed_ms = number(kill, "requested_ms");
    let log = results.events(&["controller_image", "controller_record"]);
    let (before, after) = log.split_at(log.partition_point(|event| time_ms(event) < killed_ms));
    let fenced = after
        .iter()
        .find(|event| event["broker"] == node && event["is_fenced"] == true)
        .unwrap();
    let fenced_ms = fenced["controller_time_us"].as_f64().unwrap() / 1e3;
    let starts = results.rows_with("steps.csv", "action", "start");
    let started_ms = starts
        .iter()
        .map(|start| number(start, "requested_ms"))
        .find(|at_ms| *at_ms > killed_ms)
        .unwrap();
    let states: Vec<&Value> = before[0]["partitions"]
        .as_array()
        .unwrap()
        .iter()
        .chain(before)
        .collect();

    let mut gaps = results.events(&["gap"]);
    gaps.retain(|gap| {
        let was_leader = states
            .iter()
            .rfind(|state| state["partition"] == gap["partition"])
            .is_some_and(|state| state["leader"] == node);
        let at_us = Some(
            1e3 * if was_leader {
                fenced_ms
            } else {
                fenced_ms.min(started_ms)
            },
        );
        gap["group"] == group
            && gap["first_due_us"].as_f64() <= at_us
            && at_us <= gap["first_ok_us"].as_f64()
    });
    let stalled: BTreeSet<_> = gaps
        .iter()
        .filter_map(|gap| gap["producer"].as_u64().zip(gap["partition"].as_u64()))
        .collect();
    assert_eq!(
        stalled.len(),
        pairs,
        "pairs of {group} stalled until {fenced_ms} ms, after {kill:?}"
    );
}

/// An outage is one record's wait, so none exceeds the greatest latency, which the histogram
/// measures separately to three digits.
pub(crate) fn assert_longest_outage_is_within_latency(results: &Results, group: &str) {
    let outage_ms = results
        .rows_with("recovery.csv", "group", group)
        .iter()
        .map(|row| number(row, "outage_ms"))
        .fold(0.0, f64::max);
    let latency_ms = results.group(group)["latency"]["after"]["response"]["max_us"]
        .as_f64()
        .unwrap()
        / 1e3;
    assert!(
        outage_ms <= latency_ms * 1.001,
        "{group}: outage {outage_ms} ms, latency {latency_ms} ms"
    );
}

/// Responses per client that a killed broker may have sent but not logged. Its network thread logs
/// a response in the same loop iteration that sends it (`Processor.processCompletedSends`), before
/// it reads the client's next request.
const UNLOGGED_RESPONSES_MAX: u64 = 1;

/// Asserts that requester counts match the brokers' logs, except for cut-off or unlogged requests,
/// and that the run's windows add up to its totals. `ours` is the producers' total.
fn assert_storm(results: &Results, ours: u64) {
    let parts = results.run["storm"].as_array().unwrap();
    let of_step: Vec<_> = parts
        .iter()
        .filter_map(|part| part["step"].as_u64())
        .collect();
    assert_eq!(
        of_step.len(),
        2,
        "the kill and the start have parts of their own: {of_step:?}"
    );
    let of_group = |name: &str| {
        let clients = parts
            .iter()
            .flat_map(|part| part["clients"].as_array().unwrap());
        let of_group = clients.filter(|client| client["group"] == name).cloned();
        of_group.collect::<Vec<serde_json::Value>>()
    };
    let sum = |name: &str, key: &str| {
        of_group(name)
            .iter()
            .map(|client| client[key].as_u64().unwrap())
            .sum::<u64>()
    };
    assert_eq!(sum("steady", "requests"), ours);
    let mut sizes = Vec::new();
    for (name, topics, partitions) in [
        ("all-topics", 1, 3),
        ("no-topics", 0, 0),
        ("one-topic", 1, 3),
    ] {
        let group = named(&results.run["requesters"], name);
        let count = |key: &str| group[key].as_u64().unwrap();
        let brokers = requests_in_logs(results, name).values().sum::<u64>();
        let sent = count("sent");
        let failed = count("failed");
        let unlogged = count("requesters") * UNLOGGED_RESPONSES_MAX;
        assert_eq!(
            (sent, count("ok")),
            (count("due"), sent - failed),
            "{group}"
        );
        assert!(
            brokers <= sent && sent <= brokers + failed + unlogged,
            "{name}: brokers {brokers}, ours {sent}, of which {failed} cut off"
        );
        assert_eq!(
            (sum(name, "requests"), sum(name, "response_bytes")),
            (sent, count("response_bytes"))
        );
        assert!(
            of_group(name)
                .iter()
                .any(|client| client["round_trip"]["p99_us"].as_u64() > Some(0)),
            "{name}"
        );
        assert_eq!(
            (count("topics_max"), count("partitions_max")),
            (topics, partitions),
            "{name}"
        );
        sizes.push(count("response_bytes_per_answer"));
    }
    assert!(
        sizes[0] >= sizes[2] && sizes[2] > sizes[1],
        "all topics, none, one: {sizes:?}"
    );
    if cfg!(target_os = "linux") {
        let nodes = parts
            .iter()
            .flat_map(|part| part["brokers"].as_array().unwrap());
        let worst = nodes
            .filter_map(|node| node["cpu_percent_max"].as_f64())
            .fold(0.0, f64::max);
        assert!(worst > 1.0, "a broker under load uses some CPU: {worst} %");
    }
}

/// The delay is attributed to the killed broker's session, every layer was observed, and none
/// before the layers it depends on.
fn assert_layers(results: &Results, kill: &Value) {
    assert_eq!(
        (
            kill["held"]["layer"].as_str(),
            kill["held"]["is_stuck"].as_bool()
        ),
        (Some("detected"), Some(false)),
        "{kill}"
    );
    let stages = kill["waterfall"]["stages"].as_array().unwrap();
    // One dependency chain: the metadata record, its commit, the new leader's readiness, and the
    // last of the first acks.
    let mut last_ms = kill["began_ms"].as_i64().unwrap();
    for layer in ["detected", "committed", "servable", "delivery"] {
        let of_layer = stages
            .iter()
            .filter(|stage| stage["layer"] == layer)
            .filter_map(|stage| stage["time_ms"].as_i64());
        // A partition whose leader survives has no `servable` stage.
        let Some(time_ms) = of_layer.max() else {
            continue;
        };
        assert!(
            time_ms >= last_ms,
            "{layer} at {time_ms} ms, what it depends on at {last_ms} ms: {stages:?}"
        );
        last_ms = time_ms;
    }
    let rows = results.rows("layers.csv");
    let seen: BTreeSet<&str> = rows.iter().map(|row| row["layer"].as_str()).collect();
    let all = [
        "broker_cache",
        "client_cache",
        "committed",
        "delivery",
        "detected",
        "fetched",
        "route",
        "servable",
    ];
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), all);
    let incident = results
        .rows_with("incidents.csv", "name", "kill broker 2")
        .remove(0);
    assert_eq!(
        ["cause", "node", "stalled_pairs"].map(|column| &incident[column]),
        ["session_timeout", "2", "30"],
        "{incident:?}"
    );
}

/// The nodes that were observed down. Asserts that they have no metrics while down, and that
/// running nodes do.
fn nodes_down(results: &Results) -> BTreeSet<String> {
    let rows = results.rows("brokers.csv");
    let (down, up): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row["state"] == "exited");
    assert!(
        down.iter()
            .all(|row| row["memory_bytes"].is_empty() && row["leaders"].is_empty()),
        "{down:?}"
    );
    for (column, least) in [
        ("memory_bytes", 50_000_000),
        ("network_rx_bytes", 1_000),
        ("leaders", 2),
        ("log_end_offset_sum", 100),
    ] {
        let most = up
            .iter()
            .filter_map(|row| row[column].parse::<u64>().ok())
            .max();
        assert!(most >= Some(least), "{column}: {most:?}");
    }
    down.into_iter()
        .map(|mut row| row.remove("node").unwrap())
        .collect()
}
