//! Obtains OAUTHBEARER tokens with the client credentials grant (RFC 6749, KIP-768), and shares them between connections.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode, Uri};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio_rustls::rustls::ClientConfig;

use super::error::HandshakeError;
use super::http::exchange;
use super::secret::Secret;
use crate::clock::{Clock, Moment};

const TIMEOUT: Duration = Duration::from_secs(4);
/// The share of its lifetime for which a token is reused: Java's default `sasl.login.refresh.window.factor`.
const LIFETIME_SHARE: f64 = 0.8;
/// How long a failure, or a token without `expires_in`, is reused.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// The errors of RFC 6749. Any other text from the endpoint could echo the secret, so it is not shown.
const ERRORS: [&str; 6] =
    ["invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope"];

pub(super) struct Grant {
    /// Has a host, and no user information.
    pub(super) url: Uri,
    /// `None` for `http:`.
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) client_id: String,
    pub(super) client_secret: Secret,
    pub(super) scope: Option<String>,
    /// SASL extensions (KIP-342), such as Confluent Cloud's `logicalCluster`.
    pub(super) extensions: Vec<(String, Secret)>,
}

#[derive(derive_more::Debug)]
// Shows nothing, because even the URL may hold a key.
#[debug("TokenSource")]
pub(super) struct TokenSource {
    grant: Grant,
    clock: Clock,
    /// The last outcome, and until when it is reused. Locked during a request, so that concurrent connections share it.
    cached: Mutex<Option<(Moment, Result<Secret, String>)>>,
}

impl TokenSource {
    pub(super) fn new(grant: Grant, clock: Clock) -> Self {
        Self { grant, clock, cached: Mutex::new(None) }
    }

    /// The client's first SASL message (RFC 7628), with a current token.
    pub(super) async fn first_message(&self) -> Result<Secret, HandshakeError> {
        let mut cached = self.cached.lock().await;
        let (until, outcome) = match cached.take_if(|(until, _)| self.clock.now() < *until) {
            Some(current) => current,
            None => self.fetch().await,
        };
        *cached = Some((until, outcome.clone()));
        let url = &self.grant.url;
        let authority = url.authority().map_or("", |authority| authority.as_str());
        let token = outcome.map_err(|reason| HandshakeError::Token(format!("{authority}{} {reason}", url.path())))?;
        let extensions = self.grant.extensions.iter().map(|(name, value)| format!("{name}={}\u{1}", value.expose()));
        Ok(Secret::new(format!("n,,\u{1}auth=Bearer {}\u{1}{}\u{1}", token.expose(), extensions.collect::<String>())))
    }

    async fn fetch(&self) -> (Moment, Result<Secret, String>) {
        let began = self.clock.now();
        let response = tokio::time::timeout(TIMEOUT, exchange(&self.grant.url, self.grant.tls.as_ref(), self.grant.request())).await;
        let response = response.unwrap_or_else(|_| Err(format!("did not respond within {TIMEOUT:?}")));
        match response.and_then(|(status, body)| read_token(status, &body)) {
            Ok((token, Some(lifetime))) => (began + lifetime.mul_f64(LIFETIME_SHARE), Ok(token)),
            other => (self.clock.now() + RETRY_AFTER, other.map(|(token, _)| token)),
        }
    }
}

impl Grant {
    fn request(&self) -> hyper::http::Result<Request<Full<Bytes>>> {
        let scope = self.scope.as_deref().map(|scope| ("scope", scope));
        let form =
            form_urlencoded::Serializer::new(String::new()).append_pair("grant_type", "client_credentials").extend_pairs(scope).finish();
        let credentials = BASE64.encode(format!("{}:{}", self.client_id, self.client_secret.expose()));
        Request::post(self.url.path_and_query().map_or("/", |path| path.as_str()))
            .header(HOST, self.url.authority().map_or("", |authority| authority.as_str()))
            .header(AUTHORIZATION, format!("Basic {credentials}"))
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(Full::from(form))
    }
}

/// The token in a response, and its lifetime.
fn read_token(status: StatusCode, body: &[u8]) -> Result<(Secret, Option<Duration>), String> {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    if !status.is_success() {
        let code = ERRORS.into_iter().find(|code| json["error"] == *code).map(|code| format!(" ({code})")).unwrap_or_default();
        return Err(format!("returned HTTP {status}{code}"));
    }
    let token = json["access_token"].as_str().filter(|token| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()));
    let token = token.ok_or("returned no valid `access_token`")?;
    // Some providers send the number as a string.
    let seconds = json["expires_in"].as_u64().or_else(|| json["expires_in"].as_str()?.parse().ok());
    Ok((Secret::new(token), seconds.map(|seconds| Duration::from_secs(seconds.min(u32::MAX.into())))))
}
