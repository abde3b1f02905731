//! `compare.csv`, `differences.csv` and `runs.csv`: one row per metric and variant, per metric and
//! difference, and per run.
//!
//! The columns are an interface, listed in `docs/reference/compare.md`. An empty field means
//! unknown or not applicable.

use std::collections::{BTreeMap, BTreeSet};

use csv::Result;

use chaos_analysis::compare::results::{
    ComparisonFindings, Interval, Judgement, MetricFinding, VariantFinding,
};
use chaos_analysis::compare::runs::{MetricName, VariantRuns};
use chaos_analysis::compare::text::drift_tags;
use chaos_causes::code;
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::files::{TableWriter, cell};

/// `compare.csv`: statistics over each variant's runs.
///
/// # Errors
/// If the CSV writer fails.
pub fn compare_csv(findings: &ComparisonFindings) -> Result<String> {
    let keys = keys(&findings.variants);
    let statistics = "runs,unknown,median,mean,standard_deviation,min,max,low,high,\
                      interval_of,also,trend,drift,at_least";
    let mut table = with_header("metric,group,window,unit,main,cell", &keys, statistics, &[])?;
    for metric in &findings.metrics {
        for (variant, stats) in findings.variants.iter().zip(&metric.variants) {
            let mut row = metric_columns(metric);
            row.push(variant.name.clone());
            row.extend(keys.iter().map(|key| setting(&variant.settings, key)));
            row.extend([stats.runs.to_string(), stats.unknown.to_string()]);
            let numbers = [
                stats.median,
                stats.mean,
                stats.standard_deviation,
                stats.min,
                stats.max,
            ];
            row.extend(numbers.map(number));
            row.extend(bounds(stats.interval));
            row.push(
                stats
                    .interval
                    .map_or_else(String::new, |interval| code(interval.of)),
            );
            row.extend([
                aliases(metric),
                number(stats.trend),
                drift_tags(metric, &[&variant.name]),
                number(stats.at_least),
            ]);
            table.write_record(row)?;
        }
    }
    into_text(table)
}

/// `differences.csv`: each variant compared with the first.
///
/// # Errors
/// If the CSV writer fails.
pub fn differences_csv(findings: &ComparisonFindings) -> Result<String> {
    let keys = keys(&findings.variants);
    let test = "basis,difference,low,high,p,p_adjusted,p_permutation,judgement,\
                smallest_detectable,runs_needed,apart,also,drift";
    let mut table = with_header(
        "metric,group,window,unit,main,baseline,cell",
        &keys,
        test,
        &[],
    )?;
    for metric in &findings.metrics {
        for (variant, difference) in findings.variants.iter().skip(1).zip(&metric.differences) {
            let mut row = metric_columns(metric);
            row.extend([findings.variants[0].name.clone(), variant.name.clone()]);
            row.extend(keys.iter().map(|key| setting(&variant.settings, key)));
            row.extend([code(difference.basis), number(difference.difference)]);
            row.extend(bounds(difference.interval));
            row.extend(
                [
                    difference.p,
                    difference.p_adjusted,
                    difference.p_permutation,
                ]
                .map(number),
            );
            row.extend(judgement_columns(difference.judgement));
            row.extend([
                aliases(metric),
                drift_tags(metric, &[&findings.variants[0].name, &variant.name]),
            ]);
            table.write_record(row)?;
        }
    }
    into_text(table)
}

