//! Warns when runs may not be comparable: different plans, versions or machines, or unusable runs.

use std::collections::{BTreeMap, BTreeSet};

use crate::compare::runs::{RunMetrics, VariantRuns};
use crate::compare::text::list_names;
use crate::findings::Verdict;
use chaos_common::digits::listed;
use chaos_common::ordering::CollectTree;
use chaos_recording::run::{OPT_LEVEL, UNOPTIMISED};
use chaos_recording::unapplied::Unapplied;

/// Varying a key with this prefix may change the Kafka version.
const KAFKA_KEY: &str = "cluster.kafka";

/// Properties that depend on the Kafka version.
const KAFKA_PROPERTIES: [&str; 2] = ["kafka", "image"];

/// The most values of one property that a warning lists.
const VALUES_MAX: usize = 4;

pub(super) fn exclusion_reason(run: &RunMetrics) -> Option<String> {
    if run.has_sound_measurements() {
        run.unconfirmed.clone()
    } else {
        Some(run.verdict.word().to_owned())
    }
}

pub(super) fn is_usable(run: &RunMetrics) -> bool {
    exclusion_reason(run).is_none()
}

/// All warnings, in a fixed order.
pub(super) fn warnings(variants: &[VariantRuns]) -> Vec<String> {
    let mut warnings = Vec::new();
    for run in variants.iter().flat_map(|variant| &variant.runs) {
        let unapplied = run.unapplied.iter().map(Unapplied::summary);
        for warning in unapplied.chain(run.file_settings.iter().map(ToString::to_string)) {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }
    warnings.extend(
        variants
            .iter()
            .filter(|variant| !variant.is_control)
            .filter_map(excluded_runs),
    );
    warnings.extend(controls(variants));
    warnings.extend(plans(variants));
    warnings.extend(differing_properties(variants, "version of", |run| {
        &run.versions
    }));
    warnings.extend(differing_properties(variants, "machine:", |run| {
        &run.machine
    }));
    if variants
        .iter()
        .flat_map(|variant| &variant.runs)
        .any(|run| run.versions.contains_key(OPT_LEVEL))
    {
        warnings.push(UNOPTIMISED.to_owned());
    }
    warnings
}

fn excluded_runs(variant: &VariantRuns) -> Option<String> {
    let excluded = Vec::from_iter(variant.runs.iter().filter(|run| !is_usable(run)));
    if excluded.is_empty() {
        return None;
    }
    let count = |predicate: &dyn Fn(&RunMetrics) -> bool| {
        excluded.iter().filter(|run| predicate(run)).count()
    };
    let with =
        |verdict: Verdict| count(&|run| run.verdict == verdict && !run.has_sound_measurements());
    let unknown = with(Verdict::Unknown);
    let interrupted = with(Verdict::Interrupted);
    let unapplied = count(&|run| run.is_variant_unapplied && run.has_sound_measurements());
    let unconfirmed = excluded.len() - unknown - interrupted - unapplied;
    let why = list_counts(&[
        (unknown, "UNKNOWN"),
        (interrupted, "INTERRUPTED"),
        (unconfirmed, "with an unconfirmed step"),
        (unapplied, "without the variant's value"),
    ]);
    let names = Vec::from_iter(excluded.iter().map(|run| &run.name));
    Some(format!(
        "{} of {} runs of {} are excluded: {why} ({})",
        excluded.len(),
        variant.runs.len(),
        variant.name,
        list_names(&names)
    ))
}

/// `2 UNKNOWN and 1 INTERRUPTED`, omitting zero counts.
fn list_counts(counts: &[(usize, &str)]) -> String {
    let texts: Vec<String> = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| format!("{count} {label}"))
        .collect();
    listed(&texts)
}

