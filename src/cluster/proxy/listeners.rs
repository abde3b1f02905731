//! The listeners of one instance: one for each bootstrap server, and one for each broker address that a response names.
//!
//! While a broker refuses connections, so does its listener.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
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
use super::sentinel::Sentinel;
use super::{BACKLOG, RETRY_BACKOFF, bind, listen};
use crate::ids::{BrokerId, HostPort};
use crate::kafka::proxy::ConnectionSource;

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
    port: u16,
    is_bootstrap: bool,
    pub(super) sentinel: Rc<Sentinel>,
}

impl Listeners {
    pub(super) fn open(shared: Rc<ProxyState>, instance: Option<u32>, sockets: Vec<std::net::TcpListener>) -> Rc<Self> {
        let this = Rc::new(Self { shared, instance, advertised: RefCell::default(), retired: RefCell::default() });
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
            return Err(io::Error::other(format!("the cluster has named more than {ADVERTISED_MAX} addresses")));
        }
        let socket = listen(self.shared.config.host(), 0).inspect_err(|error| self.shared.thread.count_fd_error(error))?;
        let port = self.serve(node, self.shared.config.direct.get(&node).unwrap_or(&key.1).clone(), socket, false)?;
        advertised.insert(key, port);
        Ok(port)
    }

    /// Every broker gets a new address, as if all had been replaced. Only the bootstrap servers stay.
    pub(super) fn retire(&self) {
        self.advertised.take();
        self.retired.take().cancel();
    }

    fn serve(self: &Rc<Self>, node: BrokerId, target: HostPort, socket: std::net::TcpListener, is_bootstrap: bool) -> io::Result<u16> {
        let port = socket.local_addr()?.port();
        let sentinel =
            Rc::clone(self.shared.sentinels.borrow_mut().entry(target.clone()).or_insert_with(|| Sentinel::spawn(target.clone())));
        let listener = Rc::new(Listener { owner: Rc::clone(self), node, target, port, is_bootstrap, sentinel });
        let retired = if is_bootstrap { CancellationToken::new() } else { self.retired.borrow().clone() };
        let faults = Arc::clone(&self.shared.faults);
        let host = self.shared.config.host();
        spawn_local(async move {
            retired.run_until_cancelled(listener.accept_loop(socket)).await;
            faults.closed_listeners.fetch_add(1, Ordering::Relaxed);
            // Clients keep trying the old port, so nothing else may get it.
            let _held = bind(host, port);
            std::future::pending::<()>().await;
        });
        Ok(port)
    }
}

impl Listener {
    async fn accept_loop(self: Rc<Self>, socket: std::net::TcpListener) {
        let mut listening = TcpListener::from_std(socket);
        let mut accepted = 0;
        loop {
            match listening {
                Ok(listener) => self.accept_until_refused(listener, &mut accepted).await,
                Err(error) => self.owner.shared.thread.count_fd_error(&error),
            }
            let held = bind(self.owner.shared.config.host(), self.port);
            let closed = &self.owner.shared.faults.closed_listeners;
            closed.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY_BACKOFF).await;
            self.sentinel.until_refusing(false).await;
            closed.fetch_sub(1, Ordering::Relaxed);
            listening = held.and_then(|socket| socket.listen(BACKLOG).and_then(|()| TcpListener::from_std(socket.into())));
        }
    }

    async fn accept_until_refused(self: &Rc<Self>, listener: TcpListener, accepted: &mut u64) {
        let accept = async {
            loop {
                match listener.accept().await {
                    Ok((_, peer)) if self.owner.shared.config.subnet.is_some_and(|subnet| !subnet.contains(peer.ip())) => {}
                    Ok((client, _)) => self.serve(client, std::mem::replace(accepted, *accepted + 1)),
                    Err(error) => {
                        self.owner.shared.thread.count_fd_error(&error);
                        sleep(RETRY_BACKOFF).await;
                    }
                }
            }
        };
        tokio::select! { () = self.sentinel.until_refusing(true) => {}, () = accept => {} }
    }

    fn serve(self: &Rc<Self>, client: TcpStream, number: u64) {
        let (Listeners { shared, instance, retired, .. }, node) = (&*self.owner, self.node);
        // Each connection has its own random stream, independent of the others.
        let mut rng = ChaCha12Rng::seed_from_u64(shared.config.seed);
        let listener = u64::from(instance.unwrap_or(0)) << 17 | u64::from(node.0 as u16) << 1 | u64::from(self.is_bootstrap);
        rng.set_stream(listener << 32 | number);
        let connection = shared.connections.replace(shared.connections.get() + 1);
        let source = ConnectionSource { instance: *instance, connection, node, is_bootstrap: self.is_bootstrap };
        let decoder = Decoder::new(Rc::clone(self), source, retired.borrow().clone());
        let target = self.target.clone();
        let links = shared.links.clone();
        let connection = Connection { broker: node, target, links, thread: Rc::clone(&shared.thread), rng, decoder: Some(decoder) };
        spawn_local(retired.borrow().clone().run_until_cancelled_owned(connection.serve(client)));
    }
}
