//! Starts, confines and ends every program of a run: applications, helpers, checks, the commands of
//! flows, and the services beside a Compose application.
//!
//! A command runs under a [reaper](chaos_cluster::confinement::reaper), which blocks its connections to
//! brokers. A container cannot be blocked, so it is watched. Either way, the first violation ends
//! the run.

mod command;
mod environment;
pub mod policy;
mod process;
pub(super) mod security;
mod violation;
mod watch;

use std::os::unix::net::UnixStream;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::SetOnce;
use tokio::time::{sleep, timeout};

pub(super) use self::environment::{LaunchEnv, check_program};
pub(super) use self::process::{Process, ProcessHandle};
use self::watch::Watch;
use super::workload::Warnings;
use chaos_cluster::confinement::rules::{Rules, Violation};
use chaos_cluster::guest::GuestRemover;
use chaos_cluster::proxy::KafkaProxy;
use chaos_cluster::{ClusterError, GuestHost};
use chaos_model::AppSpec;

/// From SIGKILL until the kernel reports that the processes have ended.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// One program, and where it may connect.
#[derive(Debug)]
struct Confined {
    /// As messages name it, such as "`billing`".
    title: String,
    /// `None`: it is another kind of program.
    app: Option<AppSpec>,
    rules: Rules,
    /// The first violation of any program of the run.
    violation: Arc<SetOnce<String>>,
    warnings: Warnings,
}

impl Confined {
    fn report(&self, violation: &Violation, outcome: &str) {
        let is_free = |port| KafkaProxy::check_port(port).is_ok();
        let text = violation::describe(violation, outcome, self.app.as_ref(), &is_free);
        // It fails for every violation but the first.
        let _ = self.violation.set(format!("{} {text}", self.title));
    }

    fn warn(&self, text: &str) {
        self.warnings.add(format!("{} {text}", self.title));
    }
}

#[derive(Clone, Debug)]
enum Container {
    Created(GuestRemover),
    /// `docker run` is to create it, with the labels of this group.
    Labelled(GuestHost, String),
}

impl Container {
    /// `None` if `docker run` has not created it, or has removed it.
    async fn find(&self) -> Result<Option<GuestRemover>, ClusterError> {
        match self {
            Self::Created(container) => Ok(Some(container.clone())),
            Self::Labelled(host, group) => host.find(group).await,
        }
    }

    async fn remove(&self) -> Result<(), ClusterError> {
        match self.find().await? {
            Some(container) => container.remove().await,
            None => Ok(()),
        }
    }
}

#[derive(Debug, Default)]
struct Started {
    /// The socket to each reaper. Its thread holds it until the reaper has exited.
    commands: Vec<(Arc<Confined>, Weak<UnixStream>)>,
    containers: Vec<(Arc<Confined>, Container)>,
}

#[derive(Debug, Default)]
pub(super) struct Launcher {
    violation: Arc<SetOnce<String>>,
    started: Mutex<Started>,
    watch: Watch,
}

impl Launcher {
    /// Resolves with the error once a program has tried to leave its confinement.
    pub(super) async fn violation(&self) -> String {
        self.violation.wait().await.clone()
    }

    /// The container need not have started yet.
    fn adopt(&self, program: Arc<Confined>, container: Container) {
        self.watch.add_container(&program, container.clone());
        self.started.lock().containers.push((program, container));
    }

    /// Kills what is left of every program, and returns once that has been seen. A program that
    /// survives causes a warning.
    pub(super) async fn end_all(&self) {
        let Started {
            commands,
            containers,
        } = std::mem::take(&mut *self.started.lock());
        // In this order, no command creates a container afterwards.
        join_all(commands.into_iter().map(end_command)).await;
        join_all(containers.into_iter().map(end_container)).await;
    }
}

async fn end_command((program, socket): (Arc<Confined>, Weak<UnixStream>)) {
    if let Some(socket) = socket.upgrade() {
        command::kill(&socket);
    }
    let ended = async {
        while socket.strong_count() > 0 {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(KILL_TIMEOUT, ended).await.is_err() {
        program.warn("has a process that SIGKILL has not ended");
    }
}

async fn end_container((program, container): (Arc<Confined>, Container)) {
    if let Err(error) = container.remove().await {
        program.warn(&format!("may still be running: {error}"));
    }
}
