//! Runs the built program as a child process: streams its output, sends signals, and lists its
//! leftovers.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::HostPort;
use serde_json::Value;

pub(crate) use crate::command::{chaos, signal, text};
use crate::priority::{self, Priority};
use crate::results::Results;
use crate::{plans, repeats};

/// Maximum lifetime of a child, even if it keeps printing.
const LIFETIME_MAX: Duration = Duration::from_secs(400);
/// Time between SIGTERM and SIGKILL for the child of a failed test.
const GRACE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
enum Stream {
    Out,
    Error,
}

#[derive(Debug)]
pub(crate) struct Running {
    child: Child,
    lines: Receiver<(Stream, String)>,
    clock: Clock,
    deadline: Moment,
    priority: Priority,
    stdout: String,
    /// Its standard error so far.
    pub(crate) stderr: String,
}

fn forward(stream: Stream, pipe: impl Read + Send + 'static, tx: Sender<(Stream, String)>) {
    std::thread::spawn(move || {
        BufReader::new(pipe)
            .lines()
            .map_while(Result::ok)
            .try_for_each(|line| tx.send((stream, line)))
    });
}

impl Running {
    pub(crate) fn start(arguments: &[&str]) -> Self {
        Self::of(&mut chaos(arguments))
    }

    /// Starts a command that is `chaos` or that execs it.
    pub(crate) fn of(command: &mut Command) -> Self {
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (tx, lines) = channel();
        forward(Stream::Out, child.stdout.take().unwrap(), tx.clone());
        forward(Stream::Error, child.stderr.take().unwrap(), tx);
        let clock = Clock::real();
        Self {
            child,
            lines,
            deadline: clock.now() + LIFETIME_MAX,
            clock,
            priority: Priority::Raised,
            stdout: String::new(),
            stderr: String::new(),
        }
    }

    /// The next line of either stream; `None` once both are closed.
    fn next_line(&mut self) -> Result<Option<String>, RecvTimeoutError> {
        let (stream, line) = match self
            .lines
            .recv_timeout(self.deadline.since(self.clock.now()))
        {
            Err(RecvTimeoutError::Disconnected) => return Ok(None),
            received => received?,
        };
        eprintln!("  {line}");
        if self.priority == Priority::Raised && line.contains(" warm-up: ") {
            let pid = self.pid();
            std::thread::spawn(move || {
                priority::raise_generator(pid);
                priority::raise_containers(&format!("owner-pid={pid}"));
            });
        }
        match stream {
            Stream::Out => self.stdout.extend([&line, "\n"]),
            Stream::Error => self.stderr.extend([&line, "\n"]),
        }
        Ok(Some(line))
    }

