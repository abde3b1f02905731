//! Reports what the wire shows as the evidence that all kinds of clients share, without any
//! conclusion. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use rustc_hash::FxHashMap;

use super::connection::Connection;
use super::input::OnWire;
use super::instance::Instance;
use super::last_failure::Attempts;
use super::tracker::Tracker;
use chaos_common::clock::Moment;
use chaos_common::ids::{AccessEvent, BrokerId, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::admin::GroupView;
use chaos_kafka::proxy::{Body, Call, Content, Handshake, Reply};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::{ConnectionProblem, Failure};
use chaos_recording::evidence::{Observations, Signal, Source, Stage, WAITING_AFTER, one_line};

#[derive(Debug, Default)]
pub(super) struct Signals {
    second: Observations,
    pub(super) attempts: Attempts,
    /// The member IDs in the last description of each group.
    members: BTreeMap<String, BTreeSet<String>>,
}

/// One process can read a partition with several clients, so offsets are compared only within a
/// connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionSignals {
    /// The last fetch offset, and the end of the last batch that was received.
    offsets: FxHashMap<TopicPartition, (i64, i64)>,
    /// Its failure has been counted.
    has_failed: bool,
    /// A response was late when it ended.
    was_late: bool,
    /// The API and the wait of each request that was waiting then.
    unanswered: Vec<(i16, Duration)>,
    /// The correlation IDs of the requests in flight to which the proxy responds itself.
    intercepted: Vec<i32>,
    /// When the proxy last changed a response of the broker.
    rewritten_at: Option<Moment>,
}

impl ConnectionSignals {
    /// The proxy reports a fault at the very time of the request that it intercepts, or of the
    /// response that it changes.
    fn injected(&mut self, at: Moment, last_call: Option<&Call>) {
        match last_call {
            Some(call)
                if call.sent_at == at && !self.intercepted.contains(&call.correlation_id) =>
            {
                self.intercepted.push(call.correlation_id);
            }
            _ => self.rewritten_at = Some(at),
        }
    }

    /// Whether the response that arrives now is the proxy's.
    fn take_injected(&mut self, at: Moment, call: &Call) -> bool {
        let position = self
            .intercepted
            .iter()
            .position(|id| *id == call.correlation_id);
        let is_intercepted = position
            .map(|position| self.intercepted.remove(position))
            .is_some();
        self.rewritten_at.take() == Some(at) || is_intercepted
    }
}

/// The response to a Fetch request is due only after its long poll.
fn is_late(call: &Call, now: Moment) -> bool {
    let long_poll = if let Body::Fetch(fetch) = &call.body {
        fetch.max_wait
    } else {
        Duration::ZERO
    };
    now.since(call.sent_at) >= long_poll + WAITING_AFTER
}

fn failure_of(event: AccessEvent) -> Option<(Stage, &'static str)> {
    match event {
        AccessEvent::LookupFailed => Some((Stage::Lookup, "the name server returned no address")),
        AccessEvent::WrongPassword => Some((Stage::Login, "the password was rejected")),
        AccessEvent::ExpiredToken => Some((Stage::Login, "the token had expired")),
        AccessEvent::LoginFailed => {
            Some((Stage::Login, "the server could not check the credentials"))
        }
        AccessEvent::UntrustedCertificate => Some((
            Stage::Tls,
            "the client closed the connection after a certificate from a new CA",
        )),
        AccessEvent::Moved
        | AccessEvent::SentToOldAddress
        | AccessEvent::OldConnectionClosed
        | AccessEvent::LookedUp
        | AccessEvent::DeadAddressFirst
        | AccessEvent::Served => None,
    }
}

/// The distinct errors of a response.
fn errors_of(reply: &Reply) -> BTreeSet<ErrorCode> {
    let mut errors: BTreeSet<ErrorCode> = reply.error.into_iter().collect_tree();
    match &reply.content {
        Content::Partitions(all) => {
            errors.extend(all.iter().filter_map(|partition| partition.error));
        }
        Content::Metadata(all) => {
            errors.extend(all.iter().filter_map(|topic| {
                topic.error.or_else(|| {
                    topic
                        .lacks_leader()
                        .then_some(ErrorCode::LEADER_NOT_AVAILABLE)
                })
            }));
        }
        _ => {}
    }
    errors
}

