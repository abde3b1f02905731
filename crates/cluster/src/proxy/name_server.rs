//! The name server of one client. It answers for the brokers, and passes every other query to the
//! machine's name servers.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::task::spawn_local;

use super::kafka_proxy::ProxyState;
use super::zone::Zone;
use super::{RETRY_BACKOFF, listen};
use chaos_common::ids::BrokerId;
use chaos_kafka::net::resolver::{exchange, query};
use chaos_kafka::proxy::ProxyHost;

pub(crate) const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The only port that a system's resolver can use.
pub const DNS_PORT: u16 = 53;

/// Queries that wait for another server at once. Further ones are dropped.
const FORWARDED_MAX: usize = 256;

/// A lookup from this address does not count as the client's.
const PROBE_SOURCE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

const BIND_ATTEMPTS: usize = 8;

#[derive(Debug)]
pub struct NameServer {
    pub address: SocketAddr,
    pub(super) zone: watch::Sender<Zone>,
    pub(super) upstream: Vec<SocketAddr>,
    udp: std::net::UdpSocket,
    tcp: std::net::TcpListener,
}

impl NameServer {
    /// It takes a random /24 of the loopback network. Port 0 is any.
    pub fn on_loopback(port: u16) -> io::Result<Self> {
        let attempt = || {
            let [second, third, ..] = RandomState::new().hash_one(()).to_be_bytes();
            let address = |last| Ipv4Addr::new(127, second | 0x80, third, last);
            Self::bind(address(1), port, (2..=254).map(address).collect())
        };
        let is_taken = |bound: &io::Result<Self>| {
            bound
                .as_ref()
                .is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
        };
        (0..BIND_ATTEMPTS)
            .map(|_| attempt())
            .find(|bound| !is_taken(bound))
            .unwrap_or_else(attempt)
    }

    /// `addresses` are for the brokers, and must be this machine's.
    pub(crate) fn bind(host: Ipv4Addr, port: u16, addresses: Vec<Ipv4Addr>) -> io::Result<Self> {
        let explained = |error: io::Error| {
            let hint = match error.kind() {
                io::ErrorKind::PermissionDenied => {
                    "run as root, or set `sysctl net.ipv4.ip_unprivileged_port_start=53`"
                }
                io::ErrorKind::AddrInUse => {
                    "make the name server that listens on all addresses use only its own"
                }
                _ => "they work only on Linux, with a local container engine",
            };
            io::Error::new(
                error.kind(),
                format!("DNS faults need a name server at {host}:{port}: {error}; {hint}"),
            )
        };
        let tcp = listen(host, port).map_err(explained)?;
        let address = tcp.local_addr()?;
        let udp = std::net::UdpSocket::bind(address).map_err(explained)?;
        udp.set_nonblocking(true)?;
        // A machine without this file has no other names to resolve.
        let system = std::fs::read_to_string(RESOLV_CONF).unwrap_or_default();
        let servers = system.lines().filter_map(|line| {
            line.strip_prefix("nameserver")?
                .split_whitespace()
                .next()?
                .parse()
                .ok()
        });
        let upstream = servers
            .map(|server| SocketAddr::new(server, DNS_PORT))
            .collect();
        Ok(Self {
            address,
            zone: watch::Sender::new(Zone::new(addresses)),
            upstream,
            udp,
            tcp,
        })
    }

    pub(super) async fn probe(&self, broker: BrokerId) -> io::Result<Vec<IpAddr>> {
        query(PROBE_SOURCE, self.address, &ProxyHost::Names.of(broker)).await
    }

    pub(super) async fn until(&self, holds: impl FnMut(&Zone) -> bool) {
        // `self` holds the sender, so the channel stays open.
        let _ = self.zone.subscribe().wait_for(holds).await;
    }

    pub(super) async fn serve(self: Arc<Self>, proxy: Rc<ProxyState>) -> io::Result<()> {
        let udp = Rc::new(UdpSocket::from_std(self.udp.try_clone()?)?);
        let tcp = TcpListener::from_std(self.tcp.try_clone()?)?;
        let places = Arc::new(Semaphore::new(FORWARDED_MAX));
        let is_client = |peer: SocketAddr| {
            proxy
                .config
                .subnet
                .is_none_or(|subnet| subnet.admits(peer.ip()))
        };
        let mut buffer = vec![0; u16::MAX.into()];
        loop {
            tokio::select! {
                Ok((length, peer)) = udp.recv_from(&mut buffer) => if is_client(peer) {
                    if let Some(response) = self.respond(&buffer[..length], peer, &proxy) {
                        // A resolver repeats a query whose response is lost.
                        let _ = udp.send_to(&response, peer).await;
                    } else if let Ok(place) = Arc::clone(&places).try_acquire_owned() {
                        let forwarded = Arc::clone(&self).forward(
                            buffer[..length].to_vec(), Rc::clone(&udp), peer
                        );
                        spawn_local(async move { (forwarded.await, place) });
                    }
                },
                accepted = tcp.accept() => match accepted {
                    Ok((client, peer)) if is_client(peer) => drop(
                        spawn_local(Arc::clone(&self).serve_stream(client, Rc::clone(&proxy)))
                    ),
                    _ => tokio::time::sleep(RETRY_BACKOFF).await,
                },
            }
        }
    }

    fn respond(&self, query: &[u8], peer: SocketAddr, proxy: &ProxyState) -> Option<Vec<u8>> {
        let (response, lookup) = self.zone.borrow().respond(query)?;
        if let Some((broker, event)) = lookup
            && peer.ip() != PROBE_SOURCE
        {
            proxy.faults.count(event);
            proxy
                .observer
                .observe_name(proxy.thread.clock.now(), broker, event);
        }
        Some(response)
    }

    async fn forward(
        self: Arc<Self>,
        query: Vec<u8>,
        udp: Rc<UdpSocket>,
        peer: SocketAddr,
    ) -> io::Result<usize> {
        for server in &self.upstream {
            let any = if server.is_ipv4() {
                Ipv4Addr::UNSPECIFIED.into()
            } else {
                Ipv6Addr::UNSPECIFIED.into()
            };
            if let Ok(response) = exchange(any, *server, &query).await {
                return udp.send_to(&response, peer).await;
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// A resolver uses TCP if a response is too long for UDP.
    async fn serve_stream(
        self: Arc<Self>,
        mut client: TcpStream,
        proxy: Rc<ProxyState>,
    ) -> io::Result<()> {
        loop {
            let query = read_message(&mut client).await?;
            if let Some(response) = self.respond(&query, client.peer_addr()?, &proxy) {
                write_message(&mut client, &response).await?;
            } else {
                let mut server = TcpStream::connect(&self.upstream[..]).await?;
                write_message(&mut server, &query).await?;
                write_message(&mut client, &read_message(&mut server).await?).await?;
            }
        }
    }
}

async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await.map(|_| message)
}

async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    stream
        .write_all(&[&(message.len() as u16).to_be_bytes(), message].concat())
        .await
}
