//! The commands' standard output and standard error. A write only queues its text, so that a
//! command's effect and exit code do not depend on the reader. [`finish`] waits for the reader,
//! once the command has done everything else.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use super::Exit;
use crate::run::Stop;
use crate::ui::printer::{self, Kind, Printer};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// No write blocks or fails.
#[derive(Debug)]
pub(super) struct Output {
    printer: &'static Printer,
    kind: Kind,
}

impl Output {
    pub(super) fn stdout() -> Self {
        Self {
            printer: printer::stdout(),
            kind: Kind::Result,
        }
    }

    pub(super) fn stderr() -> Self {
        Self {
            printer: printer::stderr(),
            kind: Kind::Message,
        }
    }

    /// For the lines of `--verbose`.
    pub(super) fn log() -> Self {
        Self {
            printer: printer::stderr(),
            kind: Kind::Progress,
        }
    }

    /// Whether a write has failed, as it does once the pipe is closed.
    pub(super) fn has_failed(&self) -> bool {
        self.printer.failure().is_some()
    }

    /// A command without an end must print no more while this holds.
    pub(super) fn is_full(&self) -> bool {
        self.printer.is_full()
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.printer.print(self.kind, bytes);
        Ok(bytes.len())
    }

    /// In one piece, so that no other thread's text comes between its parts.
    fn write_fmt(&mut self, arguments: std::fmt::Arguments<'_>) -> io::Result<()> {
        self.write_all(arguments.to_string().as_bytes())
    }

    /// For a command that goes on to start a program with the same output.
    fn flush(&mut self) -> io::Result<()> {
        self.printer.wait_while_it_is_read();
        Ok(())
    }
}

/// The standard panic hook writes directly, so a stalled reader would keep the panicking thread
/// from cleaning up.
pub(super) fn queue_panic_messages() {
    let printer = printer::stderr();
    std::panic::set_hook(Box::new(|panic| {
        let mut text = format!(
            "thread '{}' {panic}\n",
            std::thread::current().name().unwrap_or("<unnamed>")
        );
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            text += &backtrace.to_string();
        }
        printer.print(Kind::Message, text.as_bytes());
    }));
}

/// Waits until the results, warnings and errors are written, or a signal comes. An interrupted
/// command does not wait for a stalled reader.
///
/// # Errors
/// Standard output could not be written. A closed pipe, as with `head`, is no error.
pub(super) fn finish(exit: Exit) -> anyhow::Result<Exit> {
    let printers = [printer::stderr(), printer::stdout()];
    let has_kept_text = || printers.iter().any(|printer| printer.has_kept_text());
    for printer in printers {
        printer.wait_while_it_is_read();
    }
    if exit != Exit::Interrupted && has_kept_text() {
        if is_interrupted_while(has_kept_text)? {
            return Ok(Exit::Interrupted);
        }
        for printer in printers {
            printer.wait_while_it_is_read();
        }
    }
    match printer::stdout().failure() {
        Some(error) if error.kind() != ErrorKind::BrokenPipe => {
            anyhow::bail!("cannot write to standard output: {error}")
        }
        _ => Ok(exit),
    }
}

/// The command's signal handlers stay installed, so a signal no longer ends the process by itself.
fn is_interrupted_while(is_waiting: impl Fn() -> bool) -> io::Result<bool> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let stop = Stop::default();
            stop.listen_to_signals()?;
            while is_waiting() {
                if tokio::time::timeout(POLL_INTERVAL, stop.requested())
                    .await
                    .is_ok()
                {
                    return Ok(true);
                }
            }
            Ok(false)
        })
}
