//! A `chaos run` child process that can be polled, and interrupted so that it removes its cluster.
//! Shared by the tools.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Polls after an interruption: one minute, which is enough to remove a cluster.
const SHUTDOWN_POLLS: u32 = 600;

/// Dropping it interrupts a child that is still running.
#[derive(Debug)]
pub(crate) struct Run(Child);

impl Run {
    /// Starts it in its own process group, so that a terminal's Ctrl-C reaches only this program,
    /// which forwards it once.
    pub(crate) fn start(command: &mut Command) -> io::Result<Self> {
        command.process_group(0).spawn().map(Self)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Its status, if it has ended.
    pub(crate) fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.0.try_wait()
    }

    /// Interrupts it and waits for up to a minute, then kills it. After a kill the status has no
    /// exit code, and its containers remain.
    pub(crate) fn end(&mut self) -> io::Result<ExitStatus> {
        if let Some(status) = self.status()? {
            return Ok(status);
        }
        Command::new("kill")
            .args(["-INT", &self.id().to_string()])
            .status()?;
        for _ in 0..SHUTDOWN_POLLS {
            if let Some(status) = self.status()? {
                return Ok(status);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        self.0.kill()?;
        self.0.wait()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if matches!(self.status(), Ok(Some(_))) {
            return;
        }
        let problem = match self.end() {
            Ok(status) if status.code().is_some() => return,
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        // `drop` cannot return the error.
        let _ = writeln!(
            io::stderr(),
            "a run did not shut down cleanly ({problem}): `chaos clean` removes its containers"
        );
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::io::Read as _;
    use std::process::Stdio;

    use super::*;

    /// A shell that has installed `on_interrupt` and runs `script`.
    pub(crate) fn shell(on_interrupt: &str, script: &str) -> Run {
        let script = format!("trap '{on_interrupt}' INT; echo; {script}");
        // A script's background jobs inherit an ignored SIGINT, which a shell cannot trap.
        let mut run = Run::start(
            Command::new("env")
                .args(["--default-signal=INT", "sh", "-c", &script])
                .stdout(Stdio::piped()),
        )
        .unwrap();
        run.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        run
    }

    #[test]
    fn an_interrupted_or_dropped_run_can_shut_down_cleanly() {
        let folder = tempfile::tempdir().unwrap();
        let done = folder.path().join("done");
        let slow_to_end = || {
            shell(
                &format!("sleep 0.3; touch {}; exit 130", done.display()),
                "while :; do sleep 0.1; done",
            )
        };
        assert_eq!(slow_to_end().end().unwrap().code(), Some(130));
        std::fs::remove_file(&done).unwrap();
        drop(slow_to_end());
        assert!(done.exists());
    }
}
