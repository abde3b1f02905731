//! The consumer groups of the fake cluster. They have committed offsets, and no members.

use std::collections::BTreeMap;

use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::*;

use super::matrix::GROUP;
use crate::fake_broker::messages::text;

const GROUP_ID_NOT_FOUND: i16 = 69;

/// The offsets of each group, by topic and partition.
pub(super) struct Groups(BTreeMap<String, BTreeMap<(String, i32), i64>>);

impl Groups {
    pub(super) fn new() -> Self {
        Self([(GROUP.to_owned(), [(("orders".to_owned(), 0), 0)].into())].into())
    }

    pub(super) fn list(&self) -> ListGroupsResponse {
        let groups = self
            .0
            .keys()
            .map(|id| ListedGroup::default().with_group_id(GroupId(text(id))));
        ListGroupsResponse::default().with_groups(groups.collect())
    }

    pub(super) fn delete(&mut self, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
        let mut response = DeleteGroupsResponse::default();
        for id in request.groups_names {
            let code = if self.0.remove(id.as_str()).is_some() {
                0
            } else {
                GROUP_ID_NOT_FOUND
            };
            response.results.push(
                DeletableGroupResult::default()
                    .with_group_id(id)
                    .with_error_code(code),
            );
        }
        response
    }

    pub(super) fn commit(&mut self, request: OffsetCommitRequest) -> OffsetCommitResponse {
        let offsets = self.0.entry(request.group_id.to_string()).or_default();
        let mut response = OffsetCommitResponse::default();
        for topic in request.topics {
            let mut partitions = Vec::new();
            for partition in &topic.partitions {
                offsets.insert(
                    (topic.name.to_string(), partition.partition_index),
                    partition.committed_offset,
                );
                partitions.push(
                    OffsetCommitResponsePartition::default()
                        .with_partition_index(partition.partition_index),
                );
            }
            response.topics.push(
                OffsetCommitResponseTopic::default()
                    .with_name(topic.name)
                    .with_partitions(partitions),
            );
        }
        response
    }

    /// Only a request from version 8 gets offsets: all that the group has.
    pub(super) fn fetch(&self, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let mut response = OffsetFetchResponse::default();
        for group in request.groups {
            let mut topics = Vec::new();
            for ((topic, index), offset) in
                self.0.get(group.group_id.as_str()).into_iter().flatten()
            {
                let partition = OffsetFetchResponsePartitions::default()
                    .with_partition_index(*index)
                    .with_committed_offset(*offset);
                topics.push(
                    OffsetFetchResponseTopics::default()
                        .with_name(TopicName(text(topic)))
                        .with_partitions(vec![partition]),
                );
            }
            response.groups.push(
                OffsetFetchResponseGroup::default()
                    .with_group_id(group.group_id)
                    .with_topics(topics),
            );
        }
        response
    }
}
