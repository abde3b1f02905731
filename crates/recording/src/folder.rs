//! The results directory of one run, which is never shared with another. Only its owner can enter
//! it.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use jiff::Timestamp;

use crate::error::{RecordError, Result};

const SAME_SECOND_MAX: u32 = 100;

/// A run's directory, which exists and was empty when the run claimed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunFolder {
    path: PathBuf,
}

impl RunFolder {
    /// Creates `ROOT/<UTC time>-<plan>`.
    ///
    /// # Errors
    /// If the directory cannot be created.
    pub fn create(root: &Path, started_at: SystemTime, plan: &str) -> Result<Self> {
        fs::create_dir_all(root).map_err(RecordError::io("create", root))?;
        let name = folder_name(started_at, plan);
        let mut path = root.join(&name);
        for attempt in 2..=SAME_SECOND_MAX {
            match create_private(&path) {
                Ok(()) => return Ok(Self { path }),
                Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {
                    path = root.join(format!("{name}-{attempt}"));
                }
                Err(e) => return Err(RecordError::io("create", &path)(e)),
            }
        }
        Err(RecordError::FolderInUse {
            path: root.join(name),
        })
    }

    /// Uses exactly this directory (`--out DIR`), which must be empty or not exist. An existing one
    /// keeps its mode.
    ///
    /// # Errors
    /// If it is not empty, or cannot be read or created.
    pub fn exactly(path: &Path) -> Result<Self> {
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(RecordError::io("create", parent))?;
        }
        if let Err(error) = create_private(path)
            && !path.is_dir()
        {
            return Err(RecordError::io("create", path)(error));
        }
        let mut entries = fs::read_dir(path).map_err(RecordError::io("read", path))?;
        if entries.next().is_some() {
            return Err(RecordError::FolderInUse {
                path: path.to_path_buf(),
            });
        }
        Ok(Self {
            path: path.to_path_buf(),
        })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of one of its files.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }
}

/// Results quote applications and records, which can hold a secret in a form that masking does not
/// recognise.
fn create_private(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// A name that sorts by time and is valid on every file system.
fn folder_name(started_at: SystemTime, plan: &str) -> String {
    let time = Timestamp::try_from(started_at).unwrap_or(Timestamp::UNIX_EPOCH);
    let plan: String = plan
        .chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') {
                c
            } else {
                '-'
            }
        })
        .collect();
    format!("{}-{plan}", time.strftime("%Y-%m-%dT%H-%M-%SZ"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    const STARTED_S: u64 = 1_764_410_403;

    #[test]
    fn the_name_holds_the_time_and_the_plan() {
        let root = tempfile::tempdir().unwrap();
        let at = UNIX_EPOCH + Duration::from_secs(STARTED_S);
        let first = RunFolder::create(root.path(), at, "my plan/x").unwrap();
        assert_eq!(
            first.path().file_name().unwrap(),
            "2025-11-29T10-00-03Z-my-plan-x"
        );
        let second = RunFolder::create(root.path(), at, "my plan/x").unwrap();
        assert_eq!(
            second.path().file_name().unwrap(),
            "2025-11-29T10-00-03Z-my-plan-x-2"
        );
    }

    #[test]
    fn a_new_folder_is_private_and_an_existing_one_keeps_its_mode() {
        let root = tempfile::tempdir().unwrap();
        let mode =
            |folder: RunFolder| folder.path().metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(
            mode(RunFolder::create(root.path(), UNIX_EPOCH, "plan").unwrap()),
            0o700
        );
        let path = root.path().join("a/b");
        assert_eq!(mode(RunFolder::exactly(&path).unwrap()), 0o700);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o750)).unwrap();
        assert_eq!(mode(RunFolder::exactly(&path).unwrap()), 0o750);
    }

    #[test]
    fn a_named_folder_is_created_or_reused_if_empty_but_never_shared() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("a/b");
        RunFolder::exactly(&path).unwrap();
        let folder = RunFolder::exactly(&path).unwrap();
        fs::write(folder.file("run.json"), "{}").unwrap();
        let error = RunFolder::exactly(&path).unwrap_err();
        assert!(matches!(error, RecordError::FolderInUse { .. }));
        assert!(error.to_string().contains("is not empty"), "{error}");
    }
}
