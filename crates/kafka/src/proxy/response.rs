//! Decodes a response, replaces broker addresses with the proxy's listeners, and applies the faults
//! that change it.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{self, *};
use kafka_protocol::protocol::{Message, Request, StrBytes};

use super::aborted::data_end;
use super::coordination;
use super::fault::Fault;
use super::model::{
    Body, Call, Content, PartitionLeader, PartitionReply, Reply, TopicMetadata, partition,
};
use super::namespace::Namespace;
use super::request::{decode, has_version};
use super::tap::TapContext;
use crate::wire::batch_header::batch_headers;
use crate::wire::error::ErrorCode;
use crate::wire::frame::{decode_response, encode_response};
use chaos_common::ids::{self, HostPort, PartitionIndex, TopicId, TopicPartition};
use chaos_common::ordering::{CollectTree, Tree};

/// The APIs whose responses hold broker addresses, and the highest versions that the proxy can
/// rewrite.
pub(super) const REWRITTEN: [(ApiKey, i16); 7] = [
    (ApiKey::Produce, ProduceResponse::VERSIONS.max),
    (ApiKey::Fetch, FetchResponse::VERSIONS.max),
    (ApiKey::Metadata, MetadataResponse::VERSIONS.max),
    (
        ApiKey::FindCoordinator,
        FindCoordinatorResponse::VERSIONS.max,
    ),
    (
        ApiKey::DescribeCluster,
        DescribeClusterResponse::VERSIONS.max,
    ),
    (ApiKey::ShareFetch, ShareFetchResponse::VERSIONS.max),
    (
        ApiKey::ShareAcknowledge,
        ShareAcknowledgeResponse::VERSIONS.max,
    ),
];

/// DescribeCluster lists brokers, not controllers.
const BROKER_ENDPOINTS: i8 = 1;

const COORDINATORS_SINCE: i16 = 4;

/// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH and FETCH_SESSION_TOPIC_ID_ERROR fail a
/// whole Fetch, never a partition.
pub(super) const SESSION_ERRORS: [i16; 3] = [70, 71, 106];
pub(super) const SESSIONS_SINCE: i16 = 7;

/// From this version on, REBOOTSTRAP_REQUIRED fails a whole Metadata request (KIP-1102). It never
/// fails a topic.
pub(super) const REBOOTSTRAP_SINCE: i16 = 13;

/// The highest version of ListOffsets whose response has the layout of the codec's last one.
pub(super) const LIST_OFFSETS_MAX: i16 = 11;

/// It fails a partition of OffsetFetch, and not the group.
const UNSTABLE_OFFSET_COMMIT: i16 = 88;

/// From this version on, OffsetFetch has a group-level error.
const GROUP_ERROR_SINCE: i16 = 2;

pub(super) struct Rewrite<'a, 'b> {
    pub(super) call: &'a Call,
    /// Without its length prefix, if it is a Produce request or has a fault.
    pub(super) request: Option<&'a Bytes>,
    pub(super) context: &'a mut TapContext<'b>,
    /// The fault that hit the request, unless it has been applied.
    pub(super) fault: Option<Fault>,
    pub(super) is_changed: bool,
    pub(super) is_injected: bool,
}

type EditResult = Result<Reply, String>;

fn reply(error_code: i16, content: Content) -> EditResult {
    Ok(Reply {
        error: ErrorCode::from_wire(error_code),
        content,
        ..Reply::default()
    })
}

fn partition_reply(partition: TopicPartition, error_code: i16, offset: i64) -> PartitionReply {
    let offset = (offset >= 0).then_some(offset);
    PartitionReply {
        partition,
        error: ErrorCode::from_wire(error_code),
        offset,
        records: 0,
        data_end: None,
        hint: None,
        rejected: Vec::new(),
    }
}

/// Rewrites a list of structs that have `host`, `port` and this field for the node.
macro_rules! addresses {
    ($self:ident, $list:expr, $node:ident) => {
        $list
            .iter_mut()
            .try_for_each(|entry| $self.address(entry.$node, &mut entry.host, &mut entry.port))
    };
}

