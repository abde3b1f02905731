//! Clients that cause their own delays on a healthy broker. Neither the cause nor the advice may
//! point elsewhere.

use super::*;

/// The time that a cause has in the longest outage of the first incident.
fn part_ms(run: &Value, cause: &str) -> i64 {
    let parts = run["incidents"][0]["breakdown"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|part| part["cause"] == cause);
    parts
        .map(|part| part["duration_ms"].as_i64().unwrap())
        .sum()
}

#[test]
fn a_rebalance_does_not_include_the_delay_after_it() {
    // Both programs logged 0.15 s for the rebalance. The first then kept its partitions paused for
    // 3.5 s.
    check(&[(
        "paused-after-rebalance",
        &["PASS [application_stalled]", "PASS [none]"],
    )]);
    let run = judged("paused-after-rebalance");
    assert!(
        part_ms(&run, "rebalance") <= 150 && part_ms(&run, "application_stalled") >= 3_500,
        "{}",
        run["incidents"][0]
    );
}

#[test]
fn a_blocked_member_does_not_wait_for_its_own_session() {
    // It logged three blocks of 7 s, with 0.3 s between them. Its session timeout is 6 s.
    let run = judged("blocked-event-loop");
    assert!(
        part_ms(&run, "rebalance") <= 300 && part_ms(&run, "member_session_timeout") == 0,
        "{}",
        run["incidents"][0]
    );
    let summary = summary("blocked-event-loop", &[]);
    assert!(
        summary.contains("got UNKNOWN_MEMBER_ID 3 times") && !summary.contains("Lower it"),
        "{summary}"
    );
}

#[test]
fn a_takeover_by_a_static_member_is_no_rebalance() {
    // The broker's log has one generation. The first assignment was in the warm-up.
    let assignments = fs::read_to_string(unpack("static-takeover").path().join("static.log"))
        .unwrap()
        .matches("assigned")
        .count();
    assert_eq!(
        app(&judged("static-takeover"), "static")["rebalances"],
        assignments - 1
    );
    assert!(summary("static-takeover", &["--details"]).contains(" 0 rebalances"));
}

#[test]
fn a_fetch_response_from_before_a_join_hides_no_pause() {
    // Both processes logged the loss of their two partitions.
    assert_eq!(
        judged("rare-heartbeats")["incidents"][0]["stalled_pairs"],
        4
    );
}

#[test]
fn an_abandoned_group_does_not_hold_back_the_progress() {
    // The last commits of the new group are at the ends of the logs.
    let run = judged("generated-group-id");
    assert!(
        app(&run, "service")["not_committed"].as_u64().unwrap() <= 20,
        "more than one second of input: {}",
        app(&run, "service")
    );
    let details = summary("generated-group-id", &["--details"]);
    assert!(
        details.contains(" assignment") && !details.contains("0 rebalances"),
        "{details}"
    );
}

#[test]
fn a_group_that_falls_behind_has_its_rates() {
    // The input is 90 records/s. One member has all partitions, and needs 20 ms for a record.
    let text = summary("idle-members", &[]);
    let words = Vec::from_iter(text.split_once("when it processed ").unwrap().1.split(' '));
    let [processed, growth] = [words[0], words[7]].map(|rate| rate.parse::<u64>().unwrap());
    assert!(
        (45..=50).contains(&processed) && (processed + growth).abs_diff(90) <= 5,
        "{text}"
    );
    assert!(text.contains("2 other members had no partition"), "{text}");
    assert!(!summary("fetch-minimum", &[]).contains("fell behind"));
}

#[test]
fn the_summary_shows_what_the_client_did_and_no_advice_that_cannot_help() {
    for (name, expected, wrong) in [
        ("commit-per-record", "waited for 268 commits", " Fix "),
        ("slow-member", "Add members", "Commit asynchronously"),
        (
            "long-linger",
            "its linger.ms is 1000",
            "lengthen the warm-up",
        ),
        (
            "fetch-minimum",
            "waited up to 5.0 s for responses",
            "unknown",
        ),
        (
            "foreign-transaction",
            "An open transaction held back the last stable offset",
            "fetch stalled",
        ),
        (
            "request-too-large",
            "the max.request.size configuration",
            " Fix ",
        ),
        ("poll-timeout", "exceeded max.poll.interval.ms", " Fix "),
        (
            "crash-loop",
            "keeps crashing: it was restarted 3 times",
            " Fix ",
        ),
        ("relay-stops-writing", "it fetched at least", "irregular"),
        (
            "shared-queue",
            "`service` waited for the response to its Produce request to broker 2",
            "CPU",
        ),
        ("never-polls", "Queue full", "irregular"),
        (
            "generated-group-id",
            "before a restart and",
            "held the committed offset",
        ),
        (
            "socket-limit",
            "39 connections of `exporter` to broker 1 ended unexpectedly",
            "got NETWORK_EXCEPTION",
        ),
        ("socket-limit", "Invalid receive", " Fix "),
        (
            "changed-assignor",
            "JoinGroup failed: Broker: Inconsistent group protocol",
            "unknown reason",
        ),
        ("rare-heartbeats", "session timed out", " Fix "),
        (
            "commit-off-by-one",
            "1 offset before its last position",
            "Fix transactions",
        ),
        (
            "small-segments",
            "topic orders got segment.bytes=1048576",
            "max.request.size",
        ),
        (
            "idle-members",
            "2 other members had no partition",
            "Add members",
        ),
    ] {
        judged(name);
        let summary = summary(name, &[]);
        assert!(
            summary.contains(expected) && !summary.contains(wrong),
            "{summary}"
        );
    }
}

#[test]
fn a_wait_on_its_own_retry_topic_names_the_key_that_allows_it() {
    // The service pauses `orders-retry` for 8 s before each record. It ran on an existing cluster.
    let hint = r#"add `ignore-topics = ["orders-retry"]` to its [[apps]]"#;
    let printed = summary("retry-topic", &[]);
    assert!(printed.contains(hint), "{printed}");
    // This program pauses its only input.
    assert!(!summary("paused-after-rebalance", &[]).contains("ignore-topics"));
}
