//! A command under its reaper: starts that process, and follows its reports.

use std::io::{self, BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use futures_util::stream::{BoxStream, select};
use futures_util::{StreamExt, TryStreamExt};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{ChildStderr, ChildStdout};
use tokio::sync::{mpsc, watch};
use tokio_util::io::ReaderStream;

use super::{Confined, Launcher};
use chaos_cluster::confinement::reaper::{self, Launch, Order, Report};
use chaos_cluster::guest::GuestOutput;

const READ_BYTES: usize = 32 << 10;

/// Each order waits for its confirmation, so only those that timed out can pile up.
const REPORTS_MAX: usize = 16;

/// Dropping it kills the command and all of its descendants.
#[derive(Debug)]
pub(crate) struct CommandHandle {
    socket: UnixStream,
    pub(super) pid: i32,
    applied: mpsc::Receiver<Report>,
    /// Its sender is dropped once the reaper has exited.
    exit_code: watch::Receiver<Option<i64>>,
}

/// The reaper kills its processes when its input closes.
pub(super) fn kill(socket: &UnixStream) {
    // It fails only if the reaper has exited.
    let _ = socket.shutdown(Shutdown::Write);
}

impl CommandHandle {
    pub(super) async fn start(
        launch: &Launch,
        program: Arc<Confined>,
        launcher: &Arc<Launcher>,
    ) -> io::Result<(Self, BoxStream<'static, io::Result<GuestOutput>>)> {
        let (socket, input) = UnixStream::pair()?;
        // This path still leads to the running version after an upgrade or a build.
        let mut child = Command::new("/proc/self/exe")
            .arg0(reaper::NAME)
            .args([reaper::NAME, "--"])
            // This keeps the terminal's Ctrl-C from the program.
            .process_group(0)
            .stdin(OwnedFd::from(input))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (out, err) = child
            .stdout
            .take()
            .zip(child.stderr.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        let (reports, applied) = mpsc::channel(REPORTS_MAX);
        let (exit, exit_code) = watch::channel(None);
        let follower = Follower {
            socket: Arc::new(socket.try_clone()?),
            program: Arc::clone(&program),
            launcher: Arc::clone(launcher),
            reports,
            exit,
        };
        launcher
            .started
            .lock()
            .commands
            .push((program, Arc::downgrade(&follower.socket)));
        let mut handle = Self {
            socket,
            pid: 0,
            applied,
            exit_code,
        };
        // A thread, because the runtime that starts a program can end before the program has.
        std::thread::Builder::new()
            .name("chaos-launcher".to_owned())
            .spawn(move || follower.run(child))?;
        handle.socket.write_all(&reaper::to_line(launch)?)?;
        let Some(Report::Started(started)) = handle.applied.recv().await else {
            return Err(io::Error::other("its reaper process has failed"));
        };
        handle.pid = started.map_err(io::Error::other)?;
        let out = ReaderStream::with_capacity(ChildStdout::from_std(out)?, READ_BYTES);
        let err = ReaderStream::new(ChildStderr::from_std(err)?);
        let output = select(out.map_ok(GuestOutput::Out), err.map_ok(GuestOutput::Err));
        Ok((handle, output.boxed()))
    }

    pub(super) fn kill(&self) {
        kill(&self.socket);
    }

    pub(super) fn send(&mut self, order: Order) -> io::Result<()> {
        self.socket.write_all(&reaper::to_line(&order)?)
    }

    /// Returns `false` if the command exits first.
    pub(super) async fn until_applied(&mut self, order: Order) -> bool {
        while let Some(report) = self.applied.recv().await {
            if matches!(report, Report::Applied(applied) if applied == order) {
                return true;
            }
        }
        false
    }

    /// Returns once every process has ended. `None`: the reaper was killed. Cancel-safe.
    pub(super) async fn exit_code(&mut self) -> Option<i64> {
        while self.exit_code.changed().await.is_ok() {}
        *self.exit_code.borrow()
    }
}

impl Drop for CommandHandle {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Reads the reports of one reaper until it exits.
struct Follower {
    socket: Arc<UnixStream>,
    program: Arc<Confined>,
    launcher: Arc<Launcher>,
    reports: mpsc::Sender<Report>,
    exit: watch::Sender<Option<i64>>,
}

impl Follower {
    fn run(self, mut reaper: Child) {
        let pid = Pid::from_child(&reaper);
        let mut is_watched = false;
        let mut has_processes = false;
        for line in BufReader::new(&*self.socket).lines().map_while(Result::ok) {
            let Ok(report) = serde_json::from_str(&line) else {
                continue;
            };
            match report {
                Report::Blocked(violation) => {
                    self.program
                        .report(&violation, "the connection was blocked");
                }
                Report::Unblocked(why) if !is_watched => {
                    is_watched = true;
                    self.program.warn(&format!(
                        "was only watched, and not blocked from other brokers, because {why}"
                    ));
                    let root = pid.as_raw_nonzero().get();
                    let socket = Arc::downgrade(&self.socket);
                    self.launcher.watch.add_command(&self.program, root, socket);
                }
                Report::Unblocked(_) => {}
                Report::Exited(code) => {
                    has_processes = false;
                    self.exit.send_replace(Some(code));
                }
                Report::Started(_) | Report::Applied(_) => {
                    has_processes = !matches!(report, Report::Started(Err(_)));
                    // The handle may have been dropped.
                    let _ = self.reports.try_send(report);
                }
            }
        }
        if has_processes {
            // The group keeps its ID until the reaper has been waited for.
            let _ = kill_process_group(pid, Signal::KILL);
            self.program.warn(
                "lost its reaper process, so a process that left its group may have survived",
            );
        }
        // It fails only if the child is gone.
        let _ = reaper.wait();
    }
}
