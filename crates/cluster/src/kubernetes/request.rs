//! Sends a request to the API server, and repeats it after a transient error.

use std::time::Duration;

use hyper::{Method, Request, StatusCode};
use kube_client::client::Body;
use serde_json::Value;

use super::{Kube, RESPONSE_TIMEOUT, describe, text};
use crate::ClusterError;
use chaos_common::masking::Masked;
use chaos_common::retry::{self, Attempt, Limits};

/// For a server that has not responded yet: a wrong address should not take long to report.
pub(super) const BRIEF: Limits = Limits {
    retry_for: Duration::from_secs(5),
    timeout: RESPONSE_TIMEOUT,
};
pub(super) const PATIENT: Limits = Limits {
    retry_for: Duration::from_secs(20),
    timeout: Duration::from_secs(30),
};

/// A proxy may respond with a whole page.
const MESSAGE_CHARS_MAX: usize = 1_000;

struct Response {
    status: StatusCode,
    /// A body that is not JSON becomes a string.
    body: Value,
}

impl Response {
    fn message(&self) -> &str {
        self.body.as_str().unwrap_or(text(&self.body["message"]))
    }

    /// Admission updates the namespace's ResourceQuota, and can lose a race with another request.
    fn is_quota_conflict(&self) -> bool {
        self.status == StatusCode::CONFLICT
            && self
                .message()
                .contains("Operation cannot be fulfilled on resourcequotas")
    }

    /// Whether this is how the server rejects a request that it has carried out before: the name is
    /// taken, or the pod with that UID has been replaced.
    fn rejects_duplicate(&self, method: &Method) -> bool {
        let is_conflict = self.status == StatusCode::CONFLICT && !self.is_quota_conflict();
        is_conflict && (*method == Method::DELETE || self.body["reason"] == "AlreadyExists")
    }
}

impl Kube {
    /// Returns `null` for a 404, except for a POST, and if an attempt whose response was lost has
    /// already taken effect.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        doing: &str,
        limits: Limits,
    ) -> Result<Value, ClusterError> {
        let mut attempts = 0;
        let outcome = retry::run(limits, || {
            attempts += 1;
            self.attempt(&method, path, body)
        })
        .await;
        let response = self.finished(doing, limits, outcome)?;
        let status = response.status;
        if status.is_success() && response.body.is_object() {
            return Ok(response.body);
        }
        let is_missing = status == StatusCode::NOT_FOUND && method != Method::POST;
        if is_missing || (attempts > 1 && response.rejects_duplicate(&method)) {
            return Ok(Value::Null);
        }
        let message = Masked::new(response.message().trim()).excerpt(0, MESSAGE_CHARS_MAX);
        let mut why = String::from(message);
        if why.is_empty() {
            why = format!("HTTP {status}");
        }
        if attempts > 1 {
            why = format!("{why} (after {attempts} attempts)");
        }
        Err(self.failed(doing, &why))
    }

    async fn attempt(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Attempt<kube_client::Result<Response>> {
        match self.exchange(method, path, body).await {
            Ok((response, _)) if response.is_quota_conflict() => Attempt::new(Ok(response), true),
            Ok((response, retry_after)) => Attempt {
                outcome: Ok(response),
                retry_after,
            },
            Err(error) => {
                let is_transient = retry::is_connection_error(&error);
                Attempt::new(Err(error), is_transient)
            }
        }
    }

    /// The client's own `request` would drop the `Retry-After` header.
    async fn exchange(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> kube_client::Result<(Response, Option<Duration>)> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = Request::builder()
            .method(method.clone())
            .uri(path)
            .header("content-type", "application/json")
            .body(Body::from(body.into_bytes()))
            .map_err(kube_client::Error::HttpError)?;
        let response = self.client.send(request).await?;
        let status = response.status();
        let retry_after = retry::after_response(status, response.headers());
        let bytes = response.into_body().collect_bytes().await?;
        let body = serde_json::from_slice(&bytes)
            .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&bytes).into_owned()));
        Ok((Response { status, body }, retry_after))
    }

    /// `outcome` is `None` after a timeout.
    pub(super) fn finished<T>(
        &self,
        doing: &str,
        limits: Limits,
        outcome: Option<kube_client::Result<T>>,
    ) -> Result<T, ClusterError> {
        let why = match outcome {
            Some(Ok(response)) => return Ok(response),
            Some(Err(error)) => describe(&error),
            None => format!("no response within {} s", limits.timeout.as_secs()),
        };
        Err(self.failed(doing, &why))
    }

    pub(super) fn failed(&self, doing: &str, why: &str) -> ClusterError {
        ClusterError::unusable(format!(
            "cannot {doing} at the Kubernetes API server {}: {why}",
            self.server
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use chaos_common::retry::mock::{MockServer, Reply};

    const CREATED: Reply = Reply::Http(201, r#"{"metadata":{"uid":"u1"}}"#);
    const EXISTS: Reply = Reply::Http(
        409,
        r#"{"reason":"AlreadyExists","message":"jobs.batch \"j\" already exists"}"#,
    );
    const QUOTA_CONFLICT: Reply = Reply::Http(
        409,
        r#"{"reason":"Conflict",
            "message":"Operation cannot be fulfilled on resourcequotas \"q\""}"#,
    );

    /// The outcome, and the number of requests.
    async fn create(replies: &[Reply]) -> (Result<Option<Value>, String>, usize) {
        let server = MockServer::start(replies).await;
        let created = Kube::at(&server.url).create("jobs", &json!({})).await;
        (
            created.map_err(|error| error.to_string()),
            server.requests().len(),
        )
    }

    #[tokio::test]
    async fn a_transient_error_is_retried() {
        for reply in [
            Reply::Http(429, "Too many requests, please try again later."),
            Reply::Http(500, r#"{"message":"etcdserver: leader changed"}"#),
            QUOTA_CONFLICT,
            Reply::Reset,
            Reply::Close,
        ] {
            let job = json!({ "metadata": { "uid": "u1" } });
            assert_eq!(
                create(&[reply, CREATED]).await,
                (Ok(Some(job)), 2),
                "{reply:?}"
            );
        }
    }

    #[tokio::test]
    async fn a_final_error_is_reported_at_once() {
        let beyond_the_limit =
            "HTTP/1.1 429 -\r\nretry-after: 3600\r\ncontent-length: 4\r\n\r\nbusy";
        for (reply, expected) in [
            (
                Reply::Http(403, r#"{"message":"exceeded quota"}"#),
                "exceeded quota",
            ),
            (Reply::Http(404, ""), "HTTP 404 Not Found"),
            (EXISTS, "already exists"),
            (Reply::Raw(beyond_the_limit), "busy"),
        ] {
            let (created, requests) = create(&[reply, CREATED]).await;
            let error = created.unwrap_err();
            assert!(error.ends_with(expected) && requests == 1, "{error}");
        }
    }

    #[tokio::test]
    async fn a_request_whose_response_was_lost_takes_effect_once() {
        assert_eq!(create(&[Reply::Close, EXISTS]).await, (Ok(None), 2));

        let replaced = Reply::Http(409, r#"{"message":"Precondition failed: UID"}"#);
        let server = MockServer::start(&[Reply::Close, replaced, replaced]).await;
        let kube = Kube::at(&server.url);
        kube.delete("pods", "p", &json!({})).await.unwrap();
        // Without an earlier attempt, something else has replaced the pod.
        assert!(kube.delete("pods", "p", &json!({})).await.is_err());
    }
}
