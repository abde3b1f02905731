//! Tests of findings and verdicts for whole event streams.

use super::*;
use crate::findings::Verdict;
use chaos_common::ids::ProducerIndex;
use chaos_recording::broker_second::BrokerSecond;
use chaos_recording::event::Totals;
use chaos_recording::event::{ConsumerSecond, GroupSecond, Phase, StepOutcome, UNKNOWN_REASON};
use chaos_recording::sample::{Pair, Sample};

pub(super) fn findings(stream: &Sample) -> Findings {
    Analysis::of_sample(stream).finish()
}

fn steady_run() -> Sample {
    Sample::new(&[("steady", 1)])
        .pairs("steady", 1, 2)
        .load("steady", -2, 20)
        .generator(-2, 20, 1_000)
}

fn killed() -> Sample {
    steady_run().step(1, "kill", "2", 12_000)
}

#[test]
fn the_records_of_a_deleted_topic_are_reported_as_gone() {
    let summary = |stream: Sample| findings(&stream.end(20_000)).summary.join(" ");
    assert!(summary(killed()).contains(" 0 failed;"));
    let once = killed().step(2, "recreate-topic", "orders (as it was)", 14_000);
    let reported = summary(once);
    assert!(
        reported.contains("Topic `orders` was deleted: its acknowledged records are gone"),
        "{reported}"
    );
    let twice = killed()
        .step(2, "recreate-topic", "orders (3 partitions)", 14_000)
        .step(3, "delete-topic", "orders", 16_000);
    assert!(summary(twice).contains("Topic `orders` was deleted 2 times:"));
}

const HANGS: &str = "1 producer-partition pair of group `steady` had not recovered by the end";

/// The reason given when a node exits without a step.
const ENDED: &str = "the container of broker 3 exited (observed at 14 s) without a step of the \
                     plan, so the results include an unplanned fault";

#[test]
fn a_late_generator_is_a_warning() {
    const STALLED: &str = "it stalled for 501 ms (limit 500 ms)";
    let stalled = |second, late_us| {
        killed().generator_second(second, |reported| reported.reported_late_us = late_us)
    };
    for (stream, expected) in [
        (
            killed().generator(0, 10, 30_000),
            Some("p99 30 ms in the baseline"),
        ),
        (killed().generator(11, 12, 501_000), Some(STALLED)),
        (killed().generator(11, 12, 500_000), None),
        (stalled(18, 501_000), Some(STALLED)),
        // A stall in the warm-up counts only as far as it extends into the baseline.
        (stalled(-2, 1_501_000), Some(STALLED)),
        (stalled(-2, 1_500_000), None),
    ] {
        let findings = findings(&stream.end(20_000));
        assert_eq!(
            (findings.verdict, findings.lateness.is_late()),
            (Verdict::Pass, expected.is_some())
        );
        if let Some(text) = expected {
            assert!(
                findings.warnings[0].contains(text),
                "{:?}",
                findings.warnings
            );
        }
    }
}