impl Rewrite<'_, '_> {
    /// Returns the frame for the client and a summary of its content.
    pub(super) fn response(&mut self, frame: Bytes) -> Result<(Bytes, Reply), String> {
        let is_error = matches!(self.fault, Some(Fault::Error { .. }));
        match ApiKey::try_from(self.call.api) {
            // An error response has version 0, whatever was requested.
            Ok(ApiKey::ApiVersions) if frame.get(8..10) != Some(&[0, 0]) => {
                Ok((frame, Reply::default()))
            }
            Ok(ApiKey::ApiVersions) => self.edit::<ApiVersionsRequest>(frame, Self::versions),
            Ok(ApiKey::Metadata) => self.edit::<MetadataRequest>(frame, Self::metadata),
            Ok(ApiKey::Produce) => self.edit::<ProduceRequest>(frame, Self::produce),
            Ok(ApiKey::Fetch) => self.edit::<FetchRequest>(frame, Self::fetch),
            Ok(ApiKey::FindCoordinator) => {
                self.edit::<FindCoordinatorRequest>(frame, Self::coordinator)
            }
            Ok(ApiKey::OffsetCommit) => self.edit::<OffsetCommitRequest>(frame, Self::commit),
            Ok(ApiKey::OffsetFetch) => self.edit::<OffsetFetchRequest>(frame, Self::offsets),
            Ok(ApiKey::ListOffsets) if is_error => {
                let version = self.call.version.min(ListOffsetsResponse::VERSIONS.max);
                self.edit_as::<ListOffsetsRequest>(frame, version, Self::failed_offsets)
            }
            Ok(ApiKey::OffsetForLeaderEpoch) if is_error => {
                self.edit::<OffsetForLeaderEpochRequest>(frame, Self::failed_epochs)
            }
            Ok(ApiKey::DescribeCluster) => {
                self.edit::<DescribeClusterRequest>(frame, |this, response| {
                    if response.endpoint_type == BROKER_ENDPOINTS {
                        addresses!(this, response.brokers, broker_id)?;
                    }
                    reply(response.error_code, Content::Other)
                })
            }
            Ok(ApiKey::ShareFetch) => self.edit::<ShareFetchRequest>(frame, Self::share_fetch),
            Ok(ApiKey::ShareAcknowledge) => {
                self.edit::<ShareAcknowledgeRequest>(frame, |this, response| {
                    addresses!(this, response.node_endpoints, node_id)
                        .and_then(|()| reply(response.error_code, Content::Other))
                })
            }
            Ok(ApiKey::JoinGroup) => self.edit::<JoinGroupRequest>(frame, |_, response| {
                reply(
                    response.error_code,
                    Content::Joined {
                        member: response.member_id.to_string(),
                        generation: response.generation_id,
                    },
                )
            }),
            Ok(ApiKey::SyncGroup) => self.edit::<SyncGroupRequest>(frame, |this, response| {
                reply(
                    response.error_code,
                    Content::Assigned(coordination::assignment(
                        response.assignment.clone(),
                        this.context.view,
                    )),
                )
            }),
            Ok(ApiKey::Heartbeat) => self.edit::<HeartbeatRequest>(frame, |_, response| {
                reply(response.error_code, Content::Other)
            }),
            Ok(ApiKey::InitProducerId) => self
                .edit::<InitProducerIdRequest>(frame, |_, response| {
                    reply(response.error_code, Content::Other)
                }),
            Ok(ApiKey::SaslHandshake) => self.edit::<SaslHandshakeRequest>(frame, |_, response| {
                reply(response.error_code, Content::Other)
            }),
            Ok(ApiKey::SaslAuthenticate) => {
                self.edit::<SaslAuthenticateRequest>(frame, |_, response| {
                    let content = Content::Authenticated {
                        lifetime_ms: response.session_lifetime_ms,
                    };
                    Ok(reply(response.error_code, content)?
                        .with_message(response.error_code, response.error_message.as_ref()))
                })
            }
            Ok(ApiKey::CreateTopics) if self.request.is_some() => {
                self.edit::<CreateTopicsRequest>(frame, |_, response| {
                    reply(
                        response.topics.first().map_or(0, |topic| topic.error_code),
                        Content::Other,
                    )
                })
            }
            Ok(ApiKey::EndTxn) => self.edit::<EndTxnRequest>(frame, |_, response| {
                reply(response.error_code, Content::Other)
            }),
            Ok(ApiKey::ConsumerGroupHeartbeat) => {
                self.edit::<ConsumerGroupHeartbeatRequest>(frame, |_, response| {
                    let content = if response.assignment.is_some() {
                        Content::Assigned(None)
                    } else {
                        Content::Other
                    };
                    Ok(reply(response.error_code, content)?
                        .with_message(response.error_code, response.error_message.as_ref()))
                })
            }
            _ => Ok(self.unchanged(frame)),
        }
    }

