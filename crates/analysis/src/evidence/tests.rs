//! Changes and causes on constructed runs, in which a producer stalls from 20 to 30 s and no step
//! says why.

use std::ops::Range;

use super::Signals;
use crate::Analysis;
use crate::explanation::model::ChangeKind;
use crate::explanation::model::cause_ms;
use crate::incident::outage::ClientOutage;
use chaos_causes::Cause;
use chaos_common::ids::BrokerId;
use chaos_recording::broker_second::Usage;
use chaos_recording::evidence::{Observations, Signal, Source, Stage};
use chaos_recording::sample::scenarios::{STEADY, cluster};
use chaos_recording::sample::{Sample, SignalRow};

const PRODUCE: Option<i16> = Some(0);
const METADATA: Option<i16> = Some(3);
const RESPONSES: &[SignalRow] = &[(Signal::Responses { api: PRODUCE }, 2, 10, 5, "")];
const STALL: Range<i64> = 20..30;

/// Broker 2 leads the partition. It responds to 10 Produce requests a second within 5 ms, except
/// during the stall.
fn healthy() -> Sample {
    cluster()
        .observed(-2..STALL.start, RESPONSES)
        .observed(STALL.end..40, RESPONSES)
}

fn incident(rows: &[(Range<i64>, SignalRow)]) -> ClientOutage {
    let stream = rows.iter().fold(healthy(), |stream, (seconds, row)| {
        stream.observed(seconds.clone(), std::slice::from_ref(row))
    });
    let analysis = Analysis::of_sample(
        &stream
            .gap(STEADY, STALL.start * 1_000, Some(STALL.end * 1_000))
            .end(40_000),
    );
    let [incident] = &analysis.findings().incidents[..] else {
        panic!("{:#?}", analysis.findings().incidents)
    };
    incident.outages[0].clone()
}

fn changes(rows: &[(Range<i64>, SignalRow)]) -> Vec<String> {
    incident(rows)
        .changes
        .iter()
        .map(|change| format!("{}: {}", change.time(), change.description))
        .collect()
}

fn error(api: Option<i16>, code: i16, text: &'static str) -> SignalRow {
    (Signal::Error { api, code }, 2, 3, 0, text)
}

#[test]
fn every_second_of_a_stall_has_a_wait_state() {
    let refused = (
        Signal::Failed {
            stage: Stage::Connect,
        },
        2,
        1,
        0,
        "refused",
    );
    let rows = [
        (20..21, refused.clone()),
        (22..23, refused),
        (24..25, (Signal::Waiting { api: PRODUCE }, 2, 1, 1_900, "")),
        (25..27, error(PRODUCE, 87, "no key")),
    ];
    let states = incident(&rows).wait_states;
    let expected = [
        (
            20_000,
            3_000,
            "2 connection attempts of `steady` to broker 2 failed: refused",
        ),
        (
            23_000,
            2_000,
            "`steady` waited up to 1.9 s for Produce responses from broker 2",
        ),
        (
            25_000,
            2_000,
            "`steady` got INVALID_RECORD 6 times in Produce responses from broker 2: no key",
        ),
        (
            27_000,
            3_000,
            "`steady` completed no request after Produce at 24 s",
        ),
    ];
    assert_eq!(
        Vec::from_iter(states.iter().map(|state| (
            state.start_ms,
            state.duration_ms,
            state.description.as_str()
        ))),
        expected
    );
}

#[test]
fn requests_without_a_response_are_counted_with_who_ended_them() {
    for (by_client, who) in [(true, "it"), (false, "the other side")] {
        let unanswered = (Signal::Unanswered { api: 1, by_client }, 2, 2, 4_500, "");
        let states = incident(&[(24..25, unanswered.clone()), (29..30, unanswered)]).wait_states;
        let expected = format!(
            "`steady` got no response to 4 Fetch requests to broker 2, and {who} closed the \
             connection after up to 4.5 s"
        );
        assert_eq!(
            Vec::from_iter(
                states
                    .iter()
                    .map(|state| (state.duration_ms, state.description.as_str()))
            ),
            [(10_000, expected.as_str())]
        );
    }
}

