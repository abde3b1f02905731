//! Test helpers: response builders, and a core with a simulated network and clock.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{
    ApiKey, InitProducerIdResponse, MetadataRequest, MetadataResponse, ProduceRequest, ProducerId,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use kafka_protocol::records::RecordBatchDecoder;

use crate::core::accumulator::Append;
use crate::core::client::ProducerCore;
use crate::core::config::ProducerConfig;
use crate::core::connections::ConnectionId;
use crate::core::output::Action;
use crate::event::{ClientEvent, Outcome, RecordTag};
use crate::wire::error::ErrorCode;
use crate::wire::headers::Headers;
use crate::wire::producer_messages::{DecodedMetadata, DecodedPartition, DecodedTopic};
use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, HostPort, LeaderEpoch, PartitionIndex, TopicId, TopicName};
use chaos_fake_broker::{Call, messages};

pub(super) const START: Moment = Moment(86_400_000_000);

pub(super) fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(super) fn topic(name: &str) -> TopicName {
    TopicName::from(name)
}

pub(super) fn config(pairs: &[(&str, &str)]) -> ProducerConfig {
    ProducerConfig::from_properties(
        &pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
    )
    .unwrap()
}

pub(super) fn partition(index: i32, leader: i32, epoch: i32) -> DecodedPartition {
    DecodedPartition {
        error: None,
        index: PartitionIndex(index),
        leader: (leader >= 0).then_some(BrokerId(leader)),
        epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)),
        replicas: vec![BrokerId(leader)],
        isr: vec![BrokerId(leader)],
        offline: Vec::new(),
    }
}

pub(super) fn topic_metadata(
    name: &str,
    id: u128,
    partitions: Vec<DecodedPartition>,
) -> DecodedTopic {
    let id = (id > 0).then(|| TopicId(uuid::Uuid::from_u128(id)));
    DecodedTopic {
        error: None,
        name: topic(name),
        id,
        internal: false,
        partitions,
    }
}

pub(super) fn topic_error(name: &str, code: i16) -> DecodedTopic {
    DecodedTopic {
        error: ErrorCode::from_wire(code),
        ..topic_metadata(name, 0, Vec::new())
    }
}

/// A version 12 Metadata response from a cluster of brokers 1 to `brokers`.
pub(super) fn cluster_metadata(brokers: i32, topics: Vec<DecodedTopic>) -> DecodedMetadata {
    let brokers = (1..=brokers)
        .map(|id| {
            (
                BrokerId(id),
                HostPort::new("127.0.0.1", 9000 + u16::try_from(id).unwrap()),
            )
        })
        .collect();
    DecodedMetadata {
        version: 12,
        brokers,
        topics,
        ..DecodedMetadata::default()
    }
}

pub(super) struct Lab {
    pub(super) core: ProducerCore,
    pub(super) now: Moment,
    pub(super) written: VecDeque<SentRequest>,
    pub(super) events: Vec<ClientEvent>,
    pub(super) outcomes: Vec<(u64, Outcome)>,
    /// Whether sockets are blocked, so that frames stay unwritten.
    pub(super) is_stalled: bool,
    links: Vec<(ConnectionId, BrokerId)>,
    /// Connection attempts to these nodes fail.
    pub(super) dead: Vec<BrokerId>,
    pub(super) next: Option<Moment>,
    /// The Metadata response that [`Lab::run`] gives.
    pub(super) cluster: DecodedMetadata,
    pub(super) has_producer_ids: bool,
}

#[derive(Debug, Clone)]
pub(super) struct SentRequest {
    pub(super) node: BrokerId,
    pub(super) connection: ConnectionId,
    pub(super) api_key: i16,
    pub(super) call: Call,
}

impl Lab {
    pub(super) fn new(properties: &[(&str, &str)]) -> Self {
        let bootstrap = vec![HostPort::new("127.0.0.1", 9001)];
        let cluster = cluster_metadata(
            2,
            vec![topic_metadata(
                "orders",
                7,
                vec![partition(0, 1, 5), partition(1, 2, 5)],
            )],
        );
        Self {
            core: ProducerCore::new(config(properties), bootstrap, "lab", 1),
            now: START,
            written: VecDeque::new(),
            events: Vec::new(),
            outcomes: Vec::new(),
            is_stalled: false,
            links: Vec::new(),
            dead: Vec::new(),
            next: None,
            cluster,
            has_producer_ids: true,
        }
    }

