//! The protocol-aware proxy between real sockets.

use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{BACKLOG, KafkaProxy, Observer, ProxyConfig, bind};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::BrokerId;
use chaos_kafka::proxy::{ConnectionSource, Fault, ProxyEvent, Rule};
use chaos_kafka::wire::frame::{decode_response, encode_request, encode_response};
use chaos_model::{ClientFault, ClientLinks};

/// Only turns a hang into a failure.
const HANG_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct Violations(Mutex<Vec<String>>);

impl Observer for Violations {
    fn observe(&self, _: Moment, _: ConnectionSource, observation: ProxyEvent<'_>) {
        if let ProxyEvent::Violation(why) = observation {
            self.0.lock().unwrap().push(why.to_owned());
        }
    }
}

/// A proxy whose bootstrap server advertises broker 1 at `advertised`, a port that refuses
/// connections until it listens.
struct Harness {
    proxy: KafkaProxy,
    violations: Arc<Violations>,
    server: TcpListener,
    advertised: socket2::Socket,
}

async fn connect(port: u16) -> std::io::Result<TcpStream> {
    TcpStream::connect(("127.0.0.1", port)).await
}

async fn frame(stream: &mut TcpStream) -> Bytes {
    let mut frame = vec![
        0;
        timeout(HANG_TIMEOUT, stream.read_u32())
            .await
            .unwrap()
            .unwrap() as usize
    ];
    stream.read_exact(&mut frame).await.unwrap();
    frame.into()
}