#[test]
fn verdicts_and_their_first_reasons() {
    let lost = |stream: Sample| stream.at(15_000, Event::EventsLost { count: 3 });
    let refused = |stream: Sample| stream.at(15_000, Event::ProxyRefused { connections: 2 });
    let hang = |stream: Sample| stream.gap(Pair("steady", 0, 0), 12_000, None);
    let unmet = |stream: Sample| stream.expect("records.ok", ">=", 1e9);
    let stopped = |stream: Sample| {
        stream.at(
            16_000,
            Event::RunEnded {
                interrupted: Some("SIGINT".to_owned()),
                cause: Default::default(),
            },
        )
    };
    let ended = |seen: &mut BrokerSecond| seen.state = Some("exited".to_owned());
    let out_of_files = |second, count, stream: Sample| {
        stream.generator_second(second, |reported| reported.refused_connections = count)
    };
    let damaged = |second: &mut ConsumerSecond| second.end_to_end = Some("none".to_owned());
    let table: [(Sample, Verdict, &str); 24] = [
        (steady_run().end(20_000), Verdict::Pass, ""),
        (
            killed().expect("records.failed", "==", 0.0).end(20_000),
            Verdict::Pass,
            "",
        ),
        (
            unmet(killed()).end(20_000),
            Verdict::Fail,
            "expected records.ok >= 1000000000, but it is 2200",
        ),
        (
            steady_run()
                .child(1, None, None, "kill", "9", 12_000)
                .end(20_000),
            Verdict::Fail,
            "the kill of broker 9 at 12.0 s did not end",
        ),
        (
            steady_run()
                .child(1, None, None, "kill", "9", 12_000)
                .done(1, 12_000, StepOutcome::NoOp)
                .end(20_000),
            Verdict::Fail,
            "the kill of broker 9 at 12.0 s changed nothing (seen)",
        ),
        (hang(unmet(killed())).end(20_000), Verdict::Hang, HANGS),
        (
            refused(killed()).end(20_000),
            Verdict::Unknown,
            "the proxy could not accept or forward 2 connections: too many open files (`chaos \
             doctor` shows the limit)",
        ),
        (
            lost(hang(killed())).end(20_000),
            Verdict::Unknown,
            "3 events were lost: the writer could not keep up",
        ),
        // A late generator changes neither a hang nor a count.
        (
            hang(killed()).generator(11, 12, 501_000).end(20_000),
            Verdict::Hang,
            HANGS,
        ),
        (
            unmet(killed()).generator(11, 12, 501_000).end(20_000),
            Verdict::Fail,
            "expected records.ok >= 1000000000, but it is 2200",
        ),
        (
            out_of_files(15, 3, out_of_files(3, 2, killed())).end(20_000),
            Verdict::Unknown,
            "3 connections to brokers failed: too many open files (`chaos doctor` shows the limit)",
        ),
        (
            killed().broker(3, 13, ended).end(20_000),
            Verdict::Unknown,
            ENDED,
        ),
        (
            killed().consumer("reader", 0, 1, damaged).end(20_000),
            Verdict::Unknown,
            "1 histograms cannot be read",
        ),
        (
            Sample::new(&[("idle", 1)]).end(20_000),
            Verdict::Unknown,
            "group `idle` never sent",
        ),
        (
            unacknowledged(Sample::new(&[("late", 1)]), 5)
                .load("late", 10, 20)
                .step(1, "kill", "2", 12_000)
                .end(20_000),
            Verdict::Unknown,
            "no record was acknowledged in the baseline: outages cannot be distinguished from \
             normal latency",
        ),
        // The plan starts this group after the baseline.
        (
            Sample::new(&[("late", 1)])
                .load("late", 10, 20)
                .step(1, "kill", "2", 12_000)
                .end(20_000),
            Verdict::Pass,
            "",
        ),
        (
            in_group("steady", hang(killed()).expect("outage.hang", "==", 1.0)).end(20_000),
            Verdict::Pass,
            "",
        ),
        (
            in_group("steady", hang(killed()).expect("outage.hang", "==", 0.0)).end(20_000),
            Verdict::Fail,
            "expected outage.hang == 0 (steady), but it is 1",
        ),
        (
            over(
                "baseline",
                in_group("steady", hang(killed()).expect("outage.hang", "==", 0.0)),
            )
            .end(20_000),
            Verdict::Hang,
            HANGS,
        ),
        (
            in_group("other", hang(killed()).expect("outage.hang", "<=", 1.0)).end(20_000),
            Verdict::Hang,
            HANGS,
        ),
        (
            killed()
                .expect("partitions.cached.min", "==", 6.0)
                .end(20_000),
            Verdict::Unknown,
            "expected partitions.cached.min == 6, but it could not be measured: the client does \
             not report it",
        ),
        (
            unmet(killed().expect("partitions.cached.min", "==", 6.0)).end(20_000),
            Verdict::Fail,
            "expected records.ok >= 1000000000, but it is 2200",
        ),
        (
            stopped(lost(killed())),
            Verdict::Interrupted,
            "the run was interrupted: SIGINT",
        ),
        (
            killed(),
            Verdict::Interrupted,
            "the recording is incomplete: chaos was killed or could not write",
        ),
    ];
    for (stream, verdict, reason) in table {
        let findings = findings(&stream);
        let first = findings.reasons.first().map_or("", String::as_str);
        assert_eq!((findings.verdict, first), (verdict, reason));
    }
}

