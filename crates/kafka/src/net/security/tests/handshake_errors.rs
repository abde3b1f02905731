//! Tests how each kind of handshake failure is classified.

use tokio::io::AsyncWriteExt;

use super::broker::send_api_versions;
use super::*;

async fn handshake_error(security: &Security, broker: Broker, host: &str) -> HandshakeError {
    secure(security, broker, host).await.unwrap_err()
}

#[tokio::test]
async fn an_invalid_broker_certificate_is_rejected() {
    let authority = Authority::new();
    let other = Authority::new();
    let security = Security::new(Some(&trusting(&authority)), None).unwrap();
    let broker = |certificate| Broker {
        tls: Some(ServerTls::of(certificate)),
        ..Broker::default()
    };
    let rejected =
        async |certificate| handshake_error(&security, broker(certificate), "localhost").await;

    let untrusted = rejected(other.server(&["localhost"], Validity::Current)).await;
    assert!(
        matches!(untrusted, HandshakeError::UnknownAuthority) && untrusted.is_authentication(),
        "{untrusted}"
    );
    let wrong_host = rejected(authority.server(&["broker.example"], Validity::Current)).await;
    assert!(
        matches!(&wrong_host, HandshakeError::WrongHost(text) if text.contains("broker.example")),
        "{wrong_host}"
    );
    for validity in [Validity::Expired, Validity::NotYetValid] {
        let error = rejected(authority.server(&["localhost"], validity)).await;
        assert!(
            matches!(error, HandshakeError::OutOfTime(_)) && error.is_authentication(),
            "{error}"
        );
    }

    let any_host = Security::new(
        Some(&TlsSettings {
            verifies_host: false,
            ..trusting(&authority)
        }),
        None,
    )
    .unwrap();
    let right = broker(authority.server(&["broker.example"], Validity::Current));
    assert!(secure(&any_host, right, "localhost").await.is_ok());
    let untrusted = handshake_error(
        &any_host,
        broker(other.server(&["localhost"], Validity::Current)),
        "localhost",
    )
    .await;
    assert!(
        matches!(untrusted, HandshakeError::UnknownAuthority),
        "the chain is verified for any host: {untrusted}"
    );
}

#[tokio::test]
async fn a_missing_client_certificate_is_reported() {
    let authority = Authority::new();
    let security = Security::new(Some(&trusting(&authority)), None).unwrap();
    let server = ServerTls::of(authority.server(&["localhost"], Validity::Current))
        .with_client_ca(authority.pem());
    // In TLS 1.3, the client completes the handshake before the broker checks its certificate.
    let secured = secure(
        &security,
        Broker {
            tls: Some(server),
            ..Broker::default()
        },
        "localhost",
    )
    .await
    .unwrap();
    let error =
        HandshakeError::refusal_in(&send_api_versions(secured.stream).await.unwrap_err()).unwrap();
    assert_eq!(
        error.to_string(),
        "rejected the TLS connection with alert CertificateRequired: a client certificate is \
         required"
    );
    assert_eq!(error.to_failure().kind, "SslAuthenticationException");
}

#[tokio::test]
async fn a_tls_client_detects_a_plaintext_listener() {
    let security = Security::new(Some(&trusting(&Authority::new())), None).unwrap();
    let client_id = StrBytes::from_static_str("test");
    let (client_end, broker_end) = tokio::io::duplex(1024);
    drop(broker_end);
    let closed = security
        .secure(client_end, "localhost", &client_id)
        .await
        .unwrap_err();
    assert!(
        matches!(closed, HandshakeError::TlsClosed(_)) && !closed.is_authentication(),
        "{closed}"
    );
    let (client_end, mut broker_end) = tokio::io::duplex(1024);
    broker_end
        .write_all(b"\0\0\0\x10 no TLS for you")
        .await
        .unwrap();
    let error = security
        .secure(client_end, "localhost", &client_id)
        .await
        .unwrap_err();
    assert!(matches!(error, HandshakeError::NotTls), "{error}");
}

