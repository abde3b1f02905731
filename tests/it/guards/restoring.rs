//! What the end of a run and `chaos clean` undo, and how they cope with a repair that fails.

use std::fs;

use super::matrix::{Cluster, Started, State, until};
use super::with_cluster;

/// The node's `start` counts its attempts, and exits with the code in the file `broken`.
const NODES: &str = r#"[[node]]
id = 0
stop = ["touch", "down-0"]
start = ["sh", "-c", "echo >>attempts; if [ -e broken ]; then exit $(cat broken); fi; rm -f down-0"]
"#;

fn journals(cluster: Cluster<'_>) -> String {
    let files = fs::read_dir(cluster.folder.join("chaos/journal")).unwrap();
    files
        .filter_map(|file| fs::read_to_string(file.unwrap().path()).ok())
        .collect()
}

fn attempts(cluster: Cluster<'_>) -> usize {
    fs::read(cluster.folder.join("attempts")).map_or(0, |lines| lines.len())
}

/// Broker 0 is to be down for this long, and the run to last for another 30 minutes.
fn start_with_broken_repair(cluster: Cluster<'_>, down: &str, exit_code: &str) -> Started {
    fs::write(cluster.folder.join("nodes.toml"), NODES).unwrap();
    fs::write(cluster.folder.join("broken"), exit_code).unwrap();
    let plan = fs::read_to_string(cluster.folder.join("restart.toml"))
        .unwrap()
        .replace("down = '5m'", &format!("down = '{down}'"))
        .replace("recovery = '0s'", "recovery = '30m'");
    fs::write(cluster.folder.join("repair.toml"), plan).unwrap();
    cluster.start("run repair.toml {faults} --out repair")
}

#[tokio::test]
async fn only_the_runs_transactions_and_members_are_ended() {
    with_cluster(State::Healthy, async |cluster| {
        cluster.check_transactions_and_members_are_ended().await;
        assert_eq!(journals(cluster), "");
    })
    .await;
}

#[tokio::test]
async fn brokers_that_list_no_transactions_are_restored_from_the_journal() {
    with_cluster(State::Healthy, async |cluster| {
        fs::write(cluster.folder.join("old-apis"), "").unwrap();
        cluster.check_transactions_and_members_are_ended().await;
        assert_eq!(journals(cluster), "");
    })
    .await;
}

#[tokio::test]
async fn a_transaction_that_may_not_be_aborted_is_an_error_and_keeps_the_journal() {
    with_cluster(State::Healthy, async |cluster| {
        let before = cluster.prepare().await;
        let mut run = cluster.start_with_transaction_and_member().await;
        let acls = cluster.folder.join("acls");
        fs::write(&acls, "topic:Delete group:Read group:Delete").unwrap();
        run.signal("INT");
        run.assert_end(Some(3), "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
            .await;
        fs::remove_file(acls).unwrap();
        cluster
            .start("clean")
            .assert_end(
                Some(0),
                "aborting 1 transaction, and deleting 0 topics and 0 groups",
            )
            .await;
        cluster.until_restored(&before).await;
    })
    .await;
}

#[tokio::test]
async fn a_failed_repair_ends_the_run_as_an_environment_error_and_is_retried() {
    with_cluster(State::Healthy, async |cluster| {
        let before = cluster.prepare().await;
        let mut run = start_with_broken_repair(cluster, "0s", "1");
        until("retries", async || attempts(cluster) >= 4).await;
        assert!(journals(cluster).contains(r#""action": "stop""#));
        fs::remove_file(cluster.folder.join("broken")).unwrap();
        run.assert_end(Some(3), "a fault was not undone in time")
            .await;
        cluster.until_restored(&before).await;
        assert_eq!(journals(cluster), "");
        let results = fs::read(cluster.folder.join("repair/run.json")).unwrap();
        let results: serde_json::Value = serde_json::from_slice(&results).unwrap();
        assert_eq!(results["verdict"], "INTERRUPTED");
    })
    .await;
}

#[tokio::test]
async fn a_repair_that_fails_after_a_signal_is_retried() {
    with_cluster(State::Healthy, async |cluster| {
        let before = cluster.prepare().await;
        let mut run = start_with_broken_repair(cluster, "30m", "1");
        until("the fault", async || cluster.folder.join("down-0").exists()).await;
        run.signal("TERM");
        until("retries", async || attempts(cluster) >= 4).await;
        fs::remove_file(cluster.folder.join("broken")).unwrap();
        run.assert_end(Some(130), "another attempt has succeeded")
            .await;
        cluster.until_restored(&before).await;
    })
    .await;
}

#[tokio::test]
async fn a_denied_repair_is_final_and_stays_in_the_journal() {
    with_cluster(State::Healthy, async |cluster| {
        let before = cluster.prepare().await;
        let mut run = start_with_broken_repair(cluster, "0s", "77");
        run.assert_end(Some(3), "by hand: start node 0").await;
        assert_eq!(attempts(cluster), 1);
        fs::remove_file(cluster.folder.join("broken")).unwrap();
        cluster
            .start("clean")
            .assert_end(Some(0), "undoing the stop of node 0")
            .await;
        cluster.until_restored(&before).await;
    })
    .await;
}
