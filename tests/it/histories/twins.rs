//! Small programs on real clients, each with one planted defect or one unusual but correct
//! behaviour.

use super::*;

/// The applications that are not listed must pass without a client bug.
fn only(name: &str, expected: &[(&str, &str)]) -> Value {
    let run = judged(name);
    let all = run["apps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|app| (app["name"].as_str().unwrap(), result(app)));
    let all = Vec::from_iter(all);
    let without_causes = all
        .iter()
        .map(|(app, result)| (*app, result.split_once(" [").unwrap().0));
    assert_eq!(
        Vec::from_iter(without_causes.filter(|(_, result)| *result != "PASS")),
        expected,
        "{name}"
    );
    run
}

#[test]
fn unusual_applications_pass_without_an_outage() {
    let run = only("unusual-consumers", &[]);
    let stalled = run["apps"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|app| app["longest_outage_ms"] != 0);
    // It needs five attempts for one record.
    assert_eq!(Vec::from_iter(stalled.map(|app| &app["name"])), ["retries"]);
    for name in ["several-clients", "truncated-log", "coordinator-failover"] {
        only(name, &[]);
    }
}

#[test]
fn defects_of_processes_are_found_and_their_mild_twins_pass() {
    only(
        "broken-processes",
        &[
            ("crash-loop", "FAIL"),
            ("evicted", "PASS eviction_loop rebalance_loop"),
            ("memory-leak", "PASS leak"),
            ("poison", "HANG"),
            ("spins", "PASS spin"),
            ("thread-leak", "PASS leak"),
            ("timer-dies", "HANG"),
        ],
    );
    // The client of `optional` requests a missing topic in every second.
    let run = only(
        "close-to-limits",
        &[
            ("file-leak", "PASS leak"),
            ("heap", "PASS leak"),
            ("optional", "UNKNOWN"),
        ],
    );
    // Each of its first processes leaves the group, and exits 2 s later.
    assert_eq!(result(app(&run, "crashes-thrice")), "PASS [member_down]");
}

#[test]
fn defects_of_clients_are_found_and_their_mild_twins_pass() {
    let run = only(
        "broken-routing",
        &[
            ("endless-refresh", "PASS endless_refresh"),
            ("no-refresh", "PASS no_refresh"),
            ("wrong-leader", "PASS wrong_leader"),
        ],
    );
    // It kept the former leader for 3 s, while the new one served the others.
    assert_eq!(
        result(app(&run, "brief-delay")),
        "PASS [stale_client_metadata]"
    );
    only(
        "broken-reconnects",
        &[
            ("eager", "PASS endless_refresh no_reconnect_backoff"),
            ("no-backoff", "PASS metadata_storm no_reconnect_backoff"),
            ("no-rebootstrap", "HANG no_rebootstrap"),
        ],
    );
    // Both retry after 5 ms. `first` has lost its leader, and `second` only its coordinator.
    only("coordinator-search", &[("first", "PASS metadata_storm")]);
}

#[test]
fn a_hang_without_a_stalled_partition_is_an_outage() {
    let run = only(
        "writers-and-rules",
        &[("no-producer-id", "HANG"), ("quits", "HANG")],
    );
    // Their logs have no record in the last 54 s.
    assert!(
        ["no-producer-id", "quits"]
            .iter()
            .all(|name| app(&run, name)["longest_outage_ms"].as_i64() > Some(50_000))
    );
}

#[test]
fn a_transaction_that_is_abandoned_after_the_last_step_is_no_pass() {
    only(
        "extended-run",
        &[
            ("abandons", "HANG"),
            ("blocked", "UNKNOWN"),
            ("dies", "HANG"),
            ("fast-loop", "PASS request_loop"),
            ("short-lived", "FAIL"),
            ("slow-loop", "PASS request_loop"),
        ],
    );
}

#[test]
fn a_retry_after_a_timeout_and_a_long_backoff_is_no_hang() {
    // It times out after 40 s, and has retry.backoff.ms=8500.
    assert_eq!(app(&judged("late-retry"), "backs-off")["verdict"], "PASS");
}