    fn unchanged(&self, frame: Bytes) -> (Bytes, Reply) {
        let code = coordination::first_error(self.call.api, self.call.version, frame.slice(8..));
        (
            frame,
            Reply {
                error: code.and_then(ErrorCode::from_wire),
                ..Reply::default()
            },
        )
    }

    /// Versions that the codec lacks pass through. No stable version among them holds an address:
    /// see [`REWRITTEN`].
    fn edit<R: Request>(
        &mut self,
        frame: Bytes,
        edit: fn(&mut Self, &mut R::Response) -> EditResult,
    ) -> Result<(Bytes, Reply), String> {
        self.edit_as::<R>(frame, self.call.version, edit)
    }

    fn edit_as<R: Request>(
        &mut self,
        frame: Bytes,
        version: i16,
        edit: fn(&mut Self, &mut R::Response) -> EditResult,
    ) -> Result<(Bytes, Reply), String> {
        let correlation_id = self.call.correlation_id;
        if !has_version::<R::Response>(version) {
            return Ok(self.unchanged(frame));
        }
        let mut response =
            decode_response::<R>(frame.slice(4..), version).map_err(|error| error.to_string())?;
        let reply = edit(self, &mut response)?;
        Ok((
            if self.is_changed || self.is_injected {
                encode_response(correlation_id, version, &response)?
            } else {
                frame
            },
            reply,
        ))
    }

    fn address(
        &mut self,
        node: messages::BrokerId,
        host: &mut StrBytes,
        port: &mut i32,
    ) -> Result<(), String> {
        let Some(advertised) = u16::try_from(*port).ok().filter(|_| node.0 >= 0) else {
            return Ok(());
        };
        let listener =
            (self.context.listener)(ids::BrokerId(node.0), HostPort::new(host, advertised));
        *port = listener
            .map_err(|error| format!("the proxy cannot listen for broker {}: {error}", node.0))?
            .into();
        *host = self.context.view.host.of(ids::BrokerId(node.0)).into();
        self.is_changed = true;
        Ok(())
    }

    /// Replaces an error code if the fault is an error.
    fn fail(&mut self, error_code: &mut i16) -> bool {
        let Some(Fault::Error { code, .. }) = self.fault else {
            return false;
        };
        *error_code = code.0;
        self.is_injected = true;
        true
    }

    fn has_error(&self, wanted: i16) -> bool {
        matches!(self.fault, Some(Fault::Error { code, .. }) if code.0 == wanted)
    }

    /// The fault's error code, if it is one of these top-level errors and the version has a field
    /// for it.
    fn top_level_error(&mut self, codes: &[i16], since: i16) -> Option<i16> {
        let fault = self
            .fault
            .take_if(|fault| matches!(fault, Fault::Error { code, .. } if codes.contains(&code.0)));
        let Some(Fault::Error { code, .. }) = fault.filter(|_| self.call.version >= since) else {
            return None;
        };
        self.is_injected = true;
        Some(code.0)
    }

