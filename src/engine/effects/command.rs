//! Runs one local program to its end: a helper, a check, or a command of a flow.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::{sleep, timeout};

use crate::clock::Clock;
use crate::cluster::guest::GuestOutput;
use crate::engine::apps::output::Output;
use crate::engine::apps::process::{Place, Process};
use crate::ids::HostPort;
use crate::member::control::Act;
use crate::model::Program;
use crate::record::effects::{CommandKind, CommandResult};

/// From SIGTERM to SIGKILL.
pub(super) const STOP_WITHIN: Duration = Duration::from_secs(15);

/// A process that has left the process group can keep the output open.
const LAST_OUTPUT_WITHIN: Duration = Duration::from_secs(2);

const LINE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) struct Command {
    pub(super) program: Program,
    pub(super) place: Arc<Place>,
    /// Empty if it does not use Kafka.
    pub(super) bootstrap: Vec<HostPort>,
    pub(super) log: PathBuf,
    pub(super) clock: Clock,
}

/// Receives each chunk of output. Returns whether to log it, or why the program must be killed.
pub(super) type Reader<'a> = dyn FnMut(&GuestOutput) -> Result<bool, String> + Send + 'a;

/// When chaos ends a program.
pub(super) enum Until<F> {
    /// It is killed after this long.
    Limit(Duration),
    /// It gets SIGTERM when this resolves.
    Stop(F),
}

pub(super) fn limit(within: Duration) -> Until<std::future::Pending<()>> {
    Until::Limit(within)
}

#[derive(Debug)]
pub(super) struct Ended {
    /// The exit code, or why there is none.
    pub(super) exit: Result<i64, String>,
    was_stopped: bool,
    last_output: Vec<String>,
}

impl Ended {
    pub(super) fn result(self, kind: CommandKind, name: &str) -> CommandResult {
        let Self { exit, was_stopped, last_output } = self;
        CommandResult { kind, name: name.to_owned(), exit_code: exit.clone().ok(), was_stopped, unknown: exit.err(), last_output }
    }

    /// How it ended, as the predicate of a sentence.
    pub(super) fn describe(&self) -> String {
        let how = self.exit.as_ref().map_or_else(Clone::clone, |code| format!("exited with code {code}"));
        self.last_output.last().map_or_else(|| how.clone(), |line| format!("{how}: {}", line.trim()))
    }
}

impl Command {
    pub(super) async fn run(&self, until: Until<impl Future<Output = ()>>, read: &mut Reader<'_>) -> Ended {
        let mut output = Output::new(self.log.clone(), self.place.secrets(&self.program));
        let (exit, was_stopped) = match Process::launch_local(&self.program, &self.place, &self.bootstrap).await {
            Ok(process) => self.follow(process, until, read, &mut output).await,
            Err(error) => (Err(format!("could not be started: {error}")), false),
        };
        Ended { exit, was_stopped, last_output: output.finish() }
    }

    async fn follow(
        &self,
        Process { output: mut pieces, mut handle }: Process,
        until: Until<impl Future<Output = ()>>,
        read: &mut Reader<'_>,
        output: &mut Output,
    ) -> (Result<i64, String>, bool) {
        let mut take = |piece: GuestOutput| {
            if read(&piece)? {
                output.write(self.clock.now(), &piece, |_| {});
            }
            Ok::<_, String>(())
        };
        let (within, stop) = match until {
            Until::Limit(within) => (within, None),
            Until::Stop(stop) => (Duration::MAX, Some(stop)),
        };
        let stop = async { if let Some(stop) = stop { stop.await } else { std::future::pending().await } };
        let (mut stop, mut deadline, mut was_stopped) = (std::pin::pin!(stop), Box::pin(sleep(within)), false);
        let exit = loop {
            tokio::select! {
                Some(piece) = pieces.next() => if let Err(why) = take(piece) { return (Err(why), was_stopped) },
                code = handle.exit_code() => break code.ok_or_else(|| "ended without an exit code".to_owned()),
                () = &mut stop, if !was_stopped => {
                    (was_stopped, deadline) = (true, Box::pin(sleep(STOP_WITHIN)));
                    // It fails only if the process has just exited.
                    let _ = handle.apply(Act::Stop(STOP_WITHIN)).await;
                }
                () = &mut deadline => break Err(match was_stopped {
                    true => format!("did not exit within {} s of SIGTERM, and was killed", STOP_WITHIN.as_secs()),
                    false => format!("did not end within {} s, and was killed; raise `within`", within.as_secs_f64()),
                }),
            }
        };
        drop(handle);
        let rest = async {
            while let Some(piece) = pieces.next().await {
                take(piece)?;
            }
            Ok(())
        };
        (timeout(LAST_OUTPUT_WITHIN, rest).await.unwrap_or(Ok(())).and(exit), was_stopped)
    }

    /// Passes each line of standard output on, with its number. Only standard error is logged.
    pub(super) async fn lines(&self, within: Duration, bytes_max: u64, on_line: &mut (dyn FnMut(u64, &[u8]) + Send)) -> Ended {
        let (mut partial, mut number, mut bytes) = (Vec::new(), 1, 0);
        let mut read = |piece: &GuestOutput| {
            let GuestOutput::Out(piece) = piece else { return Ok(true) };
            bytes += piece.len() as u64;
            for part in piece.split_inclusive(|byte| *byte == b'\n') {
                partial.extend_from_slice(part);
                if part.ends_with(b"\n") {
                    on_line(number, &partial);
                    partial.clear();
                    number += 1;
                }
            }
            if partial.len() > LINE_BYTES_MAX {
                return Err(format!("printed a line of more than {} MiB, and was killed", LINE_BYTES_MAX >> 20));
            }
            within_limit(bytes, bytes_max).map(|()| false)
        };
        let ended = self.run(limit(within), &mut read).await;
        if !partial.is_empty() {
            on_line(number, &partial);
        }
        ended
    }
}

pub(super) fn bytes_of(piece: &GuestOutput) -> &[u8] {
    let (GuestOutput::Out(bytes) | GuestOutput::Err(bytes)) = piece;
    bytes
}

pub(super) fn within_limit(bytes: u64, bytes_max: u64) -> Result<(), String> {
    if bytes > bytes_max { Err(format!("printed more than {} MiB, and was killed", bytes_max >> 20)) } else { Ok(()) }
}
