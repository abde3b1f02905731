//! Looks at the connections of the programs that the kernel cannot block: containers, and commands
//! without a filter. A connection that is shorter than the interval can escape it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use procfs_core::net::{TcpNetEntries, TcpNetEntry, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{sleep, timeout};

use super::{Confined, Container, command};
use crate::dedicated::TaskThread;
use chaos_cluster::confinement::processes::{self, Processes};
use chaos_cluster::confinement::rules::{Destination, Violation};
use chaos_cluster::confinement::sockets;
use chaos_cluster::guest::{GuestRemover, RunningContainer};
use chaos_common::clock::Clock;

const INTERVAL: Duration = Duration::from_millis(50);

/// `docker run` may first pull the image.
const CREATE_TIMEOUT: Duration = Duration::from_secs(300);

const INSPECT_ATTEMPTS: u32 = 5;

/// A pass is followed by a pause that is this many times as long, so that a machine with many
/// sockets gives the watch at most a twentieth of a core.
const PAUSE_FACTOR: u32 = 20;

const OUTCOME: &str = "the connection could not be blocked, so check the topics and groups that it \
                       uses there";

#[derive(Clone, Debug)]
enum Place {
    /// The descendants of a reaper.
    Command {
        reaper: i32,
        socket: Weak<UnixStream>,
    },
    Container {
        pid: i32,
        container: RunningContainer,
        remover: Box<GuestRemover>,
    },
}

#[derive(Clone, Debug)]
struct Target {
    program: Arc<Confined>,
    place: Place,
}

type Targets = Arc<Mutex<Vec<Target>>>;

#[derive(Debug, Default)]
pub(super) struct Watch {
    targets: Targets,
    /// Most runs need none.
    thread: OnceLock<std::io::Result<TaskThread>>,
}

impl Watch {
    pub(super) fn add_command(
        &self,
        program: &Arc<Confined>,
        reaper: i32,
        socket: Weak<UnixStream>,
    ) {
        self.add(
            program,
            async move { Some(Place::Command { reaper, socket }) },
        );
    }

    pub(super) fn add_container(&self, program: &Arc<Confined>, container: Container) {
        let owner = Arc::clone(program);
        self.add(program, async move {
            let remover = timeout(CREATE_TIMEOUT, until_created(&container))
                .await
                .ok()?;
            let container = running(&remover, &owner).await?;
            let is_visible = |pid: &i32| {
                container.subnet.is_some() || sockets::can_recognise(*pid, &container.id)
            };
            let Some(pid) = container.pid.filter(is_visible) else {
                // A container that has just exited has no process either.
                if running(&remover, &owner).await.is_some() {
                    owner.warn(
                        "was not watched for connections to other brokers, because chaos cannot \
                         see the processes of its container",
                    );
                }
                return None;
            };
            Some(Place::Container {
                pid,
                container,
                remover: Box::new(remover),
            })
        });
    }

    fn add(
        &self,
        program: &Arc<Confined>,
        place: impl Future<Output = Option<Place>> + Send + 'static,
    ) {
        let thread = self.thread.get_or_init(|| {
            let thread = TaskThread::start("chaos-watch")?;
            thread.runtime.spawn(watch(Arc::clone(&self.targets)));
            Ok(thread)
        });
        let thread = match thread {
            Ok(thread) => thread,
            Err(error) => return program.warn(&format!("could not be watched: {error}")),
        };
        let targets = Arc::clone(&self.targets);
        let program = Arc::clone(program);
        thread.runtime.spawn(async move {
            if let Some(place) = place.await {
                targets.lock().push(Target { program, place });
            }
        });
    }
}

/// A busy engine can leave a request unanswered.
async fn running(remover: &GuestRemover, program: &Confined) -> Option<RunningContainer> {
    let mut response = remover.running().await;
    for _ in 1..INSPECT_ATTEMPTS {
        if response.is_ok() {
            break;
        }
        sleep(INTERVAL).await;
        response = remover.running().await;
    }
    response.unwrap_or_else(|error| {
        program.warn(&format!(
            "was not watched for connections to other brokers: {error}"
        ));
        None
    })
}

async fn until_created(container: &Container) -> GuestRemover {
    let mut pause = INTERVAL;
    loop {
        if let Ok(Some(created)) = container.find().await {
            return created;
        }
        sleep(pause).await;
        // A short-lived container may be gone already.
        pause = pause.mul_f32(1.2);
    }
}

async fn watch(targets: Targets) {
    let clock = Clock::real();
    let mut pass = Pass::default();
    loop {
        let began = clock.now();
        targets.lock().retain(Target::is_running);
        let running = targets.lock().clone();
        pass = pass.next();
        for target in &running {
            if let Some(broker) = pass.connection_of(target) {
                target.end(broker).await;
            }
        }
        sleep(INTERVAL.max(clock.now().since(began) * PAUSE_FACTOR)).await;
    }
}

