//! Transparently gives an application its own topics, groups and transactional IDs, and denies it
//! everything else.
//!
//! The existing topics that the user has named keep their names. The application can read them, and
//! write to them if that is allowed.
//!
//! Requests get a prefix before anything else reads them, and responses lose it last, so the rest
//! of the crate sees the brokers' names. The subscriptions and assignments inside JoinGroup and
//! SyncGroup stay as they are.
//!
//! One request can name both allowed and denied resources. A denied one is replaced with a
//! placeholder: a topic that cannot exist. The broker rejects that, and its error becomes an
//! authorization error for the original resource.

mod apis;
mod denial;
mod existing;
mod listings;
mod pattern;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::ApiKey;
use rustc_hash::FxHashMap;

use self::apis::{Access, Names, Response};
use self::existing::TopicUse;
use super::model::{Call, ProxyOwner};
use super::request::Header;
use crate::wire::field_reader::FieldReader;
use crate::wire::names::{STREAMS_GROUP_HEARTBEAT, api_name};
use crate::wire::validate::{FieldKind, Span, is_flexible, request_spans, response_spans};
use chaos_common::ids::TopicName;
use chaos_common::ordering::Tree;

/// Kafka's own topics. An application may begin the names of its topics with `__` too.
const INTERNAL: [&str; 5] = [
    "__cluster_metadata",
    "__consumer_offsets",
    "__remote_log_metadata",
    "__share_group_state",
    "__transaction_state",
];

/// Kafka's limit.
const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Types of configuration resources.
const TOPIC: u8 = 2;
const BROKER: u8 = 4;
const GROUP: u8 = 32;

/// The start of a placeholder's topic ID. Kafka's IDs are random UUIDs, whose version is never 0.
const PLACEHOLDER_ID: &[u8; 8] = b"chaos\0\0\0";

const FOREIGN_ID: &str = "a topic ID outside the namespace";
const DENIED_MESSAGE: &str = "chaos denies access outside the namespace of this run";

/// What a program can reach.
#[derive(Clone, Debug, Default)]
pub struct NamespaceSpec {
    /// It has only letters, digits, `-` and `_`, so it matches itself in a regular expression.
    pub prefix: String,
    /// These get no prefix.
    pub existing_topics: BTreeSet<TopicName>,
    /// Whether the program may add records to the existing topics.
    pub allows_writes: bool,
    /// The clients are built in, and use the names on the brokers.
    pub is_known_to_clients: bool,
}

impl NamespaceSpec {
    pub fn with_prefix(prefix: &str) -> Self {
        Self {
            prefix: prefix.to_owned(),
            ..Self::default()
        }
    }

    /// A topic's name on the brokers.
    pub fn qualified(&self, topic: &str) -> TopicName {
        if self.existing_topics.contains(topic) || self.is_qualified(topic.as_bytes()) {
            return topic.into();
        }
        format!("{}{topic}", self.prefix).as_str().into()
    }

    /// Whether a client has added the prefix itself.
    fn is_qualified(&self, name: &[u8]) -> bool {
        self.is_known_to_clients && name.starts_with(self.prefix.as_bytes())
    }

    /// Kafka's own topics stay out of reach, even if the user names them.
    fn existing_topic(&self, name: &[u8]) -> Option<&TopicName> {
        self.existing_topics
            .get(str::from_utf8(name).ok()?)
            .filter(|topic| !INTERNAL.contains(&topic.as_str()))
    }

    /// Whether the program may know of the topic with this name on the brokers.
    fn is_visible(&self, name: &[u8]) -> bool {
        name.starts_with(self.prefix.as_bytes()) || self.existing_topic(name).is_some()
    }
}

/// A request, or a part of one, that the namespace does not pass on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// An API, with the resource if only that was denied.
    OutsideNamespace(String),
    /// Adding records to this existing topic, without `--allow-writes`.
    Write(TopicName),
    /// Deleting or changing an existing topic, with this API.
    Change(i16, TopicName),
}

#[derive(Debug)]
pub(super) struct Namespace {
    pub(super) spec: NamespaceSpec,
    owner: Arc<dyn ProxyOwner>,
    /// The IDs that brokers have reported for the visible topics, with the names on the brokers.
    topic_ids: FxHashMap<Vec<u8>, Vec<u8>>,
}

