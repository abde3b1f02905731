//! Describes the findings of a comparison in sentences. It draws no conclusions of its own.

use std::fmt::Display;

use crate::compare::SIGNIFICANCE;
use crate::compare::refresh::{LONG_RUN_RATE, is_superseded};
use crate::compare::results::{
    Basis, ComparisonFindings, DifferenceFinding, Drift, Judgement, MetricFinding, VariantMetric,
};
use crate::compare::runs::MetricName;
use crate::compare::values::value;
use chaos_common::digits::{joined, listed};
use chaos_model::Unit;

const NAMED_MAX: usize = 8;

/// All sentences, starting with differences in main metrics.
pub(super) fn summary(findings: &ComparisonFindings) -> Vec<String> {
    let mut sentences = Vec::new();
    if findings.basis == Basis::Seconds && findings.variants.len() > 1 {
        sentences.push(
            "Each variant has one run, so per-second samples are compared and run-to-run \
             variation is unknown. A difference applies to these runs and may not be caused by \
             the settings."
                .to_owned(),
        );
    }
    sentences.extend(long_run(findings));
    let main = || {
        findings
            .metrics
            .iter()
            .filter(|metric| metric.is_main && !is_superseded(findings, metric))
    };
    sentences.extend(main().filter_map(|metric| differences(findings, metric)));
    sentences.extend(main().filter_map(|metric| not_significant(findings, metric)));
    sentences.extend(too_few(findings));
    sentences.extend(others(findings));
    sentences.extend(not_compared(findings));
    sentences.extend(repeat(findings));
    sentences
}

fn long_run(findings: &ComparisonFindings) -> Option<String> {
    let metric = findings.metric(LONG_RUN_RATE, "run")?;
    let variants = metric.variants.iter().zip(&findings.variants);
    let rates: Vec<String> = variants
        .filter_map(|(rate, variant)| {
            Some(format!(
                "{} for {}",
                value(metric.unit, rate.median?),
                variant.name
            ))
        })
        .collect();
    Some(format!(
        "Long-run Metadata rate per 1,000 clients, calculated from metadata.max.age.ms: {}.",
        rates.join(", ")
    ))
}

/// The metric's differences whose judgement matches, each with the variant's statistics.
fn with_judgement<'a>(
    metric: &'a MetricFinding,
    predicate: impl Fn(&Judgement) -> bool + 'a,
) -> impl Iterator<Item = (&'a DifferenceFinding, &'a VariantMetric)> {
    metric
        .differences
        .iter()
        .zip(&metric.variants[1..])
        .filter(move |(difference, _)| predicate(&difference.judgement))
}

/// `outage.max: 10s is lower than 2s by 3.1 s on average (2.0 s to 4.2 s), median 9.1 s against
/// 12.2 s.`
fn differences(findings: &ComparisonFindings, metric: &MetricFinding) -> Option<String> {
    let first = metric.variants.first()?;
    let first = with_known(metric.unit, first.median?, first);
    let mut parts = Vec::new();
    for (difference, variant) in
        with_judgement(metric, |judgement| *judgement == Judgement::Difference)
    {
        let by = difference.difference?;
        let interval = difference.interval?;
        let median = variant.median?;
        let (direction, low, high) = if by > 0.0 {
            ("higher", interval.low, interval.high)
        } else {
            ("lower", -interval.high, -interval.low)
        };
        let than = format!(
            "{} is {direction} than {} by {}",
            difference.variant,
            findings.variants.first()?.name,
            value(metric.unit, by.abs())
        );
        let range = format!(
            "{} to {}",
            value(metric.unit, low),
            value(metric.unit, high)
        );
        parts.push(format!(
            "{than} on average ({range}), median {} against {}",
            with_known(metric.unit, median, variant),
            first
        ));
    }
    (!parts.is_empty()).then(|| format!("{}: {}.", metric.name, parts.join("; ")))
}

