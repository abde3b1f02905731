//! A fake container engine for tests: a Unix socket that responds by request path and records the
//! requests.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

/// The `/version` response of an engine with API 1.41.
const VERSION: &str = r#"{"Version":"20.10.24","ApiVersion":"1.41","MinAPIVersion":"1.12"}"#;

/// Returns status and body for a path without its version prefix. `None` means 404.
type Responder = dyn Fn(&str) -> Option<(&'static str, String)> + Send + Sync;

/// The socket is removed on drop.
#[derive(Debug)]
pub(super) struct FakeEngine {
    folder: tempfile::TempDir,
    requests: Arc<Mutex<Vec<String>>>,
}

impl FakeEngine {
    /// Starts an engine with API 1.41.
    pub(super) fn start(
        respond: impl Fn(&str) -> Option<(&'static str, String)> + Send + Sync + 'static,
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let listener = UnixListener::bind(folder.path().join("engine.sock")).unwrap();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let respond: Arc<Responder> = Arc::new(respond);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&respond), Arc::clone(&recorded)));
            }
        });
        Self { folder, requests }
    }

    pub(super) fn address(&self) -> String {
        format!(
            "unix://{}",
            self.folder.path().join("engine.sock").display()
        )
    }

    /// The requested paths, in order.
    pub(super) fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

async fn serve(stream: UnixStream, respond: Arc<Responder>, requests: Arc<Mutex<Vec<String>>>) {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    stream.read_line(&mut request).await.unwrap();
    let mut header = String::new();
    while stream.read_line(&mut header).await.unwrap() > 2 {
        header.clear();
    }
    let path = request.split(' ').nth(1).unwrap_or_default().to_owned();
    let plain = path.strip_prefix("/v1.41").unwrap_or(&path);
    let (status, body) = if plain == "/version" {
        ("200 OK", VERSION.to_owned())
    } else if plain.starts_with("/v1.") {
        // A real engine responds like this to a client that is too new.
        (
            "400 Bad Request",
            r#"{"message":"client version is too new. Maximum supported API version is 1.41"}"#
                .to_owned(),
        )
    } else {
        respond(plain).unwrap_or(("404 Not Found", r#"{"message":"no such thing"}"#.to_owned()))
    };
    requests.lock().unwrap().push(path);
    let length = body.len();
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: \
         {length}\r\n\r\n{body}"
    );
    // The client may have disconnected.
    let _ = stream.get_mut().write_all(response.as_bytes()).await;
}
