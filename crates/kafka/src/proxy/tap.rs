//! One connection: pairs responses with requests, in order, and decides which fault hits each.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse};
use kafka_protocol::protocol::Message;
use rand_chacha::ChaCha12Rng;
use rustc_hash::{FxHashMap, FxHashSet};

use super::fault::Fault;
use super::login::Login;
use super::model::{
    Body, Call, Content, PartitionReply, Produce, ProxyEvent, ProxyView, must_be_retried,
};
use super::namespace::{Admission, Placeholders};
use super::preconditions;
use super::request::{self, Header};
use super::response::{REWRITTEN, Rewrite};
use super::rules::{Rule, Rules};
use crate::wire::error::ErrorCode;
use crate::wire::frame::{correlation_id_of, encode_response};
use crate::wire::names::api_name;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ClientPhase, HostPort, TopicPartition};

/// With this many requests in flight, the client has to wait.
const IN_FLIGHT_MAX: usize = 4_096;

const REJECTED_MAX: usize = 100_000;

/// The default of the brokers' `connection.failed.authentication.delay.ms`.
const FAILED_LOGIN_DELAY: Duration = Duration::from_millis(100);

/// After about this time, Linux gives up a connection whose data is not acknowledged.
const RETRANSMISSION_TIME: Duration = Duration::from_secs(900);

pub struct TapContext<'a> {
    pub now: Moment,
    pub broker: BrokerId,
    pub view: &'a mut ProxyView,
    pub rules: &'a mut Rules,
    /// The phase of the client process, after the request has been observed.
    pub phase: &'a dyn Fn() -> ClientPhase,
    pub rng: &'a mut ChaCha12Rng,
    /// Returns the local port that proxies a broker's advertised address.
    pub listener: &'a mut dyn FnMut(BrokerId, HostPort) -> io::Result<u16>,
    pub observe: &'a mut dyn FnMut(ProxyEvent<'_>),
}

#[derive(Debug, PartialEq, Eq)]
pub enum CloseReason {
    Injected,
    Violation(String),
}

#[derive(Debug, Default)]
struct PendingRequest {
    /// `None`: a SASL token outside the Kafka protocol, or a request that the namespace denies.
    call: Option<Call>,
    fault: Option<Fault>,
    /// The response, if it has arrived or the proxy generated it.
    response: Option<Bytes>,
    /// Sent instead of the broker's response.
    replacement: Option<Bytes>,
    /// Of a request with a fault, and of a Produce request, whose records are decoded only if the
    /// broker rejects them or never responds.
    frame: Option<Bytes>,
    placeholders: Placeholders,
    /// Neither a fault nor the namespace adds an error to the response.
    has_brokers_errors: bool,
}

#[derive(Debug, Default)]
pub struct Tap {
    pending: VecDeque<PendingRequest>,
    has_begun: bool,
    /// Bare tokens that follow a SaslHandshake of version 0.
    tokens: u8,
    /// A delay or throttle blocks responses until this time.
    not_before: Moment,
    /// The connection is silent until `not_before`, and is then reset.
    is_lost: bool,
    /// No further request reaches the broker.
    is_cut: bool,
    /// See [`Fault::Hold`].
    held: Option<(Bytes, Duration)>,
    /// `None`: SASL requests go to the broker.
    login: Option<Login>,
    /// The last Fetch response was throttled. The client is then within its quota again, and gets
    /// records.
    was_throttled: bool,
}

impl Tap {
    pub fn new(login: Option<Login>) -> Self {
        Self {
            login,
            ..Self::default()
        }
    }

    pub fn is_full(&self) -> bool {
        self.pending.len() >= IN_FLIGHT_MAX
    }

    pub fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// The broker's address is gone. Requests are still observed, but nothing passes in either
    /// direction.
    pub fn fall_silent(&mut self, now: Moment) {
        self.is_cut = true;
        self.is_lost = true;
        self.not_before = now + RETRANSMISSION_TIME;
    }

