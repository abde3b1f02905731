//! Decodes requests. The client is not trusted: every count is checked against the frame before anything is allocated.

use std::time::Duration;

use bytes::{Buf, Bytes};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, FetchRequest, MetadataRequest, OffsetCommitRequest, ProduceRequest};
use kafka_protocol::protocol::{Decodable, Message, Request};
use uuid::Uuid;

use super::model::{Body, Fetch, View, partition};
use crate::kafka::wire::frame::request_body;
use crate::kafka::wire::header::headers;

/// The codec reads OffsetCommit responses of this version, but not requests.
const COMMIT_BY_ID: i16 = 10;

/// The part of a header that all versions share.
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
    Commit(Vec<OffsetCommitRequestTopic>),
}

/// `frame` has no length prefix.
pub(super) fn header(mut frame: Bytes) -> Result<Header, String> {
    if frame.len() < 10 {
        return Err(format!("a request of {} bytes is shorter than a header", frame.len()));
    }
    let (api, version, correlation_id, id_bytes) = (frame.get_i16(), frame.get_i16(), frame.get_i32(), frame.get_i16());
    let id_length = usize::try_from(id_bytes).unwrap_or(0);
    if api < 0 || version < 0 || id_bytes < -1 || id_length > frame.len() {
        return Err(format!("a request header is invalid (API key {api}, version {version}, client ID of {id_bytes} bytes)"));
    }
    Ok(Header { api, version, correlation_id, client_id: frame.split_to(id_length), rest: frame })
}

pub(super) fn has_version<M: Message>(version: i16) -> bool {
    (M::VERSIONS.min..=M::VERSIONS.max).contains(&version)
}

fn decode<R: Request>(frame: &Bytes, api: ApiKey, version: i16) -> Result<R, String> {
    R::decode(&mut request_body(frame, api, version)?, version).map_err(|error| format!("{error:#}"))
}

pub(super) fn body(frame: &Bytes, header: &Header, view: &View) -> Result<(Body, Decoded), String> {
    let (Ok(api), version) = (ApiKey::try_from(header.api), header.version) else { return Ok((Body::Other, Decoded::Other)) };
    let plain = |body| (body, Decoded::Other);
    Ok(match api {
        ApiKey::ApiVersions if has_version::<ApiVersionsRequest>(version) => {
            let request: ApiVersionsRequest = decode(frame, api, version)?;
            let software = (request.client_software_name.to_string(), request.client_software_version.to_string());
            plain(Body::ApiVersions(Some(software).filter(|(name, _)| !name.is_empty())))
        }
        ApiKey::Metadata if has_version::<MetadataRequest>(version) => {
            let topics = decode::<MetadataRequest>(frame, api, version)?.topics.map(|topics| topics.len());
            plain(Body::Metadata(topics.filter(|topics| version > 0 || *topics > 0)))
        }
        ApiKey::Produce if has_version::<ProduceRequest>(version) => produce(decode(frame, api, version)?, view),
        ApiKey::Fetch if has_version::<FetchRequest>(version) => plain(Body::Fetch(fetch(&decode(frame, api, version)?, view))),
        ApiKey::OffsetCommit if has_version::<OffsetCommitRequest>(version) => {
            // Brokers accept commit metadata that is not UTF-8, and the codec does not.
            let request = OffsetCommitRequest::decode(&mut request_body(frame, api, version)?, version);
            request.map_or_else(|_| plain(Body::Other), |request| commit(request.topics, view))
        }
        ApiKey::OffsetCommit if version == COMMIT_BY_ID => {
            commit(topics_by_id(request_body(frame, api, version)?).ok_or("it is truncated")?, view)
        }
        ApiKey::JoinGroup => plain(Body::JoinGroup),
        _ => plain(Body::Other),
    })
}

fn produce(request: ProduceRequest, view: &View) -> (Body, Decoded) {
    let mut batches = Vec::new();
    for topic in &request.topic_data {
        let name = view.topic(&topic.name, topic.topic_id);
        // Brokers accept exactly one batch per partition.
        batches.extend(
            topic.partition_data.iter().filter_map(|data| Some((partition(&name, data.index), headers(data.records.as_ref()?).next()?))),
        );
    }
    (Body::Produce { acks: request.acks, batches }, Decoded::Produce(request))
}

fn fetch(request: &FetchRequest, view: &View) -> Fetch {
    let (mut offsets, mut forgotten) = (Vec::new(), Vec::new());
    for topic in &request.topics {
        let name = view.topic(&topic.topic, topic.topic_id);
        offsets.extend(topic.partitions.iter().map(|wanted| (partition(&name, wanted.partition), wanted.fetch_offset)));
    }
    for topic in &request.forgotten_topics_data {
        let name = view.topic(&topic.topic, topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|index| partition(&name, *index)));
    }
    let max_wait = Duration::from_millis(request.max_wait_ms.max(0).unsigned_abs().into());
    Fetch { max_wait, is_incremental: request.session_epoch > 0, offsets, forgotten }
}

fn commit(topics: Vec<OffsetCommitRequestTopic>, view: &View) -> (Body, Decoded) {
    let mut offsets = Vec::new();
    for topic in &topics {
        let name = view.topic(&topic.name, topic.topic_id);
        offsets.extend(topic.partitions.iter().map(|one| (partition(&name, one.partition_index), one.committed_offset)));
    }
    (Body::Commit(offsets), Decoded::Commit(topics))
}

/// The topics of an OffsetCommit request of version 10.
fn topics_by_id(mut body: Bytes) -> Option<Vec<OffsetCommitRequestTopic>> {
    skip_text(&mut body)?;
    skip(&mut body, 4)?;
    skip_text(&mut body)?;
    skip_text(&mut body)?;
    let mut topics = Vec::new();
    for _ in 1..varint(&mut body)? {
        let mut topic = OffsetCommitRequestTopic::default().with_topic_id(Uuid::from_u128(body.try_get_u128().ok()?));
        for _ in 1..varint(&mut body)? {
            let (index, offset) = (body.try_get_i32().ok()?, body.try_get_i64().ok()?);
            topic.partitions.push(OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset));
            skip(&mut body, 4)?;
            skip_text(&mut body)?;
            skip_tags(&mut body)?;
        }
        skip_tags(&mut body)?;
        topics.push(topic);
    }
    Some(topics)
}

fn varint(body: &mut Bytes) -> Option<usize> {
    let mut value = 0;
    for shift in (0..35).step_by(7) {
        let byte = body.try_get_u8().ok()?;
        value |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

fn skip(body: &mut Bytes, bytes: usize) -> Option<()> {
    (bytes <= body.len()).then(|| body.advance(bytes))
}

fn skip_text(body: &mut Bytes) -> Option<()> {
    varint(body).and_then(|length| skip(body, length.saturating_sub(1)))
}

fn skip_tags(body: &mut Bytes) -> Option<()> {
    (0..varint(body)?).try_for_each(|_| varint(body).and_then(|_| varint(body)).and_then(|length| skip(body, length)))
}
