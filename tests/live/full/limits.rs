//! A blind test of `chaos bench`: it names each planted limit, and the change that it suggests raises the throughput.

use serde_json::Value;

use crate::bench::bench;
use crate::program::chaos;
use crate::support;

const DELAY: &str = "step=[{ at = '0s', link = { from = 'clients', to = 'all', delay = '10ms' } }]";
/// Runs of one plan differ by up to a fifth.
const GAIN_MIN: f64 = 1.3;

async fn check(kind: &str, options: &str, sets: &[&str]) {
    let _turn = support::alone().await;
    let sets = sets.iter().flat_map(|set| ["--set", set]);
    let (result, folder) = bench(&Vec::from_iter(["--rate", "max"].into_iter().chain(options.split_whitespace()).chain(sets)));
    let limit = &result["limit"];
    assert_eq!((limit["kind"].as_str(), limit["is_confirmed"].as_bool()), (Some(kind), Some(true)), "{limit:#}");
    let changes = limit["changes"].as_array().unwrap().iter().flat_map(|change| ["--set", change.as_str().unwrap()]);
    let output = chaos(&["run", "out/plan.toml", "--json"]).args(changes).current_dir(&folder).output().unwrap();
    let changed: Value = serde_json::from_slice(&output.stdout).unwrap();
    let field = if kind == "consumers" { "read_per_second" } else { "written_per_second" };
    let gain = changed["load_test"][field].as_f64().unwrap() / result["runs"][0]["load_test"][field].as_f64().unwrap();
    support::progress(&format!("{kind}: {}; the suggested change gives {gain:.1} times the rate", limit["evidence"]));
    assert!(gain >= GAIN_MIN, "{gain}");
}

#[tokio::test]
async fn a_quota() {
    // Slow brokers can also take four times this quota, and the buffer empties before its records expire.
    check("quota", "--duration 22s -X buffer.memory=2000000", &["step=[{ at = '0s', quota = { produce = '100 kB/s' } }]"]).await;
}

#[tokio::test]
async fn a_brokers_cpu() {
    check("broker_cpu", "", &["cluster.nodes=1", "step=[{ at = '0s', limit = { broker = 1, cpus = 0.2 } }]"]).await;
}

#[tokio::test]
async fn a_link() {
    check("link", "", &["step=[{ at = '0s', link = { from = 'clients', to = 'all', rate = '300 kB/s' } }]"]).await;
}

#[tokio::test]
async fn the_consumers() {
    check("consumers", "-X fetch.min.bytes=50000000 -X fetch.max.wait.ms=200 -X max.partition.fetch.bytes=65536", &[]).await;
}

#[tokio::test]
async fn the_generator() {
    // The rate is so low that the broker leaves a core for a second producer.
    let sets = ["cluster.nodes=1", "producers.writer.record.compression-ratio=0.5"];
    check("generator", "--consumers 0 -X compression.type=zstd -X compression.zstd.level=18", &sets).await;
}

#[tokio::test]
async fn a_hot_partition() {
    check("hot_partition", "", &[DELAY, "producers.writer.record.keys=1000", "producers.writer.record.hot-key-ratio=0.9"]).await;
}

#[tokio::test]
async fn too_few_partitions() {
    check("few_partitions", "--partitions 1", &[DELAY]).await;
}

#[tokio::test]
async fn small_batches() {
    check("batching", "-X batch.size=2048 -X max.in.flight.requests.per.connection=1", &[]).await;
}

#[tokio::test]
async fn slow_replication() {
    check("replication", "", &["cluster.config.\"replica.fetch.min.bytes\"=50000000"]).await;
}
