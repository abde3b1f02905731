//! A lock file that lets only one process run a comparison. It names its owner.
//!
//! A killed process leaves the file behind, and the next one takes over after finding the owner
//! dead. If the owner is on another machine or in another container, that cannot be checked, and
//! the user must remove the file.

use std::fs;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use super::CompareError;
use chaos_cluster::owner::{Liveness, Owner, Place};

const LOCK_FILE: &str = "in-use";

/// Maximum number of attempts while other processes acquire and release the lock.
const ATTEMPTS: u32 = 5;

#[derive(Debug)]
pub(super) struct Lock {
    path: PathBuf,
    /// The file's content while this lock is held.
    text: String,
}

impl Lock {
    /// Acquires the lock.
    ///
    /// # Errors
    /// [`CompareError::InUse`] if a live process holds it, [`CompareError::PerhapsInUse`] if the
    /// owner cannot be checked from here, or an I/O error.
    pub(super) fn take(folder: &Path) -> Result<Self, CompareError> {
        let path = folder.join(LOCK_FILE);
        let Owner {
            pid,
            start_ticks,
            place,
        } = Owner::current();
        let text = format!("{pid} {start_ticks} {}\n", place.to_label());
        for _ in 0..ATTEMPTS {
            let opened = fs::File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .open(&path);
            let mut file = opened.map_err(CompareError::at(&path))?;
            // Makes checking and replacing the owner atomic. The content decides, because a file
            // lock may not reach other machines.
            flock(&file, FlockOperation::LockExclusive)
                .map_err(io::Error::from)
                .map_err(CompareError::at(&path))?;
            if let Some(owner) = read(&io::read_to_string(&file).map_err(CompareError::at(&path))?)
            {
                match owner.liveness() {
                    Liveness::Alive => {
                        return Err(CompareError::InUse {
                            folder: folder.to_owned(),
                            pid: owner.pid,
                        });
                    }
                    Liveness::Unknown => {
                        return Err(CompareError::PerhapsInUse {
                            file: path,
                            pid: owner.pid,
                            host: owner.place.host,
                        });
                    }
                    Liveness::Dead => {}
                }
            }
            let written = file
                .set_len(0)
                .and_then(|()| file.rewind())
                .and_then(|()| file.write_all(text.as_bytes()));
            written.map_err(CompareError::at(&path))?;
            // The previous owner may have removed the file since it was opened.
            if fs::read_to_string(&path).is_ok_and(|found| found == text) {
                return Ok(Self { path, text });
            }
        }
        Err(CompareError::at(&path)(io::Error::other(
            "other processes keep acquiring this lock; try again",
        )))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Removes only our own file. If removal fails, the next process finds the owner dead.
        if fs::read_to_string(&self.path).is_ok_and(|text| text == self.text) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// The owner named in the file; `None` means that the directory is unlocked.
fn read(text: &str) -> Option<Owner> {
    let mut words = text.trim_end().splitn(3, ' ');
    Some(Owner {
        pid: words.next()?.parse().ok()?,
        start_ticks: words.next()?.parse().ok()?,
        place: Place::from_label(words.next()?)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_live_process_holds_the_lock() {
        let folder = tempfile::tempdir().unwrap();
        let lock = Lock::take(folder.path()).unwrap();
        let pid = std::process::id();
        assert!(matches!(
            Lock::take(folder.path()),
            Err(CompareError::InUse { pid: other, .. }) if other == pid
        ));
        drop(lock);
        assert!(!folder.path().join(LOCK_FILE).exists());

        let dead = Owner {
            start_ticks: 1,
            ..Owner::current()
        };
        for text in [
            format!("{} 1 {}\n", dead.pid, dead.place.to_label()),
            "nonsense".to_owned(),
            String::new(),
        ] {
            fs::write(folder.path().join(LOCK_FILE), text).unwrap();
            drop(Lock::take(folder.path()).unwrap());
        }
        assert_eq!(
            fs::read_dir(folder.path()).unwrap().count(),
            0,
            "nothing is left behind"
        );
    }

    #[test]
    fn an_owner_on_another_host_is_not_assumed_dead() {
        let folder = tempfile::tempdir().unwrap();
        let here = Owner::current();
        let place = Place {
            host: "elsewhere".to_owned(),
            boot: "another".to_owned(),
            ..here.place
        };
        fs::write(
            folder.path().join(LOCK_FILE),
            format!("7 1 {}\n", place.to_label()),
        )
        .unwrap();
        let rejected = Lock::take(folder.path()).unwrap_err();
        assert!(
            matches!(
                &rejected, CompareError::PerhapsInUse { pid: 7, host, .. } if host == "elsewhere"
            ),
            "{rejected}"
        );
        assert!(
            rejected.is_request_fault() && rejected.to_string().contains("remove "),
            "{rejected}"
        );
    }

    #[test]
    fn exactly_one_contender_takes_over_a_stale_lock() {
        let folder = tempfile::tempdir().unwrap();
        let dead = Owner {
            start_ticks: 1,
            ..Owner::current()
        };
        let text = format!("{} 1 {}\n", dead.pid, dead.place.to_label());
        fs::write(folder.path().join(LOCK_FILE), &text).unwrap();
        let take = || Lock::take(folder.path());
        let results = std::thread::scope(|scope| {
            [(); 16]
                .map(|()| scope.spawn(take))
                .map(|thread| thread.join().unwrap())
        });
        assert_eq!(results.iter().flatten().count(), 1);
        assert!(
            results
                .iter()
                .all(|result| matches!(result, Ok(_) | Err(CompareError::InUse { .. }))),
            "{results:?}"
        );
        drop(results);
        assert!(!folder.path().join(LOCK_FILE).exists());
    }

    #[test]
    fn the_lock_file_of_another_owner_is_not_removed() {
        let folder = tempfile::tempdir().unwrap();
        let lock = Lock::take(folder.path()).unwrap();
        fs::write(folder.path().join(LOCK_FILE), "1 2 other").unwrap();
        drop(lock);
        assert!(folder.path().join(LOCK_FILE).exists());
    }
}
