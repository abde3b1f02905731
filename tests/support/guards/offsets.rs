//! Reads the groups, their committed offsets and the last stable offsets from the brokers.

use std::collections::{BTreeMap, BTreeSet};

use chaos_common::ids::HostPort;
use chaos_kafka::net::rpc::Rpc;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    BrokerId, ListGroupsRequest, ListOffsetsRequest, MetadataResponse, OffsetFetchRequest,
};

use super::{Observation, POLL_INTERVAL, TIMEOUT, connect};

const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
const LATEST: i64 = -1;
const CONSUMER: BrokerId = BrokerId(-1);

/// A topic and the index of a partition.
type Partition = (String, i32);

#[derive(Debug, Default)]
pub(super) struct Offsets {
    /// Including those of runs.
    pub(super) groups: BTreeSet<String>,
    /// The last stable offsets of the user's topics.
    pub(super) stable: BTreeMap<Partition, i64>,
    /// Those of them that an open transaction keeps below the high watermark.
    pub(super) held: BTreeMap<Partition, i64>,
}

impl Observation {
    /// Adds the groups that this broker coordinates, and the partitions that it leads. `None`: it
    /// has stopped responding.
    pub(super) async fn add_offsets(
        &mut self,
        listener: &HostPort,
        metadata: &MetadataResponse,
    ) -> Option<()> {
        let mut rpc = connect(listener).await?;
        self.add_groups(&mut rpc).await?;
        // In this order, a record that is written in between does not look like a transaction.
        let high_watermarks = ends(&mut rpc, metadata, READ_UNCOMMITTED).await?;
        for (partition, stable) in ends(&mut rpc, metadata, READ_COMMITTED).await? {
            if Some(&stable) < high_watermarks.get(&partition) {
                self.offsets.held.insert(partition.clone(), stable);
            }
            self.offsets.stable.insert(partition, stable);
        }
        Some(())
    }

    async fn add_groups(&mut self, rpc: &mut Rpc) -> Option<()> {
        let listed = loop {
            let listed = rpc
                .call(&ListGroupsRequest::default(), TIMEOUT)
                .await
                .ok()?;
            if listed.error_code != COORDINATOR_LOAD_IN_PROGRESS {
                break listed;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        for group in listed.groups {
            let id = group.group_id.to_string();
            self.offsets.groups.insert(id.clone());
            if id.starts_with("chaos-") {
                continue;
            }
            let all_topics = OffsetFetchRequestGroup::default()
                .with_group_id(group.group_id)
                .with_topics(None);
            let request = OffsetFetchRequest::default().with_groups(vec![all_topics]);
            for topic in rpc.call(&request, TIMEOUT).await.ok()?.groups.pop()?.topics {
                for entry in &topic.partitions {
                    let key = (id.clone(), topic.name.to_string(), entry.partition_index);
                    self.committed.insert(key, entry.committed_offset);
                }
            }
        }
        Some(())
    }
}

impl Offsets {
    /// A last stable offset may have advanced, because some commands may write.
    pub(super) fn differs_from(&self, before: &Self) -> bool {
        let is_lower_or_unknown =
            |(partition, earlier): (&Partition, &i64)| self.stable.get(partition) < Some(earlier);
        self.groups != before.groups
            || self.held != before.held
            || before.stable.iter().any(is_lower_or_unknown)
    }
}

/// Only the leader of a partition returns an offset.
async fn ends(
    rpc: &mut Rpc,
    metadata: &MetadataResponse,
    isolation_level: i8,
) -> Option<BTreeMap<Partition, i64>> {
    let mut request = ListOffsetsRequest::default()
        .with_replica_id(CONSUMER)
        .with_isolation_level(isolation_level);
    for topic in &metadata.topics {
        let name = topic.name.clone()?;
        if topic.is_internal || name.starts_with("chaos-") {
            continue;
        }
        let partitions = topic.partitions.iter().map(|partition| {
            ListOffsetsPartition::default()
                .with_partition_index(partition.partition_index)
                .with_timestamp(LATEST)
        });
        request.topics.push(
            ListOffsetsTopic::default()
                .with_name(name)
                .with_partitions(partitions.collect()),
        );
    }
    let mut ends = BTreeMap::new();
    for topic in rpc.call(&request, TIMEOUT).await.ok()?.topics {
        for end in topic.partitions.iter().filter(|end| end.error_code == 0) {
            ends.insert((topic.name.to_string(), end.partition_index), end.offset);
        }
    }
    Some(ends)
}
