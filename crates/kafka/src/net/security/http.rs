//! One HTTP request on a connection of its own, to a token endpoint, a schema registry or a metrics
//! endpoint.
//!
//! Errors read as the predicate of a sentence about the server. They never show the URL, whose
//! query may hold a key.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::Uri;
use reqwest::{Body, Client, RequestBuilder, StatusCode, redirect};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use super::error::HandshakeError;
use super::tls::Tls;
use chaos_common::retry::{self, Attempt};

/// TLS with the system's CAs for an `https:` URL.
pub fn system_tls(url: &Uri) -> Result<Option<Arc<ClientConfig>>, String> {
    let cipher_suites = rustls::crypto::ring::DEFAULT_CIPHER_SUITES.to_vec();
    let config = || {
        Tls {
            truststore: None,
            keys: Vec::new(),
            verifies_host: true,
            cipher_suites,
        }
        .into_config()
    };
    (url.scheme_str() == Some("https"))
        .then(config)
        .transpose()
        .map_err(|error| format!("cannot be verified: {error}"))
}

/// A client that follows no redirects and uses no proxy, so that credentials reach only the server
/// that the user has named.
///
/// `tls` is `None` for `http:`. A host's addresses share `connect_within`, so that a silent one
/// leaves time for the others.
pub fn client(tls: Option<Arc<ClientConfig>>, connect_within: Duration) -> Result<Client, String> {
    let tls = match tls {
        Some(tls) => Arc::unwrap_or_clone(tls),
        // reqwest needs TLS settings even for `http:`, and its defaults need a process-wide
        // provider and the system's CAs.
        None => {
            ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_safe_default_protocol_versions()
                .map_err(|error| format!("cannot be requested: {error}"))?
                .with_root_certificates(RootCertStore::empty())
                .with_no_client_auth()
        }
    };
    Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(redirect::Policy::none())
        .no_proxy()
        .connect_timeout(connect_within)
        .build()
        .map_err(|error| format!("cannot be requested: {error}"))
}

/// The caller must apply a timeout.
pub async fn exchange(
    request: RequestBuilder,
    response_mib_max: usize,
) -> Result<(StatusCode, Bytes), String> {
    attempt(request, response_mib_max).await.outcome
}

/// Like [`exchange`], for [`retry::run`].
pub async fn attempt(
    request: RequestBuilder,
    response_mib_max: usize,
) -> Attempt<Result<(StatusCode, Bytes), String>> {
    let response = match request.send().await {
        Ok(response) => response,
        Err(error) => {
            let is_transient = retry::is_connection_error(&error);
            return Attempt::new(Err(describe(&error.without_url())), is_transient);
        }
    };
    let status = response.status();
    let retry_after = retry::after_response(status, response.headers());
    let body = Limited::new(Body::from(response), response_mib_max << 20)
        .collect()
        .await;
    match body {
        Ok(body) => Attempt {
            outcome: Ok((status, body.to_bytes())),
            retry_after,
        },
        Err(error) => {
            let why =
                format!("sent a truncated response, or one larger than {response_mib_max} MiB");
            Attempt::new(Err(why), retry::is_connection_error(&*error))
        }
    }
}

fn describe(error: &reqwest::Error) -> String {
    let cause = root_cause(error);
    if let Some(tls_error) = cause.downcast_ref::<rustls::Error>() {
        HandshakeError::of_rustls(tls_error).to_string()
    } else if error.is_builder() {
        format!("is not a valid URL: {cause}")
    } else if error.is_connect() {
        format!("is unreachable: {cause}")
    } else {
        format!("did not send an HTTP response: {cause}")
    }
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    // The `source` of an I/O error skips the error that it wraps.
    match error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref)
    {
        Some(wrapped) => root_cause(wrapped),
        None => error.source().map_or(error, root_cause),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Requests a URL with a secret from a server that gives this response once.
    async fn get(scheme: &str, response: &str) -> Result<(StatusCode, Bytes), String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("{scheme}://{}/?key=pencil", listener.local_addr().unwrap());
        let response = response.to_owned();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            drop(listener);
            stream.read_u8().await.unwrap();
            // The client may close early. Closing with unread input would reset the connection.
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        exchange(client(None, Duration::from_secs(120))?.get(url), 1).await
    }

    #[tokio::test]
    async fn a_redirect_is_not_followed() {
        let (status, _) = get(
            "http",
            "HTTP/1.1 307 Moved\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n",
        )
        .await
        .unwrap();
        assert_eq!(status, StatusCode::TEMPORARY_REDIRECT);
    }

    #[tokio::test]
    async fn a_response_without_a_length_may_reach_the_limit_but_not_exceed_it() {
        let response = format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(1 << 20));
        assert_eq!(get("http", &response).await.unwrap().1.len(), 1 << 20);
        assert!(
            get("http", &(response + "x"))
                .await
                .unwrap_err()
                .ends_with("larger than 1 MiB")
        );
    }

    #[tokio::test]
    async fn errors_name_the_cause_but_not_the_url() {
        for (scheme, response, expected) in [
            ("http", "SSH-2.0\r\n", "did not send an HTTP response: "),
            (
                "https",
                "HTTP/1.1 400 Bad Request\r\n\r\n",
                "did not respond with TLS",
            ),
            ("https", "", "is unreachable: tls handshake eof"),
        ] {
            let error = get(scheme, response).await.unwrap_err();
            assert!(
                error.starts_with(expected) && !error.contains("pencil"),
                "{error}"
            );
        }
    }
}