#[test]
fn the_backoff_between_two_errors_belongs_to_them() {
    let rows = [20, 25, 29].map(|second| (second..second + 1, error(Some(1), 100, "")));
    let states = incident(&rows).wait_states;
    let expected = [(
        10_000,
        "`steady` got UNKNOWN_TOPIC_ID 9 times in Fetch responses from broker 2",
    )];
    assert_eq!(
        Vec::from_iter(
            states
                .iter()
                .map(|state| (state.duration_ms, state.description.as_str()))
        ),
        expected
    );
}

#[test]
fn an_error_without_a_rule_is_listed_first_and_names_no_cause() {
    let rows = [(STALL, error(PRODUCE, 87, "a compacted topic needs a key"))];
    let listed = [
        "20.0 to 30.0 s: `steady` got INVALID_RECORD 30 times in Produce responses from broker 2: \
         a compacted topic needs a key",
        "20.0 to 30.0 s: `steady` completed no Produce request",
    ];
    assert_eq!(changes(&rows), listed);
    assert_eq!(
        (incident(&rows).cause, incident(&rows).advice.len()),
        (Cause::Unknown, 0)
    );
}

#[test]
fn an_injected_error_is_not_the_brokers() {
    let injected = [(
        STALL,
        (Signal::InjectedError { api: 0, code: 19 }, 2, 3, 0, ""),
    )];
    assert_eq!(
        changes(&injected)[0],
        "20.0 to 30.0 s: `steady` got NOT_ENOUGH_REPLICAS 30 times in Produce responses, injected \
         by the proxy"
    );
    assert_eq!(
        [
            incident(&injected).cause,
            incident(&[(STALL, error(PRODUCE, 19, ""))]).cause
        ],
        [Cause::Unknown, Cause::NotEnoughReplicas]
    );
}

#[test]
fn what_also_happens_in_healthy_time_is_left_out() {
    let routine = error(METADATA, 3, "");
    let long_poll = (Signal::Responses { api: Some(1) }, 2, 1, 5_000, "");
    assert_eq!(
        changes(&[(-2..40, routine.clone()), (-2..40, long_poll)]),
        ["20.0 to 30.0 s: `steady` completed no Produce request"]
    );
    let more = (routine.0.clone(), 2, 100, 0, "");
    assert!(
        changes(&[(-2..40, routine), (STALL, more)])[0]
            .contains("UNKNOWN_TOPIC_OR_PARTITION 1,030 times")
    );
}

#[test]
fn changes_are_ranked_by_how_closely_they_begin_and_end_with_the_stall() {
    let logged = (
        Signal::Logged {
            kind: "WARN queue".to_owned(),
        },
        -1,
        1,
        0,
        "WARN queue",
    );
    let rows = [
        (24..26, error(PRODUCE, 6, "")),
        (
            20..24,
            (
                Signal::Failed {
                    stage: Stage::Connect,
                },
                2,
                1,
                0,
                "",
            ),
        ),
        (STALL, logged),
    ];
    let kinds = Vec::from_iter(incident(&rows).changes.iter().map(|change| change.kind));
    assert_eq!(
        kinds,
        [
            ChangeKind::Logged,
            ChangeKind::ConnectionFailed,
            ChangeKind::Stopped,
            ChangeKind::Error
        ]
    );
}

#[test]
fn requests_that_slowed_or_repeated_name_their_broker() {
    let metadata = |node, count| (Signal::Responses { api: METADATA }, node, count, 2, "");
    let rows = [
        (-2..40, metadata(1, 1)),
        (STALL, metadata(3, 199)),
        (29..30, (Signal::Waiting { api: PRODUCE }, 2, 1, 10_000, "")),
    ];
    let listed = [
        "20.0 to 30.0 s: `steady` waited up to 10.0 s for Produce responses from broker 2 \
         (usually up to 5 ms)",
        "20.0 to 30.0 s: `steady` sent Metadata requests to broker 3 at 200/s (usually up to 1/s)",
    ];
    assert_eq!(changes(&rows)[..2], listed);
}

#[test]
fn a_change_has_its_own_times_even_far_beyond_the_stall() {
    let expected =
        "15.0 to 38.0 s: `steady` got INVALID_RECORD 69 times in Produce responses from broker 2";
    assert!(changes(&[(15..38, error(PRODUCE, 87, ""))]).contains(&expected.to_owned()));
}

