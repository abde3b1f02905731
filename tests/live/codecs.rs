//! A real broker accepts compressed batches, and `kafka-dump-log.sh` reads back what was sent.

use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chaos_cluster::DockerCluster;
use chaos_common::clock::{Clock, Moment};
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_kafka::admin::{Admin, NewTopic, Placement};
use chaos_kafka::core::config::ProducerConfig;
use chaos_kafka::event::{BatchDelivery, ClientEvent, ClientObserver, Outcome};
use chaos_kafka::net::producer::{Producer, Record};
use chaos_kafka::wire::headers::Headers;
use chaos_model::Layout;

use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

const RECORDS: u64 = 2_000;

/// Counts acknowledged records and collects all other outcomes.
#[derive(Debug, Default)]
struct Outcomes {
    ok: Mutex<usize>,
    others: Mutex<Vec<String>>,
}

impl ClientObserver for Outcomes {
    fn event(&self, _: Moment, _: &ClientEvent) {}

    fn delivered(&self, _: Moment, delivery: &BatchDelivery<'_>) {
        match delivery.outcome {
            Outcome::Ok { .. } => *self.ok.lock().unwrap() += delivery.records.len(),
            other => self.others.lock().unwrap().push(format!("{other:?}")),
        }
    }
}

fn value_of(mark: u64) -> String {
    format!("record {mark} of many that look alike, so that there is something to compress")
}

async fn produce(bootstrap: Vec<HostPort>, topic: &TopicName, properties: &[(&str, &str)]) {
    let properties = properties
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    let config = ProducerConfig::from_properties(&properties).unwrap();
    let clock = Clock::real();
    let outcomes = Arc::new(Outcomes::default());
    let producer = Producer::start(
        config,
        bootstrap,
        "codecs",
        clock,
        1,
        Arc::<Outcomes>::clone(&outcomes),
    );
    for mark in 0..RECORDS {
        let value = value_of(mark);
        let record = Record {
            topic,
            partition: None,
            key: None,
            value: Some(value.as_bytes()),
            headers: Headers::default(),
            timestamp_ms: 1_700_000_000_000,
            mark,
            number: mark,
        };
        producer.send(&record).await.unwrap();
    }
    producer.close(Duration::from_secs(30)).await;
    assert_eq!(
        *outcomes.others.lock().unwrap(),
        Vec::<String>::new(),
        "{topic}"
    );
    assert_eq!(*outcomes.ok.lock().unwrap() as u64, RECORDS, "{topic}");
}

/// The segments of all topics as `kafka-dump-log.sh` prints them, every record decompressed.
fn dumped(container: &str) -> String {
    let script = "cd /var/lib/kafka/data && /opt/kafka/bin/kafka-dump-log.sh --deep-iteration \
                  --print-data-log --files $(ls [a-z]*-0/*.log | tr '\\n' ',')";
    let output = Command::new("docker")
        .args(["exec", container, "/bin/sh", "-c", script])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_accepts_every_codec_and_kafka_dump_log_reads_it() {
    let _turn = support::turn(1).await;
    let cluster = DockerCluster::create(
        &cluster_spec(KAFKA, Layout::Combined { nodes: 1 }),
        &run_id("codecs"),
        &up_options(),
    )
    .await
    .unwrap();
    let admin = Admin::new(cluster.bootstrap(), "codecs-admin", Clock::real());
    let mut rows = vec![
        ("none", "NONE", vec![("compression.type", "none")]),
        ("gzip", "GZIP", vec![("compression.type", "gzip")]),
        (
            "gzip-9",
            "GZIP",
            vec![
                ("compression.type", "gzip"),
                ("compression.gzip.level", "9"),
            ],
        ),
        (
            "snappy",
            "SNAPPY",
            vec![
                ("compression.type", "snappy"),
                ("batch.size", "200000"),
                ("linger.ms", "500"),
            ],
        ),
        (
            "lz4",
            "LZ4",
            vec![
                ("compression.type", "lz4"),
                ("batch.size", "200000"),
                ("linger.ms", "500"),
            ],
        ),
    ];
    if cfg!(feature = "zstd") {
        rows.push(("zstd", "ZSTD", vec![("compression.type", "zstd")]));
    }
    let container = cluster.run_id().container_name(BrokerId(1));
    for (name, _, properties) in &rows {
        let topic = TopicName::from(*name);
        let placement = Placement::Counted {
            partitions: 1,
            replication_factor: 1,
        };
        // The records have an old timestamp: retention would delete them 30 s after the broker's
        // start.
        let config = [("retention.ms".to_owned(), "-1".to_owned())].into();
        admin
            .create_topics(&[NewTopic {
                name: topic.clone(),
                placement,
                config,
            }])
            .await
            .unwrap();
        support::until_served(&cluster, &topic, 1).await;
        produce(cluster.bootstrap(), &topic, properties).await;
    }
    let segments = dumped(&container);
    for (name, codec, _) in rows {
        let text = segments
            .split("Dumping ")
            .find(|segment| segment.starts_with(&format!("{name}-0/")))
            .expect(name);
        let batches: Vec<&str> = text
            .lines()
            .filter(|line| line.starts_with("baseOffset:"))
            .collect();
        assert!(
            !batches.is_empty()
                && batches.iter().all(|batch| batch
                    .to_uppercase()
                    .contains(&format!("COMPRESSCODEC: {codec}"))),
            "{batches:?}"
        );
        assert!(
            batches.iter().all(|batch| batch.contains("isvalid: true")),
            "{batches:?}"
        );
        let payloads: Vec<&str> = text
            .lines()
            .filter_map(|line| line.split_once("payload: ").map(|(_, payload)| payload))
            .collect();
        let expected: Vec<String> = (0..RECORDS).map(value_of).collect();
        assert_eq!(payloads, expected, "{name}");
        let bytes: usize = batches
            .iter()
            .filter_map(|batch| {
                batch
                    .split("size: ")
                    .nth(1)?
                    .split(' ')
                    .next()?
                    .parse::<usize>()
                    .ok()
            })
            .sum();
        eprintln!("{name}: {} batches, {bytes} bytes", batches.len());
    }
    cluster.down().await.unwrap();
}
