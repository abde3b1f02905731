//! Metadata request totals, per-client counts and rates.

use std::num::NonZeroU32;

use super::*;
use chaos_recording::event::Phase;

#[test]
fn metadata_requests_are_reported_by_window_reason_and_client() {
    let mut stream = Sample::new(&[("steady", 2)]);
    for second in -2..10 {
        stream = stream.metadata_second("steady", second, u32::from(second == 4));
    }
    stream = stream
        .request("steady", 0, "age", 4_500)
        .step(1, "kill", "2", 10_002);
    for (producer, at_ms) in [(0, 10_010), (1, 10_011), (0, 10_100)] {
        stream = stream.request("steady", producer, "disconnect", at_ms);
    }
    stream = stream
        .metadata_second("steady", 10, 3)
        .metadata_second("steady", 11, 0);
    stream = stream.requesters("storm", -2, 12, |_| {}).end(12_000);
    check(
        &stream,
        &[
            ("metadata-requests.total", "", "baseline", Ok(1.0)),
            ("metadata-requests.total", "", "step 1", Ok(3.0)),
            ("metadata-requests.total", "steady", "run", Ok(4.0)),
            ("metadata-requests.by-disconnect", "", "step 1", Ok(3.0)),
            ("metadata-requests.by-start", "", "step 1", Ok(0.0)),
            (
                "metadata-requests.by-age.per-producer",
                "",
                "baseline",
                Ok(1.0),
            ),
            (
                "metadata-requests.by-age.per-producer",
                "",
                "step 1",
                Ok(0.0),
            ),
            ("metadata-requests.per-producer", "", "step 1", Ok(2.0)),
            (
                "metadata-requests.per-producer.median",
                "",
                "step 1",
                Ok(1.0),
            ),
            (
                "metadata-requests.per-producer-second.max",
                "",
                "run",
                Ok(2.0),
            ),
            ("metadata-requests.per-second", "", "step 1", Ok(1.5)),
            ("metadata-requests.per-second.max", "", "run", Ok(3.0)),
            (
                "metadata-requests.per-second-per-1000-clients",
                "",
                "step 1",
                Ok(750.0),
            ),
            ("metadata-requests.request-bytes", "", "step 1", Ok(120.0)),
            (
                "metadata-requests.response-bytes",
                "",
                "baseline",
                Ok(400.0),
            ),
            (
                "metadata-requests.response-bytes-per-second",
                "",
                "step 1",
                Ok(600.0),
            ),
            ("metadata-requests.round-trip.max", "", "step 1", Ok(5.0)),
            (
                "metadata-requests.round-trip.p99",
                "",
                "warm-up",
                Err("no samples"),
            ),
            ("requesters.sent", "", "run", Ok(1_400.0)),
            ("requesters.sent", "storm", "step 1", Ok(200.0)),
            ("requesters.sent", "steady", "run", Err("no group `steady`")),
            ("requesters.ok", "", "run", Ok(1_400.0)),
            ("requesters.failed", "storm", "run", Ok(0.0)),
            ("requesters.per-second", "", "baseline", Ok(100.0)),
            (
                "requesters.per-second-per-1000-clients",
                "",
                "baseline",
                Ok(5_000.0),
            ),
            ("requesters.response-bytes", "", "step 1", Ok(1_000_000.0)),
            ("requesters.round-trip.max", "", "baseline", Ok(9.0)),
        ],
    );
}

#[test]
fn rates_are_over_the_reported_time() {
    let load = Sample::new(&[("steady", 2)]).load("steady", 0, 10);
    let load = (10..18).fold(load, |stream, second| {
        stream.metadata_second("steady", second, 1)
    });
    // The run ends half a second into the drain, when all records have an outcome.
    let mut drained = load
        .at(
            18_000,
            Event::PhaseStarted {
                phase: Phase::Drain,
            },
        )
        .metadata_second("steady", 18, 9);
    drained.events.last_mut().unwrap().time_us = 18_500_000;
    check(
        &drained.end(18_500),
        &[
            ("records.ok-per-second", "", "baseline", Ok(100.0)),
            // 800 in 8 s of load. The 100 of the drain are left out with its time.
            ("records.ok-per-second", "", "after", Ok(100.0)),
            ("metadata-requests.total", "", "after", Ok(17.0)),
            ("metadata-requests.per-second", "", "after", Ok(2.0)),
            (
                "metadata-requests.per-second-per-1000-clients",
                "",
                "after",
                Ok(1_000.0),
            ),
            (
                "metadata-requests.response-bytes-per-second",
                "",
                "after",
                Ok(800.0),
            ),
        ],
    );
}

