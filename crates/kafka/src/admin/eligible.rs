//! Eligible leader replicas (KIP-966), which may lead a partition when no replica is in sync.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::{
    BrokerId as WireBrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
};

use super::describe::{known_broker, wire_name};
use super::view::EligibleReplicas;
use super::{Admin, AdminError};
use crate::wire::error::ErrorCode;
use chaos_common::ids::{HostPort, PartitionIndex, TopicName, TopicPartition};

/// Partitions per response: Kafka's default request limit, and also the broker's default maximum
/// (`max.request.partition.size.limit`).
const PARTITIONS_MAX: i32 = 2_000;

impl Admin {
    /// Queries one broker, without retries, for the eligible leader replicas of these topics. Omits
    /// unknown topics and partitions beyond the first 2,000.
    ///
    /// # Errors
    /// No response within the call timeout, or the broker is too old to support the request.
    pub async fn eligible_of(
        &self,
        broker: &HostPort,
        topics: &[TopicName],
    ) -> Result<BTreeMap<TopicPartition, EligibleReplicas>, AdminError> {
        let named = topics
            .iter()
            .map(|topic| TopicRequest::default().with_name(wire_name(topic)));
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(named.collect())
            .with_response_partition_limit(PARTITIONS_MAX);
        Ok(read_eligible(self.send(broker, &request).await?))
    }
}

fn read_eligible(
    response: DescribeTopicPartitionsResponse,
) -> BTreeMap<TopicPartition, EligibleReplicas> {
    let ids = |nodes: Vec<WireBrokerId>| nodes.into_iter().filter_map(known_broker).collect();
    let mut eligible = BTreeMap::new();
    for topic in response
        .topics
        .into_iter()
        .filter(|topic| ErrorCode::from_wire(topic.error_code).is_none())
    {
        let Some(name) = topic.name.map(|name| TopicName::from(name.as_str())) else {
            continue;
        };
        for view in topic
            .partitions
            .into_iter()
            .filter(|view| ErrorCode::from_wire(view.error_code).is_none())
        {
            // Null means that the broker does not report them.
            let (Some(elr), Some(last_known)) =
                (view.eligible_leader_replicas, view.last_known_elr)
            else {
                continue;
            };
            let partition = TopicPartition {
                topic: name.clone(),
                partition: PartitionIndex(view.partition_index),
            };
            eligible.insert(
                partition,
                EligibleReplicas {
                    elr: ids(elr),
                    last_known: ids(last_known),
                },
            );
        }
    }
    eligible
}
