//! Requests to find group coordinators and to manage groups and their committed offsets. No request
//! is retried here.

use std::collections::BTreeMap;

use kafka_protocol::messages::consumer_group_describe_response::Member;
use kafka_protocol::messages::describe_groups_response::DescribedGroupMember;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest,
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, LeaveGroupRequest,
    ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;
use serde::{Deserialize, Serialize};

use super::describe::wire_name;
use super::{Admin, AdminError, AttemptError, ErrorCode, RpcError};
use crate::wire::field_reader;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex, TopicName, TopicPartition};
use chaos_common::ordering::CollectTree;

const UNKNOWN_MEMBER_ID: i16 = 25;
const GROUP_ID_NOT_FOUND: i16 = 69;

/// The values are those of the protocol.
#[derive(Clone, Copy, Debug)]
pub enum KeyType {
    Group = 0,
    Transaction = 1,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupView {
    pub state: String,
    /// Only the consumer protocol reports one.
    pub epoch: Option<i32>,
    /// Client IDs by member ID.
    pub members: BTreeMap<String, String>,
    /// By member ID. A classic group reports them only while it is stable, and with the topic names
    /// that its leader used.
    #[serde(default)]
    pub assignments: BTreeMap<String, Vec<TopicPartition>>,
}

fn id(group: &str) -> GroupId {
    StrBytes::from(group.to_owned()).into()
}

pub(super) fn check(request: &'static str, code: i16) -> Result<(), AdminError> {
    AttemptError::check(request, code, None).map_err(AttemptError::into_error)
}

/// A response that lacks the requested entry counts as UNKNOWN_SERVER_ERROR.
fn only<T>(request: &'static str, mut entries: Vec<T>) -> Result<T, AdminError> {
    entries.pop().ok_or(AdminError::Refused {
        asked: request,
        code: ErrorCode::UNKNOWN_SERVER_ERROR,
        message: None,
    })
}

impl Admin {
    /// The first request for a key type makes the cluster create its internal topic.
    pub async fn coordinator_of(
        &self,
        broker: &HostPort,
        key_type: KeyType,
        key: &str,
    ) -> Result<BrokerId, AdminError> {
        let request = || FindCoordinatorRequest::default().with_key_type(key_type as i8);
        let (code, node) = match self
            .send(
                broker,
                &request().with_coordinator_keys(vec![key.to_owned().into()]),
            )
            .await
        {
            // Before version 4, a request has one key.
            Err(RpcError::Unsendable { .. }) => self
                .send(broker, &request().with_key(key.to_owned().into()))
                .await
                .map(|found| (found.error_code, found.node_id))?,
            response => only("FindCoordinator", response?.coordinators)
                .map(|found| (found.error_code, found.node_id))?,
        };
        check("FindCoordinator", code).map(|()| BrokerId(node.0))
    }

    /// A group that has only committed offsets is a classic group, whichever protocol its members
    /// will use.
    pub async fn describe_group(
        &self,
        coordinator: &HostPort,
        group: &str,
        is_kip_848: bool,
    ) -> Result<GroupView, AdminError> {
        if is_kip_848 && let Some(view) = self.describe_consumer_group(coordinator, group).await? {
            return Ok(view);
        }
        let request = DescribeGroupsRequest::default().with_groups(vec![id(group)]);
        let found = only(
            "DescribeGroups",
            self.send(coordinator, &request).await?.groups,
        )?;
        if found.error_code != GROUP_ID_NOT_FOUND {
            check("DescribeGroups", found.error_code)?;
        }
        let members = found
            .members
            .iter()
            .map(|member| (member.member_id.to_string(), member.client_id.to_string()))
            .collect_tree();
        let assignment = |member: &DescribedGroupMember| {
            Some((
                member.member_id.to_string(),
                field_reader::assignment(member.member_assignment.clone(), |name| name.into())?,
            ))
        };
        let has_assignments =
            found.group_state.as_str() == "Stable" && found.protocol_type.as_str() == "consumer";
        let assignments = found
            .members
            .iter()
            .filter(|_| has_assignments)
            .filter_map(assignment)
            .collect_tree();
        Ok(GroupView {
            state: found.group_state.to_string(),
            epoch: None,
            members,
            assignments,
        })
    }

