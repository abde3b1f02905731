//! The broker's side of SASL, for clients that authenticate to the proxy instead of to the cluster.
//!
//! Until a step changes that, it accepts any user, token and PLAIN password. SCRAM makes the server
//! prove that it knows the password, so there it needs the client's.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD as BASE64, URL_SAFE_NO_PAD};
use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, SaslAuthenticateResponse, SaslHandshakeResponse};
use kafka_protocol::protocol::StrBytes;
use parking_lot::{Mutex, MutexGuard};

use super::model::Call;
use super::request::{Header, has_version};
use crate::wire::error::ErrorCode;
use crate::wire::field_reader::FieldReader;
use crate::wire::frame::{encode_response, with_length};
use crate::wire::names::api_name;
use crate::wire::scram::{ScramHash, ScramKeys};
use chaos_common::clock::Moment;
use chaos_common::ids::AccessEvent;

/// The mechanisms with one message, and the response to it.
const SIMPLE: [(&str, &str); 3] = [
    ("PLAIN", ""),
    ("OAUTHBEARER", ""),
    (
        "AWS_MSK_IAM",
        r#"{"version":"2020_10_22","request-id":"chaos"}"#,
    ),
];

const SCRAM: [(&str, ScramHash); 2] = [
    ("SCRAM-SHA-256", ScramHash::Sha256),
    ("SCRAM-SHA-512", ScramHash::Sha512),
];

/// The proxy protects nothing, so its salt and its part of the nonce need not be random.
const SALT: &str = "chaos";
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();

const WRONG_PASSWORD: &str =
    "SCRAM needs the application's password; give it to chaos in KAFKA_SASL_PASSWORD";

/// The challenge with which a server rejects a token (RFC 7628).
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// By default, clients need not authenticate, and cannot use SCRAM.
#[derive(Debug, Default)]
pub struct LoginPolicy {
    is_required: bool,
    /// As `connections.max.reauth.ms`.
    session: Option<Duration>,
    checks: Mutex<LoginChecks>,
}

/// The part of the policy that steps change.
#[derive(Default, derive_more::Debug)]
#[debug("LoginChecks")]
pub struct LoginChecks {
    /// Each with its keys for the mechanisms of [`SCRAM`].
    passwords: Vec<(String, [ScramKeys; 2])>,
    has_revoked_password: bool,
    /// Every login fails.
    pub is_failing: bool,
    /// When it began to enforce the expiry of tokens, with the Unix time of that moment.
    pub checks_tokens_since: Option<(Moment, Duration)>,
    /// The tokens whose expiry was checked.
    pub tokens: u64,
}

impl LoginChecks {
    pub fn add_password(&mut self, password: &str) {
        let keys = SCRAM.map(|(_, hash)| {
            ScramKeys::new(hash, &hash.salted(password, SALT.as_bytes(), ITERATIONS))
        });
        self.passwords.push((password.to_owned(), keys));
    }

    /// Revokes the passwords that are older than this one.
    pub fn revoke_before(&mut self, password: &str) {
        let older = self
            .passwords
            .iter()
            .position(|(known, _)| known == password)
            .unwrap_or(0);
        self.passwords.drain(..older);
        self.has_revoked_password = true;
    }

    fn accepts_plain(&self, message: &str) -> bool {
        !self.has_revoked_password
            || self
                .passwords
                .iter()
                .any(|(password, _)| message.splitn(3, '\0').nth(2) == Some(password))
    }

    /// How long the token in an OAUTHBEARER message is still valid. `None`: that is not enforced,
    /// or it is no JWT with `exp`.
    fn token_lifetime(&mut self, message: &str, now: Moment) -> Option<Duration> {
        let unix_time = self
            .checks_tokens_since
            .map(|(since, unix_time)| unix_time + now.since(since))?;
        let token = message
            .split('\x01')
            .find_map(|pair| pair.strip_prefix("auth="))?;
        let claims = URL_SAFE_NO_PAD
            .decode(token.split('.').nth(1)?.trim_end_matches('='))
            .ok()?;
        let expiry = serde_json::from_slice::<serde_json::Value>(&claims).ok()?["exp"].as_f64()?;
        self.tokens += 1;
        Some(Duration::from_secs_f64(expiry.clamp(0.0, u32::MAX.into())).saturating_sub(unix_time))
    }
}

impl LoginPolicy {
    pub fn required(password: &str, session: Option<Duration>) -> Self {
        let this = Self {
            is_required: true,
            session,
            ..Self::default()
        };
        this.checks().add_password(password);
        this
    }

