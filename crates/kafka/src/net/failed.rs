//! Classifies the error that ended a connection, for producers and for the callers of `rpc`.

use std::io;

use kafka_protocol::messages::ApiKey;

pub(crate) use crate::core::problems::FailedAt;
use crate::net::rpc::RpcError;
use crate::net::security::HandshakeError;
use crate::net::traffic::api_name;

fn handshake_stage(error: &HandshakeError) -> FailedAt {
    match error {
        // A broker that stops, or a proxy in front of one, closes connections at any point.
        HandshakeError::TlsClosed(_) | HandshakeError::SaslClosed(_) => FailedAt::Connect,
        HandshakeError::MechanismRefused { .. }
        | HandshakeError::SaslRefused(_)
        | HandshakeError::Denied(_)
        | HandshakeError::Scram(_)
        | HandshakeError::Wire(_)
        | HandshakeError::Token(_) => FailedAt::Login,
        HandshakeError::NotTls
        | HandshakeError::UnknownAuthority
        | HandshakeError::WrongHost(_)
        | HandshakeError::OutOfTime(_)
        | HandshakeError::Alert(_)
        | HandshakeError::Tls(_)
        | HandshakeError::UnexpectedTls
        | HandshakeError::UnsupportedCertificate(_) => FailedAt::Tls,
    }
}

/// An error without a more specific cause is `Established`. The caller knows whether the connection
/// had come that far.
pub(super) fn io_stage(error: &io::Error) -> (FailedAt, String) {
    let alert = HandshakeError::refusal_in(error);
    match error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<HandshakeError>())
        .or(alert.as_ref())
    {
        Some(cause) => (handshake_stage(cause), format!("the broker {cause}")),
        None if error.kind() == io::ErrorKind::NotFound => (FailedAt::Lookup, error.to_string()),
        None => (FailedAt::Established, error.to_string()),
    }
}

/// `None` if the error is not a failure of the connection. `was_connected`: the broker had
/// responded to ApiVersions.
pub fn rpc_stage(error: &RpcError, was_connected: bool) -> Option<FailedAt> {
    match error {
        RpcError::Connect { source, .. } if source.kind() == io::ErrorKind::NotFound => {
            Some(FailedAt::Lookup)
        }
        RpcError::Handshake { source, .. } => Some(handshake_stage(source)),
        RpcError::TimedOut { doing, .. }
            if was_connected || *doing == api_name(ApiKey::ApiVersions as i16) =>
        {
            Some(FailedAt::RequestTimeout)
        }
        RpcError::Connect { .. } => Some(FailedAt::Connect),
        _ if !was_connected => Some(FailedAt::Connect),
        RpcError::Closed { .. } => Some(FailedAt::Established),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::resolver::unresolved;
    use chaos_common::ids::HostPort;

    #[test]
    fn each_error_has_its_stage_and_message() {
        let handshake = io::Error::other::<HandshakeError>;
        let rows = [
            (
                unresolved(&HostPort::new("broker", 9092)),
                FailedAt::Lookup,
                "broker:9092 did not resolve",
            ),
            (
                handshake(HandshakeError::OutOfTime("Expired".to_owned())),
                FailedAt::Tls,
                "expired or not yet valid: Expired",
            ),
            (
                handshake(HandshakeError::Denied("wrong password".to_owned())),
                FailedAt::Login,
                "wrong password",
            ),
            (
                handshake(HandshakeError::TlsClosed(
                    io::ErrorKind::UnexpectedEof.into(),
                )),
                FailedAt::Connect,
                "during the TLS handshake",
            ),
            (
                io::ErrorKind::ConnectionReset.into(),
                FailedAt::Established,
                "connection reset",
            ),
        ];
        for (error, expected, words) in rows {
            let (at, message) = io_stage(&error);
            assert!(
                at == expected && message.contains(words),
                "{at:?}: {message}"
            );
        }
    }
}
