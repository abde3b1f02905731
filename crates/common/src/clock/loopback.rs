//! Lets a test combine tokio's paused time with loopback sockets, if both ends run on the test's
//! runtime.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::cell::Cell;
use std::net::UdpSocket;
use std::time::Duration;

/// Rounds of socket I/O per virtual millisecond.
const ROUNDS: usize = 8;

/// Makes paused time advance 1 ms at a time, with socket I/O in between; otherwise tokio jumps to a
/// request's timeout while the response is still in the kernel. Fake brokers call this. Sockets
/// need `TCP_NODELAY`, because the kernel's timers run in real time.
pub fn pace_time() {
    thread_local!(
        static PACER: Cell<Option<tokio::task::JoinHandle<()>>> = const { Cell::new(None) }
    );
    let pace = async {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        loop {
            // Blocks until the kernel has delivered the loopback packets that were queued before
            // this one.
            socket.send_to(&[0], socket.local_addr().unwrap()).unwrap();
            socket.recv(&mut [0]).unwrap();
            for _ in 0..ROUNDS {
                tokio::task::yield_now().await;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    PACER
        .replace(Some(tokio::spawn(pace)))
        .inspect(tokio::task::JoinHandle::abort);
}

/// A loopback address that refuses connections as long as the socket lives.
pub fn closed_port() -> (tokio::net::TcpSocket, crate::ids::HostPort) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().into();
    (socket, address)
}