/// `outage.max: no significant difference between 600s and 5s: median 12.6 s against 12.4 s; a
/// difference of 2.1 s would have been detected.`
fn not_significant(findings: &ComparisonFindings, metric: &MetricFinding) -> Option<String> {
    let first = metric.variants.first()?;
    let first = with_known(metric.unit, first.median?, first);
    let (mut names, mut medians, mut detectable): (Vec<&str>, Vec<String>, f64) =
        (Vec::new(), Vec::new(), 0.0);
    for (difference, variant) in with_judgement(metric, |judgement| {
        matches!(judgement, Judgement::NoDifferenceShown { .. })
    }) {
        let Judgement::NoDifferenceShown {
            smallest_detectable,
        } = difference.judgement
        else {
            continue;
        };
        names.push(&difference.variant);
        medians.push(with_known(metric.unit, variant.median?, variant));
        detectable = detectable.max(smallest_detectable);
    }
    if names.is_empty() {
        return None;
    }
    let names = listed(&names);
    let medians = medians.join(", ");
    let base = &findings.variants.first()?.name;
    let seen = format!(
        "a difference of {} would have been detected",
        value(metric.unit, detectable)
    );
    Some(format!(
        "{}: no significant difference between {names} and {base}: median {medians} against \
         {first}; {seen}.",
        metric.name
    ))
}

/// A variant's median, with the number of runs that have a value if some do not.
fn with_known(unit: Unit, median: f64, variant: &VariantMetric) -> String {
    let VariantMetric { runs, unknown, .. } = variant;
    let known = if *unknown > 0 {
        format!(" (known in {runs} of {} runs)", runs + unknown)
    } else {
        String::new()
    };
    value(unit, median) + &known
}

/// Says that there are too few runs, and lists the main metrics whose ranges do not overlap.
fn too_few(findings: &ComparisonFindings) -> Option<String> {
    let mut needed = None;
    let mut names = Vec::new();
    for metric in &findings.metrics {
        for difference in &metric.differences {
            let Judgement::TooFewRuns {
                needed: runs,
                is_apart,
            } = difference.judgement
            else {
                continue;
            };
            needed = needed.max(Some(runs));
            if metric.is_main && is_apart {
                names.push(metric.name.to_string());
            }
        }
    }
    let needed = needed?;
    names.dedup();
    let percent = SIGNIFICANCE * 100.0;
    let few = format!(
        "With fewer than {needed} runs per variant, no difference can be significant at the \
         {percent} % level"
    );
    if names.is_empty() {
        return Some(format!("{few}."));
    }
    Some(format!(
        "{few}. The observed ranges do not overlap for: {}.",
        list_names(&names)
    ))
}

fn others(findings: &ComparisonFindings) -> Option<String> {
    let others: Vec<&MetricFinding> = findings
        .metrics
        .iter()
        .filter(|metric| !metric.is_main)
        .collect();
    let is_tested = |metric: &&&MetricFinding| {
        metric
            .differences
            .iter()
            .any(|difference| difference.p_adjusted.is_some())
    };
    let tested = others.iter().filter(is_tested).count();
    let differs = |metric: &&&MetricFinding| {
        with_judgement(metric, |judgement| *judgement == Judgement::Difference)
            .next()
            .is_some()
    };
    let names: Vec<String> = others
        .iter()
        .filter(differs)
        .map(|metric| metric.name.to_string())
        .collect();
    match (tested, names.len()) {
        (0, _) => None,
        (_, 0) => Some(format!(
            "Other metrics tested: {tested}; none differs significantly."
        )),
        (_, count) => Some(format!(
            "Other metrics tested: {tested}; of these, {count} differ: {}.",
            list_names(&names)
        )),
    }
}

