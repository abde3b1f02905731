//! Loads runs: their settings, findings and Metadata requests.
//!
//! It reads the runs' events, because the comparison's tables omit some of this.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context as _, bail};
use chaos_analysis::findings::Verdict;
use chaos_analysis::{Analysis, Findings};
use chaos_model::ProducerSpec;
use chaos_plan::Scenario;
use chaos_recording::event::{Event, RunStarted};
use chaos_recording::event_reader::EventReader;
use kafka_chaos::run::compare::{Manifest, RUNS, Role, RunEntry, states};

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) name: String,
    /// Its first event.
    pub(crate) started: RunStarted,
    /// Its plan, with the variant's changes.
    pub(crate) plan: Scenario,
    pub(crate) findings: Findings,
    /// Metadata requests, by group and second.
    requests: BTreeMap<(String, i64), u64>,
}

impl Run {
    /// A group's property in milliseconds, or `default_ms` if the plan does not set it.
    pub(crate) fn property_ms(
        &self,
        group: &str,
        key: &str,
        default_ms: u64,
    ) -> anyhow::Result<u64> {
        match self.group(group)?.config.get(key) {
            Some(value) => value
                .parse()
                .with_context(|| format!("{}: `{key}` of `{group}` is {value}", self.name)),
            None => Ok(default_ms),
        }
    }

    fn group(&self, name: &str) -> anyhow::Result<&ProducerSpec> {
        self.plan
            .producers
            .iter()
            .find(|group| group.name == name)
            .with_context(|| format!("{} has no group `{name}`", self.name))
    }

    pub(crate) fn metadata_requests(&self, group: &str, seconds: Range<i64>) -> u64 {
        self.requests
            .range((group.to_owned(), seconds.start)..(group.to_owned(), seconds.end))
            .map(|(_, count)| count)
            .sum()
    }
}

/// Reads a comparison's manifest.
///
/// # Errors
/// It cannot be read.
pub(crate) fn manifest(comparison: &Path) -> anyhow::Result<Manifest> {
    Manifest::read(comparison)?
        .with_context(|| format!("{} is not a comparison directory", comparison.display()))
}

/// The runs of a comparison in order, without the controls, which only repeat the first variant.
///
/// # Errors
/// A run is missing, unfinished or unreliable, which would invalidate the results.
pub(crate) fn runs(comparison: &Path) -> anyhow::Result<Vec<Run>> {
    let manifest = manifest(comparison)?;
    if !states(comparison, &manifest)?
        .iter()
        .all(|state| state.is_finished())
    {
        bail!(
            "not all runs of {0} have finished; run chaos compare --resume {0}",
            comparison.display()
        );
    }
    let of_entry = |entry: &RunEntry| {
        let folder = comparison.join(RUNS).join(&entry.folder);
        run(&folder).with_context(|| {
            format!(
                "cannot use the run {}: chaos compare --resume {} --again",
                folder.display(),
                comparison.display()
            )
        })
    };
    without_controls(&manifest).map(of_entry).collect()
}

fn without_controls(manifest: &Manifest) -> impl Iterator<Item = &RunEntry> {
    manifest.runs.iter().filter(|run| run.role != Role::Control)
}

/// # Errors
/// It cannot be read, or is unreliable.
pub(crate) fn run(folder: &Path) -> anyhow::Result<Run> {
    let mut analysis = Analysis::new();
    let mut requests = BTreeMap::new();
    for stamped in EventReader::open(folder)? {
        let stamped = stamped?;
        if let Event::Second(second) = &stamped.event {
            let by_reason = second
                .metadata_requests
                .as_ref()
                .context("a group does not count its Metadata requests")?;
            *requests
                .entry((second.group.clone(), second.second))
                .or_default() += by_reason.values().sum::<u64>();
        }
        analysis.fold(&stamped);
    }
    let findings = analysis.finish();
    if matches!(findings.verdict, Verdict::Interrupted | Verdict::Unknown) {
        bail!(
            "its measurements are unreliable: {} ({})",
            findings.verdict.word(),
            findings.reasons.join("; ")
        );
    }
    if let Some(step) = findings
        .checks
        .iter()
        .find(|check| check.is_unconfirmed_step())
    {
        bail!(
            "a step did not complete as planned: {}",
            step.reasons.join("; ")
        );
    }
    let started = analysis
        .run()
        .context("its first event is missing")?
        .clone();
    let plan = chaos_plan::read(&started.plan_path, &started.plan_text)?.plan;
    let name = folder
        .file_name()
        .map_or_else(String::new, |name| name.to_string_lossy().into_owned());
    Ok(Run {
        name,
        started,
        plan,
        findings,
        requests,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_plan::vary::{self, Change};

    fn manifest() -> Manifest {
        let path = "plans/rolling-restart.toml";
        let plan = chaos_plan::read_file(Path::new(path)).unwrap().plan;
        let changes = [Change::Vary("seed=1,2".to_owned())];
        let cells = vary::variants(path, &plan.source.text, &changes).unwrap();
        Manifest::of(&plan, &changes, 3, None, &cells)
    }

    #[test]
    fn controls_are_excluded() {
        let manifest = manifest();
        assert_eq!(
            (manifest.runs.len(), without_controls(&manifest).count()),
            (8, 6)
        );
        assert!(without_controls(&manifest).all(|run| !run.folder.ends_with("control")));
    }

    #[test]
    fn an_incomplete_comparison_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        assert!(
            runs(folder.path())
                .unwrap_err()
                .to_string()
                .contains("is not a comparison directory")
        );
        manifest().write(folder.path()).unwrap();
        assert!(
            runs(folder.path())
                .unwrap_err()
                .to_string()
                .starts_with("not all runs of ")
        );
    }
}