    /// The group of a classic member becomes a consumer group when a KIP-848 member joins it.
    /// DescribeGroups then calls it dead.
    pub async fn describe_group_of_classic_member(
        &self,
        coordinator: &HostPort,
        group: &str,
    ) -> Result<GroupView, AdminError> {
        let classic = self.describe_group(coordinator, group, false).await?;
        // A broker without the consumer protocol rejects the second request.
        if classic.state == "Dead"
            && let Ok(Some(converted)) = self.describe_consumer_group(coordinator, group).await
        {
            return Ok(converted);
        }
        Ok(classic)
    }

    /// `None`: there is no such group of the consumer protocol.
    async fn describe_consumer_group(
        &self,
        coordinator: &HostPort,
        group: &str,
    ) -> Result<Option<GroupView>, AdminError> {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![id(group)]);
        let found = only(
            "ConsumerGroupDescribe",
            self.send(coordinator, &request).await?.groups,
        )?;
        if found.error_code == GROUP_ID_NOT_FOUND {
            return Ok(None);
        }
        check("ConsumerGroupDescribe", found.error_code)?;
        let members = found
            .members
            .iter()
            .map(|member| (member.member_id.to_string(), member.client_id.to_string()))
            .collect_tree();
        let assignment = |member: &Member| {
            let partitions = member
                .assignment
                .topic_partitions
                .iter()
                .flat_map(|of_topic| {
                    let topic = TopicName::from(of_topic.topic_name.as_str());
                    of_topic.partitions.iter().map(move |index| TopicPartition {
                        topic: topic.clone(),
                        partition: PartitionIndex(*index),
                    })
                });
            (member.member_id.to_string(), partitions.collect::<Vec<_>>())
        };
        let assignments = found.members.iter().map(assignment).collect_tree();
        Ok(Some(GroupView {
            state: found.group_state.to_string(),
            epoch: Some(found.group_epoch),
            members,
            assignments,
        }))
    }

    pub async fn groups_of(&self, broker: &HostPort) -> Result<Vec<String>, AdminError> {
        let response = self.send(broker, &ListGroupsRequest::default()).await?;
        check("ListGroups", response.error_code).map(|()| {
            response
                .groups
                .iter()
                .map(|group| group.group_id.to_string())
                .collect()
        })
    }

