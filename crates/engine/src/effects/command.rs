//! Runs one local program to its end: a helper, a check, or a command of a flow.

use std::future::pending;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::{sleep, timeout};

use crate::apps::output::OutputLog;
use crate::launcher::{KILL_TIMEOUT, LaunchEnv, Process};
use chaos_cluster::guest::GuestOutput;
use chaos_common::clock::Clock;
use chaos_common::ids::HostPort;
use chaos_common::masking::Masked;
use chaos_member::control::Act;
use chaos_model::Program;
use chaos_recording::effects::{CommandKind, CommandResult};

/// From SIGTERM to SIGKILL.
pub(super) const STOP_GRACE: Duration = Duration::from_secs(15);

/// A daemon that the program has used can keep the output open.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the end of a program waits for all of its output to be saved.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);

const LINE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Command {
    /// That of its table.
    pub(super) name: String,
    pub(super) program: Program,
    pub(super) env: Arc<LaunchEnv>,
    pub(super) bootstrap: Vec<HostPort>,
    pub(super) log: PathBuf,
    pub(super) clock: Clock,
}

/// Receives each chunk of output. Returns whether to log it, or what the program has done for which
/// it must be killed.
pub(super) type ChunkReader<'a> = dyn FnMut(&GuestOutput) -> Result<bool, String> + Send + 'a;

#[derive(Debug)]
pub(super) struct CommandExit {
    /// The exit code, or why there is none.
    pub(super) exit: Result<i64, String>,
    was_stopped: bool,
    last_output: Vec<Masked>,
}

impl CommandExit {
    pub(super) fn result(self, kind: CommandKind, name: &str) -> CommandResult {
        let Self {
            exit,
            was_stopped,
            last_output,
        } = self;
        CommandResult {
            kind,
            name: name.to_owned(),
            exit_code: exit.clone().ok(),
            was_stopped,
            unknown: exit.err(),
            last_output,
        }
    }

    /// How it ended, as the predicate of a sentence.
    pub(super) fn describe(&self) -> String {
        let how = self
            .exit
            .as_ref()
            .map_or_else(Clone::clone, |code| format!("exited with code {code}"));
        self.last_output
            .last()
            .map_or_else(|| how.clone(), |line| format!("{how}: {}", line.trim()))
    }
}

impl Command {
    /// The program is killed after `within`, and gets SIGTERM when `stop` resolves.
    pub(super) async fn run(
        &self,
        within: Duration,
        stop: impl Future<Output = ()>,
        read: &mut ChunkReader<'_>,
    ) -> CommandExit {
        let output = OutputLog::new(self.log.clone(), self.env.masker(&self.program), None);
        let (exit, was_stopped) = match Process::of_command(
            &self.name,
            &self.program,
            &self.env,
            &self.bootstrap,
        )
        .await
        {
            Ok(process) => self.monitor(process, within, stop, read, &output).await,
            Err(error) => (Err(format!("could not be started: {error}")), false),
        };
        let last_output = output
            .finish(self.clock.now(), SAVE_TIMEOUT)
            .await
            .last_lines();
        CommandExit {
            exit,
            was_stopped,
            last_output,
        }
    }

    async fn monitor(
        &self,
        Process {
            output: mut chunks,
            mut handle,
        }: Process,
        within: Duration,
        stop: impl Future<Output = ()>,
        read: &mut ChunkReader<'_>,
        output: &OutputLog,
    ) -> (Result<i64, String>, bool) {
        let mut take = |chunk: GuestOutput| {
            if read(&chunk)? {
                output.write(self.clock.now(), &chunk, |_| {});
            }
            Ok::<_, String>(())
        };
        let mut stop = std::pin::pin!(stop);
        let mut deadline = Box::pin(sleep(within));
        let mut was_stopped = false;
        let mut hint = "";
        let exited = loop {
            tokio::select! {
                Some(chunk) = chunks.next() => if let Err(reason) = take(chunk) {
                    break Err(reason);
                },
                code = handle.exit_code() => break Ok(code),
                () = &mut stop, if !was_stopped => {
                    (was_stopped, deadline) = (true, Box::pin(sleep(STOP_GRACE)));
                    // It fails only if the process has just exited.
                    let _ = handle.apply(Act::Stop(STOP_GRACE)).await;
                }
                () = &mut deadline => break Err(if was_stopped {
                    format!("did not exit within {} s of SIGTERM", STOP_GRACE.as_secs())
                } else {
                    hint = "; raise `within`";
                    format!("did not end within {} s", within.as_secs_f64())
                }),
            }
        };
        let exit = match exited {
            Ok(code) => code.ok_or_else(|| "ended without an exit code".to_owned()),
            Err(reason) => {
                // A kill cannot fail.
                let _ = handle.apply(Act::Kill).await;
                let outcome = match timeout(KILL_TIMEOUT, handle.exit_code()).await {
                    Ok(Some(_)) => "was killed",
                    _ => "may have survived SIGKILL",
                };
                Err(format!("{reason}, and {outcome}{hint}"))
            }
        };
        let rest = async {
            while let Some(chunk) = chunks.next().await {
                take(chunk)?;
            }
            Ok(())
        };
        let rest = timeout(LAST_OUTPUT_TIMEOUT, rest).await.unwrap_or(Ok(()));
        (exit.and_then(|code| rest.map(|()| code)), was_stopped)
    }

    /// Passes each line of standard output on, with its number. Only standard error is logged.
    pub(super) async fn lines(
        &self,
        within: Duration,
        bytes_max: u64,
        on_line: &mut (dyn FnMut(u64, &[u8]) + Send),
    ) -> CommandExit {
        let mut partial = Vec::new();
        let mut number = 1;
        let mut bytes = 0;
        let mut read = |chunk: &GuestOutput| {
            let GuestOutput::Out(chunk) = chunk else {
                return Ok(true);
            };
            bytes += chunk.len() as u64;
            for part in chunk.split_inclusive(|byte| *byte == b'\n') {
                partial.extend_from_slice(part);
                if part.ends_with(b"\n") {
                    on_line(number, &partial);
                    partial.clear();
                    number += 1;
                }
            }
            if partial.len() > LINE_BYTES_MAX {
                return Err(format!(
                    "printed a line of more than {} MiB",
                    LINE_BYTES_MAX >> 20
                ));
            }
            within_limit(bytes, bytes_max).map(|()| false)
        };
        let ended = self.run(within, pending(), &mut read).await;
        if !partial.is_empty() {
            on_line(number, &partial);
        }
        ended
    }
}

pub(super) fn bytes_of(chunk: &GuestOutput) -> &[u8] {
    let (GuestOutput::Out(bytes) | GuestOutput::Err(bytes)) = chunk;
    bytes
}

pub(super) fn within_limit(bytes: u64, bytes_max: u64) -> Result<(), String> {
    if bytes > bytes_max {
        Err(format!("printed more than {} MiB", bytes_max >> 20))
    } else {
        Ok(())
    }
}