    /// Returns whether the last SASL message was rejected because of a step.
    fn report_rejection(&mut self, context: &mut TapContext<'_>) -> bool {
        let Some(why) = self.login.as_mut().and_then(|login| login.rejection.take()) else {
            return false;
        };
        (context.observe)(ProxyEvent::Access(why));
        self.not_before = self.not_before.max(context.now + FAILED_LOGIN_DELAY);
        true
    }

    pub fn next_at(&self, now: Moment) -> Option<Moment> {
        Some(self.not_before).filter(|at| *at > now)
    }

    /// A request to forward after the given delay, although the client's connection has closed.
    pub fn take_held(&mut self) -> Option<(Bytes, Duration)> {
        self.held.take()
    }

    /// Handles a request frame and returns the frame to forward now, if any.
    pub fn request(
        &mut self,
        mut frame: Bytes,
        context: &mut TapContext<'_>,
    ) -> Result<Option<Bytes>, CloseReason> {
        if self.tokens > 0 {
            // A broker that rejects the handshake would take this frame for a request.
            if context.view.namespace.is_some()
                && self
                    .in_flight()
                    .any(|call| call.api == ApiKey::SaslHandshake as i16)
            {
                return Err(CloseReason::Violation(
                    "it did not wait for the response to its SaslHandshake".to_owned(),
                ));
            }
            self.tokens -= 1;
            let response = self
                .login
                .as_mut()
                .map(|login| login.respond_to_token(&frame[4..], context.now));
            // Without a response header, a broker can only close the connection.
            if self.report_rejection(context) {
                self.is_cut = true;
                self.is_lost = true;
                return Ok(None);
            }
            let response = response.transpose().map_err(CloseReason::Violation)?;
            self.pending.push_back(PendingRequest {
                response,
                ..PendingRequest::default()
            });
            return Ok(self.login.is_none().then_some(frame));
        }
        let mut header = request::header(frame.slice(4..)).map_err(CloseReason::Violation)?;
        let Header {
            api,
            version,
            correlation_id,
            ..
        } = header;
        let invalid = |why| {
            CloseReason::Violation(format!(
                "a {} request of version {version} is invalid: {why}",
                api_name(api)
            ))
        };
        if let Some((_, max)) = REWRITTEN
            .iter()
            .find(|(key, max)| *key as i16 == api && version > *max)
        {
            return Err(invalid(format!("the proxy offers versions up to {max}")));
        }
        let mut placeholders = Placeholders::default();
        if let Some(namespace) = &context.view.namespace {
            (frame, placeholders) = match namespace.request(frame, &header).map_err(invalid)? {
                Admission::Forward(frame, placeholders) => (frame, placeholders),
                Admission::Respond(response) => {
                    self.pending.push_back(PendingRequest {
                        response: Some(response),
                        ..PendingRequest::default()
                    });
                    return Ok(None);
                }
            };
            header = request::header(frame.slice(4..)).map_err(invalid)?;
        }
        let (mut body, decoded) =
            request::body(&frame.slice(4..), &header, context.view).map_err(invalid)?;
        if let Body::Produce(produce) = &mut body {
            produce.resent = produce
                .records
                .iter()
                .flatten()
                .copied()
                .filter(|record| context.view.rejected.remove(record))
                .collect();
            produce.may_be_rejected = context
                .rules
                .step_rule()
                .is_some_and(|rule| rule.fault == Fault::Reject)
                && produce.resent.is_empty()
                && may_be_rejected(&frame.slice(4..), version, context.view);
            if produce.acks == 1
                && let Some(owner) = &context.view.owner
                && owner.follows_writes()
            {
                request::visit_records(&frame.slice(4..), version, context.view, |_, entry| {
                    owner.sent_with_acks_1(entry);
                });
            }
        }
        self.tokens = sasl_tokens(&header).map_err(invalid)?;
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        let client_id = is_first.then(|| String::from_utf8_lossy(&header.client_id).into_owned());
        let expects_response = expects_response(&body, &header);
        let preconditions = if context.view.follows_rules {
            preconditions::observe(&frame.slice(4..), &header, &body, context.view)
        } else {
            Vec::new()
        };
        let bytes = frame.len();
        let sent_at = context.now;
        let call = Call {
            api,
            version,
            correlation_id,
            client_id,
            bytes,
            sent_at,
            expects_response,
            body,
            preconditions,
        };
        (context.observe)(ProxyEvent::Request(&call));
        if !self.is_lost
            && self
                .login
                .as_ref()
                .is_some_and(|login| login.has_expired(&call))
        {
            self.is_cut = true;
            self.lose(Duration::ZERO, context);
        }
        let sasl_response = match &mut self.login {
            Some(login) if !self.is_cut => login
                .respond(&call, &header)
                .map_err(CloseReason::Violation)?,
            _ => None,
        };
        self.report_rejection(context);
        let fault = self.choose(&call, &frame, context);
        let answer = fault
            .and_then(|fault| fault.respond(&call, decoded, context.view))
            .transpose()
            .map_err(CloseReason::Violation)?;
        let kept =
            (fault.is_some() || matches!(call.body, Body::Produce(_))).then(|| frame.slice(4..));
        let has_brokers_errors = fault.is_none() && placeholders.is_empty();
        let mut pending = PendingRequest {
            fault,
            frame: kept,
            placeholders,
            has_brokers_errors,
            ..PendingRequest::default()
        };
        match (fault, answer) {
            (Some(Fault::ErrorAfter { .. }), answer @ Some(_)) => pending.replacement = answer,
            // The request changes nothing, so it makes no difference that the broker gets it.
            (Some(Fault::ErrorAfter { api, code }), None) => {
                pending.fault = Some(Fault::Error { api, code });
            }
            (_, answer @ Some(_)) => {
                (context.observe)(ProxyEvent::Injected(Duration::ZERO));
                if fault == Some(Fault::Reject) {
                    (context.observe)(ProxyEvent::RejectedForGood);
                }
                pending.fault = None;
                pending.response = answer;
            }
            (_, None) => {
                pending.response = sasl_response.or(unsupported_version(&call)
                    .transpose()
                    .map_err(CloseReason::Violation)?);
            }
        }
        let is_forwarded = pending.response.is_none() && !self.is_cut;
        if expects_response {
            self.pending.push_back(PendingRequest {
                call: Some(call),
                ..pending
            });
        }
        Ok(is_forwarded.then_some(frame))
    }

