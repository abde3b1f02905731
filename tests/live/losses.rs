//! Durability of acknowledged records: which are lost, and where. `full` makes the same assertions
//! about the shipped plans.

use std::process::Command;

use serde_json::Value;

use crate::plans::steps;
use crate::program::{Running, run_command, run_text, run_text_once, text};
use crate::results::{Results, named, number, run_json};
use crate::{audit, repeats, support};

/// A topic with one partition, and a group of the same name that sends 40 records per second to it.
fn load(name: &str, replicas: &str, topic: &str, producer: &str) -> String {
    format!(
        "[[topic]]\nname = '{name}'\nassignment = [{replicas}]\nconfig = {{ {topic} \
         }}\n[[producers]]\nname = '{name}'\ntopics = ['{name}']\nrate = '40/s'\nconfig = {{ \
         {producer} }}\n"
    )
}

#[tokio::test]
async fn records_are_lost_with_acks_1_and_in_an_unclean_election_and_nowhere_else() {
    let _turn = support::turn(4).await;
    lose_records(support::KAFKA);
}

/// Broker 3 is stopped, and broker 2 is paused for less than its session timeout. Then broker 1,
/// which leads all topics, is killed.
pub(crate) fn lose_records(kafka: &str) {
    let plan = [
        "name = 'losses'\n[cluster]\nbrokers = 3\ncontrollers = 1\nconfig = { \
         'broker.session.timeout.ms' = 9000 }\n",
        "[phases]\nwarmup = '3s'\nsteady = '3s'\nrecovery = '0s'\n",
        &load(
            "hasty",
            "[1, 2]",
            "'min.insync.replicas' = 1",
            "acks = 1, 'enable.idempotence' = false",
        ),
        &load(
            "patient",
            "[1, 2]",
            "'min.insync.replicas' = 2",
            "acks = 'all'",
        ),
        &load(
            "unclean",
            "[1, 3]",
            "'min.insync.replicas' = 1, 'unclean.leader.election.enable' = true",
            "acks = 'all'",
        ),
        &load(
            "clean",
            "[1, 3]",
            "'min.insync.replicas' = 1",
            "acks = 'all'",
        ),
        "[[consumers]]\nname = 'of-unclean'\ntopics = ['unclean']\n[[consumers]]\nname = \
         'of-hasty'\ntopics = ['hasty']\n",
        &steps([
            "stop = { broker = 3 }",
            "pause = { broker = 2 }",
            "wait = { for = '3s' }",
            "kill = { broker = 1 }",
            "unpause = { broker = 2 }",
            "start = { broker = 3 }",
            "wait = { for = 'leader-of(hasty/0)', is = 2 }",
            "wait = { for = 'leader-of(unclean/0)', is = 3 }",
            "start = { broker = 1 }",
            "wait = { for = 'isr-full' }",
            "wait = { for = 'clients-recovered' }",
        ]),
    ];
    // The kill can also make `hasty`, which is not idempotent, repeat or reorder batches.
    let results = repeats::until_on_time(
        &["records.lost", "records.duplicated", "records.out-of-order"],
        |_| {
            let results = run_text_once(&plan.concat(), &["--kafka", kafka]);
            assert_lost_with_acks_1(&results);
            assert_lost_in_an_unclean_election(&results, 3);
            let mut idempotent = results.run["audit"]["groups"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|group| group["name"] != "hasty");
            assert!(
                idempotent.all(|group| group["duplicated"] == 0 && group["out_of_order"] == 0),
                "{}",
                results.run["audit"]
            );
            results
        },
    );
    results.assert_verdict("FAIL", 1);
    let reasons = results.run["reasons"].to_string();
    let losing = ["hasty", "patient", "unclean", "clean"]
        .map(|group| reasons.contains(&format!("`{group}` lost")));
    assert_eq!(losing, [true, false, true, false], "{reasons}");
    let found = |group| {
        named(&results.run["audit"]["groups"], group)["found"]
            .as_f64()
            .unwrap()
    };
    // The records that `hasty` lost were never committed, so no consumer saw them.
    let reader = named(&results.run["consumers"], "of-hasty");
    assert_eq!(
        (
            reader["records"].as_f64(),
            &reader["errors"]["LOG_TRUNCATION"]
        ),
        (Some(found("hasty")), &Value::Null),
        "{reader}"
    );
    let reader = named(&results.run["consumers"], "of-unclean");
    assert_eq!(
        (&reader["errors"]["LOG_TRUNCATION"], &reader["errors"]["1"]),
        (&1.into(), &Value::Null),
        "{reader}"
    );
    // The kill can fall between a record's fetch and its acknowledgement: allow one second of
    // records.
    let truncated = reader["records"].as_f64().unwrap() - found("unclean");
    assert!(
        (truncated - lost(&results, "unclean")).abs() <= 40.0,
        "{reader}"
    );
}

const DISK_FULL: &str = r#"
name = "disk-full"

[cluster]
nodes = 2
disk = { broker = 2, size = "16 MiB" }
config = { "replica.lag.time.max.ms" = 4000 }

[[topic]]
name = "orders"
assignment = [[1, 2], [1, 2]]

[[producers]]
name = "steady"
topics = ["orders"]
rate = "20/s"
record = { size = "1 kB", keys = 100 }
config = { acks = "all", "request.timeout.ms" = 6000 }

[phases]
warmup = "4s"
steady = "0s"
recovery = "10s"
"#;

const DISK_RESTART: &str = r#"
name = "disk-restart"
cluster = { nodes = 2, disk = { broker = 2, size = "16 MiB" } }
topic = [{ name = "orders", assignment = [[1, 2], [1, 2]], config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "steady", topics = ["orders"], rate = "20/s", record = { size = "100 B", keys = 100 } }]
phases = { warmup = "1s", steady = "2s", recovery = "0s" }
"#;