    /// A lab whose core has its connections, knows `orders` and has nothing to do.
    pub(super) fn warmed_up(properties: &[(&str, &str)]) -> Self {
        let mut lab = Self::new(properties);
        lab.core.use_topic(&topic("orders"), lab.now);
        lab.run(ms(300));
        assert_eq!(
            lab.core.snapshot().partition_count(&topic("orders")),
            Some(2)
        );
        for (index, mark) in [(0, 900), (1, 901)] {
            assert!(lab.append(index, mark));
        }
        lab.run(ms(300));
        assert_eq!(lab.take_outcomes().len(), 2, "both leaders are connected");
        lab.events.clear();
        lab
    }

    pub(super) fn append(&mut self, index: i32, mark: u64) -> bool {
        self.append_value(index, mark, b"value")
    }

    pub(super) fn append_value(&mut self, index: i32, mark: u64, value: &[u8]) -> bool {
        let name = topic("orders");
        let Some(view) = self.core.snapshot().topic(&name).cloned() else {
            return false;
        };
        let record = Append {
            topic: &name,
            partition: Some(PartitionIndex(index)),
            key: None,
            value: Some(value),
            headers: Headers::default(),
            timestamp_ms: 0,
            tag: RecordTag {
                mark,
                number: 0,
                sent_at: self.now,
            },
        };
        self.core.append(&record, &view, None, self.now);
        true
    }

