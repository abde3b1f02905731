//! Writes an application's history to its file.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use parking_lot::Mutex;

use crate::judge::{Input, Tracker};

/// The recording ends at this compressed size.
const BYTES_MAX: u64 = 64 << 20;

const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// Writes a history on a thread of its own. Dropping it completes the file.
#[derive(Debug)]
pub(super) struct HistoryWriter {
    stop: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl HistoryWriter {
    pub(super) fn start(path: &Path, tracker: Arc<Mutex<Tracker>>) -> io::Result<Self> {
        let file = File::create(path)?;
        let (stop, stopped) = mpsc::channel();
        let work = move || {
            let take = || {
                let is_last =
                    stopped.recv_timeout(WRITE_INTERVAL) != Err(RecvTimeoutError::Timeout);
                let inputs = tracker.lock().history.waiting.as_mut().map(std::mem::take);
                (inputs.unwrap_or_default(), is_last)
            };
            if let Err(error) = write(file, BYTES_MAX, take) {
                tracing::warn!("cannot write the history of an application: {error}");
            }
            tracker.lock().history.waiting = None;
        };
        Ok(Self {
            stop,
            thread: Some(
                thread::Builder::new()
                    .name("chaos-history".to_owned())
                    .spawn(work)?,
            ),
        })
    }
}

impl Drop for HistoryWriter {
    fn drop(&mut self) {
        // The thread may have ended at the limit, and the panic hook has reported any panic.
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// `take` returns the next inputs, and whether they are the last.
fn write(
    file: File,
    bytes_max: u64,
    mut take: impl FnMut() -> (Vec<(u64, Input)>, bool),
) -> io::Result<()> {
    let mut lines = BufWriter::with_capacity(64 << 10, GzEncoder::new(file, Compression::new(2)));
    loop {
        let (inputs, is_last) = take();
        for input in &inputs {
            serde_json::to_writer(&mut lines, input)?;
            lines.write_all(b"\n")?;
        }
        if is_last || lines.get_ref().get_ref().metadata()?.len() >= bytes_max {
            return lines.into_inner()?.finish().map(drop);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::history::Rejudged;

    #[test]
    fn a_history_ends_at_its_limit_however_long_the_run_is() {
        const LIMIT: u64 = 200_000;
        let size = |batches: u64| {
            let file = tempfile::NamedTempFile::new().unwrap();
            let mut taken = 0;
            let take = || {
                taken += 1;
                (
                    (0..1_000u64)
                        .map(|at| {
                            (
                                (taken * 1_000 + at).wrapping_mul(0x9e37_79b9_7f4a_7c15),
                                Input::Tick,
                            )
                        })
                        .collect(),
                    taken == batches,
                )
            };
            write(file.reopen().unwrap(), LIMIT, take).unwrap();
            assert!(Rejudged::read(file.reopen().unwrap()).unwrap().is_none());
            file.as_file().metadata().unwrap().len()
        };
        assert!(size(10) < LIMIT);
        assert!((LIMIT..2 * LIMIT).contains(&size(100)));
        assert_eq!(size(100), size(1_000));
    }
}