impl Signals {
    pub(super) fn name(&mut self, at: Moment, node: BrokerId, event: AccessEvent) {
        if matches!(event, AccessEvent::Moved | AccessEvent::DeadAddressFirst) {
            self.attempts.unseen_until = Moment(u64::MAX);
        }
        self.attempts.attempted(at, None);
        if let Some((stage, text)) = failure_of(event) {
            self.attempts
                .failed(at, None, node, Failure::Connection { stage });
            self.second.add(
                Signal::Failed { stage },
                Some(node),
                1,
                Duration::ZERO,
                || text.to_owned(),
            );
        }
    }

    pub(super) fn described(&mut self, group: &str, coordinator: BrokerId, view: &GroupView) {
        let listed: BTreeSet<String> = view
            .members
            .keys()
            .map(|id| String::from(one_line(id)))
            .collect_tree();
        let before = self.members.remove(group).unwrap_or_default();
        let joined = listed
            .difference(&before)
            .map(|member| Signal::MemberJoined {
                member: member.clone(),
            });
        for signal in joined.chain(before.difference(&listed).map(|member| Signal::MemberLeft {
            member: member.clone(),
        })) {
            self.second
                .add(signal, Some(coordinator), 1, Duration::ZERO, String::new);
        }
        self.members.insert(group.to_owned(), listed);
    }

    /// A connection fails only once, for its first reason.
    fn failed(&mut self, at: Moment, connection: &mut Connection, stage: Stage, text: &str) {
        if !std::mem::replace(&mut connection.signals.has_failed, true) {
            self.attempts.failed(
                at,
                connection.instance,
                connection.node,
                Failure::Connection { stage },
            );
            self.second.add(
                Signal::Failed { stage },
                Some(connection.node),
                1,
                Duration::ZERO,
                || text.to_owned(),
            );
        }
    }

