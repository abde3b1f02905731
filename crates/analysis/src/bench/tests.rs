//! The search against simulated clusters, whose capacity is known.

use super::*;
use crate::Analysis;
use crate::load_test::model::{Allowed, TimePoint};
use chaos_recording::evidence::Signal;
use chaos_recording::load_test::LoadEvent;
use chaos_recording::sample::scenarios::{STEADY, cluster};

const BATCHES: &str = "producers.p.config.\"batch.size\"=262144";

fn bench() -> Bench {
    let counts = [2, 4, 8].map(|count| vec![format!("producers.p.count={count}")]);
    Bench {
        plan: "p".to_owned(),
        goal: Goal::SustainedRate,
        duration: None,
        tunings: vec![
            Tuning {
                kind: LimitKind::Batching,
                values: vec![vec![BATCHES.to_owned()]],
            },
            Tuning {
                kind: LimitKind::Generator,
                values: counts.into(),
            },
        ],
        topic_properties: Vec::new(),
        leader_acks: Vec::new(),
        has_other_users: false,
        record_limit: None,
        can_overlap: true,
        broker_down: None,
        runs: Vec::new(),
    }
}

/// One producer sends 10,000 records/s, three times that with large batches, and a quarter with
/// small ones.
fn client_variation(variation: &Variation) -> f64 {
    let factor = |change: &String| match change.strip_prefix("producers.p.count=") {
        Some(count) => count.parse().unwrap(),
        None if change.ends_with("=4096") => 0.25,
        None => 3.0,
    };
    10_000.0
        * variation
            .changes
            .iter()
            .filter(|change| change.starts_with("producers"))
            .map(factor)
            .product::<f64>()
}

/// `capacity` takes the second in which a run ends. `adjust` can change the run afterwards.
fn simulate(
    mut bench: Bench,
    capacity: impl Fn(i64, &Variation) -> f64,
    adjust: impl Fn(&mut BenchRun),
) -> Bench {
    let mut now = 12;
    while let Some(variation) = bench.results().next {
        let (Measurement::Maximum(seconds)
        | Measurement::Hold(seconds)
        | Measurement::WithoutBroker(seconds)) = variation.measurement.unwrap();
        let offered = variation.rate.map_or(f64::INFINITY, |rate| rate as f64);
        let rate_at = |second| {
            capacity(now + second, &variation)
                .min(client_variation(&variation))
                .min(offered)
        };
        let mut test = LoadTest {
            seconds: seconds as f64,
            // A real run moves its window past a jump.
            from_second: (0..seconds)
                .take_while(|second| {
                    variation.rate.is_none() && rate_at(*second) > rate_at(seconds)
                })
                .count() as i64,
            written_per_second: Some(rate_at(seconds)),
            is_sustained: variation.rate.map(|_| rate_at(seconds) >= offered),
            limit: Some(Limit::of(LimitKind::Link, String::new())),
            ..LoadTest::default()
        };
        let point = |second| TimePoint {
            second,
            written_per_second: Some(rate_at(second)),
            ..TimePoint::default()
        };
        test.curves.timeline.extend((0..seconds).map(point));
        let mut run = BenchRun {
            start_ms: 1_000 * now as u64,
            is_continuous: true,
            load_test: Some(test),
            ..BenchRun::new(String::new(), variation)
        };
        adjust(&mut run);
        bench.runs.push(run);
        now += seconds + 3;
        assert!(bench.runs.len() < 200);
    }
    bench
}

/// The rate and the number of runs of each level.
fn curve<'a>(levels: impl IntoIterator<Item = Level<'a, 'a>>) -> Vec<(u64, usize)> {
    levels
        .into_iter()
        .map(|(_, runs)| (runs[0].variation.rate.unwrap(), runs.len()))
        .collect()
}

fn rates(bench: &Bench) -> [Option<u64>; 2] {
    [
        bench.results().cluster.rate(),
        bench.results().starting().rate(),
    ]
}

