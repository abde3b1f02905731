//! The `chaos` process under test: streams its standard error, sends it signals, and waits for its
//! exit with a timeout.

use std::io::{BufRead as _, BufReader, PipeReader, pipe};
use std::process::{Child as Process, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Child {
    process: Process,
    /// Lines of standard error.
    lines: Receiver<String>,
    stderr_text: Arc<Mutex<String>>,
    /// Standard output is only a summary that fits into the pipe's buffer, so it is never read.
    output: Option<PipeReader>,
    is_stderr_closed: Arc<AtomicBool>,
}

impl Child {
    /// Spawns the command.
    ///
    /// # Errors
    /// It cannot be started.
    pub(crate) fn start(command: &mut Command) -> anyhow::Result<Self> {
        let (output, stdout) = pipe()?;
        let (stderr, stderr_end) = pipe()?;
        let process = command
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(stderr_end)
            .spawn()
            .context("cannot start chaos")?;
        // `command` still holds the pipes' write ends, which would keep the readers from seeing
        // EOF.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let stderr_text = Arc::new(Mutex::new(String::new()));
        let is_stderr_closed = Arc::new(AtomicBool::new(false));
        let (line, lines) = channel();
        let captured = Arc::clone(&stderr_text);
        let closed = Arc::clone(&is_stderr_closed);
        std::thread::spawn(move || {
            let mut reader = BufReader::new(stderr);
            let mut text = String::new();
            while !closed.load(Ordering::Relaxed) && matches!(reader.read_line(&mut text), Ok(1..))
            {
                if let Ok(mut stderr_text) = captured.lock() {
                    stderr_text.push_str(&text);
                }
                // Send errors do not matter: lines are only awaited until the fault's moment.
                let _ = line.send(std::mem::take(&mut text));
            }
        });
        Ok(Self {
            process,
            lines,
            stderr_text,
            output: Some(output),
            is_stderr_closed,
        })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Its standard error so far.
    pub(crate) fn stderr_text(&self) -> String {
        self.stderr_text
            .lock()
            .map(|stderr_text| stderr_text.clone())
            .unwrap_or_default()
    }

    /// Waits for a line that contains `part`. Returns `false` on a timeout or when standard error
    /// closes.
    pub(crate) fn wait_for_line(&self, part: &str, timeout: Duration) -> bool {
        let polls = timeout.as_millis() / POLL_INTERVAL.as_millis();
        let mut idle = 0;
        while idle < polls {
            match self.lines.recv_timeout(POLL_INTERVAL) {
                Ok(line) if line.contains(part) => return true,
                Ok(_) => {}
                Err(RecvTimeoutError::Timeout) => idle += 1,
                Err(RecvTimeoutError::Disconnected) => return false,
            }
        }
        false
    }

    /// Sends a signal, such as `INT`, unless the process has exited.
    ///
    /// # Errors
    /// It could not be sent.
    pub(crate) fn signal(&mut self, name: &str) -> anyhow::Result<()> {
        if self.has_ended()? {
            return Ok(());
        }
        // It has not been reaped, so its PID cannot have been reused.
        let status = Command::new("kill")
            .args([&format!("-{name}"), &self.pid().to_string()])
            .status()?;
        anyhow::ensure!(status.success(), "kill -{name}: {status}");
        Ok(())
    }

    /// Closes the read end of its standard output.
    pub(crate) fn close_output(&mut self) {
        self.output = None;
    }

    /// Closes the read end of its standard error after its next line.
    pub(crate) fn close_errors(&mut self) {
        self.is_stderr_closed.store(true, Ordering::Relaxed);
    }

    /// Whether it has exited.
    ///
    /// # Errors
    /// Its status cannot be read.
    pub(crate) fn has_ended(&mut self) -> anyhow::Result<bool> {
        Ok(self.process.try_wait()?.is_some())
    }

    /// Waits for it to exit; `None` on a timeout.
    ///
    /// # Errors
    /// Its status cannot be read.
    pub(crate) fn end(&mut self, timeout: Duration) -> anyhow::Result<Option<ExitStatus>> {
        for _ in 0..timeout.as_millis() / POLL_INTERVAL.as_millis() {
            if let Some(status) = self.process.try_wait()? {
                return Ok(Some(status));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(self.process.try_wait()?)
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // A hung process must not outlive the round. `chaos clean` removes its leftovers.
        if matches!(self.process.try_wait(), Ok(None)) {
            let _ = self.process.kill();
            let _ = self.process.wait();
        }
    }
}
