//! Tells the kinds of result directory apart, and finds the runs in each.

use std::path::{Path, PathBuf};

use super::UsageError;
use chaos_report::bench::stored::StoredBench;
use chaos_report::hunt::trial_folder;
use chaos_report::scorecard::{PLAN, Run};

pub(super) const HUNT_JSON: &str = "hunt.json";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResultKind {
    /// Also a directory that is none of the others. Reading it says what it lacks.
    Run,
    Suite,
    Hunt,
    Benchmark,
}

impl ResultKind {
    pub(super) fn of(folder: &Path) -> Self {
        if StoredBench::is_in(folder) {
            Self::Benchmark
        } else if folder.join(HUNT_JSON).exists() {
            Self::Hunt
        } else if folder.join(Run::folder(1)).is_dir() || folder.join(PLAN).exists() {
            Self::Suite
        } else {
            Self::Run
        }
    }
}

/// The runs that stand for a result in a comparison: those of a suite, the trials of a hunt, or the
/// first run of a benchmark.
pub(super) fn runs_in(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let name: fn(u32) -> String = match ResultKind::of(folder) {
        ResultKind::Run => return Ok(vec![folder.to_owned()]),
        ResultKind::Benchmark => return Ok(vec![StoredBench::read(folder)?.first_run]),
        ResultKind::Suite => Run::folder,
        ResultKind::Hunt => trial_folder,
    };
    // Trials that run side by side can leave a gap in the numbers.
    let parent = folder.join(name(1)).with_file_name("");
    let count = std::fs::read_dir(parent).map_or(0, Iterator::count);
    let runs = (1..=2 * count as u32).map(|number| folder.join(name(number)));
    let runs = Vec::from_iter(runs.filter(|run| run.join("run.json").exists()));
    if runs.is_empty() {
        return Err(UsageError(format!("{} has no finished run", folder.display())).into());
    }
    Ok(runs)
}
