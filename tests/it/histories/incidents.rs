//! Incidents that operators report. Each run has an application that suffers, and one that does not.

use super::*;

#[test]
fn only_the_application_that_suffers_gets_the_cause() {
    check(&[
        ("database-lock", &["PASS [none]", "PASS [max_poll_interval]"]),
        ("fetch-quota", &["PASS [none]", "PASS [throttled]"]),
        ("read-acl", &["PASS [none]", "PASS [not_authorized]"]),
        ("transactions-min-isr", &["PASS [none]", "PASS [not_enough_replicas]"]),
        ("backlog-transaction-timeout", &["HANG", "PASS [member_down]"]),
        ("idle-transactional-id", &["PASS", "HANG"]),
    ]);
}

#[test]
fn the_summary_has_the_errors_of_the_logs_and_no_advice_that_cannot_help() {
    for (name, expected, wrong) in [
        ("fetch-quota", "which had exceeded a quota", "Advice"),
        // The same quota, in a history without throttle times.
        ("late-fetch", "waited for the response to its Fetch request", "Advice"),
        // No response fits into its timeout.
        ("narrow-link", "waited for the response to its", "Advice"),
        // It gives up on records during a roll, and says so only in its log.
        ("dropped-sends", "not published after", "played no part"),
        ("timestamp-limit", "494 Produce requests of `backfill` failed with INVALID_TIMESTAMP", "of `live` failed"),
        ("assignor-mismatch", "got INCONSISTENT_GROUP_PROTOCOL 14 times in JoinGroup responses", "Advice"),
        ("shared-transactional-id", "`ledger` got INVALID_PRODUCER_EPOCH", "Advice"),
        ("backlog-transaction-timeout", "20 Produce requests of `enricher` failed with INVALID_PRODUCER_EPOCH", "Advice"),
        ("transactions-min-isr", "__transaction_state/0 had an ISR of 1, below its minimum of 2", "Lower it"),
    ] {
        let summary = summary(name, &[]);
        assert!(summary.contains(expected) && !summary.contains(wrong), "{summary}");
    }
}

#[test]
fn a_name_or_a_credential_is_the_cause_only_for_the_client_that_mishandles_it() {
    check(&[
        ("dns-java-stale-ip", &["HANG [stale_address]", "PASS [none]"]),
        ("dns-java-first-ip", &["PASS [stale_address]", "PASS [none]"]),
        ("password-rotation", &["PASS [sasl_failed]", "PASS"]),
        ("expired-token", &["PASS [none]", "PASS [none]", "HANG spin [sasl_failed]"]),
        ("auth-spring-outage", &["PASS [sasl_failed]", "PASS [sasl_failed]", "HANG [sasl_failed]"]),
    ]);
    for (name, expected) in [
        ("dns-java-stale-ip", "`bad` did not look it up again."),
        ("dns-java-first-ip", "`bad` did not use the second."),
        // The program has logged 21 authentication errors.
        ("password-rotation", "21 logins of `reads-once` failed"),
        ("expired-token", "`stale` presented a token that had expired"),
        ("auth-confluent-idle-token", "logins of `bad` failed"),
    ] {
        let summary = summary(name, &[]);
        assert!(summary.contains(expected) && !summary.contains("`fixed` failed"), "{summary}");
    }
}

#[test]
fn a_slow_follower_a_slow_leader_and_a_reassignment_are_named() {
    // Broker 1 leads. The links of broker 3 were delayed, and then its own.
    let (slow, moved) = (judged("slow-brokers"), judged("reassignment"));
    for (incident, cause, node, words) in [
        (&slow["incidents"][0], "slow_broker", 3, "follower 3 was behind"),
        (&slow["incidents"][1], "slow_broker", 1, "all followers of leader 1"),
        // The disk of broker 2 was limited.
        (&judged("slow-disk")["incidents"][0], "slow_broker", 2, "follower 2 was behind"),
        (&moved["incidents"][0], "reassignment", 3, "copied 2 new replicas"),
    ] {
        assert_eq!(json!([incident["cause"], incident["node"]]), json!([cause, node]));
        assert!(incident["explanation"].as_str().unwrap().contains(words), "{incident}");
    }
}

#[test]
fn a_throttled_copy_has_the_rate_and_the_length_that_its_throttle_allows() {
    let run = judged("throttled-copy");
    let text = run["incidents"][0]["explanation"].as_str().unwrap();
    let number = |lead: &str| text.split_once(lead).unwrap().1.split(' ').next().unwrap().parse::<f64>().unwrap();
    // The topic had got 300 records/s of 100 KiB for 15 s, and the throttle was 11 MB/s.
    for (found, expected) in [(number("receiving "), 11.0), (number("replicas for "), 300.0 * 15.0 * 102_400.0 / 11e6)] {
        assert!((found / expected - 1.0).abs() < 0.05, "{text}");
    }
}

#[test]
fn only_the_sarama_version_without_a_backoff_gets_that_bug() {
    // `retryBatch` waits in 1.62.0, but not in 1.46.3.
    check(&[("retry-backoff", &["PASS no_retry_backoff", "PASS"])]);
}

#[test]
fn a_client_with_fetch_version_1_is_not_called_idle() {
    // The program has logged the records that it read.
    let folder = unpack("old-fetch-version");
    let run = report(folder.path());
    assert_eq!(json!([run["verdict"], run["reason_codes"]]), json!(["UNKNOWN", ["app_not_decoded"]]));
    let text = summary("old-fetch-version", &[]);
    assert!(text.contains("records and outages unknown") && !text.contains("0 fetched") && !text.contains("application stalled"), "{text}");
    chaos(&["report"]).arg(folder.path()).output().unwrap();
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(!read("report.html").contains("application stalled") && !run.to_string().contains("application_stalled"));
    // The columns `acknowledged` and `fetched` are empty.
    assert!(read("app-seconds.csv").contains("\napp,0,0,,,"));
    // The requests to the group coordinator were decoded.
    assert!(read("group-owners.csv").contains("\napp,"));
    let totals = read("group-totals.csv");
    for unknown in ["processed", "longest_pause_ms", "catch_up_ms", "max_lag"] {
        assert!(totals.contains(&format!("\napp,{unknown},\n")), "{totals}");
    }
}

#[test]
fn a_catch_up_is_named_only_if_it_slows_the_producers() {
    // Broker 3 returned to a backlog of 860 MB. Only in the first run did it also hold a replica of the measured topic.
    let causes = ["catch-up", "harmless-catch-up"].map(|name| judged(name)["incidents"][0]["cause"].clone());
    assert_eq!(causes, ["replica_catch_up", "none"]);
}