    pub(crate) fn wait_for(&mut self, part: &str) {
        loop {
            match self.next_line() {
                Ok(Some(line)) if line.contains(part) => return,
                Ok(Some(_)) => {}
                Ok(None) => panic!("the program ended without printing `{part}`"),
                Err(_) => panic!("timed out waiting for `{part}`"),
            }
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// For a program that needs more than the usual time.
    pub(crate) fn within(mut self, lifetime: Duration) -> Self {
        self.deadline = self.clock.now() + lifetime;
        self
    }

    /// Sends a signal, such as `INT`.
    pub(crate) fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Waits for the process to exit, and returns its status and standard output.
    pub(crate) fn end(&mut self) -> (ExitStatus, String) {
        while self.next_line().expect("the program hangs").is_some() {}
        (self.child.wait().unwrap(), std::mem::take(&mut self.stdout))
    }

    /// Waits for the end of a run that writes to `out`.
    pub(crate) fn results(&mut self, out: &Path) -> Results {
        let (status, stdout) = self.end();
        Results::of(out, status.code(), stdout, self.stderr.clone())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // A failed test must not leave a cluster, nor wait forever for a program that hangs.
        if matches!(self.child.try_wait(), Ok(None)) {
            self.signal("TERM");
            self.deadline = self.clock.now() + GRACE;
            while let Ok(Some(_)) = self.next_line() {}
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

/// The cluster of a run with `--keep`. It is removed on drop.
#[derive(Debug)]
pub(crate) struct KeptCluster(pub(crate) String);

impl Drop for KeptCluster {
    fn drop(&mut self) {
        let is_down = chaos(&["cluster", "down", &self.0])
            .status()
            .is_ok_and(|status| status.success());
        assert!(
            is_down || std::thread::panicking(),
            "the cluster {} is still there",
            self.0
        );
    }
}

impl KeptCluster {
    /// The host address at which a node's container port is published.
    pub(crate) fn listener(&self, node: i32, port: &str) -> HostPort {
        let anchor = format!("chaos-{}-{node}-anchor", self.0);
        let output = Command::new("docker")
            .args(["port", &anchor, port])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let (host, port) = text
            .lines()
            .next()
            .and_then(|line| line.rsplit_once(':'))
            .unwrap_or_else(|| panic!("{output:?}"));
        HostPort::new(host, port.parse().unwrap())
    }
}

/// Writes a test plan into `folder`, and returns its `chaos run` command and results directory.
pub(crate) fn run_command(folder: &Path, plan: &str) -> (Command, PathBuf) {
    let plan = plans::write(folder, plan);
    let out = folder.join("out");
    (
        chaos(&[
            "run",
            plan.to_str().unwrap(),
            "--out",
            out.to_str().unwrap(),
        ]),
        out,
    )
}

pub(crate) fn run_text(plan: &str, more: &[&str]) -> Results {
    run_plan(
        &plans::write(tempfile::tempdir().unwrap().path(), plan),
        more,
    )
}

/// One attempt of [`run_text`], for tests that call [`repeats::until_on_time`] themselves.
pub(crate) fn run_text_once(plan: &str, more: &[&str]) -> Results {
    run_once(
        &plans::write(tempfile::tempdir().unwrap().path(), plan),
        more,
    )
}

/// Runs a plan file unchanged. See [`repeats`] for when it is repeated; a run on a kept cluster
/// never is.
pub(crate) fn run_plan(plan: &Path, more: &[&str]) -> Results {
    if more.contains(&"--keep") || more.contains(&"--reuse") {
        return run_once(plan, more);
    }
    repeats::until_on_time(&[], |_| run_once(plan, more))
}

/// One attempt of [`run_plan`].
pub(crate) fn run_once(plan: &Path, more: &[&str]) -> Results {
    run_at(Priority::Raised, plan, more)
}

/// One attempt at this priority.
pub(crate) fn run_at(priority: Priority, plan: &Path, more: &[&str]) -> Results {
    let mut folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("out");
    // A run that fails before its load has broker logs, but no results.
    folder.disable_cleanup(true);
    let mut running = Running::of(
        chaos(&[
            "run",
            plan.to_str().unwrap(),
            "--out",
            out.to_str().unwrap(),
        ])
        .args(more),
    );
    running.priority = priority;
    let results = running.results(&out);
    folder.disable_cleanup(false);
    results.owning(folder)
}

/// Containers and networks that carry a run's label.
pub(crate) fn leftovers(run: &Value) -> Vec<String> {
    leftovers_by(&|| Command::new("docker"), run)
}

/// The same for another container engine.
pub(crate) fn leftovers_at(host: &str, run: &Value) -> Vec<String> {
    let docker = || {
        let mut docker = Command::new("docker");
        docker.args(["--host", host]);
        docker
    };
    leftovers_by(&docker, run)
}

fn leftovers_by(docker: &dyn Fn() -> Command, run: &Value) -> Vec<String> {
    let label = format!(
        "label=io.kafka-chaos.run={}",
        run["run_id"].as_str().unwrap()
    );
    let list = |arguments: &[&str]| {
        let output = docker().args(arguments).output().unwrap();
        assert!(output.status.success(), "docker {arguments:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let containers = list(&["ps", "-a", "--filter", &label, "--format", "{{.Names}}"]);
    let networks = list(&["network", "ls", "--filter", &label, "--format", "{{.Name}}"]);
    containers
        .lines()
        .chain(networks.lines())
        .map(str::to_owned)
        .collect()
}
