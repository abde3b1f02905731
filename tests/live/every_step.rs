//! Steps on real brokers, combined in one plan because a cluster takes ten seconds to start. The
//! resulting metadata log must decode as it does with Kafka's own tool.

use crate::plans::steps;
use crate::program::{KeptCluster, leftovers, run_text};
use crate::support;

/// The plan up to its steps.
const HEAD: &str = r#"
name = "every-step"
about = "Steps one after the other, for tests."

[cluster]
kafka = "4.3.0"
brokers = 3
controllers = 1
config = { "controller.quorum.append.linger.ms" = 0 }

[[topic]]
name = "orders"
assignment = [[1, 2], [2, 3], [3, 1]]

# A step does not wait for the confirmation of the one before, so steps that would undo each other have separate topics.
[[topic]]
name = "configured"
assignment = [[1]]
config = { "retention.ms" = 600000 }

[[topic]]
name = "reshaped"
assignment = [[1]]

[[topic]]
name = "moved"
assignment = [[1, 2]]

[[topic]]
name = "reordered"
assignment = [[2, 3]]

# Has a leader once broker 3 is unfenced.
[[topic]]
name = "only-3"
assignment = [[3]]

# Is led by broker 1 once broker 2 is fenced.
[[topic]]
name = "after-2"
assignment = [[2, 1]]

[[producers]]
name = "steady"
count = 2
topics = ["orders"]
rate = "20/s"
# After `recreate-topic`, a batch that overtakes the rejected first one would stall its partition (KAFKA-15591).
config = { "max.in.flight.requests.per.connection" = 1 }

[phases]
warmup = "1s"
steady = "2s"
recovery = "1s"
"#;

/// Each action, and a part of the detail that its observation must contain.
const STEPS: &[(&str, &str)] = &[
    (
        "limit = { broker = \"leader-of(orders/1)\", cpus = 0.5, memory = \"640 MiB\" }",
        "container limits: 0.5 cores, 640 MiB",
    ),
    (
        "limit = { broker = 2, cpus = \"none\", memory = \"none\" }",
        "container limits: no CPU limit, 768 MiB",
    ),
    (
        "quota = { produce = \"10 MB/s\", fetch = \"20 MB/s\" }",
        "have the quotas: produce 10.0 MB/s, fetch 20.0 MB/s",
    ),
    (
        "config = { topic = \"moved\", set = { \"retention.ms\" = 600000, \
         \"min.cleanable.dirty.ratio\" = \"0.40\" } }",
        "confirmed by broker 1, 2, 3",
    ),
    (
        "config = { broker = \"leader-of(orders/2)\", set = { \"num.io.threads\" = 6 } }",
        "confirmed by broker 3",
    ),
    (
        "config = { topic = \"configured\", unset = [\"retention.ms\"] }",
        "confirmed by broker 1, 2, 3",
    ),
    ("recreate-topic = { topic = \"orders\" }", "topic id "),
    (
        "recreate-topic = { topic = \"reshaped\", config = { \"min.insync.replicas\" = 1 } }",
        "topic id ",
    ),
    // Brokers apply the metadata log in order: once they show this topic, they show all changes
    // before it.
    (
        "create-topic = { name = \"frail\", assignment = [[2, 3]] }",
        "seen by broker 1, 2, 3",
    ),
    (
        "wait = { for = \"leader-of(frail/0)\", is = 2 }",
        "seen by broker 1, 2, 3",
    ),
    (
        "wait = { for = \"caught-up\" }",
        "have fetched the metadata log up to offset",
    ),
    (
        "repeat = { times = 2, steps = [{ at = \"0s\", wait = { for = \"500ms\" } }] }",
        "",
    ),
    (
        "disconnect = { broker = \"leader-of(orders/0)\" }",
        "the container is disconnected",
    ),
    ("wait = { for = \"1s\" }", ""),
    ("connect = { broker = 1 }", "responds"),
    ("add-broker = {}", "seen by broker 1, 2, 3, 5"),
    ("wait = { for = \"isr-full\" }", "seen by broker 1, 2, 3"),
    (
        "reassign = { topic = \"moved\", partition = 0, to = [5, 2] }",
        "seen by broker 1, 2, 3, 5",
    ),
    (
        "reassign = { topic = \"orders\", brokers = [2, 3, 5] }",
        "seen by broker 1, 2, 3, 5",
    ),
    (
        "wait = { for = \"leader-of(moved/0)\", is = 5 }",
        "seen by broker 1, 2, 3, 5",
    ),
    (
        "wait = { for = \"leader-of(orders/0)\", is = 2 }",
        "seen by broker 1, 2, 3, 5",
    ),
    ("wait = { for = \"isr-full\" }", "seen by broker 1, 2, 3, 5"),
    // Reordering the replicas changes the preferred leader but not the current leader.
    (
        "reassign = { topic = \"reordered\", partition = 0, to = [3, 2] }",
        "seen by broker 1, 2, 3, 5",
    ),
    (
        "elect-leaders = { topic = \"reordered\" }",
        "seen by broker 1, 2, 3, 5",
    ),
    (
        "wait = { for = \"leader-of(reordered/0)\", is = 3 }",
        "seen by broker 1, 2, 3, 5",
    ),
    ("wait = { for = \"1s\" }", ""),
    // Creates a leaderless partition: its last in-sync replica is down, and the other replica has
    // left the ISR.
    ("kill = { broker = 3 }", "exit code 137"),
    (
        "wait = { for = \"leader-of(reordered/0)\", is = 2 }",
        "seen by broker 1, 2, 5",
    ),
    ("kill = { broker = 2 }", "exit code 137"),
    ("start = { broker = 3 }", "responds"),
    (
        "wait = { for = \"leader-of(only-3/0)\", is = 3 }",
        "seen by broker 1, 3, 5",
    ),
    (
        "wait = { for = \"leader-of(after-2/0)\", is = 1 }",
        "seen by broker 1, 3, 5",
    ),
    (
        "elect-leaders = { topic = \"frail\", partition = 0, election = \"unclean\" }",
        "seen by broker 1, ",
    ),
    ("start = { broker = 2 }", "responds"),
    ("wait = { for = \"isr-full\" }", "seen by broker 1, 2, 3, 5"),
    (
        "add-partitions = { topic = \"orders\", to = 4 }",
        "seen by broker 1, 2, 3, 5",
    ),
    (
        "wait = { for = \"leader-of(orders/3)\" }",
        "seen by broker 1, 2, 3, 5",
    ),
    ("wait = { for = \"1s\" }", ""),
    ("pause = { broker = 5 }", "the container is paused"),
    ("unpause = { broker = 5 }", "responds"),
    (
        "link = { from = 5, to = 4, fault = \"black-hole\" }",
        "node 5 has no route to node 4",
    ),
    (
        "link = { from = 5, to = 4, fault = \"none\" }",
        "node 5 has a route to node 4",
    ),
    (
        "restart = { broker = 5, how = \"kill\", down = \"1s\" }",
        "",
    ),
    ("wait = { for = \"isr-full\" }", "seen by broker 1, 2, 3, 5"),
    (
        "rolling = { restart = \"stop\", brokers = [5], down = \"1s\", then = \
         \"clients-recovered\" }",
        "",
    ),
    ("wait = { for = \"isr-full\" }", "seen by broker 1, 2, 3, 5"),
    (
        "delete-topic = { topic = \"frail\" }",
        "seen by broker 1, 2, 3, 5",
    ),
];