/// The denied resources of one request. Maps each placeholder to the field that it replaces, and to
/// the error code for it.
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
    /// With the error code.
    Deny(Denial, i16),
}

impl Namespace {
    pub(super) fn new(spec: NamespaceSpec, owner: Arc<dyn ProxyOwner>) -> Self {
        Self {
            spec,
            owner,
            topic_ids: FxHashMap::default(),
        }
    }

    /// Returns `None` if the API is not offered.
    pub(super) fn versions(api: i16) -> Option<RangeInclusive<i16>> {
        apis::entry(api).map(|(versions, _)| versions)
    }

    pub(super) fn request(&self, frame: Bytes, header: &Header) -> Result<Admission, String> {
        let Header { api, version, .. } = *header;
        let entry = apis::entry(api).filter(|(versions, _)| versions.contains(&version));
        let Some((_, access)) = entry else {
            self.owner.denied(&Denial::OutsideNamespace(format!(
                "version {version} of {}",
                api_name(api)
            )));
            return Err("the proxy does not offer it in a namespace".to_owned());
        };
        let key = ApiKey::try_from(api).ok();
        match access {
            Access::Denied(respond) => {
                let mut what = api_name(api);
                if api == STREAMS_GROUP_HEARTBEAT {
                    what += ", the protocol of streams groups (KIP-1071)";
                }
                self.owner.denied(&Denial::OutsideNamespace(what));
                // An API that is newer than the codec has only flexible versions.
                let is_flexible = key.is_none_or(|key| is_flexible(key, version));
                let body = FieldReader::new(header.rest.clone(), is_flexible);
                body.and_then(|mut body| respond(header, &mut body))
                    .map(Admission::Respond)
                    .ok_or_else(|| "it is truncated".to_owned())
            }
            Access::Forwarded(Names::Nothing, _) => {
                Ok(Admission::Forward(frame, Placeholders::default()))
            }
            Access::Forwarded(Names::Own, _) => {
                let key = key.ok_or("the proxy cannot decode it")?;
                let (frame, placeholders) = self.confined(&frame, key, version)?;
                match denial::deny_whole_request(key, header).filter(|_| !placeholders.is_empty()) {
                    Some(response) => Ok(Admission::Respond(response)),
                    None if key == ApiKey::DescribeTopicPartitions => Ok(Admission::Forward(
                        self.with_first_cursor(frame, version)?,
                        placeholders,
                    )),
                    None => Ok(Admission::Forward(frame, placeholders)),
                }
            }
        }
    }

    fn confined(
        &self,
        frame: &Bytes,
        api: ApiKey,
        version: i16,
    ) -> Result<(Bytes, Placeholders), String> {
        let body = &frame[4..];
        let spans = request_spans(body, api, version)?;
        if api == ApiKey::InitProducerId {
            self.check_transactional_id(&spans, body)?;
        }
        let mut placeholders = Placeholders::default();
        let frame = replaced(frame, &spans, |span| match self.decide(api, span, body) {
            Decision::Keep => Ok(None),
            Decision::Rename(name) => encoded(span, body[span.field.start], &name).map(Some),
            Decision::Deny(denial, code) => {
                self.owner.denied(&denial);
                let prefix = &self.spec.prefix;
                let number = placeholders.0.len() as u64;
                // The parenthesis makes a name invalid. If it is not closed, that also holds
                // for a regular expression.
                let placeholder = match (span.kind, denial) {
                    (FieldKind::TopicId, _) => [*PLACEHOLDER_ID, number.to_be_bytes()].concat(),
                    (_, Denial::Write(topic) | Denial::Change(_, topic)) => {
                        format!("{prefix}{topic}(denied)").into_bytes()
                    }
                    (_, Denial::OutsideNamespace(_)) => {
                        format!("{prefix}(denied-{number}").into_bytes()
                    }
                };
                let field = encoded(span, TOPIC, &placeholder);
                placeholders
                    .0
                    .insert(placeholder, (body[span.field.clone()].to_vec(), code));
                field.map(Some)
            }
        })?;
        Ok((frame, placeholders))
    }

