//! The TCP proxy between real sockets.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::*;
use chaos_model::Pace;

const ONE: BrokerId = BrokerId(1);
/// Only turns a hang into a failure.
const HANG: Duration = Duration::from_secs(60);
/// How long a test watches for something that must not happen. A slow machine cannot fail such a
/// check.
const QUIET_PERIOD: Duration = Duration::from_millis(150);

/// A proxy in front of a listener that acts as a broker.
struct Harness {
    proxy: LinkProxy,
    broker: TcpListener,
}

impl Harness {
    async fn new() -> Self {
        let broker = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let leg = ProxiedBroker {
            broker: ONE,
            port: 0,
            target: broker.local_addr().unwrap(),
        };
        Self {
            proxy: LinkProxy::start(&[leg], &Clock::real(), 7).unwrap(),
            broker,
        }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(address(&self.proxy)).await.unwrap()
    }

    /// A client of a group that has sent its first request, and the broker's side of its
    /// connection, which has read it.
    async fn pair(&self, client_id: &str) -> (TcpStream, TcpStream) {
        let mut client = self.connect().await;
        let (mut server, _) = timeout(HANG, self.broker.accept()).await.unwrap().unwrap();
        client.write_all(&request_header(client_id)).await.unwrap();
        assert_eq!(
            read(&mut server, request_header(client_id).len()).await,
            request_header(client_id)
        );
        (client, server)
    }

    fn set(&self, group: Option<&str>, fault: ClientFault) {
        self.proxy.set(&[ONE], group, fault);
    }
}

fn address(proxy: &LinkProxy) -> SocketAddr {
    proxy.listeners.lock()[&ONE]
}

fn request_header(client_id: &str) -> Vec<u8> {
    let mut bytes = vec![0, 0, 0, 40, 0, 18, 0, 3, 0, 0, 0, 1];
    bytes.extend_from_slice(&u16::try_from(client_id.len()).unwrap().to_be_bytes());
    bytes.extend_from_slice(client_id.as_bytes());
    bytes
}

async fn read(stream: &mut TcpStream, count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    timeout(HANG, stream.read_exact(&mut bytes))
        .await
        .expect("in time")
        .unwrap();
    bytes
}

/// How a stream ends; `None`: it stays open.
async fn end(stream: &mut TcpStream) -> Option<Result<usize, ErrorKind>> {
    timeout(HANG, stream.read(&mut [0; 16]))
        .await
        .ok()
        .map(|read| read.map_err(|error| error.kind()))
}

async fn is_silent(stream: &mut TcpStream) -> bool {
    timeout(QUIET_PERIOD, stream.read(&mut [0; 16]))
        .await
        .is_err()
}

/// How a new connection ends: the reset may come before or after the client knows that it is
/// connected.
async fn end_of_new(address: SocketAddr) -> Option<Result<usize, ErrorKind>> {
    match TcpStream::connect(address).await {
        Ok(mut stream) => end(&mut stream).await,
        Err(error) => Some(Err(error.kind())),
    }
}

async fn assert_forwarded(from: &mut TcpStream, to: &mut TcpStream) {
    from.write_all(b"pass").await.unwrap();
    assert_eq!(read(to, 4).await, b"pass");
}

#[tokio::test]
async fn without_a_fault_all_bytes_are_forwarded_in_order() {
    let harness = Harness::new().await;
    let (client, server) = harness.pair("steady-0").await;
    let bytes = |seed: u8| -> Vec<u8> {
        (0..3_000_000_u32)
            .map(|index| (index.wrapping_mul(31) >> 3) as u8 ^ seed)
            .collect()
    };
    let exchange = async |stream: TcpStream, sent: Vec<u8>, expected: Vec<u8>| {
        let (mut from, mut to) = stream.into_split();
        let send = async {
            to.write_all(&sent).await.unwrap();
            // Closing one direction leaves the other open.
            to.shutdown().await.unwrap();
        };
        let receive = async {
            let mut received = Vec::new();
            timeout(HANG, from.read_to_end(&mut received))
                .await
                .expect("in time")
                .unwrap();
            received
        };
        let ((), received) = tokio::join!(send, receive);
        assert!(received == expected, "{} bytes", received.len());
    };
    tokio::join!(
        exchange(client, bytes(1), bytes(2)),
        exchange(server, bytes(2), bytes(1))
    );
}

#[tokio::test]
async fn closes_and_resets_are_forwarded_in_both_directions() {
    let harness = Harness::new().await;
    for expected in [Ok(0), Err(ErrorKind::ConnectionReset)] {
        for client_ends in [false, true] {
            let (client, server) = harness.pair("steady-0").await;
            let (ending, mut other) = if client_ends {
                (client, server)
            } else {
                (server, client)
            };
            socket2::SockRef::from(&ending)
                .set_linger(expected.is_err().then_some(Duration::ZERO))
                .unwrap();
            drop(ending);
            assert_eq!(end(&mut other).await, Some(expected), "{client_ends}");
        }
    }
}