#[test]
fn an_idle_long_poll_is_no_slow_response() {
    for (api, ms, is_slow) in [
        (Some(1), 515, false),
        (None, 515, false),
        (Some(1), 1_500, true),
        (PRODUCE, 515, true),
    ] {
        let responses = |ms| (Signal::Responses { api }, 3, 2, ms, "");
        let listed = changes(&[(0..STALL.start, responses(27)), (STALL, responses(ms))]);
        assert_eq!(
            listed.iter().any(|change| change.contains("waited up to")),
            is_slow,
            "{api:?}: {listed:?}"
        );
    }
}

#[test]
fn a_change_of_membership_names_the_members() {
    let joined = |(second, id): (i64, &str)| {
        (
            second..second + 1,
            (
                Signal::MemberJoined {
                    member: id.to_owned(),
                },
                2,
                1,
                0,
                "",
            ),
        )
    };
    let rows = [(20, "a"), (20, "b"), (21, "c"), (22, "d"), (29, "e")].map(joined);
    assert_eq!(
        changes(&rows[..2])[0],
        "at 20.0 s: a member joined the group of `steady` 2 times: a and b"
    );
    assert_eq!(
        changes(&rows)[0],
        "20.0 to 30.0 s: a member joined the group of `steady` 5 times: a, b, c, d and 1 more"
    );
}

#[test]
fn a_cause_needs_its_observation_within_the_stall() {
    let failed = |stage| (Signal::Failed { stage }, 2, 1, 0, "");
    let table = [
        (
            (Signal::Throttled { api: PRODUCE }, 2, 1, 900, ""),
            Cause::Throttled,
        ),
        (error(PRODUCE, 10, ""), Cause::BatchTooLarge),
        (error(METADATA, 29, ""), Cause::NotAuthorized),
        (failed(Stage::Tls), Cause::TlsFailed),
        (failed(Stage::Login), Cause::SaslFailed),
        (failed(Stage::Lookup), Cause::DnsFailed),
        ((Signal::BufferFull, 3, 50, 0, ""), Cause::BufferFull),
    ];
    for (row, cause) in table {
        let during = incident(&[(STALL, row.clone())]);
        assert_eq!(
            (
                during.cause,
                cause_ms(&during.breakdown, during.cause),
                during.advice.len()
            ),
            (cause, 10_000, 0)
        );
        assert_eq!(
            incident(&[(15..19, row)]).cause,
            Cause::Unknown,
            "{cause:?} was over before the stall"
        );
    }
}

#[test]
fn another_brokers_throttle_and_a_partitions_own_backlog_prove_nothing() {
    for row in [
        (Signal::Throttled { api: PRODUCE }, 3, 1, 900, ""),
        (Signal::BufferFull, 2, 50, 0, ""),
    ] {
        assert_eq!(incident(&[(STALL, row)]).cause, Cause::Unknown);
    }
}

#[test]
fn a_lasting_problem_without_a_stall_is_reported_and_a_brief_one_is_not() {
    let others = |seconds| {
        let analysis = Analysis::of_sample(
            &cluster()
                .observed(-2..40, RESPONSES)
                .observed(seconds, &[error(PRODUCE, 87, "")])
                .end(40_000),
        );
        assert!(analysis.findings().incidents.is_empty());
        Vec::from_iter(
            analysis
                .findings()
                .other_changes
                .iter()
                .map(|change| (change.kind, change.start_ms, change.end_ms)),
        )
    };
    assert_eq!(
        [others(STALL), others(20..22)],
        [vec![(ChangeKind::Error, 20_000, 30_000)], vec![]]
    );
}

#[test]
fn only_a_brokers_error_is_named_by_its_code() {
    let errors = [
        ("RecordTooLargeException", 10),
        ("MessageSizeTooLarge", 10),
        ("SslAuthenticationException", 40),
        ("MessageTimedOut", -192),
    ];
    assert_eq!(
        errors.map(|(kind, code)| super::broker_code(kind, Some(code))),
        [Some(10), Some(10), None, None]
    );
}

#[test]
fn a_quiet_run_of_any_length_keeps_a_bounded_number_of_samples() {
    let stream = Sample::new(&[]).observed(0..5_000, RESPONSES);
    let mut signals = Signals::default();
    for event in &stream.events {
        signals.fold(event);
    }
    // The 70 s after the start of the baseline, and everything since the eviction at 4,800 s, which
    // kept 600 s.
    assert_eq!(signals.samples, 70 + 800);
    assert_eq!(
        [69, 70, 4_199, 4_200].map(|second| signals.is_complete(second)),
        [true, false, false, true]
    );
}