async fn until_refused(port: u16, is_refused: bool) {
    let attempts = async {
        while connect(port)
            .await
            .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
            != is_refused
        {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(HANG_TIMEOUT, attempts)
        .await
        .unwrap_or_else(|_| panic!("refused: expected {is_refused}"));
}

impl Harness {
    async fn new() -> Self {
        Self::with(ProxyConfig::default()).await
    }

    async fn with(config: ProxyConfig) -> Self {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let violations = Arc::new(Violations::default());
        let config = ProxyConfig {
            bootstrap: vec![(BrokerId(1), server.local_addr().unwrap().into())],
            ..config
        };
        Self {
            proxy: KafkaProxy::start(config, Arc::clone(&violations) as _, &Clock::real()).unwrap(),
            violations,
            server,
            advertised: bind(std::net::Ipv4Addr::LOCALHOST, 0).unwrap(),
        }
    }

    async fn client(&self) -> TcpStream {
        connect(self.proxy.bootstrap(Some(0)).unwrap()[0].port)
            .await
            .unwrap()
    }

    /// The next connection that carries a request. The proxy also keeps an idle one.
    async fn requested(&self) -> TcpStream {
        let mut accepted = JoinSet::new();
        loop {
            tokio::select! {
                connection = timeout(HANG_TIMEOUT, self.server.accept()) => {
                    let (stream, _) = connection.unwrap().unwrap();
                    accepted.spawn(
                        async {
                            stream.peek(&mut [0]).await.is_ok_and(|count| count > 0).then_some(stream)
                        }
                    );
                }
                Some(stream) = accepted.join_next() => if let Some(stream) = stream.unwrap() { return stream },
            }
        }
    }

    /// The broker's port in the Metadata response that a client receives. The response spans many
    /// reads.
    async fn advertised_port(&self) -> u16 {
        let mut client = self.client().await;
        client
            .write_all(&encode_request(7, &"any".into(), 12, &MetadataRequest::default()).unwrap())
            .await
            .unwrap();
        let mut server = self.requested().await;
        frame(&mut server).await;
        let port = self
            .advertised
            .local_addr()
            .unwrap()
            .as_socket()
            .unwrap()
            .port()
            .into();
        let broker = MetadataResponseBroker::default()
            .with_node_id(1.into())
            .with_host("127.0.0.1".into())
            .with_port(port);
        let response = MetadataResponse::default()
            .with_brokers(vec![broker])
            .with_cluster_id(Some("x".repeat(300_000).into()));
        let response = encode_response(7, 12, &response).unwrap();
        let (written, received) = tokio::join!(server.write_all(&response), frame(&mut client));
        written.unwrap();
        let received = decode_response::<MetadataRequest>(received, 12).unwrap();
        assert_eq!(received.cluster_id.unwrap().len(), 300_000);
        assert_ne!(received.brokers[0].port, port);
        received.brokers[0].port.try_into().unwrap()
    }
}

#[tokio::test]
async fn a_listener_refuses_for_as_long_as_its_broker_does() {
    let harness = Harness::new().await;
    let port = harness.advertised_port().await;
    until_refused(port, true).await;
    harness.advertised.listen(BACKLOG).unwrap();
    until_refused(port, false).await;
    assert_eq!(harness.advertised_port().await, port);
}

#[tokio::test]
async fn a_listener_refuses_while_a_published_port_closes_every_connection() {
    let harness = Harness::new().await;
    let port = harness.proxy.bootstrap(Some(0)).unwrap()[0].port;
    let close_all = async { while harness.server.accept().await.is_ok() {} };
    tokio::select! {
        () = close_all => panic!("the server cannot accept"), () = until_refused(port, true) => {}
    }
    until_refused(port, false).await;
}

#[tokio::test]
async fn the_first_connection_after_a_broker_dies_is_refused() {
    let Harness { proxy, server, .. } = Harness::new().await;
    let ports = [0, 1].map(|instance| proxy.bootstrap(Some(instance)).unwrap()[0].port);
    let (idle, _) = timeout(HANG_TIMEOUT, server.accept())
        .await
        .unwrap()
        .unwrap();
    let broker_port = server.local_addr().unwrap().port();
    drop((server, idle));
    let _reserved = bind(std::net::Ipv4Addr::LOCALHOST, broker_port);
    // Connecting would itself show the proxy that the broker is down.
    let is_listening = |port| {
        std::fs::read_to_string("/proc/net/tcp")
            .unwrap()
            .contains(&format!(":{port:04X} 00000000:0000 0A"))
    };
    for port in ports {
        let closed = async {
            // The table is not read atomically, so one read can miss a socket.
            while (0..3).any(|_| is_listening(port)) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(HANG_TIMEOUT, closed).await.unwrap();
        assert_eq!(
            connect(port).await.unwrap_err().kind(),
            ErrorKind::ConnectionRefused
        );
    }
}

#[tokio::test]
async fn after_new_addresses_only_the_bootstrap_servers_remain() {
    let harness = Harness::new().await;
    harness.advertised.listen(BACKLOG).unwrap();
    let old = harness.advertised_port().await;
    harness
        .proxy
        .inject(Some(Rule::always(Fault::NewAddresses)))
        .unwrap();
    until_refused(old, true).await;
    let new = harness.advertised_port().await;
    assert!(new != old && connect(new).await.is_ok());
}

#[tokio::test]
async fn a_bad_frame_closes_only_its_connection() {
    let harness = Harness::new().await;
    let rows: [(&[u8], &str); 3] = [
        (b"GET / HTTP/1.1\r\n", "the limit is"),
        (&[0x16, 3, 1, 2, 0], "TLS"),
        (&[0, 0, 0, 2, 0, 3], "header"),
    ];
    for (bytes, part) in rows {
        let mut client = harness.client().await;
        client.write_all(bytes).await.unwrap();
        assert_eq!(
            timeout(HANG_TIMEOUT, client.read_u8())
                .await
                .unwrap()
                .unwrap_err()
                .kind(),
            ErrorKind::ConnectionReset
        );
        assert!(
            harness
                .violations
                .0
                .lock()
                .unwrap()
                .pop()
                .is_some_and(|why| why.contains(part)),
            "{part}"
        );
    }
    harness.advertised_port().await;
}

fn metadata_request() -> Bytes {
    encode_request(7, &"any".into(), 12, &MetadataRequest::default())
        .unwrap()
        .freeze()
}

#[tokio::test]
async fn a_held_request_reaches_the_broker_after_its_client_was_reset() {
    let harness = Harness::with(ProxyConfig {
        rules: vec![Rule::always(Fault::Hold(Duration::from_millis(50)))],
        ..Default::default()
    })
    .await;
    let mut client = harness.client().await;
    client.write_all(&metadata_request()).await.unwrap();
    assert_eq!(
        timeout(HANG_TIMEOUT, client.read_u8())
            .await
            .unwrap()
            .unwrap_err()
            .kind(),
        ErrorKind::ConnectionReset
    );
    assert_eq!(
        frame(&mut harness.requested().await).await,
        metadata_request()[4..]
    );
}

#[tokio::test]
async fn a_request_waits_for_the_action_that_it_triggers() {
    let (triggers, mut triggered) = tokio::sync::mpsc::unbounded_channel();
    let harness = Harness::with(ProxyConfig {
        rules: vec![Rule::always(Fault::Action)],
        triggers: Some(triggers),
        ..Default::default()
    })
    .await;
    let mut client = harness.client().await;
    client.write_all(&metadata_request()).await.unwrap();
    let trigger = timeout(HANG_TIMEOUT, triggered.recv())
        .await
        .unwrap()
        .unwrap();
    let mut requested = std::pin::pin!(harness.requested());
    assert!(
        timeout(Duration::from_millis(100), &mut requested)
            .await
            .is_err()
    );
    drop(trigger);
    assert_eq!(frame(&mut requested.await).await, metadata_request()[4..]);
}

/// The request is there before the proxy has reached the broker, so nothing else happens on the
/// connection when the delay begins.
#[tokio::test]
async fn a_delayed_response_of_the_proxy_itself_arrives() {
    let (links, reader) = tokio::sync::watch::channel(Arc::default());
    let set_link = |fault| {
        links.send_modify(|links: &mut Arc<ClientLinks>| {
            Arc::make_mut(links).set(BrokerId(1), None, fault);
        });
    };
    set_link(ClientFault::BlackHole);
    let rules = vec![Rule::always(Fault::Delay {
        api: 18,
        delay: Duration::from_millis(50),
    })];
    let harness = Harness::with(ProxyConfig {
        rules,
        links: Some(reader),
        ..Default::default()
    })
    .await;
    let mut client = harness.client().await;
    // ApiVersions of version 99, with the correlation ID 7.
    client
        .write_all(&[0, 0, 0, 10, 0, 18, 0, 99, 0, 0, 0, 7, 0, 0])
        .await
        .unwrap();
    sleep(Duration::from_millis(100)).await;
    set_link(ClientFault::None);
    assert_eq!(frame(&mut client).await[..6], [0, 0, 0, 7, 0, 35]);
}
