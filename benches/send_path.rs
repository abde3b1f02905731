//! Measures the send path: partitioning and appending a 100-byte record, and sending through a
//! producer whose driver and in-memory broker run on the same thread.
//!
//! The time per record is `time` divided by the number of elements. A producer iteration ends when
//! its last `send` call returns, without waiting for the acknowledgement, so the driver's remaining
//! work is counted in the next iteration.

#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

mod support;

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::Arc;

use chaos_common::clock::{Clock, Moment};
use chaos_engine::{BURSTS_PER_TURN, RECORDS_PER_BURST};
use chaos_kafka::core::accumulator::{Accumulator, Append, Appended};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::core::partitioner::partition_of_key;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver, RecordTag};
use chaos_kafka::net::producer::{Producer, Record, TrySendError};
use chaos_kafka::wire::headers::Headers;
use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

const PARTITIONS: i32 = 6;
const VALUE: [u8; 100] = [7; 100];

const RECORDS: u64 = 10_000;

/// The default batch sizes of Java and librdkafka.
const BATCH_BYTES: [(&str, usize); 2] = [("16_KiB_batches", 16_384), ("1_MB_batches", 1_000_000)];

fn choose_partition(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("send_path/partition_of_key");
    group.bench_function("8_bytes", |bench| {
        bench.iter(|| partition_of_key(black_box(b"key-1234"), 6));
    });
    group.finish();
}

fn append(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("send_path/append");
    group.throughput(Throughput::Elements(RECORDS));
    let view = support::cluster::topic_view(PARTITIONS);
    let topic = support::broker::topic();
    for (name, batch_bytes) in BATCH_BYTES {
        let properties = BTreeMap::from([("batch.size".to_owned(), batch_bytes.to_string())]);
        let config = ProducerConfig::from_properties(&properties).unwrap();
        let mut accumulator = Accumulator::new(&config);
        let mut random = ChaCha8Rng::seed_from_u64(1);
        group.bench_function(name, |bench| {
            bench.iter(|| {
                for sequence in 0..RECORDS {
                    let tag = RecordTag {
                        mark: sequence,
                        number: sequence,
                        sent_at: Moment(1),
                    };
                    let record = Append {
                        topic: &topic,
                        partition: None,
                        key: None,
                        value: Some(black_box(&VALUE)),
                        headers: Headers::default(),
                        timestamp_ms: 1,
                        tag,
                    };
                    let appended = accumulator.append(&record, &view, None, Moment(1), &mut random);
                    assert!(
                        matches!(appended, Appended::Done { .. }),
                        "there is memory for one iteration"
                    );
                }
                for batch in accumulator.take_all() {
                    accumulator.memory.give_back(batch.reserved_bytes);
                }
            });
        });
    }
    group.finish();
}

#[derive(Debug)]
struct NoopObserver;

impl ClientObserver for NoopObserver {
    fn event(&self, _at: Moment, _event: &ClientEvent) {}
    fn delivered(&self, _at: Moment, _delivery: &BatchDelivery<'_>) {}
}

/// As the engine's senders do: records fill the open batch, and the next one starts a new batch.
async fn send(producer: &Producer, clock: &Clock) {
    let topic = support::broker::topic();
    let mut sequence = 0;
    let mut bursts = 0_usize;
    while sequence < RECORDS {
        let now = clock.now();
        let end = RECORDS.min(sequence + RECORDS_PER_BURST as u64);
        producer.fill_open_batch(now, &topic, VALUE.len(), |mut batch| {
            while sequence < end && batch.has_room() {
                batch.append(
                    1,
                    &VALUE,
                    RecordTag {
                        mark: sequence,
                        number: sequence,
                        sent_at: now,
                    },
                );
                sequence += 1;
            }
        });
        if sequence < end {
            let value = Some(&VALUE[..]);
            let headers = Headers::default();
            let record = Record {
                topic: &topic,
                partition: None,
                key: None,
                value,
                headers,
                timestamp_ms: 1,
                mark: sequence,
                number: sequence,
            };
            let sent = producer.burst()(now, &record);
            match sent {
                Ok(()) => {}
                Err(TrySendError::WouldBlock(_)) => producer.send(&record).await.unwrap(),
                Err(TrySendError::Failed(failure)) => panic!("{failure:?}"),
            }
            sequence += 1;
        }
        bursts += 1;
        if bursts.is_multiple_of(BURSTS_PER_TURN) {
            tokio::task::yield_now().await;
        }
    }
}

fn producer(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("send_path/producer");
    group.throughput(Throughput::Elements(RECORDS));
    for (name, batch_bytes) in BATCH_BYTES {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let clock = Clock::real();
        let properties = BTreeMap::from([("batch.size".to_owned(), batch_bytes.to_string())]);
        let config = ProducerConfig::from_properties(&properties).unwrap();
        let connector = support::broker::InMemory {
            partitions: PARTITIONS,
        };
        let bootstrap = support::broker::bootstrap();
        let make = async {
            Producer::start_with(
                connector,
                config,
                bootstrap,
                "bench",
                clock.clone(),
                1,
                Arc::new(NoopObserver),
            )
        };
        let producer = runtime.block_on(make);
        group.bench_function(name, |bench| {
            bench.iter(|| runtime.block_on(send(&producer, &clock)));
        });
    }
    group.finish();
}

criterion_group!(benches, choose_partition, append, producer);
criterion_main!(benches);