    fn response(
        &mut self,
        at: Moment,
        connection: &mut Connection,
        call: &Call,
        reply: &Reply,
        is_injected: bool,
    ) {
        let api = Some(call.api);
        let node = Some(connection.node);
        self.second.add(
            Signal::Responses { api },
            node,
            1,
            at.since(call.sent_at),
            String::new,
        );
        if let Some(ms) = reply.throttle_ms {
            self.second.add(
                Signal::Throttled { api },
                node,
                1,
                Duration::from_millis(ms.into()),
                String::new,
            );
        }
        for code in errors_of(reply)
            .into_iter()
            .filter(|code| !code.is_protocol_step(api))
        {
            let message = reply.message(code).unwrap_or_default();
            let signal = if is_injected {
                Signal::InjectedError {
                    api: call.api,
                    code: code.0,
                }
            } else {
                Signal::Error { api, code: code.0 }
            };
            self.second
                .add(signal, node, 1, Duration::ZERO, || message.to_owned());
            let failure = if matches!(
                ApiKey::try_from(call.api),
                Ok(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
            ) {
                self.failed(
                    at,
                    connection,
                    Stage::Login,
                    if message.is_empty() {
                        code.default_message()
                    } else {
                        message
                    },
                );
                Failure::Connection {
                    stage: Stage::Login,
                }
            } else {
                Failure::Response {
                    api: api_name(call.api),
                    error: code.name(),
                }
            };
            self.attempts
                .failed(at, connection.instance, connection.node, failure);
        }
        // A request of a fetch session omits a partition whose offset is unchanged, so only the
        // response shows every repeat.
        let (Body::Fetch(_), Content::Partitions(replies)) = (&call.body, &reply.content) else {
            return;
        };
        let mut repeated = None;
        for (partition, end) in replies
            .iter()
            .filter_map(|reply| Some((&reply.partition, reply.offset?)))
        {
            let Some((requested, received)) = connection.signals.offsets.get_mut(partition) else {
                continue;
            };
            if *requested < std::mem::replace(received, end) {
                repeated.get_or_insert((partition, *requested));
            }
        }
        if let Some((partition, offset)) = repeated {
            self.second
                .add(Signal::Refetched, node, 1, Duration::ZERO, || {
                    format!("{partition} at offset {offset}")
                });
        }
    }
}

impl Tracker {
    /// `call` is the request that a response or a lost connection ends.
    pub(super) fn note_signals(
        &mut self,
        at: Moment,
        connection: &mut Connection,
        observed: &OnWire,
        call: Option<&Call>,
    ) {
        let stage = if connection.is_established {
            Stage::Established
        } else {
            Stage::Connect
        };
        match (observed, call) {
            (OnWire::Request(call), _) => {
                self.signals.attempts.attempted(at, connection.instance);
                let Body::Fetch(fetch) = &call.body else {
                    return;
                };
                for (partition, offset) in fetch
                    .offsets
                    .iter()
                    .filter_map(|(partition, offset)| Some((partition, (*offset)?)))
                {
                    connection
                        .signals
                        .offsets
                        .entry(partition.clone())
                        .or_default()
                        .0 = offset;
                }
            }
            (OnWire::Response(_, _, reply), Some(call)) => {
                let is_injected = connection.signals.take_injected(at, call);
                self.signals
                    .response(at, connection, call, reply, is_injected);
                if is_injected && let Some(code) = errors_of(reply).first() {
                    self.injected_error(at, code.0);
                }
            }
            // A fault with a duration delays or throttles a response, and leaves its errors as they
            // are.
            (OnWire::Injected(Duration::ZERO), _) => connection
                .signals
                .injected(at, connection.calls.last().map(|call| &**call)),
            (OnWire::Unanswered(_), Some(call)) => {
                connection.signals.was_late |= is_late(call, at);
                if at.since(call.sent_at) >= WAITING_AFTER {
                    connection
                        .signals
                        .unanswered
                        .push((call.api, at.since(call.sent_at)));
                }
            }
            (OnWire::Access(event), _) => {
                if let Some((stage, text)) = failure_of(*event) {
                    self.signals.failed(at, connection, stage, text);
                }
            }
            (OnWire::HandshakeFailed(Handshake::Sasl, why), _) => {
                self.signals.failed(at, connection, Stage::Login, why);
            }
            (OnWire::HandshakeFailed(Handshake::Tls, why), _) => {
                self.signals.failed(at, connection, Stage::Tls, why);
            }
            (OnWire::TlsFailed(why), _) => {
                self.signals
                    .failed(at, connection, Stage::Tls, &format!("the broker {why}"));
            }
            (OnWire::Violation(why), _) => self.signals.failed(
                at,
                connection,
                stage,
                &format!("the proxy closed it: {why}"),
            ),
            (OnWire::AddressChanged, _) => self.signals.attempts.unseen_until = Moment(u64::MAX),
            (OnWire::Closed { by_client }, _) => {
                let is_up = connection
                    .instance
                    .and_then(|index| self.instances.get(&index))
                    .is_none_or(Instance::is_up);
                if !is_up || self.closed_at.is_some() {
                    return;
                }
                for &(api, waited) in &connection.signals.unanswered {
                    let signal = Signal::Unanswered {
                        api,
                        by_client: *by_client,
                    };
                    self.signals
                        .second
                        .add(signal, Some(connection.node), 1, waited, String::new);
                }
                // A client may close a connection that it no longer needs, even during a long poll.
                if *by_client && !connection.signals.was_late {
                    return;
                }
                let text = match connection.rejection {
                    Some(ConnectionProblem::UnsupportedVersion { api, version, .. }) => {
                        format!(
                            "the broker does not support version {version} of {}",
                            api_name(api)
                        )
                    }
                    _ => String::new(),
                };
                self.signals.failed(
                    at,
                    connection,
                    if *by_client { Stage::Timeout } else { stage },
                    &text,
                );
            }
            _ => {}
        }
    }

    pub(super) fn report_signals(&mut self, second: i64, at: Moment, is_refusing: bool) {
        if is_refusing {
            self.signals.attempts.unseen_until = self.signals.attempts.unseen_until.max(at);
        }
        for connection in self.connections.values() {
            for call in connection
                .calls
                .iter()
                .filter(|call| at.since(call.sent_at) >= WAITING_AFTER)
            {
                self.signals.second.add(
                    Signal::Waiting {
                        api: Some(call.api),
                    },
                    Some(connection.node),
                    1,
                    at.since(call.sent_at),
                    String::new,
                );
            }
        }
        if let Some(evidence) = self
            .signals
            .second
            .take(Source::Wire(self.outbox.name.clone()), second)
        {
            self.outbox.push(at, evidence.into_event());
        }
    }
}
