//! One connection: pairs responses with requests, in order, and decides which fault hits each.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse};
use kafka_protocol::protocol::Message;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;

use super::fault::{Fault, Injection};
use super::model::{Body, Call, Observation, Produce, View};
use super::request::{self, Header};
use super::response::{REWRITTEN, Rewrite};
use crate::clock::Moment;
use crate::ids::{BrokerId, HostPort};
use crate::kafka::wire::error::ErrorCode;
use crate::kafka::wire::frame::{correlation_id_of, encode_response};
use crate::kafka::wire::names::api_name;

/// With this many requests in flight, the client has to wait.
const IN_FLIGHT_MAX: usize = 4_096;

/// What a connection needs from its surroundings.
pub(crate) struct Context<'a> {
    pub(crate) now: Moment,
    pub(crate) view: &'a mut View,
    pub(crate) injection: Option<Injection>,
    pub(crate) rng: &'a mut ChaCha12Rng,
    /// The local port that stands for a broker's advertised address.
    pub(crate) listener: &'a mut dyn FnMut(BrokerId, HostPort) -> io::Result<u16>,
    pub(crate) observe: &'a mut dyn FnMut(Observation<'_>),
}

/// Why the connection must end.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Close {
    Injected,
    Violation(String),
}

#[derive(Debug)]
struct Pending {
    /// `None`: a SASL token outside the Kafka protocol.
    call: Option<Call>,
    fault: Option<Fault>,
    /// The response, if it has arrived or the proxy gives it.
    response: Option<Bytes>,
}

#[derive(Debug, Default)]
pub(crate) struct Tap {
    pending: VecDeque<Pending>,
    has_begun: bool,
    /// Bare tokens that follow a SaslHandshake of version 0.
    tokens: u8,
    /// A delay or throttle holds responses back until then.
    not_before: Moment,
}

impl Tap {
    pub(crate) fn is_full(&self) -> bool {
        self.pending.len() >= IN_FLIGHT_MAX
    }

    /// When a response that is held back becomes due.
    pub(crate) fn next_at(&self, now: Moment) -> Option<Moment> {
        Some(self.not_before).filter(|at| *at > now)
    }

    /// Takes a request frame, and returns it unless the proxy responds itself.
    pub(crate) fn request(&mut self, frame: Bytes, context: &mut Context<'_>) -> Result<Option<Bytes>, Close> {
        if self.tokens > 0 {
            self.tokens -= 1;
            self.pending.push_back(Pending { call: None, fault: None, response: None });
            return Ok(Some(frame));
        }
        let header = request::header(frame.slice(4..)).map_err(Close::Violation)?;
        let Header { api, version, correlation_id, .. } = header;
        let invalid = |why| Close::Violation(format!("a {} request of version {version} is invalid: {why}", api_name(api)));
        if let Some((_, max)) = REWRITTEN.iter().find(|(key, max)| *key as i16 == api && version > *max) {
            return Err(invalid(format!("the proxy offers versions up to {max}")));
        }
        let (body, decoded) = request::body(&frame.slice(4..), &header, context.view).map_err(invalid)?;
        self.tokens = sasl_tokens(&header).map_err(invalid)?;
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        let client_id = is_first.then(|| String::from_utf8_lossy(&header.client_id).into_owned());
        let call = Call { api, version, correlation_id, client_id, bytes: frame.len(), sent_at: context.now, body };
        (context.observe)(Observation::Request(&call));
        if !expects_response(&call, &header) {
            return Ok(Some(frame));
        }
        let hit = context.injection.filter(|one| one.fault.applies_to(api) && context.rng.random::<f64>() < one.share);
        let fault = hit.map(|injection| injection.fault);
        let injected = fault.and_then(|fault| fault.respond(&call, decoded, context.view));
        if injected.is_some() {
            (context.observe)(Observation::Injected(Duration::ZERO));
        }
        let response = injected.or_else(|| unsupported_version(&call)).transpose().map_err(Close::Violation)?;
        let is_forwarded = response.is_none();
        self.pending.push_back(Pending { call: Some(call), fault: fault.filter(|_| is_forwarded), response });
        Ok(is_forwarded.then_some(frame))
    }

