//! Runs a user's command to its end, within a time limit.

use std::io::{self, Read, Seek, Write};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::process::Command;

const OUTPUT_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Copy, Debug)]
pub enum Capture {
    Stderr,
    StdoutAndStderr,
}

/// It has no `Debug`, because the output may hold secrets.
pub struct Finished {
    /// `None` if the command exceeded its time, and was killed.
    pub status: Option<ExitStatus>,
    /// The start of what it printed, not yet masked.
    pub output: String,
}

/// Fails if the command cannot be started. Dropping the future kills the command.
pub async fn run(
    mut command: Command,
    input: &str,
    capture: Capture,
    within: Duration,
) -> io::Result<Finished> {
    // Files rather than pipes: a daemon that the command starts may keep them open, and must be
    // able to outlive chaos.
    let mut stdin = tempfile::tempfile()?;
    stdin.write_all(input.as_bytes())?;
    stdin.rewind()?;
    let mut output = tempfile::tempfile()?;
    let stdout = match capture {
        Capture::Stderr => Stdio::null(),
        Capture::StdoutAndStderr => output.try_clone()?.into(),
    };
    command
        .stdin(stdin)
        .stdout(stdout)
        .stderr(output.try_clone()?)
        .kill_on_drop(true);
    let status = tokio::time::timeout(within, command.status())
        .await
        .ok()
        .transpose()?;

    let mut bytes = Vec::new();
    // The command has run, so output that cannot be read is treated as none.
    let _ = output
        .rewind()
        .and_then(|()| output.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes));
    Ok(Finished {
        status,
        output: String::from_utf8_lossy(&bytes).into_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run_script(script: &str, capture: Capture, within: Duration) -> Finished {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        run(command, "input\n", capture, within).await.unwrap()
    }

    #[tokio::test]
    async fn only_the_chosen_streams_are_captured() {
        for (capture, expected) in [
            (Capture::Stderr, "error\n"),
            (Capture::StdoutAndStderr, "input\nerror\n"),
        ] {
            let finished = run_script(
                "cat; echo error >&2; exit 3",
                capture,
                Duration::from_secs(120),
            )
            .await;
            assert_eq!(finished.status.unwrap().code(), Some(3));
            assert_eq!(finished.output, expected);
        }
    }

    #[tokio::test]
    async fn a_command_that_exceeds_its_time_has_no_status() {
        let finished =
            run_script("exec sleep 120", Capture::Stderr, Duration::from_millis(10)).await;
        assert_eq!(finished.status, None);
    }
}