/// Lists the main metrics that were not tested, by reason.
fn not_compared(findings: &ComparisonFindings) -> impl Iterator<Item = String> {
    let sentence = |what: &str, predicate: fn(&Judgement) -> bool| {
        let main = findings
            .metrics
            .iter()
            .filter(|metric| metric.is_main && with_judgement(metric, predicate).next().is_some());
        let names = Vec::from_iter(main.map(|metric| &metric.name));
        (!names.is_empty()).then(|| format!("{what}: {}.", list_names(&names)))
    };
    let sentences = [
        sentence("Not testable with one run per variant", |judgement| {
            *judgement == Judgement::OneRunEach
        }),
        sentence(
            "Identical in every run of a variant and the baseline",
            |judgement| *judgement == Judgement::SameInEveryRun,
        ),
        sentence(
            "Not compared, because unknown in most runs of a variant",
            |judgement| matches!(judgement, Judgement::KnownInFewRuns { .. }),
        ),
        sentence(
            "Not compared, because a variant has only a lower bound",
            |judgement| *judgement == Judgement::LowerBound,
        ),
        sentence("Not measured in at least one variant", |judgement| {
            *judgement == Judgement::NotMeasured
        }),
    ];
    sentences.into_iter().flatten()
}

/// Suggests a number of runs, if there were fewer.
pub fn repeat(findings: &ComparisonFindings) -> Option<String> {
    let runs = findings.variants.iter().map(|variant| variant.runs).min()?;
    let needed = findings.runs_suggested?;
    let what = "a difference of two standard deviations in a main metric";
    (runs < needed).then(|| {
        format!(
            "Detecting {what} with 95 % power takes {needed} runs per variant (--repeat {needed})."
        )
    })
}

/// Describes drift for the warnings.
pub(crate) fn drift(name: &MetricName, unit: Unit, seen: &Drift, is_interleaved: bool) -> String {
    let effect = if is_interleaved {
        "the variants were interleaved, so it affects them equally"
    } else {
        "the variants were not interleaved, so it may explain a difference"
    };
    let changed = |by: f64| {
        format!(
            "it {} by {}",
            if by > 0.0 { "rose" } else { "fell" },
            value(unit, by.abs())
        )
    };
    match seen {
        Drift::Control {
            run,
            order,
            value: of_control,
            mean,
        } => {
            let of_control = value(unit, *of_control);
            let mean = value(unit, *mean);
            format!(
                "{name} drifted: control {run} (run {order}) measured {of_control} against a mean \
                 of {mean} in the first variant; {effect}"
            )
        }
        Drift::Trend { change } => format!(
            "{name} drifted: {} from the first run to the last; {effect}",
            changed(*change)
        ),
        Drift::TrendOfVariant { variant, change } => {
            format!(
                "{name} drifted in {variant}: {} from that variant's first run to its last",
                changed(*change)
            )
        }
    }
}

/// The kinds of drift in a metric that affect any of these variants, such as `trend, control`.
/// Empty if there is none.
pub fn drift_tags(metric: &MetricFinding, variants: &[&str]) -> String {
    let tag = |drift: &Drift| match drift {
        Drift::Trend { .. } => Some("trend"),
        // A control is compared with the first variant, which is the baseline of all others.
        Drift::Control { .. } => Some("control"),
        Drift::TrendOfVariant { variant, .. } => variants
            .contains(&variant.as_str())
            .then_some("trend-of-cell"),
    };
    let mut tags: Vec<&str> = metric.drift.iter().filter_map(tag).collect();
    tags.dedup();
    tags.join(", ")
}

/// Lists the first `NAMED_MAX` names and counts the rest.
pub fn list_names<T: Display>(names: &[T]) -> String {
    if names.len() <= NAMED_MAX {
        return listed(names);
    }
    format!(
        "{} and {} more",
        joined(&names[..NAMED_MAX], ", "),
        names.len() - NAMED_MAX
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_of_names_is_truncated_and_counted() {
        assert_eq!(listed(&["a", "b", "c"]), "a, b and c");
        let names: Vec<String> = (0..10).map(|at| at.to_string()).collect();
        assert_eq!(list_names(&names), "0, 1, 2, 3, 4, 5, 6, 7 and 2 more");
    }
}
