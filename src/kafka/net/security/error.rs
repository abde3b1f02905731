//! Why a connection cannot be made as securely as asked for: settings that do not fit, and brokers that refuse or are refused.

use std::io;

use tokio_rustls::rustls;
use tokio_rustls::rustls::CertificateError;

use super::scram::ScramError;
use super::verifier::Unverifiable;
use crate::kafka::event::Failure;
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::frame::WireError;

/// Settings that cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecurityError {
    /// A text without a PEM section of the kind that is needed, or with a broken one.
    #[error("{what} cannot be read as PEM: {reason}")]
    Pem {
        /// What it was to be.
        what: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// A certificate without its key, or a key that is not its.
    #[error("the client's certificate and key cannot be used: {0}")]
    ClientCertificate(rustls::Error),
    /// There are no usable CA certificates.
    #[error("{0}")]
    Truststore(String),
}

/// Why a connection did not come to be ready: TLS or SASL failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// The connection ended while TLS was agreed on. So does one to a listener without TLS, to which the client's greeting is a request of absurd size.
    #[error("closed the connection during the TLS handshake (the listener may not use TLS): {0}")]
    TlsClosed(io::Error),
    /// What came is not TLS.
    #[error("did not respond with TLS; check whether the listener is plaintext")]
    NotTls,
    /// No trusted authority has signed the broker's certificate.
    #[error("presented a certificate that is not signed by a trusted CA")]
    UnknownAuthority,
    /// The broker's certificate is for other names.
    #[error("presented a certificate that does not match the host name: {0}")]
    WrongHost(String),
    /// The broker's certificate is out of its time.
    #[error("presented a certificate that is expired or not yet valid: {0}")]
    OutOfTime(String),
    /// The broker ended the handshake, or refused the client's certificate behind it.
    #[error("rejected the TLS connection with alert {0}{hint}", hint = alert_hint(.0))]
    Alert(String),
    /// Anything else that TLS found wrong.
    #[error("failed TLS negotiation: {0}")]
    Tls(String),
    /// The connection ended while SASL went on.
    #[error("closed the connection during SASL: {0}")]
    SaslClosed(io::Error),
    /// The broker does not have the mechanism.
    #[error("does not support the SASL mechanism {mechanism}; it offers {offered}", offered = list(.offered))]
    MechanismRefused {
        /// Which was asked for.
        mechanism: &'static str,
        /// Which it has.
        offered: Vec<String>,
    },
    /// The broker does not speak SASL on this listener, or refused to begin.
    #[error("rejected the SASL handshake: {0}; check whether the listener uses SASL")]
    SaslRefused(ErrorCode),
    /// The broker does not accept the credentials.
    #[error("rejected the credentials: {0}")]
    Denied(String),
    /// The broker's part of SCRAM is not right.
    #[error("cannot be authenticated: {0}")]
    Scram(#[from] ScramError),
    /// A message that cannot be read or made.
    #[error("violated the protocol during SASL authentication: {0}")]
    Wire(#[from] WireError),
    /// A listener without TLS was expected, and what came looks like TLS.
    #[error("responded with TLS; the listener is not plaintext")]
    UnexpectedTls,
    /// The certificate is of a kind that cannot be verified.
    #[error("presented {0}")]
    UnsupportedCertificate(String),
    /// No OAuth token could be obtained.
    #[error("requires an OAuth token, but the token endpoint {0}")]
    Token(String),
}

impl HandshakeError {
    /// Whether trying again as before cannot help: what Java calls an `AuthenticationException`. A connection that merely ended is none.
    #[must_use]
    pub fn is_authentication(&self) -> bool {
        !matches!(self, Self::TlsClosed(_) | Self::SaslClosed(_) | Self::Wire(_))
    }

    /// The failure of those who wait for the connection, in the Java client's words.
    #[must_use]
    pub fn to_failure(&self) -> Failure {
        let (kind, code, text) = match self {
            Self::MechanismRefused { .. } => {
                ("UnsupportedSaslMechanismException", Some(ErrorCode::UNSUPPORTED_SASL_MECHANISM), format!("The broker {self}"))
            }
            Self::Denied(text) => ("SaslAuthenticationException", Some(ErrorCode::SASL_AUTHENTICATION_FAILED), text.clone()),
            Self::Scram(_) | Self::SaslRefused(_) | Self::Token(_) => ("SaslAuthenticationException", None, format!("The broker {self}")),
            _ => ("SslAuthenticationException", None, format!("SSL handshake failed: the broker {self}")),
        };
        Failure { kind: kind.to_owned(), code, text }
    }

    /// What an error of a TLS stream means.
    #[must_use]
    pub fn of_tls(error: io::Error) -> Self {
        match tls_error(&error) {
            Some(error) => Self::of_rustls(error),
            None => Self::TlsClosed(error),
        }
    }

    fn of_rustls(error: &rustls::Error) -> Self {
        use rustls::Error;
        match error {
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => Self::UnknownAuthority,
            Error::InvalidCertificate(error @ (CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. })) => {
                Self::WrongHost(error.to_string())
            }
            Error::InvalidCertificate(
                error @ (CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. }),
            ) => Self::OutOfTime(error.to_string()),
            Error::InvalidCertificate(CertificateError::Other(other)) if other.0.is::<Unverifiable>() => {
                Self::UnsupportedCertificate(other.0.to_string())
            }
            Error::AlertReceived(alert) => Self::Alert(format!("{alert:?}")),
            Error::InvalidMessage(_) => Self::NotTls,
            other => Self::Tls(other.to_string()),
        }
    }

    /// What an error of a stream that is in use says of authentication: in TLS 1.3 a broker refuses a client's certificate only behind the handshake.
    #[must_use]
    pub fn refusal_in(error: &io::Error) -> Option<Self> {
        if let Some(rustls::Error::AlertReceived(alert)) = tls_error(error) {
            return Some(Self::Alert(format!("{alert:?}")));
        }
        None
    }
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref::<rustls::Error>()
}

fn alert_hint(alert: &str) -> &'static str {
    match alert {
        "CertificateRequired" => ": a client certificate is required",
        "BadCertificate" | "UnknownCA" | "CertificateUnknown" | "CertificateExpired" => ": the client certificate was not accepted",
        _ => "",
    }
}

fn list(offered: &[String]) -> String {
    if offered.is_empty() { "none".to_owned() } else { offered.join(", ") }
}