    pub fn checks(&self) -> MutexGuard<'_, LoginChecks> {
        self.checks.lock()
    }

    pub fn optional(self) -> Self {
        Self {
            is_required: false,
            ..self
        }
    }
}

#[derive(Debug)]
enum LoginStage {
    Anonymous,
    /// The mechanism, and the response to the client's only message.
    Simple(&'static str, &'static str),
    /// The index of the mechanism's keys.
    ScramFirst(usize),
    /// The same, and the messages so far.
    ScramLast(usize, String),
    /// Until this time, if the session is limited.
    Authenticated(Option<Moment>),
    /// The client must acknowledge the rejection of its token.
    Challenged,
    Rejected,
}

/// The authentication of one connection.
#[derive(Debug)]
pub struct Login {
    policy: Arc<LoginPolicy>,
    stage: LoginStage,
    /// Why the last message was rejected, if a step is the reason.
    pub(super) rejection: Option<AccessEvent>,
}

impl Login {
    pub fn new(policy: Arc<LoginPolicy>) -> Self {
        Self {
            policy,
            stage: LoginStage::Anonymous,
            rejection: None,
        }
    }

    /// A broker closes the connection at such a request.
    pub(super) fn has_expired(&self, call: &Call) -> bool {
        match self.stage {
            LoginStage::Authenticated(Some(until)) => {
                call.sent_at > until && call.api != ApiKey::SaslHandshake as i16
            }
            LoginStage::Challenged => call.api != ApiKey::SaslAuthenticate as i16,
            LoginStage::Rejected => true,
            _ => false,
        }
    }

    /// The response to a SASL request. `None`: the request is for the broker.
    pub(super) fn respond(
        &mut self,
        call: &Call,
        header: &Header,
    ) -> Result<Option<Bytes>, String> {
        let Call {
            version,
            correlation_id,
            ..
        } = *call;
        let invalid = || {
            format!(
                "a {} request of version {version} is invalid",
                api_name(call.api)
            )
        };
        match ApiKey::try_from(call.api) {
            Ok(ApiKey::SaslHandshake) if has_version::<SaslHandshakeResponse>(version) => {
                let mechanism = FieldReader::new(header.rest.clone(), false)
                    .and_then(|mut body| body.text())
                    .ok_or_else(invalid)?;
                encode_response(correlation_id, version, &self.handshake(&mechanism)).map(Some)
            }
            Ok(ApiKey::SaslAuthenticate) if has_version::<SaslAuthenticateResponse>(version) => {
                let token = FieldReader::new(header.rest.clone(), version >= 2)
                    .and_then(|mut body| body.bytes())
                    .ok_or_else(invalid)?;
                let response = match self.exchange(&token, call.sent_at) {
                    Ok(token) => SaslAuthenticateResponse::default().with_auth_bytes(token.into()),
                    Err(why) => SaslAuthenticateResponse::default()
                        .with_error_code(ErrorCode::SASL_AUTHENTICATION_FAILED.0)
                        .with_error_message(Some(StrBytes::from_static_str(why))),
                };
                let response = response.with_session_lifetime_ms(match self.stage {
                    LoginStage::Authenticated(Some(until)) if version > 0 => {
                        (until.micros_from(call.sent_at) / 1_000).max(1)
                    }
                    _ => 0,
                });
                encode_response(correlation_id, version, &response).map(Some)
            }
            Ok(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) => Err(invalid()),
            Ok(ApiKey::ApiVersions) => Ok(None),
            _ if self.policy.is_required && !matches!(self.stage, LoginStage::Authenticated(_)) => {
                Err(format!(
                    "it sent {} without SASL authentication; make `security` match its \
                     security.protocol",
                    api_name(call.api)
                ))
            }
            _ => Ok(None),
        }
    }

    /// The frame that answers a token without a request header, as clients send them after a
    /// SaslHandshake of version 0.
    pub(super) fn respond_to_token(&mut self, token: &[u8], now: Moment) -> Result<Bytes, String> {
        Ok(with_length(self.exchange(token, now)?.as_bytes()))
    }

    fn handshake(&mut self, mechanism: &str) -> SaslHandshakeResponse {
        let simple = SIMPLE
            .iter()
            .find(|(name, _)| *name == mechanism)
            .map(|(name, response)| LoginStage::Simple(name, response));
        let scram = if self.policy.checks().passwords.is_empty() {
            &[][..]
        } else {
            &SCRAM
        };
        let stage = simple.or_else(|| {
            scram
                .iter()
                .position(|(name, _)| *name == mechanism)
                .map(LoginStage::ScramFirst)
        });
        let error_code = if stage.is_some() {
            0
        } else {
            ErrorCode::UNSUPPORTED_SASL_MECHANISM.0
        };
        self.stage = stage.unwrap_or(LoginStage::Anonymous);
        let offered = SIMPLE
            .iter()
            .map(|(name, _)| *name)
            .chain(scram.iter().map(|(name, _)| *name));
        SaslHandshakeResponse::default()
            .with_error_code(error_code)
            .with_mechanisms(offered.map(StrBytes::from_static_str).collect())
    }

