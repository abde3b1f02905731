//! A proxy in front of one broker's plaintext listener. It imitates another Kafka-compatible
//! service, or adds latency.

use std::net::TcpListener;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use chaos_common::ids::HostPort;
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse};
use kafka_protocol::protocol::{Decodable, Encodable};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Service {
    /// The supported APIs, each with its highest version. If empty, all of the broker's APIs are
    /// supported.
    pub(crate) apis: &'static [(ApiKey, i16)],
    /// Added to each response, and once more to the first one.
    pub(crate) delay: Duration,
}

impl Service {
    fn highest(&self, api: i16) -> Option<i16> {
        if self.apis.is_empty() {
            Some(i16::MAX)
        } else {
            self.apis
                .iter()
                .find(|(key, _)| *key as i16 == api)
                .map(|(_, highest)| *highest)
        }
    }

    fn capped(&self, mut frame: Bytes, version: i16) -> Bytes {
        let mut capped = BytesMut::from(&frame.split_to(4)[..]);
        let mut response = ApiVersionsResponse::decode(&mut frame, version).unwrap();
        response.api_keys.retain_mut(|api| {
            self.highest(api.api_key)
                .map(|highest| api.max_version = api.max_version.min(highest))
                .is_some()
        });
        response.encode(&mut capped, version).unwrap();
        capped.freeze()
    }
}

/// Stops accepting connections when it is dropped.
pub(crate) struct FrontProxy {
    pub(crate) service: watch::Sender<Service>,
    task: JoinHandle<()>,
}

impl FrontProxy {
    pub(crate) fn start(address: &HostPort, broker: HostPort) -> Self {
        let listener = TcpListener::bind(address.to_string()).unwrap();
        listener.set_nonblocking(true).unwrap();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let (service, current) = watch::channel(Service::default());
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, broker.clone(), *current.borrow()));
            }
        });
        Self { service, task }
    }
}

impl Drop for FrontProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn read(stream: &mut TcpStream) -> std::io::Result<Bytes> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await.map(|_| frame.into())
}

async fn write(stream: &mut TcpStream, frame: &[u8]) -> std::io::Result<()> {
    let mut framed = BytesMut::new();
    framed.put_u32(frame.len() as u32);
    framed.put(frame);
    stream.write_all(&framed).await
}

/// Like a broker, it handles one request at a time, and closes the connection of a request that it
/// does not support.
async fn forward(mut client: TcpStream, broker: HostPort, service: Service) -> std::io::Result<()> {
    let mut broker = TcpStream::connect(broker.to_string()).await?;
    tokio::time::sleep(service.delay).await;
    loop {
        let request = read(&mut client).await?;
        let mut header = &request[..];
        let api = header.get_i16();
        let version = header.get_i16();
        let is_versions = api == ApiKey::ApiVersions as i16;
        if !is_versions && service.highest(api) < Some(version) {
            return Ok(());
        }
        write(&mut broker, &request).await?;
        let response = read(&mut broker).await?;
        tokio::time::sleep(service.delay).await;
        write(
            &mut client,
            &if is_versions {
                service.capped(response, version)
            } else {
                response
            },
        )
        .await?;
    }
}