    /// Advances time in steps of a millisecond, responding successfully to every request.
    pub(super) fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.step();
            while let Some(written) = self.written.pop_front() {
                self.respond_ok(&written);
            }
            self.now = (self.now + ms(1)).min(end);
        }
    }

    /// Advances time without responding.
    pub(super) fn run_silent(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.step();
            self.now = (self.now + ms(1)).min(end);
        }
        self.step();
    }

    /// Advances time by a millisecond and responds only to Metadata requests.
    pub(super) fn tick_serving_metadata(&mut self) {
        self.run_silent(ms(1));
        self.serve(3);
    }

    /// Responds successfully to the written requests of one API.
    pub(super) fn serve(&mut self, api_key: i16) {
        for written in &self.take_written(api_key) {
            self.respond_ok(written);
        }
    }

    /// Appends a record, and returns the request that carries it a millisecond later.
    pub(super) fn send_record(&mut self, index: i32, mark: u64) -> SentRequest {
        self.append(index, mark);
        self.run_silent(ms(1));
        let mut written = self.take_written(0);
        assert_eq!(written.len(), 1, "one request for record {mark}");
        written.remove(0)
    }

    /// Runs the core until it has no more actions. Connecting and writing take no time.
    pub(super) fn step(&mut self) {
        loop {
            self.next = self.core.turn(self.now);
            let output = self.core.take_output();
            self.events
                .extend(output.events.into_iter().map(|(_, event)| event));
            for delivery in &output.deliveries {
                let seen = delivery.as_seen();
                let is_indeterminate = matches!(seen.outcome, Outcome::Indeterminate(_));
                assert!(
                    seen.sends > 0 || !is_indeterminate,
                    "what was never sent is not in the log: {seen:?}"
                );
                self.outcomes.extend(
                    seen.records
                        .iter()
                        .map(|tag| (tag.mark, seen.outcome.clone())),
                );
            }
            if output.actions.is_empty() {
                return;
            }
            for action in output.actions {
                self.perform(action);
            }
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Connect(attempt) if self.dead.contains(&attempt.node) => {
                self.core
                    .on_connect_failed(attempt.node, attempt.id, self.now);
            }
            Action::Connect(attempt) => {
                self.links.push((attempt.id, attempt.node));
                self.core.on_connected(attempt.node, attempt.id, self.now);
            }
            Action::Write { connection, frame } => {
                let node = self
                    .links
                    .iter()
                    .find(|(id, _)| *id == connection)
                    .unwrap()
                    .1;
                let written = read_request(node, connection, &frame.to_bytes());
                if self.is_stalled {
                    return;
                }
                self.core.on_written(node, connection, self.now);
                if written.api_key == 18 {
                    self.respond_ok(&written);
                } else {
                    self.written.push_back(written);
                }
            }
            Action::Close { connection } => self.links.retain(|(id, _)| *id != connection),
        }
    }

    pub(super) fn disconnect(&mut self, node: i32) {
        assert!(
            self.disconnect_if(|_, linked| linked == BrokerId(node)),
            "node {node} is not connected"
        );
    }

    /// The broker closes the first matching connection, dropping the requests written to it.
    /// Returns whether there was one.
    pub(super) fn disconnect_if(
        &mut self,
        is_match: impl Fn(ConnectionId, BrokerId) -> bool,
    ) -> bool {
        let Some(at) = self
            .links
            .iter()
            .position(|(id, node)| is_match(*id, *node))
        else {
            return false;
        };
        let (id, node) = self.links.remove(at);
        self.written.retain(|written| written.connection != id);
        self.core.on_disconnected(node, id, self.now);
        true
    }

    pub(super) fn respond_ok(&mut self, written: &SentRequest) {
        let frame = response_frame(written, 0, &self.cluster, self.has_producer_ids);
        self.core
            .on_frame(written.node, written.connection, frame, self.now);
    }

    /// Responds to InitProducerId with this epoch of producer 7000, or with an error.
    pub(super) fn respond_producer_id(&mut self, written: &SentRequest, code: i16, epoch: i16) {
        let frame = producer_id_frame(written, code, epoch);
        self.core
            .on_frame(written.node, written.connection, frame, self.now);
    }

    pub(super) fn respond_produce_with_start(
        &mut self,
        written: &SentRequest,
        code: i16,
        log_start_offset: i64,
    ) {
        let frame = produce_frame_with(written, |_| (code, -1), log_start_offset);
        self.core
            .on_frame(written.node, written.connection, frame, self.now);
    }

    /// Responds to Produce with an error code and a base offset for each batch.
    pub(super) fn respond_batches(
        &mut self,
        written: &SentRequest,
        result_of: impl FnMut(&SentBatch) -> (i16, i64),
    ) {
        let frame = produce_frame_with(written, result_of, 0);
        self.core
            .on_frame(written.node, written.connection, frame, self.now);
    }

    /// Responds to Produce with the same error code for all partitions.
    pub(super) fn respond_produce(&mut self, written: &SentRequest, code: i16) {
        let frame = produce_frame(written, code);
        self.core
            .on_frame(written.node, written.connection, frame, self.now);
    }

    pub(super) fn take_written(&mut self, api_key: i16) -> Vec<SentRequest> {
        let (taken, left): (Vec<_>, Vec<_>) = self
            .written
            .drain(..)
            .partition(|written| written.api_key == api_key);
        self.written = left.into();
        taken
    }

    pub(super) fn select_events<T>(&self, select: impl Fn(&ClientEvent) -> Option<T>) -> Vec<T> {
        self.events.iter().filter_map(select).collect()
    }

    pub(super) fn take_outcomes(&mut self) -> Vec<(u64, Outcome)> {
        std::mem::take(&mut self.outcomes)
    }
}

pub(super) fn read_request(node: BrokerId, connection: ConnectionId, frame: &Bytes) -> SentRequest {
    let call = Call::decode(frame.slice(4..)).unwrap();
    SentRequest {
        node,
        connection,
        api_key: call.api as i16,
        call,
    }
}

pub(super) fn response<R: Encodable + HeaderVersion>(written: &SentRequest, body: &R) -> Bytes {
    written.call.reply(body).frame()
}

/// Only Produce and InitProducerId get the error code.
pub(super) fn response_frame(
    written: &SentRequest,
    code: i16,
    cluster: &DecodedMetadata,
    has_producer_ids: bool,
) -> Bytes {
    match written.call.api {
        ApiKey::ApiVersions => {
            let mut ranges = vec![
                (ApiKey::Produce, 3, 12),
                (ApiKey::Metadata, 0, 12),
                (ApiKey::ApiVersions, 0, 4),
            ];
            if has_producer_ids {
                ranges.push((ApiKey::InitProducerId, 0, 4));
            }
            response(written, &messages::api_versions(&ranges))
        }
        ApiKey::Metadata => metadata_frame(written, cluster),
        ApiKey::Produce => produce_frame(written, code),
        ApiKey::InitProducerId => producer_id_frame(written, code, 0),
        other => panic!("unexpected API {other:?}"),
    }
}

