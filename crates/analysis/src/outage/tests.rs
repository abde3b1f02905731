//! Which intervals are outages, and to which step they belong.

use crate::findings::{OutageMetrics, Verdict};
use crate::tests::findings;
use crate::{Analysis, Findings};
use chaos_recording::event::{Event, StepOutcome};
use chaos_recording::sample::{Pair, Sample};

/// A group of two producers on two partitions with a quiet baseline (p99 2 ms, so the threshold is
/// 502 ms).
fn quiet() -> Sample {
    Sample::new(&[("steady", 2)])
        .pairs("steady", 2, 2)
        .load("steady", -2, 40)
}

fn outage(findings: &Findings, step: u32) -> &OutageMetrics {
    &findings
        .steps
        .iter()
        .find(|finding| finding.step == step)
        .unwrap()
        .outages[0]
}

/// The minimum, median and maximum outage, and the longest time from the request to the first
/// acknowledgement.
fn statistics(outage: &OutageMetrics) -> (i64, i64, i64, Option<i64>) {
    let spread = outage.outage_ms.unwrap();
    (
        spread.min,
        spread.median,
        spread.max,
        outage.request_to_ok_ms.map(|spread| spread.max),
    )
}

#[test]
fn an_outage_is_listed_at_both_a_kill_and_its_start() {
    let stream = quiet()
        .step(1, "kill", "2", 14_000)
        .step(2, "start", "2", 18_000)
        .gap(Pair("steady", 0, 0), 13_990, Some(24_000))
        .gap(Pair("steady", 1, 0), 14_020, Some(23_000))
        .end(40_000);
    let findings = findings(&stream);
    let kill = outage(&findings, 1);
    let start = outage(&findings, 2);
    assert_eq!((kill.pairs, kill.stalled, kill.began_before), (4, 2, 0));
    assert_eq!(statistics(kill), (0, 0, 10_010, Some(10_000)));
    assert_eq!((start.stalled, start.began_before), (2, 2));
    assert_eq!(statistics(start), (0, 0, 10_010, Some(6_000)));
    assert_eq!(start.own_ms, None);
    assert_eq!(findings.verdict, Verdict::Pass);
}

#[test]
fn an_interval_within_the_threshold_is_not_an_outage() {
    let edge = |until_ms| {
        quiet()
            .step(1, "stop", "2", 14_000)
            .gap(Pair("steady", 0, 0), 14_000, Some(until_ms))
            .end(40_000)
    };
    assert_eq!(outage(&findings(&edge(14_502)), 1).stalled, 0);
    assert_eq!(outage(&findings(&edge(14_503)), 1).stalled, 1);
}

#[test]
fn a_rolling_step_counts_each_round_once() {
    let mut stream = quiet().child(1, None, None, "rolling", "all", 10_000);
    for (round, at) in [(1, 10_000), (2, 24_000)] {
        stream = stream
            .child(round * 2, Some(1), Some(round), "kill", "2", at)
            .done(round * 2, at + 100, StepOutcome::Done)
            .child(
                round * 2 + 1,
                Some(1),
                Some(round),
                "start",
                "2",
                at + 4_000,
            )
            .done(round * 2 + 1, at + 4_100, StepOutcome::Done);
    }
    let stream = stream
        .gap(Pair("steady", 0, 0), 10_000, Some(19_000))
        .gap(Pair("steady", 0, 0), 23_990, Some(31_000))
        .done(1, 35_000, StepOutcome::Done)
        .end(40_000);
    let findings = findings(&stream);
    let rolling = outage(&findings, 1);
    assert_eq!(
        (rolling.pairs, rolling.stalled, rolling.began_before),
        (8, 2, 0)
    );
    assert_eq!(statistics(rolling), (0, 0, 9_000, Some(9_000)));
    assert_eq!(rolling.own_ms.unwrap().min, 7_010);
    let longest: Vec<i64> = (2..=5)
        .map(|step| outage(&findings, step).outage_ms.unwrap().max)
        .collect();
    assert_eq!(
        longest,
        [9_000, 9_000, 7_010, 7_010],
        "the outage that began 10 ms before round 2 is not round 1's"
    );
}

