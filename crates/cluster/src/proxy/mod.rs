//! A TCP proxy between clients and brokers that injects link faults, for all clients or for one
//! group.
//!
//! ```text
//! client -> listener (one per broker, which advertises it) -> connection -> the broker's own listener
//!                                                                |
//!             identify (client group)   links (active fault)   flow = pipe + pace (queueing and delays; no I/O)
//! ```
//!
//! It runs on its own thread, so that it and the load workers do not slow each other down. Without
//! a fault it forwards immediately. It exists only if the plan needs it
//! ([`LinkNeeds::clients`](chaos_model::LinkNeeds::clients)); probes and admin requests bypass it.
//! Links between nodes are in `docker::links`.
//!
//! A `KafkaProxy` does the same for one application and also decodes the protocol: it has its own
//! `listeners`, and a `decoder` per connection.

mod access;
#[cfg(test)]
mod access_tests;
mod connection;
mod decoder;
mod flow;
mod handshakes;
mod identify;
pub mod issuer;
mod kafka_proxy;
mod listeners;
pub mod name_server;
mod pace;
mod peers;
mod pipe;
mod private_resolver;
#[cfg(test)]
mod proxy_tests;
mod refusal_detector;
#[cfg(test)]
mod security_tests;
mod subnet;
#[cfg(test)]
mod tests;
mod zone;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;
use socket2::{Domain, Socket, Type};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio_util::sync::CancellationToken;

pub use access::AccessFault;
use connection::{Connection, ThreadState};
pub use issuer::Issuer;
pub use kafka_proxy::{KafkaProxy, Observer, ProxyConfig, Trigger};
pub(crate) use name_server::NameServer;
pub use private_resolver::{PrivateResolver, check_dns_faults};
pub(crate) use subnet::AppSubnet;
pub use zone::{DeadAddress, LookupFault};

use super::Node;
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort};
use chaos_common::ordering::CollectTree;
use chaos_model::{ClientFault, ClientLinks};

/// The accept backlog. A whole group may connect at once.
const BACKLOG: i32 = 4_096;
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// Client ID suffix of a probe that checks a link as a member of a group: `GROUP-look`.
pub const PROBE_CLIENT_SUFFIX: &str = identify::PROBE_SUFFIX;

/// One broker's link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProxiedBroker {
    /// The broker's ID.
    pub broker: BrokerId,
    /// The port of 127.0.0.1 that clients connect to; 0: any.
    pub port: u16,
    /// The broker's own listener.
    pub target: SocketAddr,
}

