//! The Java engine on real brokers: its metrics match the brokers' logs, and its container is
//! always removed.

use std::process::Command;

use crate::program::{KeptCluster, Running, leftovers, run_command, run_text_once};
use crate::results::{Results, has_written, requests_in_logs, run_json};
use crate::support;

/// The Java group in the plan of `kill`. It starts after the baseline, because a cold JVM could
/// make the baseline late.
pub(crate) const GROUP: &str = r#"
[[producers]]
name = "java"
engine = "java"
count = 2
topics = ["orders"]
rate = "8/s"
active = { from = "8s" }
arrivals = "poisson"
record = { size = "100 B", keys = 100 }
"#;

/// A plan with one group of Java clients, which send until the test ends the run.
fn plan(load: &str) -> String {
    format!(
        r#"
name = "java"

[cluster]
nodes = 1

[[topic]]
name = "orders"
partitions = 2
replication = 1

[[producers]]
name = "java"
engine = "java"
topics = ["orders"]
record = {{ size = "100 B", keys = 100 }}
{load}

[phases]
warmup = "2s"
steady = "120s"
"#
    )
}

/// Asserts that the group's Metadata request count matches the brokers' logs, and that its process
/// is measured.
pub(crate) fn assert_counted(results: &Results) {
    let requests = &results.group("java")["metadata_requests"];
    let ours = requests["total"].as_u64().unwrap();
    let theirs: u64 = requests_in_logs(results, "java").values().sum();
    let outcomes = requests["by_outcome"].as_object().unwrap();
    let cut_off: u64 = outcomes
        .iter()
        .filter(|(outcome, _)| *outcome != "updated")
        .map(|(_, count)| count.as_u64().unwrap())
        .sum();
    assert!(
        theirs > 0 && theirs <= ours && ours <= theirs + cut_off,
        "brokers {theirs}, ours {ours}, of which {cut_off} cut off"
    );
    assert_eq!(
        requests["by_reason"]["unknown"], ours,
        "the client does not say why"
    );
    assert!(
        requests["request_bytes"].is_null(),
        "nor how large they are"
    );
    let process = &results.group("java")["process"];
    assert!(
        process["cpu_seconds"].as_f64().unwrap() > 0.5
            && process["rss_bytes_max"].as_u64().unwrap() > 50 << 20,
        "{process}"
    );
}

/// The driver is compiled against each version's `kafka-clients`, and reads log events that are not
/// public API.
pub(crate) fn assert_works_with(kafka: &str) {
    let plan = plan("count = 2\nrate = \"20/s\"").replace("120s", "5s");
    let results = run_text_once(&plan, &["--kafka", kafka, "--request-log"]);
    results.assert_all_acknowledged("java");
    assert_counted(&results);
    assert_eq!(
        results.run["versions"]["java"], kafka,
        "{}",
        results.run["versions"]
    );
}

mod full {
    use super::*;

    #[tokio::test]
    async fn killing_chaos_stops_its_jvm_even_with_a_kept_cluster() {
        let _turn = support::turn(2).await;
        let folder = tempfile::tempdir().unwrap();
        let (mut command, out) = run_command(folder.path(), &plan("rate = \"max\""));
        let mut running = Running::of(command.arg("--keep"));
        running.wait_for("steady: ");
        let run = run_json(&out);
        let kept = KeptCluster(run["run_id"].as_str().unwrap().to_owned());
        let clients = format!("chaos-{}-clients-java", kept.0);
        assert!(leftovers(&run).contains(&clients));
        running.signal("KILL");
        running.end();
        support::until("the clients' container is gone", || {
            !leftovers(&run).contains(&clients)
        })
        .await;
        assert!(!leftovers(&run).is_empty(), "the cluster is kept");
    }

    #[tokio::test]
    async fn no_container_remains_after_an_interruption_or_a_jvm_kill() {
        let _turn = support::turn(2).await;
        let closed = "count = 2\nclosed = { wait = \"2s\", every = \"50ms\" }\n";
        // At this rate a record is almost always due.
        let open = "count = 2\nrate = \"10000/s\"\n";
        for (ends, load, code) in [("interrupted", open, 130), ("killed JVM", closed, 3)] {
            let folder = tempfile::tempdir().unwrap();
            let (mut command, out) = run_command(folder.path(), &plan(load));
            let mut running = Running::of(&mut command);
            running.wait_for("steady: ");
            let run = run_json(&out);
            let clients = format!("chaos-{}-clients-java", run["run_id"].as_str().unwrap());
            assert!(leftovers(&run).contains(&clients), "{:?}", leftovers(&run));
            if code == 3 {
                assert!(
                    Command::new("docker")
                        .args(["kill", &clients])
                        .status()
                        .unwrap()
                        .success()
                );
            } else {
                support::until("a producer has metadata", || {
                    has_written(&out, "facts.jsonl", "partition_count")
                })
                .await;
                running.signal("INT");
            }
            let (status, _) = running.end();
            assert_eq!(status.code(), Some(code), "{ends}: {}", running.stderr);
            assert_eq!(
                running
                    .stderr
                    .contains("the Java driver exited with code 137"),
                code == 3,
                "{}",
                running.stderr
            );
            assert_eq!(leftovers(&run), [""; 0], "{ends}");
            if code == 130 {
                let run = run_json(&out);
                let count = |name: &str| run["totals"][name].as_u64().unwrap();
                assert!(
                    count("sent") > 0 && count("sent") <= count("due"),
                    "{}",
                    run["totals"]
                );
            }
        }
    }
}
