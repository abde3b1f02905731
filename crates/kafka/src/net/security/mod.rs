//! Secures connections to brokers with TLS, SASL, both or neither. Called by `connector` and `link`
//! for the producer, and by `rpc` for all other connections.
//!
//! Authentication is part of connecting, so the producer's core sees only its outcome. Settings
//! come from `cli` and `cluster`.

mod client_keys;
mod error;
mod files;
pub mod http;
mod identity;
mod java;
mod oauth;
mod sasl;
mod scram;
mod secret;
mod server;
mod session;
mod store;
mod stream;
#[cfg(test)]
mod tests;
mod tls;
mod token_command;
mod verifier;

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::protocol::StrBytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

pub use error::HandshakeError;
pub(crate) use error::SecurityError;
pub use files::ClientFiles;
pub use identity::Identity;
pub(crate) use java::PropertiesError;
pub use sasl::{Credentials, Mechanism};
pub(crate) use scram::{ScramError, ScramVerifier};
pub use secret::Secret;
pub use server::{ServerTls, TRUSTSTORE_PASSWORD, Truststores};
pub use session::Session;
pub use stream::Stream;
pub use tls::{ClientCertificate, TlsSettings};

use self::session::Sasl;
use self::tls::Tls;
use crate::wire::frame::WireError;

/// How connections are secured. Cheap to clone. `Debug` shows no secrets.
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<Arc<Sasl>>,
    /// The stores of a properties file, as PEM.
    stores: Option<Arc<TlsSettings>>,
    /// The files that the settings were read from.
    source: Option<Arc<ClientFiles>>,
}

/// Kafka's name of a protocol (`security.protocol`).
pub fn protocol(tls: bool, sasl: bool) -> &'static str {
    chaos_common::ids::security_protocol(tls, sasl)
}

/// A stream that is ready for requests.
#[derive(Debug)]
pub struct Secured<S> {
    /// The connection, after the TLS and SASL handshakes.
    pub stream: Stream<S>,
    /// The lifetime of the SASL session, or `None` if unlimited.
    pub lifetime: Option<Duration>,
}

impl Security {
    /// Neither TLS nor SASL.
    #[must_use]
    pub fn plaintext() -> Self {
        Self::default()
    }

    /// TLS, SASL or both.
    ///
    /// # Errors
    /// The certificates or the key are invalid.
    pub fn new(
        tls: Option<&TlsSettings>,
        credentials: Option<Credentials>,
    ) -> Result<Self, SecurityError> {
        let tls = tls
            .map(|settings| Tls::of(settings)?.into_config())
            .transpose()?;
        Ok(Self {
            tls,
            sasl: credentials.map(|credentials| Arc::new(Sasl::password(credentials))),
            ..Self::default()
        })
    }

    /// The settings of the proxy, and those of its clients. The proxy handles TLS and tokens, and
    /// its clients handle passwords.
    pub fn split(&self) -> (Self, Self) {
        if self.uses_oauth() {
            return (self.clone(), Self::default());
        }
        (
            self.without_sasl(),
            Self {
                sasl: self.sasl.clone(),
                ..Self::default()
            },
        )
    }

    pub fn without_sasl(&self) -> Self {
        Self {
            sasl: None,
            ..self.clone()
        }
    }

    pub fn has_sasl(&self) -> bool {
        self.sasl.is_some()
    }

    /// Whether tokens come from a token endpoint, which other programs can ask too.
    pub fn uses_token_endpoint(&self) -> bool {
        matches!(self.sasl.as_deref(), Some(Sasl::OAuth(source)) if source.is_grant())
    }

    /// The TLS settings of a properties file, in a form that other Kafka clients accept.
    pub fn stores(&self) -> Option<&TlsSettings> {
        self.stores.as_deref()
    }

    /// False only if a properties file turns host name verification off.
    pub fn verifies_host(&self) -> bool {
        self.stores().is_none_or(|stores| stores.verifies_host)
    }

    pub fn source(&self) -> Option<&ClientFiles> {
        self.source.as_deref()
    }

    /// The user and password, unless there is no SASL or it uses OAuth.
    pub fn credentials(&self) -> Option<&Credentials> {
        if let Some(Sasl::Password(credentials, _)) = self.sasl.as_deref() {
            Some(credentials)
        } else {
            None
        }
    }

    /// The user that Kafka's default principal builder gives a connection. `None`: a token or a
    /// certificate decides that.
    pub(crate) fn principal(&self) -> Option<&str> {
        let has_certificate = self
            .tls
            .as_ref()
            .is_some_and(|tls| tls.client_auth_cert_resolver.has_certs());
        if self.has_sasl() {
            Some(&self.credentials()?.user)
        } else {
            (!has_certificate).then_some("ANONYMOUS")
        }
    }

    pub fn uses_oauth(&self) -> bool {
        matches!(self.sasl.as_deref(), Some(Sasl::OAuth(_)))
    }

    /// Kafka's name of the protocol (`security.protocol`).
    #[must_use]
    pub fn protocol(&self) -> &'static str {
        protocol(self.tls.is_some(), self.sasl.is_some())
    }

    /// Runs the TLS and then the SASL handshake on a connection to `host`. The caller must apply a
    /// timeout.
    ///
    /// # Errors
    /// Either side rejected the other, or the connection closed.
    pub async fn secure<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        host: &str,
        client_id: &StrBytes,
    ) -> Result<Secured<S>, HandshakeError> {
        let (stream, session) = self.open(stream, host, client_id).await?;
        Ok(Secured {
            stream,
            lifetime: session.map(|session| session.lifetime),
        })
    }

    /// Like `secure`, but returns the SASL session if the broker limits its lifetime.
    pub async fn open<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        host: &str,
        client_id: &StrBytes,
    ) -> Result<(Stream<S>, Option<Session>), HandshakeError> {
        let mut stream = connect_tls(self.tls.as_ref(), stream, host).await?;
        let session = match &self.sasl {
            None => None,
            Some(sasl) => Box::pin(Session::begin(sasl, &mut stream, client_id)).await?,
        };
        Ok((stream, session))
    }

    /// Fetches the OAuth token, if one is needed, so that a slow token endpoint is not mistaken for
    /// a slow broker. A failure is cached, and reported by the connections that follow. Returns
    /// false if they will fail for that reason.
    pub async fn prefetch_token(&self) -> bool {
        match self.sasl.as_deref() {
            Some(Sasl::OAuth(source)) => source.first_message().await.is_ok(),
            _ => true,
        }
    }
}

async fn connect_tls<S: AsyncRead + AsyncWrite + Unpin>(
    config: Option<&Arc<ClientConfig>>,
    stream: S,
    host: &str,
) -> Result<Stream<S>, HandshakeError> {
    let Some(config) = config else {
        return Ok(Stream::Plain(stream));
    };
    let name = ServerName::try_from(host.to_owned())
        .map_err(|error| HandshakeError::Tls(format!("{host}: {error}")))?;
    // The handshakes are boxed, because their state would enlarge every attempt of thousands of
    // plaintext clients.
    let connecting = Box::pin(TlsConnector::from(Arc::clone(config)).connect(name, stream));
    Ok(Stream::Tls(Box::new(
        connecting.await.map_err(HandshakeError::of_tls)?,
    )))
}

/// Whether an invalid frame length is the start of a TLS alert, which means that plaintext was sent
/// to a TLS listener.
pub(crate) fn looks_like_tls(error: &WireError) -> bool {
    matches!(error, WireError::FrameLength(length) if length >> 16 == 0x1503)
}
