//! A Kafka cluster in containers of the local engine. `run` owns it, and other modules use it as a
//! [`Cluster`].
//!
//! `up` creates a cluster and `attach` reuses a kept one. This file has the node operations and the
//! teardown.
//!
//! ```text
//! let cluster = DockerCluster::up(..).await?;      // cancelled or failed: leaves nothing
//! ... work, raced against SIGINT and SIGTERM ...
//! cluster.down().await?;                           // the orderly end; a drop without it removes the cluster too, but blocks
//! ```

mod attach;
mod container;
mod disk;
mod handle;
mod limit;
mod links;
mod logs;
mod network;
mod power_loss;
mod process;
mod recreate;
mod release;
mod requests;
mod runtime;
mod unflushed;
mod up;
mod usage;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::RwLock;

use self::handle::action_result;
use self::network::RunNetwork;
use super::daemon::Daemon;
use super::remove::{self, CleanupGuard};
use super::{
    Access, Cluster, ClusterError, GuestHost, Limits, LinkProxy, Node, NodeState, NodeUsage,
    Replacement, RunId,
};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_model::ClusterConfig;

pub(super) use handle::ContainerHandle;
pub use logs::{SavedLog, SavedLogs};
pub use requests::RequestCounts;
pub(super) use runtime::DockerRuntime;
pub use up::UpOptions;

/// A cluster in containers. It is removed when dropped, unless it is kept.
#[derive(Debug)]
pub struct DockerCluster {
    daemon: Daemon,
    run: RunId,
    image: String,
    nodes: Vec<Node>,
    is_kept: bool,
    is_reused: bool,
    /// The configuration that it was started with.
    spec: ClusterConfig,
    network: RunNetwork,
    /// The logs of nodes' replaced containers. Write-locked while a container's name passes to its
    /// replacement.
    recreated: RwLock<BTreeMap<BrokerId, logs::LogTail>>,
    proxy: Option<LinkProxy>,
    access: Access,
    cleanup: CleanupGuard,
}

impl DockerCluster {
    /// The run ID, which is part of the name of every resource.
    #[must_use]
    pub fn run_id(&self) -> &RunId {
        &self.run
    }

    /// The image that the nodes run.
    #[must_use]
    pub fn image(&self) -> &str {
        &self.image
    }

    /// A host for creating client containers that belong to this run.
    pub(crate) fn guest_host(&self) -> GuestHost {
        GuestHost::new(self.daemon.clone(), self.run.clone())
    }

    /// Whether [`Self::down`] leaves the cluster running.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.is_kept
    }

    /// Whether the cluster was reused, so that its nodes have also served earlier runs.
    pub(crate) fn is_reused(&self) -> bool {
        self.is_reused
    }

    /// The address that load clients use for each broker: its proxy if there is one, otherwise its
    /// own listener.
    #[must_use]
    pub fn load_listeners(&self) -> Vec<(BrokerId, HostPort)> {
        super::load_listeners(&self.nodes)
    }

    /// The load clients' addresses as a bootstrap list.
    #[must_use]
    pub fn load_bootstrap(&self) -> Vec<HostPort> {
        super::load_bootstrap(&self.nodes)
    }

    /// Client listeners of the initial brokers, for probes and admin requests.
    #[must_use]
    pub fn bootstrap(&self) -> Vec<HostPort> {
        super::bootstrap(&self.nodes)
    }

    /// Removes the containers, their volumes and the network, unless the cluster is kept.
    /// Idempotent.
    ///
    /// # Errors
    /// If the engine does not respond or a removal fails. The cleanup on drop then stays armed.
    pub async fn down(&self) -> Result<(), ClusterError> {
        if !self.is_kept {
            remove::run(&self.daemon, self.run.as_str()).await?;
            self.cleanup.0.disarm();
        }
        Ok(())
    }

    fn container(&self, node: BrokerId) -> Result<String, ClusterError> {
        if self.nodes.iter().any(|known| known.id == node) {
            Ok(self.run.container_name(node))
        } else {
            Err(ClusterError::NoSuchNode(node))
        }
    }

    fn handle(&self, node: BrokerId) -> Result<ContainerHandle, ClusterError> {
        Ok(ContainerHandle {
            daemon: self.daemon.clone(),
            container: self.container(node)?,
            node,
        })
    }
}

impl Cluster for DockerCluster {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn kill(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move { self.handle(node)?.kill().await }.boxed()
    }

    fn stop(&self, node: BrokerId, grace: Duration) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move { self.handle(node)?.stop(grace).await }.boxed()
    }

    fn start(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move { self.handle(node)?.start().await }.boxed()
    }

    fn replace<'a>(
        &'a self,
        node: BrokerId,
        replacement: &'a Replacement,
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.recreate(node, replacement).boxed()
    }

    fn pause(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move { self.handle(node)?.pause().await }.boxed()
    }

    fn unpause(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move { self.handle(node)?.unpause().await }.boxed()
    }

    fn disconnect(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.disconnect_node(node).boxed()
    }

    fn connect(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.reconnect_node(node).boxed()
    }

    fn is_connected(&self, node: BrokerId) -> BoxFuture<'_, Result<bool, ClusterError>> {
        self.is_on_network(node).boxed()
    }

    fn usual_limits(&self) -> Limits {
        Limits {
            cpu_thousandths: None,
            memory_bytes: Some(self.spec.memory_bytes),
        }
    }

    fn limits(&self, node: BrokerId) -> BoxFuture<'_, Result<Limits, ClusterError>> {
        self.read_limits(node).boxed()
    }

    fn limit(&self, node: BrokerId, limits: Limits) -> BoxFuture<'_, Result<(), ClusterError>> {
        self.set_limits(node, limits).boxed()
    }

    fn state(&self, node: BrokerId) -> BoxFuture<'_, Result<NodeState, ClusterError>> {
        async move {
            let _not_renaming = self.recreated.read().await;
            let state = self.handle(node)?.state().await?;
            let may_be_disconnected =
                state == NodeState::Running && self.network.disconnected().contains(&node);
            Ok(if may_be_disconnected && !self.is_on_network(node).await? {
                NodeState::Disconnected
            } else {
                state
            })
        }
        .boxed()
    }

    fn usage(&self, node: BrokerId) -> BoxFuture<'_, Result<NodeUsage, ClusterError>> {
        self.read_usage(node).boxed()
    }

    fn link_proxy(&self) -> Option<&LinkProxy> {
        self.proxy.as_ref()
    }

    fn access(&self) -> Access {
        self.access.clone()
    }

    fn zookeeper(&self) -> Vec<HostPort> {
        let servers = self.nodes.iter().filter(|_| self.spec.uses_zookeeper);
        servers
            .filter_map(|node| node.controller_listener)
            .map(HostPort::from)
            .collect()
    }

    fn cut_links<'a>(
        &'a self,
        from: BrokerId,
        to: &'a [BrokerId],
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.add_black_holes(from, to).boxed()
    }

    fn restore_links<'a>(
        &'a self,
        from: BrokerId,
        to: &'a [BrokerId],
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.remove_black_holes(from, to).boxed()
    }

    fn links_cut(&self, from: BrokerId) -> BoxFuture<'_, Result<Vec<BrokerId>, ClusterError>> {
        self.black_holes(from).boxed()
    }

    fn logs(&self, node: BrokerId) -> BoxFuture<'_, Result<Vec<u8>, ClusterError>> {
        async move {
            self.read_log(
                node,
                logs::LogRange::Last {
                    bytes: logs::LOG_BYTES_MAX,
                },
            )
            .await
            .map(|log| log.contents())
        }
        .boxed()
    }
}