#[test]
fn the_clients_are_raised_until_the_cluster_is_the_limit() {
    let bench = simulate(bench(), |_, _| 100_000.0, |_| {});
    let results = bench.results();
    assert_eq!(rates(&bench), [Some(95_000), Some(9_500)]);
    assert_eq!(
        describe_changes(&results.cluster.changes),
        "batch.size=262144 and 4 producers"
    );
    assert!(
        results.burst.is_none()
            && !results.is_lower_bound()
            && results.cluster.held.as_ref().unwrap().seconds == 40
    );
    assert_eq!(
        curve(results.tuned_levels()),
        [(23_750, 1), (47_500, 1), (71_250, 1), (95_000, 1)]
    );
    assert_eq!(
        curve(results.starting().levels()),
        [(2_375, 1), (4_750, 1), (7_125, 1), (8_550, 1)]
    );
    // Of the four minutes, the cluster's start and removal take 25 s, and the last run 4 s.
    assert!(bench.runs.last().unwrap().start_ms < 211_000);
}

#[test]
fn a_burst_that_ends_at_any_time_of_the_search_is_not_the_result() {
    for end in (16..160).step_by(3) {
        let bench = simulate(
            bench(),
            |second, _| if second < end { 100_000.0 } else { 4_800.0 },
            |_| {},
        );
        assert!(
            rates(&bench)
                .iter()
                .all(|rate| (4_080..=4_800).contains(&rate.unwrap())),
            "{end}: {:?}",
            rates(&bench)
        );
        assert!(
            bench.results().burst.unwrap().end_ms <= 1_000 * end,
            "{end}"
        );
    }
}

#[test]
fn a_level_that_fails_lowers_the_result() {
    let bench = simulate(
        bench(),
        |_, variation| {
            if variation.rate == Some(3_562) {
                3_000.0
            } else {
                5_000.0
            }
        },
        |_| {},
    );
    assert_eq!(
        (rates(&bench), bench.results().cluster.failed),
        ([Some(2_850); 2], Some(3_562))
    );
    assert_eq!(curve(bench.results().starting().levels())[1].0, 1_425);
}

#[test]
fn a_quota_is_not_multiplied_by_more_client_ids() {
    let bench = simulate(
        bench(),
        |_, _| 2_000.0,
        |run| run.load_test.as_mut().unwrap().is_throttled = run.variation.rate.is_none(),
    );
    assert!(
        bench
            .runs
            .iter()
            .all(|run| run.variation.changes.is_empty())
    );
    assert_eq!(
        (
            bench.runs[1].variation.rate,
            bench.runs[1].variation.pause.as_secs()
        ),
        (Some(2_040), 11)
    );
    assert_eq!(rates(&bench), [Some(1_900); 2]);
}

#[test]
fn a_soak_is_divided_into_runs_that_fit_and_a_pause_ends_it() {
    let soak = || Bench {
        duration: Some(Duration::from_secs(3_600)),
        record_limit: Some(950_000),
        ..bench()
    };
    let bench = simulate(soak(), |_, _| 5_000.0, |_| {});
    let held = bench.results().cluster.held.unwrap();
    assert!(
        held.seconds == 3_600
            && held
                .runs
                .iter()
                .all(|run| run.load_test.as_ref().unwrap().seconds * 4_750.0 < 950_000.0)
    );
    let paused = simulate(soak(), |_, _| 5_000.0, |run| run.is_continuous = false);
    assert!(
        paused
            .results()
            .cluster
            .held
            .is_some_and(|held| held.is_cut_short && held.runs.len() == 1)
    );
}

