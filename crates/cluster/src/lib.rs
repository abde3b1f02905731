//! Kafka nodes in containers: starting and removing a cluster, and actions on single nodes.
//!
//! `steps` uses [`Cluster`], and `run` uses `runtime`.
//!
//! ```text
//! docker (up, attach, one node, logs) -> ready
//!    |                                     \-> kafka::admin
//!    |-> properties, ports, subnet, image, labels, owner   node configuration and resource labels
//!    |-> remove <- janitor                            teardown, emergency cleanup and removal of orphans
//!    |-> security                                     certificates and passwords, if the plan needs them
//!    |-> proxy                                        the proxy between clients and brokers, for client link faults
//!    |-> guest                                        client containers
//!    \-> daemon, inventory                            the container engine and its labelled resources
//! existing (survey, control, journal, restore)         a cluster that chaos did not start
//! ```
//!
//! `confinement` has the rules for a program's connections, and the process that applies them.
//!
//! It uses `common`, `embedded`, `kafka` and `model`, and records nothing itself.

mod address;
pub mod compose;
pub mod confinement;
pub mod daemon;
pub(crate) mod docker;
mod error;
mod exec;
pub mod existing;
#[cfg(test)]
mod fake;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod guest;
pub mod image;
pub mod inventory;
pub mod janitor;
pub mod java_image;
pub mod kubernetes;
pub mod labels;
mod limits;
pub mod owner;
pub mod ports;
pub mod process_usage;
mod progress;
mod properties;
pub mod proxy;
mod reach;
mod ready;
pub mod remove;
pub mod runtime;
mod security;
pub mod sources;
mod subnet;
pub mod temporary;
mod zookeeper;

pub use docker::RequestCounts;
pub use docker::{DockerCluster, UpOptions};
pub use docker::{SavedLog, SavedLogs};
pub use error::ClusterError;
pub use guest::GuestHost;
pub use labels::RunId;
pub use limits::Limits;
pub use progress::{Progress, ProgressFn};
pub use properties::ports_needed;
pub use proxy::LinkProxy;
pub use proxy::PROBE_CLIENT_SUFFIX;
pub use security::Access;
pub use security::AccessParts;

use std::fmt::Debug;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;

use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::admin::ConfigChange;
use chaos_model::Release;

/// A node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// `node.id`.
    pub id: BrokerId,
    /// Whether it is a broker.
    pub is_broker: bool,
    /// Whether it votes in the metadata quorum.
    pub is_controller: bool,
    /// The listener that clients on this machine use; `None` for a dedicated controller.
    pub client_listener: Option<HostPort>,
    /// The proxy listener for load clients, if there is a proxy. The broker advertises it at the
    /// start.
    pub proxy_listener: Option<HostPort>,
    /// The controller's listener as published to this machine; `None` for a node that is broker
    /// only.
    pub controller_listener: Option<SocketAddr>,
    /// The node is not part of the cluster until a step adds it ([`NodeState::NotStarted`]).
    pub joins_later: bool,
}

impl Node {
    pub fn broker(id: BrokerId, listener: HostPort) -> Self {
        Self::of(id, Some(listener), false)
    }

    /// A node that exists from the start and has no proxy. It is a broker if it has a listener.
    fn of(id: BrokerId, client_listener: Option<HostPort>, is_controller: bool) -> Self {
        let is_broker = client_listener.is_some();
        Self {
            id,
            is_broker,
            is_controller,
            client_listener,
            proxy_listener: None,
            controller_listener: None,
            joins_later: false,
        }
    }

    /// The listener for load clients: the proxy's if there is one, else the broker's own.
    pub fn load_listener(&self) -> Option<HostPort> {
        self.proxy_listener
            .clone()
            .or_else(|| self.client_listener.clone())
    }
}

pub fn load_listeners(nodes: &[Node]) -> Vec<(BrokerId, HostPort)> {
    let listener = |node: &Node| Some((node.id, node.load_listener()?));
    nodes
        .iter()
        .filter(|node| !node.joins_later)
        .filter_map(listener)
        .collect()
}

/// [`load_listeners`] as a bootstrap list.
pub fn load_bootstrap(nodes: &[Node]) -> Vec<HostPort> {
    load_listeners(nodes)
        .into_iter()
        .map(|(_, listener)| listener)
        .collect()
}

/// The initial brokers' own client listeners, for probes and admin requests.
pub fn bootstrap(nodes: &[Node]) -> Vec<HostPort> {
    nodes
        .iter()
        .filter(|node| !node.joins_later)
        .filter_map(|node| node.client_listener.clone())
        .collect()
}

/// A node's state according to the container engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// Its process runs.
    Running,
    /// Its process is frozen, whether or not it is connected to its network.
    Paused,
    /// Its process has ended.
    Exited {
        /// The exit code: 137 after SIGKILL, 143 after SIGTERM.
        code: i64,
    },
    /// Its process runs, but is on no network.
    Disconnected,
    /// Its process has never run: a broker that a step will add.
    NotStarted,
    /// There is no such container.
    Absent,
}

