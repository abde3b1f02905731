//! One test for each rule of what a comparison reports.

use super::noise::{name, variant, variants};
use super::*;
use crate::compare::results::Drift;
use crate::compare::runs::{RunMetric, RunMetrics, RunSeries};
use crate::findings::Verdict;

/// Runs whose only metric has these values, at every other position from `first` on.
fn runs(first: u32, values: &[f64]) -> Vec<RunMetrics> {
    at_positions(first, 2, values)
}

/// The same with one run in each round of this many variants.
fn at_positions(first: u32, variants: u32, values: &[f64]) -> Vec<RunMetrics> {
    let orders = (0..).map(|round| first + variants * round);
    orders
        .zip(values)
        .map(|(order, value)| {
            RunMetrics::sample(order, vec![run_metric("outage.max", Some(*value))])
        })
        .collect()
}

fn run_metric(metric: &str, value: Option<f64>) -> RunMetric {
    RunMetric::sample(metric, Unit::Ms, value)
}

fn pair(first: &[f64], second: &[f64]) -> Vec<VariantRuns> {
    vec![
        variant("5s", runs(1, first)),
        variant("600s", runs(2, second)),
    ]
}

fn judgement(findings: &ComparisonFindings) -> Judgement {
    findings.metrics[0].differences[0].judgement
}

#[test]
fn a_difference_is_reported_with_its_confidence_interval() {
    let low = [9_030.0, 9_010.0, 9_050.0, 9_040.0, 9_000.0, 9_020.0];
    let found = compare(
        &pair(&low.map(|value| value + 4_000.0), &low),
        Options::default(),
    );
    assert_eq!(judgement(&found), Judgement::Difference);
    let sentence = &found.summary[0];
    assert_eq!(
        sentence,
        "outage.max: 600s is lower than 5s by 4.00 s on average (3.97 s to 4.03 s), median 9.03 s \
         against 13.0 s."
    );
    assert!(
        found.is_interleaved && found.warnings.is_empty(),
        "{:?}",
        found.warnings
    );
}

#[test]
fn a_non_significant_result_states_the_detectable_difference() {
    let found = compare(
        &pair(
            &[12_300.0, 12_600.0, 12_500.0, 12_400.0, 12_700.0],
            &[12_500.0; 5],
        ),
        Options::default(),
    );
    let Judgement::NoDifferenceShown {
        smallest_detectable,
    } = judgement(&found)
    else {
        panic!("{found:?}")
    };
    assert!(
        (500.0..700.0).contains(&smallest_detectable),
        "{smallest_detectable}"
    );
    let sentence = &found.summary[0];
    let start = "outage.max: no significant difference between 600s and 5s: median 12.5 s against \
                 12.5 s; a difference of ";
    assert!(
        sentence.starts_with(start) && sentence.ends_with(" would have been detected."),
        "{sentence}"
    );
    assert_eq!(found.runs_suggested, Some(12));
    assert!(
        found
            .summary
            .iter()
            .any(|sentence| sentence.ends_with("(--repeat 12).")),
        "{:?}",
        found.summary
    );
}

#[test]
fn too_few_runs_are_never_significant() {
    let found = compare(&pair(&[1.0; 4], &[9_000.0; 4]), Options::default());
    assert_eq!(
        judgement(&found),
        Judgement::TooFewRuns {
            needed: 5,
            is_apart: true
        }
    );
    assert!(
        found.summary[0].contains("fewer than 5 runs")
            && found.summary[0].ends_with("ranges do not overlap for: outage.max.")
    );
    assert_eq!(found.tests, 0);
}

#[test]
fn a_constant_metric_is_not_tested() {
    let found = compare(&pair(&[0.0; 6], &[0.0; 6]), Options::default());
    assert_eq!(
        (judgement(&found), found.tests),
        (Judgement::SameInEveryRun, 0)
    );
    assert!(
        found.summary[0].starts_with("Identical in every run"),
        "{:?}",
        found.summary
    );
}

#[test]
fn metrics_of_identical_windows_are_tested_once() {
    let mut variants = pair(
        &[9_000.0, 9_100.0, 9_300.0, 9_050.0, 9_200.0],
        &[9_010.0, 9_150.0, 9_250.0, 9_060.0, 9_170.0],
    );
    let alone = compare(&variants, Options::default());
    for run in variants.iter_mut().flat_map(|variant| &mut variant.runs) {
        let mut again = run.metrics[0].clone();
        again.name.window = "step 1".to_owned();
        run.metrics.push(again);
    }
    let found = compare(&variants, Options::default());
    assert_eq!(
        (
            found.tests,
            found.metrics.len(),
            found.metrics[0].also[0].window.as_str()
        ),
        (1, 1, "step 1")
    );
    assert_eq!(
        found.metrics[0].differences, alone.metrics[0].differences,
        "a name more makes nothing less certain"
    );
}

