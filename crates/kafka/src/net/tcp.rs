//! Opens a TCP connection to a host, on whichever of its addresses accepts it. Called by `rpc` and
//! the proxy.
//!
//! The producer does not use it: like Java's, it tries one address in each attempt (`resolver`).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::resolver::look_up;

/// How long an address may be silent before the next one is tried as well.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(500);

/// The caller must apply a timeout.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    match look_up(host, port).await?[..] {
        [address] => TcpStream::connect(address).await,
        ref addresses => first_success(addresses, TcpStream::connect).await,
    }
}

/// The error is the first one. The family of the first address decides: once all its addresses have
/// failed, a silent address of the other family does not turn a refused connection into a timeout.
async fn first_success<S, F>(
    addresses: &[SocketAddr],
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<S>
where
    F: Future<Output = io::Result<S>>,
{
    let is_preferred = |address: SocketAddr| address.is_ipv4() == addresses[0].is_ipv4();
    let mut preferred_left = addresses
        .iter()
        .filter(|address| is_preferred(**address))
        .count();
    let mut untried = Vec::from_iter(addresses.iter().rev().copied());
    let mut attempts = FuturesUnordered::new();
    let mut first_error = None;
    loop {
        if let Some(address) = untried.pop() {
            let connecting = connect(address);
            attempts.push(async move { (address, connecting.await) });
        }
        match timeout(NEXT_ADDRESS_AFTER, attempts.next()).await {
            Ok(Some((_, Ok(stream)))) => return Ok(stream),
            Ok(Some((address, Err(error)))) if is_preferred(address) => {
                preferred_left -= 1;
                first_error.get_or_insert(error);
            }
            Ok(Some((_, Err(_)))) => {}
            Err(_) if preferred_left > 0 || !untried.is_empty() => {}
            Err(_) | Ok(None) => {
                return Err(first_error.unwrap_or_else(|| {
                    io::Error::new(io::ErrorKind::NotFound, "it has no IP address")
                }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use io::ErrorKind::{ConnectionRefused, NetworkUnreachable};

    use super::*;

    const ACCEPTS: u16 = 1;
    const REFUSES: u16 = 2;
    const UNREACHABLE: u16 = 3;
    const SILENT: u16 = 4;

    /// No socket is opened: the port stands for the behaviour.
    async fn scripted(address: SocketAddr) -> io::Result<bool> {
        match address.port() {
            ACCEPTS => Ok(address.is_ipv4()),
            REFUSES => Err(ConnectionRefused.into()),
            UNREACHABLE => Err(NetworkUnreachable.into()),
            _ => std::future::pending().await,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn any_address_that_accepts_is_reached_and_ipv4_gives_the_error() {
        let rows: [(&[u16], &[u16], _, u64); 8] = [
            (&[ACCEPTS], &[SILENT], Ok(true), 0),
            (&[REFUSES], &[ACCEPTS], Ok(false), 0),
            (&[SILENT], &[ACCEPTS], Ok(false), 500),
            (&[SILENT, REFUSES, ACCEPTS], &[], Ok(true), 500),
            (&[], &[SILENT, SILENT, ACCEPTS], Ok(false), 1_000),
            (&[REFUSES], &[UNREACHABLE], Err(ConnectionRefused), 0),
            (&[REFUSES], &[SILENT], Err(ConnectionRefused), 500),
            (&[], &[UNREACHABLE, REFUSES], Err(NetworkUnreachable), 0),
        ];
        for (v4, v6, expected, after_ms) in rows {
            let with_v4 = v4
                .iter()
                .map(|port| SocketAddr::from(([127, 0, 0, 1], *port)));
            let addresses = Vec::from_iter(
                with_v4.chain(
                    v6.iter()
                        .map(|port| SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, *port))),
                ),
            );
            let outcome = timeout(
                Duration::from_millis(after_ms + 1),
                first_success(&addresses, scripted),
            )
            .await;
            assert_eq!(
                outcome.unwrap().map_err(|error| error.kind()),
                expected,
                "{v4:?} {v6:?}"
            );
        }
    }
}
