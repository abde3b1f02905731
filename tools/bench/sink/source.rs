//! What the sink serves to readers: endless partitions of prepared batches, and a coordinator for a group of one.

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::find_coordinator_response::FindCoordinatorResponse;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use kafka_protocol::messages::{
    ApiKey, FetchRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupResponse, ListOffsetsRequest,
    ListOffsetsResponse, MetadataResponse, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, SyncGroupRequest,
    SyncGroupResponse,
};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::TOPIC;
use super::floor::Requests;
use crate::fake_broker::{Call, Reply};

/// A batch has 16 KiB, and those of one partition have 1 MiB: the defaults of the Java producer and consumer.
const RECORDS_PER_BATCH: u32 = 147;
const BATCHES: usize = 64;
const HIGH_WATERMARK: i64 = 1 << 50;

/// The batches of one partition. Only their offsets change, which no checksum covers.
pub(super) struct Log(Vec<u8>);

impl Log {
    pub(super) fn new() -> Self {
        let mut requests = Requests::new(0);
        Self((0..BATCHES).flat_map(|_| requests.next_batch(RECORDS_PER_BATCH).to_vec()).collect())
    }

    /// Writes a response of version 4, without copying the batches.
    pub(super) async fn serve(
        &mut self,
        correlation_id: i32,
        request: &FetchRequest,
        out: &mut (impl AsyncWrite + Unpin),
    ) -> std::io::Result<()> {
        let partitions = Vec::from_iter(request.topics.iter().flat_map(|topic| &topic.partitions));
        let mut head = Vec::new();
        head.put_u32((18 + TOPIC.len() + partitions.len() * (30 + self.0.len())) as u32);
        // The correlation ID, no throttle time, and one topic.
        [correlation_id, 0, 1].into_iter().for_each(|number| head.put_i32(number));
        head.put_u16(TOPIC.len() as u16);
        head.put_slice(TOPIC.as_bytes());
        head.put_u32(partitions.len() as u32);
        for partition in partitions {
            head.put_i32(partition.partition);
            head.put_i16(0);
            // Also the last stable offset, and no aborted transactions.
            [HIGH_WATERMARK; 2].into_iter().for_each(|offset| head.put_i64(offset));
            [-1, self.0.len() as i32].into_iter().for_each(|number| head.put_i32(number));
            let (batch_bytes, offsets) = (self.0.len() / BATCHES, (partition.fetch_offset..).step_by(RECORDS_PER_BATCH as usize));
            self.0.chunks_mut(batch_bytes).zip(offsets).for_each(|(batch, offset)| batch[..8].copy_from_slice(&offset.to_be_bytes()));
            out.write_all(&std::mem::take(&mut head)).await?;
            out.write_all(&self.0).await?;
        }
        out.write_all(&head).await
    }
}

pub(super) fn reply(call: &Call, metadata: &MetadataResponse) -> anyhow::Result<Reply> {
    let broker = &metadata.brokers[0];
    Ok(match call.api {
        ApiKey::ListOffsets => {
            let topics = call.request::<ListOffsetsRequest>().topics.into_iter().map(|topic| {
                let start = |index| ListOffsetsPartitionResponse::default().with_partition_index(index).with_offset(0);
                let partitions = topic.partitions.iter().map(|partition| start(partition.partition_index)).collect();
                ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
            });
            call.reply(&ListOffsetsResponse::default().with_topics(topics.collect()))
        }
        ApiKey::FindCoordinator => call
            .reply(&FindCoordinatorResponse::default().with_node_id(broker.node_id).with_host(broker.host.clone()).with_port(broker.port)),
        ApiKey::JoinGroup => {
            let protocol = call.request::<JoinGroupRequest>().protocols.swap_remove(0);
            let member = JoinGroupResponseMember::default().with_member_id("m".into()).with_metadata(protocol.metadata);
            let joined = JoinGroupResponse::default().with_generation_id(1).with_protocol_name(Some(protocol.name));
            call.reply(&joined.with_leader("m".into()).with_member_id("m".into()).with_members(vec![member]))
        }
        ApiKey::SyncGroup => {
            let assignment = call.request::<SyncGroupRequest>().assignments.pop().map_or_else(Bytes::new, |own| own.assignment);
            call.reply(&SyncGroupResponse::default().with_assignment(assignment))
        }
        ApiKey::OffsetFetch => {
            let topics = call.request::<OffsetFetchRequest>().topics.into_iter().flatten().map(|topic| {
                let start = |index: &i32| OffsetFetchResponsePartition::default().with_partition_index(*index);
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