#[test]
fn the_permutation_limit_grows_with_the_number_of_variants() {
    let values = |by: f64| (0..8).map(|at| by + f64::from(at)).collect::<Vec<f64>>();
    let mut variants = vec![variant("0", at_positions(1, 61, &values(0.0)))];
    variants.extend((1..=60).map(|position| {
        variant(
            &position.to_string(),
            at_positions(position + 1, 61, &values(0.0)),
        )
    }));
    variants[60] = variant("60", at_positions(61, 61, &values(900.0)));
    let found = compare(&variants, Options::default());
    let judgements: Vec<Judgement> = found.metrics[0]
        .differences
        .iter()
        .map(|difference| difference.judgement)
        .collect();
    assert_eq!(
        judgements[59],
        Judgement::Difference,
        "{:?}",
        found.metrics[0].differences[59]
    );
    let deals = found.deals.unwrap();
    assert_eq!(
        (deals.ways, deals.evaluated, deals.p_min),
        (12_870.0, 12_870.0, 60.0 / 12_870.0)
    );
    let two = compare(
        &[variants.remove(0), variants.remove(59)],
        Options::default(),
    )
    .deals
    .unwrap();
    assert_eq!((two.evaluated, two.p_min), (4_999.0, 1.0 / 4_999.0));
}

#[test]
fn unknown_values_are_counted_and_never_zero() {
    let mut variants = pair(&[1.0; 6], &[1.0; 6]);
    for run in &mut variants[1].runs {
        run.metrics[0].value = None;
    }
    let found = compare(&variants, Options::default());
    assert_eq!(judgement(&found), Judgement::NotMeasured);
    let of_variant = &found.metrics[0].variants[1];
    assert_eq!(
        (
            of_variant.runs,
            of_variant.unknown,
            of_variant.median,
            of_variant.interval
        ),
        (0, 6, None, None)
    );
    assert_eq!(found.metrics[0].differences[0].difference, None);
}

#[test]
fn a_metric_that_some_runs_lack_is_unknown_in_them() {
    let mut variants = pair(&[1.0, 2.0, 3.0], &[4.0, 5.0, 6.0]);
    variants[0].runs[1].metrics.clear();
    let found = compare(&variants, Options::default());
    assert_eq!(
        (
            found.metrics[0].variants[0].runs,
            found.metrics[0].variants[0].unknown
        ),
        (2, 1)
    );
}

#[test]
fn a_metric_that_most_runs_of_a_variant_lack_is_not_compared() {
    let mut variants = pair(
        &[1.0; 12],
        &(0..12).map(|at| 900.0 + f64::from(at)).collect::<Vec<_>>(),
    );
    for run in &mut variants[1].runs[5..] {
        run.metrics[0].value = None;
    }
    let found = compare(&variants, Options::default());
    assert_eq!(
        (judgement(&found), found.tests),
        (Judgement::KnownInFewRuns { known: 5, of: 12 }, 0)
    );
    assert_eq!(
        found.summary[0],
        "Not compared, because unknown in most runs of a variant: outage.max."
    );
    variants[1].runs[5].metrics[0].value = Some(901.0);
    let found = compare(&variants, Options::default());
    assert_eq!(judgement(&found), Judgement::Difference);
    assert!(
        found.summary[0].contains("median 902 ms (known in 6 of 12 runs) against 1 ms"),
        "{}",
        found.summary[0]
    );
}

#[test]
fn unusable_runs_are_excluded_and_counted() {
    let mut variants = pair(&[1.0, 2.0, 3.0, 4.0], &[1.0, 2.0, 3.0, 4.0]);
    variants[0].runs[0].verdict = Verdict::Unknown;
    variants[0].runs[3].verdict = Verdict::Interrupted;
    variants[1].runs[0].verdict = Verdict::Hang;
    let found = compare(&variants, Options::default());
    assert_eq!(
        (
            found.variants[0].runs,
            found.variants[0].left_out.len(),
            found.variants[1].runs
        ),
        (2, 2, 4)
    );
    assert_eq!(found.metrics[0].variants[0].values, [2.0, 3.0]);
    assert_eq!(
        found.warnings[0],
        "2 of 4 runs of 5s are excluded: 1 UNKNOWN and 1 INTERRUPTED (run-001 and run-007)"
    );
    assert_eq!(found.verdict_of(&found.variants[1]), Verdict::Fail);
    for run in variants.iter_mut().flat_map(|variant| &mut variant.runs) {
        run.verdict = Verdict::Unknown;
    }
    assert_eq!(
        compare(&variants, Options::default()).best_verdict(),
        Verdict::Unknown
    );
}

