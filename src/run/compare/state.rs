//! Derives the state of a comparison's runs from their directories, and sets aside runs that are
//! repeated.
//!
//! A run is finished when its `run.json` has a verdict other than INTERRUPTED. The final verdict is
//! written at the end of the run.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::Deserialize;

use super::CompareError;
use super::manifest::{Manifest, RUNS};
use chaos_analysis::findings::Verdict;
use chaos_analysis::verdict;
use chaos_recording::event::StepOutcome;
use chaos_recording::files::RUN;

/// The subdirectory of a comparison that keeps the results of runs that were repeated.
pub(super) const SET_ASIDE: &str = "set-aside";

/// The state of a scheduled run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It has not started, or left no files.
    Missing,
    /// It started, but was interrupted or left no valid `run.json`.
    Broken,
    /// It finished with this verdict.
    Finished(Verdict),
    /// It finished, but is excluded from the comparison: its verdict is UNKNOWN, or a step did not
    /// take effect.
    Unusable(Verdict),
}

impl State {
    /// Whether the run finished, usable or not.
    #[must_use]
    pub fn is_finished(self) -> bool {
        matches!(self, Self::Finished(_) | Self::Unusable(_))
    }

    /// Whether the run still has to be executed. With `again`, unusable runs do too.
    pub(crate) fn is_missing(self, again: bool) -> bool {
        !self.is_finished() || again && matches!(self, Self::Unusable(_))
    }
}

/// The fields of `run.json` that determine the state.
#[derive(Deserialize)]
struct StoredRun {
    verdict: Verdict,
    #[serde(default)]
    reason_codes: Vec<String>,
    #[serde(default)]
    steps: Vec<StoredStep>,
}

#[derive(Deserialize)]
struct StoredStep {
    outcome: Option<String>,
}

impl StoredRun {
    fn is_usable(&self) -> bool {
        let is_done = |step: &StoredStep| step.outcome.as_deref() == Some(StepOutcome::Done.name());
        let is_sound = self.verdict != Verdict::Unknown
            || verdict::lacks_only_audit(self.reason_codes.iter().map(String::as_str));
        is_sound && self.steps.iter().all(is_done)
    }
}

/// The state of the run in `folder`.
///
/// # Errors
/// If the directory cannot be read or has a newer format. Such a run must not be set aside as
/// broken.
pub(super) fn state_of(folder: &Path) -> Result<State, CompareError> {
    let is_empty = match fs::read_dir(folder) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => true,
        Err(error) => return Err(CompareError::at(folder)(error)),
    };
    if is_empty {
        return Ok(State::Missing);
    }
    chaos_recording::format::check_run(folder)?;
    let path = folder.join(RUN);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(State::Broken),
        Err(error) => return Err(CompareError::at(&path)(error)),
    };
    Ok(match serde_json::from_str::<StoredRun>(&text) {
        Ok(StoredRun {
            verdict: Verdict::Interrupted,
            ..
        })
        | Err(_) => State::Broken,
        Ok(ended) if ended.is_usable() => State::Finished(ended.verdict),
        Ok(ended) => State::Unusable(ended.verdict),
    })
}

/// The state of each run, in the manifest's order.
///
/// # Errors
/// As `state_of`.
pub fn states(folder: &Path, manifest: &Manifest) -> Result<Vec<State>, CompareError> {
    manifest
        .runs
        .iter()
        .map(|run| state_of(&folder.join(RUNS).join(&run.folder)))
        .collect()
}

/// Moves a run's directory to `set-aside/`, with the first free number as a suffix.
pub(super) fn set_aside(folder: &Path, run: &str) -> Result<PathBuf, CompareError> {
    let aside = folder.join(SET_ASIDE);
    fs::create_dir_all(&aside).map_err(CompareError::at(&aside))?;
    let free = (1_u32..)
        .map(|number| aside.join(format!("{run}-{number}")))
        .find(|path| !path.exists());
    let Some(free) = free else {
        return Err(CompareError::at(&aside)(io::Error::other(
            "no unused directory name is available",
        )));
    };
    let from = folder.join(RUNS).join(run);
    fs::rename(&from, &free).map_err(CompareError::at(&from))?;
    Ok(free)
}

/// The number of runs that were set aside.
pub(crate) fn count_set_aside(folder: &Path) -> usize {
    fs::read_dir(folder.join(SET_ASIDE)).map_or(0, Iterator::count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos_report::replay::sample_run;

    #[test]
    fn the_state_of_a_run_is_derived_from_its_folder() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        sample_run(&at("whole"), true);
        sample_run(&at("killed"), false);
        fs::create_dir(at("empty")).unwrap();
        sample_run(&at("headless"), true);
        fs::remove_file(at("headless").join(RUN)).unwrap();
        sample_run(&at("cut"), true);
        fs::write(at("cut").join(RUN), "{\"verdict\": \"PA").unwrap();
        let rows = [
            ("absent", State::Missing),
            ("empty", State::Missing),
            ("whole", State::Finished(Verdict::Pass)),
            ("killed", State::Broken),
            ("headless", State::Broken),
            ("cut", State::Broken),
        ];
        for (name, expected) in rows {
            assert_eq!(state_of(&at(name)).unwrap(), expected, "{name}");
        }
    }

    #[test]
    fn an_unusable_run_is_missing_only_with_again() {
        let root = tempfile::tempdir().unwrap();
        let state = |text: &str| {
            fs::write(root.path().join(RUN), text).unwrap();
            state_of(root.path()).unwrap()
        };
        let rows = [
            (
                r#"{"verdict": "UNKNOWN"}"#,
                State::Unusable(Verdict::Unknown),
            ),
            (
                r#"{"verdict": "FAIL", "steps": [{"outcome": "done"}, {"outcome": "no-op"}]}"#,
                State::Unusable(Verdict::Fail),
            ),
            (
                r#"{"verdict": "FAIL", "steps": [{"outcome": null}]}"#,
                State::Unusable(Verdict::Fail),
            ),
            (
                r#"{"verdict": "FAIL", "steps": [{"outcome": "done"}]}"#,
                State::Finished(Verdict::Fail),
            ),
        ];
        for (text, expected) in rows {
            let found = state(text);
            assert_eq!(found, expected, "{text}");
            assert_eq!(
                (found.is_missing(false), found.is_missing(true)),
                (false, matches!(found, State::Unusable(_))),
                "{text}"
            );
        }
        assert!(State::Broken.is_missing(false) && State::Missing.is_missing(false));
    }

    #[test]
    fn every_set_aside_run_is_kept_and_counted() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(count_set_aside(root.path()), 0);
        for number in 1..=2 {
            sample_run(&root.path().join(RUNS).join("003-2s"), false);
            let aside = set_aside(root.path(), "003-2s").unwrap();
            assert_eq!(
                aside.file_name().unwrap().to_str().unwrap(),
                format!("003-2s-{number}")
            );
            assert_eq!(
                state_of(&root.path().join(RUNS).join("003-2s")).unwrap(),
                State::Missing
            );
        }
        assert_eq!(count_set_aside(root.path()), 2);
    }
}
