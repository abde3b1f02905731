//! The temporary directories of a run, and their removal after it was killed. Every temporary file
//! that has a name lies in one.
//!
//! A directory has a marker that names it, its run and its process. That process holds a lock on
//! the marker, which the kernel releases however the process ends. So a valid marker proves that
//! chaos has created the directory, and a free lock that it is no longer used.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

use super::RunId;
use super::owner::Owner;
use chaos_common::ordering::Order;

const PREFIX: &str = "chaos-tmp-";
const MARKER: &str = "owner";
const MARKER_BYTES_MAX: u64 = 1_024;
const FILES: &str = "files";

/// A directory in another `TMPDIR` gets a symbolic link here, so that `chaos clean` finds it
/// without that variable.
const USUAL_ROOT: &str = "/tmp";

/// Who can reach the files by their path. A container that mounts the directory can in either case.
#[derive(Clone, Copy, Debug)]
pub enum Readers {
    User,
    Everyone,
}

/// It is removed on drop.
#[derive(Debug)]
pub struct TemporaryDirectory {
    files: PathBuf,
    link: Option<PathBuf>,
    _directory: TempDir,
    /// Dropped last.
    _lock: File,
}

impl TemporaryDirectory {
    /// Where the directories are created.
    pub fn root() -> PathBuf {
        std::env::temp_dir()
    }

    /// `run` is `None` outside a run.
    pub fn create(run: Option<&RunId>, readers: Readers) -> io::Result<Self> {
        let root = Self::root();
        Self::create_in(&root, Path::new(USUAL_ROOT), run, readers).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!(
                    "cannot create a temporary directory in {}: {error}; check TMPDIR",
                    root.display()
                ),
            )
        })
    }

    fn create_in(
        root: &Path,
        usual_root: &Path,
        run: Option<&RunId>,
        readers: Readers,
    ) -> io::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(root)?;
        let path = directory.path();
        let name = directory.path().file_name().unwrap_or_default();
        let mut lock = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path.join(MARKER))?;
        // The marker becomes valid only once it is locked.
        flock(&lock, FlockOperation::LockExclusive)?;
        let run = run.map_or("", RunId::as_str);
        lock.write_all(
            format!(
                "{}\n{run}\n{}\n",
                name.display(),
                process_of(&Owner::current())
            )
            .as_bytes(),
        )?;
        let files = path.join(FILES);
        fs::create_dir(&files)?;
        fs::set_permissions(&files, Permissions::from_mode(0o755))?;
        if matches!(readers, Readers::Everyone) {
            fs::set_permissions(path, Permissions::from_mode(0o755))?;
        }
        // It fails if the directory is already there, or if TMPDIR was set because nothing can be
        // written there.
        let link = Some(usual_root.join(name)).filter(|link| symlink(path, link).is_ok());
        Ok(Self {
            files,
            link,
            _directory: directory,
            _lock: lock,
        })
    }

    pub fn path(&self) -> &Path {
        &self.files
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        if let Some(link) = &self.link {
            let _ = fs::remove_file(link);
        }
    }
}

fn process_of(owner: &Owner) -> String {
    format!(
        "{} {} {}",
        owner.pid,
        owner.start_ticks,
        owner.place.to_label()
    )
}

/// The directory of a process that has ended.
#[derive(Debug)]
pub struct Leftover {
    pub path: PathBuf,
    /// Empty outside a run.
    pub run: String,
    process: String,
    link: Option<PathBuf>,
}

impl Leftover {
    /// In `TMPDIR` and in `/tmp`.
    pub fn all() -> Vec<Self> {
        Self::all_in(&[Path::new(USUAL_ROOT), &std::env::temp_dir()])
    }

