//! Observes the requests of group members and transactional producers, and the errors of responses
//! that the proxy never changes.
//!
//! Messages that cannot be parsed are forwarded unchanged, for the broker to validate.

use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::protocol::StrBytes;

use super::model::{Body, Commit, Fetch, Membership, ProxyView, partition};
use super::request::Header;
use crate::wire::field_reader::{self, FieldReader, millis};
use crate::wire::names::STREAMS_GROUP_HEARTBEAT;
use chaos_common::ids::{GroupProtocol, TopicName, TopicPartition};

const ASSIGNOR_CHARS_MAX: usize = 100;

/// The timestamp with which ListOffsets asks for the end of a log.
const LATEST: i64 = -1;

/// Returns `None` for other APIs and for requests that cannot be parsed.
pub(super) fn request(header: &Header, view: &ProxyView) -> Option<Body> {
    let version = header.version;
    let flexible_since = |first: i16| FieldReader::new(header.rest.clone(), version >= first);
    if header.api == STREAMS_GROUP_HEARTBEAT {
        return heartbeat(&mut flexible_since(0)?, GroupProtocol::Streams).map(Body::Member);
    }
    Some(match ApiKey::try_from(header.api).ok()? {
        ApiKey::JoinGroup => Body::Member(join(&mut flexible_since(6)?, version, view)?),
        ApiKey::SyncGroup => {
            let mut reader = flexible_since(4)?;
            let group = reader.text()?;
            reader.skip(4)?;
            Body::Member(Membership::new(
                GroupProtocol::Classic,
                group,
                reader.text()?,
            ))
        }
        ApiKey::LeaveGroup => {
            let mut reader = flexible_since(4)?;
            let group = reader.text()?;
            // A consumer removes only itself, so the list of later versions has one entry.
            let member = if version >= 3 {
                reader.array(FieldReader::text)?.pop()?
            } else {
                reader.text()?
            };
            Body::Member(Membership {
                is_leaving: true,
                ..Membership::new(GroupProtocol::Classic, group, member)
            })
        }
        ApiKey::ConsumerGroupHeartbeat => {
            Body::Member(consumer_heartbeat(&mut flexible_since(0)?, version, view)?)
        }
        ApiKey::ShareGroupHeartbeat => {
            let mut reader = flexible_since(0)?;
            let member = heartbeat(&mut reader, GroupProtocol::Share)?;
            let _rack = reader.text()?;
            Body::Member(Membership {
                topics: topic_names(&mut reader)?,
                ..member
            })
        }
        ApiKey::ShareFetch => Body::Fetch(share_fetch(&mut flexible_since(0)?, view)?),
        ApiKey::ListOffsets => Body::ListOffsets(latest_offsets(&mut flexible_since(6)?, version)?),
        ApiKey::InitProducerId => {
            let mut reader = flexible_since(2)?;
            Body::InitTransactions {
                id: reader.text().filter(|id| !id.is_empty())?,
                timeout: millis(reader.i32()?),
            }
        }
        ApiKey::EndTxn => {
            let mut reader = flexible_since(3)?;
            let id = reader.text()?;
            reader.skip(10)?;
            Body::EndTransaction {
                id,
                commits: reader.flag()?,
            }
        }
        _ => return None,
    })
}

fn latest_offsets(reader: &mut FieldReader, version: i16) -> Option<Vec<TopicPartition>> {
    let _replica = reader.i32()?;
    if version >= 2 {
        let _isolation_level = reader.flag()?;
    }
    let topics = reader.structs(|reader| {
        let topic = TopicName::from(reader.text()?.as_str());
        reader.structs(|reader| {
            let name = partition(&topic, reader.i32()?);
            if version >= 4 {
                let _leader_epoch = reader.i32()?;
            }
            let timestamp = reader.i64()?;
            if version == 0 {
                let _max_offsets = reader.i32()?;
            }
            Some((timestamp == LATEST).then_some(name))
        })
    })?;
    Some(topics.into_iter().flatten().flatten().collect())
}

fn topic_names(reader: &mut FieldReader) -> Option<Vec<TopicName>> {
    reader.array(|reader| Some(reader.text()?.as_str().into()))
}

fn partitions_by_id(reader: &mut FieldReader, view: &ProxyView) -> Option<Vec<TopicPartition>> {
    Some(
        reader
            .structs(|reader| {
                reader
                    .uuid()
                    .and_then(|id| reader.partitions_of(&view.topic("", id)))
            })?
            .concat(),
    )
}

