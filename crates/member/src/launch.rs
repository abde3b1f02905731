//! Starts and signals a member: a child process for librdkafka, here or on a worker, or a container
//! for Java.
//!
//! Neither outlives chaos, even while paused. The child asks the kernel for SIGKILL when its parent
//! thread ends. In the container, a shell (`clients/java/run`) forwards signals and kills the JVM
//! when its input closes. A member that writes also depends on [heartbeats](super::heartbeat),
//! which are empty lines on that input.

use std::fmt::Debug;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::Stdio;
use std::sync::Arc;

use futures_util::stream::{BoxStream, select};
use futures_util::{StreamExt, TryStreamExt};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio_util::io::ReaderStream;

use super::heartbeat;
use super::protocol::Settings;
use chaos_cluster::GuestHost;
use chaos_cluster::guest::{Guest, GuestEnd, GuestOutput, GuestRequest};
use chaos_common::bounded::OWN_PROGRAM;

/// The shell in a container writes this to standard error once /proc shows that SIGSTOP or SIGCONT
/// took effect.
pub const SIGNAL_CONFIRMED: &[u8] = b"chaos: signal confirmed";

/// Many JVMs start at once, and none of them needs peak speed.
const JAVA_OPTIONS: &str =
    "CHAOS_JAVA_OPTIONS=-Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData";

const READ_BYTES: usize = 32 << 10;

#[derive(Clone, Debug)]
pub enum Launcher {
    Local(PathBuf),
    Container { host: Box<GuestHost>, image: String },
    Remote(Arc<dyn Remote>),
}

pub trait Remote: Debug + Send + Sync {
    fn runs(&self, group: &str) -> bool;
    fn launch(&self, settings: &Settings, member: u32) -> io::Result<Process>;
}

/// Signals are sent by name, because their numbers differ between systems. Any other name means
/// SIGKILL.
const SIGNALS: [(Signal, &str); 3] = [
    (Signal::TERM, "TERM"),
    (Signal::STOP, "STOP"),
    (Signal::CONT, "CONT"),
];

pub fn signal_named(name: &str) -> Signal {
    SIGNALS
        .iter()
        .find(|(_, known)| *known == name)
        .map_or(Signal::KILL, |(signal, _)| *signal)
}

/// The program that has the internal `member` and `worker` commands.
pub fn own_program() -> PathBuf {
    let named = std::env::var_os("CHAOS_MEMBER_PROGRAM").map(PathBuf::from);
    named
        .or_else(|| OWN_PROGRAM.get().cloned())
        .unwrap_or_else(|| "chaos".into())
}

type SendSignal = Box<dyn Fn(&str) + Send + Sync>;

pub struct Process {
    pub output: BoxStream<'static, io::Result<GuestOutput>>,
    input: Pin<Box<dyn AsyncWrite + Send>>,
    handle: MemberHandle,
    needs_heartbeats: bool,
}

enum MemberHandle {
    Local(Child),
    Container(GuestEnd),
    Remote(SendSignal, oneshot::Receiver<Option<i64>>),
}

impl Launcher {
    pub fn local() -> Self {
        Self::Local(own_program())
    }

