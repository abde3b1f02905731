//! The listeners of one instance: one for each bootstrap server, and one for each broker address
//! that a response names.
//!
//! While a broker refuses connections, so does its listener. When its name moves, the listener
//! keeps its port at the new address.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::connection::Connection;
use super::decoder::Decoder;
use super::kafka_proxy::ProxyState;
use super::refusal_detector::RefusalDetector;
use super::{
    BACKLOG, DeadAddress, LookupFault, NameServer, RETRY_BACKOFF, bind, listen, silent_port,
};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::proxy::ConnectionSource;

/// Bounds what a cluster that keeps naming new brokers can cost.
const ADVERTISED_MAX: usize = 1_000;

#[derive(Debug)]
pub(super) struct Listeners {
    pub(super) shared: Rc<ProxyState>,
    instance: Option<u32>,
    advertised: RefCell<BTreeMap<(BrokerId, HostPort), u16>>,
    /// Ends the advertised listeners and all connections.
    retired: RefCell<CancellationToken>,
}

#[derive(Debug)]
pub(super) struct Listener {
    pub(super) owner: Rc<Listeners>,
    node: BrokerId,
    target: HostPort,
    pub(super) host: Cell<Ipv4Addr>,
    port: u16,
    is_bootstrap: bool,
    pub(super) detector: Rc<RefusalDetector>,
}

impl Listeners {
    pub(super) fn open(
        shared: Rc<ProxyState>,
        instance: Option<u32>,
        sockets: Vec<std::net::TcpListener>,
    ) -> Rc<Self> {
        let this = Rc::new(Self {
            shared,
            instance,
            advertised: RefCell::default(),
            retired: RefCell::default(),
        });
        for ((node, target), socket) in this.shared.config.bootstrap.iter().zip(sockets) {
            // The handle has already read this socket's address, so this cannot fail.
            let _ = this.serve(*node, target.clone(), socket, true);
        }
        this
    }

    pub(super) fn port_of(self: &Rc<Self>, node: BrokerId, address: HostPort) -> io::Result<u16> {
        let mut advertised = self.advertised.borrow_mut();
        let key = (node, address);
        if let Some(port) = advertised.get(&key) {
            return Ok(*port);
        }
        if advertised.len() >= ADVERTISED_MAX {
            return Err(io::Error::other(format!(
                "the cluster has named more than {ADVERTISED_MAX} addresses"
            )));
        }
        let socket = listen(self.shared.config.address_of(node), 0)
            .inspect_err(|error| self.shared.thread.count_fd_error(error))?;
        let port = self.serve(
            node,
            self.shared
                .config
                .direct
                .get(&node)
                .unwrap_or(&key.1)
                .clone(),
            socket,
            false,
        )?;
        advertised.insert(key, port);
        Ok(port)
    }

    /// Every broker gets a new address, as if all had been replaced. Only the bootstrap servers
    /// stay.
    pub(super) fn retire(&self) {
        self.advertised.take();
        self.retired.take().cancel();
    }

    fn serve(
        self: &Rc<Self>,
        node: BrokerId,
        target: HostPort,
        socket: std::net::TcpListener,
        is_bootstrap: bool,
    ) -> io::Result<u16> {
        let SocketAddr::V4(address) = socket.local_addr()? else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let host = Cell::new(*address.ip());
        let port = address.port();
        let detector = Rc::clone(
            self.shared
                .sentinels
                .borrow_mut()
                .entry(target.clone())
                .or_insert_with(|| RefusalDetector::spawn(target.clone())),
        );
        let listener = Rc::new(Listener {
            owner: Rc::clone(self),
            node,
            target,
            host,
            port,
            is_bootstrap,
            detector,
        });
        let retired = if is_bootstrap {
            CancellationToken::new()
        } else {
            self.retired.borrow().clone()
        };
        let faults = Arc::clone(&self.shared.faults);
        spawn_local(async move {
            retired
                .run_until_cancelled(listener.follow_name(socket))
                .await;
            faults.closed_listeners.fetch_add(1, Ordering::Relaxed);
            // Clients keep trying the old port, so nothing else may get it.
            let _held = bind(listener.host.get(), port);
            pending::<()>().await;
        });
        Ok(port)
    }
}

impl Listener {
    /// `None`: clients know it by its address.
    pub(super) fn names(&self) -> Option<&NameServer> {
        let config = &self.owner.shared.config;
        if self.host.get() == config.host() {
            None
        } else {
            config.names.as_deref()
        }
    }