/// The number of records that a group lost. Asserts that `lost.csv` agrees.
fn lost(results: &Results, group: &str) -> f64 {
    audit::assert_complete(results);
    let listed = results
        .rows_with("lost.csv", "group", group)
        .iter()
        .map(|row| number(row, "records"))
        .sum();
    assert_eq!(
        named(&results.run["audit"]["groups"], group)["lost"],
        listed
    );
    listed
}

/// The audit's entries for a topic's lost records.
fn losses<'a>(results: &'a Results, topic: &str) -> Vec<&'a Value> {
    let losses: Vec<_> = results.run["audit"]["lost"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|loss| loss["topic"] == topic)
        .collect();
    assert!(!losses.is_empty(), "nothing of {topic} is lost");
    losses
}

/// Asserts that a group lost the records acknowledged between the follower's removal and the
/// leader's kill. The lower bound counts the whole seconds between the two; the upper bound counts
/// every second that overlaps them, and the one before.
fn assert_lost_since(results: &Results, group: &str, action: &str) {
    let gone = results.step(action);
    let kill = results.step("kill");
    let seconds = results.rows_with("seconds.csv", "group", group);
    let acknowledged = |from_ms: f64, until_ms: f64| -> f64 {
        seconds
            .iter()
            .filter(|row| (from_ms..until_ms).contains(&(number(row, "second") * 1e3)))
            .map(|row| number(row, "ok"))
            .sum()
    };
    // A fetch that was pending when the follower was paused still gets its response, within
    // `replica.fetch.wait.max.ms`.
    let least = acknowledged(
        number(&gone, "acknowledged_ms") + 500.0,
        number(&kill, "requested_ms") - 1e3,
    )
    .max(1.0);
    let most = acknowledged(
        number(&gone, "requested_ms") - 2e3,
        number(&kill, "observed_ms"),
    );
    let lost = lost(results, group);
    assert!(
        (least..=most).contains(&lost),
        "{group} lost {lost}, not {least} to {most}"
    );
}

/// `hasty` loses the records that its paused follower missed, in a clean election; `patient` loses
/// nothing.
pub(crate) fn assert_lost_with_acks_1(results: &Results) {
    assert_lost_since(results, "hasty", "pause");
    assert_eq!(lost(results, "patient"), 0.0);
    for loss in losses(results, "hasty") {
        assert_eq!(
            (&loss["leader"], &loss["is_unclean"]),
            (&2.into(), &false.into()),
            "{loss}"
        );
    }
}

/// `unclean` loses the records that `leader` missed while it was stopped; `clean` loses nothing.
pub(crate) fn assert_lost_in_an_unclean_election(results: &Results, leader: i32) {
    assert_lost_since(results, "unclean", "stop");
    assert_eq!(lost(results, "clean"), 0.0);
    for loss in losses(results, "unclean") {
        assert_eq!(
            (&loss["leader"], &loss["is_unclean"]),
            (&leader.into(), &true.into()),
            "{loss}"
        );
        assert!(
            loss["in_words"]
                .as_str()
                .unwrap()
                .contains("although it was not in sync"),
            "{loss}"
        );
    }
}

/// Nothing is lost. Broker 2's replica leaves the ISR at once, but records stall for
/// `replica.lag.time.max.ms` and at most until the request that is waiting then times out.
pub(crate) fn assert_stalled_by_a_full_disk(
    results: &Results,
    lag_max_ms: f64,
    request_timeout_ms: f64,
) {
    audit::assert_nothing_lost(results);
    results.assert_all_acknowledged("steady");
    let records = results.events(&["controller_record"]);
    assert!(
        records.iter().any(|event| event["isr"]
            .as_array()
            .is_some_and(|isr| !isr.contains(&2.into()))),
        "no ISR shrinks"
    );
    let longest = results.run["outside_steps"][0]["outage_ms"]["max"]
        .as_f64()
        .unwrap();
    assert!(
        (lag_max_ms - 1e3..lag_max_ms + request_timeout_ms + 1e3).contains(&longest),
        "{longest} ms"
    );
}

mod full {
    use super::*;

    /// Each log directory has one partition, and neither accepts writes until broker 2 has caught
    /// up.
    #[tokio::test]
    async fn a_broker_rejoins_with_an_empty_disk() {
        let _turn = support::turn(2).await;
        let steps = steps([
            "kill = { broker = 2 }",
            "start = { broker = 2 }",
            "wait = { for = 'isr-full' }",
            "wait = { for = 'clients-recovered' }",
        ]);
        let results = run_text(&format!("{DISK_RESTART}{steps}"), &[]);
        results.assert_passed();
        results.assert_all_acknowledged("steady");
        audit::assert_nothing_lost(&results);
    }

    #[tokio::test]
    async fn a_full_log_directory_loses_nothing_and_stalls_what_it_only_follows() {
        let _turn = support::turn(2).await;
        let folder = tempfile::tempdir().unwrap();
        let (mut command, out) = run_command(folder.path(), DISK_FULL);
        let mut running = Running::of(&mut command);
        running.wait_for("recovery");
        let node = format!("chaos-{}-2", run_json(&out)["run_id"].as_str().unwrap());
        let fill = [
            "exec",
            &node,
            "dd",
            "if=/dev/zero",
            "of=/tmp/kafka-small-disk/filler",
            "bs=1M",
            "count=17",
        ];
        let filled = text(&Command::new("docker").args(fill).output().unwrap());
        assert!(filled.contains("No space left"), "{filled}");
        let results = running.results(&out).owning(folder);
        results.assert_passed();
        assert_stalled_by_a_full_disk(&results, 4e3, 6e3);
    }
}
