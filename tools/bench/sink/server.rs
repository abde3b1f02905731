//! The sink: three brokers on one thread that acknowledge every Produce request at once, and store
//! nothing. `source` serves their readers.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use anyhow::ensure;
use bytes::{Buf, BytesMut};
use chaos_kafka::core::config::ProducerConfig;
use kafka_protocol::messages::{
    ApiKey, InitProducerIdResponse, MetadataResponse, ProduceRequest, ProducerId,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket};

use super::source::{self, Log};
use super::{Case, TOPIC, tls};
use crate::cluster::PARTITIONS;
use chaos_fake_broker::{Call, Reply, messages, prefixed};

pub(super) const BROKERS: i32 = 3;

const VERSIONS: [(ApiKey, i16, i16); 13] = [
    (ApiKey::Produce, 3, 9),
    // Without version 10, librdkafka sends uncompressed batches instead of zstd.
    (ApiKey::Fetch, 4, 10),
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
pub(crate) async fn run(case: Case, files: &Path, out: &mut impl Write) -> anyhow::Result<()> {
    writeln!(out, "{}", start(case, files)?)?;
    std::future::pending().await
}

/// Returns the listeners, comma-separated. Partition `p` is led by the one at position
/// `p % BROKERS`.
pub(super) fn start(case: Case, files: &Path) -> anyhow::Result<String> {
    let acceptor = if case == Case::Tls {
        Some(tls::acceptor(files)?)
    } else {
        None
    };
    let codec = [(
        "compression.type".to_owned(),
        case.codec().unwrap_or("none").to_owned(),
    )];
    let log = Log::new(ProducerConfig::from_properties(&codec.into())?.compression);
    let listeners = (0..BROKERS)
        .map(|_| listen())
        .collect::<std::io::Result<Vec<_>>>()?;
    let addresses = listeners
        .iter()
        .map(TcpListener::local_addr)
        .collect::<std::io::Result<Vec<_>>>()?;
    let brokers = addresses
        .iter()
        .zip(0..)
        .map(|(address, id)| messages::broker(id, "127.0.0.1", address.port()));
    let partitions = (0..PARTITIONS.cast_signed())
        .map(|index| messages::partition(index, index % BROKERS, 0, &[index % BROKERS]));
    let topic = messages::topic(TOPIC).with_partitions(partitions.collect());
    let metadata = MetadataResponse::default().with_cluster_id(Some("sink".into()));
    let shared = Arc::new((
        metadata
            .with_brokers(brokers.collect())
            .with_topics(vec![topic]),
        log,
        acceptor,
    ));
    for listener in listeners {
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let shared = Arc::clone(&shared);
                tokio::spawn(async move {
                    let (metadata, log, acceptor) = &*shared;
                    stream.set_nodelay(true)?;
                    match acceptor {
                        // rustls reads 4 KiB at a time, which would make the sink the limit.
                        Some(acceptor) => {
                            serve(
                                acceptor
                                    .accept(BufReader::with_capacity(256 << 10, stream))
                                    .await?,
                                metadata,
                                log,
                            )
                            .await
                        }
                        None => serve(stream, metadata, log).await,
                    }
                });
            }
        });
    }
    Ok(addresses
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(","))
}

fn listen() -> std::io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(([127, 0, 0, 1], 0).into())?;
    socket.listen(4_096)
}

/// Responds to all requests of one read with one write. An error only ends the connection.
async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    metadata: &MetadataResponse,
    prepared: &Log,
) -> anyhow::Result<()> {
    let mut requests = BytesMut::with_capacity(1_024);
    let mut responses = Vec::new();
    let mut log = None;
    while stream.read_buf(&mut requests).await? > 0 {
        while let Some(length) = requests
            .first_chunk()
            .map(|prefix| u32::from_be_bytes(*prefix) as usize)
        {
            if requests.len() < 4 + length {
                if requests.capacity() < 4 + length {
                    requests.reserve(2 * length);
                }
                break;
            }
            requests.advance(4);
            let call =
                Call::decode(requests.split_to(length).freeze()).map_err(anyhow::Error::msg)?;
            if call.api == ApiKey::Fetch {
                stream.write_all(&std::mem::take(&mut responses)).await?;
                ensure!(call.version == 10, "Fetch responses have version 10");
                log.get_or_insert_with(|| prepared.clone())
                    .serve(call.correlation_id, &call.request(), &mut stream)
                    .await?;
            } else {
                responses.extend_from_slice(&prefixed(
                    &reply(&call, metadata, prepared.codec_id())?.frame(),
                ));
            }
        }
        stream.write_all(&responses).await?;
        stream.flush().await?;
        responses.clear();
    }
    Ok(())
}

fn reply(call: &Call, metadata: &MetadataResponse, codec_id: u8) -> anyhow::Result<Reply> {
    Ok(match call.api {
        ApiKey::Produce => {
            let request: ProduceRequest = call.request();
            for batch in request
                .topic_data
                .iter()
                .flat_map(|topic| &topic.partition_data)
                .filter_map(|data| data.records.as_ref())
            {
                // A client may leave a batch of a few records uncompressed.
                ensure!(
                    batch.len() < 16_384 || source::codec_id(batch) == codec_id,
                    "the client does not use the codec of the case"
                );
            }
            call.reply(&messages::acknowledged(&request))
        }
        ApiKey::ApiVersions => call.negotiate(&messages::api_versions(&VERSIONS)),
        ApiKey::Metadata => call.reply(metadata),
        ApiKey::InitProducerId => call.reply(
            &InitProducerIdResponse::default()
                .with_producer_id(ProducerId(1))
                .with_producer_epoch(0),
        ),
        _ => source::reply(call, metadata)?,
    })
}
