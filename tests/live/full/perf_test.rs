//! `chaos bench` beside Kafka's producer perf test, with one properties file and equal options.

use std::time::Duration;

use chaos_cluster::DockerCluster;
use chaos_model::Layout;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};

use crate::bench::bench;
use crate::existing::project::docker;
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

const RECORDS: i64 = 20_000;
const WAIT: Duration = Duration::from_secs(30);

/// The number before `unit` in the perf test's last line.
fn figure(output: &str, unit: &str) -> f64 {
    let (before, _) = output.rsplit_once(unit).expect(output);
    before.rsplit(' ').next().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn both_add_the_same_offsets_at_the_same_rate_and_median() {
    let _turn = support::alone().await;
    let mut spec = cluster_spec(KAFKA, Layout::Combined { nodes: 1 });
    spec.config
        .insert("auto.create.topics.enable".to_owned(), "true".to_owned());
    let cluster = DockerCluster::create(&spec, &run_id("perf"), &up_options())
        .await
        .unwrap();
    let bootstrap = cluster.bootstrap()[0].to_string();
    let client: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", &bootstrap)
        .set("allow.auto.create.topics", "true")
        .create()
        .unwrap();
    client.fetch_metadata(Some("orders"), WAIT).unwrap();
    support::until_served(&cluster, &"orders".into(), 1).await;
    let end_offset = || client.fetch_watermarks("orders", 0, WAIT).unwrap().1;
    let folder = tempfile::tempdir().unwrap();
    let path = folder
        .path()
        .join("client.properties")
        .display()
        .to_string();
    let shared = format!("--command-config {path} --topic orders");
    for properties in [
        "# The defaults",
        // A batch of the default size would be full before that time.
        "linger.ms=200\nbatch.size=262144",
        "acks=1\ncompression.type=gzip",
    ] {
        std::fs::write(&path, properties).unwrap();
        let start = end_offset();
        let perf_test = format!(
            "run --rm --network host --volume {path}:{path}:ro --entrypoint \
             /opt/kafka/bin/kafka-producer-perf-test.sh {} --bootstrap-server {bootstrap} {shared} \
             --num-records {RECORDS} --record-size 100 --throughput 1000",
            cluster.image()
        );
        let theirs = docker(&Vec::from_iter(perf_test.split(' ')));
        assert_eq!(end_offset(), start + RECORDS);
        let arguments = format!(
            "--bootstrap {bootstrap} {shared} --allow-writes --records {RECORDS} --size 100 --rate \
             1000 --consumers 0"
        );
        let (result, _) = bench(&Vec::from_iter(arguments.split(' ')));
        assert_eq!(end_offset(), start + 2 * RECORDS);

        let test = &result["runs"][0]["load_test"];
        let rate = test["written_per_second"].as_f64().unwrap();
        let median_ms = test["latency"]["p50_us"].as_f64().unwrap() / 1e3;
        let [their_rate, their_median_ms] =
            [" records/sec", " ms 50th"].map(|unit| figure(&theirs, unit));
        support::progress(&format!(
            "{properties:?}: {rate:.0} and {their_rate:.0} records/s, {median_ms:.1} and {their_median_ms} ms"
        ));
        assert_eq!(test["written"], RECORDS);
        assert!((rate / their_rate - 1.0).abs() < 0.03, "{theirs}");
        // The perf test measures in whole milliseconds, and sends in bursts of a few.
        assert!(
            (median_ms - their_median_ms).abs() < 3.0 + 0.1 * their_median_ms,
            "{theirs}"
        );
    }
    cluster.down().await.unwrap();
}
