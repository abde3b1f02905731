//! The life of a connection: whose it is, which requests it has in flight, and how it ends. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::in_flight::InFlight;
use super::input::OnWire;
use super::instance::Instance;
use super::outbox::Role;
use super::signals::ConnectionSignals;
use super::tracker::{Tracker, instance_of};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ProducerIndex, TopicPartition};
use chaos_kafka::proxy::{Body, Call, ConnectionSource, Produce};
use chaos_kafka::wire::error::ErrorCode;
use chaos_recording::apps::{AppEvent, Client, ClientWork, ConnectionProblem, reader_of};
use chaos_recording::event::Event;

/// Maximum number of failed connections per broker and second that get their own event. All are
/// counted.
const FAILURES_RECORDED_MAX: u64 = 20;

#[derive(Debug)]
pub(super) struct Connection {
    /// Unknown for a group's client until its first request.
    pub(super) instance: Option<u32>,
    pub(super) node: BrokerId,
    /// The process of the instance that opened it.
    pub(super) generation: u32,
    opened_at: Moment,
    pub(super) is_established: bool,
    /// It has had a response after its handshakes.
    pub(super) is_served: bool,
    pub(super) has_produced: bool,
    pub(super) is_of_transactions: bool,
    client_id: String,
    /// Its name and version, from ApiVersions.
    software: Option<(String, String)>,
    /// The last kind of work that was reported for it.
    work: Option<ClientWork>,
    pub(super) in_flight: InFlight,
    pub(super) calls: Vec<Arc<Call>>,
    pub(super) signals: ConnectionSignals,
    is_bootstrap: bool,
    /// Its last Produce or Fetch request.
    pub(super) used_at: Moment,
    unanswered: u32,
    /// A Produce or Fetch request was overdue when it ended.
    was_overdue: bool,
    had_metadata_in_flight: bool,
    /// It has had a request of a version that its broker does not support.
    pub(super) rejection: Option<ConnectionProblem>,
    /// The partitions of its fetch session.
    pub(super) session: BTreeSet<TopicPartition>,
}

impl Tracker {
    pub(super) fn observe(&mut self, at: Moment, id: u64, observed: &OnWire) {
        let Some(mut connection) = self.connections.remove(&id) else {
            return;
        };
        let mut call: Option<Arc<Call>> = None;
        match observed {
            OnWire::Request(call) => {
                if let Some(id) = &call.client_id {
                    self.identify(
                        at,
                        &mut connection,
                        id,
                        matches!(call.body, Body::ApiVersions(_)),
                    );
                }
                if call.expects_response {
                    connection.calls.push(Arc::clone(call));
                }
            }
            OnWire::Response(id, ..) | OnWire::Unanswered(id) => {
                call = connection
                    .calls
                    .iter()
                    .position(|call| call.correlation_id == *id)
                    .map(|at| connection.calls.remove(at));
            }
            OnWire::Access(event) => {
                self.report_access(at, connection.instance, connection.node, *event);
            }
            _ => {}
        }
        self.note_signals(at, &mut connection, observed, call.as_deref());
        if let Some(index) = connection.instance {
            match (observed, call) {
                (OnWire::Request(call), _) => self.request(index, &mut connection, call),
                (OnWire::Response(_, bytes, reply), Some(call)) => {
                    self.response(at, index, &mut connection, (&call, reply), *bytes);
                }
                (OnWire::Unanswered(_), Some(call)) => {
                    self.unanswered(at, index, &mut connection, &call);
                }
                (OnWire::UnansweredRecords(partition, hashes), _) => {
                    let instance = instance_of(&mut self.instances, index);
                    // The connections of a process end with it.
                    if instance.is_up() && instance.generation == connection.generation {
                        self.rejections.unanswered(at, index, partition, hashes);
                    }
                }
                (OnWire::Closed { by_client }, _) => {
                    self.closed(at, index, &connection, *by_client);
                }
                (OnWire::Injected(duration), _) => self.injected(at, index, *duration),
                (OnWire::RejectedForGood, _) => self.rejected_for_good(at),
                (OnWire::Fired(rule), _) => self.fired(at, (index, connection.node), *rule),
                (OnWire::Violation(detail), _) => self.emit_once(
                    at,
                    AppEvent::Violation {
                        instance: index,
                        detail: detail.clone(),
                    },
                ),
                (OnWire::TlsFailed(detail), _) => self.report_problem(
                    at,
                    (index, connection.node),
                    ConnectionProblem::Tls(detail.clone()),
                ),
                (OnWire::AddressChanged, _) => {
                    self.instance(index).lasting_problem =
                        Some((at, connection.node, ConnectionProblem::NewAddress));
                }
                (OnWire::Response(..) | OnWire::Unanswered(_), None)
                | (OnWire::Access(_) | OnWire::HandshakeFailed(..), _) => {}
            }
        }
        if !matches!(observed, OnWire::Closed { .. }) {
            self.connections.insert(id, connection);
        }
    }