/// Other kinds of groups, such as those of Connect workers, read no partitions.
fn join(reader: &mut FieldReader, version: i16, view: &ProxyView) -> Option<Membership> {
    let group = reader.text()?;
    let session_timeout = Some(millis(reader.i32()?));
    let rebalance_timeout = if version >= 1 {
        Some(millis(reader.i32()?))
    } else {
        session_timeout
    };
    let member = Membership::new(GroupProtocol::Classic, group, reader.text()?);
    let is_static = version >= 5 && !reader.text()?.is_empty();
    reader.text().filter(|kind| kind == "consumer")?;
    let offered = reader.structs(|reader| Some((reader.text()?, reader.bytes()?)))?;
    let (assignor, subscription) = offered.into_iter().next()?;
    let mut subscription = FieldReader::new(subscription, false)?;
    subscription.skip(2)?;
    let topics = subscription.array(|reader| Some(view.embedded_topic(&reader.text()?)))?;
    // Only a cooperative member lists partitions here. Any other has given up all of them.
    let owned = subscription
        .bytes()
        .and_then(|_user_data| subscription.named_partitions(|name| view.embedded_topic(name)))
        .unwrap_or_default();
    Some(Membership {
        is_static,
        session_timeout,
        rebalance_timeout,
        topics,
        owned: Some(owned),
        assignor: Some(assignor.chars().take(ASSIGNOR_CHARS_MAX).collect()),
        ..member
    })
}

pub(super) fn assignment(bytes: Bytes, view: &ProxyView) -> Option<Vec<TopicPartition>> {
    field_reader::assignment(bytes, |name| view.embedded_topic(name))
}

/// The fields that the heartbeats of consumer, share and streams groups begin with.
fn heartbeat(reader: &mut FieldReader, protocol: GroupProtocol) -> Option<Membership> {
    let member = Membership::new(protocol, reader.text()?, reader.text()?);
    let epoch = reader.i32()?;
    Some(Membership {
        epoch: Some(epoch),
        is_leaving: epoch < 0,
        ..member
    })
}

fn consumer_heartbeat(
    reader: &mut FieldReader,
    version: i16,
    view: &ProxyView,
) -> Option<Membership> {
    let member = heartbeat(reader, GroupProtocol::Consumer)?;
    let is_static = !reader.text()?.is_empty();
    let _rack = reader.text()?;
    reader.skip(4)?;
    let topics = topic_names(reader)?;
    if version >= 1 {
        let _pattern = reader.text()?;
    }
    let _assignor = reader.text()?;
    let owned = if reader.is_null() {
        None
    } else {
        Some(partitions_by_id(reader, view)?)
    };
    Some(Membership {
        is_static,
        topics,
        owned,
        ..member
    })
}

fn share_fetch(reader: &mut FieldReader, view: &ProxyView) -> Option<Fetch> {
    let _group_and_member = (reader.text()?, reader.text()?);
    let epoch = reader.i32()?;
    let max_wait = millis(reader.i32()?);
    reader.skip(16)?;
    let acknowledgement = |reader: &mut FieldReader| reader.skip(16).and_then(|()| reader.bytes());
    let topics = reader.structs(|reader| {
        let topic = view.topic("", reader.uuid()?);
        reader.structs(|reader| {
            let name = partition(&topic, reader.i32()?);
            reader.structs(acknowledgement).map(|_| (name, None))
        })
    })?;
    let forgotten = partitions_by_id(reader, view)?;
    Some(Fetch {
        max_wait,
        is_incremental: epoch > 0,
        reads_committed: false,
        offsets: topics.concat(),
        forgotten,
    })
}

/// The group and the topics of an OffsetCommit request of any version.
pub(super) fn commit(header: &Header) -> Option<(String, Vec<OffsetCommitRequestTopic>)> {
    let version = header.version;
    let mut reader = FieldReader::new(header.rest.clone(), version >= 8)?;
    let group = reader.text()?;
    if version >= 1 {
        let _generation_and_member = (reader.i32()?, reader.text()?);
    }
    match version {
        2..=4 => reader.skip(8)?,
        7.. => _ = reader.text()?,
        _ => {}
    }
    // A timestamp or a leader epoch.
    let after_offset = match version {
        1 => 8,
        6.. => 4,
        _ => 0,
    };
    Some((
        group,
        committed_topics(&mut reader, version >= 10, after_offset)?,
    ))
}

/// The generation or member epoch of an OffsetCommit or TxnOffsetCommit request, if its version has
/// one.
pub(super) fn generation(header: &Header) -> Option<i32> {
    let is_transactional = header.api == ApiKey::TxnOffsetCommit as i16;
    let (since, flexible_since) = if is_transactional { (3, 3) } else { (1, 8) };
    let mut reader = FieldReader::new(header.rest.clone(), header.version >= flexible_since)
        .filter(|_| header.version >= since)?;
    reader.text()?;
    if is_transactional {
        let _group_and_producer = (reader.text()?, reader.skip(10)?);
    }
    reader.i32()
}