#[test]
fn a_property_is_the_limit_only_if_a_topic_without_it_is_faster() {
    let limit = |without: f64, given: &[&str]| {
        let changes = vec!["topic.t.config.\"flush.messages\"=9".to_owned()];
        let alternatives = vec![Limit::of(LimitKind::Unknown, String::new())];
        let flush = Limit {
            is_confirmed: false,
            changes,
            alternatives,
            ..Limit::of(LimitKind::Flush, String::new())
        };
        let bench = simulate(
            Bench {
                topic_properties: given.iter().map(ToString::to_string).collect(),
                ..bench()
            },
            |_, variation| {
                if variation.purpose == Purpose::Trial(LimitKind::Flush) {
                    without
                } else {
                    1_000.0
                }
            },
            |run| run.load_test.as_mut().unwrap().limit = Some(flush.clone()),
        );
        assert!(
            rates(&bench) == [Some(950); 2] && bench.results().burst.is_none(),
            "the trial is no part of the result"
        );
        bench
            .results()
            .limit
            .map(|limit| (limit.kind, limit.is_confirmed))
            .unwrap()
    };
    assert_eq!(limit(9_000.0, &[]), (LimitKind::Flush, true));
    assert_eq!(limit(1_100.0, &[]), (LimitKind::Unknown, false));
    assert_eq!(
        limit(9_000.0, &["flush.messages"]),
        (LimitKind::Flush, false)
    );
}

#[test]
fn replication_is_the_limit_only_if_the_leader_alone_is_faster() {
    for (alone, kind) in [
        (9_000.0, LimitKind::Replication),
        (1_100.0, LimitKind::Unknown),
    ] {
        let bench = simulate(
            Bench {
                leader_acks: vec!["acks=1".to_owned()],
                ..bench()
            },
            |_, variation| {
                if variation.purpose == Purpose::Trial(LimitKind::Replication) {
                    alone
                } else {
                    1_000.0
                }
            },
            |run| {
                run.load_test.as_mut().unwrap().limit =
                    Some(Limit::of(LimitKind::Unknown, String::new()));
            },
        );
        assert_eq!(
            (rates(&bench), bench.results().limit.unwrap().kind),
            ([Some(950); 2], kind)
        );
    }
}

#[test]
fn a_cluster_with_other_users_gets_more_bytes_in_flight_only_if_fewer_are_slower() {
    // Small batches reach 2,500 records/s, which is two thirds of 3,750.
    for (capacity, is_tuned) in [
        (2_000.0, false),
        (3_700.0, false),
        (3_800.0, true),
        (100_000.0, true),
    ] {
        let bench = simulate(
            Bench {
                has_other_users: true,
                ..bench()
            },
            |_, _| capacity,
            |_| {},
        );
        assert_eq!(
            describe_changes(&bench.runs[1].variation.changes),
            "batch.size=4096"
        );
        assert_eq!(
            bench.runs[2..]
                .iter()
                .any(|run| !run.variation.changes.is_empty()),
            is_tuned,
            "{capacity}"
        );
        assert_eq!(bench.results().dropped.is_empty(), is_tuned, "{capacity}");
        assert!(
            (0.94..=0.95).contains(&(rates(&bench)[0].unwrap() as f64 / capacity)),
            "{capacity}: {:?}",
            rates(&bench)
        );
    }
}

#[test]
fn no_trial_lifts_a_limit_of_a_cluster_with_other_users() {
    let flush = Limit {
        changes: vec!["topic.t.config.flush.messages=1000".to_owned()],
        ..Limit::of(LimitKind::Flush, String::new())
    };
    for limit in [Limit::of(LimitKind::Unknown, String::new()), flush] {
        let has_trial = [false, true].map(|has_other_users| {
            let bench = simulate(
                Bench {
                    leader_acks: vec!["acks=1".to_owned()],
                    has_other_users,
                    ..bench()
                },
                |_, _| 1_000.0,
                |run| run.load_test.as_mut().unwrap().limit = Some(limit.clone()),
            );
            let is_lifting = |run: &BenchRun| {
                matches!(
                    run.variation.purpose,
                    Purpose::Trial(LimitKind::Replication | LimitKind::Flush)
                )
            };
            assert_eq!(rates(&bench), [Some(950); 2]);
            bench.runs.iter().any(is_lifting)
        });
        assert_eq!(has_trial, [true, false], "{:?}", limit.kind);
    }
}

