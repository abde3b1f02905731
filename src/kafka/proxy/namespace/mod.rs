//! Transparently gives an application its own topics, groups and transactional IDs, and denies it everything else.
//!
//! Requests get a prefix before anything else reads them, and responses lose it last, so the rest of the crate sees the brokers' names.
//! The subscriptions and assignments inside JoinGroup and SyncGroup stay as they are.
//!
//! One request can name both allowed and denied resources. A denied one is replaced with a placeholder: a topic that cannot exist. The
//! broker rejects that, and its error becomes an authorization error for the original resource.

mod apis;
mod denial;
mod listings;
mod pattern;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::ApiKey;
use rustc_hash::FxHashSet;

use self::apis::{Access, Names, Response};
use super::model::{Call, ProxyOwner};
use super::request::Header;
use crate::kafka::wire::field_reader::FieldReader;
use crate::kafka::wire::names::api_name;
use crate::kafka::wire::validate::{FieldKind, Span, is_flexible, request_spans, response_spans};
use crate::ordering::Tree;

/// Kafka's own topics. An application may begin the names of its topics with `__` too.
const INTERNAL: [&str; 5] =
    ["__cluster_metadata", "__consumer_offsets", "__remote_log_metadata", "__share_group_state", "__transaction_state"];

/// Types of configuration resources.
const TOPIC: u8 = 2;
const BROKER: u8 = 4;
const GROUP: u8 = 32;

/// The start of a placeholder's topic ID. Kafka's IDs are random UUIDs, whose version is never 0.
const PLACEHOLDER_ID: &[u8; 8] = b"chaos\0\0\0";

const FOREIGN_ID: &str = "a topic ID outside the namespace";
const DENIED_MESSAGE: &str = "chaos denies access outside the namespace of this run";

#[derive(Debug)]
pub(super) struct Namespace {
    /// It has only letters, digits, `-` and `_`, so it matches itself in a regular expression.
    prefix: String,
    owner: Arc<dyn ProxyOwner>,
    /// The IDs that brokers have reported for topics with the prefix.
    topic_ids: FxHashSet<Vec<u8>>,
}

/// The denied resources of one request. Maps each placeholder to the field that it replaces, and to the error code for it.
#[derive(Debug, Default)]
pub(super) struct Placeholders(BTreeMap<Vec<u8>, (Vec<u8>, i16)>);

impl Placeholders {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

pub(super) enum Admission {
    Forward(Bytes, Placeholders),
    /// The broker does not get the request.
    Respond(Bytes),
}

/// What becomes of a field of a request.
enum Decision {
    Keep,
    Rename(Vec<u8>),
    /// With a description of the resource, and the error code.
    Deny(String, i16),
}

impl Namespace {
    pub(super) fn new(prefix: String, owner: Arc<dyn ProxyOwner>) -> Self {
        Self { prefix, owner, topic_ids: FxHashSet::default() }
    }

    /// Returns `None` if the API is not offered.
    pub(super) fn versions(api: i16) -> Option<RangeInclusive<i16>> {
        apis::entry(api).map(|(versions, _)| versions)
    }

    /// A topic's name on the brokers.
    pub(super) fn qualified(&self, topic: &str) -> String {
        format!("{}{topic}", self.prefix)
    }

    fn deny(&self, api: i16, resource: &str) {
        self.owner.denied(&format!("{} on {resource}", api_name(api)));
    }

    pub(super) fn request(&self, frame: Bytes, header: &Header) -> Result<Admission, String> {
        let Header { api, version, .. } = *header;
        let entry = apis::entry(api).filter(|(versions, _)| versions.contains(&version));
        let Some((key, (_, access))) = ApiKey::try_from(api).ok().zip(entry) else {
            self.owner.denied(&format!("version {version} of {}", api_name(api)));
            return Err("the proxy does not offer it in a namespace".to_owned());
        };
        match access {
            Access::Denied(respond) => {
                self.owner.denied(&api_name(api));
                let body = FieldReader::new(header.rest.clone(), is_flexible(key, version));
                body.and_then(|mut body| respond(header, &mut body)).map(Admission::Respond).ok_or_else(|| "it is truncated".to_owned())
            }
            Access::Forwarded(Names::Nothing, _) => Ok(Admission::Forward(frame, Placeholders::default())),
            Access::Forwarded(Names::Own, _) => {
                let (frame, placeholders) = self.confined(&frame, key, version)?;
                match denial::of_whole_request(key, header).filter(|_| !placeholders.is_empty()) {
                    Some(response) => Ok(Admission::Respond(response)),
                    None if key == ApiKey::DescribeTopicPartitions => {
                        Ok(Admission::Forward(self.with_first_cursor(frame, version)?, placeholders))
                    }
                    None => Ok(Admission::Forward(frame, placeholders)),
                }
            }
        }
    }

