//! Errors in security settings and in the TLS or SASL handshake.

use std::io;

use tokio_rustls::rustls;
use tokio_rustls::rustls::CertificateError;

use super::scram::ScramError;
use super::verifier::Unverifiable;
use crate::event::Failure;
use crate::wire::error::ErrorCode;
use crate::wire::frame::WireError;

/// Settings that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    /// The text lacks a valid PEM section of the required kind.
    #[error("{what} cannot be read as PEM: {reason}")]
    Pem {
        /// The expected content, such as "the truststore".
        what: &'static str,
        /// Why parsing failed.
        reason: String,
    },
    /// The client's private key is unusable or does not match its certificate.
    #[error("the client's certificate and key cannot be used: {0}")]
    ClientCertificate(rustls::Error),
    /// There are no usable CA certificates.
    #[error("{0}")]
    Truststore(String),
}

/// Why TLS or SASL failed while connecting.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The connection closed during the TLS handshake. A plaintext listener does this, because it
    /// reads the ClientHello as an oversized request.
    #[error("closed the connection during the TLS handshake (the listener may not use TLS): {0}")]
    TlsClosed(io::Error),
    /// The response is not TLS.
    #[error("did not respond with TLS; check whether the listener is plaintext")]
    NotTls,
    /// No trusted authority has signed the broker's certificate.
    #[error("presented a certificate that is not signed by a trusted CA")]
    UnknownAuthority,
    /// The broker's certificate does not match the host name.
    #[error("presented a certificate that does not match the host name: {0}")]
    WrongHost(String),
    /// The broker's certificate is expired or not yet valid.
    #[error("presented a certificate that is expired or not yet valid: {0}")]
    OutOfTime(String),
    /// The broker sent a TLS alert during the handshake, or after it to reject the client's
    /// certificate.
    #[error("rejected the TLS connection with alert {0}{hint}", hint = alert_hint(.0))]
    Alert(String),
    /// Any other TLS error.
    #[error("failed TLS negotiation: {0}")]
    Tls(String),
    /// The connection closed during SASL authentication.
    #[error("closed the connection during SASL: {0}")]
    SaslClosed(io::Error),
    /// The broker does not support the mechanism.
    #[error(
        "does not support the SASL mechanism {mechanism}; it offers {offered}",
        offered = list(.offered)
    )]
    MechanismRefused {
        /// The requested mechanism.
        mechanism: &'static str,
        /// The mechanisms that the broker supports.
        offered: Vec<String>,
    },
    /// The listener does not use SASL, or rejected the SASL handshake.
    #[error("rejected the SASL handshake: {0}; check whether the listener uses SASL")]
    SaslRefused(ErrorCode),
    /// The broker does not accept the credentials.
    #[error(
        "rejected {what}: {0}",
        what = if is_connection_quota(.0) {
            "the login for its quota of new connections"
        } else { "the credentials" }
    )]
    Denied(String),
    /// The broker's SCRAM messages are invalid.
    #[error("cannot be authenticated: {0}")]
    Scram(#[from] ScramError),
    /// A message cannot be encoded or decoded.
    #[error("violated the protocol during SASL authentication: {0}")]
    Wire(#[from] WireError),
    /// A plaintext listener was expected, but the response looks like TLS.
    #[error("responded with TLS; the listener is not plaintext")]
    UnexpectedTls,
    /// The certificate is of a kind that cannot be verified.
    #[error("presented {0}")]
    UnsupportedCertificate(String),
    /// No OAuth token could be obtained.
    #[error("requires an OAuth token, but {0}")]
    Token(String),
}

impl HandshakeError {
    /// Whether this is what Java calls an `AuthenticationException`, which a retry cannot fix. A
    /// closed connection is not one, and neither is a login that was rejected only for the rate of
    /// new connections.
    pub fn is_authentication(&self) -> bool {
        !matches!(
            self,
            Self::TlsClosed(_) | Self::SaslClosed(_) | Self::Wire(_)
        ) && !self.is_throttled()
    }

    /// Amazon MSK with IAM enforces its quota of new connections by rejecting logins. Only the
    /// message differs from a real rejection.
    pub(crate) fn is_throttled(&self) -> bool {
        matches!(self, Self::Denied(message) if is_connection_quota(message))
    }

    /// Converts this to the Java client's exception, for requests that wait for the connection.
    pub(crate) fn to_failure(&self) -> Failure {
        let (kind, code, text) = match self {
            Self::MechanismRefused { .. } => (
                "UnsupportedSaslMechanismException",
                Some(ErrorCode::UNSUPPORTED_SASL_MECHANISM),
                format!("The broker {self}"),
            ),
            Self::Denied(text) => (
                "SaslAuthenticationException",
                Some(ErrorCode::SASL_AUTHENTICATION_FAILED),
                text.clone(),
            ),
            Self::Scram(_) | Self::SaslRefused(_) | Self::Token(_) => (
                "SaslAuthenticationException",
                None,
                format!("The broker {self}"),
            ),
            _ => (
                "SslAuthenticationException",
                None,
                format!("SSL handshake failed: the broker {self}"),
            ),
        };
        Failure {
            kind: kind.to_owned(),
            code,
            text,
        }
    }

    /// Classifies an I/O error of a TLS stream.
    pub fn of_tls(error: io::Error) -> Self {
        match tls_error(&error) {
            Some(error) => Self::of_rustls(error),
            None => Self::TlsClosed(error),
        }
    }

    pub(super) fn of_rustls(error: &rustls::Error) -> Self {
        use rustls::Error;
        match error {
            Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => Self::UnknownAuthority,
            Error::InvalidCertificate(
                error @ (CertificateError::NotValidForName
                | CertificateError::NotValidForNameContext { .. }),
            ) => Self::WrongHost(error.to_string()),
            Error::InvalidCertificate(
                error @ (CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. }),
            ) => Self::OutOfTime(error.to_string()),
            Error::InvalidCertificate(CertificateError::Other(other))
                if other.0.is::<Unverifiable>() =>
            {
                Self::UnsupportedCertificate(other.0.to_string())
            }
            Error::AlertReceived(alert) => Self::Alert(format!("{alert:?}")),
            Error::InvalidMessage(_) => Self::NotTls,
            other => Self::Tls(other.to_string()),
        }
    }

    /// Finds a TLS alert in an error of an established stream. In TLS 1.3, a broker rejects a
    /// client certificate only after the handshake.
    pub(crate) fn refusal_in(error: &io::Error) -> Option<Self> {
        if let Some(rustls::Error::AlertReceived(alert)) = tls_error(error) {
            return Some(Self::Alert(format!("{alert:?}")));
        }
        None
    }
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref::<rustls::Error>()
}

fn is_connection_quota(message: &str) -> bool {
    message.contains("Too many connects")
}

fn alert_hint(alert: &str) -> &'static str {
    match alert {
        "CertificateRequired" => ": a client certificate is required",
        "BadCertificate" | "UnknownCA" | "CertificateUnknown" | "CertificateExpired" => {
            ": the client certificate was not accepted"
        }
        _ => "",
    }
}

fn list(offered: &[String]) -> String {
    if offered.is_empty() {
        "none".to_owned()
    } else {
        offered.join(", ")
    }
}
