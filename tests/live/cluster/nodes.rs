//! Operations on a node.

use std::time::Duration;

use chaos_cluster::{Cluster, DockerCluster, NodeState, UpOptions};
use chaos_common::clock::Clock;
use chaos_common::ids::BrokerId;
use chaos_kafka::admin::{Admin, AdminError, RpcError};
use chaos_model::ClusterConfig;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::{ONE_NODE, THREE_NODES, assert_nothing_left, wait_for_exit};
use crate::program::{KeptCluster, chaos};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

async fn restart_node_2_off_its_network(cluster: &DockerCluster) {
    let node = BrokerId(2);
    let clock = Clock::real();
    let listener = cluster.bootstrap()[1].clone();
    let admin = Admin::new(vec![], "test", clock.clone()).with_call_timeout(Duration::from_secs(2));
    let mut open = TcpStream::connect(("127.0.0.1", listener.port))
        .await
        .unwrap();
    assert!(cluster.connect(node).await.is_err(), "it is on its network");

    cluster.disconnect(node).await.unwrap();
    assert_eq!(
        (
            cluster.state(node).await.unwrap(),
            cluster.is_connected(node).await.unwrap()
        ),
        (NodeState::Disconnected, false)
    );
    assert!(
        cluster.disconnect(node).await.is_err(),
        "a second time changes nothing"
    );
    assert_eq!(
        cluster.usage(node).await.unwrap().rx_bytes_total,
        None,
        "the interface and its counts are gone"
    );
    let cut = tokio::time::timeout(support::TIMEOUT, open.read_u8()).await;
    assert!(
        cut.is_ok_and(|read| read.is_err()),
        "the engine ends connections through the published port"
    );
    let refused = admin.api_versions(&listener).await.unwrap_err();
    assert!(
        matches!(&refused, AdminError::Rpc(RpcError::Connect { .. })),
        "{refused}"
    );
    // A restarted process remains disconnected.
    cluster.kill(node).await.unwrap();
    assert_eq!(wait_for_exit(cluster, node).await, 137);
    cluster.start(node).await.unwrap();
    assert_eq!(cluster.state(node).await.unwrap(), NodeState::Disconnected);

    cluster.connect(node).await.unwrap();
    assert_eq!(
        (
            cluster.state(node).await.unwrap(),
            cluster.is_connected(node).await.unwrap()
        ),
        (NodeState::Running, true)
    );
}

async fn assert_logs_span_a_restart(cluster: &DockerCluster) {
    let folder = tempfile::tempdir().unwrap();
    let saved = cluster
        .save_logs(&folder.path().join("logs"))
        .await
        .unwrap()
        .logs;
    let names: Vec<_> = saved
        .iter()
        .map(|log| log.path.file_name().unwrap().to_str().unwrap().to_owned())
        .collect();
    assert_eq!(names, ["broker-1.log", "broker-2.log", "broker-3.log"]);
    let text = std::fs::read_to_string(&saved[0].path).unwrap();
    assert!(
        text.matches("Kafka Server started").count() >= 2,
        "the log spans both lives of the node"
    );
}

mod full {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_goes_through_its_states_and_a_panic_removes_it() {
        let _turn = support::turn(1).await;
        let run = run_id("states");
        let options = UpOptions {
            request_log: true,
            ..up_options()
        };
        let cluster = DockerCluster::create(&cluster_spec(KAFKA, ONE_NODE), &run, &options)
            .await
            .unwrap();
        let node = BrokerId(1);

        cluster.pause(node).await.unwrap();
        assert_eq!(cluster.state(node).await.unwrap(), NodeState::Paused);
        assert!(
            cluster.pause(node).await.is_err(),
            "a second pause changes nothing"
        );
        assert!(cluster.start(node).await.is_err(), "paused is not ended");
        cluster.unpause(node).await.unwrap();
        assert_eq!(cluster.state(node).await.unwrap(), NodeState::Running);
        assert!(cluster.start(node).await.is_err(), "it is already running");

        // A paused node also dies at once.
        cluster.pause(node).await.unwrap();
        cluster.kill(node).await.unwrap();
        assert_eq!(wait_for_exit(&cluster, node).await, 137);
        assert!(cluster.kill(node).await.is_err(), "it is dead already");
        assert!(
            cluster.stop(node, Duration::from_secs(5)).await.is_err(),
            "it is dead already"
        );
        cluster.start(node).await.unwrap();
        assert_eq!(cluster.state(node).await.unwrap(), NodeState::Running);

        // A node that is still formatting its storage ignores SIGTERM.
        cluster.ready(&up_options()).await.unwrap();
        cluster.stop(node, Duration::from_secs(30)).await.unwrap();
        assert_eq!(wait_for_exit(&cluster, node).await, 143);
        assert!(cluster.kill(BrokerId(9)).await.is_err());
        let log = String::from_utf8(cluster.logs(node).await.unwrap()).unwrap();
        assert!(
            log.lines()
                .any(|line| line.contains("chaos-admin") && line.contains("METADATA")),
            "the readiness check's own requests"
        );

        // A paused node is the hardest to remove.
        cluster.start(node).await.unwrap();
        cluster.pause(node).await.unwrap();
        let panicked = tokio::spawn(async move {
            let _cluster = cluster;
            panic!("as planned");
        });
        assert!(panicked.await.is_err());
        assert_nothing_left(run.as_str()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nodes_of_a_kept_cluster_keep_their_addresses_and_are_repaired_on_attach() {
        let _turn = support::turn(3).await;
        let spec = cluster_spec(KAFKA, THREE_NODES);
        // Another process creates it, because a cluster that this process owns counts as in use.
        let settings = spec
            .config
            .iter()
            .map(|(name, value)| format!("--broker-config={name}={value}"));
        let output = chaos(&["cluster", "up", "--kafka", KAFKA, "--nodes", "3"])
            .args(settings)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let cluster = DockerCluster::find_kept(&spec, &up_options())
            .await
            .unwrap()
            .expect("the kept cluster fits");
        let run = cluster.run_id().to_string();
        let listeners = cluster.bootstrap();
        let kept = KeptCluster(run.clone());
        assert!(cluster.is_kept() && listeners.len() == 3);
        assert!(
            cluster
                .nodes()
                .iter()
                .all(|node| node.is_broker && node.is_controller)
        );

        // Nodes 1 and 2 are down together and start in the other order. Addresses that followed
        // that order would break the quorum.
        cluster.kill(BrokerId(1)).await.unwrap();
        assert_eq!(wait_for_exit(&cluster, BrokerId(1)).await, 137);
        restart_node_2_off_its_network(&cluster).await;
        cluster.pause(BrokerId(3)).await.unwrap();
        drop(cluster);

        let other = ClusterConfig {
            heap_bytes: spec.heap_bytes + (1 << 20),
            ..spec.clone()
        };
        assert!(
            DockerCluster::find_kept(&other, &up_options())
                .await
                .unwrap()
                .is_none(),
            "another spec does not fit"
        );
        let again = DockerCluster::find_kept(&spec, &up_options())
            .await
            .unwrap()
            .expect("it was left as it was");
        assert_eq!(
            (again.run_id().as_str(), again.bootstrap()),
            (run.as_str(), listeners)
        );
        again.down().await.unwrap();
        for node in again.nodes() {
            assert_eq!(
                again.state(node.id).await.unwrap(),
                NodeState::Running,
                "a kept cluster is left"
            );
        }
        assert_logs_span_a_restart(&again).await;
        drop(kept);
        assert_nothing_left(&run).await;
    }
}
