//! The errors that clients report when TLS or SASL authentication fails.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{HostPort, TopicName};
use chaos_kafka::admin::Admin;
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver};
use chaos_kafka::net::producer::{Producer, Record};
use chaos_kafka::net::security::{
    ClientCertificate, Credentials, Mechanism, Secret, Security, TlsSettings,
};
use chaos_kafka::wire::headers::Headers;
use kafka_protocol::protocol::StrBytes;
use tokio::net::TcpStream;

use super::secured::SecuredCluster;

/// The error of an admin client, which must fail without waiting for its timeout.
async fn admin_error(security: &Security, broker: &HostPort) -> String {
    let clock = Clock::real();
    let began = clock.now();
    let admin = Admin::new(
        vec![broker.clone()],
        security.named("stranger"),
        clock.clone(),
    )
    .with_call_timeout(Duration::from_secs(10));
    let error = admin.describe_cluster().await.unwrap_err().to_string();
    eprintln!("  {error}");
    assert!(clock.now().since(began) < Duration::from_secs(9), "{error}");
    error
}

pub(crate) fn tls(secured: &SecuredCluster) -> TlsSettings {
    let parts = secured.parts();
    TlsSettings {
        authorities: parts.authority.unwrap(),
        client: parts.certificate,
        verifies_host: true,
    }
}

/// Failures of mutual TLS.
pub(super) async fn assert_certificate_errors(secured: &SecuredCluster) {
    let broker = secured.broker();
    let valid = tls(secured);
    let security = |settings: &TlsSettings| Security::new(Some(settings), None).unwrap();
    let without = admin_error(
        &security(&TlsSettings {
            client: None,
            ..valid.clone()
        }),
        &broker,
    )
    .await;
    assert!(
        without.contains(
            "rejected the TLS connection with alert CertificateRequired: a client certificate is \
             required"
        ),
        "{without}"
    );
    let certified = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let stranger = TlsSettings {
        authorities: certified.cert.pem(),
        ..valid.clone()
    };
    assert!(
        admin_error(&security(&stranger), &broker)
            .await
            .ends_with("is not signed by a trusted CA")
    );
    let unknown = ClientCertificate {
        chain: certified.cert.pem(),
        key: Secret::new(certified.signing_key.serialize_pem()),
    };
    let unknown = admin_error(
        &security(&TlsSettings {
            client: Some(unknown),
            ..valid.clone()
        }),
        &broker,
    )
    .await;
    assert!(
        unknown.contains("the client certificate was not accepted"),
        "{unknown}"
    );

    let stream = TcpStream::connect((&*broker.host, broker.port))
        .await
        .unwrap();
    let elsewhere = security(&valid)
        .secure(stream, "broker.example", &StrBytes::from_static_str("test"))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        elsewhere.contains("does not match the host name") && elsewhere.contains("127.0.0.1"),
        "{elsewhere}"
    );
    let plain =
        Admin::new(vec![broker.clone()], "plain", Clock::real()).with_retry_timeout(Duration::ZERO);
    let plain = plain.describe_cluster().await.unwrap_err().to_string();
    assert!(
        plain.contains("TLS") || plain.contains("closed the connection"),
        "{plain}"
    );
}

/// Failures of SASL without TLS.
pub(super) async fn assert_password_errors(secured: &SecuredCluster) {
    let broker = secured.broker();
    let valid = secured.parts().credentials.unwrap();
    let security = |credentials: Credentials| Security::new(None, Some(credentials)).unwrap();
    let wrong = security(Credentials {
        password: Secret::new("wrong-pencil"),
        ..valid.clone()
    });
    let error = admin_error(&wrong, &broker).await;
    assert!(
        error.ends_with(
            "rejected the credentials: Authentication failed: Invalid username or password"
        ),
        "{error}"
    );
    assert_send_fails(
        &wrong,
        &broker,
        "Authentication failed: Invalid username or password",
    )
    .await;
    let other = security(Credentials {
        mechanism: Mechanism::ScramSha256,
        ..valid
    });
    assert!(
        admin_error(&other, &broker)
            .await
            .ends_with("does not support the SASL mechanism SCRAM-SHA-256; it offers PLAIN")
    );
    let certified = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let in_tls = Security::new(
        Some(&TlsSettings {
            authorities: certified.cert.pem(),
            client: None,
            verifies_host: true,
        }),
        None,
    )
    .unwrap();
    let admin = Admin::new(vec![broker.clone()], in_tls.named("in-tls"), Clock::real())
        .with_retry_timeout(Duration::ZERO);
    let error = admin.describe_cluster().await.unwrap_err().to_string();
    assert!(
        error.contains("during the TLS handshake (the listener may not use TLS)"),
        "{error}"
    );
    let (code, diagnosis) = secured.trace(None, false);
    assert_eq!(
        code,
        Some(3),
        "a client that does not log in: {diagnosis:#}"
    );
}

/// Failures of SASL over TLS.
pub(super) async fn assert_sasl_ssl_errors(secured: &SecuredCluster) {
    let broker = secured.broker();
    let valid = secured.parts().credentials.unwrap();
    let mechanism = valid.mechanism.name();
    let wrong = Credentials {
        password: Secret::new("wrong-pencil"),
        ..valid
    };
    let wrong = Security::new(Some(&tls(secured)), Some(wrong)).unwrap();
    let expected = format!(
        "Authentication failed during authentication due to invalid credentials with SASL \
         mechanism {mechanism}"
    );
    assert!(
        admin_error(&wrong, &broker)
            .await
            .ends_with(&format!("rejected the credentials: {expected}"))
    );
    assert_send_fails(&wrong, &broker, &expected).await;
    let properties = secured.client_properties().replace(
        secured.parts().credentials.unwrap().password.expose(),
        "wrong-pencil",
    );
    let (code, diagnosis) = secured.trace(Some(&properties), false);
    assert_eq!(code, Some(3), "{diagnosis:#}");
    let text = diagnosis.to_string();
    assert!(
        text.contains(&expected) && !text.contains("wrong-pencil"),
        "{diagnosis:#}"
    );
}

#[derive(Debug)]
struct NoopObserver;

impl ClientObserver for NoopObserver {
    fn event(&self, _: Moment, _: &ClientEvent) {}
    fn delivered(&self, _: Moment, _: &BatchDelivery<'_>) {}
}

/// Asserts that a rejected producer fails a send that waits for metadata long before
/// `max.block.ms`.
async fn assert_send_fails(security: &Security, broker: &HostPort, expected: &str) {
    let clock = Clock::real();
    let config = ProducerConfig::from_properties(&BTreeMap::new()).unwrap();
    let producer = Producer::start(
        config,
        vec![broker.clone()],
        security.named("stranger"),
        clock.clone(),
        1,
        Arc::new(NoopObserver),
    );
    let topic = TopicName::from("orders");
    let record = Record {
        topic: &topic,
        partition: None,
        key: None,
        value: Some(b"x"),
        headers: Headers::default(),
        timestamp_ms: 0,
        mark: 0,
        number: 0,
    };
    let began = clock.now();
    let failure = producer.send(&record).await.unwrap_err();
    assert_eq!(
        (failure.kind.as_str(), failure.text.as_str()),
        ("SaslAuthenticationException", expected)
    );
    assert!(clock.now().since(began) < Duration::from_secs(10));
    producer.close(Duration::ZERO).await;
}
