//! Measures the overhead of the engine's recorder: observing deliveries, per batch and per record,
//! and collecting the metrics once a second.

#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

mod support;

use std::hint::black_box;
use std::sync::Arc;

use chaos_audit::Ledger;
use chaos_common::clock::Moment;
use chaos_common::ids::{PartitionIndex, ProducerIndex, TopicName};
use chaos_engine::recorder::{ClientRecorder, GroupRecorder, mark};
use chaos_kafka::event::{BatchDelivery, ClientObserver, Outcome, RecordTag};
use chaos_model::ProducerSpec;
use chaos_recording::channel::{self, EventSource};
use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

/// The number of records in a large batch.
const RECORDS_MAX: u64 = 9_000;

/// The interval between records, which spreads latencies over the histogram realistically.
const SPACING_US: u64 = 3;

/// The time from a batch's last record to its acknowledgement.
const SERVICE_US: u64 = 2_500;

/// The capacity of the event channel, which this benchmark never reads.
const EVENTS_MAX: usize = 1_024;

fn group() -> ProducerSpec {
    let text = "name = 'bench'\n[[topic]]\nname = 'orders'\npartitions = 6\nreplication = \
                1\n[[producers]]\nname = 'native'\ntopics = ['orders']\nrate = 'max'\n";
    chaos_plan::read("bench", text)
        .unwrap()
        .plan
        .producers
        .remove(0)
}

fn recorders() -> (Arc<GroupRecorder>, ClientRecorder, EventSource) {
    let (events, source) = channel::channel(Moment(0), 0, EVENTS_MAX);
    let group = Arc::new(GroupRecorder::native(
        &group(),
        events,
        Arc::new(Ledger::new(u64::MAX)),
    ));
    let client = ClientRecorder::new(Arc::clone(&group), ProducerIndex(0), 1, Moment(0));
    (group, client, source)
}

/// Generates the acknowledged batches of a producer that sends continuously. Time advances with
/// each batch, so latencies stay low.
struct Batches {
    records: u64,
    first: u64,
    last_us: u64,
}

/// A batch's records and the time of its acknowledgement.
struct Acknowledged {
    tags: Vec<RecordTag>,
    at: Moment,
}

impl Batches {
    fn of(records: u64) -> Self {
        Self {
            records,
            first: 0,
            last_us: 86_400_000_000,
        }
    }

    fn next(&mut self) -> Acknowledged {
        self.first += self.records;
        let first_us = self.last_us + SPACING_US;
        self.last_us += self.records * SPACING_US;
        let tag = |index: u64| {
            let sent_at = Moment(first_us + index * SPACING_US);
            RecordTag {
                mark: mark::pack(0, sent_at),
                number: self.first + index,
                sent_at,
            }
        };
        Acknowledged {
            tags: (0..self.records).map(tag).collect(),
            at: Moment(self.last_us + SERVICE_US),
        }
    }
}

fn report_delivery(client: &ClientRecorder, topic: &TopicName, batch: &Acknowledged) {
    let records = black_box(batch.tags.as_slice());
    let outcome = &Outcome::Ok { base_offset: 0 };
    client.delivered(
        batch.at,
        &BatchDelivery {
            topic,
            partition: PartitionIndex(0),
            records,
            outcome,
            sends: 1,
        },
    );
}

fn deliver(criterion: &mut Criterion) {
    let mut benches = criterion.benchmark_group("recorder/delivered");
    let topic = support::broker::topic();
    for records in [1, 150, RECORDS_MAX] {
        let (_group, client, _source) = recorders();
        let mut batches = Batches::of(records);
        benches.throughput(Throughput::Elements(records));
        benches.bench_function(BenchmarkId::from_parameter(records), |bench| {
            bench.iter_batched_ref(
                || batches.next(),
                |batch| report_delivery(&client, &topic, batch),
                BatchSize::LargeInput,
            );
        });
    }
    benches.finish();
}

fn take_second(criterion: &mut Criterion) {
    let (group, client, _source) = recorders();
    let topic = support::broker::topic();
    let mut batches = Batches::of(RECORDS_MAX);
    criterion.bench_function("recorder/take_second", |bench| {
        // Each call drains everything recorded so far, so the setup must run before every
        // iteration.
        bench.iter_batched(
            || report_delivery(&client, &topic, &batches.next()),
            |()| group.take_second(0),
            BatchSize::PerIteration,
        );
    });
}

criterion_group!(benches, deliver, take_second);
criterion_main!(benches);