    fn throttle(&mut self, throttle_time_ms: &mut i32) {
        if let Some(Fault::Throttle(time)) = self.fault {
            let time_ms = i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
            *throttle_time_ms = time_ms.max(*throttle_time_ms);
            self.is_injected = true;
        }
    }

    /// The addresses that belong to leader hints are hidden with them.
    fn hide_endpoints<Endpoint>(&mut self, endpoints: &mut Vec<Endpoint>) {
        if self.fault == Some(Fault::StaleMetadata) && !endpoints.is_empty() {
            endpoints.clear();
            self.is_injected = true;
        }
    }

    /// A leader hint as the client gets it: stale metadata hides it.
    fn hint(
        &mut self,
        partition: &TopicPartition,
        node: &mut messages::BrokerId,
        epoch: &mut i32,
    ) -> Option<PartitionLeader> {
        let leader = Some(PartitionLeader::from_wire(node.0, *epoch))
            .filter(|leader| leader.node.is_some())?;
        if self.fault == Some(Fault::StaleMetadata) {
            node.0 = -1;
            *epoch = -1;
            self.is_injected = true;
            return None;
        }
        let known = self
            .context
            .view
            .leaders
            .get_mut(&partition.topic)
            .and_then(|leaders| leaders.get_mut(&partition.partition));
        for known in known.into_iter().filter(|known| known.epoch < leader.epoch) {
            *known = leader;
        }
        Some(leader)
    }

    fn versions(&mut self, response: &mut ApiVersionsResponse) -> EditResult {
        let mut capped = Vec::new();
        for api in &mut response.api_keys {
            if let Some((_, max)) = REWRITTEN
                .iter()
                .find(|(key, max)| *key as i16 == api.api_key && api.max_version > *max)
            {
                capped.push((api.api_key, api.max_version, *max));
                api.max_version = *max;
                self.is_changed = true;
            }
        }
        if self.context.view.namespace.is_some() {
            response.api_keys.retain_mut(|api| {
                let Some(offered) = Namespace::versions(api.api_key) else {
                    return false;
                };
                api.min_version = api.min_version.max(*offered.start());
                api.max_version = api.max_version.min(*offered.end());
                true
            });
            self.is_changed = true;
        }
        response
            .api_keys
            .retain(|api| api.min_version <= api.max_version);
        reply(response.error_code, Content::Capped(capped))
    }

    fn metadata(&mut self, response: &mut MetadataResponse) -> EditResult {
        if let Some(code) =
            self.top_level_error(&[ErrorCode::REBOOTSTRAP_REQUIRED.0], REBOOTSTRAP_SINCE)
        {
            *response = MetadataResponse::default().with_error_code(code);
        }
        let is_stale = self.fault == Some(Fault::StaleMetadata);
        if is_stale {
            self.make_stale(response);
        } else if !response.brokers.is_empty() {
            self.context.view.brokers = response
                .brokers
                .iter()
                .map(|broker| (broker.node_id.0, broker.clone()))
                .collect_tree();
        }
        addresses!(self, response.brokers, node_id)?;
        let mut topics = Vec::new();
        for topic in &mut response.topics {
            if self.has_error(ErrorCode::LEADER_NOT_AVAILABLE.0) && !topic.partitions.is_empty() {
                for partition in &mut topic.partitions {
                    self.fail(&mut partition.error_code);
                    partition.leader_id.0 = -1;
                }
            } else if self.fail(&mut topic.error_code) {
                topic.partitions.clear();
            }
            let view = &mut *self.context.view;
            let name = view.topic(
                topic.name.as_ref().map_or("", |name| name.as_str()),
                topic.topic_id,
            );
            let id = Some(topic.topic_id).filter(|id| !id.is_nil());
            view.names.extend(id.map(|id| (id, name.clone())));
            let leaders = topic.partitions.iter().map(|partition| {
                (
                    PartitionIndex(partition.partition_index),
                    PartitionLeader::from_wire(partition.leader_id.0, partition.leader_epoch),
                )
            });
            let leaders: Vec<_> = leaders.collect();
            if !is_stale && !leaders.is_empty() {
                view.leaders
                    .insert(name.clone(), leaders.iter().copied().collect_tree());
            }
            topics.push(TopicMetadata {
                name,
                id: id.map(TopicId),
                error: ErrorCode::from_wire(topic.error_code),
                leaders,
            });
        }
        reply(response.error_code, Content::Metadata(topics))
    }

