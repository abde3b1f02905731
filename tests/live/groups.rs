//! Consumer groups and transactions on a real broker, checked against the coordinator's log and
//! Kafka's own tool.

use std::process::Command;

use serde_json::{Value, json};

use crate::plans::one_node;
use crate::program::{KeptCluster, Running, leftovers, run_command, run_text_once, text};
use crate::repeats;
use crate::results::{Results, named, number};
use crate::support;

pub(crate) const PROTOCOLS: &str = include_str!("../data/groups/protocols.toml");

pub(crate) fn group<'a>(run: &'a Value, name: &str) -> &'a Value {
    named(&run["consumer_groups"], name)
}

fn count(group: &Value, field: &str) -> u64 {
    group[field]
        .as_u64()
        .unwrap_or_else(|| panic!("no {field} in {group}"))
}

/// The impact of the named incident on a group.
fn impact<'a>(results: &'a Results, incident: &str, name: &str) -> &'a Value {
    group(named(&results.run["incidents"], incident), name)
}

fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker").args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

/// The process IDs of a run's librdkafka members whose names match a pattern.
pub(crate) fn members(running: &Running, pattern: &str) -> Vec<String> {
    let found = Command::new("pgrep")
        .args([
            "-P",
            &running.pid().to_string(),
            "-f",
            &format!("member -- {pattern}"),
        ])
        .output()
        .unwrap();
    text(&found).split_whitespace().map(str::to_owned).collect()
}

/// Runs [`PROTOCOLS`] or a variant of it.
pub(crate) fn check_protocols(plan: &str) {
    repeats::until_on_time(&["group.reprocessed"], |_| {
        with_protocols_checked(run_text_once(plan, &["--keep"]))
    })
    .assert_passed();
}

/// Also removes the kept cluster.
fn with_protocols_checked(results: Results) -> Results {
    let kept = KeptCluster(results.run["run_id"].as_str().unwrap().to_owned());
    let broker = format!("chaos-{}-1", kept.0);
    let log = docker(&["logs", "--until", &closing_time(&results), &broker]);
    for (name, revoked) in [
        ("eager", 12),
        ("cooperative", 4),
        ("static", 12),
        ("kip848", 4),
        ("sync", 12),
    ] {
        let totals = group(&results.run, name);
        let kill = impact(&results, &format!("kill member {name}/0"), name);
        assert_eq!(
            impact(&results, &format!("scale group {name} to 3"), name)["revoked"],
            revoked,
            "{name}"
        );
        assert_eq!(kill["cause"], "member_session_timeout", "{kill}");
        assert!(count(totals, "commits") > 0, "{totals}");
        let pauses = results.rows_with("group-pauses.csv", "group", name);
        assert_eq!(
            pauses
                .iter()
                .filter(|pause| pause["cause"] == "member_session_timeout")
                .count(),
            4,
            "{pauses:?}"
        );
        assert_eq!(
            count(totals, "rebalances"),
            logged_rebalances(&log, name, count(totals, "initial_generation")),
            "{name}"
        );
        assert_eq!(
            json!([
                totals["skipped"],
                totals["out_of_order"],
                totals["truncated"],
                totals["two_owners"]
            ]),
            json!([0, 0, 0, 0])
        );
        assert_eq!(
            results.run["totals"]["ok"],
            count(totals, "processed") - count(totals, "reprocessed") + count(totals, "unread")
        );
    }
    assert_eq!(
        impact(&results, "stop member static/1", "static")["rebalances"],
        0
    );
    assert!(
        count(
            impact(&results, "kill member eager/0", "eager"),
            "reprocessed"
        ) > 0,
        "auto commit repeats records"
    );
    assert_lag_equals_kafkas(&results, &broker);
    results
}

/// Stopping the members at the end causes rebalances that are not counted.
fn closing_time(results: &Results) -> String {
    let closing = results
        .events(&["consumer_group"])
        .into_iter()
        .find(|event| event["event"] == "closing")
        .unwrap();
    let steady: jiff::Timestamp = results.run["steady_at"].as_str().unwrap().parse().unwrap();
    (steady + jiff::SignedDuration::from_micros(closing["time_us"].as_i64().unwrap())).to_string()
}

fn logged_rebalances(log: &str, name: &str, initial: u64) -> u64 {
    let prefixes = [
        format!("Stabilized group {name} generation "),
        format!("[GroupId {name}] Bumped group epoch to "),
    ];
    let numbers = prefixes.iter().flat_map(|prefix| log.split(prefix).skip(1));
    numbers
        .filter(|rest| {
            rest.split([' ', '.'])
                .next()
                .unwrap()
                .parse::<u64>()
                .unwrap()
                > initial
        })
        .count() as u64
}

