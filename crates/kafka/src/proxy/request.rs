//! Decodes requests. The client is not trusted: every count is checked against the frame before
//! anything is allocated.

use std::hash::BuildHasher;

use bytes::{Buf, Bytes};
use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, ApiKey, ApiVersionsRequest, CreateTopicsRequest, FetchRequest,
    MetadataRequest, ProduceRequest,
};
use kafka_protocol::protocol::{Message, Request};
use rustc_hash::FxBuildHasher;

use super::coordination;
use super::model::{Body, Commit, Fetch, Produce, ProxyView, partition};
use crate::wire::batch_header::produced_batch;
use crate::wire::field_reader::millis;
use crate::wire::frame::request_body;
use crate::wire::log::{LogRecord, RecordEntry, next_unpacked};
use chaos_common::ids::TopicPartition;

const COMMIT_VERSION_MAX: i16 = 10;

const READ_COMMITTED: i8 = 1;

pub(super) struct Header {
    pub(super) api: i16,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) client_id: Bytes,
    /// The body, unless the version is flexible.
    pub(super) rest: Bytes,
}

/// A decoded request that a fault may have to respond to.
pub(super) enum Decoded {
    Other,
    Produce(ProduceRequest),
    /// OffsetCommit or TxnOffsetCommit.
    Commit(Vec<OffsetCommitRequestTopic>),
    AddPartitions(AddPartitionsToTxnRequest),
    CreateTopics(CreateTopicsRequest),
}

/// `frame` has no length prefix.
pub(super) fn header(mut frame: Bytes) -> Result<Header, String> {
    if frame.len() < 10 {
        return Err(format!(
            "a request of {} bytes is shorter than a header",
            frame.len()
        ));
    }
    let api = frame.get_i16();
    let version = frame.get_i16();
    let correlation_id = frame.get_i32();
    let id_bytes = frame.get_i16();
    let id_length = usize::try_from(id_bytes).unwrap_or(0);
    if api < 0 || version < 0 || id_bytes < -1 || id_length > frame.len() {
        return Err(format!(
            "a request header is invalid (API key {api}, version {version}, client ID of \
             {id_bytes} bytes)"
        ));
    }
    Ok(Header {
        api,
        version,
        correlation_id,
        client_id: frame.split_to(id_length),
        rest: frame,
    })
}

pub(super) fn has_version<M: Message>(version: i16) -> bool {
    (M::VERSIONS.min..=M::VERSIONS.max).contains(&version)
}

pub(super) fn decode<R: Request>(frame: &Bytes, api: ApiKey, version: i16) -> Result<R, String> {
    R::decode(&mut request_body(frame, api, version)?, version)
        .map_err(|error| format!("{error:#}"))
}

pub(super) fn body(
    frame: &Bytes,
    header: &Header,
    view: &ProxyView,
) -> Result<(Body, Decoded), String> {
    let version = header.version;
    let plain = |body| (body, Decoded::Other);
    let other = || plain(coordination::request(header, view).unwrap_or(Body::Other));
    let Ok(api) = ApiKey::try_from(header.api) else {
        return Ok(other());
    };
    Ok(match api {
        ApiKey::ApiVersions if has_version::<ApiVersionsRequest>(version) => {
            let request: ApiVersionsRequest = decode(frame, api, version)?;
            let software = (
                request.client_software_name.to_string(),
                request.client_software_version.to_string(),
            );
            plain(Body::ApiVersions(
                Some(software).filter(|(name, _)| !name.is_empty()),
            ))
        }
        ApiKey::Metadata if has_version::<MetadataRequest>(version) => {
            let topics = decode::<MetadataRequest>(frame, api, version)?
                .topics
                .map(|topics| topics.len());
            plain(Body::Metadata(
                topics.filter(|topics| version > 0 || *topics > 0),
            ))
        }
        ApiKey::Produce if has_version::<ProduceRequest>(version) => {
            produce(decode(frame, api, version)?, view)
        }
        ApiKey::Fetch if has_version::<FetchRequest>(version) => {
            plain(Body::Fetch(fetch(&decode(frame, api, version)?, view)))
        }
        ApiKey::OffsetCommit if version <= COMMIT_VERSION_MAX => {
            request_body(frame, api, version)?;
            let (group, topics) = coordination::commit(header).ok_or("it is truncated")?;
            let commit = Commit {
                group,
                offsets: coordination::offsets(&topics, view),
                transaction: None,
            };
            (Body::Commit(commit), Decoded::Commit(topics))
        }
        // A request that cannot be decoded is left for the broker to reject.
        ApiKey::AddPartitionsToTxn => (
            Body::Other,
            decode(frame, api, version).map_or(Decoded::Other, Decoded::AddPartitions),
        ),
        ApiKey::CreateTopics => (
            Body::Other,
            decode(frame, api, version).map_or(Decoded::Other, Decoded::CreateTopics),
        ),
        ApiKey::TxnOffsetCommit => match coordination::transactional_commit(header, view) {
            Some((commit, topics)) => (Body::Commit(commit), Decoded::Commit(topics)),
            None => plain(Body::Other),
        },
        _ => other(),
    })
}

