//! Transparently gives an application its own topics, groups and transactional IDs.
//!
//! Requests get a prefix before anything else reads them, and responses lose it last, so the rest of the crate sees the brokers' names.
//! The subscriptions and assignments inside JoinGroup and SyncGroup stay as they are, because only the members read them.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ApiKey;
use regex_syntax::ast::{self, AssertionKind, Ast};

use crate::kafka::wire::validate::{NameSpan, request_names, response_names};

/// Kafka's own topics. An application may begin the names of its topics with `__` too.
const INTERNAL: [&str; 5] =
    ["__cluster_metadata", "__consumer_offsets", "__remote_log_metadata", "__share_group_state", "__transaction_state"];

/// The APIs that an application in a namespace is offered, and their highest versions. Any other could reach beyond the namespace.
const OFFERED: [(ApiKey, i16); 38] = [
    (ApiKey::Produce, 13),
    (ApiKey::Fetch, 18),
    (ApiKey::ListOffsets, 11),
    (ApiKey::Metadata, 13),
    (ApiKey::OffsetCommit, 10),
    (ApiKey::OffsetFetch, 10),
    (ApiKey::FindCoordinator, 6),
    (ApiKey::JoinGroup, 9),
    (ApiKey::Heartbeat, 4),
    (ApiKey::LeaveGroup, 5),
    (ApiKey::SyncGroup, 5),
    (ApiKey::DescribeGroups, 6),
    (ApiKey::ListGroups, 5),
    (ApiKey::SaslHandshake, 1),
    (ApiKey::ApiVersions, 4),
    (ApiKey::CreateTopics, 7),
    (ApiKey::DeleteTopics, 6),
    (ApiKey::DeleteRecords, 2),
    (ApiKey::InitProducerId, 6),
    (ApiKey::OffsetForLeaderEpoch, 4),
    (ApiKey::AddPartitionsToTxn, 5),
    (ApiKey::AddOffsetsToTxn, 4),
    (ApiKey::EndTxn, 5),
    (ApiKey::TxnOffsetCommit, 5),
    (ApiKey::DescribeConfigs, 4),
    (ApiKey::SaslAuthenticate, 2),
    (ApiKey::CreatePartitions, 3),
    (ApiKey::DeleteGroups, 2),
    (ApiKey::IncrementalAlterConfigs, 1),
    (ApiKey::DescribeCluster, 2),
    (ApiKey::ConsumerGroupHeartbeat, 1),
    (ApiKey::ConsumerGroupDescribe, 1),
    (ApiKey::GetTelemetrySubscriptions, 0),
    (ApiKey::PushTelemetry, 0),
    (ApiKey::DescribeTopicPartitions, 0),
    (ApiKey::ShareGroupHeartbeat, 1),
    (ApiKey::ShareFetch, 1),
    (ApiKey::ShareAcknowledge, 1),
];

/// The prefix. It has only letters, digits, `-` and `_`, so it matches itself in a regular expression.
#[derive(Clone, Debug)]
pub(crate) struct Namespace(pub(crate) String);

impl Namespace {
    /// Returns `None` if the API is not offered.
    pub(super) fn highest_version(api: i16) -> Option<i16> {
        OFFERED.iter().find(|(key, _)| *key as i16 == api).map(|(_, version)| *version)
    }

    pub(super) fn contains(&self, topic: &str) -> bool {
        topic.starts_with(&self.0) || INTERNAL.contains(&topic)
    }

    /// A topic's name on the brokers.
    pub(super) fn qualified(&self, topic: &str) -> String {
        if INTERNAL.contains(&topic) { topic.to_owned() } else { format!("{}{topic}", self.0) }
    }

    pub(super) fn request(&self, frame: Bytes, api: i16, version: i16) -> Result<Bytes, String> {
        // A client may try any version of ApiVersions.
        if api == ApiKey::ApiVersions as i16 {
            return Ok(frame);
        }
        let key = ApiKey::try_from(api).ok().filter(|_| Self::highest_version(api) >= Some(version));
        let key = key.ok_or("the proxy does not offer it in a namespace")?;
        let Some(names) = request_names(&frame[4..], key, version).transpose()? else { return Ok(frame) };
        let prefix = self.0.as_bytes();
        replaced(frame, &names, |name, is_pattern| match is_pattern {
            true => [prefix, b"(?:", &without_start_anchors(name), b")"].concat(),
            false if INTERNAL.iter().any(|internal| internal.as_bytes() == name) => name.to_vec(),
            false => [prefix, name].concat(),
        })
    }

    pub(super) fn response(&self, frame: Bytes, api: i16, version: i16) -> Result<Bytes, String> {
        let Some(key) = ApiKey::try_from(api).ok().filter(|key| *key != ApiKey::ApiVersions) else { return Ok(frame) };
        let Some(names) = response_names(&frame[4..], key, version).transpose()? else { return Ok(frame) };
        replaced(frame, &names, |name, _| name.strip_prefix(self.0.as_bytes()).unwrap_or(name).to_vec())
    }
}

/// Collects the places of `^` and `\A`.
struct StartAnchors(Vec<ast::Span>);

impl ast::Visitor for StartAnchors {
    type Output = Vec<ast::Span>;
    type Err = std::convert::Infallible;

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Self::Err> {
        if let Ast::Assertion(assertion) = node
            && matches!(assertion.kind, AssertionKind::StartLine | AssertionKind::StartText)
        {
            self.0.push(assertion.span);
        }
        Ok(())
    }

    fn finish(self) -> Result<Self::Output, Self::Err> {
        Ok(self.0)
    }
}

/// They match nothing after the prefix, and a broker matches whole names anyway. A pattern that cannot be parsed is left to the broker.
fn without_start_anchors(pattern: &[u8]) -> Vec<u8> {
    let mut text = pattern.to_vec();
    if let Some(tree) = std::str::from_utf8(pattern).ok().and_then(|pattern| ast::parse::Parser::new().parse(pattern).ok()) {
        let Ok(anchors) = ast::visit(&tree, StartAnchors(Vec::new()));
        anchors.iter().rev().for_each(|span| drop(text.splice(span.start.offset..span.end.offset, *b"(?:)")));
    }
    text
}

fn replaced(frame: Bytes, names: &[NameSpan], rename: impl Fn(&[u8], bool) -> Vec<u8>) -> Result<Bytes, String> {
    if names.is_empty() {
        return Ok(frame);
    }
    let body = &frame[4..];
    let mut renamed = BytesMut::with_capacity(frame.len());
    renamed.put_i32(0);
    let mut copied = 0;
    for NameSpan { start, text, is_compact, is_pattern } in names {
        renamed.put_slice(&body[copied..*start]);
        let name = rename(&body[text.clone()], *is_pattern);
        let length = i16::try_from(name.len()).map_err(|_| "a name is too long")?;
        if *is_compact {
            crate::varint::encode(name.len() as u64 + 1, |byte| renamed.put_u8(byte));
        } else {
            renamed.put_i16(length);
        }
        renamed.put_slice(&name);
        copied = text.end;
    }
    renamed.put_slice(&body[copied..]);
    let length = i32::try_from(renamed.len() - 4).map_err(|error| error.to_string())?;
    renamed[..4].copy_from_slice(&length.to_be_bytes());
    Ok(renamed.freeze())
}
