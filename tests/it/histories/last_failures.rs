//! What the summary says about an application's failures must be on the wire, and no hint may hide
//! a defect.

use super::*;

#[test]
fn records_that_a_broker_rejected_fail_a_strict_run() {
    let folder = unpack("batch-too-large");
    let log = fs::read_to_string(folder.path().join("shipper.log")).unwrap();
    let failed: u64 = log
        .split_once("'MSG_SIZE_TOO_LARGE/0': ")
        .unwrap()
        .1
        .split([',', '}'])
        .next()
        .unwrap()
        .parse()
        .unwrap();
    let run = report(folder.path());
    let shipper = app(&run, "shipper");
    let twin = app(&run, "twin");
    assert_eq!(
        json!([
            shipper["reason_codes"],
            twin["verdict"],
            twin["rejected_records"]
        ]),
        json!([["records_rejected"], "PASS", null])
    );
    let rejected = &shipper["rejected_records"][0];
    assert_eq!(
        json!([rejected["error"], rejected["records"]]),
        json!(["MESSAGE_TOO_LARGE", failed])
    );
    assert!(summary("batch-too-large", &[]).contains(&format!("at least {failed} ")));
}

#[test]
fn a_client_that_gives_up_has_its_last_failure() {
    check(&[
        ("gave-up-after-login", &["HANG [sasl_failed]"]),
        ("leaderless-start", &["HANG", "PASS"]),
    ]);
    for (name, expected) in [
        (
            "gave-up-after-login",
            [
                "its login to broker 1 failed",
                "it then sent no request as a consumer",
            ],
        ),
        (
            "leaderless-start",
            [
                "its Metadata request got LEADER_NOT_AVAILABLE",
                "it then made no attempt to write",
            ],
        ),
    ] {
        let summary = summary(name, &[]);
        assert!(
            expected.iter().all(|text| summary.contains(text)) && !summary.contains("declare"),
            "{summary}"
        );
    }
    // Its heartbeats continue.
    assert!(!summary("dead-consumer", &[]).contains("it then sent no request"));
}

#[test]
fn the_error_that_every_new_member_gets_explains_nothing() {
    for name in ["member-id-required", "half-open"] {
        let summary = summary(name, &[]);
        assert!(
            summary.contains("HANG") && !summary.contains("MEMBER_ID_REQUIRED"),
            "{summary}"
        );
    }
}

#[test]
fn a_hang_has_the_length_of_its_outage() {
    for (name, hung) in [
        ("gave-up-after-login", "nest"),
        ("member-id-required", "scs"),
        ("half-open", "svc"),
        ("leaderless-start", "bad"),
    ] {
        let run = judged(name);
        let longest = app(&run, hung)["stalls"]
            .as_array()
            .unwrap()
            .iter()
            .map(|stall| stall["duration_ms"].as_i64())
            .max()
            .unwrap();
        assert_eq!(
            longest,
            app(&run, hung)["longest_outage_ms"].as_i64(),
            "{name}"
        );
    }
}

#[test]
fn a_replaced_consumer_waits_for_the_session_of_its_old_member() {
    // In the second run, the coordinator lists the old member ID for 45 s after the client has
    // joined with a new one.
    check(&[
        ("abandoned-member", &["PASS [member_session_timeout]"]),
        (
            "offsets-min-isr",
            &["PASS commit_rewind [member_session_timeout]"],
        ),
    ]);
    assert!(
        !summary("abandoned-member", &[]).contains(" Fix "),
        "no process has ended, so a lower timeout would only hide that"
    );
}

#[test]
fn a_producer_for_each_request_causes_a_warning() {
    // `fresh` has logged 419 producers and as many records, and `shared` one producer.
    let run = judged("producer-per-request");
    let warnings = Vec::from_iter(
        run["warnings"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str)
            .filter(|text| text.contains("producer ID")),
    );
    assert!(
        warnings.len() == 1 && warnings[0].starts_with("`fresh` requested 419 producer IDs"),
        "{warnings:?}"
    );
    assert!(warnings[0].contains("for 419 records"), "{warnings:?}");
}

/// `stops` sends nothing after its first timeout, and its twin goes on. By the metadata log, broker 3
/// was elected at 12.82 s.
#[test]
fn a_program_that_stops_for_good_is_shown_with_the_time_when_it_could_have_gone_on() {
    let summary = summary("stops-after-timeout", &[]);
    let (hang, twin) = summary.split_once("`twin`").unwrap();
    for part in [
        "HANG: `stops`",
        "Message timed out",
        "It stopped after a temporary error; the cluster served such requests again at 13 s",
    ] {
        assert!(hang.contains(part), "{part}: {summary}");
    }
    assert!(!twin.contains("temporary error"), "{summary}");
}
