//! Applies each input to the state of one application or group. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kafka_protocol::messages::ApiKey;
use rustc_hash::FxHashMap;

use super::access::Access;
use super::checkers::crash_loop::Restarts;
use super::checkers::fetch_after_commit::Refetches;
use super::checkers::liveness::Liveness;
use super::checkers::no_retry::Resends;
use super::checkers::no_retry_backoff::Retries;
use super::connection::Connection;
use super::history::History;
use super::in_flight::is_overdue;
use super::input::{Input, Settings};
use super::instance::{Instance, KnownLeader, leader_seen};
use super::membership::Groups;
use super::outbox::{Outbox, Role, absolute_us};
use super::readiness::Activity;
use super::reads::{FetchedPartition, Reads};
use super::rejections::Rejections;
use super::rules::Rules;
use super::seconds::WireMetrics;
use super::signals::Signals;
use super::transactions::{Transactions, is_for_transaction_coordinator};
use super::versions::Versions;
use chaos_audit::apps::AppClaims;
use chaos_audit::service::GroupService;
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, ProducerIndex, TopicPartition};
use chaos_common::ordering::CollectTree;
use chaos_kafka::proxy::{
    Body, Call, Content, Fetch, PartitionReply, Produce, Reply, TopicMetadata,
};
use chaos_kafka::wire::error::ErrorCode;
use chaos_kafka::wire::names::api_name;
use chaos_recording::apps::{ApiError, AppEvent, Capped, ConnectionProblem};
use chaos_recording::event::{Event, UNKNOWN_REASON};

#[derive(Debug, Default)]
pub struct Tracker {
    pub outbox: Outbox,
    /// `None` for a group, whose engine has its own audit.
    pub claims: Option<AppClaims>,
    pub(super) instances: BTreeMap<u32, Instance>,
    pub(super) connections: FxHashMap<u64, Connection>,
    pub(super) access: Access,
    pub(super) reads: Reads,
    pub(super) groups: Groups,
    pub(super) transactions: Transactions,
    pub(super) settings: Settings,
    pub(super) versions: Versions,
    /// The longest ones in its requests.
    pub(super) request_timeout: Duration,
    pub(super) transaction_timeout: Duration,
    pub(super) have_drivers_finished: bool,
    /// Records waited for it at the last tick.
    pub(super) has_backlog: bool,
    /// The last acknowledgement of one of its outputs.
    pub(super) written_at: Option<Moment>,
    /// A stall that never ended has been reported.
    pub(super) has_stalled: bool,
    pub(super) liveness: Liveness,
    pub(super) rules: Rules,
    pub(super) resends: Resends,
    pub(super) retries: Retries,
    pub(super) refetches: Refetches,
    pub(super) restarts: Restarts,
    pub(super) rejections: Rejections,
    pub(super) signals: Signals,
    pub(super) activity: Activity,
    pub(super) metrics: WireMetrics,
    /// The end of the load.
    pub(super) closed_at: Option<Moment>,
    /// Offset that converts a `Moment` to microseconds since the Unix epoch.
    epoch_us: i64,
    pub history: History,
    pub service: GroupService,
}

pub(super) fn instance_of(instances: &mut BTreeMap<u32, Instance>, index: u32) -> &mut Instance {
    instances
        .entry(index)
        .or_insert_with(|| Instance::new(index))
}

fn partitions_of(reply: &Reply) -> &[PartitionReply] {
    if let Content::Partitions(partitions) = &reply.content {
        partitions
    } else {
        &[]
    }
}

impl Tracker {
    pub fn new(settings: Settings, role: Role, now: Moment, is_recorded: bool) -> Self {
        let mut this = Self {
            outbox: Outbox::new(&settings.name, role, now),
            claims: (role == Role::App).then(AppClaims::default),
            epoch_us: settings.unix_us - absolute_us(now),
            history: History::new(is_recorded),
            ..Self::default()
        };
        this.apply(now, Input::Created(Box::new(settings)));
        this
    }

