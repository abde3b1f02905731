//! Writes standard output and standard error on threads of their own, so that nothing else ever
//! waits for a terminal or a pipe.
//!
//! Every command prints through these queues. Only [`Printer::wait_while_it_is_read`] waits, and
//! never for a reader that has stalled.

#[cfg(test)]
pub(super) mod tests;

use std::collections::VecDeque;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::io::Errno;
use rustix::termios::{LocalModes, tcgetattr, tcgetpgrp};

use chaos_common::digits::counted;

/// While this much is waiting for the reader, further progress is dropped.
const QUEUED_BYTES_MAX: usize = 16 << 20;

/// A pipe makes room in pages, so each write of this size shows that the reader is still there.
const WRITE_BYTES_MAX: usize = 4_096;

/// A reader has stalled if it takes nothing for this long.
const STALL_TIME: Duration = Duration::from_secs(3);

const RETRY_BACKOFF: Duration = Duration::from_millis(20);

static STDERR: LazyLock<Printer> = LazyLock::new(|| Printer::start(Descriptor(io::stderr()), None));

static STDOUT: LazyLock<Printer> = LazyLock::new(|| {
    // One destination needs one queue, or its texts could change places.
    if is_same_file(io::stdout(), io::stderr()) {
        return STDERR.clone();
    }
    // Both may still end on one terminal, as with `| tee`, where removing the bars would erase a
    // summary that came first.
    Printer::start(Descriptor(io::stdout()), Some(STDERR.clone()))
});

static TERMINAL: LazyLock<Option<Printer>> = LazyLock::new(|| {
    Some(Printer::start(
        Descriptor(OpenOptions::new().write(true).open("/dev/tty").ok()?),
        None,
    ))
});

pub(crate) fn stdout() -> &'static Printer {
    &STDOUT
}

pub(crate) fn stderr() -> &'static Printer {
    &STDERR
}

/// The controlling terminal, if the process has one.
pub(crate) fn terminal() -> Option<&'static Printer> {
    TERMINAL.as_ref()
}

/// What may become of a text whose reader takes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It is dropped when the queue is full, and the program may exit without it.
    Progress,
    /// A warning or an error. It is kept until the reader takes it.
    Message,
    /// A command's result. It is kept too, and a failure to write it is an error.
    Result,
}

/// The queue of one destination; cheap to clone. Its thread lasts as long as the process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Printer(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    texts: VecDeque<(Kind, Vec<u8>)>,
    /// These three are positions in the stream of all bytes so far.
    queued: usize,
    written: usize,
    end_of_kept: usize,
    /// The position at which the reader was last found to have stalled.
    stalled_at: Option<usize>,
    /// Since the last text that was queued.
    dropped_lines: usize,
    /// The first failure to write a result.
    failure: Option<Arc<io::Error>>,
}

impl Queue {
    fn is_full(&self) -> bool {
        self.queued - self.written >= QUEUED_BYTES_MAX
    }

    fn push(&mut self, kind: Kind, bytes: &[u8]) {
        self.queued += bytes.len();
        if kind != Kind::Progress {
            self.end_of_kept = self.queued;
        }
        match self.texts.back_mut() {
            Some((last_kind, last)) if *last_kind == kind => last.extend_from_slice(bytes),
            _ => self.texts.push_back((kind, bytes.to_vec())),
        }
    }

    fn report_dropped_lines(&mut self) {
        if self.dropped_lines > 0 {
            let lines = counted(std::mem::take(&mut self.dropped_lines), "line");
            self.push(
                Kind::Progress,
                format!("the output was not read, so it lacks {lines} of progress here\n")
                    .as_bytes(),
            );
        }
    }
}