    /// Deletes a group that has no members. One that does not exist counts as deleted.
    pub async fn delete_group(
        &self,
        coordinator: &HostPort,
        group: &str,
    ) -> Result<(), AdminError> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![id(group)]);
        let code = only(
            "DeleteGroups",
            self.send(coordinator, &request).await?.results,
        )?
        .error_code;
        if code == GROUP_ID_NOT_FOUND {
            Ok(())
        } else {
            check("DeleteGroups", code)
        }
    }

    /// The heartbeat of a member that does not exist. It changes nothing, and its error shows
    /// whether the user may read the group.
    pub async fn probe_heartbeat(&self, broker: &HostPort, group: &str) -> Result<(), AdminError> {
        let request = HeartbeatRequest::default()
            .with_group_id(id(group))
            .with_member_id(StrBytes::from_static_str("absent"));
        check("Heartbeat", self.send(broker, &request).await?.error_code)
    }

    /// Ends a member's session, as its timeout would. One that is gone counts as removed.
    pub async fn remove_member(
        &self,
        coordinator: &HostPort,
        group: &str,
        member: &str,
        is_kip_848: bool,
    ) -> Result<(), AdminError> {
        let member = StrBytes::from(member.to_owned());
        let (api, code) = if is_kip_848 {
            let request = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(id(group))
                .with_member_id(member)
                .with_member_epoch(-1);
            (
                "ConsumerGroupHeartbeat",
                self.send(coordinator, &request).await?.error_code,
            )
        } else {
            let request = || LeaveGroupRequest::default().with_group_id(id(group));
            let members = vec![MemberIdentity::default().with_member_id(member.clone())];
            let response = match self
                .send(coordinator, &request().with_members(members))
                .await
            {
                // Before version 3, a request has one member.
                Err(RpcError::Unsendable { .. }) => {
                    self.send(coordinator, &request().with_member_id(member))
                        .await?
                }
                response => response?,
            };
            (
                "LeaveGroup",
                response
                    .members
                    .first()
                    .map_or(response.error_code, |member| member.error_code),
            )
        };
        if code == UNKNOWN_MEMBER_ID {
            Ok(())
        } else {
            check(api, code)
        }
    }

    /// Removes the members of a classic or a consumer group, including static ones, which do not
    /// leave when they close. It finds no members in a group of another type.
    pub async fn remove_members(
        &self,
        coordinator: &HostPort,
        group: &str,
    ) -> Result<(), AdminError> {
        let view = self
            .describe_group_of_classic_member(coordinator, group)
            .await?;
        for member in view.members.keys() {
            self.remove_member(coordinator, group, member, view.epoch.is_some())
                .await?;
        }
        Ok(())
    }

    /// Partitions without a committed offset are left out.
    pub async fn committed(
        &self,
        coordinator: &HostPort,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let all_topics = OffsetFetchRequestGroup::default()
            .with_group_id(id(group))
            .with_topics(None);
        // The topic, partition, error code and offset of each entry.
        let mut entries = Vec::new();
        match self
            .send(
                coordinator,
                &OffsetFetchRequest::default().with_groups(vec![all_topics]),
            )
            .await
        {
            // Before version 8, a request has one group.
            Err(RpcError::Unsendable { .. }) => {
                let found = self
                    .send(
                        coordinator,
                        &OffsetFetchRequest::default()
                            .with_group_id(id(group))
                            .with_topics(None),
                    )
                    .await?;
                check("OffsetFetch", found.error_code)?;
                for topic in found.topics {
                    entries.extend(topic.partitions.iter().map(|partition| {
                        (
                            topic.name.clone(),
                            partition.partition_index,
                            partition.error_code,
                            partition.committed_offset,
                        )
                    }));
                }
            }
            response => {
                let found = only("OffsetFetch", response?.groups)?;
                check("OffsetFetch", found.error_code)?;
                for topic in found.topics {
                    entries.extend(topic.partitions.iter().map(|partition| {
                        (
                            topic.name.clone(),
                            partition.partition_index,
                            partition.error_code,
                            partition.committed_offset,
                        )
                    }));
                }
            }
        }
        let mut offsets = BTreeMap::new();
        for (topic, index, code, offset) in entries {
            check("OffsetFetch", code)?;
            let partition = TopicPartition {
                topic: topic.as_str().into(),
                partition: PartitionIndex(index),
            };
            if offset >= 0 {
                offsets.insert(partition, offset);
            }
        }
        Ok(offsets)
    }

    /// Commits offset 0 for a group without members. The partitions are sorted.
    pub async fn commit_start(
        &self,
        coordinator: &HostPort,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<(), AdminError> {
        let topics = partitions
            .chunk_by(|previous, next| previous.topic == next.topic)
            .map(|of_topic| {
                let entry = |partition: &TopicPartition| {
                    OffsetCommitRequestPartition::default()
                        .with_partition_index(partition.partition.0)
                };
                OffsetCommitRequestTopic::default()
                    .with_name(wire_name(&of_topic[0].topic))
                    .with_partitions(of_topic.iter().map(entry).collect())
            });
        let response = self
            .send(
                coordinator,
                &OffsetCommitRequest::default()
                    .with_group_id(id(group))
                    .with_topics(topics.collect()),
            )
            .await?;
        for entry in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check("OffsetCommit", entry.error_code)?;
        }
        Ok(())
    }
}
