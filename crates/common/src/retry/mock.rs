//! An HTTP server on loopback that gives scripted replies, one for each connection.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone, Copy, Debug)]
pub enum Reply {
    /// A status and a body.
    Http(u16, &'static str),
    /// Bytes that need not be HTTP.
    Raw(&'static str),
    /// Reads the request, and closes the connection.
    Close,
    /// Resets the connection, as a published port does before its container listens.
    Reset,
}

#[derive(Debug)]
pub struct MockServer {
    pub url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl MockServer {
    /// Refuses connections after the last reply.
    pub async fn start(replies: &[Reply]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let replies = replies.to_vec();
        tokio::spawn(async move {
            for reply in replies {
                let (mut stream, _) = listener.accept().await.unwrap();
                let request = read_request(&mut stream).await;
                recorded.lock().push(request);
                let response = match reply {
                    Reply::Http(status, body) => format!(
                        "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: \
                         {}\r\n\r\n{body}",
                        body.len()
                    ),
                    Reply::Raw(bytes) => bytes.to_owned(),
                    Reply::Close => continue,
                    Reply::Reset => {
                        let socket = socket2::SockRef::from(&stream);
                        socket.set_linger(Some(Duration::ZERO)).unwrap();
                        continue;
                    }
                };
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        Self { url, requests }
    }

    /// Each as `METHOD PATH BODY`.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().clone()
    }
}

async fn read_request(stream: &mut TcpStream) -> String {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "))
        .map_or(0, |length| length.parse().unwrap());
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.unwrap();
    let (method_and_path, _) = head.split_once(" HTTP/").unwrap();
    format!("{method_and_path} {}", String::from_utf8(body).unwrap())
}