    async fn follow_name(self: &Rc<Self>, socket: std::net::TcpListener) {
        let Some(names) = self.names() else {
            return self.accept_loop(Ok(socket)).await;
        };
        let follow = async {
            let mut socket = Ok(socket);
            let mut silent = Vec::new();
            loop {
                let old = self.host.get();
                tokio::select! {
                    biased;
                    () = names.until(|zone| zone.address_of(self.node) != old) => {}
                    () = self.accept_loop(socket) => {}
                }
                self.owner
                    .shared
                    .faults
                    .closed_listeners
                    .fetch_add(1, Ordering::Relaxed);
                let zone = names.zone.borrow();
                if zone.is_silent(self.node, old) {
                    silent.push(silent_port(old, self.port));
                }
                self.host.set(zone.address_of(self.node));
                socket = listen(self.host.get(), self.port);
            }
        };
        let silence_dead_address = async {
            let silent = Some(LookupFault::DeadFirst(DeadAddress::Silent));
            loop {
                names.until(|zone| zone.fault_of(self.node) == silent).await;
                let _held = silent_port(names.zone.borrow().dead, self.port);
                names
                    .until(|zone| {
                        zone.fault_of(self.node)
                            .is_some_and(|fault| Some(fault) != silent)
                    })
                    .await;
            }
        };
        tokio::select! { () = follow => {}, () = silence_dead_address => {} }
    }

    /// Returns when a step closes a connection that has just been accepted.
    fn until_disconnected(self: Rc<Self>) -> impl Future<Output = ()> {
        let node = self.node;
        let host = self.host.get();
        let mut disconnects = self.owner.shared.faults.disconnects.subscribe();
        let earlier = disconnects.borrow().len();
        async move {
            let closed = disconnects.wait_for(|all| {
                all[earlier..]
                    .iter()
                    .any(|nodes| nodes.as_ref().is_none_or(|nodes| nodes.contains(&node)))
            });
            let Some(names) = self.names() else {
                return drop(closed.await);
            };
            tokio::select! {
                _ = closed => {}, () = names.until(|zone| zone.address_of(node) != host) => {}
            }
            // Nothing comes from a silent address, not even a reset.
            names.until(|zone| !zone.is_silent(node, host)).await;
        }
    }

    async fn accept_loop(self: &Rc<Self>, socket: io::Result<std::net::TcpListener>) {
        let mut listening = socket.and_then(TcpListener::from_std);
        let mut accepted = 0;
        loop {
            match listening {
                Ok(listener) => self.accept_until_refused(listener, &mut accepted).await,
                Err(error) => self.owner.shared.thread.count_fd_error(&error),
            }
            let held = bind(self.host.get(), self.port);
            let closed = &self.owner.shared.faults.closed_listeners;
            closed.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY_BACKOFF).await;
            self.detector.until_refusing(false).await;
            closed.fetch_sub(1, Ordering::Relaxed);
            listening = held.and_then(|socket| {
                socket
                    .listen(BACKLOG)
                    .and_then(|()| TcpListener::from_std(socket.into()))
            });
        }
    }

    async fn accept_until_refused(self: &Rc<Self>, listener: TcpListener, accepted: &mut u64) {
        let subnet = self.owner.shared.config.subnet;
        let accept = async {
            loop {
                match listener.accept().await {
                    Ok((_, peer)) if subnet.is_some_and(|subnet| !subnet.admits(peer.ip())) => {}
                    Ok((client, peer)) => {
                        if self.admits(peer).await {
                            self.serve(client, std::mem::replace(accepted, *accepted + 1));
                        }
                    }
                    Err(error) => {
                        self.owner.shared.thread.count_fd_error(&error);
                        sleep(RETRY_BACKOFF).await;
                    }
                }
            }
        };
        tokio::select! { () = self.detector.until_refusing(true) => {}, () = accept => {} }
    }

    async fn admits(&self, peer: SocketAddr) -> bool {
        let ProxyState { config, peers, .. } = &*self.owner.shared;
        if !config.is_private {
            return true;
        }
        let listener = (self.host.get(), self.port).into();
        let admitted = peers.admit(peer, listener, config.subnet).await;
        if let (Err(Some(what)), Some(owner)) = (&admitted, &config.owner) {
            owner.refused(what);
        }
        admitted.is_ok()
    }

    fn serve(self: &Rc<Self>, client: TcpStream, number: u64) {
        let Listeners {
            shared,
            instance,
            retired,
            ..
        } = &*self.owner;
        let node = self.node;
        // Each connection has its own random stream, independent of the others.
        let mut rng = ChaCha12Rng::seed_from_u64(shared.config.seed);
        let listener = u64::from(instance.unwrap_or(0)) << 17
            | u64::from(node.0 as u16) << 1
            | u64::from(self.is_bootstrap);
        rng.set_stream(listener << 32 | number);
        let connection = shared.connections.replace(shared.connections.get() + 1);
        let source = ConnectionSource {
            instance: *instance,
            connection,
            node,
            is_bootstrap: self.is_bootstrap,
        };
        let decoder = Decoder::new(Rc::clone(self), source, retired.borrow().clone());
        let target = self.target.clone();
        let links = shared.links.clone();
        let connection = Connection {
            broker: node,
            target,
            links,
            thread: Rc::clone(&shared.thread),
            rng,
            decoder: Some(decoder),
        };
        let disconnected = Rc::clone(self).until_disconnected();
        let served = async {
            tokio::select! { biased; () = disconnected => {}, () = connection.serve(client) => {} }
        };
        spawn_local(retired.borrow().clone().run_until_cancelled_owned(served));
    }
}
