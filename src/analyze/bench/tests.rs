use super::*;
use crate::analyze::load_test::model::Curves;

fn limit(kind: LimitKind, suspects: &[LimitKind]) -> Limit {
    let (evidence, changes) = ("seen".to_owned(), vec!["producers.writer.config.\"a.b\"=1".to_owned()]);
    let suspects = suspects.iter().map(|kind| Limit { is_confirmed: false, ..limit(*kind, &[]) }).collect();
    Limit { kind, is_confirmed: false, evidence, advice: None, changes, suspects }
}

/// A cluster with a maximum of 10,000 records/s, or of `sustains` if that is higher and a search has warmed it up. It sustains any rate up
/// to `sustains`, and each trial multiplies its maximum.
fn run(goal: Goal, observed: LimitKind, sustains: u64, gains: &[(LimitKind, f64)]) -> Bench {
    run_warming(goal, observed, sustains, gains, 1.0)
}

/// Each run also multiplies the maximum by `warming`.
fn run_warming(goal: Goal, observed: LimitKind, sustains: u64, gains: &[(LimitKind, f64)], warming: f64) -> Bench {
    let mut bench = Bench { plan: "p".to_owned(), goal, duration: None, has_quota: false, runs: Vec::new() };
    while let Some(variation) = bench.next() {
        let gain = gains.iter().find(|(kind, _)| variation.purpose == Purpose::Trial(*kind)).map_or(1.0, |(_, gain)| *gain);
        let is_warm = bench.of(Purpose::Search).is_some();
        let maximum = if is_warm { sustains.max(10_000) as f64 } else { 10_000.0 * warming.powi(bench.runs.len() as i32) };
        let test = LoadTest {
            seconds: 4.0,
            written_per_second: Some(variation.rate.map_or(maximum * gain, |rate| rate.min(sustains) as f64)),
            read_per_second: None,
            value_bytes: None,
            latency: None,
            end_to_end: None,
            is_sustained: variation.rate.map(|rate| rate <= sustains),
            shortfall: None,
            limit: variation.rate.is_none().then(|| limit(observed, &Vec::from_iter(gains.iter().map(|(kind, _)| *kind)))),
            settings: [].into(),
            curves: Curves::default(),
        };
        bench.runs.push(BenchRun {
            run: String::new(),
            variation,
            problem: None,
            is_late: false,
            load_test: Some(test),
            backlogs: Vec::new(),
        });
        assert!(bench.runs.len() < 30, "the benchmark does not end");
    }
    bench
}

#[test]
fn the_sustained_rate_is_within_the_precision_and_the_levels_are_shares_of_it() {
    for sustains in [600, 3_100, 7_900, 8_000, 9_500, 10_000, 11_000, 35_000] {
        let bench = run(Goal::SustainedRate, LimitKind::Link, sustains, &[]);
        let found = bench.sustained().unwrap().variation.rate.unwrap();
        assert!(found <= sustains && sustains as f64 <= 1.15 * found as f64, "{found} for {sustains}");
        assert_eq!(
            Vec::from_iter(bench.levels().map(|(_, run)| run.variation.rate.unwrap())),
            LEVELS_PERCENT.map(|percent| found * percent / 100)
        );
    }
    let hopeless = run(Goal::SustainedRate, LimitKind::Link, 1, &[]);
    assert!(hopeless.sustained().is_none() && hopeless.levels().next().is_none());
}

#[test]
fn only_a_faster_trial_confirms_a_suspect() {
    use LimitKind::*;
    for (observed, gains, expected) in [
        (Batching, vec![(Batching, 3.0), (Replication, 1.6)], (Batching, true, 5)),
        (Batching, vec![(Batching, 2.0), (Replication, 9.0)], (Replication, true, 5)),
        (HotPartition, vec![(HotPartition, 2.0), (Batching, 9.0)], (HotPartition, true, 4)),
        (FewPartitions, vec![(FewPartitions, 1.1), (Batching, 2.0)], (Batching, true, 5)),
        (Batching, vec![(Batching, 1.4), (Replication, 1.0)], (Unknown, false, 5)),
        (MachineCpu, vec![(Batching, 1.4)], (MachineCpu, false, 4)),
        (MachineCpu, vec![(Link, 3.0), (Batching, 1.0)], (Link, true, 5)),
        (Unknown, vec![], (Unknown, false, 1)),
    ] {
        let bench = run(Goal::Limit, observed, 0, &gains);
        let limit = bench.limit().unwrap();
        assert_eq!((limit.kind, limit.is_confirmed, bench.runs.len()), expected, "{gains:?}");
    }
}

#[test]
fn runs_outlast_the_window_of_a_planned_quota_that_the_first_run_did_not_reach() {
    let quota_window = Duration::from_secs(11);
    for has_quota in [false, true] {
        let mut bench = Bench { has_quota, ..run(Goal::Limit, LimitKind::MachineCpu, 0, &[(LimitKind::Replication, 2.0)]) };
        while bench.runs.len() > 1 {
            bench.runs.pop();
            let [warmup, duration] = bench.next().unwrap().phases.unwrap();
            assert_eq!([warmup > quota_window, duration > quota_window], [has_quota; 2]);
        }
    }
}

#[test]
fn brokers_that_warm_up_confirm_no_suspect() {
    use LimitKind::*;
    let limit = |gain| run_warming(Goal::Limit, MachineCpu, 0, &[(FewPartitions, 1.0), (Batching, gain)], 1.6).limit().unwrap();
    assert_eq!([1.0, 3.0].map(limit).map(|limit| (limit.kind, limit.is_confirmed)), [(MachineCpu, false), (Batching, true)]);
}

#[test]
fn a_trial_is_reported_beside_the_run_that_it_was_compared_with() {
    let bench = run(Goal::SustainedRate, LimitKind::Batching, 35_000, &[(LimitKind::Batching, 3.0)]);
    let evidence = bench.limit().unwrap().evidence;
    assert!(evidence.ends_with("raised the rate from 10,000 to 30,000 records/s"), "{evidence}");
}
