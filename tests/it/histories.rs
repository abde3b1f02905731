//! Judges recorded runs of real programs again. Their archives hold the applications' histories,
//! and none of the events derived from them.
//!
//! The expected results come from the programs' own logs, and from the public reports of their
//! bugs.

mod incidents;
mod instances;
mod last_failures;
mod own_delays;
mod own_verdicts;
mod problems;
mod programs;
mod referee;
mod settings;
mod twins;
mod unanswered;

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::{chaos, text};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/apps/histories");

fn unpack(name: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let archive = format!("{FOLDER}/{name}.tar.xz");
    let output = Command::new("tar")
        .args(["-xJf", &archive, "--strip-components=1"])
        .current_dir(&folder)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "cannot unpack {archive}: {}",
        text(&output)
    );
    for plain in Vec::from_iter(
        fs::read_dir(folder.path().join("apps"))
            .unwrap()
            .map(|entry| entry.unwrap().path()),
    ) {
        let mut compressed = GzEncoder::new(
            File::create(plain.with_extension("jsonl.gz")).unwrap(),
            Compression::none(),
        );
        std::io::copy(&mut File::open(&plain).unwrap(), &mut compressed).unwrap();
        compressed.finish().unwrap();
    }
    folder
}

fn report(folder: &Path) -> Value {
    let output = chaos(&["report", "--json"]).arg(folder).output().unwrap();
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(&output)))
}

fn judged(name: &str) -> Value {
    crate::figures::consistent(name, unpack(name).path())
}

/// The summary, with its lines joined.
fn summary(name: &str, options: &[&str]) -> String {
    let output = chaos(&["report", "--no-html"])
        .args(options)
        .arg(unpack(name).path())
        .output()
        .unwrap();
    text(&output)
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

fn app<'a>(run: &'a Value, name: &str) -> &'a Value {
    run["apps"]
        .as_array()
        .unwrap()
        .iter()
        .find(|app| app["name"] == name)
        .expect(name)
}

