//! TLS settings, and the rustls configuration built from them.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore, SupportedCipherSuite};

use super::client_keys::ClientKeys;
use super::error::SecurityError;
use super::secret::Secret;
use super::store::{KeyEntry, StoreError, pem};
use super::verifier::Verifier;

/// TLS settings in PEM form.
#[derive(Clone, Debug)]
pub struct TlsSettings {
    /// The trusted CA certificates, as PEM.
    pub authorities: String,
    /// The client's certificate, for mutual TLS.
    pub client: Option<ClientCertificate>,
    /// Whether the broker's certificate must match the host name (Java's
    /// `ssl.endpoint.identification.algorithm`).
    pub verifies_host: bool,
}

/// A client certificate and its key.
#[derive(Clone, Debug)]
pub struct ClientCertificate {
    /// The certificate chain, as PEM.
    pub chain: String,
    /// The private key, as unencrypted PKCS #8 PEM.
    pub key: Secret,
}

/// Decoded TLS settings, from any store format.
pub(super) struct Tls {
    /// `None` selects the system CAs.
    pub(super) truststore: Option<Vec<CertificateDer<'static>>>,
    pub(super) keys: Vec<KeyEntry>,
    pub(super) verifies_host: bool,
    /// They also determine the TLS versions.
    pub(super) cipher_suites: Vec<SupportedCipherSuite>,
}

impl Tls {
    pub(super) fn of(settings: &TlsSettings) -> Result<Self, SecurityError> {
        let key = |client: &ClientCertificate| pem_key(&client.chain, client.key.expose(), "");
        Ok(Self {
            truststore: Some(pem_truststore(&settings.authorities)?),
            keys: settings.client.iter().map(key).collect::<Result<_, _>>()?,
            verifies_host: settings.verifies_host,
            cipher_suites: rustls::crypto::ring::DEFAULT_CIPHER_SUITES.to_vec(),
        })
    }

    /// The same certificates, and the first key, as PEM.
    pub(super) fn to_pem(&self) -> TlsSettings {
        let certificates = |all: &[CertificateDer<'_>]| {
            all.iter()
                .map(|der| pem::section("CERTIFICATE", der))
                .collect()
        };
        let client = |KeyEntry { chain, key }: &KeyEntry| ClientCertificate {
            chain: certificates(chain),
            key: Secret::new(pem::key_as_pem(key)),
        };
        let trusted = self
            .truststore
            .clone()
            .unwrap_or_else(|| rustls_native_certs::load_native_certs().certs);
        TlsSettings {
            authorities: certificates(&trusted),
            client: self.keys.first().map(client),
            verifies_host: self.verifies_host,
        }
    }

    /// The configuration that connections share. It names its provider, so that no process-wide
    /// default matters.
    pub(super) fn into_config(self) -> Result<Arc<ClientConfig>, SecurityError> {
        let provider = rustls::crypto::CryptoProvider {
            cipher_suites: self.cipher_suites,
            ..rustls::crypto::ring::default_provider()
        };
        let provider = Arc::new(provider);
        let roots = self
            .truststore
            .as_deref()
            .map_or_else(system_roots, roots)?;
        let webpki =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider))
                .build();
        let webpki = webpki.map_err(|error| SecurityError::Truststore(error.to_string()))?;
        let verifier = Verifier {
            webpki,
            truststore: self.truststore.unwrap_or_default(),
            verifies_host: self.verifies_host,
        };
        let keys =
            ClientKeys::new(self.keys, &provider).map_err(SecurityError::ClientCertificate)?;
        let has_suite = |version: &_| {
            provider
                .cipher_suites
                .iter()
                .any(|suite| suite.version() == *version)
        };
        let versions: Vec<_> = rustls::ALL_VERSIONS
            .iter()
            .copied()
            .filter(has_suite)
            .collect();
        let builder =
            ClientConfig::builder_with_provider(provider).with_protocol_versions(&versions);
        let builder = builder
            .map_err(SecurityError::ClientCertificate)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Arc::new(builder.with_client_cert_resolver(Arc::new(keys))))
    }
}

pub(super) fn pem_truststore(text: &str) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    pem::certificates(text).map_err(invalid_pem("the truststore"))
}

pub(super) fn pem_key(chain: &str, key: &str, password: &str) -> Result<KeyEntry, SecurityError> {
    let chain = pem::certificates(chain).map_err(invalid_pem("the client's certificate"))?;
    Ok(KeyEntry {
        chain,
        key: pem::private_key(key, password).map_err(invalid_pem("the client's key"))?,
    })
}

fn invalid_pem(what: &'static str) -> impl Fn(StoreError) -> SecurityError {
    move |error| SecurityError::Pem {
        what,
        reason: error.to_string(),
    }
}

fn roots(truststore: &[CertificateDer<'static>]) -> Result<RootCertStore, SecurityError> {
    let mut roots = RootCertStore::empty();
    for certificate in truststore {
        roots
            .add(certificate.clone())
            .map_err(|error| SecurityError::Pem {
                what: "a CA certificate",
                reason: error.to_string(),
            })?;
    }
    Ok(roots)
}

/// `SSL_CERT_FILE` and `SSL_CERT_DIR` override the system's locations.
fn system_roots() -> Result<RootCertStore, SecurityError> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let why = found
            .errors
            .first()
            .map(|error| format!(" ({error})"))
            .unwrap_or_default();
        let advice = "install ca-certificates or set `ssl.truststore.location`";
        return Err(SecurityError::Truststore(format!(
            "no system CA certificates were found{why}; {advice}"
        )));
    }
    Ok(roots)
}