impl Printer {
    /// Each text first lets `earlier` write what it has, unless the reader of that has stalled.
    fn start(mut destination: impl Write + Send + 'static, earlier: Option<Self>) -> Self {
        let printer = Self::default();
        let writer = printer.clone();
        let work = move || {
            loop {
                let (kind, bytes) = writer.next_text();
                if let Some(earlier) = &earlier {
                    earlier.wait_while_it_is_read();
                }
                writer.write(kind, &bytes, &mut destination);
            }
        };
        thread::Builder::new()
            .name("chaos-print".to_owned())
            .spawn(work)
            .expect("the program cannot work without threads");
        printer
    }

    pub(crate) fn print(&self, kind: Kind, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let mut queue = self.queue();
        if kind == Kind::Progress && queue.is_full() {
            queue.dropped_lines += memchr::memchr_iter(b'\n', bytes).count();
            return;
        }
        queue.report_dropped_lines();
        queue.push(kind, bytes);
        self.0.changed.notify_all();
    }

    /// Whether the reader has yet to take something. A new frame would then be stale when it
    /// appears.
    pub(super) fn is_behind(&self) -> bool {
        let queue = self.queue();
        queue.written < queue.queued
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queue().is_full()
    }

    /// Whether a message or a result has yet to be written.
    pub(crate) fn has_kept_text(&self) -> bool {
        let queue = self.queue();
        queue.written < queue.end_of_kept
    }

    /// The first failure to write a result.
    pub(crate) fn failure(&self) -> Option<Arc<io::Error>> {
        self.queue().failure.clone()
    }

    /// Blocks until everything printed so far is written, or the reader has stalled.
    pub(crate) fn wait_while_it_is_read(&self) {
        let mut queue = self.queue();
        let end = queue.queued;
        while queue.written < end && queue.stalled_at != Some(queue.written) {
            let position = queue.written;
            self.0.changed.wait_while_for(
                &mut queue,
                |queue| queue.written == position,
                STALL_TIME,
            );
            if queue.written == position {
                queue.stalled_at = Some(position);
            }
        }
    }

    fn next_text(&self) -> (Kind, Vec<u8>) {
        let mut queue = self.queue();
        loop {
            if let Some(text) = queue.texts.pop_front() {
                return text;
            }
            self.0.changed.wait(&mut queue);
        }
    }

    fn write(&self, kind: Kind, bytes: &[u8], destination: &mut impl Write) {
        for piece in bytes.chunks(WRITE_BYTES_MAX) {
            // A result must not go on after a gap.
            let is_abandoned = kind == Kind::Result && self.failure().is_some();
            let outcome = if is_abandoned {
                Ok(())
            } else {
                destination.write_all(piece)
            };
            let mut queue = self.queue();
            if let Err(error) = outcome
                && kind == Kind::Result
            {
                queue.failure = Some(Arc::new(error));
            }
            queue.written += piece.len();
            if !queue.is_full() {
                queue.report_dropped_lines();
            }
            self.0.changed.notify_all();
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.queue.lock()
    }
}

/// Writes without the buffers and locks of the standard library, which a stalled write would hold.
struct Descriptor<F>(F);

impl<F: AsFd> Descriptor<F> {
    /// After `stty tostop`, a write from the background suspends the whole process.
    fn would_suspend(&self) -> bool {
        tcgetattr(&self.0).is_ok_and(|terminal| terminal.local_modes.contains(LocalModes::TOSTOP))
            && tcgetpgrp(&self.0).is_ok_and(|foreground| foreground != rustix::process::getpgrp())
    }
}

impl<F: AsFd> Write for Descriptor<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            if !self.would_suspend() {
                match rustix::io::write(&self.0, bytes) {
                    // The parent has left the descriptor non-blocking.
                    Err(Errno::AGAIN) => {}
                    outcome => return Ok(outcome?),
                }
            }
            thread::sleep(RETRY_BACKOFF);
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_same_file(first: impl AsFd, second: impl AsFd) -> bool {
    match (rustix::fs::fstat(first), rustix::fs::fstat(second)) {
        (Ok(first), Ok(second)) => (first.st_dev, first.st_ino) == (second.st_dev, second.st_ino),
        _ => false,
    }
}
