//! The server's side of TLS, for the listeners of the proxy, and the truststores with which clients
//! accept it.

use std::io;
use std::sync::{Arc, LazyLock};

use arc_swap::ArcSwap;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{self, ServerConfig};
use tokio_rustls::server::TlsStream;

use super::client_keys;
use super::store::{KeyEntry, jks, pem};

/// Java's default. It protects nothing, since a truststore is public.
pub const TRUSTSTORE_PASSWORD: &str = "changeit";

/// It asks for no client certificate. Clones share the certificate that they present.
#[derive(Clone, derive_more::Debug)]
#[debug("ServerTls")]
pub struct ServerTls {
    config: Arc<ArcSwap<ServerConfig>>,
    /// The first one.
    certificate: CertificateDer<'static>,
}

impl ServerTls {
    /// `text` holds the server's certificate, then those of its issuers, and its unencrypted key.
    pub fn of_pem(text: &str) -> Result<Self, String> {
        let chain = pem::certificates(text).map_err(|error| error.to_string())?;
        let key = pem::private_key(text, "").map_err(|error| error.to_string())?;
        let certificate = chain[0].clone();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let key = client_keys::load(KeyEntry { chain, key }, &provider)
            .map_err(|error| error.to_string())?;
        let builder =
            ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = builder
            .map_err(|error| error.to_string())?
            .with_no_client_auth();
        let config = config.with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
        Ok(Self {
            config: Arc::new(ArcSwap::from_pointee(config)),
            certificate,
        })
    }

    /// Presents the other's certificate from now on, and resumes no earlier session.
    pub fn replace(&self, other: &Self) {
        self.config.store(other.config.load_full());
    }

    /// Whether a client's connection got this certificate.
    pub fn is_peer_of(&self, stream: &super::Stream<TcpStream>) -> bool {
        matches!(
            stream,
            super::Stream::Tls(tls) if tls.get_ref().1.peer_certificates().is_some_and(
                |chain| chain.contains(&self.certificate)
            )
        )
    }

    pub fn is_valid_for(&self, host: std::net::Ipv4Addr) -> bool {
        let name = ServerName::from(std::net::IpAddr::from(host));
        ParsedCertificate::try_from(&self.certificate)
            .and_then(|parsed| rustls::client::verify_server_name(&parsed, &name))
            .is_ok()
    }

    /// An error of the kind `InvalidData` is one of TLS. Any other means that the connection has
    /// ended.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        TlsAcceptor::from(self.config.load_full())
            .accept(stream)
            .await
    }
}

/// A CA together with the system's, so that a program which takes these as its default still
/// reaches its other servers.
#[derive(Debug)]
pub struct Truststores {
    pub pem: String,
    pub jks: Vec<u8>,
}

impl Truststores {
    /// `authority` is PEM.
    pub fn with(authority: &str) -> Result<Self, String> {
        static SYSTEM: LazyLock<Vec<CertificateDer<'static>>> =
            LazyLock::new(|| rustls_native_certs::load_native_certs().certs);
        let all = [
            &pem::certificates(authority).map_err(|error| error.to_string())?[..],
            &SYSTEM,
        ]
        .concat();
        Ok(Self {
            pem: all
                .iter()
                .map(|der| pem::section("CERTIFICATE", der))
                .collect(),
            jks: jks::truststore(&all, TRUSTSTORE_PASSWORD),
        })
    }
}