#[test]
fn the_rate_without_a_broker_is_at_most_that_with_all() {
    for (without, expected) in [(2_000.0, 1_800), (9_000.0, 2_850)] {
        let capacity = |_, variation: &Variation| {
            if matches!(variation.purpose, Purpose::BrokerDown(_)) {
                without
            } else {
                3_000.0
            }
        };
        let bench = simulate(
            Bench {
                broker_down: Some(BrokerId(2)),
                ..bench()
            },
            capacity,
            |_| {},
        );
        assert_eq!(bench.results().without_broker.rate(), Some(expected));
    }
}

#[test]
fn a_run_that_cannot_be_trusted_gives_no_rate() {
    let bench = simulate(
        bench(),
        |_, _| 5_000.0,
        |run| run.problem = run.variation.rate.map(|_| "events were dropped".to_owned()),
    );
    assert!(rates(&bench) == [None; 2] && bench.results().unusable.is_some());
}

/// A benchmark measures the seconds from 5 to 27. The partition on broker 2 gets no acknowledgement
/// from `second` until the end at 40 s.
#[test]
fn a_stall_is_no_hang_if_the_benchmark_did_not_wait_for_it() {
    let plan = "name = 'p'\naudit = { read = 'none' }\nphases = { steady = '40s' }\ntopic = [{ \
                name = 'orders', partitions = 3, replication = 3 }]\nproducers = [{ name = \
                'steady', count = 2, topics = ['orders'], rate = '50/s' }]\n";
    let window = || LoadEvent::Window { from: 5, until: 27 };
    for (event, second, is_throttled, verdict) in [
        (window(), 37, true, Verdict::Unknown),
        (window(), 25, true, Verdict::Unknown),
        (window(), 27, false, Verdict::Unknown),
        (window(), 26, false, Verdict::Hang),
        // This run has waited for its records as long as any other.
        (LoadEvent::Started, 37, true, Verdict::Hang),
    ] {
        let throttle = Vec::from_iter(is_throttled.then_some((
            Signal::Throttled { api: Some(0) },
            2,
            1,
            900,
            "",
        )));
        let sample = cluster()
            .started(|run| run.plan_text = plan.to_owned())
            .at(0, event.into_event())
            .observed(second..40, &throttle);
        let analysis = Analysis::of_sample(&sample.gap(STEADY, second * 1_000, None).end(40_000));
        let findings = analysis.finish();
        let mut run = BenchRun::new(String::new(), Variation::PLAN);
        run.complete(&findings);
        let problem = (verdict == Verdict::Hang)
            .then_some("1 producer-partition pair of group `steady` had not recovered by the end");
        assert_eq!(
            (
                findings.verdict,
                run.problem.as_deref(),
                run.records_per_second()
            ),
            (verdict, problem, Some(100.0)),
            "{second}"
        );
    }
}

#[test]
fn a_trial_that_gained_by_chance_is_not_the_result() {
    let capacity = |_, variation: &Variation| match variation.purpose {
        Purpose::Trial(_) => 2_400.0,
        Purpose::Cluster => 1_400.0,
        _ => 2_000.0,
    };
    let bench = simulate(bench(), capacity, |_| {});
    assert!(rates(&bench) == [Some(1_900); 2] && bench.results().cluster.changes.is_empty());
}

#[test]
fn writes_that_nobody_could_read_in_time_are_no_burst() {
    let bench = simulate(
        bench(),
        |_, _| 2_000.0,
        |run| {
            if !run.variation.changes.is_empty() {
                for point in run
                    .load_test
                    .iter_mut()
                    .flat_map(|test| &mut test.curves.timeline)
                {
                    point.written_per_second = Some(50_000.0);
                    point.read_per_second = Some(2_000.0);
                }
            }
        },
    );
    assert!(bench.results().burst.is_none());
}

