//! The SASL exchange (KIP-152) as a state machine: ApiVersions, SaslHandshake, then
//! SaslAuthenticate until both sides are done. `session` does the I/O.
//!
//! As in Java's `SaslClientAuthenticator`, the exchange precedes a ready connection, whose user
//! then sends ApiVersions again.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::{Request, StrBytes};

use super::error::HandshakeError;
use super::scram::{SaltedCache, Scram, ScramError, nonce};
use super::secret::Secret;
use crate::wire::error::ErrorCode;
use crate::wire::frame::{WireError, correlation_id_of, decode_response, encode_request};
use crate::wire::producer_messages::{
    API_VERSIONS_VERSION_MAX, DecodedApiVersions, decode_api_versions, encode_api_versions,
};
use crate::wire::scram::ScramHash;
use chaos_common::masking::Masker;

/// The only version that wraps tokens in Kafka requests. Supported since Kafka 1.0.
const HANDSHAKE_VERSION: i16 = 1;
/// As in Java, re-authentication uses the highest correlation IDs, which distinguish its responses
/// from those still in flight.
const REAUTHENTICATION_IDS_FROM: i32 = i32::MAX - 7;
/// Kafka's name of the token mechanism. The public [`Mechanism`] lists only those that use a
/// password.
pub(super) const OAUTHBEARER: &str = "OAUTHBEARER";

/// A password-based SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mechanism {
    /// PLAIN. Sends the password itself, so it needs TLS or a trusted network.
    Plain,
    /// SCRAM with SHA-256.
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
}

impl Mechanism {
    /// Every mechanism.
    pub const ALL: [Self; 3] = [Self::Plain, Self::ScramSha256, Self::ScramSha512];

    /// The value of `sasl.mechanism`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }

    /// Parses a value of `sasl.mechanism`.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|mechanism| mechanism.name() == name)
    }
}

/// A user name and password.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The SASL mechanism to authenticate with.
    pub mechanism: Mechanism,
    /// The user's name.
    pub user: String,
    /// The user's password.
    pub password: Secret,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Proof<'a> {
    Password(&'a Credentials, &'a SaltedCache),
    /// The first OAUTHBEARER message, which holds the token.
    Bearer(&'a Secret),
}

impl Proof<'_> {
    fn mechanism(self) -> &'static str {
        match self {
            Self::Password(credentials, _) => credentials.mechanism.name(),
            Self::Bearer(_) => OAUTHBEARER,
        }
    }
}

#[derive(Debug)]
pub(super) enum LoginStep {
    /// Send this frame and wait for the response.
    Send(BytesMut),
    /// Both sides are authenticated. The broker may limit the session's lifetime (KIP-368).
    Done { lifetime: Option<Duration> },
}

#[derive(Debug)]
pub(super) struct Login<'a> {
    proof: Proof<'a>,
    client_id: StrBytes,
    pub(super) correlation_id: i32,
    pub(super) authenticate_version: i16,
    stage: LoginStage<'a>,
}

