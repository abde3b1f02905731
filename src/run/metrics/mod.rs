//! The endpoint of `chaos run --metrics`: hands the latest page of figures to whoever asks, over HTTP/1 on a thread of its own.
//!
//! A thread, because neither those who make the load nor the one who reads the facts may wait for a stranger. Everything is bounded: how
//! many are served at once, how long each may take, how much it may say; who goes beyond is refused and counted. Not here: what the page
//! says (`report::exposition`). Started by the conductor; the page is set by `intake`.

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
use crate::report::exposition;

/// What a stranger may take.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    /// Served at once.
    connections: usize,
    /// Bytes of a request's head.
    head_bytes: usize,
    /// For a request to come, and again for its answer to go.
    within: Duration,
}

const BOUNDS: Bounds = Bounds { connections: 8, head_bytes: 8 << 10, within: Duration::from_secs(5) };

/// How long nobody is accepted after a failure to, such as too many open files.
const PAUSE: Duration = Duration::from_millis(100);

/// The running endpoint; gone when dropped.
#[derive(Debug)]
pub(super) struct Endpoint {
    address: SocketAddr,
    page: Page,
    refused: Arc<AtomicU64>,
    ended: CancellationToken,
}

/// Where the page is set.
#[derive(Clone, Debug)]
pub(super) struct Page(watch::Sender<Arc<str>>);

impl Page {
    /// Replaces the page.
    pub(super) fn set(&self, text: String) {
        self.0.send_replace(text.into());
    }
}

impl Endpoint {
    /// Listens, and serves the page of a run that has not begun.
    ///
    /// # Errors
    /// The address cannot be had, or the thread cannot be made.
    pub(super) fn start(address: SocketAddr) -> Result<Self, RunError> {
        Self::start_within(address, BOUNDS)
    }

    fn start_within(address: SocketAddr, bounds: Bounds) -> Result<Self, RunError> {
        let cannot_listen = |source| RunError::Metrics { address, source };
        let listener = TcpListener::bind(address).map_err(cannot_listen)?;
        listener.set_nonblocking(true).map_err(cannot_listen)?;
        let address = listener.local_addr().map_err(cannot_listen)?;
        let (page, latest) = watch::channel(exposition::text(&crate::analyze::meters::Meters::default(), &[]).into());
        let (refused, ended) = (Arc::<AtomicU64>::default(), CancellationToken::new());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(RunError::Thread)?;
        let shared = Arc::new(Shared { latest, refused: Arc::clone(&refused), bounds });
        let until = ended.clone();
        let serve = move || {
            // Whoever is being served then is cut off with the runtime.
            runtime.block_on(until.run_until_cancelled(accept(listener, shared)));
        };
        thread::Builder::new().name("chaos-metrics".to_owned()).spawn(serve).map_err(RunError::Thread)?;
        Ok(Self { address, page: Page(page), refused, ended })
    }

    /// Where it listens; with the port that was found, if any would do.
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Where its page is set.
    pub(super) fn page(&self) -> Page {
        self.page.clone()
    }

    /// How many requests and connections were refused so far.
    pub(super) fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}

/// What all that are served have in common.
#[derive(Debug)]
struct Shared {
    latest: watch::Receiver<Arc<str>>,
    refused: Arc<AtomicU64>,
    bounds: Bounds,
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else { return };
    let room = Arc::new(Semaphore::new(shared.bounds.connections));
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let Ok(permit) = Arc::clone(&room).try_acquire_owned() else {
            shared.refused.fetch_add(1, Ordering::Relaxed);
            continue;
        };
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            if !serve(stream, &shared).await {
                shared.refused.fetch_add(1, Ordering::Relaxed);
            }
            drop(permit);
        });
    }
}

/// Serves one request; `false` if it was rejected or timed out.
async fn serve(mut stream: TcpStream, shared: &Shared) -> bool {
    let (status, requested) = (OnceLock::new(), Notify::new());
    let service = hyper::service::service_fn(|request| {
        requested.notify_one();
        std::future::ready(respond(&request, shared).inspect(|response| _ = status.set(response.status())))
    });
    let mut http = http1::Builder::new();
    http.keep_alive(false).half_close(true).title_case_headers(true).auto_date_header(false).max_header_size(shared.bounds.head_bytes);
    let deadline = async {
        if timeout(shared.bounds.within, requested.notified()).await.is_ok() {
            tokio::time::sleep(shared.bounds.within).await;
        }
    };
    tokio::select! {
        served = http.serve_connection(TokioIo::new(&mut stream), service) => return served.is_ok() && status.get() == Some(&StatusCode::OK),
        () = deadline => {}
    }
    if status.get().is_none() {
        // hyper cannot respond without a request. The connection is closed whether or not this arrives.
        let _ = stream.try_write(b"HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    }
    false
}

fn respond<B>(request: &Request<B>, shared: &Shared) -> hyper::http::Result<Response<String>> {
    let response = Response::builder();
    let hint = ("text/plain; charset=utf-8", "metrics are at /metrics\n".to_owned());
    let (response, (media_type, body)) = match (request.method(), request.uri().path()) {
        (&Method::GET | &Method::HEAD, "/metrics") => {
            let refused = exposition::counter(REFUSED.0, REFUSED.1, shared.refused.load(Ordering::Relaxed));
            (response, (exposition::MEDIA_TYPE, [&**shared.latest.borrow(), &refused].concat()))
        }
        (_, "") => (response.status(StatusCode::BAD_REQUEST), hint),
        (&Method::GET | &Method::HEAD, _) => (response.status(StatusCode::NOT_FOUND), hint),
        _ => (response.status(StatusCode::METHOD_NOT_ALLOWED).header(header::ALLOW, "GET, HEAD"), hint),
    };
    let response = response.header(header::CONTENT_TYPE, media_type).header(header::CONTENT_LENGTH, body.len());
    response.header(header::CACHE_CONTROL, "no-store").body(body)
}

/// The endpoint's own counter, with its help.
const REFUSED: (&str, &str) =
    ("chaos_metrics_refused_total", "Requests to this endpoint rejected as malformed, too slow or over the connection limit.");
