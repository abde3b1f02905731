//! `chaos bench` against a real broker. Each expected value comes from the broker, through another
//! client.

use std::collections::BTreeMap;
use std::process::Output;
use std::time::Duration;

use chaos_cluster::DockerCluster;
use chaos_model::Layout;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use serde_json::Value;
use tempfile::TempDir;

use crate::existing::project::Project;
use crate::program::chaos;
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

/// The results are in `out` of the directory.
pub(crate) fn output(arguments: &[&str]) -> (Output, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    (
        chaos(&["bench", "--json", "--out", "out"])
            .args(arguments)
            .current_dir(&folder)
            .output()
            .unwrap(),
        folder,
    )
}

pub(crate) fn bench(arguments: &[&str]) -> (Value, TempDir) {
    let (output, folder) = output(arguments);
    assert!(
        output.status.success(),
        "{arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    (serde_json::from_slice(&output.stdout).unwrap(), folder)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_topic_is_written_only_with_permission_and_read_without_a_commit() {
    let _turn = support::turn(1).await;
    let mut spec = cluster_spec(KAFKA, Layout::Combined { nodes: 1 });
    spec.config
        .insert("auto.create.topics.enable".to_owned(), "true".to_owned());
    let cluster = DockerCluster::create(&spec, &run_id("bench"), &up_options())
        .await
        .unwrap();
    let bootstrap = cluster.bootstrap()[0].to_string();
    let on = ["--bootstrap", &bootstrap, "--topic", "orders"];
    let wait = Duration::from_secs(30);
    let write = [
        &on[..],
        &["--records", "2001", "--size", "200", "--producers", "2"],
    ]
    .concat();
    let allowed = [&write[..], &["--allow-writes"]].concat();
    for (arguments, reason) in [
        (&write, "add --allow-writes"),
        (&allowed, "the cluster has no topic `orders`"),
    ] {
        let refused = output(arguments).0;
        assert!(
            refused.status.code() == Some(2)
                && String::from_utf8_lossy(&refused.stderr).contains(reason),
            "{refused:?}"
        );
    }
    let client: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", &bootstrap)
        .set("allow.auto.create.topics", "true")
        .create()
        .unwrap();
    client.fetch_metadata(Some("orders"), wait).unwrap();
    support::until_served(&cluster, &"orders".into(), 1).await;

    bench(&allowed);
    assert_eq!(
        client.fetch_watermarks("orders", 0, wait).unwrap(),
        (0, 2_001)
    );
    let (read, _) = bench(&[&on[..], &["--producers", "0", "--groups", "2"]].concat());
    let drained = &read["runs"][0]["backlogs"][0]["drained"];
    assert_eq!(
        (drained["records"].as_u64(), drained["bytes"].as_u64()),
        (Some(2 * 2_001), Some(2 * 2_001 * 200))
    );

    // The broker drops a record above its limit of 1 MiB, which acks=0 hides from the producer.
    let without_acks = |size| {
        let options = "--allow-writes --records 5 -X acks=0 -X max.request.size=5000000 --size";
        let arguments = [&on[..], &Vec::from_iter(options.split(' ')), &[size]].concat();
        let (output, _) = output(&arguments);
        let result: Value = serde_json::from_slice(&output.stdout).unwrap();
        let (_, end) = client.fetch_watermarks("orders", 0, wait).unwrap();
        (
            output.status.code(),
            result["runs"][0]["acknowledged"].as_u64(),
            end,
        )
    };
    assert_eq!(without_acks("1100000"), (Some(1), Some(0), 2_001));
    assert_eq!(without_acks("200"), (Some(0), Some(5), 2_006));
    let topics = Vec::from_iter(
        client
            .fetch_metadata(None, wait)
            .unwrap()
            .topics()
            .iter()
            .map(|topic| topic.name().to_owned()),
    );
    assert_eq!(
        topics,
        ["orders"],
        "a commit would have created __consumer_offsets"
    );
    cluster.down().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_load_stays_on_between_runs_and_the_cluster_keeps_nothing() {
    let _turn = support::turn(2).await;
    let project = Project::start(1).await;
    let before = project.state().await;
    // Single records keep the load light, and these options leave nothing to tune.
    let light = "--producers 1 --consumers 1 --partitions 1 -X batch.size=1 -X \
                 buffer.memory=100000 -X max.in.flight.requests.per.connection=1";
    let output = project
        .chaos(&format!(
            "bench --json --out out --rate max --set phases.warmup=1s {light}"
        ))
        .output()
        .unwrap();
    project.assert_state(&before).await;
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    let runs = result["runs"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(runs.iter().map(|run| &run["is_continuous"])),
        [false, true],
        "{result:#}"
    );
    let test = &runs[1]["load_test"];
    let [from, seconds] = ["from_second", "seconds"].map(|field| test[field].as_f64().unwrap());
    let mut table =
        csv::Reader::from_path(project.folder.path().join("out/runs/02/seconds.csv")).unwrap();
    let rows = table
        .deserialize::<BTreeMap<String, String>>()
        .map(Result::unwrap);
    let rows = rows.map(|row| ["second", "ok"].map(|column| row[column].parse::<f64>().unwrap()));
    let written: f64 = rows
        .filter(|[second, _]| (from..from + seconds).contains(second))
        .map(|[_, ok]| ok)
        .sum();
    assert!(
        written > 0.0
            && (written / seconds - test["written_per_second"].as_f64().unwrap()).abs() < 1e-6,
        "{test}"
    );
}
