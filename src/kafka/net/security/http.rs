//! One HTTP request on a connection of its own, to a token endpoint, a schema registry or a metrics endpoint.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio_rustls::rustls::{self, ClientConfig};

use super::connect_tls;
use super::tls::Tls;
use crate::kafka::net::tcp;

const RESPONSE_MIB_MAX: usize = 1;

/// TLS with the system's CAs for an `https:` URL.
pub fn system_tls(url: &Uri) -> Result<Option<Arc<ClientConfig>>, String> {
    let cipher_suites = rustls::crypto::ring::DEFAULT_CIPHER_SUITES.to_vec();
    let config = || Tls { truststore: None, keys: Vec::new(), verifies_host: true, cipher_suites }.into_config();
    (url.scheme_str() == Some("https")).then(config).transpose().map_err(|error| format!("cannot be verified: {error}"))
}

/// Has no time limit. Errors read as the predicate of a sentence about the server.
pub async fn exchange(
    url: &Uri,
    tls: Option<&Arc<ClientConfig>>,
    request: hyper::http::Result<Request<Full<Bytes>>>,
) -> Result<(StatusCode, Bytes), String> {
    exchange_up_to(RESPONSE_MIB_MAX, url, tls, request).await
}

pub async fn exchange_up_to(
    response_mib: usize,
    url: &Uri,
    tls: Option<&Arc<ClientConfig>>,
    request: hyper::http::Result<Request<Full<Bytes>>>,
) -> Result<(StatusCode, Bytes), String> {
    let request = request.map_err(|error| format!("is not a valid URL: {error}"))?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = url.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
    let stream = tcp::connect(host, port).await.map_err(|error| format!("is unreachable: {error}"))?;
    let stream = connect_tls(tls, stream, host).await.map_err(|error| error.to_string())?;
    let failed = |error: hyper::Error| format!("did not send an HTTP response: {error}");
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    let mut exchange = pin!(async {
        let (head, body) = sender.send_request(request).await.map_err(failed)?.into_parts();
        let body = Limited::new(body, response_mib << 20).collect().await;
        Ok((head.status, body.map_err(|_| format!("sent a truncated response, or one larger than {response_mib} MiB"))?.to_bytes()))
    });
    tokio::select! {
        response = &mut exchange => response,
        // The exchange reports the connection's error, if it matters.
        _ = connection => exchange.await,
    }
}