/// The member epoch of an OffsetFetch request for one group, if its version has one. Only KIP-848
/// members set it.
pub(super) fn epoch_of_offset_fetch(header: &Header) -> Option<i32> {
    let mut reader = FieldReader::new(header.rest.clone(), true).filter(|_| header.version >= 9)?;
    let _count_group_and_member = (reader.skip(1)?, reader.text()?, reader.text()?);
    reader.i32()
}

/// A TxnOffsetCommit request of any version, and its topics.
pub(super) fn transactional_commit(
    header: &Header,
    view: &ProxyView,
) -> Option<(Commit, Vec<OffsetCommitRequestTopic>)> {
    let version = header.version;
    let reader = &mut FieldReader::new(header.rest.clone(), version >= 3)?;
    let transaction = Some(reader.text()?);
    let group = reader.text()?;
    reader.skip(10)?;
    if version >= 3 {
        let _generation_member_and_instance = (reader.i32()?, reader.text()?, reader.text()?);
    }
    let topics = committed_topics(reader, version >= 6, if version >= 2 { 4 } else { 0 })?;
    Some((
        Commit {
            group,
            offsets: offsets(&topics, view),
            transaction,
        },
        topics,
    ))
}

fn committed_topics(
    reader: &mut FieldReader,
    has_ids: bool,
    after_offset: usize,
) -> Option<Vec<OffsetCommitRequestTopic>> {
    let entry = |reader: &mut FieldReader| {
        let entry = OffsetCommitRequestPartition::default()
            .with_partition_index(reader.i32()?)
            .with_committed_offset(reader.i64()?);
        reader.skip(after_offset)?;
        reader.text().map(|_metadata| entry)
    };
    reader.structs(|reader| {
        let topic = OffsetCommitRequestTopic::default();
        let topic = if has_ids {
            topic.with_topic_id(reader.uuid()?)
        } else {
            topic.with_name(StrBytes::from(reader.text()?).into())
        };
        Some(topic.with_partitions(reader.structs(entry)?))
    })
}

pub(super) fn offsets(
    topics: &[OffsetCommitRequestTopic],
    view: &ProxyView,
) -> Vec<(TopicPartition, i64)> {
    let mut offsets = Vec::new();
    for topic in topics {
        let name = view.topic(&topic.name, topic.topic_id);
        offsets.extend(topic.partitions.iter().map(|offset| {
            (
                partition(&name, offset.partition_index),
                offset.committed_offset,
            )
        }));
    }
    offsets
}

/// The first error code in a response that the proxy does not otherwise decode. `rest` follows the
/// correlation ID.
pub(super) fn first_error(api: i16, version: i16, rest: Bytes) -> Option<i16> {
    // The first flexible version, the first one with a throttle time, and a partition's bytes
    // before and after its error code.
    let (flexible_since, throttled_since, around_error) = match ApiKey::try_from(api) {
        Err(()) if api == STREAMS_GROUP_HEARTBEAT => (0, 0, None),
        Ok(ApiKey::ShareGroupHeartbeat) => (0, 0, None),
        Ok(ApiKey::AddOffsetsToTxn) => (3, 0, None),
        Ok(ApiKey::LeaveGroup) => (4, 1, None),
        Ok(ApiKey::OffsetCommit) => (8, 3, Some((4, 0))),
        Ok(ApiKey::AddPartitionsToTxn) if version <= 3 => (3, 0, Some((4, 0))),
        Ok(ApiKey::TxnOffsetCommit) => (3, 0, Some((4, 0))),
        Ok(ApiKey::OffsetForLeaderEpoch) if version >= 1 => (4, 2, Some((0, 16))),
        Ok(ApiKey::ListOffsets) if version >= 1 => {
            (6, 2, Some((4, if version >= 4 { 20 } else { 16 })))
        }
        _ => return None,
    };
    let mut reader = FieldReader::new(rest, version >= flexible_since)?;
    reader.skip(if version >= throttled_since { 4 } else { 0 })?;
    let Some((before, after)) = around_error else {
        return reader.i16();
    };
    let code = |reader: &mut FieldReader| {
        reader.skip(before)?;
        reader.i16().filter(|_| reader.skip(after).is_some())
    };
    let has_ids = matches!(
        (ApiKey::try_from(api), version),
        (Ok(ApiKey::OffsetCommit), 10..) | (Ok(ApiKey::TxnOffsetCommit), 6..)
    );
    let topics = reader.structs(|reader| {
        if has_ids {
            reader.uuid().map(drop)
        } else {
            reader.text().map(drop)
        }?;
        reader.structs(code)
    })?;
    topics.into_iter().flatten().find(|code| *code != 0)
}
