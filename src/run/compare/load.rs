//! Loads stored runs as the input of `analysis::compare`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::manifest::{Manifest, RUNS, VariantEntry};
use super::order::Role;
use super::state::states;
use super::{CompareError, metrics, seconds};
use chaos_analysis::compare::harm::RunHarm;
use chaos_analysis::compare::runs::{RunMetrics, VariantRuns};
use chaos_analysis::findings::{CheckFinding, Verdict};
use chaos_analysis::verdict;
use chaos_common::ordering::{CollectTree, Order};
use chaos_recording::event::RunStarted;
use chaos_recording::unapplied::TopicSetting;
use chaos_report::replay::{Replay, ReplayError};

/// The finished runs of a comparison.
#[derive(Debug)]
pub(crate) struct Loaded {
    /// The variants in order, followed by the controls.
    pub(crate) variants: Vec<VariantRuns>,
    /// The number of finished runs.
    pub(crate) finished: usize,
}

/// Reads the finished runs of a comparison's folder.
///
/// # Errors
/// If a run cannot be read.
pub(crate) fn load(folder: &Path, manifest: &Manifest) -> Result<Loaded, CompareError> {
    let mut variants: Vec<VariantRuns> = manifest
        .variants
        .iter()
        .map(|variant| empty(variant, false))
        .collect();
    let mut control = manifest
        .variants
        .first()
        .map(|variant| empty(variant, true));
    let mut finished = 0;
    for (run, state) in manifest.runs.iter().zip(states(folder, manifest)?) {
        if !state.is_finished() {
            continue;
        }
        let (metrics, _) = run_metrics(
            &folder.join(RUNS).join(&run.folder),
            run.number,
            Some(manifest.plan_sha256.clone()),
        )?;
        finished += 1;
        let variant = if run.role == Role::Control {
            control.as_mut()
        } else {
            variants.get_mut(run.variant)
        };
        if let Some(variant) = variant {
            variant.runs.push(metrics);
        }
    }
    variants.extend(control.filter(|variant| !variant.runs.is_empty()));
    renumber_by_start(variants.iter_mut().flat_map(|variant| &mut variant.runs));
    let runs = variants.iter().flat_map(|variant| &variant.runs);
    let folders = runs
        .map(|run| (run.order, folder.join(RUNS).join(&run.name)))
        .collect_tree();
    complete(&mut variants, &folders)?;
    Ok(Loaded { variants, finished })
}

/// Renumbers runs by the start of their baseline. Drift depends on time, and a repeated run happens
/// later than its place in the schedule.
pub(super) fn renumber_by_start<'r>(runs: impl Iterator<Item = &'r mut RunMetrics>) {
    let mut runs = Vec::from_iter(runs);
    runs.order_by_key(|run| (run.started_at.parse::<Timestamp>().ok(), run.order));
    for (position, run) in (1..).zip(runs) {
        run.order = position;
    }
}

fn empty(variant: &VariantEntry, is_control: bool) -> VariantRuns {
    let settings = variant
        .settings
        .iter()
        .map(|setting| (setting.path.clone(), setting.value.clone()))
        .collect();
    let name = if variant.name.is_empty() {
        "the plan".to_owned()
    } else {
        variant.name.clone()
    };
    VariantRuns {
        name,
        settings,
        is_control,
        runs: Vec::new(),
    }
}

pub(super) fn run_metrics(
    folder: &Path,
    order: u32,
    common_plan_sha256: Option<String>,
) -> Result<(RunMetrics, RunStarted), CompareError> {
    let replay = Replay::read(folder)?;
    let run = replay.run().ok_or_else(|| ReplayError::NoRun {
        folder: PathBuf::from(folder),
    })?;
    let (metrics, latencies) = metrics::run_metrics(&replay.analysis().metrics(replay.findings()));
    let incidents = replay.findings().incidents.iter();
    let metrics = RunMetrics {
        name: folder.file_name().map_or_else(
            || folder.display().to_string(),
            |name| name.to_string_lossy().into_owned(),
        ),
        order,
        started_at: run.steady_at.clone(),
        plan_sha256: run.plan_sha256.clone(),
        common_plan_sha256,
        versions: run.versions.clone(),
        machine: run.machine.clone(),
        verdict: replay.findings().verdict,
        unconfirmed: unconfirmed(&replay.findings().checks),
        unapplied: run.unapplied.clone(),
        is_variant_unapplied: false,
        lacks_only_audit: verdict::lacks_only_audit(
            replay.findings().reason_codes.iter().map(|code| code.name),
        ),
        file_settings: replay.findings().file_settings.clone(),
        harm: RunHarm::of(replay.findings()),
        outages_ms: incidents
            .map(|incident| incident.overall.outage_ms())
            .collect(),
        metrics,
        series: Vec::new(),
        latencies,
    };
    Ok((metrics, run.clone()))
}

/// Describes the first step that did not take effect as planned.
fn unconfirmed(checks: &[CheckFinding]) -> Option<String> {
    checks
        .iter()
        .find(|check| check.is_unconfirmed_step())
        .map(|check| check.reasons.first().unwrap_or(&check.name).clone())
}

