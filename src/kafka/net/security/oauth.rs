//! Obtains OAUTHBEARER tokens from a command, a file or the client credentials grant (RFC 6749, KIP-768), and shares them between
//! connections.

use std::sync::{Arc, Once, Weak};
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
use super::token_command::{self, Token, is_token, seconds};
use crate::clock::{Clock, Moment};

const TIMEOUT: Duration = Duration::from_secs(4);
/// The share of its lifetime for which a token is reused: Java's default `sasl.login.refresh.window.factor`.
const LIFETIME_SHARE: f64 = 0.8;
/// A command runs again after this share of the time for which its token is reused, so that no connection waits for it.
const REFRESH_SHARE: f64 = 0.75;
/// How long a failure, or a token without a known lifetime, is reused.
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
}

pub(super) enum TokenOrigin {
    Grant(Box<Grant>),
    /// A shell command.
    Command(Secret),
    File(String),
}

#[derive(derive_more::Debug)]
// Shows nothing, because even the URL may hold a key.
#[debug("TokenSource")]
pub(super) struct TokenSource {
    origin: TokenOrigin,
    /// SASL extensions (KIP-342), such as Confluent Cloud's `logicalCluster`.
    extensions: Vec<(String, Secret)>,
    clock: Clock,
    /// The last outcome, and until when it is reused. Locked during a request, so that concurrent connections share it.
    cached: Mutex<Option<(Moment, Result<Secret, String>)>>,
    refresher: Once,
}

impl TokenSource {
    pub(super) fn new(origin: TokenOrigin, extensions: Vec<(String, Secret)>, clock: Clock) -> Self {
        Self { origin, extensions, clock, cached: Mutex::new(None), refresher: Once::new() }
    }

    pub(super) fn is_grant(&self) -> bool {
        matches!(self.origin, TokenOrigin::Grant(_))
    }

    /// The client's first SASL message (RFC 7628), with a current token.
    pub(super) async fn first_message(self: &Arc<Self>) -> Result<Secret, HandshakeError> {
        let mut cached = self.cached.lock().await;
        let (until, outcome) = match cached.take_if(|(until, _)| self.clock.now() < *until) {
            Some(current) => current,
            None => self.fetch().await,
        };
        *cached = Some((until, outcome.clone()));
        let token = outcome.map_err(HandshakeError::Token)?;
        let reused_for = until.since(self.clock.now());
        if matches!(self.origin, TokenOrigin::Command(_)) && reused_for > RETRY_AFTER {
            self.refresher.call_once(|| start_refresher(Arc::downgrade(self), reused_for));
        }
        let extensions = self.extensions.iter().map(|(name, value)| format!("{name}={}\u{1}", value.expose()));
        Ok(Secret::new(format!("n,,\u{1}auth=Bearer {}\u{1}{}\u{1}", token.expose(), extensions.collect::<String>())))
    }

    async fn fetch(&self) -> (Moment, Result<Secret, String>) {
        let began = self.clock.now();
        let now = self.clock.wall_time_of(began).try_into().unwrap_or_default();
        let token = match &self.origin {
            TokenOrigin::Grant(grant) => grant.token().await,
            TokenOrigin::Command(script) => token_command::run(script, now).await.map_err(|reason| format!("the token command {reason}")),
            TokenOrigin::File(path) => token_command::read_file(path, now).map_err(|reason| format!("the token file {path} {reason}")),
        };
        match token {
            Ok((token, Some(lifetime))) => (began + lifetime.mul_f64(LIFETIME_SHARE), Ok(token)),
            other => (self.clock.now() + RETRY_AFTER, other.map(|(token, _)| token)),
        }
    }
}

/// Replaces the token before it is due, for as long as its source exists. It has a thread, because the source outlives any one runtime.
/// If the refresh fails, the next connection that needs a new token tries it, and reports the error.
fn start_refresher(source: Weak<TokenSource>, mut reused_for: Duration) {
    let refresh = async move {
        loop {
            tokio::time::sleep(reused_for.max(RETRY_AFTER).mul_f64(REFRESH_SHARE)).await;
            let Some(source) = source.upgrade() else { return };
            let (until, outcome) = source.fetch().await;
            reused_for = until.since(source.clock.now());
            if outcome.is_ok() {
                *source.cached.lock().await = Some((until, outcome));
            }
        }
    };
    let work = move || tokio::runtime::Builder::new_current_thread().enable_all().build().map(|runtime| runtime.block_on(refresh));
    if let Err(error) = std::thread::Builder::new().name("chaos-tokens".to_owned()).spawn(work) {
        tracing::warn!(%error, "tokens are refreshed only when a connection needs one");
    }
}

impl Grant {
    async fn token(&self) -> Result<Token, String> {
        let response = tokio::time::timeout(TIMEOUT, exchange(&self.url, self.tls.as_ref(), self.request())).await;
        let response = response.unwrap_or_else(|_| Err(format!("did not respond within {TIMEOUT:?}")));
        let authority = self.url.authority().map_or("", |authority| authority.as_str());
        let failed = |reason| format!("the token endpoint {authority}{} {reason}", self.url.path());
        response.and_then(|(status, body)| read_token(status, &body)).map_err(failed)
    }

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

fn read_token(status: StatusCode, body: &[u8]) -> Result<Token, String> {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    if !status.is_success() {
        let code = ERRORS.into_iter().find(|code| json["error"] == *code).map(|code| format!(" ({code})")).unwrap_or_default();
        return Err(format!("returned HTTP {status}{code}"));
    }
    let token = json["access_token"].as_str().filter(|token| is_token(token)).ok_or("returned no valid `access_token`")?;
    Ok((Secret::new(token), seconds(&json["expires_in"])))
}
