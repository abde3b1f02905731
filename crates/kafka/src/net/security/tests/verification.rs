//! Certificates that Java accepts and webpki alone does not.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, GeneralSubtree, IsCa, KeyPair, NameConstraints,
    date_time_ymd,
};

use super::*;

async fn verify(
    trusted: &str,
    certificate: &(String, String),
    host: &str,
) -> Result<(), HandshakeError> {
    let settings = TlsSettings {
        authorities: trusted.to_owned(),
        client: None,
        verifies_host: true,
    };
    let broker = Broker {
        tls: Some(ServerTls::of(certificate.clone())),
        ..Broker::default()
    };
    secure(&Security::new(Some(&settings), None).unwrap(), broker, host)
        .await
        .map(drop)
}

fn named(common_name: &str, alternatives: &[&str]) -> CertificateParams {
    let mut params = CertificateParams::new(
        alternatives
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
    )
    .unwrap();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params
}

#[tokio::test]
async fn the_common_name_counts_only_without_dns_names_and_name_constraints() {
    let authority = Authority::new();
    let rows: [(&str, &[&str], &str, bool); 7] = [
        ("Kafka.example", &[], "kafka.example", true),
        ("kafka.example", &["10.0.0.1"], "kafka.example", true),
        ("*.kafka.example", &[], "b1.kafka.example", true),
        ("*.kafka.example", &[], "a.b1.kafka.example", false),
        ("kafka.example", &[], "other.example", false),
        ("kafka.example", &["other.example"], "kafka.example", false),
        ("127.0.0.1", &[], "127.0.0.1", false),
    ];
    for (name, alternatives, host, is_valid) in rows {
        let outcome = verify(
            &authority.pem(),
            &authority.sign(&named(name, alternatives)),
            host,
        )
        .await;
        assert!(
            matches!(
                (&outcome, is_valid),
                (Ok(()), true) | (Err(HandshakeError::WrongHost(_)), false)
            ),
            "{name} {host}: {outcome:?}"
        );
    }
    let params = named("kafka.example", &[]);
    let untrusted = verify(
        &authority.pem(),
        &Authority::new().sign(&params),
        "kafka.example",
    )
    .await;
    assert!(
        matches!(untrusted, Err(HandshakeError::UnknownAuthority)),
        "{untrusted:?}"
    );
    let mut limited = CertificateParams::default();
    let permitted_subtrees = vec![GeneralSubtree::DnsName("other.example".to_owned())];
    limited.name_constraints = Some(NameConstraints {
        permitted_subtrees,
        excluded_subtrees: vec![],
    });
    let limited = Authority::of(limited);
    let outside = verify(&limited.pem(), &limited.sign(&params), "kafka.example").await;
    assert!(
        matches!(outside, Err(HandshakeError::WrongHost(_))),
        "{outside:?}"
    );
}

#[tokio::test]
async fn a_self_signed_ca_certificate_must_be_trusted_current_and_for_the_host() {
    let self_signed = |until_year| {
        let mut params = named("broker", &["localhost"]);
        let key = KeyPair::generate().unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(until_year, 1, 1);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    };
    let current = self_signed(3001);
    let expired = self_signed(2001);
    verify(&current.0, &current, "localhost").await.unwrap();
    assert!(matches!(
        verify(&current.0, &current, "other").await,
        Err(HandshakeError::WrongHost(_))
    ));
    assert!(matches!(
        verify(&expired.0, &expired, "localhost").await,
        Err(HandshakeError::OutOfTime(_))
    ));
    let other = verify(&expired.0, &current, "localhost").await.unwrap_err();
    assert_eq!(
        other.to_string(),
        "presented a CA certificate as its own; add that certificate to the truststore"
    );
    let without_key = verify(&current.0, &(current.0.clone(), expired.1), "localhost").await;
    assert!(
        matches!(without_key, Err(HandshakeError::UnknownAuthority)),
        "{without_key:?}"
    );
}

#[tokio::test]
async fn version_1_is_accepted_for_clients_and_named_for_brokers() {
    let error = verify(
        &text("ca.pem"),
        &(text("broker-v1.pem"), text("broker.key")),
        "localhost",
    )
    .await
    .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("presented an X.509 version 1 certificate")
            && error.is_authentication(),
        "{error}"
    );
    for (key, matches) in [("client.key", true), ("broker.key", false)] {
        let client = Some(ClientCertificate {
            chain: text("client-v1.pem"),
            key: Secret::new(text(key)),
        });
        assert_eq!(
            Security::new(
                Some(&TlsSettings {
                    authorities: text("ca.pem"),
                    client,
                    verifies_host: true
                }),
                None
            )
            .is_ok(),
            matches
        );
    }
}