impl Target {
    fn is_running(&self) -> bool {
        match &self.place {
            Place::Command { socket, .. } => socket.strong_count() > 0,
            Place::Container { pid, container, .. } => {
                processes::is_in_container(*pid, &container.id)
            }
        }
    }

    /// The end of the run confirms that the processes are gone.
    async fn end(&self, broker: SocketAddr) {
        self.program.report(&Violation::Broker(broker), OUTCOME);
        match &self.place {
            Place::Command { socket, .. } => {
                if let Some(socket) = socket.upgrade() {
                    command::kill(&socket);
                }
            }
            Place::Container { pid, remover, .. } => {
                // This is faster than the engine, but needs root or the container's user.
                let _ = Pid::from_raw(*pid).map(|pid| kill_process(pid, Signal::KILL));
                let _ = remover.signal("SIGKILL").await;
            }
        }
    }
}

/// An outgoing connection, or an attempt at one.
#[derive(Clone, Copy, Debug)]
struct Connection {
    local: SocketAddr,
    remote: SocketAddr,
    inode: u64,
}

/// The state of one look at all targets.
#[derive(Default)]
struct Pass {
    /// The connections of this machine's network namespace, once they have been read.
    of_host: Option<Vec<Connection>>,
    /// The sockets that were found not to belong to a target, by the target's first process. The
    /// proxies hold many connections to brokers, and finding a socket's process is slow.
    foreign: BTreeSet<(i32, u64)>,
    foreign_before: BTreeSet<(i32, u64)>,
}

impl Pass {
    fn next(self) -> Self {
        Self {
            foreign_before: self.foreign,
            ..Self::default()
        }
    }

    fn connection_of(&mut self, target: &Target) -> Option<SocketAddr> {
        let rules = &target.program.rules;
        let chaos = std::process::id().cast_signed();
        let is_broker = |remote| rules.is_broker(remote, || sockets::is_listener_of(chaos, remote));
        let root = match &target.place {
            Place::Container { pid, container, .. } => {
                // All connections of its own network namespace count, also those that have ended.
                if let Some(subnet) = container.subnet {
                    let mut remotes = connections(*pid).into_iter().map(|found| found.remote);
                    return remotes.find(|remote| {
                        !remote.ip().is_loopback()
                            && !subnet.has_container(remote.ip())
                            && is_broker(*remote)
                    });
                }
                *pid
            }
            Place::Command { reaper, .. } => *reaper,
        };
        for connection in self.of_host.get_or_insert_with(|| connections(chaos)) {
            let Connection {
                local,
                remote,
                inode,
            } = *connection;
            if inode == 0 || !rules.is_broker(remote, || false) {
                continue;
            }
            if !self.foreign_before.contains(&(root, inode))
                && is_held(&target.place, local, remote)
                && is_broker(remote)
            {
                return Some(remote);
            }
            self.foreign.insert((root, inode));
        }
        None
    }
}

fn is_held(place: &Place, local: SocketAddr, remote: SocketAddr) -> bool {
    let Ok(Some(socket)) = sockets::connected(local, remote) else {
        return false;
    };
    match place {
        Place::Command { reaper, .. } => socket.is_open_in(&Processes::read().tree(*reaper)),
        Place::Container { container, .. } => {
            socket.is_of_containers(std::slice::from_ref(&container.id))
        }
    }
}

/// Those of the network namespace of a process.
fn connections(pid: i32) -> Vec<Connection> {
    // Of these, the tables of sockets depend only on the byte order.
    let system = ExplicitSystemInfo {
        boot_time_secs: 0,
        ticks_per_second: 0,
        page_size: 0,
        is_little_endian: cfg!(target_endian = "little"),
    };
    let mut entries: Vec<TcpNetEntry> = Vec::new();
    for table in ["tcp", "tcp6"] {
        // The process may have ended, and a kernel may lack IPv6.
        if let Ok(TcpNetEntries(found)) =
            TcpNetEntries::from_file(format!("/proc/{pid}/net/{table}"), &system)
        {
            entries.extend(found);
        }
    }
    let mut listening = BTreeSet::new();
    for entry in &entries {
        if entry.state == TcpState::Listen {
            listening.insert(entry.local_address.port());
        }
    }
    entries
        .iter()
        .filter(|entry| !listening.contains(&entry.local_address.port()))
        .map(|entry| Connection {
            local: Destination::canonical(entry.local_address),
            remote: Destination::canonical(entry.remote_address),
            inode: entry.inode,
        })
        .collect()
}