#[test]
fn an_outage_over_two_rounds_is_reported_in_both() {
    let stream = quiet()
        .step(1, "kill", "1", 12_000)
        .step(2, "kill", "2", 20_000)
        .gap(Pair("steady", 0, 1), 12_010, Some(28_000))
        .end(40_000);
    let findings = findings(&stream);
    assert_eq!(
        (
            outage(&findings, 1).stalled,
            outage(&findings, 1).began_before
        ),
        (1, 0)
    );
    assert_eq!(
        (
            outage(&findings, 2).stalled,
            outage(&findings, 2).began_before
        ),
        (1, 1)
    );
    assert_eq!(
        statistics(outage(&findings, 2)),
        (0, 0, 15_990, Some(8_000))
    );
}

#[test]
fn an_open_outage_is_a_hang_and_counts_until_the_end() {
    let stream = quiet()
        .step(1, "kill", "2", 14_000)
        .gap(Pair("steady", 0, 0), 14_000, None)
        .end(40_000);
    let findings = findings(&stream);
    assert_eq!(outage(&findings, 1).never_recovered, 1);
    assert_eq!(statistics(outage(&findings, 1)), (0, 0, 26_000, None));
    assert_eq!(findings.verdict, Verdict::Hang);
    assert_eq!(
        findings.reasons,
        ["1 producer-partition pair of group `steady` had not recovered by the end"]
    );
}

#[test]
fn an_unserved_last_record_is_no_hang_within_the_threshold() {
    let stream = quiet()
        .step(1, "kill", "2", 14_000)
        .gap(Pair("steady", 0, 0), 39_800, None)
        .end(40_000);
    assert_eq!(findings(&stream).verdict, Verdict::Pass);
}

#[test]
fn a_stall_without_a_step_is_reported_outside_the_steps() {
    let healthy = findings(&quiet().end(40_000));
    assert_eq!(
        (
            healthy.steps.len(),
            healthy.outside_steps.len(),
            healthy.verdict
        ),
        (0, 0, Verdict::Pass)
    );
    let stalled = findings(
        &quiet()
            .gap(Pair("steady", 1, 1), 20_000, Some(22_000))
            .end(40_000),
    );
    assert_eq!((stalled.steps.len(), stalled.verdict), (0, Verdict::Pass));
    let outside = &stalled.outside_steps[0];
    assert_eq!(
        (outside.stalled, outside.outage_ms.unwrap().max),
        (1, 2_000)
    );
}

#[test]
fn a_stall_that_began_in_the_warm_up_is_reported_separately() {
    let warm = findings(
        &quiet()
            .gap(Pair("steady", 1, 1), -2_000, Some(-500))
            .end(40_000),
    );
    assert_eq!(warm.outside_steps, []);
    assert_eq!(
        (
            warm.warm_up_stalls[0].stalled,
            warm.warm_up_stalls[0].outage_ms.unwrap().max
        ),
        (1, 1_500)
    );
}

#[test]
fn the_time_to_the_first_ack_is_not_a_stall() {
    let mut stream = quiet().gap(Pair("steady", 1, 1), -1_900, Some(-900));
    if let Some(Event::Gap { last_ok_us, .. }) =
        stream.events.last_mut().map(|timed| &mut timed.event)
    {
        *last_ok_us = None;
    }
    let findings = findings(&stream.end(40_000));
    assert_eq!(
        (findings.outside_steps, findings.warm_up_stalls),
        (Vec::new(), Vec::new())
    );
}

#[test]
fn pairs_that_were_not_in_use_do_not_count_for_a_step() {
    let stream = Sample::new(&[("early", 1), ("late", 1)])
        .first_used(Pair("early", 0, 0), 0)
        .load("early", 0, 12)
        .first_used(Pair("late", 0, 0), 20_000)
        .load("late", 20, 40)
        .step(1, "kill", "1", 10_000)
        .step(2, "kill", "2", 15_000)
        .step(3, "kill", "3", 30_000)
        .end(40_000);
    let findings = findings(&stream);
    let groups = |step: usize| {
        findings.steps[step]
            .outages
            .iter()
            .map(|o| o.group.as_str())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (groups(0), groups(1), groups(2)),
        (vec!["early"], vec!["late"], vec!["late"])
    );
}

