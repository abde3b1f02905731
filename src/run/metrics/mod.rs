//! The endpoint of `chaos run --metrics`: serves the latest metrics page over HTTP/1. `intake` sets
//! the page.
//!
//! It has its own thread, so that a slow client cannot delay the load or the event reader.
//! Connections, request size and request time are limited; a client that exceeds a limit is
//! rejected and counted.

#[cfg(test)]
mod tests;

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::RunError;
use chaos_report::exposition;

#[derive(Clone, Copy, Debug)]
struct ClientLimits {
    /// Concurrent connections.
    connections: usize,
    /// Bytes of the request line and headers.
    head_bytes: usize,
    /// Timeout for receiving a request, and again for sending the response.
    within: Duration,
}

const LIMITS: ClientLimits = ClientLimits {
    connections: 8,
    head_bytes: 8 << 10,
    within: Duration::from_secs(5),
};

/// Back-off after `accept` fails, for example with too many open files.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The running endpoint. Dropping it stops the server.
#[derive(Debug)]
pub(super) struct MetricsEndpoint {
    /// The bound address, with the actual port if port 0 was requested.
    pub(super) address: SocketAddr,
    pub(super) page: Page,
    rejected: Arc<AtomicU64>,
    ended: CancellationToken,
}

/// A handle for publishing the page.
#[derive(Clone, Debug)]
pub(super) struct Page(watch::Sender<Arc<str>>);

impl Page {
    pub(super) fn set(&self, text: String) {
        self.0.send_replace(text.into());
    }
}

impl MetricsEndpoint {
    /// Starts listening. The initial page is that of a run that has not begun.
    pub(super) fn start(address: SocketAddr) -> Result<Self, RunError> {
        Self::start_with_limits(address, LIMITS)
    }

    fn start_with_limits(address: SocketAddr, limits: ClientLimits) -> Result<Self, RunError> {
        let cannot_listen = |source| RunError::Metrics { address, source };
        let listener = TcpListener::bind(address).map_err(cannot_listen)?;
        listener.set_nonblocking(true).map_err(cannot_listen)?;
        let address = listener.local_addr().map_err(cannot_listen)?;
        let (page, latest) = watch::channel(
            exposition::text(&chaos_analysis::meters::Meters::default(), &[]).into(),
        );
        let rejected = Arc::<AtomicU64>::default();
        let ended = CancellationToken::new();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(RunError::Thread)?;
        let shared = Arc::new(ServerState {
            latest,
            rejected: Arc::clone(&rejected),
            limits,
        });
        let until = ended.clone();
        let serve = move || {
            // Dropping the runtime closes any open connections.
            runtime.block_on(until.run_until_cancelled(accept(listener, shared)));
        };
        thread::Builder::new()
            .name("chaos-metrics".to_owned())
            .spawn(serve)
            .map_err(RunError::Thread)?;
        Ok(Self {
            address,
            page: Page(page),
            rejected,
            ended,
        })
    }

    pub(super) fn rejected(&self) -> u64 {
        self.rejected.load(Ordering::Relaxed)
    }
}

impl Drop for MetricsEndpoint {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}

#[derive(Debug)]
struct ServerState {
    latest: watch::Receiver<Arc<str>>,
    rejected: Arc<AtomicU64>,
    limits: ClientLimits,
}

async fn accept(listener: TcpListener, shared: Arc<ServerState>) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else {
        return;
    };
    let permits = Arc::new(Semaphore::new(shared.limits.connections));
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else {
            shared.rejected.fetch_add(1, Ordering::Relaxed);
            continue;
        };
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            if !serve(stream, &shared).await {
                shared.rejected.fetch_add(1, Ordering::Relaxed);
            }
            drop(permit);
        });
    }
}

/// Serves one request; `false` if it was rejected or timed out.
async fn serve(mut stream: TcpStream, shared: &ServerState) -> bool {
    let status = OnceLock::new();
    let requested = Notify::new();
    let service = hyper::service::service_fn(|request| {
        requested.notify_one();
        std::future::ready(
            respond(&request, shared).inspect(|response| _ = status.set(response.status())),
        )
    });
    let mut http = http1::Builder::new();
    http.keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .auto_date_header(false)
        .max_header_size(shared.limits.head_bytes);
    let deadline = async {
        if timeout(shared.limits.within, requested.notified())
            .await
            .is_ok()
        {
            tokio::time::sleep(shared.limits.within).await;
        }
    };
    tokio::select! {
        served = http.serve_connection(
            TokioIo::new(&mut stream), service
        ) => return served.is_ok() && status.get() == Some(&StatusCode::OK),
        () = deadline => {}
    }
    if status.get().is_none() {
        // hyper cannot respond without a request. The connection is closed whether or not this
        // arrives.
        let _ = stream.try_write(
            b"HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
        );
    }
    false
}

fn respond<B>(request: &Request<B>, shared: &ServerState) -> hyper::http::Result<Response<String>> {
    let response = Response::builder();
    let hint = (
        "text/plain; charset=utf-8",
        "metrics are at /metrics\n".to_owned(),
    );
    let (response, (media_type, body)) = match (request.method(), request.uri().path()) {
        (&Method::GET | &Method::HEAD, "/metrics") => {
            let rejected = exposition::counter(
                REJECTED_COUNTER.0,
                REJECTED_COUNTER.1,
                shared.rejected.load(Ordering::Relaxed),
            );
            (
                response,
                (
                    exposition::MEDIA_TYPE,
                    [&**shared.latest.borrow(), &rejected].concat(),
                ),
            )
        }
        (_, "") => (response.status(StatusCode::BAD_REQUEST), hint),
        (&Method::GET | &Method::HEAD, _) => (response.status(StatusCode::NOT_FOUND), hint),
        _ => (
            response
                .status(StatusCode::METHOD_NOT_ALLOWED)
                .header(header::ALLOW, "GET, HEAD"),
            hint,
        ),
    };
    let response = response
        .header(header::CONTENT_TYPE, media_type)
        .header(header::CONTENT_LENGTH, body.len());
    response
        .header(header::CACHE_CONTROL, "no-store")
        .body(body)
}

const REJECTED_COUNTER: (&str, &str) = (
    "chaos_metrics_refused_total",
    "Requests to this endpoint rejected as malformed, too slow or over the connection limit.",
);