fn assert_lag_equals_kafkas(results: &Results, broker: &str) {
    let tool = [
        "/opt/kafka/bin/kafka-run-class.sh",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    ];
    let arguments = [
        "--bootstrap-server",
        "localhost:9092",
        "--describe",
        "--group",
        "idle",
    ];
    let described = docker(
        &[
            &["exec", "-e", "KAFKA_HEAP_OPTS=-Xmx128m", broker][..],
            &tool,
            &arguments,
        ]
        .concat(),
    );
    let rows = described.lines().filter(|line| line.starts_with("idle "));
    let lag: u64 = rows
        .map(|row| {
            row.split_whitespace()
                .nth(5)
                .unwrap()
                .parse::<u64>()
                .unwrap()
        })
        .sum();
    let idle = group(&results.run, "idle");
    assert!(lag > 0, "{described}");
    assert_eq!(
        ["final_committed_lag", "final_lag", "unread", "skipped"].map(|field| count(idle, field)),
        [lag, lag, lag, 0]
    );
}

#[tokio::test]
async fn rebalances_and_lag_agree_with_kafka() {
    let _turn = support::turn(2).await;
    check_protocols(PROTOCOLS);
}

#[tokio::test]
async fn transactions_of_both_engines_are_atomic_and_exactly_once() {
    // Three JVMs, and four librdkafka processes that count as one more.
    let _turn = support::turn(4).await;
    let run = |_| {
        with_transactions_checked(run_text_once(
            include_str!("../data/groups/transactions.toml"),
            &[],
        ))
    };
    repeats::until_on_time(&["group.reprocessed", "group.aborted-seen"], run).assert_passed();
}

fn with_transactions_checked(results: Results) -> Results {
    crate::descriptions::assert_ignored(&results);
    let run = &results.run;
    let processed =
        |group| count(group, "processed") - count(group, "reprocessed") + count(group, "unread");
    for name in ["librdkafka-writer", "java-writer"] {
        let counts = &run["transactions"][name];
        results.assert_all_acknowledged(name);
        assert_eq!(
            count(counts, "aborted"),
            (count(counts, "committed") + count(counts, "aborted")) / 4,
            "{name}"
        );
        assert_eq!(
            json!([counts["not_atomic"], counts["indeterminate"]]),
            json!([0, 0]),
            "{name}"
        );
    }
    let uncommitted = group(run, "uncommitted");
    assert!(
        count(uncommitted, "aborted_seen") > 0
            && run["totals"]["ok"] == count(uncommitted, "processed"),
        "{uncommitted}"
    );
    for copier in [group(run, "c"), group(run, "java")] {
        assert_eq!(
            [
                "output_duplicated",
                "output_lost",
                "skipped",
                "aborted_seen",
                "truncated"
            ]
            .map(|field| count(copier, field)),
            [0; 5]
        );
        assert_eq!(
            processed(copier),
            processed(uncommitted) - count(uncommitted, "aborted_seen"),
            "{copier}"
        );
        assert!(
            count(copier, "reprocessed") > 0 && count(copier, "rebalances") >= 2,
            "{copier}"
        );
    }
    assert!(
        count(group(run, "reader"), "processed") > 0
            && count(group(run, "reader"), "longest_blocked_ms") > 0
    );
    assert_eq!(
        (&run["audit"]["totals"]["found"], &run["audit"]["foreign"]),
        (&run["totals"]["ok"], &json!(0)),
        "copies are not counted"
    );
    assert_eq!(leftovers(run), [""; 0]);
    results
}

mod full {
    use super::*;

    #[tokio::test]
    async fn members_that_crash_hang_or_print_garbage_are_named_and_results_are_kept() {
        let _turn = support::turn(1).await;
        let folder = tempfile::tempdir().unwrap();
        let plan = one_node(
            "0s",
            "[[consumer-groups]]\nname = \"g\"\ncount = 3\ntopics = [\"orders\"]",
        )
        .replace("\"1s\"", "\"6s\"");
        let (mut command, out) = run_command(folder.path(), &plan);
        let mut running = Running::of(&mut command);
        running.wait_for("warm-up");
        let [crashed, hung, noisy] =
            ["g/0", "g/1", "g/2"].map(|name| members(&running, name).remove(0));
        std::fs::write(format!("/proc/{crashed}/fd/2"), "out of <memory>\n").unwrap();
        std::fs::write(format!("/proc/{noisy}/fd/1"), "not an event\n").unwrap();
        for (signal, pid) in [("-KILL", &crashed), ("-STOP", &hung)] {
            assert!(
                Command::new("kill")
                    .args([signal, pid])
                    .status()
                    .unwrap()
                    .success()
            );
        }
        let results = running.results(&out);
        results.assert_verdict("UNKNOWN", 4);
        for (code, parts) in [
            (
                "member_crashed",
                ["`g/0` exited with code 137", "out of <memory>"],
            ),
            ("member_unresponsive", ["`g/1`", "reported nothing"]),
            (
                "member_invalid_output",
                ["`g/2` wrote an invalid line", "not an event"],
            ),
        ] {
            let at = results.run["reason_codes"]
                .as_array()
                .unwrap()
                .iter()
                .position(|found| found == code)
                .expect(code);
            assert!(
                parts
                    .iter()
                    .all(|part| results.run["reasons"][at].as_str().unwrap().contains(part)),
                "{}",
                results.run["reasons"]
            );
        }
        results.assert_all_acknowledged("lone");
        assert!(number(results.rows("group-lag.csv").last().unwrap(), "lag") > 0.0);
        assert!(
            results
                .text("report.html")
                .contains("out of &lt;memory&gt;")
        );
    }
}
