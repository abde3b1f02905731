//! The internal `reaper` command, which is the parent of one of the user's commands.
//!
//! As a subreaper it inherits every orphan, so no process leaves its tree, not even in a session of
//! its own. It kills them all when the command exits or its own input closes, which also happens
//! when chaos is killed. It reports the exit only once the kernel says that no child is left.
//!
//! Its standard input is a socket. chaos writes a [`Launch`] and then [`Order`]s to it, and reads
//! [`Report`]s, each as a line of JSON. The command gets its other two streams.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::processes::Processes;
use super::rules::{Rules, Violation};

/// The name of its process, and its first argument. `pkill chaos` must leave it to clean up.
pub const NAME: &str = "reaper";

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// It has no `Debug`, because the variables hold secrets.
#[derive(Serialize, Deserialize)]
pub struct Launch {
    pub command: Vec<String>,
    /// In addition to the inherited ones.
    pub variables: Vec<(String, String)>,
    pub directory: Option<PathBuf>,
    pub rules: Rules,
}

/// Each applies to all processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    Terminate,
    Pause,
    Resume,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Report {
    /// The ID of the command's process, or why there is none.
    Started(Result<i32, String>),
    /// The kernel reports that every process has paused or resumed.
    Applied(Order),
    Blocked(Violation),
    /// Why its connections are not checked.
    Unblocked(String),
    /// Every process has ended. As in a shell, a signal gives 128 plus its number.
    Exited(i64),
}

pub fn to_line(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

pub fn run() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(serve())
}

async fn serve() -> io::Result<()> {
    let socket = Arc::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));
    let report = move |report: Report| {
        // Once chaos has ended, only the killing is left to do.
        let _ = to_line(&report).and_then(|line| (&*socket).write_all(&line));
    };
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let launch: Launch = serde_json::from_str(&line)?;
    // A script's `kill 0` reaches this process too. A handler, unlike an ignored signal, is not
    // passed on to the command.
    for kind in [
        SignalKind::terminate(),
        SignalKind::interrupt(),
        SignalKind::hangup(),
        SignalKind::quit(),
    ] {
        drop(signal(kind)?);
    }
    let mut child_changes = signal(SignalKind::child())?;
    let mut orders = read_orders()?;
    let mut tree = match Tree::start(launch, report.clone()) {
        Ok(tree) => tree,
        Err(error) => {
            report(Report::Started(Err(error.to_string())));
            return Ok(());
        }
    };
    report(Report::Started(Ok(tree.command.as_raw_nonzero().get())));

    let mut pending = None;
    while tree.reap() && tree.exit_code.is_none() {
        tokio::select! {
            _ = child_changes.recv() => {}
            order = orders.recv() => match order {
                Some(Order::Terminate) => signal_all(Signal::TERM),
                Some(order) => pending = Some(order),
                None => break,
            },
            () = tokio::time::sleep(POLL_INTERVAL), if pending.is_some() => {}
        }
        if let Some(order) = pending
            && apply(order)
        {
            pending = None;
            report(Report::Applied(order));
        }
    }
    while tree.reap() {
        signal_all(Signal::KILL);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if let Some(code) = tree.exit_code {
        report(Report::Exited(code));
    }
    Ok(())
}

/// The channel closes with the input.
fn read_orders() -> io::Result<mpsc::Receiver<Order>> {
    let (sender, orders) = mpsc::channel(1);
    std::thread::Builder::new().spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            if let Ok(order) = serde_json::from_str(&line) {
                // The receiver ends only with the process.
                let _ = sender.blocking_send(order);
            }
        }
    })?;
    Ok(orders)
}

struct Tree {
    command: Pid,
    exit_code: Option<i64>,
}

impl Tree {
    fn start(launch: Launch, report: impl Fn(Report) + Clone + Send + 'static) -> io::Result<Self> {
        confine(launch.rules, report)?;
        let (program, arguments) = launch
            .command
            .split_first()
            .ok_or(io::ErrorKind::InvalidInput)?;
        // It stays in this process group: `setsid` would fork and exit as the leader of one.
        let mut command = Command::new(program);
        command
            .args(arguments)
            .envs(launch.variables)
            .stdin(Stdio::null());
        if let Some(directory) = launch.directory {
            command.current_dir(directory);
        }
        Ok(Self {
            command: Pid::from_child(&command.spawn()?),
            exit_code: None,
        })
    }

    /// Collects the children that have exited. Returns whether any are left.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.command => {
                    let by_signal = status.terminating_signal().map(|signal| 128 + signal);
                    self.exit_code = status.exit_status().or(by_signal).map(i64::from);
                }
                Ok(Some(_)) | Err(Errno::INTR) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}

#[cfg(target_os = "linux")]
fn confine(rules: Rules, report: impl Fn(Report) + Clone + Send + 'static) -> io::Result<()> {
    rustix::process::set_child_subreaper(Some(getpid()))?;
    std::fs::write("/proc/self/comm", NAME)?;
    if let Err(error) = super::filter::install(rules, report.clone()) {
        report(Report::Unblocked(format!(
            "the kernel offers no seccomp notifications: {error}"
        )));
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn confine(_: Rules, _: impl Fn(Report)) -> io::Result<()> {
    Err(io::Error::other("running a program needs Linux"))
}

/// Each with its state in `/proc/PID/stat`.
fn descendants() -> Vec<(Pid, char)> {
    let processes = Processes::read();
    let tree = processes.tree(getpid().as_raw_nonzero().get());
    tree[1..]
        .iter()
        .filter_map(|pid| Some((Pid::from_raw(*pid)?, processes.stat(*pid)?.state)))
        .collect()
}

fn signal_all(signal: Signal) {
    for (pid, _) in descendants() {
        // It may have exited meanwhile.
        let _ = kill_process(pid, signal);
    }
}

/// Signals the processes that have not yet paused or resumed, such as one that was just forked.
/// Returns whether there were none.
fn apply(order: Order) -> bool {
    let mut is_applied = true;
    for (pid, state) in descendants() {
        let (signal, is_done) = if order == Order::Pause {
            // A process in an uninterruptible wait stops before it runs again.
            (Signal::STOP, "TtZD".contains(state))
        } else {
            (Signal::CONT, state != 'T')
        };
        // It may have exited meanwhile.
        let _ = kill_process(pid, signal);
        is_applied &= is_done;
    }
    is_applied
}