    fn confined(&self, frame: &Bytes, api: ApiKey, version: i16) -> Result<(Bytes, Placeholders), String> {
        let (body, mut placeholders) = (&frame[4..], Placeholders::default());
        let frame = replaced(frame, &request_spans(body, api, version)?, |span| match self.decide(span, body) {
            Decision::Keep => Ok(None),
            Decision::Rename(name) => encoded(span, body[span.field.start], &name).map(Some),
            Decision::Deny(resource, code) => {
                self.deny(api as i16, &resource);
                let number = placeholders.0.len() as u64;
                let placeholder = match span.kind {
                    FieldKind::TopicId => [*PLACEHOLDER_ID, number.to_be_bytes()].concat(),
                    // The parenthesis makes it invalid, both as a name and as a regular expression.
                    _ => format!("{}(denied-{number}", self.prefix).into_bytes(),
                };
                let field = encoded(span, TOPIC, &placeholder);
                placeholders.0.insert(placeholder, (body[span.field.clone()].to_vec(), code));
                field.map(Some)
            }
        })?;
        Ok((frame, placeholders))
    }

    fn decide(&self, span: &Span, body: &[u8]) -> Decision {
        let value = &body[span.value.clone()];
        let own = || Decision::Rename([self.prefix.as_bytes(), value].concat());
        let topic = || match INTERNAL.iter().find(|internal| internal.as_bytes() == value) {
            Some(internal) => Decision::Deny(format!("the internal topic {internal}"), denial::TOPIC),
            None => own(),
        };
        let is_removed_later = || self.owner.will_remove_group_config(&self.qualified(&String::from_utf8_lossy(value)));
        match (span.kind, body[span.field.start]) {
            (FieldKind::Name | FieldKind::TransactionalId | FieldKind::Pattern, _) if value.is_empty() => Decision::Keep,
            (FieldKind::Name, _) | (FieldKind::Resource | FieldKind::ChangedResource, TOPIC) => topic(),
            (FieldKind::Group | FieldKind::TransactionalId, _) | (FieldKind::Resource, GROUP) => own(),
            (FieldKind::TopicId, _) if value == [0; 16] || self.topic_ids.contains(value) => Decision::Keep,
            (FieldKind::TopicId, _) => Decision::Deny(FOREIGN_ID.to_owned(), denial::TOPIC),
            (FieldKind::Pattern, _) => match pattern::confined(&self.prefix, value) {
                Some(pattern) => Decision::Rename(pattern.into_bytes()),
                None => Decision::Deny("a regular expression that the proxy cannot parse".to_owned(), denial::TOPIC),
            },
            // Kafka Streams and Connect read the brokers' defaults.
            (FieldKind::Resource, BROKER) => Decision::Keep,
            (FieldKind::ChangedResource, GROUP) if is_removed_later() => own(),
            (FieldKind::ChangedResource, GROUP) => Decision::Deny("a group that the journal cannot record".to_owned(), denial::GROUP),
            _ => Decision::Deny("the cluster's configuration".to_owned(), denial::CLUSTER),
        }
    }