    /// An InitProducerId request has no other name, and none without transactions.
    fn check_transactional_id(&self, spans: &[Span], body: &[u8]) -> Result<(), String> {
        for span in spans.iter().filter(|span| !span.value.is_empty()) {
            let id = String::from_utf8_lossy(&body[span.value.clone()]);
            if !self
                .owner
                .admits_transactional_id(&format!("{}{id}", self.spec.prefix))
            {
                let what = "a transactional ID that the journal cannot record";
                self.owner.denied(&outside(ApiKey::InitProducerId, what));
                return Err(format!("it has {what}"));
            }
        }
        Ok(())
    }

    fn decide(&self, api: ApiKey, span: &Span, body: &[u8]) -> Decision {
        let prefix = &self.spec.prefix;
        let value = &body[span.value.clone()];
        let qualify = || {
            if self.spec.is_qualified(value) {
                Decision::Keep
            } else {
                Decision::Rename([prefix.as_bytes(), value].concat())
            }
        };
        let deny = |resource: &str, code| Decision::Deny(outside(api, resource), code);
        let is_removed_later = || {
            self.owner
                .will_remove_group_config(&format!("{prefix}{}", String::from_utf8_lossy(value)))
        };
        match (span.kind, body[span.field.start]) {
            (FieldKind::Name | FieldKind::TransactionalId | FieldKind::Pattern, _)
                if value.is_empty() =>
            {
                Decision::Keep
            }
            (FieldKind::Name, _) | (FieldKind::Resource | FieldKind::ChangedResource, TOPIC) => {
                match INTERNAL
                    .iter()
                    .find(|internal| internal.as_bytes() == value)
                {
                    Some(internal) => {
                        deny(&format!("the internal topic {internal}"), denial::TOPIC)
                    }
                    None => match self.decide_if_existing(api, value).unwrap_or_else(qualify) {
                        // The broker would call a valid name invalid.
                        Decision::Rename(name)
                            if (value.len()..name.len()).contains(&TOPIC_NAME_BYTES_MAX) =>
                        {
                            let topic = format!(
                                "a topic whose name of {} characters exceeds Kafka's limit of \
                                 {TOPIC_NAME_BYTES_MAX} with the run's prefix",
                                value.len()
                            );
                            deny(&topic, denial::TOPIC)
                        }
                        decision => decision,
                    },
                }
            }
            (FieldKind::Group | FieldKind::TransactionalId, _) | (FieldKind::Resource, GROUP) => {
                qualify()
            }
            (FieldKind::TopicId, _) if value == [0; 16] => Decision::Keep,
            (FieldKind::TopicId, _) => match self.topic_ids.get(value) {
                Some(name) => self.decide_if_existing(api, name).unwrap_or(Decision::Keep),
                None => deny(FOREIGN_ID, denial::TOPIC),
            },
            (FieldKind::Pattern, _) => match pattern::confined(&self.spec, value) {
                Some(pattern) => Decision::Rename(pattern.into_bytes()),
                None => deny(
                    "a regular expression that the proxy cannot parse",
                    denial::TOPIC,
                ),
            },
            // Kafka Streams and Connect read the brokers' defaults.
            (FieldKind::Resource, BROKER) => Decision::Keep,
            (FieldKind::ChangedResource, GROUP) if is_removed_later() => qualify(),
            (FieldKind::ChangedResource, GROUP) => {
                deny("a group that the journal cannot record", denial::GROUP)
            }
            _ => deny("the cluster's configuration", denial::CLUSTER),
        }
    }

    /// `None` unless it is one of the existing topics.
    fn decide_if_existing(&self, api: ApiKey, name: &[u8]) -> Option<Decision> {
        let topic = self.spec.existing_topic(name)?;
        Some(match TopicUse::of(api) {
            TopicUse::Read => Decision::Keep,
            TopicUse::Write if self.spec.allows_writes => Decision::Keep,
            TopicUse::Write => Decision::Deny(Denial::Write(topic.clone()), denial::TOPIC),
            TopicUse::Change => {
                Decision::Deny(Denial::Change(api as i16, topic.clone()), denial::TOPIC)
            }
        })
    }