    pub(super) fn opened(
        &mut self,
        at: Moment,
        ConnectionSource {
            instance,
            connection,
            node,
            is_bootstrap,
        }: ConnectionSource,
    ) {
        self.signals.attempts.attempted(at, instance);
        if let Some(index) = instance {
            self.count_connection(index, is_bootstrap);
            if is_bootstrap {
                self.report_bootstrap(at, node);
            } else {
                self.follow_addresses(at, index);
            }
        }
        let generation = instance.map_or(0, |index| self.instance(index).generation);
        let opened = Connection {
            instance,
            node,
            generation,
            opened_at: at,
            is_established: false,
            is_served: false,
            has_produced: false,
            is_of_transactions: false,
            client_id: String::new(),
            software: None,
            work: None,
            in_flight: InFlight::default(),
            calls: Vec::new(),
            signals: ConnectionSignals::default(),
            is_bootstrap,
            used_at: Moment::default(),
            unanswered: 0,
            was_overdue: false,
            had_metadata_in_flight: false,
            rejection: None,
            session: BTreeSet::new(),
        };
        self.connections.insert(connection, opened);
    }

    fn count_connection(&mut self, index: u32, is_bootstrap: bool) {
        let instance = self.instance(index);
        instance.counts.connections += 1;
        instance.counts.bootstrap_connections += u64::from(is_bootstrap);
        instance.has_connected = true;
        self.metrics.has_connections = true;
    }

    /// The clients of a group are called `GROUP-0`, `GROUP-1` and so on.
    fn identify(
        &mut self,
        at: Moment,
        connection: &mut Connection,
        id: &str,
        names_software: bool,
    ) {
        for character in id.chars().take(200) {
            connection.client_id.push(character);
        }
        if connection.instance.is_none() {
            connection.instance = id
                .rsplit_once('-')
                .and_then(|(_, index)| index.parse().ok());
            if let Some(index) = connection.instance {
                self.count_connection(index, connection.is_bootstrap);
            }
        }
        if !names_software {
            self.client(at, connection, None);
        }
    }

    pub(super) fn client(
        &mut self,
        at: Moment,
        connection: &mut Connection,
        software: Option<&(String, String)>,
    ) {
        if software.is_some() {
            connection.software = software.cloned();
        }
        let client = self.client_of(connection, software);
        self.emit_once(at, AppEvent::Client(client));
    }

    fn client_of(&self, connection: &Connection, software: Option<&(String, String)>) -> Client {
        let (software, version) = software.cloned().unzip();
        let client_id = if self.outbox.role == Role::App {
            connection.client_id.clone()
        } else {
            self.outbox.name.clone()
        };
        Client {
            software,
            version,
            client_id,
        }
    }

    /// An application can write with one library and read with another.
    pub(super) fn report_work(&mut self, connection: &mut Connection, call: &Call) {
        let work = match call.body {
            Body::Produce(_) => ClientWork::Writes,
            Body::Fetch(_) | Body::Member(_) => ClientWork::Reads,
            _ => return,
        };
        if connection.work.replace(work) != Some(work) && self.outbox.role == Role::App {
            let client = self.client_of(connection, connection.software.as_ref());
            self.emit_once(call.sent_at, AppEvent::ClientWork { client, work });
        }
    }

