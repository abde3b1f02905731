//! Repeats an HTTP request after a transient error: a failed connection, 429 or 5xx.
//!
//! A request whose response was lost may have taken effect, so the caller must make it safe to
//! repeat. Kafka requests have their own rules, in `kafka`.

#[cfg(any(test, feature = "fixtures"))]
pub mod mock;

use std::error::Error;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use hyper::header::RETRY_AFTER;
use hyper::{HeaderMap, StatusCode};
use tokio::time::{sleep, timeout};

/// Doubled for each further retry. It is Java's default `sasl.login.retry.backoff.ms`.
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// No attempt starts after this time.
    pub retry_for: Duration,
    /// For all attempts together.
    pub timeout: Duration,
}

/// The outcome of one request, and whether another might do better.
#[derive(Debug)]
pub struct Attempt<T> {
    pub outcome: T,
    /// The least time to wait. `None`: the outcome is final.
    pub retry_after: Option<Duration>,
}

impl<T> Attempt<T> {
    pub fn new(outcome: T, is_transient: bool) -> Self {
        Self {
            outcome,
            retry_after: is_transient.then_some(Duration::ZERO),
        }
    }
}

/// Returns the first final outcome, or else the last one, which says more than a timeout would.
/// `None`: no attempt finished.
pub async fn run<T, F>(limits: Limits, mut request: impl FnMut() -> F) -> Option<T>
where
    F: Future<Output = Attempt<T>>,
{
    let mut last = None;
    let attempts = async {
        let mut give_up = pin!(sleep(limits.retry_for));
        let mut backoff = BACKOFF;
        loop {
            let attempt = request().await;
            last = Some(attempt.outcome);
            let wait = match attempt.retry_after {
                Some(wait) if wait < limits.retry_for => wait.max(backoff),
                _ => return,
            };
            tokio::select! {
                biased;
                () = &mut give_up => return,
                () = sleep(wait) => {}
            }
            backoff = BACKOFF_MAX.min(2 * backoff);
        }
    };
    let _ = timeout(limits.timeout, attempts).await;
    last
}

pub fn is_transient_status(status: StatusCode) -> bool {
    status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error()
}

/// The least time to wait after this response. `None`: it is final.
pub fn after_response(status: StatusCode, headers: &HeaderMap) -> Option<Duration> {
    if !is_transient_status(status) {
        return None;
    }
    // Like client-go, this reads only seconds. A date gets the usual backoff.
    let seconds = headers
        .get(RETRY_AFTER)
        .and_then(|value| value.to_str().ok()?.parse().ok());
    Some(Duration::from_secs(seconds.unwrap_or(0)))
}

/// Whether a connection was refused or lost. An unknown host name, a rejected certificate or
/// another protocol would only fail again.
pub fn is_connection_error(error: &(dyn Error + 'static)) -> bool {
    if let Some(error) = error.downcast_ref::<io::Error>() {
        return match error.kind() {
            ErrorKind::ConnectionRefused
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::NotConnected
            | ErrorKind::BrokenPipe
            | ErrorKind::UnexpectedEof
            | ErrorKind::TimedOut
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkUnreachable => true,
            // The `source` of an I/O error skips the error that it wraps.
            _ => error
                .get_ref()
                .is_some_and(|wrapped| is_connection_error(wrapped)),
        };
    }
    if let Some(error) = error.downcast_ref::<hyper::Error>()
        && !error.source().is_some_and(<dyn Error>::is::<io::Error>)
    {
        return !error.is_parse() && !error.is_user();
    }
    error.source().is_some_and(is_connection_error)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;
    use crate::clock::{Clock, millis};

    const LIMITS: Limits = Limits {
        retry_for: Duration::from_secs(8),
        timeout: Duration::from_secs(20),
    };

    /// When each attempt starts, if all have this `retry_after`.
    async fn starts_ms(retry_after: Option<Duration>) -> Vec<u64> {
        let clock = Clock::real();
        let began = clock.now();
        let mut starts = Vec::new();
        let last = run(LIMITS, || {
            starts.push(millis(clock.now().since(began)));
            ready(Attempt {
                outcome: starts.len(),
                retry_after,
            })
        })
        .await;
        assert_eq!(last, Some(starts.len()));
        starts
    }

    #[tokio::test(start_paused = true)]
    async fn retries_back_off_and_end() {
        assert_eq!(starts_ms(None).await, [0]);
        assert_eq!(
            starts_ms(Some(Duration::ZERO)).await,
            [0, 100, 300, 700, 1_500, 3_100, 5_100, 7_100]
        );
        assert_eq!(
            starts_ms(Some(Duration::from_secs(3))).await,
            [0, 3_000, 6_000]
        );
        assert_eq!(starts_ms(Some(Duration::MAX)).await, [0]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_hangs_leaves_the_outcome_before_it() {
        assert_eq!(run(LIMITS, pending::<Attempt<u16>>).await, None);
        let mut statuses = [503].into_iter();
        let last = run(LIMITS, || {
            let status = statuses.next();
            async move {
                match status {
                    Some(status) => Attempt::new(status, true),
                    None => pending().await,
                }
            }
        });
        assert_eq!(last.await, Some(503));
    }

    #[test]
    fn only_an_overloaded_or_failing_server_is_asked_again() {
        for (status, header, expected_seconds) in [
            (429, "7", Some(7)),
            (503, "Fri, 31 Dec 1999 23:59:59 GMT", Some(0)),
            (500, "-1", Some(0)),
            (403, "7", None),
            (200, "7", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, header.parse().unwrap());
            assert_eq!(
                after_response(StatusCode::from_u16(status).unwrap(), &headers),
                expected_seconds.map(Duration::from_secs),
                "{status}"
            );
        }
    }
}