#[test]
fn a_run_with_an_unconfirmed_step_is_excluded_whatever_its_verdict() {
    let mut variants = pair(&[1.0, 2.0, 3.0, 4.0], &[1.0, 2.0, 3.0, 4.0]);
    let why = "step 1 `kill 2` was not seen from outside in time";
    for (run, verdict) in variants[0]
        .runs
        .iter_mut()
        .zip([Verdict::Fail, Verdict::Hang])
    {
        run.verdict = verdict;
        run.unconfirmed = Some(why.to_owned());
    }
    variants[0].runs[3].verdict = Verdict::Fail;
    let found = compare(&variants, Options::default());
    assert_eq!(
        (
            found.variants[0].runs,
            found.variants[0].left_out[1].why.as_str()
        ),
        (2, why)
    );
    assert_eq!(found.metrics[0].variants[0].values, [3.0, 4.0]);
    assert_eq!(
        (found.runs[0].left_out.as_deref(), &found.runs[1].left_out),
        (Some(why), &None)
    );
    assert_eq!(
        found.warnings[0],
        "2 of 4 runs of 5s are excluded: 2 with an unconfirmed step (run-001 and run-003)"
    );
    assert_eq!(found.verdict_of(&found.variants[0]), Verdict::Fail);
}

#[test]
fn fewer_than_two_variants_give_no_differences_and_no_error() {
    let none = compare(&[], Options::default());
    assert!(
        none.metrics.is_empty()
            && none.summary.is_empty()
            && none.best_verdict() == Verdict::Unknown,
        "{none:?}"
    );
    let single = compare(
        &[variant("5s", runs(1, &[1.0, 2.0, 3.0]))],
        Options::default(),
    );
    assert!(
        single.metrics[0].differences.is_empty()
            && single.metrics[0].variants[0].median == Some(2.0),
        "{single:?}"
    );
}

#[test]
fn variants_that_are_not_interleaved_cause_a_warning() {
    let mut variants = pair(
        &[1.0, 2.0, 3.0, 2.0, 1.0, 2.0],
        &[1.0, 2.0, 3.0, 2.0, 1.0, 2.0],
    );
    for (order, run) in (1..).zip(variants.iter_mut().flat_map(|variant| &mut variant.runs)) {
        run.order = order;
    }
    let found = compare(&variants, Options::default());
    assert!(
        !found.is_interleaved && found.warnings[0].starts_with("the variants were not interleaved"),
        "{:?}",
        found.warnings
    );
}

#[test]
fn differing_plans_versions_and_machines_cause_warnings() {
    let mut variants = pair(&[2.0, 1.0, 3.0], &[2.0, 3.0, 1.0]);
    let run = &mut variants[1].runs[0];
    run.versions.insert("kafka".to_owned(), "4.0.1".to_owned());
    run.versions
        .insert("librdkafka".to_owned(), "2.12.0".to_owned());
    run.machine.insert("cores".to_owned(), "8".to_owned());
    run.plan_sha256 = "other".to_owned();
    run.common_plan_sha256 = Some("other".to_owned());
    let warnings = compare(&variants, Options::default()).warnings;
    let expected = [
        "the plans differ in more than the varied settings",
        "runs of 600s have 2 different plans",
        "runs differ in version of kafka: 4.3.0 (5s, 600s); 4.0.1 (600s)",
        "runs differ in machine: cores: 2 (5s, 600s); 8 (600s)",
    ];
    assert_eq!(warnings, expected);
    for variant in &mut variants {
        variant.settings[0].0 = "cluster.kafka".to_owned();
    }
    assert_eq!(
        compare(&variants, Options::default()).warnings.len(),
        3,
        "a varied version of Kafka is no warning"
    );
}