/// `VERDICT BUG... [CAUSE]`, with the cause of its longest outage.
fn result(app: &Value) -> String {
    let bugs = app["bugs"]
        .as_array()
        .unwrap()
        .iter()
        .map(|bug| format!(" {}", bug["bug"].as_str().unwrap()));
    let longest = app["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .max_by_key(|impact| impact["longest_outage_ms"].as_i64());
    let cause = longest.map_or("none", |impact| impact["cause"].as_str().unwrap());
    format!(
        "{}{} [{cause}]",
        app["verdict"].as_str().unwrap(),
        String::from_iter(bugs)
    )
}

/// The results of all applications of a run, in the order of their names. A result without a cause
/// allows any.
fn check(rows: &[(&str, &[&str])]) {
    let mut wrong = Vec::new();
    for (name, expected) in rows {
        let results = Vec::from_iter(
            judged(name)["apps"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|app| app["kind"] == "process")
                .map(result),
        );
        let is_right = |(result, expected): (&String, &&str)| {
            result == expected || result.starts_with(&format!("{expected} ["))
        };
        if results.len() != expected.len() || !results.iter().zip(*expected).all(is_right) {
            wrong.push(format!("{name}: {results:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn healthy_products_pass() {
    check(&[
        ("quix-changelog-hang", &["PASS [none]"]),
        ("flink-sticky-hang", &["PASS [protocol_fault]"]),
        ("flink-open-transaction", &["PASS [none]"]),
        ("flink-exactly-once", &["PASS [member_down]"]),
        ("debezium-finite-input", &["PASS [member_down]"]),
        ("aborted-as-duplicates", &["PASS"]),
        ("streams-eos", &["PASS [no_live_replica]"]),
        ("connect", &["PASS"]),
        ("share-1node", &["PASS [member_session_timeout]"]),
        ("share-false-loss", &["PASS [none]"]),
        ("parallel-false-hang", &["PASS [none]"]),
        ("compacted-topic", &["PASS [none]", "PASS [none]"]),
        ("spring-json", &["PASS"]),
        ("arroyo", &["PASS [session_timeout]"]),
        ("bytewax", &["PASS [protocol_fault]"]),
        ("rsyslog", &["PASS [member_session_timeout]"]),
        ("pekko-commit-timer", &["PASS [none]"]),
        ("false-hang", &["PASS [unreachable_leader]"]),
        ("idle-drop", &["PASS", "PASS", "PASS [none]"]),
    ]);
}

#[test]
fn programs_that_stop_hang_with_their_cause_and_their_twins_pass() {
    check(&[
        ("sarama-muted-hang", &["HANG [application_stalled]", "PASS"]),
        (
            "kafka-python-epoch-stall",
            &["HANG request_loop [request_loop]", "PASS"],
        ),
        (
            "kafka-python-epoch-stall-backlog",
            &["HANG request_loop [request_loop]", "PASS"],
        ),
        (
            "aiokafka-dead-coordinator",
            &["HANG [application_stalled]", "PASS"],
        ),
        (
            "java-init-producer-id",
            &["HANG [application_stalled]", "PASS"],
        ),
        // The twin logged four failed sends, because sarama 1.30 retries an idempotent batch
        // without a backoff.
        (
            "cold-cluster",
            &[
                "HANG [sequence_stuck]",
                "FAIL no_retry_backoff",
                "HANG [sequence_stuck]",
                "HANG [sequence_stuck]",
            ],
        ),
        ("dead-consumer", &["HANG [application_stalled]"]),
        ("streams-dies", &["HANG [application_stalled]"]),
        ("follower-stuck", &["HANG request_loop [request_loop]"]),
        ("half-open", &["HANG [unanswered_request]"]),
        ("late-topic", &["HANG [stale_client_metadata]"]),
        ("new-partitions", &["HANG [stale_client_metadata]", "PASS"]),
        (
            "old-version",
            &["HANG [unsupported_version]", "PASS [none]"],
        ),
        ("phantom-rebalances", &["HANG [sasl_failed]", "PASS [none]"]),
        ("stale-coordinator-no-reason", &["HANG [stale_address]"]),
        ("split-loop", &["HANG [batch_too_large]", "PASS [none]"]),
    ]);
}

#[test]
fn each_client_bug_is_found_only_in_the_broken_program() {
    check(&[
        ("kafka-python-offset-reset", &["FAIL offset_jump", "PASS"]),
        (
            "java-rebalance-duplicates",
            &["PASS fetch_after_commit", "PASS"],
        ),
        ("sarama-storage-error", &["FAIL no_retry", "PASS"]),
        (
            "commit-rewind",
            &["PASS", "PASS commit_rewind", "PASS commit_rewind"],
        ),
        ("stop-hangs", &["PASS no_exit", "PASS"]),
        // Only these logged failed sends.
        ("sarama-reset", &["PASS", "FAIL no_retry", "PASS"]),
        (
            "sarama-sequence",
            &["FAIL no_retry", "FAIL no_retry", "PASS"],
        ),
        // These runs are strict.
        ("rebalance-storm", &["FAIL rebalance_loop", "PASS"]),
        ("producer-leak", &["FAIL leak", "PASS"]),
        ("recreated-skip", &["FAIL offset_jump [none]"]),
        // The plan's retention has removed records of both. The second also skips the rest, as its
        // `auto.offset.reset` says.
        ("retention", &["PASS", "FAIL"]),
    ]);
}

#[test]
fn other_failures_keep_their_verdicts() {
    check(&[
        ("kafkajs-illegal-generation", &["FAIL", "PASS"]),
        ("crashed", &["FAIL"]),
        ("same-offset", &["FAIL"]),
        ("txn-stuck", &["FAIL"]),
        ("flink-none-loss", &["FAIL"]),
        ("missing-output", &["UNKNOWN"]),
        ("silent-loss", &["UNKNOWN", "PASS"]),
        ("cert-expiry", &["UNKNOWN [tls_failed]"]),
        (
            "old-address",
            &["PASS [stale_address]", "PASS [stale_address]"],
        ),
        ("wrong-coordinator", &["PASS"]),
        // The first consumer keeps working while its commits fail.
        (
            "roll-missed-stall",
            &[
                "PASS [none]",
                "PASS",
                "PASS",
                "PASS [rebalance]",
                "PASS [none]",
            ],
        ),
    ]);
}

#[test]
fn a_cause_names_its_evidence_or_makes_no_claim() {
    for (name, expected, wrong) in [
        (
            "old-version",
            "closed the connection at each OffsetCommit request of version 1",
            "could not reach",
        ),
        (
            "cert-expiry",
            "presented a certificate that is expired",
            "had not resumed",
        ),
        (
            "old-address",
            "its coordinator, broker 1, had a new address",
            " Fix ",
        ),
        (
            "streams-dies",
            "its EndTxn request got INVALID_TXN_STATE",
            "did not end its transaction",
        ),
        (
            "split-loop",
            "Cause Broker 1 returned MESSAGE_TOO_LARGE",
            "unknown 2",
        ),
        ("false-hang", "Fix Set `socket.timeout.ms=5000`", "HANG"),
        (
            "debezium-finite-input",
            "to shop.public.orders/",
            "connect-offsets",
        ),
        ("flink-exactly-once", "was down or starting", "rebalanc"),
        (
            "offsets-min-isr",
            "__consumer_offsets/0 had an ISR of 1, below its minimum of 2",
            "socket.timeout.ms",
        ),
        (
            "connection-limit",
            "broker 1 got max.connections.per.ip=60",
            " Fix ",
        ),
        (
            "zone-loss",
            "all replicas of orders/0 are in rack a",
            "Add a replica",
        ),
        (
            "stale-coordinator-no-reason",
            "`app` stopped committing what it fetched",
            "unknown reason",
        ),
        (
            "sarama-sequence",
            "acknowledged different batches at one offset",
            "the cause is unknown",
        ),
        (
            "loss-at-final-stop",
            "when the final stop ended it",
            "is a filter",
        ),
        (
            "parallel-false-hang",
            "at 100, while it wrote outputs for later records",
            "had not resumed",
        ),
        ("busy-loop", "Warning `bad/0` used", "`fixed/0` used"),
        (
            "faust-unsupported-version",
            "had crashed the same applies to `faststream`, `nest` and `rsyslog`",
            "`faust` was not exposed",
        ),
    ] {
        let summary = summary(name, &[]);
        assert!(
            summary.contains(expected) && !summary.contains(wrong),
            "{summary}"
        );
    }
}

#[test]
fn a_broken_flow_comes_first_with_its_cause() {
    let summary = summary("flink-none-loss", &[]);
    assert!(
        summary
            .split(" Cause ")
            .next()
            .unwrap()
            .contains(" lost 139 of ")
            && !summary.contains(" 0 lost"),
        "{summary}"
    );
    let damage = &judged("flink-none-loss")["damage"][0];
    assert_eq!(
        json!([damage["records"], damage["cause"]]),
        json!([139, "committed_before_acknowledgement"])
    );
}

#[test]
fn skipped_records_are_divided_by_whether_the_log_still_had_them() {
    let skipped = |run: &Value| {
        let all = run["damage"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|damage| damage["kind"] == "skipped");
        Value::from_iter(
            all.map(|damage| json!([damage["group"], damage["cause"], damage["records"]])),
        )
    };
    // The log began at 323. `latest` had stopped at 200 and went on from 507, and `earliest` had
    // stopped at 204.
    let expected = json!([
        ["latest", "offset_reset", 507 - 323],
        ["latest", "retention", 323 - 200],
        ["earliest", "retention", 323 - 204]
    ]);
    assert_eq!(skipped(&judged("retention")), expected);
    let recreated = judged("recreated-skip");
    assert_eq!(
        (skipped(&recreated), &recreated["reason_codes"]),
        (
            json!([["app", "topic_recreated", 174]]),
            &json!(["records_skipped", "client_bug"])
        )
    );
}

#[test]
fn rebalances_are_counted_by_epoch_and_a_member_that_leaves_has_not_timed_out() {
    let run = judged("phantom-rebalances");
    assert_eq!(
        [
            &app(&run, "bad")["rebalances"],
            &app(&run, "fixed")["rebalances"]
        ],
        [0, 0]
    );
    let details = summary("rebalance-storm", &["--details"]);
    assert!(
        details.contains("member left") && !details.contains("session timeout"),
        "{details}"
    );
}

#[test]
fn the_page_charts_the_resources_of_each_instance() {
    let folder = unpack("producer-leak");
    chaos(&["report"]).arg(folder.path()).output().unwrap();
    let page = fs::read_to_string(folder.path().join("report.html")).unwrap();
    assert!(
        [
            "bad/0: CPU",
            "bad/0: memory",
            "fixed/0: threads, files and connections"
        ]
        .iter()
        .all(|title| page.contains(title))
    );
}

#[test]
fn a_missing_or_damaged_history_causes_a_warning() {
    for damage in [Some(&b"no gzip, and long enough for a header"[..]), None] {
        let folder = unpack("same-offset");
        let path = folder.path().join("apps/svc.history.jsonl.gz");
        damage
            .map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes))
            .unwrap();
        let run = report(folder.path());
        assert!(
            run["warnings"]
                .to_string()
                .contains("the history of `svc` cannot be read"),
            "{}",
            run["warnings"]
        );
        assert_ne!(run["verdict"], "PASS");
    }
}

#[test]
fn a_crash_names_the_unsupported_request_before_it() {
    // The broker's log has "api with key 19 (CreateTopics) and unsupported version 1".
    let summary = summary("faust-unsupported-version", &[]);
    assert!(
        summary.contains(
            "`faust` sent a CreateTopics request of version 1; broker 1 supports versions 2 to 7"
        ),
        "{summary}"
    );
}

/// The new partition got its first record after the step at 4.0 s, and both readers were told to stop
/// at 40.1 s. `slow` ignored that for 8 s.
#[test]
fn a_hang_is_not_lengthened_by_another_application_that_is_slow_to_stop() {
    let run = judged("slow-stop");
    let outage_ms = app(&run, "kafka-go-default")["longest_outage_ms"]
        .as_i64()
        .unwrap();
    assert!((35_000..=36_100).contains(&outage_ms), "{outage_ms}");
    for problem in run["problems"].as_array().unwrap() {
        assert_eq!(problem["kind"], "hang");
        assert_eq!(problem["duration_ms"], outage_ms);
        assert_eq!(problem["fixes"][0]["mechanism"], "metadata_refresh");
    }
    assert_eq!(run["problems"].as_array().unwrap().len(), 2);
}

#[test]
fn a_recovery_that_was_not_seen_is_no_pass() {
    check(&[
        // `partial` ignores one partition and relays the others. `stuck` sleeps until a step kills
        // it, as it does `healthy`.
        ("restart-hides-stall", &["PASS", "HANG", "HANG", "UNKNOWN"]),
        // The reader, and the writer that comes back with another transactional ID.
        ("open-transaction", &["UNKNOWN", "HANG"]),
    ]);
    let summary = summary("open-transaction", &[]);
    assert!(
        summary.contains("with the transaction \"job-16099\" open")
            && summary.contains(" 0 aborted"),
        "{summary}"
    );
}

#[test]
fn duplicates_belong_to_the_kill_although_their_replay_lasts_into_the_next_fault() {
    let run = judged("slow-replay");
    let duplicates = &run["flows"][0]["findings"][0];
    assert!(
        duplicates["repeated_ms"].as_i64() > run["incidents"][1]["start_ms"].as_i64()
            && duplicates["incident"] == 1,
        "{duplicates}"
    );
}

#[test]
fn a_summary_has_one_count_of_unread_records_and_one_of_uncommitted_ones() {
    let summary = summary("stale-coordinator-no-reason", &[]);
    assert_eq!(
        [" unread", " uncommitted"].map(|word| summary.matches(word).count()),
        [1, 1],
        "{summary}"
    );
}

#[test]
fn the_page_of_a_failed_run_starts_with_the_failure_and_its_cause() {
    let folder = unpack("stale-coordinator-no-reason");
    chaos(&["report"]).arg(folder.path()).output().unwrap();
    let page = fs::read_to_string(folder.path().join("report.html")).unwrap();
    assert!(
        ["stopped committing", "had a new address", "<dt>Flow</dt>"]
            .map(|text| page.find(text).unwrap())
            .is_sorted()
    );
    assert!(
        !page.contains("<dt>Reason</dt>"),
        "its only reason is the failure"
    );
}
