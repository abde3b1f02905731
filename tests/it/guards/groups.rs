//! The consumer groups of the fake cluster. They have committed offsets, and members whose sessions
//! never expire.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::*;

use super::matrix::GROUP;
use chaos_fake_broker::messages::text;

const NON_EMPTY_GROUP: i16 = 68;
const GROUP_ID_NOT_FOUND: i16 = 69;

#[derive(Default)]
struct Group {
    /// By topic and partition.
    offsets: BTreeMap<(String, i32), i64>,
    members: BTreeSet<String>,
}

pub(super) struct Groups(BTreeMap<String, Group>);

impl Groups {
    pub(super) fn new() -> Self {
        let group = Group {
            offsets: [(("orders".to_owned(), 0), 0)].into(),
            ..Group::default()
        };
        Self([(GROUP.to_owned(), group)].into())
    }

    pub(super) fn join(&mut self, request: &JoinGroupRequest) -> JoinGroupResponse {
        let group = self.0.entry(request.group_id.to_string()).or_default();
        let member = format!("member-{}", group.members.len());
        group.members.insert(member.clone());
        JoinGroupResponse::default()
            .with_protocol_name(Some(text("range")))
            .with_member_id(text(&member))
    }

    pub(super) fn leave(&mut self, request: &LeaveGroupRequest) -> LeaveGroupResponse {
        if let Some(group) = self.0.get_mut(request.group_id.as_str()) {
            // Before version 3, a request has one member.
            group.members.remove(request.member_id.as_str());
            for member in &request.members {
                group.members.remove(member.member_id.as_str());
            }
        }
        LeaveGroupResponse::default()
    }

    pub(super) fn describe(&self, id: &GroupId) -> Option<DescribedGroup> {
        let members = self.0.get(id.as_str())?.members.iter();
        let members = members.map(|id| DescribedGroupMember::default().with_member_id(text(id)));
        Some(
            DescribedGroup::default()
                .with_group_id(id.clone())
                .with_members(members.collect()),
        )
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
            let code = match self.0.get(id.as_str()) {
                None => GROUP_ID_NOT_FOUND,
                Some(group) if !group.members.is_empty() => NON_EMPTY_GROUP,
                Some(_) => {
                    self.0.remove(id.as_str());
                    0
                }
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
        let Group { offsets, .. } = self.0.entry(request.group_id.to_string()).or_default();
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
            let found = self.0.get(group.group_id.as_str());
            for ((topic, index), offset) in found.into_iter().flat_map(|found| &found.offsets) {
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