fn metadata_frame(written: &SentRequest, cluster: &DecodedMetadata) -> Bytes {
    let request: MetadataRequest = written.call.request();
    let requested: Vec<String> = request
        .topics
        .unwrap()
        .into_iter()
        .map(|topic| topic.name.unwrap().0.as_str().to_owned())
        .collect();
    let brokers = cluster
        .brokers
        .iter()
        .map(|(id, address)| messages::broker(id.0, &address.host, address.port));
    let partition = |partition: &DecodedPartition| {
        messages::partition(
            partition.index.0,
            partition.leader.map_or(-1, |id| id.0),
            partition.epoch.map_or(-1, |epoch| epoch.0),
            &[],
        )
        .with_error_code(partition.error.map_or(0, |code| code.0))
    };
    let topics = cluster
        .topics
        .iter()
        .filter(|topic| requested.iter().any(|name| name == topic.name.as_str()))
        .map(|topic| {
            messages::topic(topic.name.as_str())
                .with_error_code(topic.error.map_or(0, |code| code.0))
                .with_topic_id(topic.id.map_or_else(uuid::Uuid::nil, |id| id.0))
                .with_partitions(topic.partitions.iter().map(partition).collect())
        });
    response(
        written,
        &MetadataResponse::default()
            .with_brokers(brokers.collect())
            .with_topics(topics.collect()),
    )
}

fn producer_id_frame(written: &SentRequest, code: i16, epoch: i16) -> Bytes {
    let assigned = InitProducerIdResponse::default()
        .with_producer_id(ProducerId(7_000))
        .with_producer_epoch(epoch);
    response(written, &assigned.with_error_code(code))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SentBatch {
    pub(super) partition: i32,
    pub(super) producer: (i64, i16),
    pub(super) base_sequence: i32,
    pub(super) values: Vec<Bytes>,
}

impl SentRequest {
    /// The batches of a Produce request, with their checksums verified.
    pub(super) fn batches(&self) -> Vec<SentBatch> {
        let request: ProduceRequest = self.call.request();
        let parts = request
            .topic_data
            .into_iter()
            .flat_map(|topic| topic.partition_data);
        parts
            .map(|part| sent_batch(part.index, part.records.unwrap()))
            .collect()
    }

    /// Partition, epoch, base sequence and record count of each batch.
    pub(super) fn numbers(&self) -> Vec<(i32, i16, i32, usize)> {
        let numbers = |batch: SentBatch| {
            (
                batch.partition,
                batch.producer.1,
                batch.base_sequence,
                batch.values.len(),
            )
        };
        self.batches().into_iter().map(numbers).collect()
    }
}

fn sent_batch(partition: i32, mut records: Bytes) -> SentBatch {
    let records = RecordBatchDecoder::decode(&mut records).unwrap().records;
    let first = &records[0];
    SentBatch {
        partition,
        producer: (first.producer_id, first.producer_epoch),
        base_sequence: first.sequence,
        values: records
            .iter()
            .map(|record| record.value.clone().unwrap())
            .collect(),
    }
}

fn produce_frame(written: &SentRequest, code: i16) -> Bytes {
    produce_frame_with(written, |_| (code, if code == 0 { 0 } else { -1 }), 0)
}

fn produce_frame_with(
    written: &SentRequest,
    mut result_of: impl FnMut(&SentBatch) -> (i16, i64),
    log_start_offset: i64,
) -> Bytes {
    let produced = messages::produced(&written.call.request(), |_, data, response| {
        let (code, base_offset) = result_of(&sent_batch(data.index, data.records.clone().unwrap()));
        response
            .with_error_code(code)
            .with_base_offset(base_offset)
            .with_log_start_offset(log_start_offset)
    });
    response(written, &produced)
}
