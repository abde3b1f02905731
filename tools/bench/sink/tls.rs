//! The sink's certificate, and the clients' settings for it.

use std::path::Path;
use std::sync::Arc;

use chaos_kafka::net::security::{Security, TlsSettings};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ServerConfig, version};

use crate::subject::Subject;

const CERTIFICATE: &str = "sink.pem";

/// Writes a new certificate for the clients. The sink has one cipher suite, so that all of them use
/// the same.
pub(super) fn acceptor(files: &Path) -> anyhow::Result<TlsAcceptor> {
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    std::fs::write(files.join(CERTIFICATE), certified.cert.pem())?;
    let provider = CryptoProvider {
        cipher_suites: vec![ring::cipher_suite::TLS13_AES_256_GCM_SHA384],
        ..ring::default_provider()
    };
    let builder = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&version::TLS13])?;
    let key = PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
    Ok(Arc::new(
        builder
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key.into())?,
    )
    .into())
}

pub(super) fn security(files: &Path) -> anyhow::Result<Security> {
    let authorities = std::fs::read_to_string(files.join(CERTIFICATE))?;
    Ok(Security::new(
        Some(&TlsSettings {
            authorities,
            client: None,
            verifies_host: true,
        }),
        None,
    )?)
}

/// The native producer gets [`security`] instead.
pub(super) fn properties(subject: Subject, files: &Path) -> Vec<String> {
    let protocol = "security.protocol=SSL".to_owned();
    let path = files.join(CERTIFICATE).display().to_string();
    match subject {
        Subject::Native => Vec::new(),
        Subject::Librdkafka => vec![protocol, format!("ssl.ca.location={path}")],
        Subject::FranzGo => vec![format!("ssl.ca.location={path}")],
        Subject::Java => vec![
            protocol,
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={path}"),
        ],
    }
}