    /// Restores the brokers, partitions and leaders that the client was given before the fault.
    fn make_stale(&mut self, response: &mut MetadataResponse) {
        let view = &*self.context.view;
        if !view.brokers.is_empty() {
            response.brokers = view.brokers.values().cloned().collect();
        }
        for topic in &mut response.topics {
            let Some(leaders) = topic
                .name
                .as_ref()
                .and_then(|name| view.leaders.get(name.as_str()))
            else {
                continue;
            };
            topic.partitions.retain_mut(|partition| {
                let Some(leader) = leaders.get(&PartitionIndex(partition.partition_index)) else {
                    return false;
                };
                (partition.leader_id.0, partition.leader_epoch) = leader.to_wire();
                partition.error_code = if leader.node.is_some() {
                    0
                } else {
                    ErrorCode::LEADER_NOT_AVAILABLE.0
                };
                true
            });
        }
        self.is_injected = true;
    }

    fn produce(&mut self, response: &mut ProduceResponse) -> EditResult {
        self.throttle(&mut response.throttle_time_ms);
        self.hide_endpoints(&mut response.node_endpoints);
        addresses!(self, response.node_endpoints, node_id)?;
        let mut partitions = Vec::new();
        for topic in &mut response.responses {
            let name = self.context.view.topic(&topic.name, topic.topic_id);
            for response in &mut topic.partition_responses {
                let result = partition_reply(
                    partition(&name, response.index),
                    response.error_code,
                    response.base_offset,
                );
                let hint = self.hint(
                    &result.partition,
                    &mut response.current_leader.leader_id,
                    &mut response.current_leader.leader_epoch,
                );
                partitions.push(PartitionReply { hint, ..result });
            }
        }
        let all = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses);
        Ok(all.fold(
            reply(0, Content::Partitions(partitions))?.throttled(response.throttle_time_ms),
            |reply, entry| {
                // The message of a record says more than that of its batch.
                let of_record = entry
                    .record_errors
                    .iter()
                    .find_map(|record| record.batch_index_error_message.as_ref());
                reply.with_message(entry.error_code, of_record.or(entry.error_message.as_ref()))
            },
        ))
    }

    /// An incremental response omits the partitions that have no news. One with an error is always
    /// included.
    fn add_requested(&self, response: &mut FetchResponse) {
        let request = self
            .request
            .and_then(|frame| decode::<FetchRequest>(frame, ApiKey::Fetch, self.call.version).ok());
        for wanted in request.into_iter().flat_map(|request| request.topics) {
            let topics = &mut response.responses;
            let at = topics.iter().position(|topic| {
                (&topic.topic, topic.topic_id) == (&wanted.topic, wanted.topic_id)
            });
            let at = at.unwrap_or_else(|| {
                topics.push(
                    fetch_response::FetchableTopicResponse::default()
                        .with_topic(wanted.topic)
                        .with_topic_id(wanted.topic_id),
                );
                topics.len() - 1
            });
            let partitions = &mut topics[at].partitions;
            let present =
                BTreeSet::of(partitions.iter().map(|partition| partition.partition_index));
            let missing = wanted
                .partitions
                .iter()
                .map(|partition| partition.partition)
                .filter(|index| !present.contains(index));
            partitions.extend(
                missing.map(|index| {
                    fetch_response::PartitionData::default().with_partition_index(index)
                }),
            );
        }
    }

    fn fetch(&mut self, response: &mut FetchResponse) -> EditResult {
        if let Some(code) = self.top_level_error(&SESSION_ERRORS, SESSIONS_SINCE) {
            *response = FetchResponse::default().with_error_code(code);
        } else if matches!(self.fault, Some(Fault::Error { .. })) && response.error_code == 0 {
            self.add_requested(response);
        } else if matches!(self.fault, Some(Fault::Throttle(_))) {
            // A broker sends no partitions, and creates no session for a full request. An existing
            // session goes on.
            response.responses.clear();
            if !matches!(&self.call.body, Body::Fetch(fetch) if fetch.is_incremental) {
                response.session_id = 0;
            }
        }
        self.throttle(&mut response.throttle_time_ms);
        self.hide_endpoints(&mut response.node_endpoints);
        addresses!(self, response.node_endpoints, node_id)?;
        let mut partitions = Vec::new();
        for topic in &mut response.responses {
            let name = self.context.view.topic(&topic.topic, topic.topic_id);
            for entry in &mut topic.partitions {
                if self.fail(&mut entry.error_code) {
                    let failed = fetch_response::PartitionData::default()
                        .with_partition_index(entry.partition_index)
                        .with_high_watermark(-1);
                    *entry = failed
                        .with_error_code(entry.error_code)
                        .with_records(Some(Bytes::new()));
                }
                let log = entry.records.clone().unwrap_or_default();
                if let Some(first) = batch_headers(&log).next()
                    && self.fault == Some(Fault::CorruptFetch)
                    && !self.is_injected
                {
                    // The last byte of a record is its header count, so the one before it is
                    // usually data.
                    let mut corrupt = BytesMut::from(&log[..]);
                    corrupt[first.bytes - 2] ^= 0xff;
                    entry.records = Some(corrupt.freeze());
                    self.is_injected = true;
                }
                let (records, end) = batch_headers(&log).fold((0, -1), |(sum, _), batch| {
                    (sum + u64::from(batch.records), batch.next_offset)
                });
                let result = partition_reply(
                    partition(&name, entry.partition_index),
                    entry.error_code,
                    end,
                );
                let hint = self.hint(
                    &result.partition,
                    &mut entry.current_leader.leader_id,
                    &mut entry.current_leader.leader_epoch,
                );
                let data_end = data_end(
                    &log,
                    entry.aborted_transactions.as_deref().unwrap_or_default(),
                );
                partitions.push(PartitionReply {
                    records,
                    data_end,
                    hint,
                    ..result
                });
            }
        }
        Ok(reply(response.error_code, Content::Partitions(partitions))?
            .throttled(response.throttle_time_ms))
    }

    /// A share consumer processes only the records that it has acquired, whatever else the batches
    /// hold.
    fn share_fetch(&mut self, response: &mut ShareFetchResponse) -> EditResult {
        addresses!(self, response.node_endpoints, node_id)?;
        let mut partitions = Vec::new();
        for topic in &response.responses {
            let name = self.context.view.topic("", topic.topic_id);
            for entry in &topic.partitions {
                let acquired = || {
                    entry
                        .acquired_records
                        .iter()
                        .map(|range| range.first_offset..range.last_offset.saturating_add(1))
                };
                let end = acquired().map(|range| range.end).max().unwrap_or(-1);
                let records = acquired()
                    .map(|range| range.end.abs_diff(range.start))
                    .fold(0, u64::saturating_add);
                partitions.push(PartitionReply {
                    records,
                    ..partition_reply(
                        partition(&name, entry.partition_index),
                        entry.error_code,
                        end,
                    )
                });
            }
        }
        Ok(reply(response.error_code, Content::Partitions(partitions))?
            .throttled(response.throttle_time_ms))
    }

    fn coordinator(&mut self, response: &mut FindCoordinatorResponse) -> EditResult {
        let version = self.call.version;
        let mut locate = |error_code: &mut i16,
                          node: &mut messages::BrokerId,
                          host: &mut StrBytes,
                          port: &mut i32| {
            if self.fail(error_code) {
                node.0 = -1;
                *host = StrBytes::default();
                *port = -1;
            }
            if *error_code == 0 {
                self.address(*node, host, port)
            } else {
                Ok(())
            }
        };
        if version < COORDINATORS_SINCE {
            locate(
                &mut response.error_code,
                &mut response.node_id,
                &mut response.host,
                &mut response.port,
            )?;
        }
        for coordinator in &mut response.coordinators {
            locate(
                &mut coordinator.error_code,
                &mut coordinator.node_id,
                &mut coordinator.host,
                &mut coordinator.port,
            )?;
        }
        let first = response.coordinators.first();
        let (code, message) = first
            .map_or((response.error_code, &response.error_message), |entry| {
                (entry.error_code, &entry.error_message)
            });
        Ok(reply(code, Content::Other)?.with_message(code, message.as_ref()))
    }

    fn commit(&mut self, response: &mut OffsetCommitResponse) -> EditResult {
        let mut partitions = Vec::new();
        for topic in &response.topics {
            let name = self.context.view.topic(&topic.name, topic.topic_id);
            partitions.extend(topic.partitions.iter().map(|entry| {
                partition_reply(
                    partition(&name, entry.partition_index),
                    entry.error_code,
                    -1,
                )
            }));
        }
        reply(0, Content::Partitions(partitions))
    }

    fn failed_offsets(&mut self, response: &mut ListOffsetsResponse) -> EditResult {
        let mut code = 0;
        self.fail(&mut code);
        for entry in response
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions)
        {
            *entry = list_offsets_response::ListOffsetsPartitionResponse::default()
                .with_partition_index(entry.partition_index);
            entry.error_code = code;
        }
        reply(code, Content::Other)
    }

    fn failed_epochs(&mut self, response: &mut OffsetForLeaderEpochResponse) -> EditResult {
        let mut code = 0;
        self.fail(&mut code);
        for entry in response
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions)
        {
            *entry = offset_for_leader_epoch_response::EpochEndOffset::default()
                .with_partition(entry.partition)
                .with_error_code(code);
        }
        reply(code, Content::Other)
    }

    fn fail_offset_fetch(&mut self, response: &mut OffsetFetchResponse) {
        if self.call.version < GROUP_ERROR_SINCE || self.has_error(UNSTABLE_OFFSET_COMMIT) {
            let of_groups = response
                .groups
                .iter_mut()
                .flat_map(|group| &mut group.topics)
                .flat_map(|topic| &mut topic.partitions);
            let partitions = response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions);
            let partitions = partitions
                .map(|partition| (&mut partition.error_code, &mut partition.committed_offset));
            for (error_code, offset) in partitions
                .chain(of_groups.map(|group| (&mut group.error_code, &mut group.committed_offset)))
            {
                if self.fail(error_code) {
                    *offset = -1;
                }
            }
            return;
        }
        if response.groups.is_empty() && self.fail(&mut response.error_code) {
            response.topics.clear();
        }
        for group in &mut response.groups {
            if self.fail(&mut group.error_code) {
                group.topics.clear();
            }
        }
    }

    fn offsets(&mut self, response: &mut OffsetFetchResponse) -> EditResult {
        self.fail_offset_fetch(response);
        let mut partitions = Vec::new();
        for topic in &response.topics {
            let name = topic.name.as_str().into();
            let all = topic.partitions.iter();
            partitions.extend(all.map(|entry| {
                partition_reply(
                    partition(&name, entry.partition_index),
                    entry.error_code,
                    entry.committed_offset,
                )
            }));
        }
        for topic in response.groups.iter().flat_map(|group| &group.topics) {
            let name = self.context.view.topic(&topic.name, topic.topic_id);
            let all = topic.partitions.iter();
            partitions.extend(all.map(|entry| {
                partition_reply(
                    partition(&name, entry.partition_index),
                    entry.error_code,
                    entry.committed_offset,
                )
            }));
        }
        reply(
            response
                .groups
                .first()
                .map_or(response.error_code, |group| group.error_code),
            Content::Partitions(partitions),
        )
    }
}