/// A node's resource usage. Unavailable values are `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeUsage {
    /// CPU time since the node was started.
    pub cpu_us_total: Option<u64>,
    /// Resident memory of its process. If only the container engine has data, the cgroup's memory
    /// without inactive file pages.
    pub memory_bytes: Option<u64>,
    /// Bytes received since the cluster was created.
    pub rx_bytes_total: Option<u64>,
    /// Bytes sent since the cluster was created.
    pub tx_bytes_total: Option<u64>,
}

/// How a node differs from the one that it replaces. It keeps its ID and properties.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replacement {
    /// `None`: the same image.
    pub release: Option<Release>,
    pub has_empty_disk: bool,
    pub has_new_address: bool,
}

/// A cluster whose nodes can be faulted and restored individually. Each action returns once the
/// engine has acknowledged it; use [`Cluster::state`] to check that it took effect.
pub trait Cluster: Debug + Send + Sync {
    /// Its nodes by ID, including those that steps add later.
    fn nodes(&self) -> &[Node];
    /// SIGKILL to a node's process.
    fn kill(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// SIGTERM, then SIGKILL after `grace`; returns when the process has ended.
    fn stop(&self, node: BrokerId, grace: Duration) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// Starts a node that has ended, or has never run.
    fn start(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// How much longer than other calls [`Cluster::start`] may take, where it waits for an
    /// orchestrator.
    fn restart_time(&self) -> Duration {
        Duration::ZERO
    }
    /// How long a node may take to serve while its process runs. `None` if that process cannot be
    /// seen.
    fn boot_time_max(&self) -> Option<Duration> {
        Some(ready::BOOT_TIME_MAX)
    }
    /// Replaces a node that has ended. [`Cluster::start`] starts the replacement.
    fn replace<'a>(
        &'a self,
        _node: BrokerId,
        _replacement: &'a Replacement,
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(async {
            Err(ClusterError::Unsupported(
                runtime::Capability::Replace.to_string(),
            ))
        })
    }
    /// Freezes a node's processes.
    fn pause(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// Resumes a node's frozen processes.
    fn unpause(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// Disconnects a node from its network. Its processes keep running but are unreachable.
    fn disconnect(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// Reconnects a node with the same address and name.
    fn connect(&self, node: BrokerId) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// Whether a node is connected to its network, regardless of its process's state.
    fn is_connected(&self, node: BrokerId) -> BoxFuture<'_, Result<bool, ClusterError>>;
    /// The limits that nodes start with.
    fn usual_limits(&self) -> Limits;
    /// A node's current limits according to the engine.
    fn limits(&self, node: BrokerId) -> BoxFuture<'_, Result<Limits, ClusterError>>;
    /// Sets a node's limits, regardless of its process's state.
    fn limit(&self, node: BrokerId, limits: Limits) -> BoxFuture<'_, Result<(), ClusterError>>;
    /// A node's current state according to the engine.
    fn state(&self, node: BrokerId) -> BoxFuture<'_, Result<NodeState, ClusterError>>;
    /// Drops all packets from `from` to the nodes in `to`, also on open connections.
    fn cut_links<'a>(
        &'a self,
        from: BrokerId,
        to: &'a [BrokerId],
    ) -> BoxFuture<'a, Result<(), ClusterError>>;
    /// Restores the links from `from` to the nodes in `to`. Links that are not cut are ignored.
    fn restore_links<'a>(
        &'a self,
        from: BrokerId,
        to: &'a [BrokerId],
    ) -> BoxFuture<'a, Result<(), ClusterError>>;
    /// The nodes to which `from` drops all packets, according to its kernel.
    fn links_cut(&self, from: BrokerId) -> BoxFuture<'_, Result<Vec<BrokerId>, ClusterError>>;
    /// The proxy between clients and brokers, if any.
    fn link_proxy(&self) -> Option<&LinkProxy>;
    /// Whether it is the user's, and not one that chaos has started.
    fn is_existing(&self) -> bool {
        false
    }
    /// The security settings for clients on this machine.
    fn access(&self) -> Access {
        Access::default()
    }
    /// Whether [`Cluster::state`] observes the node's process. If not, it only repeats what was
    /// last done to the node.
    fn observes_process(&self, _node: BrokerId) -> bool {
        true
    }
    /// Called before a broker's properties change, with the change that restores them.
    ///
    /// # Errors
    /// If that cannot be recorded. The properties must then stay as they are.
    fn before_config_change(
        &self,
        _broker: BrokerId,
        _restore: &ConfigChange,
    ) -> Result<(), ClusterError> {
        Ok(())
    }
    /// The client ports of its ZooKeeper servers, which are the `controller_listener`s of their
    /// nodes. Empty in KRaft mode.
    fn zookeeper(&self) -> Vec<HostPort> {
        Vec::new()
    }
    /// A node's resource usage.
    fn usage(&self, node: BrokerId) -> BoxFuture<'_, Result<NodeUsage, ClusterError>>;
    /// A node's log (standard output and error) since its container was created.
    fn logs(&self, node: BrokerId) -> BoxFuture<'_, Result<Vec<u8>, ClusterError>>;
}