    /// The broker's response without what others own, and with authorization errors for the placeholders. From now on, the
    /// client may use the topic IDs in it, even if a fault then adds an error.
    pub(super) fn filter(&mut self, mut frame: Bytes, call: &Call, placeholders: &Placeholders) -> Result<Bytes, String> {
        let Some((api, treatment)) = treatment(call) else { return Ok(frame) };
        if treatment == Response::Filtered {
            frame = self.without_foreign(&frame, api, call)?;
        }
        let body = &frame[4..];
        let spans = response_spans(body, api, call.version)?;
        self.learn_topic_ids(&spans, body);
        let denial = |span: &Span| Some((span.parent.start, (span.parent.end, placeholders.0.get(&body[span.value.clone()])?.1)));
        let denials = BTreeMap::of(spans.iter().filter_map(denial));
        replaced(&frame, &spans, |span| {
            let denial = denials.range(..=span.field.start).next_back().filter(|(_, (end, _))| span.field.start < *end);
            match (span.kind, denial) {
                (FieldKind::Code, Some((_, (_, code)))) => Ok(Some(code.to_be_bytes().to_vec())),
                (FieldKind::Message, Some(_)) => encoded(span, TOPIC, DENIED_MESSAGE.as_bytes()).map(Some),
                _ => Ok(None),
            }
        })
    }

    /// A filtered response with the client's names.
    pub(super) fn response(&self, frame: Bytes, call: &Call, placeholders: &Placeholders) -> Result<Bytes, String> {
        let Some((api, _)) = treatment(call) else { return Ok(frame) };
        let body = &frame[4..];
        let spans = response_spans(body, api, call.version)?;
        replaced(&frame, &spans, |span| {
            let value = &body[span.value.clone()];
            if let Some((original, _)) = placeholders.0.get(value) {
                return Ok(Some(original.clone()));
            }
            match (span.kind, value.strip_prefix(self.prefix.as_bytes())) {
                (FieldKind::Name | FieldKind::Resource, Some(name)) => encoded(span, body[span.field.start], name).map(Some),
                _ => Ok(None),
            }
        })
    }

    /// A topic with an error proves nothing, because a broker then repeats whichever name and ID the request had.
    fn learn_topic_ids(&mut self, spans: &[Span], body: &[u8]) {
        for fields in spans.chunk_by(|one, next| one.parent == next.parent) {
            let (mut is_own, mut is_found, mut id) = (false, false, None);
            for Span { kind, value, .. } in fields {
                let value = &body[value.clone()];
                match kind {
                    FieldKind::Name => is_own = value.starts_with(self.prefix.as_bytes()),
                    FieldKind::Code => is_found = value == [0, 0],
                    FieldKind::TopicId => id = Some(value),
                    _ => {}
                }
            }
            self.topic_ids.extend(id.filter(|_| is_own && is_found).map(<[u8]>::to_vec));
        }
    }
}

/// `None` if the response stays as it is.
fn treatment(call: &Call) -> Option<(ApiKey, Response)> {
    let (_, Access::Forwarded(_, response)) = apis::entry(call.api)? else { return None };
    Some((ApiKey::try_from(call.api).ok()?, response)).filter(|_| response != Response::Unchanged)
}

/// A field of the span's kind with another value. Only a configuration resource has a type.
fn encoded(span: &Span, resource_type: u8, value: &[u8]) -> Result<Vec<u8>, String> {
    let mut field = Vec::from_iter(matches!(span.kind, FieldKind::Resource | FieldKind::ChangedResource).then_some(resource_type));
    let length = i16::try_from(value.len()).map_err(|_| "a name is too long")?;
    match span.kind {
        FieldKind::TopicId => {}
        _ if span.is_compact => crate::varint::encode(value.len() as u64 + 1, |byte| field.push(byte)),
        _ => field.put_i16(length),
    }
    field.put_slice(value);
    Ok(field)
}

/// The frame with the fields that `replacement` returns. It is copied only if there is one.
fn replaced(frame: &Bytes, spans: &[Span], mut replacement: impl FnMut(&Span) -> Result<Option<Vec<u8>>, String>) -> Result<Bytes, String> {
    let body = &frame[4..];
    let (mut changed, mut copied) = (vec![0; 4], 0);
    for span in spans {
        if let Some(field) = replacement(span)? {
            changed.put_slice(&body[copied..span.field.start]);
            changed.put_slice(&field);
            copied = span.field.end;
        }
    }
    if copied == 0 {
        return Ok(frame.clone());
    }
    changed.put_slice(&body[copied..]);
    let length = i32::try_from(changed.len() - 4).map_err(|error| error.to_string())?;
    changed[..4].copy_from_slice(&length.to_be_bytes());
    Ok(changed.into())
}
