//! Clusters on a real container engine: start, readiness, node operations, and removal without
//! leftovers.

pub(crate) mod ending;
mod links;
mod nodes;

use std::time::Duration;

use chaos_cluster::daemon::Daemon;
use chaos_cluster::{Cluster, DockerCluster, NodeState, inventory};
use chaos_common::ids::BrokerId;
use chaos_model::Layout;

pub(crate) const ONE_NODE: Layout = Layout::Combined { nodes: 1 };
pub(crate) const THREE_NODES: Layout = Layout::Combined { nodes: 3 };

pub(crate) async fn assert_nothing_left(run: &str) {
    let left = inventory::objects_of_run(&Daemon::connect().await.unwrap(), run)
        .await
        .unwrap();
    assert_eq!(left, inventory::RunObjects::default());
}

/// Shuts a cluster down and asserts that nothing is left.
pub(crate) async fn down(cluster: &DockerCluster) {
    cluster.down().await.unwrap();
    assert_nothing_left(cluster.run_id().as_str()).await;
}

pub(crate) async fn wait_for_exit(cluster: &DockerCluster, node: BrokerId) -> i64 {
    for _ in 0..600 {
        if let NodeState::Exited { code } = cluster.state(node).await.unwrap() {
            return code;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("node {node} has not ended within 60 s");
}