#[test]
fn an_open_outage_ends_with_the_load_however_long_the_audit_takes() {
    let longest_ms = |run_ended_ms: i64| {
        let stream = killed()
            .gap(Pair("steady", 0, 0), 12_000, None)
            .at(20_000, Event::PhaseStarted { phase: Phase::End });
        findings(&stream.at(
            run_ended_ms,
            Event::RunEnded {
                interrupted: None,
                cause: Default::default(),
            },
        ))
        .steps[0]
            .outages[0]
            .outage_ms
            .map(|spread| spread.max)
    };
    assert_eq!([longest_ms(20_000), longest_ms(80_000)], [Some(8_000); 2]);
}

#[test]
fn a_clock_jump_causes_a_warning_but_drift_does_not() {
    let warned = |steps: [i64; 3]| {
        let set = |stream: Sample, (second, by)| {
            stream.generator_second(second, |reported| reported.wall_set_by_us = by)
        };
        let stream = (2..).zip(steps).fold(killed(), set).end(20_000);
        findings(&stream)
            .warnings
            .into_iter()
            .filter(|warning| warning.contains("clock jumped"))
            .collect::<Vec<_>>()
    };
    assert_eq!(warned([5_000, 150_000, 300_000]), [""; 0]);
    let messages = warned([0, -7_200_000_000, 90_000_000]);
    assert!(
        messages.len() == 1 && messages[0].starts_with("the system clock jumped by 7290.0 s"),
        "{messages:?}"
    );
}

/// A second in which nothing is acknowledged.
fn unacknowledged(stream: Sample, second: i64) -> Sample {
    let group = stream.events.iter().find_map(|timed| match &timed.event {
        Event::RunStarted(run) => Some(run.groups[0].name.clone()),
        _ => None,
    });
    stream.second(&group.unwrap(), second, |metrics| {
        metrics.counts = Totals {
            due: 10,
            sent: 10,
            failed: 10,
            ..Totals::default()
        };
        metrics.histograms.clear();
    })
}

fn in_group(name: &str, mut stream: Sample) -> Sample {
    if let Some(Event::Expected { group, .. }) =
        stream.events.last_mut().map(|timed| &mut timed.event)
    {
        *group = Some(name.to_owned());
    }
    stream
}

fn over(name: &str, mut stream: Sample) -> Sample {
    if let Some(Event::Expected { window, .. }) =
        stream.events.last_mut().map(|timed| &mut timed.event)
    {
        *window = Some(name.to_owned());
    }
    stream
}

#[test]
fn a_group_without_any_ack_hangs_unless_the_plan_expects_that() {
    let never_acked = || {
        (-2..20).fold(
            Sample::new(&[("steady", 1)]).pairs("steady", 1, 1),
            unacknowledged,
        )
    };
    assert_eq!(findings(&never_acked().end(20_000)).verdict, Verdict::Hang);
    assert_eq!(
        findings(&in_group("steady", never_acked().expect("outage.hang", "==", 0.0)).end(20_000))
            .verdict,
        Verdict::Hang
    );
    let expected_none = || in_group("steady", never_acked().expect("records.ok", "==", 0.0));
    assert_eq!(
        findings(&expected_none().end(20_000)).verdict,
        Verdict::Pass
    );
    assert_eq!(
        findings(
            &expected_none()
                .gap(Pair("steady", 0, 0), 10, None)
                .end(20_000)
        )
        .verdict,
        Verdict::Pass
    );
    for (metric, comparison, bound, verdict) in [
        ("records.failed", ">=", 1.0, Verdict::Pass),
        ("records.failed-percent", "==", 100.0, Verdict::Pass),
        // These are met, but do not imply that the plan expects no acknowledgements.
        ("records.failed", ">=", 0.0, Verdict::Hang),
        ("records.indeterminate", "==", 0.0, Verdict::Hang),
        ("records.sent", ">=", 1.0, Verdict::Hang),
    ] {
        let stream = in_group("steady", never_acked().expect(metric, comparison, bound));
        assert_eq!(
            findings(&stream.end(20_000)).verdict,
            verdict,
            "{metric} {comparison} {bound}"
        );
    }
}

