//! Obtains OAUTHBEARER tokens from a command, a file or the client credentials grant (RFC 6749,
//! KIP-768), and shares them between connections.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use hyper::Uri;
use parking_lot::{Mutex, MutexGuard};
use reqwest::header::ACCEPT;
use reqwest::{Client, RequestBuilder, StatusCode};
use serde_json::Value;
use tokio_rustls::rustls::ClientConfig;

use super::error::HandshakeError;
use super::http;
use super::secret::Secret;
use super::token_command::{self, Token, is_token, seconds};
use chaos_common::clock::{Clock, Moment};
use chaos_common::retry::{self, Limits};

/// For a token request, including its retries.
const TIMEOUT: Duration = Duration::from_secs(4);
const LIMITS: Limits = Limits {
    retry_for: TIMEOUT,
    timeout: TIMEOUT,
};
const RESPONSE_MIB_MAX: usize = 1;
/// The share of its lifetime after which a token must be replaced: Java's default
/// `sasl.login.refresh.window.factor`.
const LIFETIME_SHARE: f64 = 0.8;
/// A thread replaces it after this share of that time, so that no connection waits for it.
const REFRESH_SHARE: f64 = 0.75;
/// A token states its expiry in whole seconds.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);
/// How long a token without a known lifetime is reused.
const UNKNOWN_LIFETIME: Duration = Duration::from_secs(5);
/// How long a failure is reused. The time doubles with each further one.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);
const FAILURE_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// The errors of RFC 6749. Any other text from the endpoint could echo the secret, so it is not
/// shown.
const ERRORS: [&str; 6] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
];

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
    cache: Mutex<Cache>,
    /// Held during a fetch, so that concurrent connections share it.
    fetching: tokio::sync::Mutex<()>,
    /// Whether the thread that replaces tokens has started.
    has_refresher: OnceLock<bool>,
}

#[derive(Default)]
struct Cache {
    /// The last token. A failure to replace it does not discard it.
    token: Option<CachedToken>,
    /// Of the last fetch.
    failure: Option<Failure>,
}

struct CachedToken {
    secret: Secret,
    replace_at: Moment,
    /// `None`: only the broker knows.
    expires_at: Option<Moment>,
}

struct Failure {
    reason: String,
    backoff: Duration,
    retry_at: Moment,
}

impl Cache {
    fn store(&mut self, began: Moment, now: Moment, fetched: Result<Token, String>) {
        match fetched {
            Ok((secret, lifetime)) => {
                let replace_at = lifetime.map_or(now + UNKNOWN_LIFETIME, |lifetime| {
                    began + lifetime.mul_f64(LIFETIME_SHARE)
                });
                let expires_at = lifetime
                    .map(|lifetime| replace_at.max(began + lifetime.saturating_sub(EXPIRY_MARGIN)));
                self.token = Some(CachedToken {
                    secret,
                    replace_at,
                    expires_at,
                });
                self.failure = None;
            }
            Err(reason) => {
                let backoff = self.failure.as_ref().map_or(FAILURE_BACKOFF, |last| {
                    FAILURE_BACKOFF_MAX.min(2 * last.backoff)
                });
                self.failure = Some(Failure {
                    reason,
                    backoff,
                    retry_at: now + backoff,
                });
            }
        }
    }

    /// What a connection gets. `None`: it must fetch a token.
    fn current(&self, now: Moment, has_refresher: bool) -> Option<Result<Secret, String>> {
        let is_backing_off = self
            .failure
            .as_ref()
            .is_some_and(|failure| now < failure.retry_at);
        if let Some(token) = &self.token
            && token.expires_at.is_none_or(|expires_at| now < expires_at)
        {
            let is_retried_elsewhere = has_refresher && self.failure.is_some();
            let is_usable = now < token.replace_at || is_backing_off || is_retried_elsewhere;
            return is_usable.then(|| Ok(token.secret.clone()));
        }
        let failure = self.failure.as_ref().filter(|_| is_backing_off)?;
        Some(Err(failure.reason.clone()))
    }

    /// How long the refresher waits before its next fetch.
    fn refresh_in(&self, now: Moment) -> Duration {
        match (&self.failure, &self.token) {
            (Some(failure), _) => failure.retry_at.since(now),
            (None, Some(token)) => token
                .replace_at
                .since(now)
                .max(UNKNOWN_LIFETIME)
                .mul_f64(REFRESH_SHARE),
            (None, None) => Duration::ZERO,
        }
    }
}

impl TokenSource {
    pub(super) fn new(
        origin: TokenOrigin,
        extensions: Vec<(String, Secret)>,
        clock: Clock,
    ) -> Self {
        Self {
            origin,
            extensions,
            clock,
            cache: Default::default(),
            fetching: tokio::sync::Mutex::new(()),
            has_refresher: OnceLock::new(),
        }
    }

    pub(super) fn is_grant(&self) -> bool {
        matches!(self.origin, TokenOrigin::Grant(_))
    }

    /// The client's first SASL message (RFC 7628), with a current token.
    pub(super) async fn first_message(self: &Arc<Self>) -> Result<Secret, HandshakeError> {
        let token = self.token().await.map_err(HandshakeError::Token)?;
        let extensions = self
            .extensions
            .iter()
            .map(|(name, value)| format!("{name}={}\u{1}", value.expose()));
        Ok(Secret::new(format!(
            "n,,\u{1}auth=Bearer {}\u{1}{}\u{1}",
            token.expose(),
            extensions.collect::<String>()
        )))
    }