#[test]
fn directories_with_different_plans_cause_a_warning() {
    let mut variants = pair(&[1.0, 2.0], &[1.0, 2.0]);
    for variant in &mut variants {
        variant.settings.clear();
        for run in &mut variant.runs {
            run.common_plan_sha256 = None;
            run.plan_sha256.clone_from(&variant.name);
        }
    }
    let warnings = compare(&variants, Options::default()).warnings;
    assert_eq!(
        warnings,
        ["the plans differ, so any of their settings may explain a difference"]
    );
}

#[test]
fn an_outlying_control_run_shows_drift() {
    let mut variants = pair(
        &[10.0, 11.0, 10.5, 10.2, 10.8, 10.1],
        &[10.3, 11.0, 10.4, 10.2, 10.7, 10.1],
    );
    let mut controls = variant("5s", runs(0, &[10.4]));
    controls.is_control = true;
    controls.runs.push(RunMetrics::sample(
        13,
        vec![run_metric("outage.max", Some(25.0))],
    ));
    variants.push(controls);
    let found = compare(&variants, Options::default());
    assert_eq!(
        (found.variants.len(), found.metrics[0].variants[0].runs),
        (2, 6),
        "a control is in no cell"
    );
    let seen = &found.drift[0].seen;
    assert!(
        matches!(
            seen,
            Drift::Control {
                order: 13,
                value: 25.0,
                ..
            }
        ),
        "{seen:?}"
    );
    assert_eq!(found.warnings, [""; 0], "the variants do not differ");
}

#[test]
fn drift_is_a_warning_only_if_it_could_explain_a_difference() {
    let warnings_with_control = |value| {
        let first = [10.0, 10.5, 11.0, 10.2, 10.8, 10.4];
        let mut variants = pair(&first, &first.map(|value| value + 20.0));
        let control = RunMetrics::sample(13, vec![run_metric("outage.max", Some(value))]);
        variants.push(VariantRuns {
            is_control: true,
            ..variant("5s", vec![control])
        });
        let found = compare(&variants, Options::default());
        assert_eq!(found.drift.len(), 1);
        found.warnings
    };
    assert_eq!(warnings_with_control(25.0), [""; 0]);
    let warnings = warnings_with_control(35.0);
    assert!(
        warnings[0].contains("drifted: control run-013 (run 13) measured 35 ms"),
        "{warnings:?}"
    );
}

#[test]
fn a_trend_in_all_variants_shows_drift() {
    let rising: Vec<f64> = (0..8)
        .map(|at| 100.0 + 10.0 * f64::from(at) + f64::from(at * 3 % 4))
        .collect();
    let found = compare(&pair(&rising, &rising), Options::default());
    let [drift] = &found.drift[..] else {
        panic!("{:?}", found.drift)
    };
    assert!(
        matches!(drift.seen, Drift::Trend { change } if (60.0..90.0).contains(&change)),
        "{drift:?}"
    );
    assert_eq!(found.warnings, [""; 0], "the variants do not differ");
}

#[test]
fn a_trend_in_one_variant_shows_drift_of_that_variant() {
    let rising: Vec<f64> = (0..8)
        .map(|at| 100.0 + 10.0 * f64::from(at) + f64::from(at * 3 % 4))
        .collect();
    let level: Vec<f64> = (0..8)
        .map(|at| 135.0 + 9.0 * f64::from(at * 5 % 8) - 8.0 * f64::from(at))
        .collect();
    let found = compare(&pair(&level, &rising), Options::default());
    let [drift] = &found.drift[..] else {
        panic!("{:?}", found.drift)
    };
    assert!(
        matches!(
            &drift.seen,
            Drift::TrendOfVariant { variant, change } if variant == "600s" && (60.0..90.0).contains(change)
        ),
        "{drift:?}"
    );
    assert_eq!(found.metrics[0].drift, std::slice::from_ref(&drift.seen));
    assert!(
        found.metrics[0].variants[1]
            .trend
            .is_some_and(|by| (60.0..90.0).contains(&by)),
        "{:?}",
        found.metrics[0].variants[1]
    );
    assert_eq!(
        text::drift_tags(&found.metrics[0], &["5s", "600s"]),
        "trend-of-cell"
    );
    assert_eq!(text::drift_tags(&found.metrics[0], &["5s"]), "");
}

