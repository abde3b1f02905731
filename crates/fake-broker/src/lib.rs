//! The fake Kafka broker of unit tests, integration tests and benchmarks: listener, framing,
//! headers and fault hooks.
//!
//! A test supplies a [`Handler`] for each connection, which turns a [`Call`] into a [`Reply`].
//! [`Hooks`] replace, delay, corrupt or drop the replies of any handler. It uses no other crate of
//! the workspace, so a mistake in the product's codec does not cancel itself out in a test.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod call;
mod hooks;
pub mod messages;

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

use self::call::Then;
pub use self::call::{Call, Reply, encode, prefixed};
pub use self::hooks::{Hooks, Reaction};

/// The broker's behaviour on one connection. A closure can be a handler if it does not need to
/// await.
pub trait Handler: Send + 'static {
    fn handle(&mut self, call: Call) -> impl Future<Output = Reply> + Send;
}

impl<F: FnMut(Call) -> Reply + Send + 'static> Handler for F {
    fn handle(&mut self, call: Call) -> impl Future<Output = Reply> + Send {
        std::future::ready(self(call))
    }
}

/// A broker on a loopback port. Dropping it closes the port and all connections.
#[derive(Debug)]
pub struct Listener {
    pub address: SocketAddr,
    accepting: JoinHandle<()>,
}

impl Listener {
    /// Listens on `port` (0: any), and calls `connect` for the handler of each connection.
    pub async fn start<H: Handler>(port: u16, connect: impl FnMut() -> H + Send + 'static) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
        Self {
            address: listener.local_addr().unwrap(),
            accepting: tokio::spawn(accept(listener, connect)),
        }
    }

    /// Returns once the port is closed.
    pub async fn stop(mut self) {
        self.accepting.abort();
        let _ = (&mut self.accepting).await;
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// A broker for blocking clients and other processes. It runs until this process ends.
pub fn listen_on_thread<H: Handler>(connect: impl FnMut() -> H + Send + 'static) -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    listener.set_nonblocking(true).unwrap();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async { accept(TcpListener::from_std(listener).unwrap(), connect).await });
    });
    address
}

async fn accept<H: Handler>(listener: TcpListener, mut connect: impl FnMut() -> H) {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        let handler = connect();
        connections.spawn(async move { serve(stream, handler).await.unwrap() });
    }
}

/// Serves one request at a time, as Kafka does, until either side closes the connection. `Err`: a
/// request header was malformed.
pub async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut handler: impl Handler,
) -> Result<(), String> {
    while let Some(call) = read(&mut stream).await? {
        let reply = handler.handle(call).await;
        if !reply.delay.is_zero() {
            tokio::time::sleep(reply.delay).await;
        }
        if write(&mut stream, &reply).await.is_err() || reply.then == Then::Close {
            break;
        }
        if reply.then == Then::Ignore {
            ignore(&mut stream).await;
        }
    }
    Ok(())
}

/// Like [`serve`], but reads on while replies are delayed, so that a delay acts as network latency.
/// Replies keep their order.
pub async fn serve_pipelined(
    stream: impl AsyncRead + AsyncWrite,
    mut handler: impl Handler,
) -> Result<(), String> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (queue, mut queued) = mpsc::unbounded_channel();
    let reading = async {
        while let Some(call) = read(&mut reader).await? {
            let reply = handler.handle(call).await;
            match reply.then {
                // Replies that are still queued are lost.
                Then::Close if reply.bytes.is_empty() => break,
                Then::Ignore => ignore(&mut reader).await,
                _ => queue
                    .send((tokio::time::sleep(reply.delay), reply))
                    .unwrap(),
            }
        }
        Ok(())
    };
    let writing = async {
        while let Some((due, reply)) = queued.recv().await {
            due.await;
            if write(&mut writer, &reply).await.is_err() || reply.then == Then::Close {
                break;
            }
        }
    };
    tokio::select! {
        result = reading => result,
        () = writing => Ok(()),
    }
}

/// `None`: the client has closed the connection.
async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Result<Option<Call>, String> {
    let Ok(length) = stream.read_u32().await else {
        return Ok(None);
    };
    let mut frame = vec![0; length as usize];
    if stream.read_exact(&mut frame).await.is_err() {
        return Ok(None);
    }
    Call::decode(frame.into()).map(Some)
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), reply: &Reply) -> std::io::Result<()> {
    let (piece_bytes, pause) = reply.pieces.unwrap_or((usize::MAX, Duration::ZERO));
    for (number, piece) in reply.bytes.chunks(piece_bytes).enumerate() {
        if number > 0 {
            tokio::time::sleep(pause).await;
        }
        stream.write_all(piece).await?;
    }
    stream.flush().await
}

/// Discards input until the client closes the connection.
async fn ignore(stream: &mut (impl AsyncRead + Unpin)) {
    let _ = tokio::io::copy(stream, &mut tokio::io::sink()).await;
}
