//! Supervises one member process from launch to exit: reads its output, applies actions, and
//! reports unplanned failures.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use rustix::process::Signal;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::group::Group;
use super::output::OutputParser;
use chaos_cluster::guest::GuestOutput;
use chaos_common::clock::Moment;
use chaos_common::masking::{self, Masker};
use chaos_member::control::Act;
use chaos_member::launch::Process;
use chaos_member::protocol::MemberEvent;
use chaos_recording::groups::{FailureKind, MemberFailure, ProcessState};

/// Silence is counted in ticks, so that it does not grow while chaos itself is suspended.
const TICK: Duration = Duration::from_millis(250);
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Many JVMs that start together share the cores.
const STARTUP_MAX: Duration = Duration::from_secs(60);

/// A member that ends the run with this much silence has missed several heartbeats.
const SILENCE_AT_EXIT_MAX: Duration = Duration::from_secs(4);

const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Receives the evidence that an action took effect, or why it did not.
pub(super) type Reply = oneshot::Sender<Result<String, String>>;

pub(super) struct Supervisor {
    group: Arc<Group>,
    member: u32,
    process: usize,
    output: OutputParser,
    on_startup: Option<Reply>,
    /// With the state that the signal leads to.
    on_signal: Option<(Reply, &'static str)>,
    on_exit: Vec<Reply>,
    kill_at: Option<Moment>,
    silence: Duration,
    has_failed: bool,
}

impl Supervisor {
    pub(super) fn new(group: Arc<Group>, member: u32, process: usize, reply: Reply) -> Self {
        let masker = Masker::new(masking::secrets_of(
            group
                .connection
                .iter()
                .map(|(name, value)| (*name, value.expose())),
        ));
        Self {
            group,
            member,
            process,
            output: OutputParser::new(masker),
            on_startup: Some(reply),
            on_signal: None,
            on_exit: Vec::new(),
            kill_at: None,
            silence: Duration::ZERO,
            has_failed: false,
        }
    }

    pub(super) async fn run(mut self, acts: mpsc::Receiver<(Act, Reply)>) {
        let ending = match self
            .group
            .launcher
            .launch(&self.group.settings(self.member), self.member, self.process)
            .await
        {
            Err(error) => format!("could not be started: {error}"),
            Ok(mut child) => match (
                self.monitor(&mut child, acts).await,
                timeout(EXIT_TIMEOUT, child.exit_code()).await,
            ) {
                (_, Ok(Some(code))) => format!("exited with code {code}"),
                (Some(error), _) => format!("could not be read: {error}"),
                (None, _) => "closed its output".to_owned(),
            },
        };
        if self.on_exit.is_empty() {
            self.fail(FailureKind::Crashed, ending.clone());
        }
        let mut tracker = self.group.tracker();
        tracker.sample.cut_reports += u64::from(self.output.has_partial_line());
        tracker.set_state(self.group.clock.now(), self.process, ProcessState::Exited);
        let started = if self.has_failed {
            Err(format!("the member {ending}"))
        } else {
            Ok("it ran until a later step ended it".to_owned())
        };
        // A step that was cancelled no longer listens.
        let _ = self.on_startup.map(|reply| reply.send(started));
        for reply in self.on_exit {
            let _ = reply.send(Ok(ending.clone()));
        }
    }

    /// Returns at the end of the output, so that every line written before SIGKILL is counted.
    async fn monitor(
        &mut self,
        child: &mut Process,
        mut acts: mpsc::Receiver<(Act, Reply)>,
    ) -> Option<std::io::Error> {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let mut is_confirmed = false;
            tokio::select! {
                chunk = child.output.next() => match chunk? {
                    Ok(GuestOutput::Out(bytes)) => self.read(&bytes),
                    Ok(GuestOutput::Err(bytes)) => is_confirmed = self.output.errors(&bytes),
                    Err(error) => return Some(error),
                },
                Some((act, reply)) = acts.recv(), if self.on_signal.is_none() => child.signal(
                    self.accept(act, reply)
                ).await,
                () = sleep(Duration::from_millis(2)), if self.on_signal.is_some() => {}
                _ = ticks.tick() => if self.must_kill() {
                    self.group.tracker().set_state(
                        self.group.clock.now(), self.process, ProcessState::Killed
                    );
                    child.signal(Signal::KILL).await;
                } else {
                    child.heartbeat().await;
                },
            }
            if let Some((reply, state)) = self
                .on_signal
                .take_if(|_| is_confirmed || child.has_changed_state())
            {
                let _ = reply.send(Ok(format!(
                    "the kernel reports that the process is {state}"
                )));
            }
        }
    }

    fn accept(&mut self, act: Act, reply: Reply) -> Signal {
        if let Act::Stop(grace) = act {
            self.kill_at = Some(self.group.clock.now() + grace);
        }
        if matches!(act, Act::Kill | Act::Stop(_)) {
            self.on_exit.push(reply);
        } else {
            self.on_signal = Some((
                reply,
                if act == Act::Pause {
                    "stopped"
                } else {
                    "running"
                },
            ));
        }
        act.signal()
    }

    fn read(&mut self, bytes: &[u8]) {
        let mut tracker = self.group.tracker();
        let read = self
            .output
            .events(self.group.clock.now(), bytes, |at, event| {
                self.silence = Duration::ZERO;
                if let Some(reply) = self
                    .on_startup
                    .take_if(|_| matches!(event, MemberEvent::StartupComplete { .. }))
                {
                    let _ = reply.send(Ok("the client has started".to_owned()));
                }
                tracker.report(at, self.process, event);
            });
        drop(tracker);
        if let Err(detail) = read {
            self.fail(FailureKind::InvalidOutput, detail);
        }
    }

    /// Whether the process has been silent for too long, or has used up its grace period.
    fn must_kill(&mut self) -> bool {
        let state = self.group.tracker().processes[self.process].state;
        if matches!(state, ProcessState::Paused | ProcessState::Killed) {
            return false;
        }
        self.silence += TICK;
        let is_overdue = self.kill_at.is_some_and(|at| self.group.clock.now() >= at);
        let limit = if is_overdue {
            SILENCE_AT_EXIT_MAX
        } else {
            SILENCE_MAX
        };
        let is_silent = self.silence
            >= if self.on_startup.is_some() {
                STARTUP_MAX
            } else {
                limit
            };
        if is_silent {
            self.fail(
                FailureKind::Unresponsive,
                format!(
                    "reported nothing for {} s and was killed",
                    self.silence.as_secs()
                ),
            );
        }
        is_silent || is_overdue
    }

    /// Only the first failure of a process is reported.
    fn fail(&mut self, kind: FailureKind, detail: String) {
        if !std::mem::replace(&mut self.has_failed, true) {
            let failure = MemberFailure {
                member: self.member,
                kind,
                detail,
                last_output: self.output.last_lines(),
            };
            self.group.tracker().fail(self.group.clock.now(), failure);
        }
    }
}
