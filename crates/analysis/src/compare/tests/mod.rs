//! Checks the false-positive rate and the power of comparisons on simulated runs.

pub(super) mod noise;
mod rules;

use super::results::Judgement;
use super::runs::VariantRuns;
use super::*;
use chaos_model::Unit;
use noise::{Noise, Order, SimulatedMetric, variants};

const COMPARISONS: u64 = 200;

/// Fewer permutations than the default, so that the tests take seconds.
const QUICK: Options = Options {
    seed: 7,
    permutations: 499,
};

/// Metrics with the run-to-run noise of `plans/rolling-restart.toml`: outages of 9 s or 13 s,
/// latencies, requests and a few failures.
fn realistic_metrics() -> Vec<SimulatedMetric> {
    let simulated = |metric, unit, is_main, noise| SimulatedMetric {
        metric,
        unit,
        is_main,
        noise,
        effect: 0.0,
    };
    vec![
        simulated(
            "outage.max",
            Unit::Ms,
            true,
            Noise::TwoModes(9_000.0, 13_000.0, 0.5),
        ),
        simulated("latency.p99", Unit::Ms, true, Noise::Normal(15.8, 1.2)),
        simulated(
            "metadata-requests.total",
            Unit::Count,
            true,
            Noise::Normal(973.0, 40.0),
        ),
        simulated("records.failed", Unit::Count, true, Noise::Poisson(0.7)),
        simulated("latency.max", Unit::Ms, false, Noise::LogNormal(40.0, 0.8)),
        simulated("outage.hang", Unit::Count, false, Noise::Poisson(0.1)),
    ]
}

fn only(noise: Noise, unit: Unit, effect: f64) -> Vec<SimulatedMetric> {
    vec![SimulatedMetric {
        metric: "metric",
        unit,
        is_main: true,
        noise,
        effect,
    }]
}

/// The number of comparisons that reported any difference.
fn detections(metrics: &[SimulatedMetric], runs: usize, order: Order, rho: f64) -> u64 {
    let detections =
        |seed| has_difference(&compare(&variants(metrics, runs, order, rho, seed), QUICK));
    (0..COMPARISONS)
        .map(|seed| u64::from(detections(seed)))
        .sum()
}

fn has_difference(findings: &ComparisonFindings) -> bool {
    let mut differences = findings
        .metrics
        .iter()
        .flat_map(|metric| &metric.differences);
    differences.any(|difference| difference.judgement == Judgement::Difference)
}

#[test]
fn equal_settings_rarely_give_a_false_positive() {
    for runs in [5, 12] {
        let detections = detections(&realistic_metrics(), runs, Order::Rounds, 0.0);
        assert!(
            detections <= 6,
            "{runs} runs: a difference in {detections} of {COMPARISONS} comparisons"
        );
    }
}

#[test]
fn bimodal_and_heavy_tailed_noise_rarely_gives_a_false_positive() {
    let kinds = [
        (Noise::TwoModes(9_000.0, 13_000.0, 0.5), Unit::Ms),
        (Noise::TwoModes(9_000.0, 13_000.0, 0.15), Unit::Ms),
        (Noise::Poisson(0.7), Unit::Count),
        (Noise::LogNormal(40.0, 1.5), Unit::Ms),
    ];
    for (noise, unit) in kinds {
        let detections = detections(&only(noise, unit, 0.0), 5, Order::Rounds, 0.0);
        assert!(
            detections <= 6,
            "{noise:?}: a difference in {detections} of {COMPARISONS} comparisons"
        );
    }
}

#[test]
fn drift_is_not_mistaken_for_a_difference() {
    let metrics = only(Noise::Normal(15.8, 1.2), Unit::Ms, 0.0);
    for (order, rho) in [(Order::Rounds, 0.9), (Order::Sequential, 0.3)] {
        let detections = detections(&metrics, 8, order, rho);
        assert!(
            detections <= 6,
            "{order:?}, rho {rho}: a difference in {detections} of {COMPARISONS} comparisons"
        );
    }
}

#[test]
fn the_suggested_runs_detect_two_standard_deviations() {
    let runs = runs_needed(1.0, 1);
    assert_eq!(runs, 12);
    let kinds = [
        (Noise::Normal(15.8, 1.2), Unit::Ms, 2.4),
        // The standard deviation of two equally likely values is half their distance.
        (Noise::TwoModes(9_000.0, 13_000.0, 0.5), Unit::Ms, -4_000.0),
        (Noise::Poisson(25.0), Unit::Count, 10.0),
    ];
    for (noise, unit, effect) in kinds {
        let detections = detections(&only(noise, unit, effect), runs, Order::Rounds, 0.0);
        assert!(
            detections >= 190,
            "{noise:?}: a difference in only {detections} of {COMPARISONS} comparisons"
        );
    }
}

#[test]
fn few_runs_reach_the_stated_power() {
    for runs in [5, 6, 8] {
        let effect = 1.2 * detectable_by(runs, 1.0, 1);
        let detections = detections(
            &only(Noise::Normal(15.8, 1.2), Unit::Ms, effect),
            runs,
            Order::Rounds,
            0.0,
        );
        // 95 % power means 190 of 200 only on average, so allow for sampling error.
        assert!(
            detections >= 184,
            "{runs} runs: a difference in only {detections} of {COMPARISONS} comparisons"
        );
    }
}

#[test]
fn a_difference_is_found_among_others_that_do_not_differ() {
    let mut metrics = realistic_metrics();
    metrics[1].effect = 2.4;
    let runs = runs_needed(8.0, 1);
    assert_eq!(runs, 16);
    let detections = detections(&metrics, runs, Order::Rounds, 0.0);
    assert!(
        detections >= 190,
        "a difference in only {detections} of {COMPARISONS} comparisons"
    );
}

/// The table of detectable differences in `docs/compare.md` must match these functions.
#[test]
fn the_table_in_the_manual_matches() {
    let document = include_str!("../../../../../docs/compare.md");
    let row = |runs: usize| {
        let cell = |tests: f64| format!("{:.1}", detectable_by(runs, tests, 1));
        format!(
            "| {runs} | {} | {} | {} |",
            cell(1.0),
            cell(20.0),
            cell(200.0)
        )
    };
    let mut rows: Vec<String> = [5, 6, 8, 10, 12, 16, 20, 30].map(row).to_vec();
    let needed = [1.0, 20.0, 200.0].map(|tests| runs_needed(tests, 1).to_string());
    rows.push(format!("| needed for 2.0 | {} |", needed.join(" | ")));
    rows.retain(|row| !document.contains(row.as_str()));
    assert!(
        rows.is_empty(),
        "docs/compare.md lacks\n{}",
        rows.join("\n")
    );
}
