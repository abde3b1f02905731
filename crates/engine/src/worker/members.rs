//! Consumer group members on workers. The coordinator supervises them as it does local ones; the
//! worker relays output and signals.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::StreamExt;
use parking_lot::{Mutex, MutexGuard};
use rustix::process::Signal;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval};

use super::protocol::{MemberReport, WorkerReport};
use chaos_cluster::guest::GuestOutput;
use chaos_member::heartbeat;
use chaos_member::launch::{Launcher, Process, SIGNAL_CONFIRMED};
use chaos_member::protocol::Settings;

/// The coordinator's ends of one worker's member processes.
#[derive(Debug, Default)]
pub(super) struct Pipes(Mutex<PipeState>);

#[derive(Debug, Default)]
struct PipeState {
    open: BTreeMap<u64, (mpsc::UnboundedSender<Chunk>, oneshot::Sender<Option<i64>>)>,
    next_id: u64,
    /// Once set, the reason why no more members can be launched.
    closed: Option<String>,
}

type Chunk = io::Result<GuestOutput>;

/// A process's ID on its stream, its output and its exit code.
type Pipe = (
    u64,
    mpsc::UnboundedReceiver<Chunk>,
    oneshot::Receiver<Option<i64>>,
);

impl Pipes {
    fn state(&self) -> MutexGuard<'_, PipeState> {
        self.0.lock()
    }

    pub(super) fn open(&self) -> io::Result<Pipe> {
        let mut state = self.state();
        let (output, outputs) = mpsc::unbounded_channel();
        let (exit, exited) = oneshot::channel();
        state
            .closed
            .clone()
            .map_or(Ok(()), |reason| Err(io::Error::other(reason)))?;
        state.next_id += 1;
        let id = state.next_id;
        state.open.insert(id, (output, exit));
        Ok((id, outputs, exited))
    }

    /// Send errors are ignored: the member's supervisor may already have ended.
    pub(super) fn deliver(&self, id: u64, report: MemberReport) {
        let decoded = |text| {
            BASE64_STANDARD
                .decode(text)
                .map(Into::into)
                .map_err(io::Error::other)
        };
        let mut state = self.state();
        let is_last = matches!(report, MemberReport::Failed(_));
        let chunk = match report {
            MemberReport::Out(text) => decoded(text).map(GuestOutput::Out),
            MemberReport::Err(text) => decoded(text).map(GuestOutput::Err),
            MemberReport::Failed(reason) => Err(io::Error::other(reason)),
            MemberReport::Exited(code) => {
                if let Some((_, exit)) = state.open.remove(&id) {
                    let _ = exit.send(code);
                }
                return;
            }
        };
        let _ = state.open.get(&id).map(|(output, _)| output.send(chunk));
        if is_last {
            state.open.remove(&id);
        }
    }

    pub(super) fn close(&self, reason: &str) {
        let mut state = self.state();
        state.closed = Some(reason.to_owned());
        for (output, _) in std::mem::take(&mut state.open).into_values() {
            let _ = output.send(Err(io::Error::other(reason)));
        }
    }
}

/// Runs one member on the worker until it exits.
pub(super) async fn link_proxy(
    id: u64,
    member: u32,
    settings: Box<Settings>,
    signals: mpsc::UnboundedReceiver<Signal>,
    to: mpsc::Sender<WorkerReport>,
) {
    let last = match Launcher::local().launch(&settings, member, 0).await {
        Ok(process) => follow(process, signals, &to, id).await,
        Err(error) => Err(error),
    };
    // The worker exits when the coordinator stops listening.
    let _ = to
        .send(WorkerReport::Member(
            id,
            last.map_or_else(
                |error| MemberReport::Failed(error.to_string()),
                MemberReport::Exited,
            ),
        ))
        .await;
}

async fn follow(
    mut process: Process,
    mut signals: mpsc::UnboundedReceiver<Signal>,
    to: &mpsc::Sender<WorkerReport>,
    id: u64,
) -> io::Result<Option<i64>> {
    let mut awaits_signal = false;
    let mut heartbeats = interval(heartbeat::INTERVAL);
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let report = tokio::select! {
            chunk = process.output.next() => match chunk.transpose()? {
                Some(GuestOutput::Out(bytes)) => MemberReport::Out(BASE64_STANDARD.encode(bytes)),
                Some(GuestOutput::Err(bytes)) => MemberReport::Err(BASE64_STANDARD.encode(bytes)),
                None => return Ok(process.exit_code().await),
            },
            Some(signal) = signals.recv() => {
                awaits_signal = signal == Signal::STOP || signal == Signal::CONT;
                process.signal(signal).await;
                continue;
            }
            _ = heartbeats.tick() => {
                process.heartbeat().await;
                continue;
            }
            () = tokio::time::sleep(Duration::from_millis(2)), if awaits_signal => {
                awaits_signal = !process.has_changed_state();
                if awaits_signal {
                    continue;
                }
                MemberReport::Err(BASE64_STANDARD.encode([SIGNAL_CONFIRMED, b"\n"].concat()))
            }
        };
        to.send(WorkerReport::Member(id, report))
            .await
            .map_err(|_| io::ErrorKind::BrokenPipe)?;
    }
}