/// Excludes the runs in which the cluster ignored a value that not all variants have, because they
/// did not measure their variant.
fn exclude_unapplied(variants: &mut [VariantRuns]) {
    let planned_in = |variant: &VariantRuns| -> Vec<TopicSetting> {
        variant
            .runs
            .iter()
            .flat_map(|run| &run.unapplied)
            .map(|setting| setting.planned.clone())
            .collect()
    };
    // A run that was interrupted may have had no topics yet.
    let has_topics = |variant: &&VariantRuns| {
        variant
            .runs
            .iter()
            .any(|run| run.verdict != Verdict::Interrupted)
    };
    let by_variant = Vec::from_iter(variants.iter().filter(has_topics).map(planned_in));
    for run in variants.iter_mut().flat_map(|variant| &mut variant.runs) {
        let is_varied = |planned| {
            by_variant
                .iter()
                .any(|settings| !settings.contains(planned))
        };
        if let Some(setting) = run
            .unapplied
            .iter()
            .find(|setting| setting.is_certain() && is_varied(&setting.planned))
        {
            run.unconfirmed = Some(setting.summary());
            run.is_variant_unapplied = true;
        }
    }
}

/// Finishes loading once all runs are read: drops metrics that no run has, and adds per-second
/// series if no variant has more than one run. `folders` maps each run's `order` to its directory.
pub(super) fn complete(
    variants: &mut [VariantRuns],
    folders: &BTreeMap<u32, PathBuf>,
) -> Result<(), CompareError> {
    exclude_unapplied(variants);
    metrics::drop_unknown(variants);
    let has_single_runs = variants
        .iter()
        .filter(|variant| !variant.is_control)
        .all(|variant| variant.runs.len() <= 1);
    for run in variants
        .iter_mut()
        .filter(|variant| has_single_runs && !variant.is_control)
        .flat_map(|variant| &mut variant.runs)
    {
        if let Some(folder) = folders.get(&run.order) {
            run.series = seconds::read_series(folder)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_analysis::Analysis;
    use chaos_recording::event::StepOutcome;
    use chaos_recording::sample::Sample;
    use chaos_report::replay::sample_run;

    #[test]
    fn runs_are_numbered_by_start_time() {
        let folder = tempfile::tempdir().unwrap();
        sample_run(folder.path(), true);
        let at = |order: u32, minute: u32| RunMetrics {
            started_at: format!("2026-01-01T00:{minute:02}:00.5Z"),
            ..run_metrics(folder.path(), order, None).unwrap().0
        };
        let variant = |runs: Vec<RunMetrics>| VariantRuns {
            name: "c".to_owned(),
            settings: Vec::new(),
            is_control: false,
            runs,
        };
        // The second of four runs was repeated at the end.
        let mut variants = [
            variant(vec![at(1, 1), at(3, 7)]),
            variant(vec![at(2, 50), at(4, 10)]),
        ];
        renumber_by_start(variants.iter_mut().flat_map(|variant| &mut variant.runs));
        let orders: Vec<u32> = variants
            .iter()
            .flat_map(|variant| &variant.runs)
            .map(|run| run.order)
            .collect();
        assert_eq!(orders, [1, 2, 4, 3]);
    }

    #[test]
    fn only_an_ignored_value_that_distinguishes_a_variant_excludes_its_runs() {
        use chaos_recording::unapplied::{Found, Unapplied};
        let ignored = |factor| {
            (
                TopicSetting::Replication(factor),
                Found::Other(TopicSetting::Replication(3)),
            )
        };
        let unknown = |factor| {
            (
                TopicSetting::Replication(factor),
                Found::Unknown("no ACL".to_owned()),
            )
        };
        for (settings, expected) in [
            ([None, Some(ignored(1))], vec!["2"]),
            ([Some(ignored(1)), Some(ignored(2))], vec!["1", "2"]),
            ([Some(ignored(1)), Some(ignored(1))], vec![]),
            ([Some(unknown(1)), Some(unknown(2))], vec![]),
        ] {
            let mut variants = Vec::new();
            for (order, setting) in (1..).zip(settings) {
                let unapplied = Vec::from_iter(setting.map(|(planned, found)| Unapplied {
                    topics: vec!["t".into()],
                    planned,
                    found,
                }));
                let runs = vec![RunMetrics {
                    unapplied,
                    ..RunMetrics::sample(order, Vec::new())
                }];
                variants.push(VariantRuns {
                    name: order.to_string(),
                    settings: Vec::new(),
                    is_control: false,
                    runs,
                });
            }
            exclude_unapplied(&mut variants);
            let mut warnings =
                chaos_analysis::compare::compare(&variants, Default::default()).warnings;
            warnings.retain(|warning| warning.contains("excluded"));
            let exclusion = |name| {
                format!(
                    "1 of 1 runs of {name} are excluded: 1 without the variant's value \
                     (run-00{name})"
                )
            };
            assert_eq!(
                warnings,
                Vec::from_iter(expected.into_iter().map(exclusion))
            );
        }
    }

    #[test]
    fn an_unconfirmed_step_is_named() {
        for (outcome, expected) in [
            (StepOutcome::Done, None),
            (StepOutcome::NoOp, Some("changed nothing")),
            (StepOutcome::Failed, Some("failed")),
            (StepOutcome::NotObserved, Some("was not confirmed in time")),
        ] {
            let stream = Sample::new(&[("steady", 1)])
                .load("steady", -2, 20)
                .child(1, None, None, "kill", "2", 10_000)
                .done(1, 10_100, outcome);
            let analysis = Analysis::of_sample(&stream.end(20_000));
            let found = unconfirmed(&analysis.finish().checks);
            assert_eq!(
                found.is_some(),
                expected.is_some(),
                "{outcome:?}: {found:?}"
            );
            assert!(
                expected.is_none_or(|words| found.unwrap().contains(words)),
                "{outcome:?}"
            );
        }
    }
}
