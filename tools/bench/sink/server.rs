//! The sink: three brokers on one thread that acknowledge every Produce request at once, and store nothing. `source` serves their readers.

use std::io::Write;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use kafka_protocol::messages::{ApiKey, InitProducerIdResponse, MetadataResponse, ProducerId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::TOPIC;
use super::source::{self, Log};
use crate::cluster::PARTITIONS;
use crate::fake_broker::{Call, Reply, messages, prefixed};

pub(super) const BROKERS: i32 = 3;

const VERSIONS: [(ApiKey, i16, i16); 13] = [
    (ApiKey::Produce, 3, 9),
    (ApiKey::Fetch, 4, 4),
    (ApiKey::ListOffsets, 1, 2),
    (ApiKey::FindCoordinator, 0, 2),
    (ApiKey::JoinGroup, 2, 3),
    (ApiKey::SyncGroup, 0, 2),
    (ApiKey::Heartbeat, 0, 2),
    (ApiKey::LeaveGroup, 0, 2),
    (ApiKey::OffsetFetch, 1, 4),
    (ApiKey::OffsetCommit, 2, 5),
    (ApiKey::Metadata, 4, 9),
    (ApiKey::ApiVersions, 0, 4),
    (ApiKey::InitProducerId, 0, 4),
];

/// Prints the listeners, and serves until it is killed.
pub(crate) async fn run(out: &mut impl Write) -> anyhow::Result<()> {
    writeln!(out, "{}", start()?)?;
    std::future::pending().await
}

/// Returns the listeners, comma-separated. Partition `p` is led by the one at position `p % BROKERS`.
pub(super) fn start() -> anyhow::Result<String> {
    let listeners = (0..BROKERS).map(|_| listen()).collect::<std::io::Result<Vec<_>>>()?;
    let addresses = listeners.iter().map(TcpListener::local_addr).collect::<std::io::Result<Vec<_>>>()?;
    let brokers = addresses.iter().zip(0..).map(|(address, id)| messages::broker(id, "127.0.0.1", address.port()));
    let partitions = (0..PARTITIONS.cast_signed()).map(|index| messages::partition(index, index % BROKERS, 0, &[index % BROKERS]));
    let topic = messages::topic(TOPIC).with_partitions(partitions.collect());
    let metadata = Arc::new(MetadataResponse::default().with_brokers(brokers.collect()).with_topics(vec![topic]));
    for listener in listeners {
        let metadata = Arc::clone(&metadata);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&metadata)));
            }
        });
    }
    Ok(addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
}

fn listen() -> std::io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(([127, 0, 0, 1], 0).into())?;
    socket.listen(4_096)
}

/// Responds to all requests of one read with one write. An error only ends the connection.
async fn serve(mut stream: TcpStream, metadata: Arc<MetadataResponse>) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    let mut requests = BytesMut::with_capacity(1_024);
    let (mut responses, mut log) = (Vec::new(), None);
    while stream.read_buf(&mut requests).await? > 0 {
        while let Some(length) = requests.first_chunk().map(|prefix| u32::from_be_bytes(*prefix) as usize) {
            if requests.len() < 4 + length {
                requests.reserve(2 * length);
                break;
            }
            requests.advance(4);
            let call = Call::decode(requests.split_to(length).freeze()).map_err(anyhow::Error::msg)?;
            if call.api == ApiKey::Fetch {
                stream.write_all(&std::mem::take(&mut responses)).await?;
                log.get_or_insert_with(Log::new).serve(call.correlation_id, &call.request(), &mut stream).await?;
            } else {
                responses.extend_from_slice(&prefixed(&reply(&call, &metadata)?.frame()));
            }
        }
        stream.write_all(&responses).await?;
        responses.clear();
    }
    Ok(())
}

fn reply(call: &Call, metadata: &MetadataResponse) -> anyhow::Result<Reply> {
    Ok(match call.api {
        ApiKey::Produce => call.reply(&messages::acknowledged(&call.request())),
        ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&VERSIONS)),
        ApiKey::Metadata => call.reply(metadata),
        ApiKey::InitProducerId => call.reply(&InitProducerIdResponse::default().with_producer_id(ProducerId(1)).with_producer_epoch(0)),
        _ => source::reply(call, metadata)?,
    })
}