#[tokio::test]
async fn a_broker_that_refuses_ends_the_clients_connection_at_once() {
    let Harness { proxy, broker } = Harness::new().await;
    drop(broker);
    assert_eq!(
        end_of_new(address(&proxy)).await,
        Some(Err(ErrorKind::ConnectionReset))
    );
}

#[tokio::test]
async fn a_black_hole_for_one_group_leaves_the_others_alone_and_loses_nothing() {
    let harness = Harness::new().await;
    let (mut faulted, mut faulted_server) = harness.pair("a-0").await;
    let (mut other, mut other_server) = harness.pair("b-0").await;
    harness.set(Some("a"), ClientFault::BlackHole);
    faulted.write_all(b"held").await.unwrap();
    faulted_server.write_all(b"back").await.unwrap();
    assert!(is_silent(&mut faulted_server).await && is_silent(&mut faulted).await);
    assert_forwarded(&mut other, &mut other_server).await;

    // A new connection's group is unknown until its first request.
    let mut new = harness.connect().await;
    let (mut new_server, _) = harness.broker.accept().await.unwrap();
    new.write_all(&request_header("a-7")).await.unwrap();
    assert!(is_silent(&mut new_server).await);

    harness.set(None, ClientFault::None);
    assert_eq!(
        (
            read(&mut faulted_server, 4).await,
            read(&mut faulted, 4).await
        ),
        (b"held".to_vec(), b"back".to_vec())
    );
    assert_eq!(
        read(&mut new_server, request_header("a-7").len()).await,
        request_header("a-7")
    );
    assert!(harness.proxy.is_whole());
}

#[tokio::test]
async fn a_black_hole_for_all_clients_blocks_new_connections_and_closes() {
    let harness = Harness::new().await;
    let (client, mut server) = harness.pair("a-0").await;
    harness.set(None, ClientFault::BlackHole);
    let mut new = harness.connect().await;
    new.write_all(&request_header("a-1")).await.unwrap();
    let abandoned = harness.connect().await;
    drop((client, abandoned));
    assert!(is_silent(&mut server).await);
    assert!(
        timeout(QUIET_PERIOD, harness.broker.accept())
            .await
            .is_err()
    );
    harness.proxy.heal();
    assert_eq!(end(&mut server).await, Some(Ok(0)));
    let (mut new_server, _) = timeout(HANG, harness.broker.accept())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        read(&mut new_server, request_header("a-1").len()).await,
        request_header("a-1")
    );
    assert!(
        timeout(QUIET_PERIOD, harness.broker.accept())
            .await
            .is_err(),
        "the other had given up"
    );
}

#[tokio::test]
async fn a_reset_affects_existing_and_new_connections() {
    let harness = Harness::new().await;
    let (mut faulted, mut faulted_server) = harness.pair("a-0").await;
    let (mut other, mut other_server) = harness.pair("b-0").await;
    harness.set(Some("a"), ClientFault::Reset);
    let reset = Some(Err(ErrorKind::ConnectionReset));
    assert_eq!(
        (end(&mut faulted).await, end(&mut faulted_server).await),
        (reset, reset)
    );
    let mut new = harness.connect().await;
    let (mut new_server, _) = harness.broker.accept().await.unwrap();
    new.write_all(&request_header("a-1")).await.unwrap();
    assert_eq!(end(&mut new).await, reset);
    assert!(
        matches!(end(&mut new_server).await, Some(Ok(0) | Err(_))),
        "without a byte of the request"
    );
    assert_forwarded(&mut other, &mut other_server).await;
    harness.set(None, ClientFault::Reset);
    assert_eq!(end_of_new(address(&harness.proxy)).await, reset);
    harness.proxy.heal();
    let (mut client, mut server) = harness.pair("a-2").await;
    assert_forwarded(&mut client, &mut server).await;
}

#[tokio::test]
async fn a_half_open_connection_is_closed_only_on_the_broker_side() {
    let harness = Harness::new().await;
    let (mut client, mut server) = harness.pair("a-0").await;
    harness.set(None, ClientFault::HalfOpen);
    assert_eq!(end(&mut server).await, Some(Ok(0)));
    client.write_all(&vec![0; 1_000_000]).await.unwrap();
    assert!(is_silent(&mut client).await);
    let (mut new, mut new_server) = harness.pair("a-0").await;
    assert_forwarded(&mut new, &mut new_server).await;
    harness.proxy.heal();
    assert_eq!(
        end(&mut client).await,
        Some(Err(ErrorKind::ConnectionReset))
    );
    assert_forwarded(&mut new, &mut new_server).await;
}

