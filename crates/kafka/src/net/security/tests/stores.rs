//! Stores written by keytool and OpenSSL (`tests/data/security/generate`), and inline PEM.

use super::super::store::{self, StoreError};
use super::*;

/// A PEM file as a property value continued over several lines.
fn inline(name: &str) -> String {
    text(name).trim().replace('\n', " \\\n  ")
}

#[tokio::test]
async fn every_store_format_completes_mutual_tls() {
    let truststore = |name: &str| {
        format!("ssl.truststore.location={name}\nssl.truststore.password=store-secret")
    };
    let keystore =
        |name: &str| format!("ssl.keystore.location={name}\nssl.keystore.password=store-secret");
    let pem = |key: &str| {
        format!(
            "ssl.keystore.certificate.chain={}\nssl.keystore.key={}\nssl.key.password=key-secret",
            inline("client.pem"),
            inline(key)
        )
    };
    let rows = [
        (
            truststore("truststore.jks"),
            keystore("client.jks") + "\nssl.key.password=key-secret",
        ),
        (truststore("truststore.p12"), keystore("client.p12")),
        (
            "ssl.truststore.location=truststore.jks".to_owned(),
            keystore("client-legacy.p12"),
        ),
        (truststore("ca.pem"), keystore("client-ec.p12")),
        (
            format!("ssl.truststore.certificates={}", inline("ca.pem")),
            pem("client.key"),
        ),
        (
            format!(
                "ssl.truststore.certificates={}",
                text("ca.pem").replace('\n', "")
            ),
            pem("client-aes.key"),
        ),
        (truststore("ca.pem"), pem("client-3des.key")),
    ];
    for (trust, keys) in rows {
        let security = configured(&format!("security.protocol=SSL\n{trust}\n{keys}"))
            .unwrap_or_else(|error| panic!("{keys}: {error}"));
        let server =
            ServerTls::of((text("broker.pem"), text("broker.key"))).with_client_ca(text("ca.pem"));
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
        assert!(
            broker::send_api_versions(secured.stream).await.is_ok(),
            "{keys}"
        );
    }
}

#[test]
fn a_key_comes_with_its_chain() {
    let expected = store::pem::certificates(&(text("client.pem") + &text("ca.pem"))).unwrap();
    for (name, key_password) in [
        ("client.jks", Some("key-secret")),
        ("client-legacy.p12", None),
    ] {
        let keys =
            store::keys(&fixture(name).unwrap(), Some("store-secret"), key_password).unwrap();
        assert!(
            matches!(&keys[..], [entry] if entry.chain == expected),
            "{name}"
        );
    }
}

#[test]
fn truncated_stores_are_rejected() {
    for name in ["client.jks", "client.p12"] {
        let bytes = fixture(name).unwrap();
        for length in 4..bytes.len() {
            assert_eq!(
                store::certificates(&bytes[..length], None),
                Err(StoreError::Corrupt),
                "{name} at {length}"
            );
        }
    }
}

#[test]
fn excessive_iteration_counts_are_rejected() {
    use der::{Decode, Encode};
    let mut pfx = pkcs12::pfx::Pfx::from_der(&fixture("client.p12").unwrap()).unwrap();
    pfx.mac_data.as_mut().unwrap().iterations = i32::MAX;
    assert_eq!(
        store::certificates(&pfx.to_der().unwrap(), Some("x")),
        Err(StoreError::TooManyIterations)
    );
}

#[tokio::test]
async fn the_key_from_the_brokers_ca_is_selected() {
    use super::super::tls::{Tls, pem_key};
    let authority = Authority::new();
    let other = Authority::new();
    let (chain, key) = other.client("other");
    let keys = vec![
        pem_key(&chain, &key, "").unwrap(),
        pem_key(&text("client.pem"), &text("client.key"), "").unwrap(),
    ];
    let tls = Tls {
        keys,
        ..Tls::of(&trusting(&authority)).unwrap()
    }
    .into_config()
    .unwrap();
    let server = ServerTls::of(authority.server(&["localhost"], Validity::Current))
        .with_client_ca(text("ca.pem"));
    let secured = secure(
        &Security {
            tls: Some(tls),
            ..Security::default()
        },
        Broker {
            tls: Some(server),
            ..Broker::default()
        },
        "localhost",
    )
    .await;
    assert!(
        broker::send_api_versions(secured.unwrap().stream)
            .await
            .is_ok()
    );
}

#[test]
fn binary_stores_are_exported_as_pem_for_other_clients() {
    use super::super::tls::Tls;
    let properties = "security.protocol=SSL\nssl.truststore.location=truststore.jks\nssl.keystore.\
                      location=client.p12\nssl.keystore.password=store-secret\nssl.endpoint.\
                      identification.algorithm=";
    let security = configured(properties).unwrap();
    let exported = security.stores().unwrap();
    assert!(exported.authorities.contains(text("ca.pem").trim()) && !exported.verifies_host);
    assert!(
        exported
            .client
            .as_ref()
            .unwrap()
            .chain
            .starts_with(text("client.pem").trim())
    );
    // This also checks that the key matches the certificate.
    Tls::of(exported).unwrap().into_config().unwrap();
}
