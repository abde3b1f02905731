//! Saves what a process prints, with a size limit, and masks each line before it is saved or
//! quoted.
//!
//! Masking is much slower than printing, so it must hold up neither the process nor its supervisor.
//! The supervisor only copies the output into a `backlog`. One thread, `chaos-logs`, works through
//! the backlogs of all processes in turn (`saver`), and leaves lines out if it falls too far
//! behind.

mod backlog;
mod recent;
mod saver;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

pub(super) use self::backlog::LINE_BYTES_MAX;
use self::backlog::{Backlog, Stream};
pub(crate) use self::recent::RecentLines;
use self::saver::Saver;
use crate::dedicated::TaskThread;
use crate::traffic::Printed;
use chaos_cluster::guest::GuestOutput;
use chaos_common::clock::Moment;
use chaos_common::masking::{Masked, Masker};

/// With a single thread, no amount of output takes more than one core from the brokers and the
/// applications.
static THREAD: LazyLock<std::io::Result<TaskThread>> =
    LazyLock::new(|| TaskThread::start("chaos-logs"));

/// The log of one process. After a drop, the rest of its backlog is still saved.
#[derive(Debug)]
pub(crate) struct OutputLog {
    backlog: Arc<Mutex<Backlog>>,
    backlog_changed: Arc<Notify>,
    recent: Arc<Mutex<RecentLines>>,
    saving: JoinHandle<Saver>,
}

/// What remains of a finished log.
#[derive(Debug)]
pub(crate) struct SavedOutput {
    pub(crate) recent: RecentLines,
    pub(crate) lines_left_out: u64,
    /// Why the file is incomplete.
    error: Option<String>,
}

impl OutputLog {
    /// `printed` gets the warnings and errors of an application.
    pub(crate) fn new(path: PathBuf, masker: Masker, printed: Option<Arc<Mutex<Printed>>>) -> Self {
        let backlog = Arc::default();
        let backlog_changed = Arc::default();
        let saver = Saver::new(path, masker, printed);
        let recent = Arc::clone(&saver.recent);
        let runtime = match &*THREAD {
            Ok(thread) => thread.runtime.clone(),
            // A slow log is better than none.
            Err(_) => Handle::current(),
        };
        let saving = runtime.spawn(save_all(
            saver,
            Arc::clone(&backlog),
            Arc::clone(&backlog_changed),
        ));
        Self {
            backlog,
            backlog_changed,
            recent,
            saving,
        }
    }

    /// Never waits. `on_lines` gets every complete line of standard output, also those that the log
    /// leaves out.
    pub(crate) fn write(&self, at: Moment, chunk: &GuestOutput, on_lines: impl FnOnce(&[u8])) {
        let (stream, bytes) = match chunk {
            GuestOutput::Out(bytes) => (Stream::Out, bytes),
            GuestOutput::Err(bytes) => (Stream::Err, bytes),
        };
        let Some(lines) = self.backlog.lock().complete_lines(stream, bytes) else {
            return;
        };
        if stream == Stream::Out {
            on_lines(&lines);
        }
        self.backlog.lock().push(at, stream, lines);
        self.backlog_changed.notify_one();
    }

    /// Adds a line of chaos's own.
    pub(crate) fn note(&self, at: Moment, line: &str) {
        self.write(at, &GuestOutput::Err(format!("{line}\n").into()), |_| {});
    }

    /// The last lines that have been saved so far.
    pub(crate) fn recent(&self) -> RecentLines {
        self.recent.lock().clone()
    }

    /// Saves the backlog. If that takes longer than `within`, only its errors and its end are
    /// saved.
    pub(crate) async fn finish(mut self, at: Moment, within: Duration) -> SavedOutput {
        self.backlog.lock().end_partial_lines(at);
        self.close();
        let saved = match tokio::time::timeout(within, &mut self.saving).await {
            Ok(saved) => saved,
            Err(_) => {
                self.backlog.lock().skips_to_end = true;
                (&mut self.saving).await
            }
        };
        let (lines_left_out, error) = match saved {
            Ok(saver) => (
                saver.lines_left_out,
                saver.error.map(|error| error.to_string()),
            ),
            Err(error) => (0, Some(error.to_string())),
        };
        SavedOutput {
            recent: self.recent(),
            lines_left_out,
            error,
        }
    }

    fn close(&self) {
        self.backlog.lock().is_closed = true;
        self.backlog_changed.notify_one();
    }
}

impl Drop for OutputLog {
    fn drop(&mut self) {
        self.close();
    }
}

impl SavedOutput {
    /// The lines that a report may quote.
    pub(crate) fn last_lines(&self) -> Vec<Masked> {
        let mut lines = self.recent.last_lines();
        if let Some(error) = &self.error {
            lines.push(Masked::new(&format!(
                "chaos: the saved output is incomplete: {error}"
            )));
        }
        lines
    }
}

async fn save_all(
    mut saver: Saver,
    backlog: Arc<Mutex<Backlog>>,
    backlog_changed: Arc<Notify>,
) -> Saver {
    // A process that prints nothing has a file too.
    saver.flush();
    loop {
        let (batch, is_closed, is_urgent) = {
            let mut backlog = backlog.lock();
            (backlog.pop(), backlog.is_closed, backlog.skips_to_end)
        };
        match batch {
            Some(batch) => {
                saver.save(batch);
                // The other logs take their turns, unless a step may be waiting for this one.
                if !is_urgent {
                    tokio::task::yield_now().await;
                }
            }
            None if is_closed => break,
            None => backlog_changed.notified().await,
        }
    }
    saver.finish();
    saver
}
