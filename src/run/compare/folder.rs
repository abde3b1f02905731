//! Creates or resumes a comparison's directory, and locks it for this process.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::CompareError;
use super::lock::Lock;
use super::manifest::{MANIFEST, Manifest, RUNS};
use super::state::{State, states};
use crate::run::conductor::LOGS;
use chaos_recording::folder::RunFolder;

/// A comparison's directory, locked until this value is dropped.
#[derive(Debug)]
pub(crate) struct Opened {
    /// The directory's path.
    pub(crate) path: PathBuf,
    /// The comparison's manifest.
    pub(crate) manifest: Manifest,
    /// Whether the comparison already existed.
    pub(crate) is_resumed: bool,
    _lock: Lock,
}

impl Opened {
    /// Creates `out`, or else `results/<UTC time>-compare-<plan>`. Resumes `out` if it holds the
    /// same comparison.
    ///
    /// # Errors
    /// If `out` holds something else, is locked by another process, or cannot be created.
    pub(crate) fn make(
        out: Option<&Path>,
        manifest: Manifest,
        now: SystemTime,
    ) -> Result<Self, CompareError> {
        if let Some(out) = out
            && let Some(stored) = Manifest::read(out)?
        {
            return match manifest.differs(&stored) {
                Some(what) => Err(CompareError::OtherComparison {
                    folder: out.to_owned(),
                    what,
                }),
                None => Self::lock_folder(out, stored, true),
            };
        }
        let folder = match out {
            Some(path) => RunFolder::exactly(path)?,
            None => RunFolder::create(
                "results".as_ref(),
                now,
                &format!("compare-{}", manifest.plan),
            )?,
        };
        manifest.write(folder.path())?;
        Self::lock_folder(folder.path(), manifest, false)
    }

    /// Resumes the comparison in `folder`.
    ///
    /// # Errors
    /// If there is no comparison, or another process has locked it.
    pub(crate) fn resume(folder: &Path) -> Result<Self, CompareError> {
        let manifest = Manifest::read(folder)?.ok_or_else(|| CompareError::NoComparison {
            folder: folder.to_owned(),
        })?;
        Self::lock_folder(folder, manifest, true)
    }

    fn lock_folder(
        path: &Path,
        manifest: Manifest,
        is_resumed: bool,
    ) -> Result<Self, CompareError> {
        let lock = Lock::take(path)?;
        let runs = path.join(RUNS);
        fs::create_dir_all(&runs).map_err(|source| CompareError::File { path: runs, source })?;
        Ok(Self {
            path: path.to_owned(),
            manifest,
            is_resumed,
            _lock: lock,
        })
    }

    /// Removes a newly created directory in which no run has left anything. Returns whether it did.
    pub(crate) fn remove_if_empty(self) -> bool {
        // Set-aside runs and logs count as content. Their manifest must stay, or the comparison
        // could not be resumed.
        let has_more = self.is_resumed
            || super::count_set_aside(&self.path) > 0
            || self.path.join(LOGS).exists();
        let is_empty = !has_more && fs::remove_dir(self.path.join(RUNS)).is_ok();
        let Self { path, _lock, .. } = self;
        if is_empty {
            // Errors are ignored: the manifest may be gone, and the directory may hold unrelated
            // files.
            let _ = fs::remove_file(path.join(MANIFEST));
            drop(_lock);
            let _ = fs::remove_dir(&path);
        }
        is_empty
    }
}

/// The state of each run of the comparison in `out`; empty if it was not started there.
///
/// # Errors
/// If the directory holds a different comparison, or cannot be read.
pub(crate) fn begun(out: &Path, manifest: &Manifest) -> Result<Vec<State>, CompareError> {
    let Some(stored) = Manifest::read(out)? else {
        return Ok(Vec::new());
    };
    match manifest.differs(&stored) {
        Some(what) => Err(CompareError::OtherComparison {
            folder: out.to_owned(),
            what,
        }),
        None => states(out, &stored),
    }
}

/// Creates a directory for reports only. It must be empty or not exist.
///
/// # Errors
/// If it is not empty, or cannot be created.
pub(crate) fn empty_folder(path: &Path) -> Result<PathBuf, CompareError> {
    Ok(RunFolder::exactly(path)?.path().to_owned())
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    fn manifest(repeats: u32) -> Manifest {
        crate::run::compare::manifest::tests::manifest(&[], repeats, "")
    }

    #[test]
    fn a_folder_is_created_resumed_and_never_shared_with_another_comparison() {
        let root = tempfile::tempdir().unwrap();
        let out = root.path().join("out");
        let created = Opened::make(Some(&out), manifest(2), UNIX_EPOCH).unwrap();
        assert!(!created.is_resumed && out.join(RUNS).is_dir());
        assert!(matches!(
            Opened::resume(&out),
            Err(CompareError::InUse { .. })
        ));
        drop(created);
        assert!(
            Opened::make(Some(&out), manifest(2), UNIX_EPOCH)
                .unwrap()
                .is_resumed
        );
        assert!(Opened::resume(&out).unwrap().is_resumed);
        assert!(matches!(
            Opened::make(Some(&out), manifest(3), UNIX_EPOCH),
            Err(CompareError::OtherComparison { .. })
        ));
        assert!(matches!(
            Opened::resume(root.path()),
            Err(CompareError::NoComparison { .. })
        ));
        fs::write(root.path().join("precious"), "data").unwrap();
        assert_eq!(
            begun(&out, &manifest(2)).unwrap(),
            [State::Missing, State::Missing]
        );
        assert!(matches!(
            begun(&out, &manifest(3)),
            Err(CompareError::OtherComparison { .. })
        ));
        assert!(begun(root.path(), &manifest(2)).unwrap().is_empty());
        let rejected = Opened::make(Some(root.path()), manifest(2), UNIX_EPOCH).unwrap_err();
        assert!(matches!(rejected, CompareError::Folder(_)) && rejected.is_request_fault());
    }

    #[test]
    fn a_folder_is_removed_only_if_it_is_new_and_no_run_has_left_anything() {
        let root = tempfile::tempdir().unwrap();
        let out = root.path().join("out");
        let make = || Opened::make(Some(&out), manifest(2), UNIX_EPOCH).unwrap();
        assert!(make().remove_if_empty() && !out.exists());
        drop(make());
        assert!(!make().remove_if_empty() && out.exists(), "resumed");
        fs::remove_dir_all(&out).unwrap();
        let created = make();
        fs::create_dir(out.join(LOGS)).unwrap();
        assert!(
            !created.remove_if_empty() && out.join(MANIFEST).exists(),
            "logs of a cluster that did not start"
        );
        fs::remove_dir_all(&out).unwrap();
        let created = make();
        fs::create_dir(out.join(RUNS).join("001-x")).unwrap();
        assert!(!created.remove_if_empty() && out.exists());
    }
}