    async fn token(self: &Arc<Self>) -> Result<Secret, String> {
        if let Some(current) = self.current() {
            return current;
        }
        let _fetching = self.fetching.lock().await;
        // Another connection may have fetched one meanwhile.
        if let Some(current) = self.current() {
            return current;
        }
        match self.fetch().await {
            Ok(token) => {
                let refresh_in = self.cache().refresh_in(self.clock.now());
                // Reading a file takes no time, and short-lived tokens would keep the thread
                // fetching.
                if !matches!(self.origin, TokenOrigin::File(_))
                    && refresh_in > UNKNOWN_LIFETIME.mul_f64(REFRESH_SHARE)
                {
                    self.has_refresher
                        .get_or_init(|| start_refresher(Arc::downgrade(self), refresh_in));
                }
                Ok(token)
            }
            Err(reason) => self.current().unwrap_or(Err(reason)),
        }
    }

    fn current(&self) -> Option<Result<Secret, String>> {
        self.cache()
            .current(self.clock.now(), self.has_refresher.get() == Some(&true))
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }

    /// Gets a new token, and caches the outcome.
    async fn fetch(&self) -> Result<Secret, String> {
        let began = self.clock.now();
        let now = self
            .clock
            .wall_time_of(began)
            .try_into()
            .unwrap_or_default();
        let fetched = match &self.origin {
            TokenOrigin::Grant(grant) => grant.token().await,
            TokenOrigin::Command(script) => token_command::run(script, now)
                .await
                .map_err(|reason| format!("the token command {reason}")),
            TokenOrigin::File(path) => token_command::read_file(path, now)
                .map_err(|reason| format!("the token file {path} {reason}")),
        };
        if let Err(reason) = &fetched {
            tracing::info!(%reason, "no new OAuth token");
        }
        self.cache().store(began, self.clock.now(), fetched.clone());
        fetched.map(|(token, _)| token)
    }
}

/// Replaces the token before it is due, and retries a failure, for as long as its source exists. It
/// has a thread, because the source outlives any one runtime. Returns whether that has started.
fn start_refresher(source: Weak<TokenSource>, mut refresh_in: Duration) -> bool {
    let refresh = async move {
        loop {
            tokio::time::sleep(refresh_in).await;
            let Some(source) = source.upgrade() else {
                return;
            };
            // It does not take the connections' lock, so they keep using the old token however long
            // this takes.
            let _ = source.fetch().await;
            refresh_in = source.cache().refresh_in(source.clock.now());
        }
    };
    let work = move || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map(|runtime| runtime.block_on(refresh))
    };
    let started = std::thread::Builder::new()
        .name("chaos-tokens".to_owned())
        .spawn(work);
    started
        .inspect_err(
            |error| tracing::warn!(%error, "tokens are refreshed only when a connection needs one"),
        )
        .is_ok()
}

impl Grant {
    async fn token(&self) -> Result<Token, String> {
        let outcome = self.request_with_retries().await;
        let authority = self
            .url
            .authority()
            .map_or("", |authority| authority.as_str());
        outcome
            .map_err(|reason| format!("the token endpoint {authority}{} {reason}", self.url.path()))
    }

    /// As in Java, a request is repeated while the endpoint is unreachable, overloaded or failing.
    async fn request_with_retries(&self) -> Result<Token, String> {
        let client = http::client(self.tls.clone(), TIMEOUT)?;
        let attempt = || http::attempt(self.request(&client), RESPONSE_MIB_MAX);
        let (status, body) = retry::run(LIMITS, attempt)
            .await
            .ok_or_else(|| format!("did not respond within {TIMEOUT:?}"))??;
        read_token(status, &body)
    }

    fn request(&self, client: &Client) -> RequestBuilder {
        let mut form = vec![("grant_type", "client_credentials")];
        if let Some(scope) = &self.scope {
            form.push(("scope", scope));
        }
        client
            .post(self.url.to_string())
            .basic_auth(&self.client_id, Some(self.client_secret.expose()))
            .header(ACCEPT, "application/json")
            .form(&form)
    }
}

fn read_token(status: StatusCode, body: &[u8]) -> Result<Token, String> {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    if !status.is_success() {
        let code = ERRORS
            .into_iter()
            .find(|code| json["error"] == *code)
            .map(|code| format!(" ({code})"))
            .unwrap_or_default();
        return Err(format!("returned HTTP {status}{code}"));
    }
    let token = json["access_token"]
        .as_str()
        .filter(|token| is_token(token))
        .ok_or("returned no valid `access_token`")?;
    Ok((Secret::new(token), seconds(&json["expires_in"])))
}

#[test]
fn a_failed_refresh_leaves_the_token_in_use_until_it_expires() {
    let second = |second: u64| Moment(second * 1_000_000);
    let token = Some(Ok(Secret::new("t0ken")));
    let mut cache = Cache::default();
    cache.store(
        second(0),
        second(0),
        Ok((Secret::new("t0ken"), Some(Duration::from_secs(100)))),
    );
    assert_eq!(cache.refresh_in(second(0)), Duration::from_secs(60));
    assert_eq!(
        (
            cache.current(second(79), true),
            cache.current(second(80), true)
        ),
        (token.clone(), None)
    );

    for (at, backoff) in [(80, 1), (81, 2), (83, 4), (87, 5), (92, 5)] {
        cache.store(second(at), second(at), Err("HTTP 503".to_owned()));
        assert_eq!(cache.refresh_in(second(at)), Duration::from_secs(backoff));
        assert_eq!(cache.current(second(at), false), token);
        // Only without a refresher does a connection try again.
        assert_eq!(cache.current(second(at + backoff), false), None);
        assert_eq!(cache.current(second(at + backoff), true), token);
    }
    cache.store(second(97), second(97), Err("HTTP 503".to_owned()));
    assert_eq!(
        cache.current(second(99), true),
        Some(Err("HTTP 503".to_owned()))
    );
    assert_eq!(cache.current(second(102), true), None);
}