#[test]
fn the_most_frequent_error_is_not_one_that_healthy_clients_get() {
    // CONCURRENT_TRANSACTIONS, MESSAGE_TOO_LARGE and NOT_LEADER_OR_FOLLOWER, each three times a
    // second.
    let errors = [(0..20, 51), (0..4, 10), (0..2, 6)];
    let stream = errors
        .into_iter()
        .fold(Sample::new(&[]), |stream, (seconds, code)| {
            stream.observed(seconds, &[error(PRODUCE, code, "")])
        });
    let mut signals = Signals::default();
    for event in &stream.events {
        signals.fold(event);
    }
    assert_eq!(
        signals.most_frequent_error(&(0..20_000_000)).unwrap(),
        "`steady` got 12 MESSAGE_TOO_LARGE errors"
    );
    assert_eq!(signals.most_frequent_error(&(10_000_000..20_000_000)), None);
}

#[test]
fn log_lines_are_bounded_masked_and_grouped_without_their_numbers() {
    let mut all = Observations::default();
    let long = format!("ERROR {}", "x".repeat(2_000));
    let lines = [
        "2027-01-01 10:00:00,123 WARN retry 1 of offset 17",
        "2027-01-01 10:00:01,456 WARN retry 2 of offset 18",
        "2027-01-01 10:00:01,456 INFO no error so far",
        "\tat com.example.FatalError.run(FatalError.java:1)",
        "processed order 17",
        "%3|1700000000.123|FAIL|rdkafka#producer-1| \x1b[31msasl.password=hunter2",
        &long,
    ];
    for line in &lines {
        all.add_line(&(*line).into());
    }
    let found = all
        .take(Source::Client("app".to_owned()), 0)
        .unwrap()
        .observations;
    assert_eq!(
        Vec::from_iter(found.iter().map(|observation| observation.count)),
        [1, 1, 2]
    );
    assert_eq!(
        (found[0].text.len(), &*found[2].text),
        (1_000, "WARN retry 1 of offset 17")
    );
    assert!(
        !format!("{found:?}").contains("hunter2") && !found[1].text.contains('\x1b'),
        "{found:?}"
    );
}

#[test]
fn each_node_has_its_own_median_cpu_usage() {
    let mut signals = Signals::default();
    // The CPU time at the end of each second. Broker 1 uses 0.1, 0.9 and 0.2 cores, and broker 2
    // always 0.5.
    for (node, totals_ms) in [(1, [0, 100, 1_000, 1_200]), (2, [0, 500, 1_000, 1_500])] {
        for (second, total_ms) in (0..).zip(totals_ms) {
            let usage = Usage {
                read_at_us: (second + 1) * 1_000_000,
                cpu_us_total: Some(total_ms * 1_000),
                ..Usage::default()
            };
            signals.add_usage(BrokerId(node), second, &usage);
        }
    }
    assert_eq!(
        signals.cores_used(None, &(1_000_000..4_000_000)),
        [(BrokerId(1), 0.2), (BrokerId(2), 0.5)]
    );
    assert_eq!(
        signals.cores_used(Some(BrokerId(1)), &(2_000_000..3_000_000)),
        [(BrokerId(1), 0.9)]
    );
}

#[test]
fn a_slow_warm_up_does_not_hide_a_much_longer_delay_of_records() {
    for (delay_us, expected) in [(10_000_000, &[ChangeKind::Late][..]), (2_000_000, &[])] {
        let mut signals = Signals::default();
        let before =
            (0..STALL.start).map(|second| (second, if second < 3 { 2_000_000 } else { 50_000 }));
        for (second, max_us) in before.chain([(STALL.end - 1, delay_us)]) {
            let key = super::Key {
                what: super::What::Delivered,
                node: None,
                reporter: super::Reporter::OtherEvents,
                is_injected: false,
            };
            signals.add(
                Some("reader"),
                key,
                super::Sample {
                    second,
                    count: 10,
                    max_us,
                },
                "",
            );
        }
        let changes = signals
            .compare(20_000_000..30_000_000, &(0..40_000_000), &[])
            .client_changes("reader");
        assert_eq!(
            Vec::from_iter(changes.iter().map(|change| change.kind)),
            expected
        );
    }
}