fn controls(variants: &[VariantRuns]) -> Option<String> {
    let controls: Vec<&RunMetrics> = variants
        .iter()
        .filter(|variant| variant.is_control)
        .flat_map(|variant| &variant.runs)
        .collect();
    let excluded = controls.iter().filter(|run| !is_usable(run)).count();
    (excluded > 0).then(|| {
        format!(
            "{excluded} of {} control runs are unusable, so drift may go undetected",
            controls.len()
        )
    })
}

fn plans(variants: &[VariantRuns]) -> Vec<String> {
    let mut warnings = Vec::new();
    let common: BTreeSet<Option<&str>> = used(variants)
        .map(|(_, run)| run.common_plan_sha256.as_deref())
        .collect_tree();
    if common.len() > 1 {
        warnings.push("the plans differ in more than the varied settings".to_owned());
    }
    for variant in variants {
        let hashes: BTreeSet<&str> = variant
            .runs
            .iter()
            .filter(|run| is_usable(run))
            .map(|run| run.plan_sha256.as_str())
            .collect_tree();
        if hashes.len() > 1 {
            warnings.push(format!(
                "runs of {} have {} different plans",
                variant.name,
                hashes.len()
            ));
        }
    }
    let all: BTreeSet<&str> = used(variants)
        .map(|(_, run)| run.plan_sha256.as_str())
        .collect_tree();
    if common.contains(&None)
        && all.len() > 1
        && variants.iter().all(|variant| variant.settings.is_empty())
    {
        warnings
            .push("the plans differ, so any of their settings may explain a difference".to_owned());
    }
    warnings
}

/// Warns of properties that differ between runs, unless they were varied on purpose.
fn differing_properties(
    variants: &[VariantRuns],
    what: &str,
    field: impl Fn(&RunMetrics) -> &BTreeMap<String, String>,
) -> Vec<String> {
    // A key with the same value in all variants is not varied.
    let of_kafka: BTreeSet<&(String, String)> = variants
        .iter()
        .flat_map(|variant| &variant.settings)
        .filter(|(key, _)| key.starts_with(KAFKA_KEY))
        .collect_tree();
    let is_varied = of_kafka.len()
        > of_kafka
            .iter()
            .map(|(key, _)| key)
            .collect_tree::<BTreeSet<_>>()
            .len();
    let names: BTreeSet<&str> = used(variants)
        .flat_map(|(_, run)| field(run).keys())
        .map(String::as_str)
        .collect_tree();
    let mut warnings = Vec::new();
    for name in names
        .into_iter()
        .filter(|name| !(is_varied && KAFKA_PROPERTIES.contains(name)))
    {
        let mut values: Vec<(&str, Vec<&str>)> = Vec::new();
        for (variant, run) in used(variants) {
            // A missing value is not a difference: only runs that use an engine report its version.
            let Some(value) = field(run).get(name).map(String::as_str) else {
                continue;
            };
            match values.iter_mut().find(|(known, _)| *known == value) {
                Some((_, names)) if names.contains(&variant) => {}
                Some((_, names)) => names.push(variant),
                None => values.push((value, vec![variant])),
            }
        }
        if values.len() > 1 {
            warnings.push(format!(
                "runs differ in {what} {name}: {}",
                list_values(&values)
            ));
        }
    }
    warnings
}

fn list_values(values: &[(&str, Vec<&str>)]) -> String {
    let mut texts: Vec<String> = values
        .iter()
        .take(VALUES_MAX)
        .map(|(value, variants)| format!("{value} ({})", variants.join(", ")))
        .collect();
    if values.len() > VALUES_MAX {
        texts.push(format!("and {} more", values.len() - VALUES_MAX));
    }
    texts.join("; ")
}

/// The usable runs, each with its variant's name.
fn used(variants: &[VariantRuns]) -> impl Iterator<Item = (&str, &RunMetrics)> {
    variants
        .iter()
        .flat_map(|variant| {
            variant
                .runs
                .iter()
                .map(move |run| (variant.name.as_str(), run))
        })
        .filter(|(_, run)| is_usable(run))
}
