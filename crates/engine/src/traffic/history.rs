//! Writes an application's history to its file.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use chaos_app_tracker::history::Writer;
use chaos_app_tracker::{Input, Tracker};

/// The recording ends at this compressed size.
const BYTES_MAX: u64 = 64 << 20;

const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// Why a history ends before its run does.
#[derive(Debug, thiserror::Error)]
pub(super) enum CutOff {
    #[error("it reached its limit of {} MiB", BYTES_MAX >> 20)]
    Full,
    #[error("writing it could not keep up with the requests")]
    Behind,
    #[error("writing it failed ({0})")]
    Failed(#[from] io::Error),
}

/// Writes a history on a thread of its own. Dropping it also completes the file.
#[derive(Debug)]
pub(super) struct HistoryWriter {
    stop: mpsc::Sender<()>,
    thread: Option<JoinHandle<Result<(), CutOff>>>,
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
                Some((inputs?, is_last))
            };
            let outcome = write(file, BYTES_MAX, take);
            tracker.lock().history.waiting = None;
            outcome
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

    /// Completes the file.
    pub(super) fn finish(&mut self) -> Result<(), CutOff> {
        // The thread may have ended at the limit.
        let _ = self.stop.send(());
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(outcome)) => outcome,
            Some(Err(_)) => Err(io::Error::other("its thread panicked").into()),
            None => Ok(()),
        }
    }
}

impl Drop for HistoryWriter {
    fn drop(&mut self) {
        // A run that has not called `finish` never started its load, and has nothing to judge.
        let _ = self.finish();
    }
}

/// `take` returns the next inputs and whether they are the last, or `None` if some were dropped.
fn write(
    file: File,
    bytes_max: u64,
    mut take: impl FnMut() -> Option<(Vec<(u64, Input)>, bool)>,
) -> Result<(), CutOff> {
    let mut writer = Writer::new(file);
    let outcome = loop {
        let Some((inputs, is_last)) = take() else {
            break Err(CutOff::Behind);
        };
        for (at_us, input) in inputs {
            writer.write(at_us, input)?;
        }
        if is_last {
            break Ok(());
        }
        if writer.bytes()? >= bytes_max {
            break Err(CutOff::Full);
        }
    };
    writer.finish(outcome.is_ok())?;
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_ends_at_its_limit_however_long_the_run_is() {
        const LIMIT: u64 = 200_000;
        let size = |batches: u64| {
            let file = tempfile::tempfile().unwrap();
            let mut taken = 0;
            let take = || {
                taken += 1;
                let times = (0..1_000u64)
                    .map(|at| (taken * 1_000 + at).wrapping_mul(0x9e37_79b9_7f4a_7c15));
                let inputs = times.map(|at_us| (at_us, Input::Tick));
                Some((inputs.collect(), taken == batches))
            };
            let outcome = write(file.try_clone().unwrap(), LIMIT, take);
            let bytes = file.metadata().unwrap().len();
            assert_eq!(matches!(outcome, Err(CutOff::Full)), bytes >= LIMIT);
            bytes
        };
        assert!(size(10) < LIMIT);
        assert!((LIMIT..2 * LIMIT).contains(&size(100)));
        assert_eq!(size(100), size(1_000));
    }

    #[test]
    fn a_history_ends_when_inputs_were_dropped() {
        let outcome = write(tempfile::tempfile().unwrap(), BYTES_MAX, || None);
        assert!(matches!(outcome, Err(CutOff::Behind)));
    }
}