#[tokio::test]
async fn a_delay_applies_in_each_direction_and_a_rate_limits_throughput() {
    let harness = Harness::new().await;
    let clock = Clock::real();
    let (mut client, mut server) = harness.pair("a-0").await;
    let delay = Duration::from_millis(40);
    harness.set(
        None,
        ClientFault::Slow(Pace {
            delay,
            ..Pace::default()
        }),
    );
    let began = clock.now();
    assert_forwarded(&mut client, &mut server).await;
    assert_forwarded(&mut server, &mut client).await;
    assert!(
        clock.now().since(began) >= delay * 2,
        "{:?}",
        clock.now().since(began)
    );

    harness.set(
        None,
        ClientFault::Slow(Pace {
            bytes_per_second: 100_000.try_into().ok(),
            ..Pace::default()
        }),
    );
    let began = clock.now();
    client.write_all(&[0; 20_000]).await.unwrap();
    read(&mut server, 20_000).await;
    let took = clock.now().since(began);
    assert!(took >= Duration::from_millis(190), "{took:?}");

    // At the limited rate this would take 200 s, which is longer than `HANG`.
    harness.proxy.heal();
    let bytes = vec![0; 20_000_000];
    tokio::join!(client.write_all(&bytes), read(&mut server, bytes.len()))
        .0
        .unwrap();
}

#[tokio::test]
async fn many_concurrent_connections_work_and_end_with_the_proxy() {
    let harness = Harness::new().await;
    let mut pairs = Vec::new();
    for number in 0..100 {
        pairs.push(harness.pair(&format!("steady-{number}")).await);
    }
    for (client, server) in &mut pairs {
        assert_forwarded(client, server).await;
        assert_forwarded(server, client).await;
    }
    assert_eq!(harness.proxy.refused(), 0);
    drop(harness.proxy);
    for (client, server) in &mut pairs {
        assert!(end(client).await.is_some() && end(server).await.is_some());
    }
}

#[tokio::test]
async fn a_port_that_is_taken_is_an_error() {
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let leg = ProxiedBroker {
        broker: ONE,
        port: taken.local_addr().unwrap().port(),
        target: taken.local_addr().unwrap(),
    };
    assert_eq!(
        LinkProxy::start(&[leg], &Clock::real(), 7)
            .unwrap_err()
            .kind(),
        ErrorKind::AddrInUse
    );
}

#[tokio::test]
async fn a_fault_for_a_consumer_affects_only_that_consumer() {
    let harness = Harness::new().await;
    harness
        .proxy
        .set_consumers(["reader", "reader-2"].map(str::to_owned));
    let (mut first, _first_server) = harness.pair("reader").await;
    let (mut second, mut second_server) = harness.pair("reader-2").await;
    harness.set(Some("reader"), ClientFault::Reset);
    assert_eq!(end(&mut first).await, Some(Err(ErrorKind::ConnectionReset)));
    assert_forwarded(&mut second, &mut second_server).await;
    harness.set(Some("reader-2"), ClientFault::Reset);
    assert_eq!(
        end(&mut second).await,
        Some(Err(ErrorKind::ConnectionReset))
    );
}

#[tokio::test]
async fn a_group_that_is_exempt_from_a_reset_reconnects() {
    let harness = Harness::new().await;
    harness.set(None, ClientFault::Reset);
    harness.set(Some("a"), ClientFault::None);
    let mut other = harness.connect().await;
    other.write_all(&request_header("b-0")).await.unwrap();
    assert_eq!(end(&mut other).await, Some(Err(ErrorKind::ConnectionReset)));
    let mut client = harness.connect().await;
    client.write_all(&request_header("a-0")).await.unwrap();
    let (mut server, _) = timeout(HANG, harness.broker.accept())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        read(&mut server, request_header("a-0").len()).await,
        request_header("a-0")
    );
    assert_forwarded(&mut server, &mut client).await;
}

#[tokio::test]
async fn a_moved_listener_serves_at_its_new_port_and_the_old_one_refuses() {
    let harness = Harness::new().await;
    let old = address(&harness.proxy);
    let new = harness.proxy.move_listener(ONE).unwrap();
    assert_eq!(
        (harness.proxy.listener(ONE), new.port == old.port()),
        (Some(new), false)
    );
    harness.pair("a-0").await;
    assert_eq!(
        TcpStream::connect(old).await.unwrap_err().kind(),
        ErrorKind::ConnectionRefused
    );
    assert!(harness.proxy.move_listener(BrokerId(2)).is_err());
}