    /// `process` is unique in the group, so that a new container need not wait for the removal of
    /// its predecessor.
    pub async fn launch(
        &self,
        settings: &Settings,
        member: u32,
        process: usize,
    ) -> io::Result<Process> {
        let needs_heartbeats = settings.output.is_some();
        let (mut launched, line) = match self {
            Self::Remote(workers) => return workers.launch(settings, member),
            Self::Local(program) => {
                let mut command = Command::new(program);
                // A separate process group shields it from the terminal's Ctrl-C.
                command
                    .args(["member", "--", &format!("{}/{member}", settings.group)])
                    .process_group(0)
                    .kill_on_drop(true);
                let spawned = command
                    .stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::piped())
                    .spawn();
                let mut child = spawned
                    .map_err(|error| io::Error::other(format!("{}: {error}", program.display())))?;
                let ((input, out), err) = child
                    .stdin
                    .take()
                    .zip(child.stdout.take())
                    .zip(child.stderr.take())
                    .ok_or(io::ErrorKind::BrokenPipe)?;
                let out = ReaderStream::with_capacity(out, READ_BYTES).map_ok(GuestOutput::Out);
                let output = select(out, ReaderStream::new(err).map_ok(GuestOutput::Err)).boxed();
                (
                    Process {
                        output,
                        input: Box::pin(input),
                        handle: MemberHandle::Local(child),
                        needs_heartbeats,
                    },
                    serde_json::to_string(settings)?,
                )
            }
            Self::Container { host, image } => {
                let mut environment = vec![JAVA_OPTIONS.to_owned(), "CHAOS_MEMBER=1".to_owned()];
                if needs_heartbeats {
                    environment.push(format!(
                        "CHAOS_SILENCE_MAX={}",
                        heartbeat::SILENCE_MAX.as_secs()
                    ));
                }
                let request = GuestRequest {
                    group: format!("{}-{member}.{process}", settings.group),
                    image: image.clone(),
                    environment,
                };
                let Guest { input, output, end } =
                    host.start(&request).await.map_err(io::Error::other)?;
                let output = output.map_err(io::Error::other).boxed();
                (
                    Process {
                        output,
                        input,
                        handle: MemberHandle::Container(end),
                        needs_heartbeats,
                    },
                    settings.for_java(),
                )
            }
        };
        // If it has already exited, its exit status and output explain more than the broken pipe.
        let _ = launched.write(&line).await;
        Ok(launched)
    }
}

/// Waits for the process to end. As in a shell, a signal gives 128 plus its number.
pub(crate) async fn exit_code_of(child: &mut Child) -> Option<i64> {
    let status = child.wait().await.ok()?;
    status
        .code()
        .or(status.signal().map(|signal| 128 + signal))
        .map(i64::from)
}

pub(crate) fn pid_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

/// Whether the kernel reports that a child has stopped or continued since the last call.
pub(crate) fn has_changed_state(child: &Child) -> bool {
    let options = WaitIdOptions::STOPPED | WaitIdOptions::CONTINUED | WaitIdOptions::NOHANG;
    pid_of(child).is_some_and(|pid| matches!(waitid(WaitId::Pid(pid), options), Ok(Some(_))))
}

impl Process {
    /// A process on a worker, which confirms signals as a container does.
    pub fn remote(
        output: BoxStream<'static, io::Result<GuestOutput>>,
        signal: SendSignal,
        exit: oneshot::Receiver<Option<i64>>,
    ) -> Self {
        Self {
            output,
            input: Box::pin(tokio::io::sink()),
            handle: MemberHandle::Remote(signal, exit),
            needs_heartbeats: false,
        }
    }

    async fn write(&mut self, line: &str) -> io::Result<()> {
        self.input.write_all(format!("{line}\n").as_bytes()).await?;
        self.input.flush().await
    }

    /// Must be called at least once in each [`heartbeat::INTERVAL`].
    pub async fn heartbeat(&mut self) {
        if self.needs_heartbeats {
            // The input of a paused member can be full, and one that has exited has none.
            let _ = tokio::time::timeout(heartbeat::INTERVAL, self.write("")).await;
        }
    }

    /// Signalling fails only if the process has exited, which its output shows.
    pub async fn signal(&mut self, signal: Signal) {
        let name = SIGNALS
            .iter()
            .find(|(known, _)| *known == signal)
            .map_or("KILL", |(_, name)| name);
        match &self.handle {
            MemberHandle::Local(child) => _ = pid_of(child).map(|pid| kill_process(pid, signal)),
            MemberHandle::Container(_) => _ = self.write(name).await,
            MemberHandle::Remote(send, _) => send(name),
        }
    }

    /// See [`has_changed_state`]. Containers use [`SIGNAL_CONFIRMED`].
    pub fn has_changed_state(&self) -> bool {
        matches!(&self.handle, MemberHandle::Local(child) if has_changed_state(child))
    }

    /// Waits for the exit code. For a process killed by a signal, it is 128 plus the signal number.
    pub async fn exit_code(&mut self) -> Option<i64> {
        match &mut self.handle {
            MemberHandle::Local(child) => exit_code_of(child).await,
            MemberHandle::Container(end) => end.exit_code().await,
            MemberHandle::Remote(_, exit) => exit.await.ok().flatten(),
        }
    }
}
