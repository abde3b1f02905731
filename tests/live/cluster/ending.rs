//! Failed or cancelled starts leave nothing behind.

use std::net::TcpListener;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chaos_cluster::daemon::Daemon;
use chaos_cluster::{ClusterError, DockerCluster, Progress, UpOptions, inventory};
use chaos_common::ids::BrokerId;
use chaos_model::{ClusterConfig, NetworkMode};
use tokio::sync::Notify;

use super::{ONE_NODE, THREE_NODES, assert_nothing_left, down};
use crate::program::{chaos, signal};
use crate::support::{self, KAFKA, cluster_spec, run_id, up_options};

/// Options that bind the first chosen port, once, after it was found to be free.
fn port_stealing_options(stolen: &Arc<Mutex<Option<TcpListener>>>) -> UpOptions {
    let stolen = Arc::clone(stolen);
    let progress = move |progress: Progress| {
        eprintln!("{progress}");
        let mut stolen = stolen.lock().unwrap();
        if let (Progress::PortsChosen { ports }, None) = (&progress, &*stolen) {
            *stolen = Some(TcpListener::bind(("127.0.0.1", ports[0])).unwrap());
        }
    };
    UpOptions {
        progress: Arc::new(progress),
        ..up_options()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_exits_during_startup_is_reported_with_its_last_output() {
    let _turn = support::turn(1).await;
    let mut spec = cluster_spec(KAFKA, ONE_NODE);
    spec.config.insert("num.io.threads".into(), "many".into());
    let run = run_id("broken");
    let folder = tempfile::tempdir().unwrap();
    let options = UpOptions {
        logs_on_failure: Some(folder.path().to_owned()),
        ..up_options()
    };
    let error = DockerCluster::create(&spec, &run, &options)
        .await
        .unwrap_err();
    assert!(
        matches!(
            error,
            ClusterError::NodeEnded {
                node: BrokerId(1),
                ..
            }
        ),
        "{error}"
    );
    assert!(error.to_string().contains("num.io.threads"), "{error}");
    let log = folder.path().join("broker-1.log");
    assert!(
        std::fs::read_to_string(&log)
            .unwrap()
            .contains("num.io.threads")
    );
    assert_eq!(
        std::os::unix::fs::MetadataExt::mode(&log.metadata().unwrap()) & 0o777,
        0o600
    );
    assert_nothing_left(run.as_str()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_image_is_reported_with_the_command_that_builds_it() {
    let _turn = support::turn(1).await;
    let options = UpOptions {
        pull_within: Duration::from_secs(5),
        ..up_options()
    };
    let error = DockerCluster::create(&cluster_spec("0.0.1", ONE_NODE), &run_id("image"), &options)
        .await
        .unwrap_err();
    assert!(
        matches!(error, ClusterError::ImageMissing { .. }),
        "{error}"
    );
    assert!(
        error.to_string().contains("chaos setup --kafka 0.0.1"),
        "{error}"
    );
}

/// The ID of the run that a process is starting, once its first container exists.
pub(crate) async fn run_owned_by(pid: u32) -> String {
    let daemon = Daemon::connect().await.unwrap();
    for _ in 0..1_200 {
        let runs = inventory::all(&daemon).await.unwrap();
        let mut owned = runs
            .into_iter()
            .filter(|(_, objects)| objects.owner().is_some_and(|owner| owner.pid == pid));
        if let Some((run, _)) = owned.find(|(_, objects)| !objects.containers.is_empty()) {
            return run;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("process {pid} has made no container within 60 s");
}

mod full {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_signal_while_starting_leaves_nothing() {
        let _turn = support::turn(1).await;
        for name in ["INT", "TERM"] {
            let child = chaos(&["cluster", "up", "--kafka", KAFKA])
                .stdout(Stdio::null())
                .spawn()
                .unwrap();
            let run = run_owned_by(child.id()).await;
            signal(&child, name);
            let output = child.wait_with_output().unwrap();
            assert_eq!(output.status.code(), Some(130), "{name}");
            assert_nothing_left(&run).await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_port_that_is_taken_in_the_last_moment_is_replaced() {
        let _turn = support::turn(1).await;
        for network in [NetworkMode::Bridge, NetworkMode::Host] {
            let stolen = Arc::new(Mutex::new(None));
            let spec = ClusterConfig {
                network,
                ..cluster_spec(KAFKA, ONE_NODE)
            };
            let cluster =
                DockerCluster::create(&spec, &run_id("port"), &port_stealing_options(&stolen))
                    .await
                    .unwrap();
            let taken = stolen
                .lock()
                .unwrap()
                .as_ref()
                .unwrap()
                .local_addr()
                .unwrap()
                .port();
            assert_ne!(cluster.bootstrap()[0].port, taken, "{network:?}");
            down(&cluster).await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_cancelled_start_leaves_nothing() {
        let _turn = support::turn(1).await;
        let spec = cluster_spec(KAFKA, THREE_NODES);
        let run = run_id("cancelled");
        let stages: [fn(&Progress) -> bool; 3] = [
            |progress| matches!(progress, Progress::PortsChosen { .. }),
            |progress| matches!(progress, Progress::Started { .. }),
            |progress| matches!(progress, Progress::Waiting { .. }),
        ];
        for is_stage in stages {
            let reached = Arc::new(Notify::new());
            let notify = Arc::clone(&reached);
            let progress = move |progress: Progress| {
                if is_stage(&progress) {
                    notify.notify_one();
                }
            };
            let options = UpOptions {
                progress: Arc::new(progress),
                ..up_options()
            };
            tokio::select! {
                () = reached.notified() => {}
                ended = DockerCluster::create(&spec, &run, &options) => panic!(
                    "the start skipped a stage: {ended:?}"
                ),
            }
            assert_nothing_left(run.as_str()).await;
        }
    }
}