    /// Applies the faults that end the connection at a request, and returns any other.
    fn choose(
        &mut self,
        call: &Call,
        frame: &Bytes,
        context: &mut TapContext<'_>,
    ) -> Option<Fault> {
        if self.is_lost {
            return None;
        }
        let (Rule { fault, wait, .. }, fired) =
            context
                .rules
                .choose(call, context.broker, context.phase, context.rng)?;
        if let Some((rule, fault)) = fired {
            (context.observe)(ProxyEvent::Fired { rule, fault });
        }
        if !wait.is_zero() {
            (context.observe)(ProxyEvent::Injected(wait));
            self.not_before = self.not_before.max(context.now + wait);
        }
        let silence = match fault {
            Fault::LoseRequest(silence) => silence,
            Fault::Hold(delay) => {
                // The broker has not seen the rest of a SASL exchange that the proxy answers.
                let is_sasl = matches!(
                    ApiKey::try_from(call.api),
                    Ok(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
                );
                if !is_sasl || self.login.is_none() {
                    self.held = Some((frame.clone(), delay));
                }
                Duration::ZERO
            }
            _ => return Some(fault),
        };
        self.is_cut = true;
        self.lose(silence, context);
        None
    }

    fn lose(&mut self, silence: Duration, context: &mut TapContext<'_>) {
        (context.observe)(ProxyEvent::Injected(silence));
        self.is_lost = true;
        self.not_before = context.now + silence;
    }

    /// The next frame for the client, if one is due. `arrived` yields the broker's frames.
    pub fn next_response(
        &mut self,
        mut arrived: impl FnMut() -> Option<Bytes>,
        context: &mut TapContext<'_>,
    ) -> Result<Option<Bytes>, CloseReason> {
        if context.now < self.not_before {
            return Ok(None);
        }
        if self.is_lost {
            return Err(CloseReason::Injected);
        }
        let Some(mut frame) = self
            .pending
            .front_mut()
            .and_then(|first| first.response.take())
            .or_else(&mut arrived)
        else {
            return Ok(None);
        };
        let unexpected = || {
            CloseReason::Violation("the broker sent a response that matches no request".to_owned())
        };
        let first = self.pending.front_mut().ok_or_else(unexpected)?;
        match first
            .fault
            .take_if(|fault| matches!(fault, Fault::Delay { .. } | Fault::LoseResponse(_)))
        {
            Some(Fault::Delay { delay, .. }) => {
                (context.observe)(ProxyEvent::Injected(delay));
                self.not_before = context.now + delay;
                // No timer is set for a delay that is too short for the clock.
                if context.now < self.not_before {
                    first.response = Some(frame);
                    return Ok(None);
                }
            }
            Some(Fault::LoseResponse(silence)) => {
                self.lose(silence, context);
                return if context.now < self.not_before {
                    Ok(None)
                } else {
                    Err(CloseReason::Injected)
                };
            }
            _ => {}
        }
        let Some(call) = &first.call else {
            return Ok(self.pending.pop_front().map(|_| frame));
        };
        if correlation_id_of(&frame[4..]) != Some(call.correlation_id) {
            return Err(unexpected());
        }
        // The broker has served such a request, whatever error the client gets.
        let is_replaced = first.replacement.is_some();
        if let Some(replacement) = first.replacement.take() {
            (context.observe)(ProxyEvent::Injected(Duration::ZERO));
            frame = replacement;
        }
        let bytes = frame.len();
        if let Some(namespace) = &mut context.view.namespace {
            frame = namespace
                .filter(frame, call, &first.placeholders)
                .map_err(CloseReason::Violation)?;
        }
        if call.api == ApiKey::Fetch as i16 {
            first
                .fault
                .take_if(|fault| matches!(fault, Fault::Throttle(_)) && self.was_throttled);
            self.was_throttled = matches!(first.fault, Some(Fault::Throttle(_)));
        }
        let fault = first.fault;
        let mut rewrite = Rewrite {
            call,
            request: first.frame.as_ref(),
            context,
            fault,
            is_changed: false,
            is_injected: false,
        };
        let (mut frame, mut reply) = rewrite.response(frame).map_err(CloseReason::Violation)?;
        if call.api == ApiKey::SaslHandshake as i16 && reply.error.is_some() {
            self.tokens = 0;
        }
        if rewrite.is_injected {
            // A broker that throttles a client reads nothing from it for that time (KIP-219).
            let muted = if let Some(Fault::Throttle(time)) = fault {
                time
            } else {
                Duration::ZERO
            };
            self.not_before = context.now + muted;
            (context.observe)(ProxyEvent::Injected(muted));
        }
        if let (Some(request), Body::Produce(produce), Content::Partitions(replies)) =
            (&first.frame, &call.body, &mut reply.content)
            && !is_replaced
        {
            note_rejected((request, produce), call.version, replies, context.view);
        }
        (context.observe)(ProxyEvent::Response {
            call,
            reply: &reply,
            bytes,
        });
        if let Some(owner) = context.view.owner.as_ref()
            && first.has_brokers_errors
            && let Some(code) = reply.authorization_error()
        {
            owner.unauthorized(call.api, code);
        }
        if let Some(namespace) = &context.view.namespace {
            frame = namespace
                .response(frame, call, &first.placeholders)
                .map_err(CloseReason::Violation)?;
        }
        self.pending.pop_front();
        Ok(Some(frame))
    }

    pub fn in_flight(&self) -> impl Iterator<Item = &Call> {
        self.pending
            .iter()
            .filter_map(|pending| pending.call.as_ref())
    }

    /// The hashes of the records in flight outside transactions, for a connection that has ended.
    /// `view` then recognises them if they are sent again.
    pub fn unanswered_records(&self, view: &mut ProxyView) -> BTreeMap<TopicPartition, Vec<u64>> {
        let mut all: BTreeMap<TopicPartition, Vec<u64>> = BTreeMap::new();
        let mut room = REJECTED_MAX.saturating_sub(view.rejected.len());
        for pending in &self.pending {
            let (Some(call), Some(frame)) = (&pending.call, &pending.frame) else {
                continue;
            };
            if !matches!(&call.body, Body::Produce(produce) if produce.transaction.is_none()) {
                continue;
            }
            request::visit_records(frame, call.version, view, |partition, entry| {
                if room > 0 {
                    room -= 1;
                    let hashes = all.entry(partition.clone()).or_default();
                    hashes.push(request::record_hash(&entry.record));
                }
            });
        }
        view.rejected.extend(all.values().flatten());
        all
    }
}

/// Whether the request has records, and the proxy's owner allows each of them to be rejected.
fn may_be_rejected(request: &Bytes, version: i16, view: &ProxyView) -> bool {
    let Some(owner) = &view.owner else {
        return false;
    };
    let mut has_records = false;
    let mut are_all_allowed = true;
    request::visit_records(request, version, view, |partition, entry| {
        has_records = true;
        are_all_allowed &= owner.may_reject(&partition.topic, entry);
    });
    has_records && are_all_allowed
}

/// Identifies the records that are not in the log, or that are there only if the offset in the
/// response survives an election.
fn note_rejected(
    (request, produce): (&Bytes, &Produce),
    version: i16,
    replies: &mut [PartitionReply],
    view: &mut ProxyView,
) {
    let failed: FxHashSet<&TopicPartition> = replies
        .iter()
        .filter(|reply| reply.error.is_some())
        .map(|reply| &reply.partition)
        .collect();
    if failed.is_empty() {
        return;
    }
    let mut hashes: FxHashMap<TopicPartition, Vec<u64>> = FxHashMap::default();
    request::visit_records(request, version, view, |partition, entry| {
        if failed.contains(partition) {
            hashes
                .entry(partition.clone())
                .or_default()
                .push(request::record_hash(&entry.record));
            if let Some(owner) = &view.owner {
                owner.got_error(entry);
            }
        }
    });
    for reply in replies {
        let Some(code) = reply.error else { continue };
        let is_rejected = match code {
            // After any other error, the records of a transaction end with its abort.
            _ if produce.transaction.is_some() => must_be_retried(code),
            ErrorCode::UNKNOWN_SERVER_ERROR
            | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
            | ErrorCode::NETWORK_EXCEPTION => false,
            // Without an offset, nothing can show later that the log lacks them.
            ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => {
                reply.offset.is_some()
            }
            _ => true,
        };
        if !is_rejected {
            continue;
        }
        reply.rejected = hashes.remove(&reply.partition).unwrap_or_default();
        reply
            .rejected
            .truncate(REJECTED_MAX.saturating_sub(view.rejected.len()));
        view.rejected.extend(&reply.rejected);
    }
}

/// Produce with `acks=0` gets no response. Before version 3, `acks` is the first field.
fn expects_response(body: &Body, header: &Header) -> bool {
    match *body {
        Body::Produce(Produce { acks, .. }) => acks != 0,
        _ => header.api != ApiKey::Produce as i16 || !header.rest.starts_with(&[0, 0]),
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

/// The proxy cannot cap the versions in a response that it cannot decode, so it makes the client
/// retry with an older version (KIP-511).
fn unsupported_version(call: &Call) -> Option<Result<Bytes, String>> {
    let max = ApiVersionsResponse::VERSIONS.max;
    (call.api == ApiKey::ApiVersions as i16 && call.version > max).then(|| {
        let api_version = ApiVersion::default()
            .with_api_key(call.api)
            .with_max_version(max);
        let response = ApiVersionsResponse::default()
            .with_error_code(ErrorCode::UNSUPPORTED_VERSION.0)
            .with_api_keys(vec![api_version]);
        encode_response(call.correlation_id, 0, &response)
    })
}
