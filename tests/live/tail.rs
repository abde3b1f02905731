//! The metadata log tailer on real clusters: its records match the output of `kafka-dump-log.sh`,
//! across controller failovers.

mod commits;
mod dump;
mod seen;

use std::collections::BTreeMap;
use std::time::Duration;

use chaos_cluster::{Cluster, DockerCluster};
use chaos_common::clock::Clock;
use chaos_common::ids::{BrokerId, HostPort, PartitionIndex};
use chaos_kafka::admin::{Admin, NewTopic, Placement};
use chaos_kafka::net::traffic::Traffic;
use chaos_kafka::raft::image::{Change, Image};
use chaos_kafka::raft::{ImageReason, TailRecord};
use chaos_model::{ClusterConfig, Layout};

use self::commits::assert_each_is_reported;
use self::seen::Seen;
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

/// A small cluster with more properties.
fn spec(kafka: &str, layout: Layout, properties: &[(&str, &str)]) -> ClusterConfig {
    let mut spec = cluster_spec(kafka, layout);
    spec.config.extend(
        properties
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
    );
    spec
}

fn admin_of(cluster: &DockerCluster) -> Admin {
    Admin::new(cluster.bootstrap(), "chaos-test", Clock::real())
}

fn controllers_of(cluster: &DockerCluster) -> Vec<HostPort> {
    cluster
        .nodes()
        .iter()
        .filter_map(|node| node.controller_listener.map(HostPort::from))
        .collect()
}

async fn create_topic(
    admin: &Admin,
    name: &str,
    partitions: u32,
    replication_factor: u16,
    config: &[(&str, &str)],
) {
    let placement = Placement::Counted {
        partitions,
        replication_factor,
    };
    let config: BTreeMap<_, _> = config
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    admin
        .create_topics(&[NewTopic {
            name: name.into(),
            placement,
            config,
        }])
        .await
        .unwrap();
}

fn is_fenced(image: &Image, node: BrokerId) -> bool {
    image
        .brokers()
        .get(&node)
        .is_some_and(|broker| broker.is_fenced)
}

fn leads(image: &Image, node: BrokerId) -> bool {
    image
        .topics()
        .values()
        .flat_map(|topic| topic.partitions.values())
        .any(|partition| partition.leader == Some(node))
}

/// The reported records that are committed.
fn committed(seen: &Seen) -> Vec<TailRecord> {
    seen.records()
        .into_iter()
        .take_while(|seen| seen.committed.is_some())
        .map(|seen| seen.record)
        .collect()
}

/// Asserts that the comparison covered every record type that plans cause.
fn assert_all_kinds(compared: &BTreeMap<String, usize>, kafka: &str) {
    for kind in [
        "REGISTER_BROKER_RECORD",
        "TOPIC_RECORD",
        "PARTITION_RECORD",
        "PARTITION_CHANGE_RECORD",
        "REMOVE_TOPIC_RECORD",
        "BROKER_REGISTRATION_CHANGE_RECORD",
        "CONFIG_RECORD",
        "FEATURE_LEVEL_RECORD",
        "NO_OP_RECORD",
        // The tool of Kafka 3.9 and 4.0 does not decode it.
        if kafka >= KAFKA {
            "LeaderChange"
        } else {
            "another control record"
        },
    ] {
        assert!(compared.contains_key(kind), "no {kind} was reported");
    }
}

/// Reads the whole log of a cluster that a run has changed, and compares it with
/// `kafka-dump-log.sh` in this container. Then follows new records.
pub(crate) async fn assert_matches_dump(
    bootstrap: HostPort,
    controller: HostPort,
    container: &str,
) {
    let clock = Clock::real();
    let traffic = Traffic::default();
    let dumped = dump::dumped(container);
    let first = *dumped.first_key_value().unwrap().0;
    let last = *dumped.last_key_value().unwrap().0;
    let (seen, tail) = Seen::start(vec![controller], &clock, &traffic, true);
    seen.until_offset(last).await;
    let reported: Vec<TailRecord> = committed(&seen)
        .into_iter()
        .take_while(|record| record.offset <= last)
        .collect();
    assert_eq!(
        (reported[0].offset, reported.last().unwrap().offset),
        (first, last),
        "the whole log"
    );
    let compared = dump::assert_equal(&reported, &dumped);
    eprintln!("{} records compared: {compared:?}", reported.len());
    assert_all_kinds(&compared, KAFKA);
    let admin = Admin::new(vec![bootstrap], "chaos-test", clock.clone());
    assert_each_is_reported(&seen, &admin, &clock).await;
    tail.stop().await;
    seen.assert_no_violations();
}

