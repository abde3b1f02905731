//! What clients knew of a change, and how they learned it.

use super::*;
use crate::layers::log::MetadataLog;
use crate::layers::log::tests::log;
use chaos_recording::sample::layers::{PartitionSpec as Partition, succeeded};
use chaos_recording::sample::{Pair, Sample};

const MOVED: Partition = Partition(0, 3, 5, &[1, 3]);

struct Folded {
    clients: ClientHistory,
    log: MetadataLog,
    index: Index,
}

fn folded(stream: &Sample) -> Folded {
    let mut clients = ClientHistory::default();
    let (log, mut index) = log(stream);
    for timed in &stream.events {
        clients.fold(timed, &mut index);
    }
    Folded {
        clients,
        log,
        index,
    }
}

fn moved() -> Sample {
    Sample::new(&[("steady", 4)])
        .image(&[Partition(0, 2, 4, &[1, 2, 3])], -1_500)
        .learned(
            Pair("steady", 0, 0),
            Partition(0, 2, 4, &[1, 2, 3]),
            1,
            2,
            -1_300,
        )
        .step(1, "elect-leaders", "orders", 10_000)
        .record(501, MOVED.changed(), 10_020)
}

#[test]
fn a_client_learns_from_a_metadata_response_or_a_leader_hint() {
    let requesting = Pair("steady", 0, 0);
    let hinted = Pair("steady", 1, 0);
    let unknown = Pair("steady", 2, 0);
    let stream = moved()
        .learned(requesting, Partition(0, 2, 4, &[1, 2, 3]), 2, 3, 10_030)
        .learned(requesting, MOVED, 1, 4, 10_040)
        .requested(requesting, succeeded(1, "age", 4), 10_040)
        .requested(hinted, succeeded(1, "age", 7), 10_010)
        .learned(hinted, MOVED, 2, 7, 10_050)
        .learned(unknown, MOVED, 1, 9, 10_060);
    let folded = folded(&stream);
    let learned = folded
        .clients
        .learned(&folded.log.changes()[0], &folded.index);
    let actual: Vec<_> = learned
        .values()
        .map(|discovery| {
            (
                discovery.time_us / 1000,
                discovery.node.map(|node| node.0),
                discovery
                    .reason
                    .and_then(|reason| folded.index.reasons.get(reason))
                    .map(String::as_str),
                discovery.is_hint,
            )
        })
        .collect();
    let expected = [
        (10_040, Some(1), Some("age"), false),
        (10_050, Some(2), None, true),
        (10_060, Some(1), None, true),
    ];
    assert_eq!(actual, expected);
}

#[test]
fn growth_is_learned_by_the_partition_count() {
    let pair = Pair("steady", 0, 0);
    let stream = Sample::new(&[("steady", 2)])
        .image(&[], -1_500)
        .counted(pair, (0, 3), "start", 2, -1_300)
        .counted(Pair("steady", 1, 0), (0, 3), "start", 2, -1_300)
        .step(1, "add-partitions", "orders 3 -> 6", 10_000)
        .record(501, Partition(5, 1, 0, &[1]).created(), 10_020)
        .counted(pair, (3, 6), "disconnect", 3, 12_000);
    let folded = folded(&stream);
    let learned = folded
        .clients
        .learned(&folded.log.changes()[0], &folded.index);
    assert_eq!(
        learned
            .values()
            .map(|discovery| (discovery.time_us / 1000, discovery.node))
            .collect::<Vec<_>>(),
        [(12_000, Some(BrokerId(1)))]
    );
    let topic = folded.index.topics.find(&"orders".into()).unwrap();
    assert_eq!(
        (
            folded.clients.with_topic(topic, 0).len(),
            folded.clients.with_topic(topic, -1_400_000).len()
        ),
        (2, 0)
    );
}

#[test]
fn producers_that_share_a_client_share_its_cache() {
    let stream = moved().learned(Pair("steady", 2, 0), MOVED, 1, 4, 10_040);
    let mut folded = folded(&stream);
    let client_of = |folded: &mut Folded, group: &str, producer: u32| {
        let producer_key = folded
            .index
            .producer_key(group, chaos_common::ids::ProducerIndex(producer));
        folded
            .clients
            .client_of(producer_key)
            .map(|client| client.producer)
    };
    assert_eq!(
        [0, 1, 2, 3].map(|producer| client_of(&mut folded, "steady", producer)),
        [Some(0), Some(0), Some(2), Some(2)]
    );
    assert_eq!(client_of(&mut folded, "silent", 0), None);
}

#[test]
fn requests_and_disconnects_are_found_by_time() {
    let pair = Pair("steady", 0, 0);
    let stream = moved()
        .requested(pair, succeeded(1, "age", 3), 10_005)
        .requested(pair, succeeded(2, "age", 4), 10_500)
        .disconnected(pair, 3, ("refused", 0), 10_100)
        .disconnected(pair, 3, ("setup_timeout", 0), 10_200)
        .disconnected(pair, 3, ("setup_timeout", 0), 10_300);
    let mut folded = folded(&stream);
    let producer_key = folded
        .index
        .producer_key("steady", chaos_common::ids::ProducerIndex(0));
    let requested = |from: i64, until: i64| {
        folded
            .clients
            .requests(producer_key, from * 1000, until * 1000)
            .map(|requested| requested.node.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (requested(10_000, 10_400), requested(10_010, 11_000)),
        (vec![1], vec![2])
    );
    let ended: Vec<i64> = folded
        .clients
        .connections_ended(producer_key, 10_150_000..=10_300_000)
        .map(|ended| ended.time_us)
        .collect();
    assert_eq!(ended, [10_200_000, 10_300_000]);
}
