//! Follows the `facts.jsonl` of a run in progress and keeps a copy, so that a later loss of events
//! is detected.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Short enough to see the last event before the report is written.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Identifies a run's last event.
const LAST: &[u8] = b"\"run_ended\"";

/// The follower's thread.
#[derive(Debug)]
pub(crate) struct Tail {
    ended: Arc<AtomicBool>,
    is_complete: Arc<AtomicBool>,
    thread: JoinHandle<Vec<u8>>,
}

impl Tail {
    /// Follows a file, which may not exist yet.
    pub(crate) fn follow(path: &Path) -> Self {
        let ended = Arc::new(AtomicBool::new(false));
        let is_complete = Arc::new(AtomicBool::new(false));
        let until = Arc::clone(&ended);
        let complete = Arc::clone(&is_complete);
        let path = path.to_owned();
        Self {
            ended,
            is_complete,
            thread: std::thread::spawn(move || read(&path, &until, &complete)),
        }
    }

    /// Whether the last event has been seen.
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Relaxed)
    }

    /// Stops following, and returns the bytes read; `None` if the thread panicked.
    pub(crate) fn seen(self) -> Option<Vec<u8>> {
        self.ended.store(true, Ordering::Relaxed);
        self.thread.join().ok()
    }
}

fn read(path: &PathBuf, until: &AtomicBool, is_complete: &AtomicBool) -> Vec<u8> {
    let mut seen = Vec::new();
    let mut file: Option<File> = None;
    while !until.load(Ordering::Relaxed) {
        file = file.or_else(|| File::open(path).ok());
        let before = seen.len();
        if let Some(file) = &mut file
            && file.read_to_end(&mut seen).is_ok()
            && seen.len() > before
        {
            let from = before.saturating_sub(LAST.len());
            if seen[from..]
                .windows(LAST.len())
                .any(|window| window == LAST)
            {
                is_complete.store(true, Ordering::Relaxed);
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    seen
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn partial_writes_are_seen_in_full() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("facts.jsonl");
        let tail = Tail::follow(&path);
        let mut file = File::create(&path).unwrap();
        for part in ["{\"fact\":\"a\"}\n{\"fact\":\"run_", "ended\"}\n"] {
            assert!(!tail.is_complete());
            file.write_all(part.as_bytes()).unwrap();
        }
        while !tail.is_complete() {
            std::thread::sleep(POLL_INTERVAL);
        }
        assert_eq!(tail.seen().unwrap(), std::fs::read(&path).unwrap());
    }
}