/// Compares the log with `kafka-dump-log.sh` across a controller failover and a controlled
/// shutdown.
pub(crate) async fn follow_a_failover(kafka: &str) {
    let cluster = DockerCluster::create(
        &spec(kafka, Layout::Combined { nodes: 3 }, &[]),
        &run_id("tail"),
        &up_options(),
    )
    .await
    .unwrap();
    crate::priority::raise_cluster(&cluster);
    let clock = Clock::real();
    let traffic = Traffic::default();
    let admin = admin_of(&cluster);
    let (seen, tail) = Seen::start(controllers_of(&cluster), &clock, &traffic, true);
    create_topic(&admin, "orders", 3, 3, &[("min.insync.replicas", "2")]).await;
    create_topic(&admin, "other", 2, 2, &[]).await;
    seen.until("two topics", |image| image.topics().len() == 2)
        .await;

    let first = admin.describe_quorum().await.unwrap().leader;
    cluster.kill(first).await.unwrap();
    seen.until("the killed controller is fenced", |image| {
        is_fenced(image, first) && !leads(image, first)
    })
    .await;
    admin.create_partitions(&"orders".into(), 5).await.unwrap();
    cluster.start(first).await.unwrap();
    seen.until("it is back", |image| {
        !is_fenced(image, first) && image.brokers().len() == 3
    })
    .await;

    let second = admin.describe_quorum().await.unwrap().leader;
    assert_ne!(first, second, "another node leads now");
    let stopped = [1, 2, 3]
        .map(BrokerId)
        .into_iter()
        .find(|node| ![first, second].contains(node))
        .unwrap();
    cluster
        .stop(stopped, Duration::from_secs(30))
        .await
        .unwrap();
    let is_stopping = |change: &Change| {
        matches!(
            change, Change::BrokerChanged { after, .. } if after.in_controlled_shutdown
        )
    };
    seen.until_change("a graceful stop", is_stopping).await;
    admin.delete_topics(&["other".into()]).await.unwrap();
    seen.until("one topic is left", |image| image.topics().len() == 1)
        .await;

    let reported = committed(&seen);
    assert_eq!(reported[0].offset, 0, "the log has its beginning");
    let compared = dump::assert_equal(
        &reported,
        &dump::dumped(&cluster.run_id().container_name(second)),
    );
    eprintln!("{} records compared: {compared:?}", reported.len());
    assert_all_kinds(&compared, kafka);
    let followed: Vec<_> = seen
        .followed()
        .into_iter()
        .map(|(_, node, _)| node)
        .collect();
    assert_eq!(
        followed[..3],
        [Some(first), None, Some(second)],
        "{:?}",
        seen.followed()
    );
    eprintln!(
        "truncated: {:?}, cost: {:?}, skipped: {:?}",
        seen.truncated(),
        traffic.take(),
        tail.skipped()
    );
    assert_matches_metadata(&seen.image(), &admin).await;
    tail.stop().await;
    seen.assert_no_violations();
    cluster.down().await.unwrap();
}

/// Waits until a broker's Metadata response matches the image's partitions. The broker's cache lags
/// behind the log.
async fn assert_matches_metadata(image: &Image, admin: &Admin) {
    let ours = image.topics().iter().flat_map(|(id, topic)| {
        topic
            .partitions
            .iter()
            .map(move |(index, partition)| (id, topic, index, partition))
    });
    let mut ours: Vec<_> = ours
        .map(|(id, topic, index, partition)| {
            (
                topic.name.clone(),
                Some(*id),
                *index,
                partition.leader,
                Some(partition.leader_epoch),
                partition.replicas.clone(),
                partition.isr.clone(),
            )
        })
        .collect();
    ours.sort();
    let mut theirs = Vec::new();
    for _ in 0..600 {
        let view = admin.metadata(None).await.unwrap();
        let partitions = view.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(move |partition| (topic, partition))
        });
        theirs = partitions
            .map(|(topic, partition)| {
                (
                    topic.name.clone(),
                    topic.id,
                    partition.partition,
                    partition.leader,
                    partition.leader_epoch,
                    partition.replicas.clone(),
                    partition.isr.clone(),
                )
            })
            .collect();
        theirs.sort();
        if theirs == ours {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(theirs, ours, "after 60 s");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_whose_beginning_is_gone_is_read_from_its_snapshot() {
    let _turn = support::turn(1).await;
    read_a_snapshot(KAFKA).await;
}

/// A reader that starts from a snapshot arrives at the same image as one that replayed the whole
/// log.
pub(crate) async fn read_a_snapshot(kafka: &str) {
    let snapshots = [("metadata.log.max.record.bytes.between.snapshots", "2000")];
    let cluster = DockerCluster::create(
        &spec(kafka, Layout::Combined { nodes: 1 }, &snapshots),
        &run_id("snapshot"),
        &up_options(),
    )
    .await
    .unwrap();
    let clock = Clock::real();
    let admin = admin_of(&cluster);
    let (whole, first_tail) =
        Seen::start(controllers_of(&cluster), &clock, &Traffic::default(), true);
    assert_each_is_reported(&whole, &admin, &clock).await;
    let topic_count = whole.image().topics().len();
    let follow = async || {
        let (seen, tail) =
            Seen::start(controllers_of(&cluster), &clock, &Traffic::default(), false);
        seen.until("all topics", |image| image.topics().len() == topic_count)
            .await;
        (seen, tail)
    };
    // The controller writes snapshots in the background.
    let (late, late_tail) = support::eventually(follow, |(seen, _)| {
        seen.images()[0].0 == ImageReason::Snapshot
    })
    .await;
    eprintln!(
        "from the beginning: {:?}; later: {:?}",
        whole.images(),
        late.images()
    );
    assert_eq!(late.images()[0].0, ImageReason::Snapshot);
    create_topic(&admin, "one-more", 1, 1, &[]).await;
    let has_one_more = |image: &Image| {
        image
            .topic(&"one-more".into())
            .is_some_and(|(_, topic)| topic.partitions.contains_key(&PartitionIndex(0)))
    };
    whole.until("one more topic", has_one_more).await;
    late.until("one more topic", has_one_more).await;
    assert_eq!(whole.image(), late.image());
    assert_matches_metadata(&late.image(), &admin).await;
    for (tail, seen) in [(first_tail, whole), (late_tail, late)] {
        tail.stop().await;
        seen.assert_no_violations();
    }
    cluster.down().await.unwrap();
}

mod full {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_tailer_matches_kafka_dump_log_across_a_controller_failover() {
        let _turn = support::turn(3).await;
        follow_a_failover(KAFKA).await;
    }
}
