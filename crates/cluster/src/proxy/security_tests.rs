//! Clients that authenticate to the proxy, and a proxy that authenticates to the broker. Another
//! proxy stands in for a secured broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, HeartbeatRequest, HeartbeatResponse, SaslHandshakeRequest};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{KafkaProxy, Observer, ProxyConfig};
use crate::security::certificates::Authority;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_fake_broker::{Call, Listener, Reply, messages};
use chaos_kafka::net::security::{
    Credentials, HandshakeError, Mechanism, Secret, Security, ServerTls, Stream, TlsSettings,
};
use chaos_kafka::proxy::{ConnectionSource, LoginPolicy, ProxyEvent};
use chaos_kafka::wire::frame::{correlation_id_of, encode_request};

const SESSION: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(super) struct Handshakes(AtomicUsize);

impl Observer for Handshakes {
    fn observe(&self, _: Moment, _: ConnectionSource, event: ProxyEvent<'_>) {
        if matches!(event, ProxyEvent::Request(call) if call.api == ApiKey::SaslHandshake as i16) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// It closes the connection at a SASL request.
pub(super) async fn plaintext_broker() -> Listener {
    let ranges = [
        (ApiKey::ApiVersions, 0, 4),
        (ApiKey::SaslHandshake, 0, 1),
        (ApiKey::SaslAuthenticate, 0, 2),
    ];
    let reply = move |call: Call| match call.api {
        ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&ranges)),
        ApiKey::Heartbeat => call.reply(&HeartbeatResponse::default()),
        _ => Reply::close(),
    };
    Listener::start(0, move || reply).await
}

pub(super) fn proxy_to(
    broker: HostPort,
    config: ProxyConfig,
) -> (KafkaProxy, HostPort, Arc<Handshakes>) {
    let handshakes = Arc::<Handshakes>::default();
    let config = ProxyConfig {
        bootstrap: vec![(BrokerId(1), broker)],
        ..config
    };
    let proxy = KafkaProxy::start(config, Arc::clone(&handshakes) as _, &Clock::real()).unwrap();
    let address = proxy.bootstrap(None).unwrap().remove(0);
    (proxy, address, handshakes)
}

pub(super) fn with_login(session: Option<Duration>) -> ProxyConfig {
    ProxyConfig {
        login: Some(Arc::new(LoginPolicy::required("pencil", session))),
        ..ProxyConfig::default()
    }
}

pub(super) fn user(tls: Option<&TlsSettings>, mechanism: Mechanism, password: &str) -> Security {
    Security::new(
        tls,
        Some(Credentials {
            mechanism,
            user: "any".to_owned(),
            password: Secret::new(password),
        }),
    )
    .unwrap()
}

pub(super) async fn connect(
    address: &HostPort,
    security: &Security,
) -> Result<Stream<TcpStream>, HandshakeError> {
    let stream = TcpStream::connect((&*address.host, address.port))
        .await
        .unwrap();
    Ok(security
        .secure(stream, &address.host, &"any".into())
        .await?
        .stream)
}

/// `None`: the connection has closed.
async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
) -> Option<Bytes> {
    stream.write_all(request).await.ok()?;
    stream.flush().await.ok()?;
    let mut frame = vec![0; stream.read_u32().await.ok()? as usize];
    stream.read_exact(&mut frame).await.ok()?;
    Some(frame.into())
}

pub(super) async fn is_served(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> bool {
    let request = encode_request(77, &"any".into(), 4, &HeartbeatRequest::default()).unwrap();
    exchange(stream, &request)
        .await
        .is_some_and(|response| correlation_id_of(&response) == Some(77))
}

#[tokio::test]
async fn a_client_with_tls_and_any_mechanism_reaches_a_plaintext_broker() {
    let broker = plaintext_broker().await;
    let authority = Authority::new().unwrap();
    let certificate = authority.node(&["127.0.0.1".to_owned()], None).unwrap();
    let tls = ServerTls::of_pem(&(certificate.chain + certificate.key.expose())).unwrap();
    assert!(tls.is_valid_for([127, 0, 0, 1].into()) && !tls.is_valid_for([10, 0, 0, 1].into()));
    let (_proxy, address, _) = proxy_to(
        broker.address.into(),
        ProxyConfig {
            tls: Some(tls),
            ..with_login(None)
        },
    );
    let trust = TlsSettings {
        authorities: authority.pem(),
        client: None,
        verifies_host: true,
    };
    for mechanism in Mechanism::ALL {
        assert!(
            is_served(
                &mut connect(&address, &user(Some(&trust), mechanism, "pencil"))
                    .await
                    .unwrap()
            )
            .await,
            "{mechanism:?}"
        );
    }
    let error = connect(&address, &user(Some(&trust), Mechanism::ScramSha512, "pen"))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("KAFKA_SASL_PASSWORD"), "{error}");
    assert!(
        !is_served(
            &mut connect(&address, &Security::new(Some(&trust), None).unwrap())
                .await
                .unwrap()
        )
        .await,
        "without SASL"
    );
    assert!(
        !is_served(&mut connect(&address, &Security::plaintext()).await.unwrap()).await,
        "without TLS"
    );
}

#[tokio::test]
async fn a_token_without_a_request_header_is_answered() {
    let broker = plaintext_broker().await;
    let (_proxy, address, _) = proxy_to(broker.address.into(), with_login(None));
    let mut stream = connect(&address, &Security::plaintext()).await.unwrap();
    let handshake = encode_request(
        1,
        &"any".into(),
        0,
        &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
    )
    .unwrap();
    assert_eq!(
        exchange(&mut stream, &handshake).await.unwrap()[4..6],
        [0, 0]
    );
    assert_eq!(
        exchange(&mut stream, b"\0\0\0\x04\0a\0b").await.unwrap(),
        ""
    );
    assert!(is_served(&mut stream).await);
}

#[tokio::test]
async fn a_request_after_the_end_of_a_session_closes_the_connection() {
    let broker = plaintext_broker().await;
    let (_proxy, address, _) = proxy_to(broker.address.into(), with_login(Some(SESSION)));
    let mut stream = connect(&address, &user(None, Mechanism::Plain, "any"))
        .await
        .unwrap();
    tokio::time::sleep(SESSION * 2).await;
    assert!(!is_served(&mut stream).await);
}

#[tokio::test]
async fn the_proxy_authenticates_again_without_closing_the_clients_connection() {
    let broker = plaintext_broker().await;
    // Long enough that no request is delayed past the end of the session in which it was sent.
    let session = Duration::from_secs(3);
    let (_secured, address, handshakes) =
        proxy_to(broker.address.into(), with_login(Some(session)));
    let security = user(None, Mechanism::ScramSha256, "pencil");
    let (_proxy, address, _) = proxy_to(
        address,
        ProxyConfig {
            security,
            ..ProxyConfig::default()
        },
    );
    // The client's own mechanism and password stay at the proxy.
    let mut stream = connect(&address, &user(None, Mechanism::Plain, "other"))
        .await
        .unwrap();
    assert_eq!(handshakes.0.load(Ordering::Relaxed), 1);
    tokio::time::sleep(session + SESSION).await;
    assert!(is_served(&mut stream).await);
    assert_eq!(handshakes.0.load(Ordering::Relaxed), 2);
}
