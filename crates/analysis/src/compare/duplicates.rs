//! Merges metrics that have identical values in all runs, so that they are tested and shown once.
//!
//! If a plan has a single step, the windows `steps`, `step 1` and `kill` are the same interval and
//! have the same metrics. Testing each three times would make the multiple-comparison correction
//! stricter than necessary.

use std::collections::BTreeMap;

use crate::compare::metrics::UsableVariant;
use crate::compare::runs::{MetricName, RunMetric};

#[derive(Debug)]
pub(super) struct DistinctMetric<'a> {
    /// The first of the identical metrics.
    pub(super) metric: &'a RunMetric,
    /// The names of the others.
    pub(super) aliases: Vec<MetricName>,
}

impl<'a> DistinctMetric<'a> {
    pub(super) fn without_aliases(metric: &'a RunMetric) -> Self {
        Self {
            metric,
            aliases: Vec::new(),
        }
    }
}

/// The unit, and each run's value and each variant's bound as bits: only exactly equal metrics are
/// merged.
type ValueBits = (&'static str, Vec<Option<u64>>);

/// The distinct metrics, in their original order. Constant metrics are never merged: they are not
/// tested, and zero failed records does not mean the same as zero hangs.
pub(super) fn distinct<'a>(
    variants: &[UsableVariant<'_>],
    metrics: Vec<&'a RunMetric>,
) -> Vec<DistinctMetric<'a>> {
    let mut seen: BTreeMap<ValueBits, usize> = BTreeMap::new();
    let mut found: Vec<DistinctMetric<'a>> = Vec::new();
    for metric in metrics {
        let mut values: Vec<Option<u64>> = variants
            .iter()
            .flat_map(|variant| variant.values(&metric.name))
            .map(|value| value.map(f64::to_bits))
            .collect();
        if values.windows(2).all(|pair| pair[0] == pair[1]) {
            found.push(DistinctMetric::without_aliases(metric));
            continue;
        }
        for variant in variants {
            values.push(variant.median_bound(&metric.name).map(f64::to_bits));
        }
        let at = *seen
            .entry((metric.unit.name(), values))
            .or_insert(found.len());
        match found.get_mut(at) {
            Some(first) => first.aliases.push(metric.name.clone()),
            None => found.push(DistinctMetric::without_aliases(metric)),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::runs::RunMetrics;
    use chaos_model::Unit;

    #[test]
    fn only_identical_values_in_the_same_unit_are_merged() {
        let run = |order: u32, varies: Option<f64>| {
            let other = if order == 2 { Some(7.0) } else { varies };
            let metrics = vec![
                RunMetric::sample("a", Unit::Ms, varies),
                RunMetric::sample("b", Unit::Ms, varies),
                RunMetric::sample("in another unit", Unit::Count, varies),
                RunMetric::sample("once another", Unit::Ms, other),
                RunMetric::sample("c", Unit::Ms, varies),
                RunMetric::sample("never differs", Unit::Ms, Some(0.0)),
                RunMetric::sample("nor does this", Unit::Ms, Some(0.0)),
            ];
            RunMetrics::sample(order, metrics)
        };
        let runs: Vec<RunMetrics> = vec![run(1, Some(1.0)), run(2, Some(2.0)), run(3, None)];
        let variants = [UsableVariant {
            name: "x",
            runs: runs.iter().collect(),
        }];
        let found = distinct(&variants, runs[0].metrics.iter().collect());
        let names: Vec<(&str, usize)> = found
            .iter()
            .map(|merged| (merged.metric.name.metric.as_str(), merged.aliases.len()))
            .collect();
        assert_eq!(
            names,
            [
                ("a", 2),
                ("in another unit", 0),
                ("once another", 0),
                ("never differs", 0),
                ("nor does this", 0)
            ]
        );
        assert_eq!(
            found[0]
                .aliases
                .iter()
                .map(|name| name.metric.as_str())
                .collect::<Vec<_>>(),
            ["b", "c"]
        );
    }
}
