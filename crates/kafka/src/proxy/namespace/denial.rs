//! The responses to denied requests, most with an error for each element. Each returns `None` if
//! the request is invalid.

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Encodable, HeaderVersion, StrBytes};

use crate::proxy::request::Header;
use crate::wire::error::ErrorCode;
use crate::wire::field_reader::FieldReader;
use crate::wire::frame::{encode_response, with_length};

pub(super) const TOPIC: i16 = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
pub(super) const GROUP: i16 = ErrorCode::GROUP_AUTHORIZATION_FAILED.0;
pub(super) const CLUSTER: i16 = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.0;
const TRANSACTION: i16 = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.0;
/// DELEGATION_TOKEN_AUTHORIZATION_FAILED
pub(super) const TOKEN: i16 = 65;

/// The reader is at the start of the request's body.
pub(super) type Respond = fn(&Header, &mut FieldReader) -> Option<Bytes>;

pub(super) fn encode<R: Encodable + HeaderVersion>(header: &Header, response: &R) -> Option<Bytes> {
    encode_response(header.correlation_id, header.version, response).ok()
}

/// A share session with an unknown topic ID can fail with UNKNOWN_SERVER_ERROR, so its requests
/// never get a placeholder.
pub(super) fn deny_whole_request(api: ApiKey, header: &Header) -> Option<Bytes> {
    match api {
        ApiKey::ShareFetch => encode(
            header,
            &ShareFetchResponse::default().with_error_code(TOPIC),
        ),
        ApiKey::ShareAcknowledge => encode(
            header,
            &ShareAcknowledgeResponse::default().with_error_code(TOPIC),
        ),
        _ => None,
    }
}

fn name<T: From<StrBytes>>(request: &mut FieldReader) -> Option<T> {
    request.text().map(|text| StrBytes::from(text).into())
}

/// Reads topics with their partition indexes.
fn topics<P, T>(
    request: &mut FieldReader,
    partition: fn(i32) -> P,
    topic: fn(TopicName, Vec<P>) -> T,
) -> Option<Vec<T>> {
    request.structs(|fields| {
        Some(topic(
            name(fields)?,
            fields.array(|index| index.i32().map(partition))?,
        ))
    })
}

/// The number of ACLs or ACL filters.
fn acls(request: &mut FieldReader) -> Option<usize> {
    let acl = |acl: &mut FieldReader| {
        // The resource's type, name and pattern type; the principal and the host; the operation and
        // the permission.
        acl.skip(1).and(acl.text()).and(acl.skip(1))?;
        acl.text().and(acl.text()).and(acl.skip(2))
    };
    Some(request.structs(acl)?.len())
}

pub(super) fn create_acls(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    let failed = create_acls_response::AclCreationResult::default().with_error_code(CLUSTER);
    encode(
        header,
        &CreateAclsResponse::default().with_results(vec![failed; acls(request)?]),
    )
}

pub(super) fn delete_acls(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    let failed = delete_acls_response::DeleteAclsFilterResult::default().with_error_code(CLUSTER);
    encode(
        header,
        &DeleteAclsResponse::default().with_filter_results(vec![failed; acls(request)?]),
    )
}

pub(super) fn alter_client_quotas(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    use alter_client_quotas_response::{EntityData, EntryData};
    let entries = request.structs(|entry| {
        let entity = entry.structs(|part| {
            let (kind, name): (_, StrBytes) = (name(part)?, name(part)?);
            Some(
                EntityData::default()
                    .with_entity_type(kind)
                    .with_entity_name(Some(name).filter(|name| !name.is_empty())),
            )
        })?;
        // The key, the value, and whether to remove it.
        entry.structs(|change| change.text().and(change.skip(9)))?;
        Some(
            EntryData::default()
                .with_entity(entity)
                .with_error_code(CLUSTER),
        )
    })?;
    encode(
        header,
        &AlterClientQuotasResponse::default().with_entries(entries),
    )
}

pub(super) fn alter_user_scram_credentials(
    header: &Header,
    request: &mut FieldReader,
) -> Option<Bytes> {
    // A deletion has a mechanism. An upsertion also has iterations, a salt and a password.
    let mut users: Vec<StrBytes> =
        request.structs(|user| name(user).filter(|_| user.skip(1).is_some()))?;
    users.extend(request.structs(|user| {
        name::<StrBytes>(user)
            .filter(|_| user.skip(5).and(user.bytes()).and(user.bytes()).is_some())
    })?);
    let failed = alter_user_scram_credentials_response::AlterUserScramCredentialsResult::default()
        .with_error_code(CLUSTER);
    let results = users.into_iter().map(|user| failed.clone().with_user(user));
    encode(
        header,
        &AlterUserScramCredentialsResponse::default().with_results(results.collect()),
    )
}