    /// The broker's response without what others own, and with authorization errors for the
    /// placeholders. From now on, the client may use the topic IDs in it, even if a fault then adds
    /// an error.
    pub(super) fn filter(
        &mut self,
        mut frame: Bytes,
        call: &Call,
        placeholders: &Placeholders,
    ) -> Result<Bytes, String> {
        let Some((api, treatment)) = treatment(call) else {
            return Ok(frame);
        };
        if treatment == Response::Filtered {
            frame = self.without_foreign(&frame, api, call)?;
        }
        let body = &frame[4..];
        let spans = response_spans(body, api, call.version)?;
        self.learn_topic_ids(&spans, body);
        let denial = |span: &Span| {
            Some((
                span.parent.start,
                (
                    span.parent.end,
                    placeholders.0.get(&body[span.value.clone()])?.1,
                ),
            ))
        };
        let denials = BTreeMap::of(spans.iter().filter_map(denial));
        replaced(&frame, &spans, |span| {
            let denial = denials
                .range(..=span.field.start)
                .next_back()
                .filter(|(_, (end, _))| span.field.start < *end);
            match (span.kind, denial) {
                (FieldKind::Code, Some((_, (_, code)))) => Ok(Some(code.to_be_bytes().to_vec())),
                (FieldKind::Message, Some(_)) => {
                    encoded(span, TOPIC, DENIED_MESSAGE.as_bytes()).map(Some)
                }
                _ => Ok(None),
            }
        })
    }

    /// A filtered response with the client's names.
    pub(super) fn response(
        &self,
        frame: Bytes,
        call: &Call,
        placeholders: &Placeholders,
    ) -> Result<Bytes, String> {
        let Some((api, _)) = treatment(call) else {
            return Ok(frame);
        };
        let body = &frame[4..];
        let spans = response_spans(body, api, call.version)?;
        replaced(&frame, &spans, |span| {
            let value = &body[span.value.clone()];
            if let Some((original, _)) = placeholders.0.get(value) {
                return Ok(Some(original.clone()));
            }
            match (span.kind, value.strip_prefix(self.spec.prefix.as_bytes())) {
                (FieldKind::Name | FieldKind::Resource, Some(name))
                    if !self.spec.is_known_to_clients =>
                {
                    encoded(span, body[span.field.start], name).map(Some)
                }
                _ => Ok(None),
            }
        })
    }

    /// A topic with an error proves nothing, because a broker then repeats whichever name and ID
    /// the request had.
    fn learn_topic_ids(&mut self, spans: &[Span], body: &[u8]) {
        for fields in spans.chunk_by(|previous, next| previous.parent == next.parent) {
            let mut name = None;
            let mut is_found = false;
            let mut id = None;
            for Span { kind, value, .. } in fields {
                let value = &body[value.clone()];
                match kind {
                    FieldKind::Name => name = Some(value),
                    FieldKind::Code => is_found = value == [0, 0],
                    FieldKind::TopicId => id = Some(value),
                    _ => {}
                }
            }
            if let (Some(name), Some(id)) = (name, id)
                && is_found
                && self.spec.is_visible(name)
            {
                self.topic_ids.insert(id.to_vec(), name.to_vec());
            }
        }
    }
}

fn outside(api: ApiKey, resource: &str) -> Denial {
    Denial::OutsideNamespace(format!("{} on {resource}", api_name(api as i16)))
}

/// `None` if the response stays as it is.
fn treatment(call: &Call) -> Option<(ApiKey, Response)> {
    let (_, Access::Forwarded(_, response)) = apis::entry(call.api)? else {
        return None;
    };
    Some((ApiKey::try_from(call.api).ok()?, response)).filter(|_| response != Response::Unchanged)
}

/// A field of the span's kind with another value. Only a configuration resource has a type.
fn encoded(span: &Span, resource_type: u8, value: &[u8]) -> Result<Vec<u8>, String> {
    let mut field = Vec::from_iter(
        matches!(span.kind, FieldKind::Resource | FieldKind::ChangedResource)
            .then_some(resource_type),
    );
    let length = i16::try_from(value.len()).map_err(|_| "a name is too long")?;
    match span.kind {
        FieldKind::TopicId => {}
        _ if span.is_compact => {
            chaos_common::varint::encode(value.len() as u64 + 1, |byte| field.push(byte));
        }
        _ => field.put_i16(length),
    }
    field.put_slice(value);
    Ok(field)
}

/// The frame with the fields that `replacement` returns. It is copied only if there is one.
fn replaced(
    frame: &Bytes,
    spans: &[Span],
    mut replacement: impl FnMut(&Span) -> Result<Option<Vec<u8>>, String>,
) -> Result<Bytes, String> {
    let body = &frame[4..];
    let mut changed = vec![0; 4];
    let mut copied = 0;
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