    fn all_in(roots: &[&Path]) -> Vec<Self> {
        let entries = roots
            .iter()
            .filter_map(|root| fs::read_dir(std::path::absolute(root).ok()?).ok())
            .flatten()
            .flatten();
        let named = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX));
        let mut all = Vec::from_iter(named.filter_map(|entry| Self::at(&entry.path())));
        all.order_by_key(|leftover| (leftover.path.clone(), leftover.link.is_none()));
        all.dedup_by(|next, kept| next.path == kept.path);
        all
    }

    /// `None` if it is in use, is another user's, or was not created by chaos.
    fn at(entry: &Path) -> Option<Self> {
        let is_own = |path: &Path| {
            path.symlink_metadata()
                .is_ok_and(|file| file.uid() == rustix::process::geteuid().as_raw())
        };
        let link = entry.is_symlink().then(|| entry.to_owned());
        let path = if link.is_some() {
            entry.read_link().ok()?
        } else {
            entry.to_owned()
        };
        if path.file_name() != entry.file_name() || !path.is_absolute() || !is_own(entry) {
            return None;
        }
        if path
            .symlink_metadata()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound)
        {
            // Its `TMPDIR` has been emptied, and only the link is left.
            return Some(Self {
                path: link?,
                run: String::new(),
                process: String::new(),
                link: None,
            });
        }
        // Opening a pipe would block.
        let marker = File::open(Some(path.join(MARKER)).filter(|marker| marker.is_file())?).ok()?;
        let mut text = String::new();
        (&marker)
            .take(MARKER_BYTES_MAX)
            .read_to_string(&mut text)
            .ok()?;
        let [name, run, process, ""] = Vec::from_iter(text.split('\n'))[..] else {
            return None;
        };
        let is_free = flock(&marker, FlockOperation::NonBlockingLockShared).is_ok();
        (is_free && is_own(&path) && path.file_name()? == name).then(|| Self {
            path,
            run: run.to_owned(),
            process: process.to_owned(),
            link,
        })
    }

    /// Keeps those of the run's process: the runs of a hunt or a comparison, and their cluster,
    /// each have an ID of their own. `owner` is the process that has created the run's containers.
    pub fn retain_of_run(all: &mut Vec<Self>, run: &str, owner: Option<&Owner>) {
        let process = all
            .iter()
            .find(|leftover| leftover.run == run)
            .map(|leftover| leftover.process.clone())
            .or_else(|| owner.map(process_of));
        all.retain(|leftover| Some(&leftover.process) == process.as_ref());
    }

    /// The marker is removed last, so that a failed removal can be repeated.
    pub fn remove(&self) -> io::Result<()> {
        // Another process may be removing it too.
        let unless_gone = |result: io::Result<()>| {
            result.or_else(|error| {
                if error.kind() == ErrorKind::NotFound {
                    Ok(())
                } else {
                    Err(error)
                }
            })
        };
        let removed = unless_gone(fs::remove_dir_all(self.path.join(FILES)))
            .and_then(|()| unless_gone(fs::remove_dir_all(&self.path)))
            .and_then(|()| {
                self.link
                    .as_ref()
                    .map_or(Ok(()), |link| unless_gone(fs::remove_file(link)))
            });
        removed.map_err(|error| {
            io::Error::new(
                error.kind(),
                format!(
                    "cannot remove {}: {error}; remove it by hand",
                    self.path.display()
                ),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create(root: &Path, usual_root: &Path, run: &str) -> TemporaryDirectory {
        let directory = TemporaryDirectory::create_in(
            root,
            usual_root,
            Some(&RunId::new(run).unwrap()),
            Readers::User,
        )
        .unwrap();
        fs::write(directory.path().join("password"), "pencil").unwrap();
        directory
    }

    /// As SIGKILL does: the lock is released, and no destructor runs.
    #[allow(
        clippy::used_underscore_binding,
        reason = "only a test releases the lock early"
    )]
    fn kill(directory: TemporaryDirectory) -> PathBuf {
        flock(&directory._lock, FlockOperation::Unlock).unwrap();
        let path = directory.path().parent().unwrap().to_owned();
        std::mem::forget(directory);
        path
    }

    fn count(directory: &Path) -> usize {
        fs::read_dir(directory).unwrap().count()
    }

    #[test]
    fn only_the_directory_of_a_killed_run_is_removed() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let live = create(root, root, "live");
        let killed = kill(create(root, root, "killed"));
        let [empty, copy, alias] =
            ["empty", "copy", "alias"].map(|name| root.join(format!("{PREFIX}{name}")));
        fs::create_dir(empty).unwrap();
        fs::create_dir(&copy).unwrap();
        fs::copy(killed.join(MARKER), copy.join(MARKER)).unwrap();
        symlink(&copy, alias).unwrap();
        symlink(&copy, killed.join(FILES).join("link")).unwrap();
        let found = Leftover::all_in(&[root, root]);
        assert_eq!(
            Vec::from_iter(found.iter().map(|leftover| &leftover.run)),
            ["killed"]
        );
        found[0].remove().unwrap();
        assert!(
            !killed.exists() && live.path().join("password").exists() && copy.join(MARKER).exists()
        );
        assert_eq!(count(root), 4);
    }

    #[test]
    fn a_directory_in_another_tmpdir_is_found_with_or_without_that_variable() {
        let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [usual, other] = roots.each_ref().map(TempDir::path);
        drop(create(other, usual, "ended"));
        assert_eq!([usual, other].map(count), [0, 0]);
        for searched in [&[usual][..], &[other, usual]] {
            kill(create(other, usual, "killed"));
            let [found] = &Leftover::all_in(searched)[..] else {
                panic!("{searched:?}")
            };
            found.remove().unwrap();
            assert_eq!([usual, other].map(count), [0, 0]);
        }
        fs::remove_dir_all(kill(create(other, usual, "killed"))).unwrap();
        Leftover::all_in(&[usual])
            .iter()
            .try_for_each(Leftover::remove)
            .unwrap();
        assert_eq!(count(usual), 0);
    }

    #[test]
    fn a_run_or_its_containers_select_the_directories_of_one_process() {
        let owner = Owner::current();
        let other = Owner {
            pid: 0,
            ..Owner::current()
        };
        let selected = |run, of_containers| {
            let leftover = |(run, owner): (&str, _)| Leftover {
                path: PathBuf::new(),
                run: run.to_owned(),
                process: process_of(owner),
                link: None,
            };
            let mut all = [("a", &owner), ("b", &owner), ("c", &other)]
                .map(leftover)
                .into();
            Leftover::retain_of_run(&mut all, run, of_containers);
            String::from_iter(all.into_iter().map(|leftover| leftover.run))
        };
        assert_eq!(
            [
                selected("a", None),
                selected("cluster", Some(&other)),
                selected("unknown", None)
            ],
            ["ab", "c", ""]
        );
    }
}
