//! Clusters of several nodes on the host's network.

use chaos_cluster::DockerCluster;
use chaos_model::{ClusterConfig, Layout, NetworkMode};

use crate::cluster::{THREE_NODES, down};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

#[tokio::test(flavor = "multi_thread")]
async fn the_hosts_network_needs_no_published_ports() {
    let _turn = support::turn(3).await;
    for layout in [
        THREE_NODES,
        Layout::Dedicated {
            brokers: 1,
            controllers: 1,
        },
    ] {
        let spec = ClusterConfig {
            network: NetworkMode::Host,
            ..cluster_spec(KAFKA, layout)
        };
        let cluster = DockerCluster::create(&spec, &run_id("host"), &up_options())
            .await
            .unwrap();
        down(&cluster).await;
    }
}