#[test]
fn expectations_are_reported_with_their_values() {
    let stream = killed()
        .gap(Pair("steady", 0, 0), 12_000, Some(21_000))
        .totals(
            "steady",
            0,
            Totals {
                due: 30,
                sent: 29,
                ok: 20,
                failed: 5,
                indeterminate: 4,
            },
            &[("age", 3), ("start", 1)],
            6,
        )
        .end(60_000);
    let metrics = [
        "records.failed",
        "outage.max",
        "latency.p99",
        "metadata-requests.per-producer",
        "partitions.cached.min",
        "records.new",
    ];
    let stream = metrics
        .iter()
        .fold(stream, |stream, name| stream.expect(name, ">", 1.0));
    let analysis = Analysis::of_sample(&stream);
    let values: Vec<_> = analysis
        .finish()
        .expectations
        .iter()
        .map(|e| (e.text.clone(), e.value_in_words.clone()))
        .collect();
    let expected = [
        ("records.failed > 1", "5"),
        ("outage.max > 1 ms", "9000 ms"),
        ("latency.p99 > 1 ms", "2 ms"),
        ("metadata-requests.per-producer > 1", "4"),
        ("partitions.cached.min > 1", "6"),
        ("records.new > 1", "not measured"),
    ];
    assert_eq!(
        values,
        expected.map(|(text, value)| (text.to_owned(), value.to_owned()))
    );
}

#[test]
fn latencies_are_reported_by_window() {
    let group = &findings(&steady_run().end(20_000)).groups[0];
    let counts = [
        &group.latency.warmup,
        &group.latency.baseline,
        &group.latency.after,
    ]
    .map(|w| w.response.unwrap().count);
    assert_eq!(counts, [200, 1_000, 1_000]);
    assert_eq!(group.latency.baseline.response.unwrap().max_us, 3_000);
    assert_eq!(group.outage_threshold_ms, 502);
}

#[test]
fn the_generator_is_measured_in_the_baseline_and_over_the_whole_load() {
    let generator = findings(&steady_run().end(20_000)).generator;
    assert_eq!(generator.baseline_cpu_percent, Some(10.0));
    assert_eq!(
        (
            generator.lateness_p99_us,
            generator.rss_bytes_max,
            generator.threads_max
        ),
        (Some(1_000), 40_000_000, 3)
    );
    assert!(
        (generator.cpu_seconds - 2.9).abs() < 1e-9,
        "{}",
        generator.cpu_seconds
    );
}

#[test]
fn requests_are_counted_from_totals_or_else_from_events_and_must_agree() {
    let events = steady_run()
        .request("steady", 0, "start", -1_900)
        .request("steady", 0, "age", 3_000);
    let cut_off = findings(&events);
    assert_eq!(cut_off.groups[0].metadata_requests.total, Some(2));
    let events = steady_run()
        .request("steady", 0, "start", -1_900)
        .request("steady", 0, "age", 3_000);
    let reported = findings(
        &events
            .totals(
                "steady",
                0,
                Totals::default(),
                &[("start", 1), ("age", 4)],
                6,
            )
            .end(20_000),
    );
    let requests = &reported.groups[0].metadata_requests;
    assert_eq!(
        (
            requests.total,
            requests.by_age_per_producer.unwrap().max,
            requests.response_bytes
        ),
        (Some(5), 4, Some(800))
    );
    assert!(
        reported.warnings[0].contains("differ from their recorded events"),
        "{:?}",
        reported.warnings
    );
}

#[test]
fn the_order_of_events_within_a_second_does_not_matter() {
    let stream = killed()
        .gap(Pair("steady", 0, 0), 12_000, Some(21_000))
        .end(30_000);
    let first = findings(&stream);
    let mut events = stream.events;
    events[1..].reverse();
    assert_eq!(findings(&Sample { events }).groups, first.groups);
}