/// The only controller. Brokers are numbered first.
const CONTROLLER: i32 = 4;

#[tokio::test(flavor = "multi_thread")]
async fn every_step_completes_and_is_observed() {
    // A step adds the fifth node.
    let _turn = support::turn(5).await;
    let results = run_text(
        &format!("{HEAD}\n{}", steps(STEPS.iter().map(|(action, _)| *action))),
        &["--keep"],
    );
    let kept = KeptCluster(results.run["run_id"].as_str().unwrap().to_owned());
    crate::descriptions::assert_ignored(&results);
    let (parts, rows): (Vec<_>, Vec<_>) = results
        .rows("steps.csv")
        .into_iter()
        .partition(|row| !row["parent"].is_empty());
    for part in &parts {
        assert_eq!(part["outcome"], "done", "{part:?}");
    }
    let acts: Vec<_> = parts
        .iter()
        .filter(|part| part["action"] != "wait")
        .map(|part| part["action"].as_str())
        .collect();
    assert_eq!(
        acts,
        ["kill", "start", "stop", "start"],
        "parts of restart and rolling"
    );
    for ((action, seen), row) in STEPS.iter().zip(&rows) {
        assert_eq!(row["outcome"], "done", "{action}: {row:?}");
        assert!(row["detail"].contains(seen), "{action}: {row:?}");
        if ["restart", "rolling", "repeat"].contains(&row["action"].as_str()) {
            // Only their sub-steps are acknowledged and observed.
            continue;
        }
        let [requested, acknowledged, observed] =
            ["requested_ms", "acknowledged_ms", "observed_ms"]
                .map(|name| row[name].parse::<f64>().unwrap());
        assert!(
            requested <= acknowledged && acknowledged <= observed,
            "{action}: {row:?}"
        );
    }
    assert_eq!(rows.len(), STEPS.len(), "{rows:?}");
    let bootstrap = kept.listener(1, "9094/tcp");
    let controller = kept.listener(CONTROLLER, "9093/tcp");
    crate::tail::assert_matches_dump(
        bootstrap,
        controller,
        &format!("chaos-{}-{CONTROLLER}", kept.0),
    )
    .await;
    drop(kept);
    assert_eq!(leftovers(&results.run), [""; 0]);
}