#[test]
fn single_runs_are_compared_by_their_per_second_series() {
    let mut variants = pair(&[12.0], &[15.0]);
    for (variant, mean) in variants.iter_mut().zip([12.0, 15.0]) {
        let run = &mut variant.runs[0];
        run.metrics.push(run_metric("latency.p99", Some(mean)));
        let seconds = (0..40)
            .map(|second| mean + f64::from(second * 7 % 5) / 10.0)
            .collect();
        run.series.push(RunSeries {
            name: name("latency.p99"),
            unit: Unit::Ms,
            seconds,
        });
    }
    let found = compare(&variants, Options::default());
    assert_eq!(
        (found.basis, judgement(&found)),
        (Basis::Seconds, Judgement::OneRunEach)
    );
    assert_eq!(
        found.metrics[1].differences[0].judgement,
        Judgement::Difference
    );
    assert!(
        found.summary[0].contains("run-to-run variation is unknown"),
        "{:?}",
        found.summary
    );
    assert!(
        found
            .summary
            .iter()
            .any(|sentence| sentence == "Not testable with one run per variant: outage.max."),
        "{:?}",
        found.summary
    );
    assert_eq!(found.runs_suggested, None);
}

#[test]
fn latencies_of_a_variant_are_the_median_over_its_runs() {
    let mut variants = pair(&[1.0; 3], &[1.0; 3]);
    for (at, run) in variants[0].runs.iter_mut().enumerate() {
        let points = vec![(50.0, float(at)), (99.0, 10.0 * float(at))];
        run.latencies.push(runs::LatencyPoints {
            name: name("latency"),
            points,
        });
    }
    let found = compare(&variants, Options::default());
    assert_eq!(
        found.variants[0].latencies[0].points,
        [[50.0, 1.0, 0.0, 2.0], [99.0, 10.0, 0.0, 20.0]]
    );
}

#[test]
fn the_same_runs_give_the_same_findings() {
    let variants = variants(&realistic_metrics(), 12, Order::Rounds, 0.0, 3);
    let [first, other] = [(), ()].map(|()| compare(&variants, QUICK));
    assert_eq!(first, other);
}

#[test]
fn main_metrics_come_first_and_are_identified_by_name() {
    let metrics = |order| {
        RunMetrics::sample(
            order,
            vec![
                RunMetric {
                    is_main: false,
                    ..run_metric("latency.max", Some(1.0))
                },
                run_metric("outage.max", Some(2.0)),
            ],
        )
    };
    let found = compare(&[variant("5s", vec![metrics(1)])], Options::default());
    assert_eq!(
        found
            .metrics
            .iter()
            .map(|metric| metric.name.metric.as_str())
            .collect::<Vec<_>>(),
        ["outage.max", "latency.max"]
    );
    let named = |metric: &str, window: &str, group: Option<&str>| {
        runs::MetricName {
            metric: metric.to_owned(),
            group: group.map(str::to_owned),
            window: window.to_owned(),
        }
        .is_main()
    };
    assert!(
        named("outage.max", "steps", None)
            && !named("outage.max", "step 1", None)
            && !named("outage.max", "steps", Some("steady"))
    );
}

#[test]
fn one_run_of_an_unoptimised_build_causes_a_warning() {
    let mut variants = pair(&[2.0, 1.0, 3.0], &[2.0, 3.0, 1.0]);
    assert!(
        !compare(&variants, Options::default())
            .warnings
            .concat()
            .contains("not optimised")
    );
    variants[1].runs[0]
        .versions
        .insert("opt_level".to_owned(), "0".to_owned());
    assert!(
        compare(&variants, Options::default())
            .warnings
            .concat()
            .contains("not optimised")
    );
}

#[test]
fn every_variant_after_the_baseline_must_pass() {
    use Verdict::{Fail, Hang, Pass, Unknown};
    let table: [(&[Verdict], Verdict); 8] = [
        (&[Pass, Fail], Fail),
        (&[Pass, Hang, Pass], Fail),
        (&[Pass, Unknown], Unknown),
        (&[Pass, Unknown, Fail], Fail),
        (&[Fail, Pass], Pass),
        (&[Unknown, Pass], Pass),
        (&[Fail], Fail),
        (&[], Unknown),
    ];
    for (verdicts, expected) in table {
        let mut variants = Vec::new();
        for (verdict, order) in verdicts.iter().zip(1..) {
            let mut runs = runs(order, &[1.0]);
            runs[0].verdict = *verdict;
            variants.push(variant(&order.to_string(), runs));
        }
        let found = compare(&variants, Options::default());
        assert_eq!(found.verdict_after_baseline(), expected, "{verdicts:?}");
    }
}
