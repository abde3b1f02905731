//! A run whose properties come from files and `--set`, checked against a broker.

use crate::plans;
use crate::program::run_plan;
use crate::support;

#[tokio::test]
async fn properties_from_files_take_effect_and_the_broker_names_those_it_ignores() {
    let _turn = support::turn(1).await;
    let folder = tempfile::tempdir().unwrap();
    // Kafka 3.9 lacks the first property. The second exceeds the replication factor, which must not
    // block writes.
    std::fs::write(
        folder.path().join("server.properties"),
        "KAFKA_SHARE_COORDINATOR_THREADS=2\nmin.insync.replicas=2\n",
    )
    .unwrap();
    std::fs::write(
        folder.path().join("producer.properties"),
        include_str!("../../data/properties/producer.properties"),
    )
    .unwrap();
    let plan = plans::write(folder.path(), &plans::one_node("2s", ""));
    let brokers = "cluster.config-file=server.properties";
    let producers = "producers.lone.config-file=producer.properties";
    let results = run_plan(
        &plan,
        &["--kafka", "3.9.2", "--set", brokers, "--set", producers],
    );
    results.assert_all_acknowledged("lone");
    let warnings = results.run["warnings"].to_string();
    assert!(
        warnings.contains("broker 1 (Kafka 3.9.2) does not know `share.coordinator.threads`"),
        "{warnings}"
    );
    assert_eq!(warnings.matches("does not know").count(), 1, "{warnings}");
    let stored = results.text("run.json") + &results.text("facts.jsonl");
    assert!(stored.contains("compression.codec=LZ4") && !stored.contains("made-up"));
}