#[tokio::test]
async fn a_plaintext_client_detects_a_tls_listener() {
    let security = Security::new(None, Some(credentials(Mechanism::Plain, PASSWORD))).unwrap();
    let (client_end, mut broker_end) = tokio::io::duplex(1024);
    broker_end
        .write_all(&[0x15, 3, 3, 0, 2, 2, 80])
        .await
        .unwrap();
    let error = security
        .secure(client_end, "localhost", &StrBytes::from_static_str("test"))
        .await
        .unwrap_err();
    assert!(matches!(error, HandshakeError::UnexpectedTls), "{error}");
}

#[tokio::test]
async fn a_wrong_password_fails_with_the_brokers_message() {
    for mechanism in Mechanism::ALL {
        let security = Security::new(None, Some(credentials(mechanism, "wrong"))).unwrap();
        let error = handshake_error(
            &security,
            Broker::with_sasl(&[mechanism], PASSWORD),
            "localhost",
        )
        .await;
        let message = format!(
            "Authentication failed during authentication due to invalid credentials with SASL \
             mechanism {}",
            mechanism.name()
        );
        assert_eq!(
            error.to_string(),
            format!("rejected the credentials: {message}")
        );
        let failure = error.to_failure();
        assert_eq!(
            (
                failure.kind.as_str(),
                failure.code.map(|code| code.0),
                failure.text
            ),
            ("SaslAuthenticationException", Some(58), message)
        );
    }
}

#[tokio::test]
async fn an_unsupported_mechanism_fails_and_lists_the_supported_ones() {
    let security =
        Security::new(None, Some(credentials(Mechanism::ScramSha512, PASSWORD))).unwrap();
    let broker = Broker::with_sasl(&[Mechanism::Plain, Mechanism::ScramSha256], PASSWORD);
    let error = handshake_error(&security, broker, "localhost").await;
    assert_eq!(
        error.to_string(),
        "does not support the SASL mechanism SCRAM-SHA-512; it offers PLAIN, SCRAM-SHA-256"
    );
    assert_eq!(error.to_failure().kind, "UnsupportedSaslMechanismException");
    let without = handshake_error(&security, Broker::default(), "localhost").await;
    assert!(
        matches!(without, HandshakeError::SaslClosed(_)),
        "{without}"
    );
}

#[tokio::test]
async fn a_broker_with_an_invalid_scram_signature_is_rejected() {
    let security =
        Security::new(None, Some(credentials(Mechanism::ScramSha256, PASSWORD))).unwrap();
    let impostor = Broker {
        is_impostor: true,
        ..Broker::with_sasl(&[Mechanism::ScramSha256], PASSWORD)
    };
    let error = handshake_error(&security, impostor, "localhost").await;
    assert!(
        matches!(error, HandshakeError::Scram(_)) && error.is_authentication(),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_login_above_the_quota_of_new_connections_is_repeated_and_a_wrong_password_is_not() {
    chaos_common::clock::loopback::pace_time();
    for (password, throttled_logins, timeout_s, logins, expected) in [
        (PASSWORD, 2, 600, 3, None),
        (
            "pencil",
            1,
            600,
            2,
            Some(("rejected the credentials", false)),
        ),
        (
            PASSWORD,
            9,
            1,
            1,
            Some((
                "rejected the login for its quota of new connections: [7]: Too many connects",
                true,
            )),
        ),
    ] {
        let broker = Broker {
            throttled_logins,
            ..Broker::with_sasl(&[Mechanism::Plain], PASSWORD)
        };
        let requests = std::sync::Arc::clone(&broker.requests);
        let broker = broker.listen().await;
        let client = Security::new(None, Some(credentials(Mechanism::Plain, password)))
            .unwrap()
            .named("test");
        let outcome = Rpc::connect(
            &broker.address.into(),
            &client,
            Duration::from_secs(timeout_s),
            &Clock::real(),
            &Traffic::default(),
        )
        .await;
        match (outcome, expected) {
            (Ok(_), None) => {}
            (Err(error), Some((text, is_transient))) => {
                assert!(
                    error.to_string().contains(text) && error.is_cut_off() == is_transient,
                    "{error}"
                );
            }
            (outcome, _) => panic!("{outcome:?}"),
        }
        assert_eq!(
            requests
                .lock()
                .unwrap()
                .iter()
                .filter(|api| **api == kafka_protocol::messages::ApiKey::SaslHandshake)
                .count(),
            logins
        );
    }
}
