//! Faults that a test injects into the replies of a handler, for one request or for all requests of
//! an API.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, MetadataResponse, ProduceResponse, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

use super::{Call, Reply, messages};

const REBOOTSTRAP_REQUIRED: i16 = 129;

/// What the broker does instead of sending the handler's reply. Unless a variant says otherwise,
/// the handler has seen the request.
#[derive(Clone, Debug)]
pub enum Reaction {
    /// Closes the connection. The handler does not see the request.
    Disconnect,
    /// Responds this much later. Later responses on the connection wait behind it.
    Delay(Duration),
    /// Responds neither to this request nor to any later one on the connection.
    Silence,
    /// Writes this many bytes of the response, then closes the connection.
    CutAfter(usize),
    /// Writes the response in pieces, with a pause between them.
    Drip {
        bytes: usize,
        every: Duration,
    },
    /// Writes these bytes, which include the length prefix.
    Raw(Bytes),
    CorrelationId(i32),
    /// Sets this error on ApiVersions, on every topic of Metadata, or on every batch of Produce,
    /// which the handler does not see.
    Refuse(i16),
    /// Produce: the same with an error message.
    RefuseWith(i16, &'static str),
    /// Sets the throttle time of ApiVersions or Produce.
    Throttle(Duration),
    /// Metadata: sends the client back to its bootstrap list.
    Rebootstrap,
    /// Metadata: lists no brokers, like a broker that is starting.
    NoBrokers,
}

impl Reaction {
    pub fn apply(&self, call: &Call, handle: impl FnOnce(&Call) -> Reply) -> Reply {
        let millis = |span: &Duration| i32::try_from(span.as_millis()).unwrap();
        match (self, call.api) {
            (Self::Disconnect, _) => Reply::close(),
            (Self::Delay(span), _) => handle(call).after(*span),
            (Self::Silence, _) => {
                handle(call);
                Reply::silence()
            }
            (Self::CutAfter(bytes), _) => {
                Reply::raw(handle(call).bytes.slice(..*bytes)).then_close()
            }
            (Self::Drip { bytes, every }, _) => Reply {
                pieces: Some((*bytes, *every)),
                ..handle(call)
            },
            (Self::Raw(bytes), _) => Reply {
                bytes: bytes.clone(),
                ..handle(call)
            },
            (Self::CorrelationId(other), _) => {
                let mut call = call.clone();
                call.correlation_id = *other;
                handle(&call)
            }
            (Self::Refuse(code), ApiKey::ApiVersions) => edit(
                &call.in_version_0(),
                handle,
                |response: &mut ApiVersionsResponse| response.error_code = *code,
            ),
            (Self::Refuse(code), ApiKey::Metadata) => {
                edit(call, handle, |response: &mut MetadataResponse| {
                    for topic in &mut response.topics {
                        *topic =
                            messages::topic(topic.name.as_ref().unwrap()).with_error_code(*code);
                    }
                })
            }
            (Self::Refuse(code), ApiKey::Produce) => call.produce(|request| {
                messages::produced(request, |_, _, response| {
                    response.with_base_offset(-1).with_error_code(*code)
                })
            }),
            (Self::RefuseWith(code, message), ApiKey::Produce) => call.produce(|request| {
                messages::produced(request, |_, _, response| {
                    response
                        .with_base_offset(-1)
                        .with_error_code(*code)
                        .with_error_message(Some((*message).into()))
                })
            }),
            (Self::Throttle(span), ApiKey::ApiVersions) => {
                edit(call, handle, |response: &mut ApiVersionsResponse| {
                    response.throttle_time_ms = millis(span);
                })
            }
            (Self::Throttle(span), ApiKey::Produce) => {
                edit(call, handle, |response: &mut ProduceResponse| {
                    response.throttle_time_ms = millis(span);
                })
            }
            (Self::Rebootstrap, ApiKey::Metadata) => {
                edit(call, handle, |response: &mut MetadataResponse| {
                    response.error_code = REBOOTSTRAP_REQUIRED;
                })
            }
            (Self::NoBrokers, ApiKey::Metadata) => {
                edit(call, handle, |response: &mut MetadataResponse| {
                    response.brokers.clear();
                })
            }
            (_, api) => panic!("{self:?} does not apply to {api:?}"),
        }
    }
}

/// Decodes the handler's response, changes it and encodes it again.
fn edit<R: Decodable + Encodable + HeaderVersion>(
    call: &Call,
    handle: impl FnOnce(&Call) -> Reply,
    change: impl FnOnce(&mut R),
) -> Reply {
    let mut frame = handle(call).frame();
    ResponseHeader::decode(&mut frame, R::header_version(call.version)).unwrap();
    let mut response = R::decode(&mut frame, call.version).unwrap();
    change(&mut response);
    call.reply(&response)
}

/// The reactions of one broker, by API key.
#[derive(Debug, Default)]
pub struct Hooks {
    once: BTreeMap<i16, VecDeque<Reaction>>,
    always: BTreeMap<i16, Reaction>,
}

impl Hooks {
    /// Applies to one request, after the reactions that are already queued.
    pub fn once(&mut self, api: ApiKey, reaction: Reaction) {
        self.once.entry(api as i16).or_default().push_back(reaction);
    }

    /// Applies to every request for which nothing is queued. `None` removes it.
    pub fn always(&mut self, api: ApiKey, reaction: Option<Reaction>) {
        self.always.remove(&(api as i16));
        self.always
            .extend(reaction.map(|reaction| (api as i16, reaction)));
    }

    /// The reaction to the next request of this API.
    pub fn take(&mut self, api: ApiKey) -> Option<Reaction> {
        let queued = self
            .once
            .get_mut(&(api as i16))
            .and_then(VecDeque::pop_front);
        queued.or_else(|| self.always.get(&(api as i16)).cloned())
    }
}
