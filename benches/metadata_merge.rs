//! Measures merging a Metadata response into snapshots of 10 to 100,000 partitions, as a full
//! update and as a partial update that adds one topic.

#![allow(clippy::unwrap_used, reason = "a benchmark may panic")]

mod support;

use std::hint::black_box;

use chaos_common::clock::Moment;
use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicName};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::core::metadata::{Accepted, MetadataMachine, UpdateRequest};
use chaos_kafka::wire::producer_messages::{DecodedMetadata, DecodedPartition, DecodedTopic};
use criterion::{BatchSize, BenchmarkId, Criterion, criterion_group, criterion_main};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use support::cluster::{PARTITIONS_PER_TOPIC, nodes, topic_sizes};

const PARTITIONS: [i32; 5] = [10, 100, 1_000, 10_000, 100_000];
const NOW: Moment = Moment(86_400_000_000);

fn response(topics: impl Iterator<Item = (TopicName, i32)>) -> DecodedMetadata {
    let partition = |index: i32| DecodedPartition {
        error: None,
        index: PartitionIndex(index),
        leader: Some(BrokerId(index % 3 + 1)),
        epoch: Some(LeaderEpoch(0)),
        replicas: (1..=3).map(BrokerId).collect(),
        isr: (1..=3).map(BrokerId).collect(),
        offline: Vec::new(),
    };
    let topic = |(name, partitions)| DecodedTopic {
        error: None,
        name,
        id: None,
        internal: false,
        partitions: (0..partitions).map(partition).collect(),
    };
    DecodedMetadata {
        version: 12,
        brokers: nodes(),
        topics: topics.map(topic).collect(),
        ..DecodedMetadata::default()
    }
}

/// Returns a metadata state machine that knows `partitions` partitions, its full update request and
/// its random number generator.
fn client(partitions: i32) -> (MetadataMachine, UpdateRequest, ChaCha8Rng) {
    let mut machine =
        MetadataMachine::new(&ProducerConfig::default(), support::broker::bootstrap());
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for (name, _) in topic_sizes(partitions) {
        machine.add_topic(&name, NOW);
    }
    let request = machine.next_request(NOW);
    assert!(matches!(
        machine.accept(
            &request,
            response(topic_sizes(partitions)),
            NOW,
            true,
            &mut random
        ),
        Accepted::Updated { .. }
    ));
    (machine, request, random)
}

fn full(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("metadata_merge/full");
    for partitions in PARTITIONS {
        let (mut machine, request, mut random) = client(partitions);
        let all = response(topic_sizes(partitions));
        group.bench_function(BenchmarkId::from_parameter(partitions), |bench| {
            let accept =
                |response| black_box(machine.accept(&request, response, NOW, true, &mut random));
            bench.iter_batched(|| all.clone(), accept, BatchSize::LargeInput);
        });
    }
    group.finish();
}

fn partial(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("metadata_merge/partial_of_50_beside");
    for partitions in PARTITIONS {
        let (mut machine, _, mut random) = client(partitions);
        let name = TopicName::from("new");
        machine.add_topic(&name, NOW);
        let request = machine.next_request(NOW);
        assert!(!request.full, "one new topic calls for a partial update");
        let one_topic = response(std::iter::once((name, PARTITIONS_PER_TOPIC)));
        group.bench_function(BenchmarkId::from_parameter(partitions), |bench| {
            let accept =
                |response| black_box(machine.accept(&request, response, NOW, true, &mut random));
            bench.iter_batched(|| one_topic.clone(), accept, BatchSize::LargeInput);
        });
    }
    group.finish();
}

criterion_group!(benches, full, partial);
criterion_main!(benches);