#[derive(Debug)]
enum LoginStage<'a> {
    Versions { requested: i16 },
    Handshake,
    Plain,
    Bearer,
    ScramFirst(Scram<'a>),
    ScramLast(Scram<'a>),
}

impl<'a> Login<'a> {
    pub(super) fn begin(
        proof: Proof<'a>,
        client_id: &StrBytes,
    ) -> Result<(Self, LoginStep), HandshakeError> {
        let requested = API_VERSIONS_VERSION_MAX;
        let frame = encode_api_versions(0, client_id, requested)?;
        let stage = LoginStage::Versions { requested };
        Ok((
            Self {
                proof,
                client_id: client_id.clone(),
                correlation_id: 0,
                authenticate_version: 0,
                stage,
            },
            LoginStep::Send(frame),
        ))
    }

    /// A re-authentication. It starts with SaslHandshake, the only request that a broker accepts
    /// after the session has expired.
    pub(super) fn reauthenticate(
        proof: Proof<'a>,
        client_id: &StrBytes,
        authenticate_version: i16,
    ) -> Result<(Self, LoginStep), HandshakeError> {
        let client_id = client_id.clone();
        let correlation_id = REAUTHENTICATION_IDS_FROM;
        let mut login = Self {
            proof,
            client_id,
            correlation_id,
            authenticate_version,
            stage: LoginStage::Handshake,
        };
        let step = login.send_handshake()?;
        Ok((login, step))
    }

    pub(super) fn on_response(&mut self, frame: Bytes) -> Result<LoginStep, HandshakeError> {
        if correlation_id_of(&frame) != Some(self.correlation_id) {
            return Err(HandshakeError::SaslRefused(ErrorCode::ILLEGAL_SASL_STATE));
        }
        match std::mem::replace(&mut self.stage, LoginStage::Handshake) {
            LoginStage::Versions { requested } => self.on_api_versions(frame, requested),
            LoginStage::Handshake => self.on_handshake(frame),
            LoginStage::Plain => {
                let (_, lifetime) = self.decode_authenticate(frame)?;
                Ok(LoginStep::Done { lifetime })
            }
            // RFC 7628: a broker rejects a token by responding with a JSON status.
            LoginStage::Bearer => match self.decode_authenticate(frame)? {
                (status, lifetime) if status.is_empty() => Ok(LoginStep::Done { lifetime }),
                (status, _) => Err(HandshakeError::Denied(format!(
                    "invalid OAuth token: {}",
                    String::from_utf8_lossy(&status)
                ))),
            },
            LoginStage::ScramFirst(mut scram) => {
                let (token, _) = self.decode_authenticate(frame)?;
                let last = scram.client_final(text(&token, 'r')?)?;
                self.stage = LoginStage::ScramLast(scram);
                self.send_token(&last)
            }
            LoginStage::ScramLast(scram) => {
                let (token, lifetime) = self.decode_authenticate(frame)?;
                scram.verify(text(&token, 'v')?)?;
                Ok(LoginStep::Done { lifetime })
            }
        }
    }

    fn on_api_versions(
        &mut self,
        frame: Bytes,
        requested: i16,
    ) -> Result<LoginStep, HandshakeError> {
        match decode_api_versions(frame, requested)? {
            DecodedApiVersions::AskAgain(lower) => {
                self.stage = LoginStage::Versions { requested: lower };
                self.correlation_id += 1;
                Ok(LoginStep::Send(encode_api_versions(
                    self.correlation_id,
                    &self.client_id,
                    lower,
                )?))
            }
            DecodedApiVersions::Refused(code) => Err(HandshakeError::SaslRefused(code)),
            DecodedApiVersions::Versions { versions, .. } => {
                let known = versions.highest_common::<SaslHandshakeRequest>();
                let authenticate = versions.highest_common::<SaslAuthenticateRequest>();
                let (Some(HANDSHAKE_VERSION..), Some(version)) = (known, authenticate) else {
                    return Err(HandshakeError::SaslRefused(ErrorCode::UNSUPPORTED_VERSION));
                };
                self.authenticate_version = version;
                self.send_handshake()
            }
        }
    }

    fn send_handshake(&mut self) -> Result<LoginStep, HandshakeError> {
        let mechanism = StrBytes::from_static_str(self.proof.mechanism());
        self.send(
            &SaslHandshakeRequest::default().with_mechanism(mechanism),
            HANDSHAKE_VERSION,
        )
    }

    fn on_handshake(&mut self, frame: Bytes) -> Result<LoginStep, HandshakeError> {
        let response = decode_response::<SaslHandshakeRequest>(frame, HANDSHAKE_VERSION)?;
        match ErrorCode::from_wire(response.error_code) {
            None => {}
            Some(ErrorCode::UNSUPPORTED_SASL_MECHANISM) => {
                let offered = response
                    .mechanisms
                    .iter()
                    .map(ToString::to_string)
                    .collect();
                return Err(HandshakeError::MechanismRefused {
                    mechanism: self.proof.mechanism(),
                    offered,
                });
            }
            Some(code) => return Err(HandshakeError::SaslRefused(code)),
        }
        let (
            Credentials {
                mechanism,
                user,
                password,
            },
            salted,
        ) = match self.proof {
            Proof::Password(credentials, salted) => (credentials, salted),
            Proof::Bearer(message) => {
                self.stage = LoginStage::Bearer;
                return self.send_token(message.expose());
            }
        };
        let hash = match mechanism {
            Mechanism::Plain => {
                self.stage = LoginStage::Plain;
                return self.send_token(&format!("\0{user}\0{}", password.expose()));
            }
            Mechanism::ScramSha256 => ScramHash::Sha256,
            Mechanism::ScramSha512 => ScramHash::Sha512,
        };
        let scram = Scram::new(hash, user, password, salted, nonce()?);
        let first = scram.client_first();
        self.stage = LoginStage::ScramFirst(scram);
        self.send_token(&first)
    }

    /// Decodes a SaslAuthenticate response into its token and the session lifetime.
    fn decode_authenticate(
        &self,
        frame: Bytes,
    ) -> Result<(Bytes, Option<Duration>), HandshakeError> {
        let response =
            decode_response::<SaslAuthenticateRequest>(frame, self.authenticate_version)?;
        if let Some(code) = ErrorCode::from_wire(response.error_code) {
            let password = match self.proof {
                Proof::Password(credentials, _) => Some(credentials.password.expose()),
                Proof::Bearer(message) => message
                    .expose()
                    .split('\u{1}')
                    .find_map(|pair| pair.strip_prefix("auth=Bearer ")),
            };
            let message = response
                .error_message
                .filter(|message| !message.is_empty())
                .map(|message| Masker::new(password).mask(&message).into());
            return Err(HandshakeError::Denied(
                message.unwrap_or_else(|| code.default_message().to_owned()),
            ));
        }
        let lifetime = u64::try_from(response.session_lifetime_ms)
            .ok()
            .filter(|ms| *ms > 0)
            .map(Duration::from_millis);
        Ok((response.auth_bytes, lifetime))
    }

    fn send_token(&mut self, token: &str) -> Result<LoginStep, HandshakeError> {
        let token = Bytes::copy_from_slice(token.as_bytes());
        self.send(
            &SaslAuthenticateRequest::default().with_auth_bytes(token),
            self.authenticate_version,
        )
    }

    fn send<R: Request>(&mut self, request: &R, version: i16) -> Result<LoginStep, HandshakeError> {
        self.correlation_id += 1;
        let frame = encode_request(self.correlation_id, &self.client_id, version, request);
        // The codec's error message could contain the secret being encoded.
        let redact = |error| match error {
            WireError::Encode { api, version, .. } => WireError::Encode {
                api,
                version,
                reason: "a field cannot be encoded".to_owned(),
            },
            other => other,
        };
        Ok(LoginStep::Send(frame.map_err(redact)?))
    }
}

fn text(token: &[u8], first_attribute: char) -> Result<&str, ScramError> {
    std::str::from_utf8(token).map_err(|_| ScramError::Malformed(first_attribute))
}