/// Java's admin client needs a result for each partition, even with an error at the top level.
pub(super) fn alter_partition_reassignments(
    header: &Header,
    request: &mut FieldReader,
) -> Option<Bytes> {
    use alter_partition_reassignments_response::{
        ReassignablePartitionResponse as Partition, ReassignableTopicResponse as Topic,
    };
    let message = || Some(StrBytes::from_static_str(super::DENIED_MESSAGE));
    let partition = |fields: &mut FieldReader| {
        let failed = Partition::default()
            .with_partition_index(fields.i32()?)
            .with_error_code(CLUSTER)
            .with_error_message(message());
        fields.array(FieldReader::i32).map(|_replicas| failed)
    };
    // The timeout, and from version 1 whether the replication factor may change.
    request.skip(if header.version == 0 { 4 } else { 5 })?;
    let topics = request.structs(|fields| {
        Some(
            Topic::default()
                .with_name(name(fields)?)
                .with_partitions(fields.structs(partition)?),
        )
    })?;
    encode(
        header,
        &AlterPartitionReassignmentsResponse::default()
            .with_error_code(CLUSTER)
            .with_error_message(message())
            .with_responses(topics),
    )
}

pub(super) fn alter_replica_log_dirs(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    use alter_replica_log_dirs_response::{
        AlterReplicaLogDirPartitionResult as Partition, AlterReplicaLogDirTopicResult as Topic,
    };
    let partition = |index| {
        Partition::default()
            .with_partition_index(index)
            .with_error_code(CLUSTER)
    };
    let topic = |name, partitions| {
        Topic::default()
            .with_topic_name(name)
            .with_partitions(partitions)
    };
    let directories =
        request.structs(|directory| directory.text().and(topics(directory, partition, topic)))?;
    encode(
        header,
        &AlterReplicaLogDirsResponse::default().with_results(directories.concat()),
    )
}

pub(super) fn write_txn_markers(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    use write_txn_markers_response::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    };
    let partition = |index| {
        WritableTxnMarkerPartitionResult::default()
            .with_partition_index(index)
            .with_error_code(CLUSTER)
    };
    let topic = |name, partitions| {
        WritableTxnMarkerTopicResult::default()
            .with_name(name)
            .with_partitions(partitions)
    };
    let markers = request.structs(|marker| {
        let result = WritableTxnMarkerResult::default().with_producer_id(marker.i64()?.into());
        // The producer's epoch and the result precede the topics, and the coordinator's epoch
        // follows them.
        let topics = marker.skip(3).and(topics(marker, partition, topic))?;
        marker.skip(4).map(|()| result.with_topics(topics))
    })?;
    encode(
        header,
        &WriteTxnMarkersResponse::default().with_markers(markers),
    )
}

pub(super) fn describe_producers(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    use describe_producers_response::{PartitionResponse, TopicResponse};
    let partition = |index| {
        PartitionResponse::default()
            .with_partition_index(index)
            .with_error_code(TOPIC)
    };
    let topic = |name, partitions| {
        TopicResponse::default()
            .with_name(name)
            .with_partitions(partitions)
    };
    encode(
        header,
        &DescribeProducersResponse::default().with_topics(topics(request, partition, topic)?),
    )
}

pub(super) fn describe_transactions(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    let failed =
        describe_transactions_response::TransactionState::default().with_error_code(TRANSACTION);
    let states = request.array(|id| Some(failed.clone().with_transactional_id(name(id)?)))?;
    encode(
        header,
        &DescribeTransactionsResponse::default().with_transaction_states(states),
    )
}

pub(super) fn share_group_describe(header: &Header, request: &mut FieldReader) -> Option<Bytes> {
    let failed = share_group_describe_response::DescribedGroup::default().with_error_code(GROUP);
    let groups = request.array(|id| Some(failed.clone().with_group_id(name(id)?)))?;
    encode(
        header,
        &ShareGroupDescribeResponse::default().with_groups(groups),
    )
}

pub(super) fn describe_share_group_offsets(
    header: &Header,
    request: &mut FieldReader,
) -> Option<Bytes> {
    let failed =
        describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup::default()
            .with_error_code(GROUP);
    let groups = request.structs(|group| {
        let id = name(group)?;
        topics(group, drop, |_, _| ()).map(|_| failed.clone().with_group_id(id))
    })?;
    encode(
        header,
        &DescribeShareGroupOffsetsResponse::default().with_groups(groups),
    )
}

/// The codec lacks this API, so version 0 of its response is written field by field.
pub(super) fn streams_group_heartbeat(header: &Header, _: &mut FieldReader) -> Option<Bytes> {
    let mut response = Vec::new();
    response.put_i32(header.correlation_id);
    // The header's tagged fields, and the throttle time.
    response.put_bytes(0, 5);
    response.put_i16(GROUP);
    let message = super::DENIED_MESSAGE.as_bytes();
    chaos_common::varint::encode(message.len() as u64 + 1, |byte| response.push(byte));
    response.put_slice(message);
    // An empty member ID. Then its epoch, two intervals and the acceptable lag.
    response.put_u8(1);
    response.put_bytes(0, 16);
    // An empty list of statuses. Then three null lists of tasks, the epoch of the endpoints, a null
    // list of them, and the tagged fields.
    response.put_u8(1);
    response.put_bytes(0, 9);
    Some(with_length(&response))
}
