//! Opens byte streams to brokers: TCP with optional TLS and SASL, or in-memory pipes in tests.

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::TryFutureExt as _;
use kafka_protocol::protocol::StrBytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream};

use super::exhausted;
use crate::net::resolver::{Resolver, look_up, unresolved};
use crate::net::security::{Identity, Session, Stream};
use chaos_common::ids::HostPort;

/// Opens streams to brokers.
pub trait Connector: Clone + Debug + Send + Sync + 'static {
    /// The type of an open connection.
    type Stream: AsyncRead + AsyncWrite + Debug + Send + Unpin + 'static;

    /// Connects to a listener. `attempt` counts the earlier attempts to this node; if the host has
    /// several addresses, each attempt uses the next (Java: `client.dns.lookup=use_all_dns_ips`).
    fn connect(
        &self,
        address: HostPort,
        attempt: u32,
    ) -> impl Future<Output = io::Result<Self::Stream>> + Send + 'static;
}

/// Plain TCP, without Nagle's delay and with keep-alive probes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpConnector {
    send_buffer_bytes: Option<u32>,
    receive_buffer_bytes: Option<u32>,
}

impl TcpConnector {
    /// Creates a connector with these socket buffer sizes (`send.buffer.bytes`,
    /// `receive.buffer.bytes`). `None`: the system default.
    pub(crate) fn new(send_buffer_bytes: Option<u32>, receive_buffer_bytes: Option<u32>) -> Self {
        Self {
            send_buffer_bytes,
            receive_buffer_bytes,
        }
    }

    async fn open(self, target: SocketAddr) -> io::Result<TcpStream> {
        let socket = if target.is_ipv4() {
            TcpSocket::new_v4()
        } else {
            TcpSocket::new_v6()
        }?;
        exhausted::check_reserve(&socket)?;
        // Set the buffers before connecting, because the handshake negotiates the window.
        if let Some(bytes) = self.send_buffer_bytes {
            socket.set_send_buffer_size(bytes)?;
        }
        if let Some(bytes) = self.receive_buffer_bytes {
            socket.set_recv_buffer_size(bytes)?;
        }
        let stream = socket.connect(target).await?;
        stream.set_nodelay(true)?;
        socket2::SockRef::from(&stream).set_keepalive(true)?;
        if stream.local_addr()? == target {
            // TCP self-connect, which can happen on a free port in the ephemeral range. No broker
            // is listening.
            return Err(io::Error::new(
                io::ErrorKind::ConnectionRefused,
                "connected to itself",
            ));
        }
        Ok(stream)
    }
}

impl Connector for TcpConnector {
    type Stream = TcpStream;

    fn connect(
        &self,
        address: HostPort,
        attempt: u32,
    ) -> impl Future<Output = io::Result<TcpStream>> + Send + 'static {
        let tcp = *self;
        async move { tcp.open(resolve(&address, attempt).await?).await }
            .inspect_err(exhausted::record)
    }
}

/// TCP with TLS and SASL as configured. Yields a stream only after authentication has succeeded.
#[derive(Clone, Debug)]
pub(crate) struct BrokerConnector {
    tcp: TcpConnector,
    identity: Identity,
}

impl BrokerConnector {
    /// Creates a connector that authenticates as `identity`.
    pub(crate) fn new(tcp: TcpConnector, identity: Identity) -> Self {
        Self { tcp, identity }
    }

    /// Connects, and returns the SASL session if it will need re-authentication.
    pub(super) async fn open(
        self,
        address: HostPort,
        resolver: Arc<Resolver>,
    ) -> io::Result<(Stream<TcpStream>, Option<Session>)> {
        let connecting = async {
            self.tcp
                .open(resolver.next(&address).await?)
                .await
                .inspect_err(exhausted::record)
        };
        let log = |error: &io::Error| {
            tracing::info!(
                "{} cannot connect to {address}: {error}",
                self.identity.client_id
            );
        };
        let stream = connecting.await.inspect_err(log)?;
        resolver.connected(&address);
        self.secure(stream, &address.host).await
    }

    async fn secure(
        &self,
        stream: TcpStream,
        host: &str,
    ) -> io::Result<(Stream<TcpStream>, Option<Session>)> {
        let client_id = StrBytes::from_string(self.identity.client_id.to_string());
        self.identity
            .security
            .open(stream, host, &client_id)
            .await
            .map_err(io::Error::other)
    }
}

impl Connector for BrokerConnector {
    type Stream = Stream<TcpStream>;

    fn connect(
        &self,
        address: HostPort,
        attempt: u32,
    ) -> impl Future<Output = io::Result<Stream<TcpStream>>> + Send + 'static {
        let this = self.clone();
        async move {
            Ok(this
                .secure(
                    this.tcp.connect(address.clone(), attempt).await?,
                    &address.host,
                )
                .await?
                .0)
        }
    }
}

async fn resolve(address: &HostPort, attempt: u32) -> io::Result<SocketAddr> {
    let addresses = look_up(&address.host, address.port).await?;
    let position = (attempt as usize)
        .checked_rem(addresses.len())
        .ok_or_else(|| unresolved(address))?;
    Ok(addresses[position])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sockets_have_the_requested_buffer_sizes() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
        let open = async |send, receive| {
            let stream = TcpConnector::new(send, receive)
                .connect(address.clone(), 0)
                .await
                .unwrap();
            let socket = socket2::SockRef::from(&stream);
            (
                socket.send_buffer_size().unwrap(),
                socket.recv_buffer_size().unwrap(),
            )
        };
        let system = open(None, None).await;
        let small = open(Some(16_384), Some(8_192)).await;
        // Linux doubles the requested size.
        assert!(
            small == (16_384, 8_192) || small == (32_768, 16_384),
            "{small:?}"
        );
        assert_ne!(system, small);
    }
}