/// A running proxy. Dropping it closes all its connections.
#[derive(Debug)]
pub struct LinkProxy {
    links: watch::Sender<Arc<ClientLinks>>,
    consumers: watch::Sender<BTreeSet<String>>,
    listeners: Mutex<BTreeMap<BrokerId, SocketAddr>>,
    /// Passes a broker's next listening socket to the proxy's thread.
    moves: BTreeMap<BrokerId, mpsc::Sender<std::net::TcpListener>>,
    refused: Arc<AtomicU64>,
    end: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl LinkProxy {
    /// Starts a proxy, which is listening when this returns. `seed` seeds the jitter.
    ///
    /// # Errors
    /// If a port is in use or the thread cannot be spawned.
    pub(crate) fn start(legs: &[ProxiedBroker], clock: &Clock, seed: u64) -> io::Result<Self> {
        Self::start_in(None, legs, clock, seed)
    }

    /// With a subnet, it listens on that network's gateway, and serves only its containers.
    pub(super) fn start_in(
        subnet: Option<AppSubnet>,
        legs: &[ProxiedBroker],
        clock: &Clock,
        seed: u64,
    ) -> io::Result<Self> {
        let (mut proxy, work) = Self::split(subnet, legs, clock, seed)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        proxy.thread = Some(
            std::thread::Builder::new()
                .name("chaos-links".to_owned())
                .spawn(move || runtime.block_on(work()))?,
        );
        Ok(proxy)
    }

    /// The handle, and the function that serves its listeners on the calling thread.
    pub fn split(
        subnet: Option<AppSubnet>,
        legs: &[ProxiedBroker],
        clock: &Clock,
        seed: u64,
    ) -> io::Result<(Self, impl AsyncFnOnce() + use<>)> {
        let mut listeners = BTreeMap::new();
        let mut moves = BTreeMap::new();
        let mut sockets = Vec::with_capacity(legs.len());
        for leg in legs {
            let socket = listen(
                subnet.map_or(Ipv4Addr::LOCALHOST, |subnet| subnet.gateway),
                leg.port,
            )?;
            listeners.insert(leg.broker, socket.local_addr()?);
            let (sender, next) = mpsc::channel(1);
            moves.insert(leg.broker, sender);
            sockets.push((*leg, (socket, next)));
        }
        let (links, reader) = watch::channel(Arc::new(ClientLinks::default()));
        let (consumers, names) = watch::channel(BTreeSet::new());
        let end = CancellationToken::new();
        let refused = Arc::new(AtomicU64::new(0));
        let until = end.clone();
        let clock = clock.clone();
        let counter = Arc::clone(&refused);
        let work = async move || {
            let thread = Rc::new(ThreadState::new(clock, counter, names));
            let all = LocalSet::new();
            for (leg, socket) in sockets {
                all.spawn_local(accept_loop(
                    leg,
                    subnet,
                    socket,
                    reader.clone(),
                    Rc::clone(&thread),
                    seed,
                ));
            }
            all.run_until(until.cancelled()).await;
        };
        Ok((
            Self {
                links,
                consumers,
                listeners: Mutex::new(listeners),
                moves,
                refused,
                end,
                thread: None,
            },
            work,
        ))
    }

    /// Starts the proxy that these nodes advertise; `None` if they advertise none.
    ///
    /// # Errors
    /// As [`LinkProxy::start`].
    pub(crate) fn before(nodes: &[Node], clock: &Clock, seed: u64) -> io::Result<Option<Self>> {
        let leg = |node: &Node| {
            let target =
                SocketAddr::from((Ipv4Addr::LOCALHOST, node.client_listener.as_ref()?.port));
            Some(ProxiedBroker {
                broker: node.id,
                port: node.proxy_listener.as_ref()?.port,
                target,
            })
        };
        let legs: Vec<ProxiedBroker> = nodes.iter().filter_map(leg).collect();
        if legs.is_empty() {
            Ok(None)
        } else {
            Self::start(&legs, clock, seed).map(Some)
        }
    }

    /// Where clients reach a broker.
    pub fn listener(&self, broker: BrokerId) -> Option<HostPort> {
        self.listeners
            .lock()
            .get(&broker)
            .copied()
            .map(HostPort::from)
    }

    /// Moves a broker's listener to a new port. The old port refuses connections from then on.
    pub(crate) fn move_listener(&self, broker: BrokerId) -> io::Result<HostPort> {
        let socket = listen(Ipv4Addr::LOCALHOST, 0)?;
        let address = socket.local_addr()?;
        let sent = self
            .moves
            .get(&broker)
            .and_then(|moves| moves.try_send(socket).ok());
        sent.ok_or_else(|| {
            io::Error::other(format!("the listener of broker {broker} is not running"))
        })?;
        self.listeners.lock().insert(broker, address);
        Ok(address.into())
    }

    /// Names the run's consumers, before they connect. Their client ids lack the `-N` suffix that
    /// identifies members of other groups.
    pub fn set_consumers(&self, names: impl IntoIterator<Item = String>) {
        self.consumers
            .send_replace(names.into_iter().collect_tree());
    }

    /// Sets or clears the fault on the links between these brokers and all clients or one group,
    /// for existing and new connections.
    pub fn set(&self, to: &[BrokerId], group: Option<&str>, fault: ClientFault) {
        self.links.send_modify(|links| {
            for broker in to {
                Arc::make_mut(links).set(*broker, group, fault);
            }
        });
    }

    /// Whether [`LinkProxy::set`] would change nothing.
    pub fn is_so(&self, to: &[BrokerId], group: Option<&str>, fault: ClientFault) -> bool {
        let links = self.links.borrow();
        to.iter().all(|broker| links.is_so(*broker, group, fault))
    }

    /// Whether no fault is active.
    pub fn is_whole(&self) -> bool {
        self.links.borrow().is_whole()
    }

    /// Clears all faults.
    pub fn heal(&self) {
        self.links.send_modify(|links| *links = Arc::default());
    }

    /// The number of connections that could not be accepted or forwarded for lack of file
    /// descriptors.
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }
}

impl Drop for LinkProxy {
    fn drop(&mut self) {
        self.end.cancel();
        // The panic hook has reported any panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn listen(host: Ipv4Addr, port: u16) -> io::Result<std::net::TcpListener> {
    let socket = bind(host, port)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Holds a port, which refuses connections until the socket listens.
fn bind(host: Ipv4Addr, port: u16) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from((host, port)).into())?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Holds a port that drops connection attempts, because one connection fills its accept queue.
fn silent_port(host: Ipv4Addr, port: u16) -> io::Result<[Socket; 2]> {
    let listener = bind(host, port)?;
    let filler = bind(host, 0)?;
    listener.listen(0)?;
    // It does not block, and so reports that it is in progress.
    let _ = filler.connect(&listener.local_addr()?);
    Ok([listener, filler])
}

/// A broker's listening socket, and those that replace it.
type Sockets = (std::net::TcpListener, mpsc::Receiver<std::net::TcpListener>);

async fn accept_loop(
    leg: ProxiedBroker,
    subnet: Option<AppSubnet>,
    (socket, mut next): Sockets,
    links: watch::Receiver<Arc<ClientLinks>>,
    thread: Rc<ThreadState>,
    seed: u64,
) {
    let Ok(mut listener) = TcpListener::from_std(socket) else {
        return;
    };
    // Clients keep trying an old port, so nothing else may get it.
    let mut retired = Vec::new();
    // Each connection has its own random stream, independent of the others.
    let mut stream = u64::from(leg.broker.0.unsigned_abs()) << 40;
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(socket) = next.recv() => {
                let Ok(moved) = TcpListener::from_std(socket) else { return };
                let old = std::mem::replace(&mut listener, moved).local_addr();
                retired.extend(old.and_then(|old| bind(Ipv4Addr::LOCALHOST, old.port())));
                continue;
            }
        };
        match accepted {
            Ok((_, peer)) if subnet.is_some_and(|subnet| !subnet.admits(peer.ip())) => {}
            Ok((client, _)) => {
                let mut rng = ChaCha12Rng::seed_from_u64(seed);
                rng.set_stream(stream);
                stream += 1;
                let target = leg.target.into();
                let links = links.clone();
                let connection = Connection {
                    broker: leg.broker,
                    target,
                    links,
                    thread: Rc::clone(&thread),
                    rng,
                    decoder: None,
                };
                spawn_local(connection.serve(client));
            }
            Err(error) => {
                thread.count_fd_error(&error);
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}