    /// The next frame for the client, if one is due. `arrived` yields the broker's frames.
    pub(crate) fn next_response(
        &mut self,
        mut arrived: impl FnMut() -> Option<Bytes>,
        context: &mut Context<'_>,
    ) -> Result<Option<Bytes>, Close> {
        if context.now < self.not_before {
            return Ok(None);
        }
        let Some(frame) = self.pending.front_mut().and_then(|first| first.response.take()).or_else(&mut arrived) else { return Ok(None) };
        let unexpected = || Close::Violation("the broker sent a response that matches no request".to_owned());
        let first = self.pending.front_mut().ok_or_else(unexpected)?;
        match first.fault.take_if(|fault| matches!(fault, Fault::Delay { .. } | Fault::DropAck)) {
            Some(Fault::Delay { delay, .. }) => {
                (context.observe)(Observation::Injected(delay));
                self.not_before = context.now + delay;
                // No timer is set for a delay that is too short for the clock.
                if context.now < self.not_before {
                    first.response = Some(frame);
                    return Ok(None);
                }
            }
            Some(_) => {
                (context.observe)(Observation::Injected(Duration::ZERO));
                return Err(Close::Injected);
            }
            None => {}
        }
        let Some(call) = &first.call else { return Ok(self.pending.pop_front().map(|_| frame)) };
        if correlation_id_of(&frame[4..]) != Some(call.correlation_id) {
            return Err(unexpected());
        }
        let (bytes, fault) = (frame.len(), first.fault);
        let mut rewrite = Rewrite { call, context, fault, is_changed: false, is_injected: false };
        let (frame, reply) = rewrite.response(frame).map_err(Close::Violation)?;
        if rewrite.is_injected {
            // A broker that throttles a client reads nothing from it for that time (KIP-219).
            let muted = if let Some(Fault::Throttle(time)) = fault { time } else { Duration::ZERO };
            self.not_before = context.now + muted;
            (context.observe)(Observation::Injected(muted));
        }
        (context.observe)(Observation::Response { call, reply: &reply, bytes });
        self.pending.pop_front();
        Ok(Some(frame))
    }

    /// The requests that have no response.
    pub(crate) fn in_flight(&self) -> impl Iterator<Item = &Call> {
        self.pending.iter().filter_map(|pending| pending.call.as_ref())
    }
}

/// Produce with `acks=0` has none. Before version 3 `acks` is the first field.
fn expects_response(call: &Call, header: &Header) -> bool {
    match call.body {
        Body::Produce(Produce { acks, .. }) => acks != 0,
        _ => call.api != ApiKey::Produce as i16 || !header.rest.starts_with(&[0, 0]),
    }
}

/// How many tokens the client sends without a request header after this request.
fn sasl_tokens(header: &Header) -> Result<u8, String> {
    if (header.api, header.version) != (ApiKey::SaslHandshake as i16, 0) {
        return Ok(0);
    }
    match header.rest.get(2..).unwrap_or_default() {
        b"PLAIN" | b"OAUTHBEARER" => Ok(1),
        b"SCRAM-SHA-256" | b"SCRAM-SHA-512" => Ok(2),
        _ => Err("the proxy passes this mechanism only after a handshake of version 1".to_owned()),
    }
}

/// The proxy could not cap the versions in a response that it cannot decode, so it makes the client ask again (KIP-511).
fn unsupported_version(call: &Call) -> Option<Result<Bytes, String>> {
    let max = ApiVersionsResponse::VERSIONS.max;
    (call.api == ApiKey::ApiVersions as i16 && call.version > max).then(|| {
        let own = ApiVersion::default().with_api_key(call.api).with_max_version(max);
        let response = ApiVersionsResponse::default().with_error_code(ErrorCode::UNSUPPORTED_VERSION.0).with_api_keys(vec![own]);
        encode_response(call.correlation_id, 0, &response)
    })
}