fn produce(request: ProduceRequest, view: &ProxyView) -> (Body, Decoded) {
    let mut batches = Vec::new();
    let mut records = Vec::new();
    for topic in &request.topic_data {
        let name = view.topic(&topic.name, topic.topic_id);
        for (index, log) in topic
            .partition_data
            .iter()
            .filter_map(|data| Some((data.index, data.records.as_ref()?)))
        {
            let Some(header) = produced_batch(log) else {
                continue;
            };
            batches.push((partition(&name, index), header));
            if view.follows_rules || !view.rejected.is_empty() {
                records.push(record_hashes(log.clone()));
            }
        }
    }
    let transaction = request
        .transactional_id
        .as_ref()
        .map(|id| id.to_string())
        .filter(|id| !id.is_empty());
    let produce = Produce {
        acks: request.acks,
        timeout: millis(request.timeout_ms),
        transaction,
        batches,
        records,
        resent: Vec::new(),
        may_be_rejected: false,
    };
    (Body::Produce(produce), Decoded::Produce(request))
}

/// Visits the records of a Produce request.
pub(super) fn visit_records(
    frame: &Bytes,
    version: i16,
    view: &ProxyView,
    mut visit: impl FnMut(&TopicPartition, &RecordEntry<'_>),
) {
    let Ok(request) = decode::<ProduceRequest>(frame, ApiKey::Produce, version) else {
        return;
    };
    for topic in request.topic_data {
        let name = view.topic(&topic.name, topic.topic_id);
        for data in topic.partition_data {
            // The broker rejects a batch that cannot be decoded.
            let Ok(Some(batch)) = next_unpacked(&mut data.records.unwrap_or_default()) else {
                continue;
            };
            let partition = partition(&name, data.index);
            for entry in batch.entries().map_while(Result::ok) {
                visit(&partition, &entry);
            }
        }
    }
}

pub(super) fn record_hash(record: &LogRecord<'_>) -> u64 {
    FxBuildHasher.hash_one((record.key, record.value))
}

/// Empty for a batch that cannot be decoded, which the broker will reject.
fn record_hashes(mut log: Bytes) -> Vec<u64> {
    let Ok(Some(batch)) = next_unpacked(&mut log) else {
        return Vec::new();
    };
    batch
        .records()
        .map_while(Result::ok)
        .map(|record| record_hash(&record))
        .collect()
}

fn fetch(request: &FetchRequest, view: &ProxyView) -> Fetch {
    let mut offsets = Vec::new();
    let mut forgotten = Vec::new();
    for topic in &request.topics {
        let name = view.topic(&topic.topic, topic.topic_id);
        offsets.extend(topic.partitions.iter().map(|wanted| {
            (
                partition(&name, wanted.partition),
                Some(wanted.fetch_offset),
            )
        }));
    }
    for topic in &request.forgotten_topics_data {
        let name = view.topic(&topic.topic, topic.topic_id);
        forgotten.extend(
            topic
                .partitions
                .iter()
                .map(|index| partition(&name, *index)),
        );
    }
    Fetch {
        max_wait: millis(request.max_wait_ms),
        is_incremental: request.session_epoch > 0,
        reads_committed: request.isolation_level == READ_COMMITTED,
        offsets,
        forgotten,
    }
}