#[test]
fn rows_hold_every_pair_of_every_step() {
    let stream = quiet()
        .step(1, "kill", "2", 14_000)
        .gap(Pair("steady", 0, 0), 14_000, Some(15_000))
        .gap(Pair("steady", 0, 0), 17_000, None)
        .end(40_000);
    let analysis = Analysis::of_sample(&stream);
    let row = |zeros| {
        let row = |row: &chaos_recording::files::RecoveryRow| {
            (
                row.producer.0,
                row.partition.0,
                row.outage_us / 1000,
                row.recovered,
            )
        };
        analysis
            .recovery_rows(zeros)
            .map(|found| row(&found))
            .collect::<Vec<_>>()
    };
    assert_eq!(row(false), [(0, 0, 1_000, true), (0, 0, 23_000, false)]);
    assert_eq!(
        row(true),
        [
            (0, 0, 1_000, true),
            (0, 0, 23_000, false),
            (0, 1, 0, true),
            (1, 0, 0, true),
            (1, 1, 0, true)
        ]
    );
}

#[test]
fn pairs_and_intervals_beyond_the_limit_are_counted_and_make_the_run_unknown() {
    let stream = quiet()
        .gap(Pair("steady", 0, 0), 12_000, Some(14_000))
        .gap(Pair("steady", 1, 1), 12_000, Some(14_000))
        .end(40_000);
    let mut analysis = Analysis::new();
    // There are four pairs.
    analysis.intervals.capacity = 3;
    for event in &stream.events {
        analysis.fold(event);
    }
    assert_eq!(
        (
            analysis.intervals.pairs.len(),
            analysis.intervals.intervals.len(),
            analysis.intervals.dropped
        ),
        (3, 1, 2),
        "each once"
    );
    let findings = analysis.finish();
    assert_eq!(findings.verdict, Verdict::Unknown);
    assert!(
        findings.reasons[0].contains("exceeded the tracking limit"),
        "{:?}",
        findings.reasons
    );
}

/// A warm-up of 2 s and a baseline of 10 s, in which the records of some seconds have this latency,
/// and those of the others 2 ms.
fn with_latency(slow_seconds: std::ops::Range<i64>, latency_us: u64) -> Sample {
    let mut latency = chaos_recording::histogram::LatencyHistogram::new();
    latency.record_n(latency_us, 100);
    (-2..10).fold(Sample::new(&[("steady", 1)]), |stream, second| {
        stream.second("steady", second, |metrics| {
            if slow_seconds.contains(&second) {
                metrics
                    .histograms
                    .insert("response_ok".to_owned(), latency.encode().unwrap());
                metrics
                    .histogram_max_us
                    .insert("response_ok".to_owned(), latency_us);
            }
        })
    })
}

#[test]
fn a_long_stall_in_the_baseline_does_not_hide_itself() {
    let outages = |slow_seconds| {
        findings(
            &with_latency(slow_seconds, 4_000_000)
                .gap(Pair("steady", 0, 0), 3_000, Some(7_000))
                .end(10_000),
        )
    };
    assert_eq!(outages(3..7).outside_steps[0].outage_ms.unwrap().max, 4_000);
    assert_eq!(
        outages(-2..10).outside_steps,
        [],
        "every record takes that long"
    );
}

#[test]
fn rejected_sends_stall_each_partition_of_their_producer() {
    let findings = findings(
        &quiet()
            .step(1, "kill", "2", 14_000)
            .gap(Pair("steady", 0, -1), 14_000, None)
            .end(40_000),
    );
    let OutageMetrics {
        pairs,
        stalled,
        never_recovered,
        ..
    } = *outage(&findings, 1);
    assert_eq!((pairs, stalled, never_recovered), (4, 2, 2));
    assert_eq!(
        findings.reasons,
        ["2 producer-partition pairs of group `steady` had not recovered by the end"]
    );
}