#[test]
fn producers_that_share_a_client_count_as_one() {
    let stream =
        Sample::new(&[("steady", 4)]).started(|run| run.groups[0].share = NonZeroU32::new(2));
    let stream = (0..10).fold(stream, |stream, second| {
        stream.metadata_second("steady", second, u32::from(second < 5))
    });
    let stream = [(0, 500), (0, 1_500), (0, 2_500), (2, 3_500), (2, 4_500)]
        .into_iter()
        .fold(stream, |stream, (producer, at_ms)| {
            stream.request("steady", producer, "age", at_ms)
        });
    // The first producer of each pair reports their shared client's requests; the other reports
    // none.
    let reported = [(0, 3), (1, 0), (2, 2), (3, 0)];
    let stream = reported
        .into_iter()
        .fold(stream, |stream, (producer, count)| {
            let requests: &[(&str, u64)] = &[("age", count)];
            stream.totals(
                "steady",
                producer,
                Totals::default(),
                if count > 0 { requests } else { &[] },
                6,
            )
        });
    check(
        &stream.end(10_000),
        &[
            (
                "metadata-requests.per-second-per-1000-clients",
                "",
                "baseline",
                Ok(250.0),
            ),
            ("metadata-requests.total", "", "run", Ok(5.0)),
            ("metadata-requests.per-producer", "", "run", Ok(3.0)),
            ("metadata-requests.per-producer.median", "", "run", Ok(2.0)),
            (
                "metadata-requests.per-producer.median",
                "",
                "baseline",
                Ok(2.0),
            ),
        ],
    );
}

#[test]
fn requests_and_blocked_time_of_a_silent_group_are_unknown() {
    let unreported = Err("does not report");
    check(
        &Sample::new(&[("steady", 2)]).end(10_000),
        &[
            ("metadata-requests.total", "", "run", unreported),
            ("metadata-requests.per-producer", "", "run", unreported),
        ],
    );
    // The run is cut off before its producers report their totals.
    check(
        &Sample::new(&[("steady", 2)]).load("steady", 0, 10),
        &[
            ("blocked.metadata", "", "run", unreported),
            ("blocked.memory", "", "run", unreported),
        ],
    );
}

#[test]
fn a_metric_that_one_client_does_not_report_is_unknown_in_total() {
    let stream = Sample::new(&[("native", 1), ("foreign", 1)]);
    let stream = (-2..10).fold(stream, |stream, second| {
        stream
            .second("native", second, |_| {})
            .second("foreign", second, |metrics| {
                metrics.metadata_requests = Some(BTreeMap::from([(
                    chaos_recording::event::UNKNOWN_REASON.to_owned(),
                    2,
                )]));
                metrics.metadata_request_bytes = None;
                metrics.metadata_response_bytes = None;
            })
    });
    let unreported = Err("does not report");
    check(
        &stream.end(10_000),
        &[
            ("metadata-requests.total", "", "baseline", Ok(20.0)),
            ("metadata-requests.by-age", "native", "baseline", Ok(0.0)),
            (
                "metadata-requests.by-age",
                "foreign",
                "baseline",
                unreported,
            ),
            ("metadata-requests.by-age", "", "baseline", unreported),
            ("metadata-requests.by-age", "", "run", unreported),
            ("metadata-requests.per-producer", "", "baseline", unreported),
            (
                "metadata-requests.by-age.per-producer",
                "",
                "baseline",
                unreported,
            ),
            (
                "metadata-requests.response-bytes",
                "",
                "baseline",
                unreported,
            ),
            (
                "metadata-requests.response-bytes",
                "native",
                "baseline",
                Ok(0.0),
            ),
            ("partitions.cached.min", "", "run", unreported),
        ],
    );
}

#[test]
fn a_fractional_warm_up_has_the_rate_over_its_actual_length() {
    let stream = Sample::new(&[("steady", 2)]).started(|run| run.phases_us[0] = 1_500_000);
    let stream = stream
        .metadata_second("steady", -2, 1)
        .metadata_second("steady", -1, 2);
    check(
        &stream.end(10_000),
        &[("metadata-requests.per-second", "", "warm-up", Ok(2.0))],
    );
}
