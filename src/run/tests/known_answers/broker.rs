//! A broker with one partition, `t/0`, and a programmed capacity, delay, stall and failures. It
//! counts what it serves.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{
    ApiKey, FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataResponse,
    ProduceRequest, TopicName,
};
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions,
};
use tokio::net::TcpListener;
use tokio::sync::Notify;

use chaos_common::clock::{Clock, Moment, loopback};
use chaos_common::ids::HostPort;
use chaos_fake_broker::messages::{self, text};
use chaos_fake_broker::{Call, Handler, Reply, serve_pipelined};

const API_VERSIONS_DELAY: Duration = Duration::from_millis(2);
const METADATA_DELAY: Duration = Duration::from_millis(5);
const FETCH_DELAY: Duration = Duration::from_millis(7);

const TOPIC_ID: uuid::Uuid = uuid::Uuid::from_u128(1);
const EARLIEST: i64 = -2;

pub(super) const REQUEST_TIMED_OUT: i16 = 7;
pub(super) const INVALID_RECORD: i16 = 87;

/// Times are in milliseconds since the start of `steady`.
#[derive(Clone, Debug, Default)]
pub(super) struct Program {
    /// The time that it takes to append one record: the inverse of the capacity.
    pub(super) per_record: Duration,
    /// From the append to the acknowledgement.
    pub(super) delay: Duration,
    /// Batches that arrive in this time are appended at its end.
    pub(super) stall_ms: Range<i64>,
    /// What happens to the batches that arrive in each time.
    pub(super) faults: Vec<(Range<i64>, Fault)>,
    /// A Metadata request in this time gets no response, and its connection is closed.
    pub(super) disconnect_ms: Range<i64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Reject(i16),
    AppendAndReject(i16),
    Lose,
    Duplicate,
    Corrupt,
    AddForeign,
    /// The batch is stored before the previous record.
    Overtake,
}