    fn unanswered(&mut self, at: Moment, index: u32, connection: &mut Connection, call: &Call) {
        connection.unanswered += 1;
        if self.rules.is_on {
            self.trace(at, (index, connection.node), call, None);
        }
        connection.was_overdue |= connection.in_flight.overdue_since(at).is_some();
        if let Some(request) = connection.in_flight.ended(at, call) {
            self.instance(index).timed_out_at = at;
            self.report_unanswered(at, index, connection.node, request, false);
        }
        connection.had_metadata_in_flight |= matches!(call.body, Body::Metadata(_));
        self.metadata_ended(at, index, connection.node, call, (0, "disconnected"));
        let Body::Produce(Produce { batches, .. }) = &call.body else {
            return;
        };
        let instance = instance_of(&mut self.instances, index);
        for sent @ (partition, batch) in batches {
            instance.counts.unanswered_batches += 1;
            instance.failed(
                at,
                connection.node,
                sent,
                ErrorCode::NETWORK_EXCEPTION,
                &mut self.outbox,
            );
            if let Some(claims) = &mut self.claims {
                claims.indeterminate(partition, batch);
            }
        }
    }

    fn closed(&mut self, at: Moment, index: u32, connection: &Connection, by_client: bool) {
        let Connection {
            node,
            unanswered,
            is_established,
            ..
        } = *connection;
        if let Some(problem) = connection.rejection.clone() {
            self.report_problem(at, (index, node), problem);
        }
        let instance = instance_of(&mut self.instances, index);
        let is_overdue = connection.was_overdue || connection.in_flight.overdue_since(at).is_some();
        // A client may close a connection that it no longer needs, even during a long poll.
        if !instance.is_up()
            || self.closed_at.is_some()
            || (by_client && !is_overdue && (is_established || unanswered == 0))
        {
            return;
        }
        instance.counts.lost_connections += 1;
        self.resends.forget(index);
        self.reads.profile.disturbed_at = at;
        if connection.is_of_transactions {
            instance.lost_coordinator.get_or_insert((node, at));
            instance.interrupt(at);
        }
        if !is_established {
            let failures = instance.failed_connections.entry(node).or_default();
            *failures += 1;
            if *failures > FAILURES_RECORDED_MAX {
                return;
            }
        }
        if connection.has_produced || !is_established {
            instance.interrupt_route(node, at, at);
        }
        let is_read = !connection.session.is_empty() && self.reads.interrupt(index, Some(node), at);
        let cause = if by_client {
            "request_timeout"
        } else if is_established {
            "lost"
        } else {
            "refused"
        };
        let not_ready_us =
            (!is_established).then(|| at.since(connection.opened_at).as_micros() as u64);
        let groups = [
            Some((self.outbox.name.clone(), index)),
            is_read.then(|| (reader_of(&self.outbox.name), 0)),
        ];
        for (group, producer) in groups.into_iter().flatten() {
            let producer = ProducerIndex(producer);
            let cause = cause.to_owned();
            let metadata_in_flight = connection.had_metadata_in_flight;
            self.outbox.client_event(
                at,
                Event::Disconnected {
                    group,
                    producer,
                    node,
                    cause,
                    in_flight: unanswered,
                    metadata_in_flight,
                    not_ready_us,
                },
            );
        }
    }

    pub(super) fn connections_of(&self, instance: &Instance) -> impl Iterator<Item = &Connection> {
        self.connections.values().filter(|connection| {
            connection.instance == Some(instance.index)
                && connection.generation == instance.generation
        })
    }

    /// The open connections of an instance's last process. One with an unanswered request can be
    /// cut off by a fault, and is left out.
    pub fn open_connections(&self, now: Moment, index: u32) -> usize {
        let connections = self
            .instances
            .get(&index)
            .into_iter()
            .flat_map(|instance| self.connections_of(instance));
        connections
            .filter(|connection| {
                connection.is_established && connection.in_flight.unanswered(now).is_none()
            })
            .count()
    }
}
