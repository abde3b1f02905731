//! Tells the kinds of result directory apart, and finds the runs in each.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::UsageError;
use chaos_recording::files::RUN;
use chaos_report::bench::stored::StoredBench;
use chaos_report::hunt::trial_folder;
use chaos_report::scorecard::Run;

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
        } else if folder.join(Run::folder(1)).is_dir() {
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
    let parent = folder.join(name(1)).with_file_name("");
    let runs = if parent.is_dir() {
        numbered_runs(folder, &parent, name)
            .with_context(|| format!("cannot read {}", parent.display()))?
    } else {
        Vec::new()
    };
    if runs.is_empty() {
        return Err(UsageError(format!("{} has no finished run", folder.display())).into());
    }
    Ok(runs)
}

/// The finished runs in `parent`, by their numbers. `name` gives a run's path within `folder`.
fn numbered_runs(
    folder: &Path,
    parent: &Path,
    name: fn(u32) -> String,
) -> io::Result<Vec<PathBuf>> {
    let mut runs = BTreeMap::new();
    for entry in parent.read_dir()? {
        let entry = entry?;
        let file_name = entry.file_name();
        let file_name = file_name.to_string_lossy();
        let digits = file_name.trim_start_matches(|first: char| !first.is_ascii_digit());
        if let Ok(number) = digits.parse() {
            let run = folder.join(name(number));
            if run.join(RUN).exists() {
                runs.insert(number, run);
            }
        }
    }
    Ok(runs.into_values().collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn finish(folder: &Path, run: &str) {
        fs::create_dir_all(folder.join(run)).unwrap();
        fs::write(folder.join(run).join(RUN), "{}").unwrap();
    }

    #[test]
    fn a_hunt_has_its_finished_trials_in_order_however_far_apart_their_numbers_are() {
        let root = tempfile::tempdir().unwrap();
        let hunt = root.path();
        fs::write(hunt.join(HUNT_JSON), "{}").unwrap();
        assert!(runs_in(hunt).is_err());
        for run in ["trials/100", "trials/9", "trials/9-fixed"] {
            finish(hunt, run);
        }
        fs::create_dir(hunt.join("trials/10")).unwrap();
        let expected = ["trials/9", "trials/100"].map(|run| hunt.join(run));
        assert_eq!(runs_in(hunt).unwrap(), expected);
    }

    #[test]
    fn a_copy_of_a_suites_plan_does_not_turn_a_run_into_a_suite() {
        let root = tempfile::tempdir().unwrap();
        finish(root.path(), ".");
        fs::write(root.path().join(chaos_report::scorecard::PLAN), "").unwrap();
        assert_eq!(runs_in(root.path()).unwrap(), [root.path()]);
    }
}