/// The Metadata requests of each client.
#[derive(Clone, Debug, Default)]
pub(super) struct Served(BTreeMap<String, Vec<Exchange>>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Exchange {
    pub(super) at_ms: i64,
    pub(super) request_bytes: usize,
    pub(super) response_bytes: usize,
}

impl Served {
    /// A sum over the requests of a group's clients.
    pub(super) fn sum(&self, group: &str, field: fn(&Exchange) -> usize) -> f64 {
        let clients = self
            .0
            .iter()
            .filter(|(client, _)| client.starts_with(&format!("{group}-")));
        clients
            .flat_map(|(_, exchanges)| exchanges)
            .map(field)
            .sum::<usize>() as f64
    }
}

#[derive(Debug, Default)]
struct State {
    /// Each record with the time from which it can be fetched.
    log: Vec<(Moment, Record)>,
    busy_until: Moment,
    served: Served,
}

#[derive(Clone, Debug)]
pub(super) struct Broker {
    pub(super) address: HostPort,
    program: Program,
    clock: Clock,
    steady: Moment,
    state: Arc<Mutex<State>>,
    appended: Arc<Notify>,
}

impl Broker {
    /// It runs as long as the runtime.
    pub(super) async fn start(program: Program, clock: &Clock, steady: Moment) -> Self {
        loopback::pace_time();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().into();
        let broker = Self {
            address,
            program,
            clock: clock.clone(),
            steady,
            state: Arc::default(),
            appended: Arc::default(),
        };
        let handler = broker.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                tokio::spawn(serve_pipelined(stream, handler.clone()));
            }
        });
        broker
    }

    pub(super) fn served(&self) -> Served {
        self.state.lock().unwrap().served.clone()
    }

    fn now_ms(&self) -> i64 {
        self.clock.now().micros_from(self.steady).div_euclid(1_000)
    }

    fn metadata(&self, call: &Call) -> Reply {
        if self.program.disconnect_ms.contains(&self.now_ms()) {
            return Reply::close();
        }
        let topic = messages::topic("t")
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![messages::partition(0, 1, 0, &[1])]);
        let brokers = vec![messages::broker(1, &self.address.host, self.address.port)];
        let reply = call.reply(
            &MetadataResponse::default()
                .with_brokers(brokers)
                .with_topics(vec![topic]),
        );
        let exchange = Exchange {
            at_ms: self.now_ms(),
            request_bytes: 4 + call.frame_bytes,
            response_bytes: 4 + reply.frame().len(),
        };
        self.state
            .lock()
            .unwrap()
            .served
            .0
            .entry(call.client_id.to_string())
            .or_default()
            .push(exchange);
        reply.after(METADATA_DELAY)
    }

    fn produce(&self, call: &Call) -> Reply {
        let now = self.clock.now();
        let now_ms = self.now_ms();
        let program = &self.program;
        let mut batch = call.request::<ProduceRequest>().topic_data[0].partition_data[0]
            .records
            .clone()
            .unwrap();
        let records = RecordBatchDecoder::decode(&mut batch).unwrap().records;
        let stalled_ms = if program.stall_ms.contains(&now_ms) {
            program.stall_ms.end - now_ms
        } else {
            0
        };
        let mut state = self.state.lock().unwrap();
        let appended_at = state
            .busy_until
            .max(now + Duration::from_millis(stalled_ms as u64))
            + program.per_record * records.len() as u32;
        state.busy_until = appended_at;
        let fault = program
            .faults
            .iter()
            .find(|(during_ms, _)| during_ms.contains(&now_ms))
            .map(|(_, fault)| *fault);
        let index = state.log.len() - usize::from(matches!(fault, Some(Fault::Overtake)));
        state.log.splice(
            index..index,
            stored(records, fault)
                .into_iter()
                .map(|record| (appended_at, record)),
        );
        self.appended.notify_waiters();
        let code = if let Some(Fault::Reject(code) | Fault::AppendAndReject(code)) = fault {
            code
        } else {
            0
        };
        // Of the errors, only a timeout comes after the append, and has an offset.
        let offset = if matches!(code, 0 | REQUEST_TIMED_OUT) {
            index as i64
        } else {
            -1
        };
        let reply = call.produce(|request| {
            messages::produced(request, |_, _, response| {
                response.with_error_code(code).with_base_offset(offset)
            })
        });
        reply.after(appended_at.since(now) + program.delay)
    }

    /// The high watermark, and when it will next move if that is known.
    fn high_watermark(&self) -> (usize, Option<Moment>) {
        let log = &self.state.lock().unwrap().log;
        let end = log.partition_point(|(from, _)| *from <= self.clock.now());
        (end, log.get(end).map(|(from, _)| *from))
    }

    async fn fetch(&self, call: &Call) -> Reply {
        let request: FetchRequest = call.request();
        let offset = request.topics[0].partitions[0].fetch_offset as usize;
        let deadline = self.clock.now() + Duration::from_millis(request.max_wait_ms as u64);
        while self.high_watermark().0 <= offset && self.clock.now() < deadline {
            let next = self.high_watermark().1.unwrap_or(deadline).min(deadline);
            let _ = tokio::time::timeout_at(self.clock.instant_of(next), self.appended.notified())
                .await;
        }
        let end = self.high_watermark().0;
        let mut records = BytesMut::new();
        for (offset, (_, record)) in self.state.lock().unwrap().log[..end]
            .iter()
            .enumerate()
            .skip(offset)
        {
            let record = Record {
                offset: offset as i64,
                partition_leader_epoch: 0,
                ..record.clone()
            };
            RecordBatchEncoder::encode(
                &mut records,
                [&record],
                &RecordEncodeOptions {
                    version: 2,
                    compression: Compression::None,
                },
            )
            .unwrap();
        }
        let partition = PartitionData::default()
            .with_high_watermark(end as i64)
            .with_records(Some(records.freeze()));
        let topic = FetchableTopicResponse::default()
            .with_topic_id(TOPIC_ID)
            .with_partitions(vec![partition]);
        call.reply(&FetchResponse::default().with_responses(vec![topic]))
            .after(FETCH_DELAY)
    }

    fn offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let offset = if request.topics[0].partitions[0].timestamp == EARLIEST {
            0
        } else {
            self.high_watermark().0 as i64
        };
        let partitions = vec![ListOffsetsPartitionResponse::default().with_offset(offset)];
        let topic = ListOffsetsTopicResponse::default()
            .with_name(TopicName(text("t")))
            .with_partitions(partitions);
        ListOffsetsResponse::default().with_topics(vec![topic])
    }
}

/// The records that a batch adds to the log.
fn stored(mut records: Vec<Record>, fault: Option<Fault>) -> Vec<Record> {
    match fault {
        None | Some(Fault::AppendAndReject(_) | Fault::Overtake) => {}
        Some(Fault::Reject(_) | Fault::Lose) => records.clear(),
        Some(Fault::Duplicate) => records.extend_from_within(..),
        Some(Fault::AddForeign) => records.push(Record {
            value: Some(Bytes::from_static(b"foreign")),
            ..records[0].clone()
        }),
        Some(Fault::Corrupt) => {
            let mut value = records[0].value.clone().unwrap().to_vec();
            *value.last_mut().unwrap() ^= 1;
            records[0].value = Some(value.into());
        }
    }
    records
}

impl Handler for Broker {
    async fn handle(&mut self, call: Call) -> Reply {
        use ApiKey::{ApiVersions, Fetch, ListOffsets, Metadata, Produce};
        let versions = [
            (ApiVersions, 0, 4),
            (Metadata, 0, 13),
            (Produce, 3, 12),
            (Fetch, 13, 13),
            (ListOffsets, 1, 7),
        ];
        match call.api {
            ApiVersions => call
                .negotiate(&messages::api_versions(&versions))
                .after(API_VERSIONS_DELAY),
            Metadata => self.metadata(&call),
            Produce => self.produce(&call),
            Fetch => self.fetch(&call).await,
            ListOffsets => call.respond(|request: ListOffsetsRequest| self.offsets(&request)),
            other => panic!("the broker does not serve {other:?}"),
        }
    }
}
