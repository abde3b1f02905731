//! Whether one server is up, by its `srvr` command. This needs no session, so it also works without
//! a quorum.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use chaos_common::ids::HostPort;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: u64 = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerStatus {
    Serving,
    /// It is starting, or is not part of a majority.
    NotServing,
}

pub async fn status(server: &HostPort) -> Result<ServerStatus, String> {
    let request = async {
        let mut stream = TcpStream::connect((&*server.host, server.port)).await?;
        stream.write_all(b"srvr").await?;
        let mut response = Vec::new();
        stream
            .take(RESPONSE_BYTES_MAX)
            .read_to_end(&mut response)
            .await?;
        io::Result::Ok(response)
    };
    match timeout(RESPONSE_TIMEOUT, request).await {
        Ok(Ok(response)) => {
            parse(&String::from_utf8_lossy(&response)).map_err(|why| format!("{server}: {why}"))
        }
        Ok(Err(error)) => Err(format!("{server}: {error}")),
        Err(_) => Err(format!(
            "{server}: no response within {} s",
            RESPONSE_TIMEOUT.as_secs()
        )),
    }
}

pub(super) fn parse(response: &str) -> Result<ServerStatus, &'static str> {
    match response {
        "" => Err("the connection was closed"),
        _ if response.contains("\nMode: ") => Ok(ServerStatus::Serving),
        _ if response.contains("not currently serving requests") => Ok(ServerStatus::NotServing),
        _ => Err("unexpected response to `srvr`"),
    }
}
