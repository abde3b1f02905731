//! Converts a run's metrics into the input of a comparison.

use std::collections::{BTreeMap, BTreeSet};

use chaos_analysis::compare::runs::{LatencyPoints, MetricName, RunMetric, VariantRuns};
use chaos_analysis::metrics::{MetricValue, Unknown};
use chaos_common::ordering::{CollectTree, Order};
use chaos_model::{Groups, Window};

const CURVE: [(&str, f64); 6] = [
    ("latency.p50", 50.0),
    ("latency.p90", 90.0),
    ("latency.p99", 99.0),
    ("latency.p99.9", 99.9),
    ("latency.p99.99", 99.99),
    ("latency.max", 100.0),
];

/// All metrics, main ones first, and the latency curves. The metrics of a sole group duplicate the
/// totals and are dropped, because every extra test reduces the power of the others.
pub(super) fn run_metrics(metrics: &[MetricValue]) -> (Vec<RunMetric>, Vec<LatencyPoints>) {
    let names = |kind: Groups| {
        let of_kind = metrics
            .iter()
            .filter(move |entry| entry.key.metric.info().groups == kind);
        of_kind
            .filter_map(|entry| entry.key.group.as_deref())
            .collect_tree::<BTreeSet<&str>>()
    };
    let alone = Vec::from_iter(
        [Groups::Producers, Groups::Requesters]
            .into_iter()
            .filter(|kind| names(*kind).len() == 1),
    );
    let metrics: Vec<&MetricValue> = metrics
        .iter()
        .filter(|entry| {
            entry.key.group.is_none() || !alone.contains(&entry.key.metric.info().groups)
        })
        .collect();
    let mut all: Vec<RunMetric> = metrics.iter().map(|entry| run_metric(entry)).collect();
    all.order_by_key(|entry| entry.name.main_place().unwrap_or(usize::MAX));
    (all, curves(&metrics))
}

fn run_metric(entry: &MetricValue) -> RunMetric {
    let key = &entry.key;
    let name = MetricName {
        metric: key.metric.name().to_owned(),
        group: key.group.clone(),
        window: key.window.to_string(),
    };
    RunMetric {
        unit: key.metric.info().unit,
        value: entry.value.clone().ok().filter(|value| value.is_finite()),
        at_least: match entry.value {
            Err(Unknown::AtLeast { count, .. }) => Some(count as f64),
            _ => None,
        },
        is_main: name.is_main(),
        about: key.metric.info().about.to_owned(),
        name,
    }
}

/// A group and a window.
type Scope = (Option<String>, Window);

/// One curve for each group and window of which every point is known.
fn curves(metrics: &[&MetricValue]) -> Vec<LatencyPoints> {
    let mut curves: BTreeMap<Scope, Vec<(f64, f64)>> = BTreeMap::new();
    for (metric, percentile) in CURVE {
        for entry in metrics
            .iter()
            .filter(|entry| entry.key.metric.name() == metric)
        {
            if let Ok(value) = entry.value {
                curves
                    .entry((entry.key.group.clone(), entry.key.window.clone()))
                    .or_default()
                    .push((percentile, value));
            }
        }
    }
    let whole = curves
        .into_iter()
        .filter(|(_, points)| points.len() == CURVE.len());
    whole
        .map(|((group, window), points)| LatencyPoints {
            name: MetricName {
                metric: "latency".to_owned(),
                group,
                window: window.to_string(),
            },
            points,
        })
        .collect()
}

/// Removes the metrics that no run measured, such as the growth metrics of a plan that adds no
/// partitions.
pub(super) fn drop_unknown(variants: &mut [VariantRuns]) {
    let all = variants
        .iter()
        .flat_map(|variant| &variant.runs)
        .flat_map(|run| &run.metrics);
    let known: BTreeSet<MetricName> = all
        .filter(|entry| entry.value.is_some() || entry.at_least > Some(0.0))
        .map(|entry| entry.name.clone())
        .collect_tree();
    for run in variants.iter_mut().flat_map(|variant| &mut variant.runs) {
        run.metrics.retain(|entry| known.contains(&entry.name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::Analysis;
    use chaos_analysis::compare::runs::RunMetrics;
    use chaos_model::{MetricId, Unit};
    use chaos_recording::sample::{Pair, Sample};

    fn metrics(groups: &[&str]) -> Vec<MetricValue> {
        let groups: Vec<(&str, u32)> = groups.iter().map(|name| (*name, 1)).collect();
        let stream = Sample::new(&groups)
            .pairs("steady", 1, 2)
            .load("steady", -2, 20)
            .step(1, "kill", "2", 10_000)
            .gap(Pair("steady", 0, 0), 10_000, Some(19_000));
        let analysis = Analysis::of_sample(&stream.end(20_000));
        analysis.metrics(&analysis.finish())
    }

    #[test]
    fn points_of_curves_are_metrics() {
        for (name, _) in CURVE {
            assert!(MetricId::find(name).is_some(), "{name}");
        }
    }

    #[test]
    fn main_metrics_come_first_and_names_are_unique() {
        let (metrics, _) = run_metrics(&metrics(&["steady", "other"]));
        assert_eq!(
            (metrics[0].name.to_string().as_str(), metrics[0].value),
            ("outage.max (steps)", Some(9_000.0))
        );
        let mains = metrics.iter().take_while(|entry| entry.is_main).count();
        assert!(
            mains > 10 && metrics[mains..].iter().all(|entry| !entry.is_main),
            "{mains}"
        );
        let names: BTreeSet<&MetricName> = metrics.iter().map(|entry| &entry.name).collect();
        assert_eq!(names.len(), metrics.len());
        assert!(
            metrics
                .iter()
                .any(|entry| entry.name.group.as_deref() == Some("steady"))
        );
    }

    #[test]
    fn a_sole_group_does_not_duplicate_the_totals() {
        let (metrics, curves) = run_metrics(&metrics(&["steady"]));
        assert!(metrics.iter().all(|entry| entry.name.group.is_none()));
        assert!(curves.iter().all(|curve| curve.name.group.is_none()) && !curves.is_empty());
    }

    #[test]
    fn a_metric_that_no_run_measured_is_dropped() {
        let run = |metrics| RunMetrics::sample(1, metrics);
        let entry = |metric, value| RunMetric::sample(metric, Unit::Count, value);
        let variant = |runs: Vec<RunMetrics>| VariantRuns {
            name: "c".into(),
            settings: Vec::new(),
            is_control: false,
            runs,
        };
        let mut variants = [
            variant(vec![run(vec![entry("a", None), entry("b", None)])]),
            variant(vec![run(vec![entry("a", Some(1.0)), entry("b", None)])]),
        ];
        drop_unknown(&mut variants);
        for run in variants.iter().flat_map(|variant| &variant.runs) {
            assert_eq!(
                run.metrics
                    .iter()
                    .map(|entry| entry.name.metric.as_str())
                    .collect::<Vec<_>>(),
                ["a"]
            );
        }
    }

    #[test]
    fn a_curve_has_the_same_points_in_every_window() {
        let (_, curves) = run_metrics(&metrics(&["steady", "other"]));
        assert!(!curves.is_empty());
        for curve in curves {
            let percentiles: Vec<f64> = curve
                .points
                .iter()
                .map(|(percentile, _)| *percentile)
                .collect();
            assert_eq!(
                percentiles,
                CURVE.map(|(_, percentile)| percentile),
                "{:?}",
                curve.name
            );
        }
    }
}