    pub(super) fn instance(&mut self, index: u32) -> &mut Instance {
        instance_of(&mut self.instances, index)
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &Instance> {
        self.instances
            .values()
            .filter(|instance| instance.is_running())
    }

    pub(super) fn has_process(&self) -> bool {
        self.running().next().is_some()
    }

    pub fn awaited_until(&self) -> Option<Moment> {
        self.liveness.awaited_until
    }

    /// The only way to change the tracker, so that its history is complete.
    pub fn apply(&mut self, at: Moment, input: Input) {
        match &input {
            Input::Created(settings) => {
                self.settings = Settings::clone(settings);
                self.follow_rules(at);
            }
            Input::LoadStarted { start, steady } => self.outbox.times = Some((*start, *steady)),
            Input::Opened(source) => self.opened(at, *source),
            Input::Wire(connection, observed) => self.observe(at, *connection, observed),
            Input::Name(node, event) => self.report_name(at, *node, *event),
            Input::ResolverLost => self.outbox.event(at, AppEvent::ResolverLost),
            Input::Leader(poll) => self.reads.observe_leader(at, poll, &mut self.outbox),
            Input::Committed {
                requested_at,
                group,
                offsets,
            } => {
                let outside = self.reads.observe_committed(
                    *requested_at..at,
                    group,
                    offsets,
                    &mut self.outbox,
                );
                self.groups.committed_outside(group, &outside);
            }
            Input::Group {
                requested_at,
                group,
                found,
            } => self.observe_group((*requested_at, at), group.as_deref(), found.clone()),
            Input::Process(instance, state) => self.set_state(at, *instance, *state),
            Input::Reported(instance, is_acknowledged) => {
                self.reported(*instance, *is_acknowledged);
            }
            Input::Output {
                instance,
                lines,
                error,
                error_at,
            } => {
                self.note_output(at, *instance, lines.clone(), error.clone().zip(*error_at));
            }
            Input::Exited(exit) => self.exited(at, exit.clone()),
            Input::Resized(size) => self.resized(at, *size),
            Input::Acted(rule, outcome) => self.acted(at, *rule, outcome.clone()),
            Input::Tick => self.tick(at),
            Input::Second {
                second,
                is_refusing,
            } => self.service = self.take_second(*second, at, *is_refusing),
            Input::Awaiting(ending) => self.await_recovery(at, *ending),
            Input::Concluded(ending) => super::checkers::conclude(self, at, *ending),
            Input::Closed => self.close(at),
            Input::Finished => self.finish(at),
            Input::Versions(node, versions) => {
                self.versions.0.insert(*node, versions.clone());
            }
            Input::GraceExpired(instance, grace) => {
                let grace_us = grace.as_micros() as i64;
                let is_at_end = self.closed_at.is_some();
                self.outbox.event(
                    at,
                    AppEvent::GraceExpired {
                        instance: *instance,
                        grace_us,
                        is_at_end,
                    },
                );
            }
            Input::Resources(instance, used) => self.outbox.event(
                at,
                AppEvent::Resources {
                    instance: *instance,
                    used: *used,
                },
            ),
            Input::DriversFinished => self.drivers_finished(),
        }
        self.history.push(at, input);
    }

    pub(super) fn request(&mut self, index: u32, connection: &mut Connection, call: &Call) {
        let at = call.sent_at;
        self.metrics.count_request(index, call.api);
        if call.expects_response {
            self.activity.apis.insert(call.api);
        }
        self.reads.first_request.get_or_insert(at);
        connection
            .in_flight
            .sent(call, self.groups.rebalance_timeout);
        match self.versions.rejection(connection.node, call) {
            Some(problem) => {
                connection.rejection.get_or_insert(problem);
            }
            None => self.check_decoded(at, call),
        }
        match &call.body {
            Body::ApiVersions(software) => self.client(at, connection, software.as_ref()),
            Body::Metadata(_) => {
                let counts = &mut self.instance(index).counts;
                counts.metadata_requests += 1;
                counts.metadata_request_bytes += call.bytes as u64;
            }
            Body::Produce(produce) => self.produce(at, index, connection, produce),
            Body::Fetch(fetch) => self.fetch(at, index, connection, fetch),
            Body::ListOffsets(latest) => self.reads.listed_ends(at, latest),
            // Histories up to 1.2.0 do not say what it asked for.
            _ if call.api == ApiKey::ListOffsets as i16 => {
                let all = Vec::from_iter(self.reads.all.keys().cloned());
                self.reads.listed_ends(at, &all);
            }
            _ => self.coordinator_request(index, call),
        }
        self.report_work(connection, call);
        self.follow_authentication(index, connection, call);
        self.follow_coordinator(index, connection.node, call);
        self.resends.request(index, call);
        self.retries.request(index, call);
        let is_rebalancing = self.instance(index).is_rebalancing(at);
        if let Some(event) = self.refetches.request(index, call, is_rebalancing) {
            self.emit_once(at, event);
        }
        if self.rules.is_on {
            self.rules_request(index, call);
        }
    }

    fn produce(&mut self, at: Moment, index: u32, connection: &mut Connection, produce: &Produce) {
        let Produce { acks, batches, .. } = produce;
        let acks = *acks;
        self.rejections.request(at, produce);
        self.activity.produced_at = Some(at);
        self.request_timeout = self.request_timeout.max(produce.timeout);
        if !std::mem::replace(&mut connection.has_produced, true) {
            self.emit_once(at, AppEvent::Acks { acks });
        }
        for (partition, _) in batches {
            self.writes_to(at, &partition.topic);
        }
        let instance = instance_of(&mut self.instances, index);
        if acks == 0 {
            instance.counts.sent_without_acks += batches
                .iter()
                .map(|(_, batch)| u64::from(batch.records))
                .sum::<u64>();
            instance.pace.partition = batches.last().map(|(partition, _)| partition.clone());
            return instance.advanced(at, self.has_backlog, &mut self.outbox);
        }
        if let Some(id) = &produce.transaction {
            instance
                .pace
                .transaction(at, id)
                .partitions
                .extend(batches.iter().map(|(partition, _)| partition.clone()));
        }
        for (partition, batch) in batches {
            let age_us = (absolute_us(at) + self.epoch_us)
                .saturating_sub(batch.timestamp_ms.saturating_mul(1_000));
            let is_ignored = self.settings.ignored_topics.contains(&partition.topic);
            let sent = instance.sent(
                at,
                connection.node,
                (partition, is_ignored),
                (batch, age_us),
                &mut self.outbox,
            );
            instance.counts.retried_batches += u64::from(sent.is_retry);
            self.metrics.totals.sent += sent.new_records;
        }
    }

    fn fetch(&mut self, at: Moment, index: u32, connection: &mut Connection, fetch: &Fetch) {
        self.reads.reads_committed |= fetch.reads_committed;
        self.begin_reading(at, index);
        // A client closes its fetch sessions with empty requests.
        if !fetch.offsets.is_empty() {
            self.instance(index).left_at = None;
        }
        connection
            .session
            .retain(|partition| fetch.is_incremental && !fetch.forgotten.contains(partition));
        connection
            .session
            .extend(fetch.offsets.iter().map(|(partition, _)| partition.clone()));
        for (partition, _) in &fetch.offsets {
            self.uses(at, &partition.topic);
        }
        let Some(instance) = self.instances.get(&index) else {
            return;
        };
        let is_gone = |(index, generation)| {
            self.instances
                .get(&index)
                .is_some_and(|instance| instance.generation != generation || !instance.is_up())
        };
        for (partition, offset) in &fetch.offsets {
            let wanted = FetchedPartition {
                partition,
                offset: *offset,
                node: connection.node,
                max_wait: fetch.max_wait,
            };
            self.reads
                .requested(at, &wanted, instance, is_gone, &mut self.outbox);
            let is_up = |process| {
                self.instances
                    .values()
                    .any(|instance| instance.process == process && instance.is_up())
            };
            self.groups
                .fetches(at, instance.process, partition, is_up, &mut self.outbox);
        }
    }

    pub(super) fn response(
        &mut self,
        at: Moment,
        index: u32,
        connection: &mut Connection,
        (call, reply): (&Call, &Reply),
        bytes: usize,
    ) {
        connection.is_established = true;
        // A broker that has been downgraded may serve more than it once advertised.
        if self.versions.rejection(connection.node, call).is_some() {
            connection.rejection = None;
            self.check_decoded(at, call);
        }
        self.follow_access(at, connection, call.api);
        let partitions = partitions_of(reply);
        let topics = if let Content::Metadata(topics) = &reply.content {
            topics.as_slice()
        } else {
            &[]
        };
        let errors = reply
            .error
            .into_iter()
            .chain(partitions.iter().filter_map(|partition| partition.error))
            .chain(topics.iter().filter_map(|topic| topic.error));
        let errors: BTreeSet<i16> = errors.map(|code| code.0).collect_tree();
        self.note_response(at, index, call.api, &errors);
        if let Some(request) = connection.in_flight.ended(at, call) {
            self.report_unanswered(at, index, connection.node, request, true);
        }
        if let Some(code) = reply.error
            && matches!(
                ApiKey::try_from(call.api),
                Ok(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
            )
        {
            self.report_problem(
                at,
                (index, connection.node),
                ConnectionProblem::Sasl(code.0),
            );
        }
        self.resends.response(at, index, call, reply);
        self.retries
            .response(at, index, (call, reply), errors.first().copied());
        self.refetches.response(call, errors.is_empty());
        if is_for_transaction_coordinator(call) {
            connection.is_of_transactions = true;
            self.report_lost_coordinator(at, index);
        }
        let counts = &mut self.instance(index).counts;
        counts.responses += 1;
        for code in &errors {
            *counts
                .errors
                .entry(ApiError::new(call.api, ErrorCode(*code)))
                .or_default() += 1;
        }
        counts.served +=
            u64::from(errors.is_empty() && matches!(call.body, Body::Produce(_) | Body::Fetch(_)));
        match (&call.body, &reply.content) {
            (Body::Metadata(_), _) => {
                self.metadata(at, index, connection.node, (call, bytes), topics);
            }
            (Body::Produce(produce), _) => {
                self.rejections
                    .response((call.sent_at, at), index, produce, reply);
                self.produced(at, index, connection.node, call.sent_at, produce, reply);
            }
            (Body::Fetch(fetch), _) => {
                self.fetched(at, index, connection, (call, reply), fetch.max_wait);
            }
            (_, Content::Capped(apis)) => {
                for &(api, broker_version, offered_version) in apis {
                    self.emit_once(
                        at,
                        AppEvent::Capped(Capped {
                            api: api_name(api),
                            broker_version,
                            offered_version,
                        }),
                    );
                }
            }
            _ => self.coordinator_response(at, index, call, reply, &errors),
        }
        for (partition, leader) in partitions
            .iter()
            .filter_map(|partition| Some((&partition.partition, partition.hint?)))
        {
            self.update_leader(
                index,
                partition,
                KnownLeader {
                    leader,
                    at,
                    by: connection.node,
                    version: None,
                },
                false,
            );
        }
        if self.rules.is_on {
            let error = errors.first().copied().map(ErrorCode);
            self.trace(at, (index, connection.node), call, Some(error));
            self.rules_response(at, index, call, reply, error);
        }
    }

    fn note_response(&mut self, at: Moment, index: u32, api: i16, errors: &BTreeSet<i16>) {
        let instance = instance_of(&mut self.instances, index);
        instance
            .responses
            .insert((api, errors.first().copied()), at);
        if matches!(
            ApiKey::try_from(api),
            Ok(ApiKey::InitProducerId | ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn)
        ) {
            if !errors.is_empty() {
                instance.pace.rejected(at);
            } else if let Some(from) = instance.pace.prepared(at) {
                instance.report_silence(at, from, Some(at), &mut self.outbox);
            }
        }
        // A client can keep requesting a missing topic and still work.
        if errors
            .iter()
            .any(|code| ErrorCode(*code) != ErrorCode::CONCURRENT_TRANSACTIONS)
            && api != ApiKey::Metadata as i16
        {
            instance.interrupt(at);
            self.reads.profile.disturbed_at = at;
        }
    }

    fn metadata(
        &mut self,
        at: Moment,
        index: u32,
        by: BrokerId,
        (call, bytes): (&Call, usize),
        topics: &[TopicMetadata],
    ) {
        let instance = self.instance(index);
        instance.version.0 += 1;
        instance.counts.metadata_response_bytes += bytes as u64;
        let version = Some(instance.version);
        self.metrics
            .metadata_round_trips
            .record(at.since(call.sent_at).as_micros() as u64);
        self.metadata_ended(at, index, by, call, (bytes, "updated"));
        for topic in topics {
            if topic.error == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) {
                self.emit_once(
                    at,
                    AppEvent::UnknownTopic {
                        topic: topic.name.clone(),
                    },
                );
            } else if topic.error.is_some() {
                continue;
            }
            let instance = instance_of(&mut self.instances, index);
            let is_new = instance.topic_id(&topic.name) != topic.id && topic.id.is_some();
            instance.topic(at, by, topic, &mut self.outbox);
            for &(partition, leader) in &topic.leaders {
                self.update_leader(
                    index,
                    &TopicPartition {
                        topic: topic.name.clone(),
                        partition,
                    },
                    KnownLeader {
                        leader,
                        at,
                        by,
                        version,
                    },
                    is_new,
                );
            }
        }
    }

    pub(super) fn metadata_ended(
        &mut self,
        at: Moment,
        index: u32,
        node: BrokerId,
        call: &Call,
        (response_bytes, outcome): (usize, &str),
    ) {
        let Body::Metadata(topics) = call.body else {
            return;
        };
        let event = Event::MetadataRequest {
            group: self.outbox.name.clone(),
            producer: ProducerIndex(index),
            reason: UNKNOWN_REASON.to_owned(),
            code: None,
            full: None,
            topics: topics.map(|topics| topics as u32),
            request_bytes: Some(call.bytes as u64),
            response_bytes: Some(response_bytes as u64),
            round_trip_us: at.since(call.sent_at).as_micros() as u64,
            node,
            update_version: self.instance(index).version,
            outcome: outcome.to_owned(),
        };
        self.outbox.client_event(at, event);
    }

    fn update_leader(
        &mut self,
        index: u32,
        partition: &TopicPartition,
        given: KnownLeader,
        is_new_topic: bool,
    ) {
        if let Some(from) = instance_of(&mut self.instances, index).update_leader(
            partition,
            given,
            is_new_topic,
            &mut self.outbox,
        ) && self
            .reads
            .all
            .get(partition)
            .is_some_and(|read| read.is_read_by(index))
        {
            self.outbox.client_event(
                given.at,
                leader_seen(self.outbox.reader(), partition, from, given, false),
            );
        }
    }

    fn produced(
        &mut self,
        at: Moment,
        index: u32,
        node: BrokerId,
        sent_at: Moment,
        produce: &Produce,
        reply: &Reply,
    ) {
        let mut records = 0;
        let mut is_progress = false;
        let replies: FxHashMap<_, _> = partitions_of(reply)
            .iter()
            .map(|reply| (&reply.partition, reply))
            .collect();
        for sent @ (partition, batch) in &produce.batches {
            let is_own_state = self.is_own_state(&partition.topic);
            let (error, offset) = replies.get(partition).map_or(
                (Some(ErrorCode::UNKNOWN_SERVER_ERROR), None),
                |partition_reply| (partition_reply.error, partition_reply.offset),
            );
            let instance = instance_of(&mut self.instances, index);
            // The broker has the batch already, which clients treat as success.
            if let Some(code) = error.filter(|code| *code != ErrorCode::DUPLICATE_SEQUENCE_NUMBER) {
                instance.counts.rejected_batches += 1;
                instance.failed(at, node, sent, code, &mut self.outbox);
                if let Some(claims) = &mut self.claims {
                    claims.indeterminate(partition, batch);
                }
                continue;
            }
            // A stall of the whole instance is reported on a data topic.
            if !is_own_state || instance.pace.partition.is_none() {
                instance.pace.partition = Some(partition.clone());
            }
            instance.acknowledged(at, sent_at, partition, &mut self.outbox);
            if !instance.is_new(partition, offset, batch) {
                instance.counts.retried_batches += 1;
                continue;
            }
            instance.counts.acknowledged += u64::from(batch.records);
            let is_app = self.outbox.role == Role::App;
            let others = self
                .instances
                .values_mut()
                .filter(|other| is_app && other.index != index);
            for other in others {
                other.replaced(at, partition, &mut self.outbox);
            }
            self.metrics
                .acknowledged(partition.partition, batch.records, at.since(sent_at));
            if let Some((claims, offset)) = self.claims.as_mut().zip(offset) {
                claims.acknowledged(partition, offset, batch);
            }
            records += u64::from(batch.records);
            is_progress |= !self.is_ignored(&partition.topic);
        }
        if is_progress {
            self.written_at = Some(at);
        }
        let instance = instance_of(&mut self.instances, index);
        match &produce.transaction {
            Some(id) => instance.pace.transaction(sent_at, id).records += records,
            None if is_progress => {
                instance.advanced(at, self.has_backlog, &mut self.outbox);
                if instance.pace.depends_on_input() {
                    self.reads.profile.outputs.written(at, records);
                }
            }
            None => {}
        }
    }

    fn fetched(
        &mut self,
        at: Moment,
        index: u32,
        connection: &Connection,
        (call, reply): (&Call, &Reply),
        max_wait: Duration,
    ) {
        let error = reply.error;
        let replies = partitions_of(reply);
        let since = if is_overdue(call.sent_at + max_wait, at) {
            at
        } else {
            call.sent_at
        };
        let has_input = replies.iter().any(|reply| {
            reply.records > 0
                && self
                    .reads
                    .all
                    .get(&reply.partition)
                    .is_none_or(|read| !read.is_exempt)
        });
        let instance = self.instance(index);
        let records = replies
            .iter()
            .map(|reply| reply.records)
            .fold(0, u64::saturating_add);
        instance.counts.fetched += records;
        if has_input {
            instance.pace.received(at);
        }
        // A long poll from before a rebalance does not show that the member reads on.
        let is_from_before_join = instance.joining_since > Some(call.sent_at);
        let is_share = call.api == ApiKey::ShareFetch as i16;
        let replies: BTreeMap<_, _> = replies
            .iter()
            .map(|reply| (&reply.partition, reply))
            .collect_tree();
        // A later request can have changed the session, and a session can outlive its connection.
        let others = replies
            .keys()
            .copied()
            .filter(|partition| !connection.session.contains(partition));
        for partition in connection.session.iter().chain(others) {
            let reply = replies.get(partition).copied();
            match error.or(reply.and_then(|reply| reply.error)) {
                Some(code) => {
                    self.reads
                        .failed(at, connection.node, partition, code, &mut self.outbox);
                }
                None => self.reads.served(
                    (at, since),
                    max_wait,
                    (partition, reply),
                    is_share,
                    &mut self.outbox,
                ),
            }
        }
        if is_from_before_join {
            self.reads.interrupt(index, Some(connection.node), at);
        }
    }

    /// Finds the brokers that have stopped responding, and the records that have waited for too
    /// long.
    pub(super) fn tick(&mut self, now: Moment) {
        if self.closed_at.is_some() {
            return;
        }
        for connection in self.connections.values() {
            let Some((deadline, index)) = connection
                .in_flight
                .overdue_since(now)
                .zip(connection.instance)
            else {
                continue;
            };
            if connection.has_produced {
                instance_of(&mut self.instances, index).interrupt_route(
                    connection.node,
                    deadline,
                    now,
                );
            }
            if !connection.session.is_empty() {
                self.reads.interrupt(index, Some(connection.node), deadline);
            }
        }
        self.update_reads(now);
        if self.outbox.role == Role::App && !self.has_backlog {
            for instance in self.instances.values_mut() {
                instance.has_no_backlog(now, &mut self.outbox);
            }
        }
    }
}
