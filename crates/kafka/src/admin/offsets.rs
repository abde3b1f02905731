//! ListOffsets: the start and end offsets that a broker reports, and whether it serves a partition.

use std::collections::BTreeMap;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId as WireBrokerId, ListOffsetsRequest, ListOffsetsResponse};

use super::describe::wire_name;
use super::{Admin, AdminError};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{HostPort, LeaderEpoch, PartitionIndex, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// Replica id of a consumer, which sees offsets only up to the high watermark.
const CONSUMER: WireBrokerId = WireBrokerId(-1);
/// Replica id that Kafka reserves for debugging. It sees the whole log without counting as a
/// follower.
const DEBUGGING: WireBrokerId = WireBrokerId(-2);
/// Skips the leader epoch check.
const ANY_EPOCH: i32 = -1;

/// Which end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The log start offset.
    Start,
    /// The first offset that consumers cannot read yet. Only the leader reports it.
    HighWatermark,
    /// The log end offset of the broker's own replica. Followers report it too if the requested
    /// epoch matches or is absent (Kafka: `Partition.getLocalLog`).
    LogEnd,
}

/// A partition and its expected leader epoch. A broker with a different epoch returns no offset.
pub type InEpoch = (TopicPartition, Option<LeaderEpoch>);

impl Admin {
    /// The last stable offsets: where `read_committed` consumers must stop. Partitions with an
    /// error are left out.
    pub async fn stable_ends_of(
        &self,
        broker: &HostPort,
        partitions: &[InEpoch],
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let ends = read_ends(
            self.send(
                broker,
                &ends_request(End::HighWatermark, partitions).with_isolation_level(1),
            )
            .await?,
        );
        Ok(ends
            .into_iter()
            .filter_map(|(partition, end)| Some((partition, end.ok()?)))
            .collect_tree())
    }

    /// Queries one broker, without retries, for the given end of these partitions. Partitions
    /// without an offset are omitted.
    ///
    /// # Errors
    /// No response within the call timeout.
    pub async fn ends_of(
        &self,
        broker: &HostPort,
        end: End,
        partitions: &[InEpoch],
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let results = self.ends_or_codes(broker, end, partitions).await?;
        Ok(results
            .into_iter()
            .filter_map(|(partition, end)| Some((partition, end.ok()?)))
            .collect_tree())
    }

    /// Checks, without retries, whether one broker serves these partitions in these epochs. Returns
    /// the high watermark or error code of each partition in the response.
    ///
    /// # Errors
    /// No response within the call timeout.
    pub async fn served_by(
        &self,
        broker: &HostPort,
        partitions: &[InEpoch],
    ) -> Result<BTreeMap<TopicPartition, Result<i64, ErrorCode>>, AdminError> {
        self.ends_or_codes(broker, End::HighWatermark, partitions)
            .await
    }

    async fn ends_or_codes(
        &self,
        broker: &HostPort,
        end: End,
        partitions: &[InEpoch],
    ) -> Result<BTreeMap<TopicPartition, Result<i64, ErrorCode>>, AdminError> {
        if partitions.is_empty() {
            return Ok(BTreeMap::new());
        }
        Ok(read_ends(
            self.send(broker, &ends_request(end, partitions)).await?,
        ))
    }
}

pub(super) fn ends_request(end: End, partitions: &[InEpoch]) -> ListOffsetsRequest {
    let mut topics: BTreeMap<&TopicName, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for (partition, epoch) in partitions {
        let requested = ListOffsetsPartition::default()
            .with_partition_index(partition.partition.0)
            .with_current_leader_epoch(epoch.map_or(ANY_EPOCH, |epoch| epoch.0))
            .with_timestamp(if end == End::Start { EARLIEST } else { LATEST });
        topics.entry(&partition.topic).or_default().push(requested);
    }
    let topic = |(name, partitions)| {
        ListOffsetsTopic::default()
            .with_name(wire_name(name))
            .with_partitions(partitions)
    };
    ListOffsetsRequest::default()
        .with_replica_id(match end {
            End::Start | End::HighWatermark => CONSUMER,
            End::LogEnd => DEBUGGING,
        })
        .with_topics(topics.into_iter().map(topic).collect())
}

pub(super) fn read_ends(
    response: ListOffsetsResponse,
) -> BTreeMap<TopicPartition, Result<i64, ErrorCode>> {
    let mut ends = BTreeMap::new();
    for topic in response.topics {
        let name = TopicName::from(topic.name.as_str());
        for result in topic.partitions {
            let partition = TopicPartition {
                topic: name.clone(),
                partition: PartitionIndex(result.partition_index),
            };
            match ErrorCode::from_wire(result.error_code) {
                Some(code) => ends.insert(partition, Err(code)),
                None if result.offset >= 0 => ends.insert(partition, Ok(result.offset)),
                None => None,
            };
        }
    }
    ends
}