    fn exchange(&mut self, token: &[u8], now: Moment) -> Result<String, &'static str> {
        const MALFORMED: &str = "the SCRAM message is malformed";
        let token = String::from_utf8_lossy(token);
        let mut checks = self.policy.checks();
        let mut session = self.policy.session;
        let mut reject = |why| {
            self.rejection = Some(why);
            Err("Authentication failed: Invalid username or password")
        };
        let response = match std::mem::replace(&mut self.stage, LoginStage::Rejected) {
            LoginStage::Anonymous | LoginStage::Authenticated(_) | LoginStage::Rejected => {
                return Err("SaslHandshake must come first");
            }
            LoginStage::Challenged => return Err(INVALID_TOKEN),
            _ if checks.is_failing => return reject(AccessEvent::LoginFailed),
            LoginStage::Simple("PLAIN", _) if !checks.accepts_plain(&token) => {
                return reject(AccessEvent::WrongPassword);
            }
            LoginStage::Simple(mechanism, response) => {
                let lifetime = if mechanism == "OAUTHBEARER" {
                    checks.token_lifetime(&token, now)
                } else {
                    None
                };
                if lifetime == Some(Duration::ZERO) {
                    self.stage = LoginStage::Challenged;
                    self.rejection = Some(AccessEvent::ExpiredToken);
                    return Ok(INVALID_TOKEN.to_owned());
                }
                session = session.into_iter().chain(lifetime).min();
                response.to_owned()
            }
            LoginStage::ScramFirst(index) => {
                let bare = token.splitn(3, ',').nth(2).ok_or(MALFORMED)?;
                let nonce = bare
                    .split(',')
                    .find_map(|part| part.strip_prefix("r="))
                    .ok_or(MALFORMED)?;
                let first = format!("r={nonce}{SALT},s={},i={ITERATIONS}", BASE64.encode(SALT));
                self.stage = LoginStage::ScramLast(index, format!("{bare},{first}"));
                return Ok(first);
            }
            LoginStage::ScramLast(index, earlier) => {
                let (without_proof, proof) = token.rsplit_once(",p=").ok_or(MALFORMED)?;
                let messages = format!("{earlier},{without_proof}");
                let mut known = checks.passwords.iter().map(|(_, keys)| &keys[index]);
                let Some(keys) =
                    known.find(|keys| BASE64.encode(keys.client_proof(&messages)) == proof)
                else {
                    return if checks.has_revoked_password {
                        reject(AccessEvent::WrongPassword)
                    } else {
                        Err(WRONG_PASSWORD)
                    };
                };
                format!("v={}", BASE64.encode(keys.server_signature(&messages)))
            }
        };
        self.stage = LoginStage::Authenticated(session.map(|session| now + session));
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_enforced_token_limits_the_session_and_is_rejected_after_its_expiry() {
        // The Unix time is 1,000 s at the start of the clock.
        let log_in = |is_enforced: bool, claims: &str, second: u64| {
            let mut login = Login::new(Arc::new(LoginPolicy::required("pencil", None)));
            login.policy.checks().checks_tokens_since =
                is_enforced.then_some((Moment(0), Duration::from_secs(1_000)));
            login.handshake("OAUTHBEARER");
            let message = format!(
                "n,,\x01auth=Bearer e30.{}.\x01\x01",
                URL_SAFE_NO_PAD.encode(claims)
            );
            let response = login
                .exchange(message.as_bytes(), Moment(second * 1_000_000))
                .unwrap();
            if let LoginStage::Authenticated(until) = login.stage {
                Ok(until)
            } else {
                Err((response, login.rejection))
            }
        };
        assert_eq!(
            log_in(true, r#"{"exp":1005}"#, 2),
            Ok(Some(Moment(5_000_000)))
        );
        assert_eq!(
            log_in(true, r#"{"exp":1005}"#, 6),
            Err((INVALID_TOKEN.to_owned(), Some(AccessEvent::ExpiredToken)))
        );
        assert_eq!(log_in(false, r#"{"exp":1005}"#, 6), Ok(None));
        assert_eq!(log_in(true, "opaque", 6), Ok(None));
    }
}