/// One group whose client counts Metadata requests without reasons, and one whose client reports no
/// internal metrics.
fn foreign() -> Sample {
    let without_reasons = |second: &mut GroupSecond| {
        second.metadata_requests = Some(BTreeMap::from([(UNKNOWN_REASON.to_owned(), 1)]));
        second.metadata_request_bytes = None;
        second.metadata_response_bytes = None;
        second.blocked_metadata = None;
    };
    let silent = |second: &mut GroupSecond| {
        without_reasons(second);
        second.metadata_requests = None;
        second.cached_partitions_min = None;
        second.cached_partitions_max = None;
    };
    let reported =
        |group: &str, requests: Option<u64>, cached: Option<u32>| Event::ProducerTotals {
            group: group.to_owned(),
            producer: ProducerIndex(0),
            totals: Totals {
                due: 1_200,
                sent: 1_200,
                ok: 1_200,
                failed: 0,
                indeterminate: 0,
            },
            metadata_requests: requests
                .map(|count| BTreeMap::from([(UNKNOWN_REASON.to_owned(), count)])),
            blocked_metadata_us: None,
            blocked_memory_us: Some(0),
            cached_partitions: cached.map(|count| BTreeMap::from([("orders".to_owned(), count)])),
        };
    let mut stream = Sample::new(&[("counting", 1), ("silent", 1)]);
    for second in -2..10 {
        stream = stream
            .second("counting", second, without_reasons)
            .second("silent", second, silent);
    }
    stream
        .at(60_000, reported("counting", Some(12), Some(6)))
        .at(60_000, reported("silent", None, None))
}

#[test]
fn an_unreported_metric_is_unknown_and_never_zero() {
    let findings = findings(&foreign().end(60_000));
    let [counting, silent] = &findings.groups[..] else {
        panic!()
    };
    let requests = &counting.metadata_requests;
    assert_eq!(
        (
            requests.total,
            requests.per_producer.map(|spread| spread.max)
        ),
        (Some(12), Some(12))
    );
    assert_eq!(
        (
            requests.by_age_per_producer,
            requests.request_bytes,
            &requests.by_outcome
        ),
        (None, None, &None)
    );
    assert_eq!(
        (
            counting.blocked_metadata_ms,
            counting.blocked_memory_ms,
            counting.cached_partitions
        ),
        (None, Some(0), Some((6, 6)))
    );
    let requests = &silent.metadata_requests;
    assert_eq!(
        (
            requests.total,
            requests.per_producer,
            requests.response_bytes
        ),
        (None, None, None)
    );
    assert_eq!(silent.cached_partitions, None);
    assert!(findings.warnings.is_empty(), "{:?}", findings.warnings);
}

#[test]
fn a_terminated_external_client_has_the_sum_of_its_per_second_counts() {
    let mut stream = foreign();
    stream
        .events
        .retain(|timed| !matches!(timed.event, Event::ProducerTotals { .. }));
    let findings = findings(&stream);
    let totals: Vec<Option<u64>> = findings
        .groups
        .iter()
        .map(|group| group.metadata_requests.total)
        .collect();
    assert_eq!(totals, [Some(12), None]);
}

#[test]
fn an_expectation_over_an_unknown_metric_is_unknown() {
    for (metric, met) in [
        ("metadata-requests.by-age.per-producer", None),
        ("metadata-requests.per-producer", None),
        ("partitions.cached.min", None),
        ("partitions.cached.max", None),
        ("records.failed", Some(true)),
    ] {
        let findings = findings(&foreign().expect(metric, "==", 0.0).end(60_000));
        assert_eq!(findings.expectations[0].met, met, "{metric}");
        let verdict = if met.is_some() {
            Verdict::Pass
        } else {
            Verdict::Unknown
        };
        assert_eq!(
            findings.verdict, verdict,
            "{metric}: {:?}",
            findings.reasons
        );
    }
}

#[test]
fn an_incomplete_recording_does_not_prove_that_a_group_never_sent() {
    let reasons = findings(&Sample::new(&[("writer", 1)])).reasons;
    assert!(
        reasons.contains(&"group `writer` has no recorded sends".to_owned()),
        "{reasons:?}"
    );
}
