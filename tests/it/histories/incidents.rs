//! Incidents that operators report. Each run has an application that suffers, and one that does
//! not.

use super::*;

#[test]
fn only_the_application_that_suffers_gets_the_cause() {
    check(&[
        (
            "database-lock",
            &["PASS [none]", "PASS [max_poll_interval]"],
        ),
        ("fetch-quota", &["PASS [none]", "PASS [throttled]"]),
        ("read-acl", &["PASS [none]", "PASS [not_authorized]"]),
        (
            "transactions-min-isr",
            &["PASS [none]", "PASS [not_enough_replicas]"],
        ),
        (
            "backlog-transaction-timeout",
            &["HANG", "PASS [member_down]"],
        ),
        ("idle-transactional-id", &["PASS", "HANG"]),
    ]);
}

#[test]
fn the_summary_has_the_errors_of_the_logs_and_no_advice_that_cannot_help() {
    for (name, expected, wrong) in [
        ("fetch-quota", "which had exceeded a quota", " Fix "),
        // The same quota, in a history without throttle times.
        (
            "late-fetch",
            "waited up to 10.6 s for Fetch responses from broker 1",
            " Fix ",
        ),
        // No response fits into its timeout.
        (
            "narrow-link",
            "s for Fetch responses from broker 1",
            " Fix ",
        ),
        // It gives up on records during a roll, and says so only in its log.
        ("dropped-sends", "not published after", "played no part"),
        (
            "timestamp-limit",
            "494 Produce requests of `backfill` failed with INVALID_TIMESTAMP",
            "of `live` failed",
        ),
        (
            "assignor-mismatch",
            "got INCONSISTENT_GROUP_PROTOCOL 14 times in JoinGroup responses",
            " Fix ",
        ),
        (
            "shared-transactional-id",
            "`ledger` got INVALID_PRODUCER_EPOCH",
            " Fix ",
        ),
        (
            "backlog-transaction-timeout",
            "20 Produce requests of `enricher` failed with INVALID_PRODUCER_EPOCH",
            " Fix ",
        ),
        (
            "transactions-min-isr",
            "__transaction_state/0 had an ISR of 1, below its minimum of 2",
            "Lower it",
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
fn a_name_or_a_credential_is_the_cause_only_for_the_client_that_mishandles_it() {
    check(&[
        (
            "dns-java-stale-ip",
            &["HANG [stale_address]", "PASS [none]"],
        ),
        (
            "dns-java-first-ip",
            &["PASS [stale_address]", "PASS [none]"],
        ),
        ("password-rotation", &["PASS [sasl_failed]", "PASS"]),
        (
            "expired-token",
            &["PASS [none]", "PASS [none]", "HANG spin [sasl_failed]"],
        ),
        (
            "auth-spring-outage",
            &[
                "PASS [sasl_failed]",
                "PASS [sasl_failed]",
                "HANG [sasl_failed]",
            ],
        ),
    ]);
    for (name, expected) in [
        ("dns-java-stale-ip", "`bad` did not look it up again."),
        ("dns-java-first-ip", "`bad` did not use the second."),
        // The program has logged 21 authentication errors.
        ("password-rotation", "21 logins of `reads-once` failed"),
        (
            "expired-token",
            "`stale` presented a token that had expired",
        ),
        ("auth-confluent-idle-token", "logins of `bad` failed"),
    ] {
        let summary = summary(name, &[]);
        assert!(
            summary.contains(expected) && !summary.contains("`fixed` failed"),
            "{summary}"
        );
    }
}

#[test]
fn a_slow_follower_a_slow_leader_and_a_reassignment_are_named() {
    // Broker 1 leads. The links of broker 3 were delayed, and then its own.
    let slow = judged("slow-brokers");
    let moved = judged("reassignment");
    for (incident, words) in [
        (&slow["incidents"][0], "follower 3 was behind"),
        (&slow["incidents"][1], "all followers of leader 1"),
        // The disk of broker 2 was limited.
        (
            &judged("slow-disk")["incidents"][0],
            "follower 2 was behind",
        ),
        (&moved["incidents"][0], "Broker 3 copied 2 new replicas"),
    ] {
        assert!(
            incident["explanation"].as_str().unwrap().contains(words),
            "{incident}"
        );
    }
}

#[test]
fn a_throttled_copy_has_the_rate_and_the_length_that_its_throttle_allows() {
    let run = judged("throttled-copy");
    let text = run["incidents"][0]["explanation"].as_str().unwrap();
    let number = |lead: &str| {
        text.split_once(lead)
            .unwrap()
            .1
            .split(' ')
            .next()
            .unwrap()
            .parse::<f64>()
            .unwrap()
    };
    // The topic had got 300 records/s of 100 KiB for 15 s, and the throttle was 11 MB/s.
    for (found, expected) in [
        (number("receiving "), 11.0),
        (number("replicas for "), 300.0 * 15.0 * 102_400.0 / 11e6),
    ] {
        assert!((found / expected - 1.0).abs() < 0.05, "{text}");
    }
}

#[test]
fn only_the_sarama_version_without_a_backoff_gets_that_bug() {
    // `retryBatch` waits in 1.62.0, but not in 1.46.3. The default retries of both end before the
    // 4 s of errors do.
    check(&[("retry-backoff", &["FAIL no_retry_backoff", "FAIL"])]);
}

#[test]
fn a_client_with_fetch_version_1_is_not_called_idle() {
    // The program has logged the records that it read.
    let folder = unpack("old-fetch-version");
    let run = report(folder.path());
    assert_eq!(
        json!([run["verdict"], run["reason_codes"]]),
        json!(["UNKNOWN", ["app_not_decoded"]])
    );
    let text = summary("old-fetch-version", &[]);
    assert!(
        text.contains("app UNKNOWN unknown unknown unknown")
            && !text.contains("0 fetched")
            && !text.contains("application stalled"),
        "{text}"
    );
    chaos(&["report"]).arg(folder.path()).output().unwrap();
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(
        !read("report.html").contains("application stalled")
            && !run.to_string().contains("application_stalled")
    );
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
    // Broker 3 returned to a backlog of 860 MB. Only in the first run did it also hold a replica of
    // the measured topic.
    let is_named = |name| {
        judged(name)["incidents"][0]["explanation"]
            .as_str()
            .unwrap()
            .contains("Broker 3 copied")
    };
    assert_eq!(
        ["catch-up", "harmless-catch-up"].map(is_named),
        [true, false]
    );
}

#[test]
fn records_that_expire_in_a_client_that_retries_are_no_bug() {
    // Its `delivery.timeout.ms` is 5 s, and the broker rejects its writes for longer.
    check(&[("short-timeout", &["FAIL [protocol_fault]"])]);
}

#[test]
fn the_errors_of_a_log_have_their_count() {
    // The program has logged one line for each of the 75 records that it gave up.
    let run = judged("dropped-sends");
    let logged = app(&run, "svc")["logged"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|lines| lines["message"].as_str().unwrap().contains("not published"));
    assert_eq!(
        logged
            .map(|lines| lines["count"].as_u64().unwrap())
            .sum::<u64>(),
        75
    );
}

#[test]
fn the_ordinary_wait_before_a_fault_is_no_incident() {
    let run = judged("killed-writer");
    assert!(
        run["incidents"]
            .as_array()
            .unwrap()
            .iter()
            .all(|incident| incident["steps"] != json!([])),
        "{}",
        run["incidents"]
    );
}

#[test]
fn lag_is_divided_into_waiting_for_brokers_and_the_rest() {
    // Each write waits 1 s in the client for its batch to fill.
    let summary = summary("slow-writes", &[]);
    let (_, times) = summary.split_once(" offsets of ").expect(&summary);
    let (per_record, waited) = times
        .split_once(" ms per record, it waited at most ")
        .expect(&summary);
    assert!(
        (per_record.parse::<f64>().unwrap() - 1_000.0).abs() < 50.0,
        "{summary}"
    );
    assert!(
        waited.split_once(" ms ").unwrap().0.parse::<f64>().unwrap() < 50.0,
        "{summary}"
    );
}
