//! What the sink serves to readers: endless partitions of prepared batches, and a coordinator for a
//! group of one.

use bytes::{BufMut, Bytes};
use chaos_kafka::wire::compression::Codec;
use kafka_protocol::messages::find_coordinator_response::FindCoordinatorResponse;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, FetchRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataResponse,
    OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, SyncGroupRequest,
    SyncGroupResponse,
};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::floor::{
    ATTRIBUTES_AT, BATCH_HEADER_BYTES, BATCH_LENGTH_AT, CRC_AT, Requests, put_varint,
};
use super::{TOPIC, orders};
use chaos_fake_broker::{Call, Reply};

/// A batch has 16 KiB, and those of one partition have 1 MiB: the defaults of the Java producer and
/// consumer.
const RECORDS_PER_BATCH: u32 = 147;
const ORDERS_PER_BATCH: u32 = 46;
const BATCHES: usize = 64;
const HIGH_WATERMARK: i64 = 1 << 50;

/// The batches of one partition. Only their offsets change, which no checksum covers.
#[derive(Clone)]
pub(super) struct Log {
    bytes: Vec<u8>,
    batch_lengths: Vec<usize>,
    records_per_batch: u32,
}

/// The records have the ID header of `chaos`, from which its consumer takes their latency.
fn batch_of_orders(codec: Codec, values: impl Iterator<Item = String>) -> Vec<u8> {
    let mut records = Vec::new();
    for (offset, value) in (0..ORDERS_PER_BATCH).zip(values) {
        let id = format!("90920000-0000-4000-8000-{offset:012x}.{:012x}", 0);
        let header = format!(
            "{id}.{:08x}",
            crc32c::crc32c((value.clone() + &id).as_bytes())
        );
        // No attributes, no timestamp delta, and a null key.
        let mut record = vec![0, 0, 2 * offset as u8, 1];
        put_sized(&mut record, value.as_bytes());
        put_varint(&mut record, 1);
        put_sized(&mut record, b"chaos-id");
        put_sized(&mut record, header.as_bytes());
        put_sized(&mut records, &record);
    }
    let mut batch = Requests::new(0).next_batch(ORDERS_PER_BATCH)[..BATCH_HEADER_BYTES].to_vec();
    batch[ATTRIBUTES_AT + 1] = codec.id();
    codec.compress(&records, &mut batch);
    for (at, field) in [
        (BATCH_LENGTH_AT, (batch.len() - BATCH_LENGTH_AT - 4) as u32),
        (CRC_AT, crc32c::crc32c(&batch[ATTRIBUTES_AT..])),
    ] {
        batch[at..][..4].copy_from_slice(&field.to_be_bytes());
    }
    batch
}

pub(super) fn codec_id(batch: &[u8]) -> u8 {
    batch[ATTRIBUTES_AT + 1] & 0b111
}

fn put_sized(target: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(target, bytes.len() as u32);
    target.put_slice(bytes);
}

impl Log {
    /// With a codec, the records are the JSON orders.
    pub(super) fn new(codec: Option<Codec>) -> Self {
        let mut requests = Requests::new(0);
        let mut values = orders::values();
        let batches = Vec::from_iter((0..BATCHES).map(|_| match codec {
            Some(codec) => batch_of_orders(codec, &mut values),
            None => requests.next_batch(RECORDS_PER_BATCH).to_vec(),
        }));
        let records_per_batch = if codec.is_some() {
            ORDERS_PER_BATCH
        } else {
            RECORDS_PER_BATCH
        };
        Self {
            bytes: batches.concat(),
            batch_lengths: batches.iter().map(Vec::len).collect(),
            records_per_batch,
        }
    }

    pub(super) fn codec_id(&self) -> u8 {
        codec_id(&self.bytes)
    }