/// `runs.csv`: every run, including excluded ones, with its settings and metrics.
///
/// # Errors
/// If the CSV writer fails.
pub fn runs_csv(variants: &[VariantRuns]) -> Result<String> {
    let mut seen = BTreeSet::new();
    let metrics = variants
        .iter()
        .flat_map(|variant| &variant.runs)
        .flat_map(|run| &run.metrics);
    let names: Vec<&MetricName> = metrics
        .map(|metric| &metric.name)
        .filter(|name| seen.insert(*name))
        .collect();
    let keys = variants.first().map_or_else(Vec::new, |variant| {
        variant
            .settings
            .iter()
            .map(|(key, _)| key.clone())
            .collect()
    });
    let mut table = with_header(
        "order,run,cell,control",
        &keys,
        "started_at,verdict,unconfirmed,plan_sha256",
        &names,
    )?;
    let mut runs: Vec<_> = variants
        .iter()
        .flat_map(|variant| variant.runs.iter().map(move |run| (variant, run)))
        .collect();
    runs.order_by_key(|(_, run)| run.order);
    for (variant, run) in runs {
        let mut row = vec![
            run.order.to_string(),
            run.name.clone(),
            variant.name.clone(),
            variant.is_control.to_string(),
        ];
        row.extend(keys.iter().map(|key| setting(&variant.settings, key)));
        let unconfirmed = run.unconfirmed.clone().unwrap_or_default();
        row.extend([
            run.started_at.clone(),
            run.verdict.word().to_owned(),
            unconfirmed,
            run.plan_sha256.clone(),
        ]);
        let values: BTreeMap<&MetricName, Option<f64>> = run
            .metrics
            .iter()
            .map(|metric| (&metric.name, metric.value))
            .collect_tree();
        row.extend(
            names
                .iter()
                .map(|name| number(values.get(name).copied().flatten())),
        );
        table.write_record(row)?;
    }
    into_text(table)
}

fn metric_columns(finding: &MetricFinding) -> Vec<String> {
    let MetricName {
        metric,
        group,
        window,
    } = &finding.name;
    let group = group.clone().unwrap_or_default();
    vec![
        metric.clone(),
        group,
        window.clone(),
        finding.unit.name().to_owned(),
        finding.is_main.to_string(),
    ]
}

fn aliases(metric: &MetricFinding) -> String {
    metric
        .also
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("; ")
}

/// The columns `judgement`, `smallest_detectable`, `runs_needed` and `apart`.
fn judgement_columns(judgement: Judgement) -> [String; 4] {
    let (name, detectable, needed, apart) = match judgement {
        Judgement::Difference => ("difference", None, None, None),
        Judgement::NoDifferenceShown {
            smallest_detectable,
        } => ("no-difference-shown", Some(smallest_detectable), None, None),
        Judgement::TooFewRuns { needed, is_apart } => {
            ("too-few-runs", None, Some(needed), Some(is_apart))
        }
        Judgement::OneRunEach => ("one-run-each", None, None, None),
        Judgement::SameInEveryRun => ("same-in-every-run", None, None, None),
        Judgement::LowerBound => ("lower-bound", None, None, None),
        Judgement::NotMeasured => ("not-measured", None, None, None),
        Judgement::KnownInFewRuns { .. } => ("known-in-few-runs", None, None, None),
    };
    [
        name.to_owned(),
        number(detectable),
        cell(needed),
        cell(apart),
    ]
}

fn keys(variants: &[VariantFinding]) -> Vec<String> {
    variants.first().map_or_else(Vec::new, |variant| {
        variant
            .settings
            .iter()
            .map(|(key, _)| key.clone())
            .collect()
    })
}

fn setting(settings: &[(String, String)], key: &str) -> String {
    settings
        .iter()
        .find(|(known, _)| known == key)
        .map_or_else(String::new, |(_, value)| value.clone())
}

fn bounds(interval: Option<Interval>) -> [String; 2] {
    [
        interval.map(|interval| interval.low),
        interval.map(|interval| interval.high),
    ]
    .map(number)
}

/// Rounds to seven significant digits, which exceeds any metric's precision and is the same on
/// every machine.
fn number(value: Option<f64>) -> String {
    let rounded = |value: f64| format!("{value:.6e}").parse::<f64>().unwrap_or(value);
    value.map_or_else(String::new, |value| rounded(value).to_string())
}

/// The columns are `leading`, one for each key, `trailing`, and one for each metric.
fn with_header(
    leading: &str,
    keys: &[String],
    trailing: &str,
    metrics: &[&MetricName],
) -> Result<TableWriter<Vec<u8>>> {
    let mut table = TableWriter::new(Vec::new());
    let named = leading
        .split(',')
        .chain(keys.iter().map(String::as_str))
        .chain(trailing.split(','));
    table.write_record(
        named
            .map(str::to_owned)
            .chain(metrics.iter().map(ToString::to_string)),
    )?;
    Ok(table)
}

fn into_text(table: TableWriter<Vec<u8>>) -> Result<String> {
    let bytes = table.into_inner()?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