#[test]
fn the_time_before_a_step_sets_its_limit_is_no_burst() {
    let bench = simulate(
        Bench {
            can_overlap: false,
            ..bench()
        },
        |_, _| 2_000.0,
        |run| {
            let test = run.load_test.as_mut().unwrap();
            test.from_second = 3;
            for point in &mut test.curves.timeline[..3] {
                point.written_per_second = Some(50_000.0);
            }
        },
    );
    assert!(bench.results().burst.is_none());
}

#[test]
fn a_quota_is_found_although_throttled_clients_get_less() {
    for percent in 75..=103 {
        let is_over = |variation: &Variation| variation.rate.is_none_or(|rate| rate > 2_000);
        let bench = simulate(
            bench(),
            |_, variation| {
                if is_over(variation) {
                    20.0 * f64::from(percent)
                } else {
                    2_000.0
                }
            },
            |run| run.load_test.as_mut().unwrap().is_throttled = is_over(&run.variation),
        );
        assert!(
            rates(&bench)
                .iter()
                .all(|rate| (1_760..=2_000).contains(&rate.unwrap())),
            "{percent}: {:?}",
            rates(&bench)
        );
    }
}

#[test]
fn the_catch_up_lasts_from_the_start_of_the_broker_until_the_isrs_are_full() {
    let step = |action: &str, requested_ms, observed_ms| StepFinding {
        step: 1,
        parent: None,
        round: None,
        action: action.to_owned(),
        target: String::new(),
        nodes: Vec::new(),
        was_controller: None,
        requested_ms,
        acknowledged_ms: None,
        observed_ms,
        outcome: None,
        detail: String::new(),
        has_parts: false,
        outages: Vec::new(),
    };
    let catch_up = |full_ms| {
        let steps = [
            step("stop", 1_000, Some(3_000)),
            step("start", 31_000, Some(36_000)),
            step("wait", 36_000, full_ms),
        ];
        CatchUp::of(&steps, &LoadTest::default())
            .map(|catch_up| (catch_up.down_ms, catch_up.duration_ms))
    };
    assert_eq!(
        [catch_up(Some(43_500)), catch_up(None)],
        [Some((30_000, Some(12_500))), Some((30_000, None))]
    );
}

#[test]
fn a_maximum_that_used_up_its_records_within_a_second_is_no_result() {
    let with_short = |purpose: Purpose| {
        let shorten = |run: &mut BenchRun| {
            if run.variation.purpose == purpose {
                run.load_test.as_mut().unwrap().seconds = 0.6;
            }
        };
        let bench = simulate(
            Bench {
                record_limit: Some(1_000_000),
                ..bench()
            },
            |_, _| 100_000.0,
            shorten,
        );
        (rates(&bench), bench.results().is_still_rising)
    };
    assert_eq!(with_short(Purpose::Plan), ([None; 2], false));
    assert_eq!(
        with_short(Purpose::Trial(LimitKind::Batching)),
        ([Some(9_500); 2], true)
    );
}

#[test]
fn a_small_gain_leaves_all_rounds_to_the_starting_settings() {
    let bench = simulate(bench(), |_, _| 12_000.0, |_| {});
    assert!(
        rates(&bench) == [Some(11_400), Some(9_500)] && bench.results().tuned_levels().is_empty()
    );
    assert_eq!(
        curve(bench.results().starting().levels()),
        [(2_375, 3), (4_750, 3), (7_125, 3), (8_550, 3)]
    );
}