    /// Writes a response of version 10, without copying the batches.
    pub(super) async fn serve(
        &mut self,
        correlation_id: i32,
        request: &FetchRequest,
        out: &mut (impl AsyncWrite + Unpin),
    ) -> std::io::Result<()> {
        let partitions = Vec::from_iter(request.topics.iter().flat_map(|topic| &topic.partitions));
        let mut head = Vec::new();
        head.put_u32((24 + TOPIC.len() + partitions.len() * (38 + self.bytes.len())) as u32);
        head.put_i32(correlation_id);
        // No throttle time, error or fetch session, and one topic.
        head.put_bytes(0, 10);
        head.put_i32(1);
        head.put_u16(TOPIC.len() as u16);
        head.put_slice(TOPIC.as_bytes());
        head.put_u32(partitions.len() as u32);
        for partition in partitions {
            head.put_i32(partition.partition);
            head.put_i16(0);
            // Also the last stable offset, the log start offset, and no aborted transactions.
            for offset in [HIGH_WATERMARK, HIGH_WATERMARK, 0] {
                head.put_i64(offset);
            }
            for number in [-1, self.bytes.len() as i32] {
                head.put_i32(number);
            }
            let mut at = 0;
            for (length, offset) in self
                .batch_lengths
                .iter()
                .zip((partition.fetch_offset..).step_by(self.records_per_batch as usize))
            {
                self.bytes[at..][..8].copy_from_slice(&offset.to_be_bytes());
                at += length;
            }
            out.write_all(&std::mem::take(&mut head)).await?;
            out.write_all(&self.bytes).await?;
        }
        out.write_all(&head).await
    }
}

pub(super) fn reply(call: &Call, metadata: &MetadataResponse) -> anyhow::Result<Reply> {
    let broker = &metadata.brokers[0];
    Ok(match call.api {
        ApiKey::ListOffsets => {
            let topics = call
                .request::<ListOffsetsRequest>()
                .topics
                .into_iter()
                .map(|topic| {
                    let start = |index| {
                        ListOffsetsPartitionResponse::default()
                            .with_partition_index(index)
                            .with_offset(0)
                    };
                    let partitions = topic
                        .partitions
                        .iter()
                        .map(|partition| start(partition.partition_index))
                        .collect();
                    ListOffsetsTopicResponse::default()
                        .with_name(topic.name)
                        .with_partitions(partitions)
                });
            call.reply(&ListOffsetsResponse::default().with_topics(topics.collect()))
        }
        ApiKey::FindCoordinator => call.reply(
            &FindCoordinatorResponse::default()
                .with_node_id(broker.node_id)
                .with_host(broker.host.clone())
                .with_port(broker.port),
        ),
        ApiKey::JoinGroup => {
            let protocol = call.request::<JoinGroupRequest>().protocols.swap_remove(0);
            let member = JoinGroupResponseMember::default()
                .with_member_id("m".into())
                .with_metadata(protocol.metadata);
            let joined = JoinGroupResponse::default()
                .with_generation_id(1)
                .with_protocol_name(Some(protocol.name));
            call.reply(
                &joined
                    .with_leader("m".into())
                    .with_member_id("m".into())
                    .with_members(vec![member]),
            )
        }
        ApiKey::SyncGroup => {
            let assignment = call
                .request::<SyncGroupRequest>()
                .assignments
                .pop()
                .map_or_else(Bytes::new, |member| member.assignment);
            call.reply(&SyncGroupResponse::default().with_assignment(assignment))
        }
        ApiKey::OffsetFetch => {
            let topics = call
                .request::<OffsetFetchRequest>()
                .topics
                .into_iter()
                .flatten()
                .map(|topic| {
                    let start = |index: &i32| {
                        OffsetFetchResponsePartition::default().with_partition_index(*index)
                    };
                    OffsetFetchResponseTopic::default()
                        .with_partitions(topic.partition_indexes.iter().map(start).collect())
                        .with_name(topic.name)
                });
            call.reply(&OffsetFetchResponse::default().with_topics(topics.collect()))
        }
        ApiKey::Heartbeat => call.reply(&HeartbeatResponse::default()),
        ApiKey::OffsetCommit => call.reply(&OffsetCommitResponse::default()),
        ApiKey::LeaveGroup => call.reply(&LeaveGroupResponse::default()),
        other => anyhow::bail!("the sink does not serve {other:?}"),
    })
}
