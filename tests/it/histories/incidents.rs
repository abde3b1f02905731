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
        ("fetch-quota", "Advice consumer_byte_rate", "socket.timeout.ms"),
        // The same quota, in a history without throttle times.
        ("late-fetch", "waited for the response to its Fetch request", "Advice"),
        // No response fits into its timeout.
        ("narrow-link", "waited for the response to its", "Advice"),
        ("timestamp-limit", "494 Produce requests of `backfill` failed with INVALID_TIMESTAMP", "of `live` failed"),
        ("assignor-mismatch", "14 JoinGroup requests failed with INCONSISTENT_GROUP_PROTOCOL", "Advice"),
        ("shared-transactional-id", "failed with INVALID_PRODUCER_EPOCH", "Advice"),
        ("backlog-transaction-timeout", "20 Produce requests failed with INVALID_PRODUCER_EPOCH", "Advice"),
        ("transactions-min-isr", "__transaction_state/0 had an ISR of 1, below its minimum of 2", "Lower it"),
    ] {
        let summary = summary(name, &[]);
        assert!(summary.contains(expected) && !summary.contains(wrong), "{summary}");
    }
}
