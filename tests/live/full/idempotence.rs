//! A rolling kill under load leaves no duplicates from an idempotent producer, as counted by the
//! brokers' end offsets.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chaos_cluster::{Cluster, DockerCluster};
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, TopicName};
use chaos_kafka::admin::{Admin, NewTopic, Placement};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver, Outcome};
use chaos_kafka::net::producer::{Producer, Record};
use chaos_kafka::wire::headers::Headers;

use crate::cluster::{THREE_NODES, down, wait_for_exit};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

const PARTITIONS: u32 = 6;

#[derive(Debug, Default)]
struct Counts {
    ok: AtomicU64,
    /// Batch retries by partition, node and error code: their count, and the first and last time.
    retried: Mutex<BTreeMap<String, (u64, Moment, Moment)>>,
    /// A line for each unacknowledged batch: its partition, record count, send attempts and
    /// outcome.
    lost: Mutex<Vec<String>>,
}

impl ClientObserver for Counts {
    fn event(&self, at: Moment, event: &ClientEvent) {
        if let ClientEvent::BatchError {
            retried: true,
            partition,
            node,
            code,
            ..
        } = event
        {
            let mut retried = self.retried.lock().unwrap();
            let (count, _, last) = retried
                .entry(format!("{partition} on {node}: {code}"))
                .or_insert((0, at, at));
            *count += 1;
            *last = at;
        }
    }

    fn delivered(&self, _at: Moment, delivery: &BatchDelivery<'_>) {
        let records = delivery.records.len() as u64;
        if matches!(delivery.outcome, Outcome::Ok { .. }) {
            self.ok.fetch_add(records, Ordering::Relaxed);
        } else {
            let BatchDelivery {
                partition,
                sends,
                outcome,
                ..
            } = delivery;
            self.lost.lock().unwrap().push(format!(
                "partition {partition}: {records} records, {sends} sends, {outcome:?}"
            ));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_kill_leaves_every_acknowledged_record_once() {
    let _turn = support::alone().await;
    let cluster = DockerCluster::create(
        &cluster_spec(KAFKA, THREE_NODES),
        &run_id("nothing-twice"),
        &up_options(),
    )
    .await
    .unwrap();
    let topic = TopicName::from("orders");
    let admin = Admin::new(cluster.bootstrap(), "test-admin", Clock::real());
    let config = BTreeMap::from([("min.insync.replicas".to_owned(), "2".to_owned())]);
    let placement = Placement::Counted {
        partitions: PARTITIONS,
        replication_factor: 3,
    };
    admin
        .create_topics(&[NewTopic {
            name: topic.clone(),
            placement,
            config,
        }])
        .await
        .unwrap();

    support::until_served(&cluster, &topic, PARTITIONS).await;

    let counts = Arc::new(Counts::default());
    let observer: Arc<dyn ClientObserver> = Arc::<Counts>::clone(&counts);
    let producer = Producer::start(
        ProducerConfig::default(),
        cluster.bootstrap(),
        "twice",
        Clock::real(),
        1,
        observer,
    );
    let load = tokio::spawn(send_until_closed(producer.clone(), topic.clone()));
    for node in [1, 2, 3].map(BrokerId) {
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.kill(node).await.unwrap();
        assert_eq!(wait_for_exit(&cluster, node).await, 137);
        cluster.start(node).await.unwrap();
        cluster.ready(&up_options()).await.unwrap();
    }
    load.abort();
    producer.close(Duration::from_secs(60)).await;

    let ends = support::high_watermarks(&cluster, &topic, PARTITIONS).await;
    assert_eq!(
        ends.len(),
        PARTITIONS as usize,
        "every partition has a leader"
    );
    let written = ends
        .values()
        .map(|end| u64::try_from(*end).unwrap())
        .sum::<u64>();
    let ok = counts.ok.load(Ordering::Relaxed);
    let lost = counts.lost.lock().unwrap().clone();
    let retried = counts.retried.lock().unwrap().clone();
    eprintln!("{ok} ok, {written} written, sent again: {retried:?}");
    assert!(!retried.is_empty(), "kills under load cut batches off");
    assert!(ok > 1_000, "{ok} ok");
    assert_eq!(
        lost, [""; 0],
        "no record is lost: each is sent again until its delivery time is over"
    );
    assert_eq!(
        written, ok,
        "each acknowledged record is in the log once, and nothing else is"
    );
    down(&cluster).await;
}

async fn send_until_closed(producer: Producer, topic: TopicName) {
    let clock = Clock::real();
    for number in 0_u64.. {
        let value = number.to_be_bytes();
        // Brokers forget producers whose last record is older than a day.
        let timestamp_ms = i64::try_from(clock.unix_time_of(clock.now()).as_millis()).unwrap();
        let record = Record {
            topic: &topic,
            partition: None,
            key: Some(&value),
            value: Some(&value),
            headers: Headers::default(),
            timestamp_ms,
            mark: number,
            number,
        };
        producer.send(&record).await.unwrap();
        if number.is_multiple_of(10) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
