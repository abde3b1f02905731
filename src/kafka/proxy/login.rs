//! The broker's side of SASL, for clients that authenticate to the proxy instead of to the cluster.
//!
//! It accepts any user, token and PLAIN password. SCRAM makes the server prove that it knows the password, so there it needs the client's.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, SaslAuthenticateResponse, SaslHandshakeResponse};
use kafka_protocol::protocol::StrBytes;

use super::model::Call;
use super::reader::FieldReader;
use super::request::{Header, has_version};
use crate::clock::Moment;
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::frame::{encode_response, with_length};
use crate::kafka::wire::names::api_name;
use crate::kafka::wire::scram::{ScramHash, ScramKeys};

/// The mechanisms with one message, and the response to it.
const SIMPLE: [(&str, &str); 3] = [("PLAIN", ""), ("OAUTHBEARER", ""), ("AWS_MSK_IAM", r#"{"version":"2020_10_22","request-id":"chaos"}"#)];

const SCRAM: [(&str, ScramHash); 2] = [("SCRAM-SHA-256", ScramHash::Sha256), ("SCRAM-SHA-512", ScramHash::Sha512)];

/// The proxy protects nothing, so its salt and its part of the nonce need not be random.
const SALT: &str = "chaos";
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();

const WRONG_PASSWORD: &str = "SCRAM needs the application's password; give it to chaos in KAFKA_SASL_PASSWORD";

/// By default, clients need not authenticate, and cannot use SCRAM.
#[derive(Debug, Default)]
pub(crate) struct LoginPolicy {
    is_required: bool,
    /// As `connections.max.reauth.ms`.
    session: Option<Duration>,
    /// The keys of each mechanism.
    scram: Vec<(&'static str, ScramKeys)>,
}

impl LoginPolicy {
    pub(crate) fn required(password: &str, session: Option<Duration>) -> Self {
        let keys =
            |(mechanism, hash): (_, ScramHash)| (mechanism, ScramKeys::new(hash, &hash.salted(password, SALT.as_bytes(), ITERATIONS)));
        Self { is_required: true, session, scram: SCRAM.map(keys).into() }
    }

    pub(crate) fn optional(self) -> Self {
        Self { is_required: false, ..self }
    }
}

#[derive(Debug)]
enum LoginStage {
    Anonymous,
    /// The response to the client's only message.
    Simple(&'static str),
    /// The index of the mechanism's keys.
    ScramFirst(usize),
    /// The same, and the messages so far.
    ScramLast(usize, String),
    /// Until this time, if the session is limited.
    Authenticated(Option<Moment>),
}

/// The authentication of one connection.
#[derive(Debug)]
pub(crate) struct Login {
    policy: Arc<LoginPolicy>,
    stage: LoginStage,
}

impl Login {
    pub(crate) fn new(policy: Arc<LoginPolicy>) -> Self {
        Self { policy, stage: LoginStage::Anonymous }
    }

    /// A broker closes the connection at such a request.
    pub(super) fn has_expired(&self, call: &Call) -> bool {
        matches!(self.stage, LoginStage::Authenticated(Some(until)) if call.sent_at > until) && call.api != ApiKey::SaslHandshake as i16
    }

    /// The response to a SASL request. `None`: the request is for the broker.
    pub(super) fn respond(&mut self, call: &Call, header: &Header) -> Result<Option<Bytes>, String> {
        let Call { version, correlation_id, .. } = *call;
        let invalid = || format!("a {} request of version {version} is invalid", api_name(call.api));
        match ApiKey::try_from(call.api) {
            Ok(ApiKey::SaslHandshake) if has_version::<SaslHandshakeResponse>(version) => {
                let mechanism = FieldReader::new(header.rest.clone(), false).and_then(|mut body| body.text()).ok_or_else(invalid)?;
                encode_response(correlation_id, version, &self.handshake(&mechanism)).map(Some)
            }
            Ok(ApiKey::SaslAuthenticate) if has_version::<SaslAuthenticateResponse>(version) => {
                let token = FieldReader::new(header.rest.clone(), version >= 2).and_then(|mut body| body.bytes()).ok_or_else(invalid)?;
                let response = match self.exchange(&token, call.sent_at) {
                    Ok(token) => SaslAuthenticateResponse::default().with_auth_bytes(token.into()),
                    Err(why) => SaslAuthenticateResponse::default()
                        .with_error_code(ErrorCode::SASL_AUTHENTICATION_FAILED.0)
                        .with_error_message(Some(StrBytes::from_static_str(why))),
                };
                let session = self.policy.session.filter(|_| version > 0 && matches!(self.stage, LoginStage::Authenticated(_)));
                let response = response.with_session_lifetime_ms(session.map_or(0, |session| session.as_millis() as i64));
                encode_response(correlation_id, version, &response).map(Some)
            }
            Ok(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) => Err(invalid()),
            Ok(ApiKey::ApiVersions) => Ok(None),
            _ if self.policy.is_required && !matches!(self.stage, LoginStage::Authenticated(_)) => {
                Err(format!("it sent {} without SASL authentication; make `security` match its security.protocol", api_name(call.api)))
            }
            _ => Ok(None),
        }
    }

    /// The frame that answers a token without a request header, as clients send them after a SaslHandshake of version 0.
    pub(super) fn respond_to_token(&mut self, token: &[u8], now: Moment) -> Result<Bytes, String> {
        Ok(with_length(self.exchange(token, now)?.as_bytes()))
    }

    fn handshake(&mut self, mechanism: &str) -> SaslHandshakeResponse {
        let simple = SIMPLE.iter().find(|(name, _)| *name == mechanism).map(|(_, response)| LoginStage::Simple(response));
        let stage = simple.or_else(|| self.policy.scram.iter().position(|(name, _)| *name == mechanism).map(LoginStage::ScramFirst));
        let error_code = if stage.is_some() { 0 } else { ErrorCode::UNSUPPORTED_SASL_MECHANISM.0 };
        self.stage = stage.unwrap_or(LoginStage::Anonymous);
        let offered = SIMPLE.iter().map(|(name, _)| *name).chain(self.policy.scram.iter().map(|(name, _)| *name));
        SaslHandshakeResponse::default().with_error_code(error_code).with_mechanisms(offered.map(StrBytes::from_static_str).collect())
    }

    fn exchange(&mut self, token: &[u8], now: Moment) -> Result<String, &'static str> {
        const MALFORMED: &str = "the SCRAM message is malformed";
        let token = String::from_utf8_lossy(token);
        let response = match std::mem::replace(&mut self.stage, LoginStage::Anonymous) {
            LoginStage::Anonymous | LoginStage::Authenticated(_) => return Err("SaslHandshake must come first"),
            LoginStage::Simple(response) => response.to_owned(),
            LoginStage::ScramFirst(index) => {
                let bare = token.splitn(3, ',').nth(2).ok_or(MALFORMED)?;
                let nonce = bare.split(',').find_map(|part| part.strip_prefix("r=")).ok_or(MALFORMED)?;
                let first = format!("r={nonce}{SALT},s={},i={ITERATIONS}", BASE64.encode(SALT));
                self.stage = LoginStage::ScramLast(index, format!("{bare},{first}"));
                return Ok(first);
            }
            LoginStage::ScramLast(index, earlier) => {
                let (keys, (without_proof, proof)) = (&self.policy.scram[index].1, token.rsplit_once(",p=").ok_or(MALFORMED)?);
                let messages = format!("{earlier},{without_proof}");
                if BASE64.encode(keys.client_proof(&messages)) != proof {
                    return Err(WRONG_PASSWORD);
                }
                format!("v={}", BASE64.encode(keys.server_signature(&messages)))
            }
        };
        self.stage = LoginStage::Authenticated(self.policy.session.map(|session| now + session));
        Ok(response)
    }
}