#[test]
fn no_trial_exceeds_a_limit_that_the_cluster_reports() {
    let mut planned = bench();
    planned.tunings.push(Tuning {
        kind: LimitKind::FewPartitions,
        values: vec![vec!["topic.t.partitions=8".to_owned()]],
    });
    let allowed = Allowed {
        batch_bytes: Some(("max.message.bytes", 65_536)),
        connections: Some(("max.connections", 12)),
        has_mutation_quota: true,
    };
    let bench = simulate(
        planned,
        |_, _| 1e6,
        |run| run.load_test.as_mut().unwrap().allowed = allowed,
    );
    let results = bench.results();
    assert_eq!(
        describe_changes(&results.cluster.changes),
        "batch.size=65536 and 2 producers"
    );
    assert_eq!(
        bench
            .runs
            .iter()
            .filter(|run| matches!(run.variation.purpose, Purpose::Trial(_)))
            .count(),
        2
    );
    assert!(
        results.dropped[0].contains("controller_mutation_rate")
            && results.dropped[1].ends_with("max.connections is 12")
    );
}

#[test]
fn a_trial_with_retried_errors_is_dropped_although_it_was_faster() {
    let reject = |run: &mut BenchRun| {
        run.load_test.as_mut().unwrap().errors = run
            .variation
            .changes
            .contains(&BATCHES.to_owned())
            .then(|| "too large".to_owned());
    };
    let bench = simulate(bench(), |_, _| 40_000.0, reject);
    assert_eq!(
        describe_changes(&bench.results().cluster.changes),
        "4 producers"
    );
    assert_eq!(
        bench.results().dropped,
        ["the trial with batch.size=262144 was dropped: too large"]
    );
}

#[test]
fn a_trial_that_is_aborted_is_the_last_run() {
    let bench = simulate(
        bench(),
        |_, _| 40_000.0,
        |run| run.is_problem_of_cluster = matches!(run.variation.purpose, Purpose::Trial(_)),
    );
    assert_eq!(bench.runs.len(), 2);
    assert!(bench.results().unusable.is_some());
}

#[test]
fn the_starting_settings_get_their_rate_if_the_tuned_ones_have_none() {
    let fail = |run: &mut BenchRun| {
        if run.variation.purpose == Purpose::Cluster && run.variation.rate.is_some() {
            run.load_test.as_mut().unwrap().is_sustained = Some(false);
        }
    };
    // A problem is known only when its run has ended, and later runs have started.
    let mut late = simulate(bench(), |_, _| 100_000.0, |_| {});
    let at = late
        .runs
        .iter()
        .position(|run| run.variation.purpose == Purpose::Cluster)
        .unwrap();
    late.runs[at].problem = Some("it hung".to_owned());
    late.runs.truncate(at + 3);
    let mut full = late.clone();
    full.runs[at].is_problem_of_cluster = true;
    assert!(
        full.results().next.is_none() && full.results().unusable.is_some(),
        "a cluster in trouble gets no more load"
    );
    for bench in [
        simulate(bench(), |_, _| 100_000.0, fail),
        simulate(late, |_, _| 100_000.0, |_| {}),
    ] {
        let results = bench.results();
        assert_eq!(rates(&bench), [Some(9_500); 2]);
        assert!(
            results.unusable.is_none()
                && results.dropped[0].contains("did not keep batch.size=262144 and 4 producers")
        );
    }
}

#[test]
fn larger_batches_are_not_advised_after_their_trials() {
    let limit = Limit {
        changes: vec![BATCHES.to_owned()],
        ..Limit::of(LimitKind::Batching, String::new())
    };
    let bench = simulate(
        bench(),
        |_, _| 60_000.0,
        |run| run.load_test.as_mut().unwrap().limit = Some(limit.clone()),
    );
    assert_eq!(bench.results().limit.unwrap().changes, [""; 0]);
}

#[test]
fn an_interrupted_run_is_no_part_of_the_search() {
    let mut bench = simulate(bench(), |_, _| 5_000.0, |_| {});
    let hold = bench
        .runs
        .iter()
        .position(|run| run.variation.rate.is_some())
        .unwrap();
    bench.runs.truncate(hold + 1);
    assert_eq!(bench.results().cluster.rate(), Some(4_750));
    bench.runs[hold].is_interrupted = true;
    let results = bench.results();
    assert_eq!(results.cluster.rate(), None);
    assert_eq!(results.next.as_ref(), Some(&bench.runs[hold].variation));
}
