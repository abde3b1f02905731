//! Where Kafka runs: a [`Runtime`] starts or attaches to a cluster, and the resulting
//! [`Deployment`] lasts until teardown.
//!
//! `run` sees clusters only through these traits. Node actions are in the supertrait [`Cluster`];
//! `docker::runtime` implements both.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::existing::GroupJournal;
use super::{Cluster, ClusterError, GuestHost, RunId, SavedLogs, UpOptions};
use chaos_common::ids::{BrokerId, HostPort, TopicName};
use chaos_model::{ClusterConfig, NodeAction};

/// The runtime of `chaos run` and `chaos compare`.
pub const DEFAULT: &dyn Runtime = &super::docker::DockerRuntime;

/// An operation in progress. Dropping it cancels it.
pub type Operation<'a, T> = BoxFuture<'a, Result<T, ClusterError>>;

/// Something that a plan may need and a runtime may lack. Its text completes "the plan needs to".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Capability {
    #[error("stop and start nodes")]
    Restart,
    #[error("pause nodes")]
    Pause,
    #[error("disconnect nodes from their network")]
    Disconnect,
    #[error("limit the CPU or memory of nodes")]
    Limit,
    #[error("add brokers")]
    AddBroker,
    #[error("cut links between nodes")]
    NodeLinks,
    #[error("inject faults between clients and brokers")]
    ClientLinks,
    #[error("run clients in containers")]
    ClientContainers,
    #[error("upgrade nodes")]
    Upgrade,
    #[error("change feature levels")]
    Features,
    #[error("replace brokers")]
    Replace,
    #[error("move brokers to new addresses")]
    NewAddress,
    #[error("change ACLs")]
    Acls,
    #[error("cut the logs of brokers")]
    PowerLoss,
    #[error("change the quotas of all clients")]
    Quotas,
    #[error("slow the links between brokers")]
    SlowLinks,
    #[error("slow the disks of nodes")]
    SlowDisk,
    #[error("change the replication throttle of all brokers")]
    Throttle,
}

/// What a power loss has removed from a node's logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Truncation {
    pub bytes: u64,
    pub partitions: usize,
}

impl Capability {
    pub fn requires_kraft(self) -> bool {
        matches!(
            self,
            Self::Upgrade | Self::Features | Self::Replace | Self::NewAddress | Self::Acls
        )
    }
}

pub trait Runtime: Send + Sync {
    /// Whether its cluster for `spec` would have a capability. Does no I/O.
    fn supports(&self, spec: &ClusterConfig, capability: Capability) -> bool;
    /// Fails if this machine lacks what a supported capability needs.
    fn check_machine(&self, _: Capability) -> Operation<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// Starts a cluster and waits until it is ready. Leaves nothing behind if it fails or is
    /// cancelled.
    fn start<'a>(
        &'a self,
        spec: &'a ClusterConfig,
        run: &'a RunId,
        options: &'a UpOptions,
    ) -> Operation<'a, Arc<dyn Deployment>>;
    /// Attaches to a running cluster that matches `spec`, if there is one, and waits until it is
    /// ready.
    fn attach<'a>(
        &'a self,
        spec: &'a ClusterConfig,
        options: &'a UpOptions,
    ) -> Operation<'a, Option<Arc<dyn Deployment>>>;
    /// The total and the free bytes of the disk that the brokers of a new cluster would share, if
    /// they can be read.
    fn volume(&self) -> BoxFuture<'_, Option<(u64, u64)>> {
        Box::pin(async { None })
    }
}

/// A running cluster, as its owner sees it. Dropping it must clean up whatever [`Self::teardown`]
/// has not.
pub trait Deployment: Cluster {
    /// Whether it has a capability. Does no I/O.
    fn supports(&self, capability: Capability) -> bool;
    /// Its entries for `versions` in `run.json`.
    fn versions(&self) -> Vec<(String, String)>;
    fn warnings(&self) -> Vec<String> {
        Vec::new()
    }
    /// The nodes that a kill can only send SIGTERM first.
    fn unkillable_nodes(&self) -> Vec<BrokerId> {
        Vec::new()
    }
    /// Lines that say which cluster and nodes the run acts on, if chaos did not start them.
    fn topology(&self) -> Vec<String> {
        Vec::new()
    }
    /// Whether the run changes brokers that others use.
    fn needs_lease(&self) -> bool {
        false
    }
    /// Keeps other runs from changing those brokers until [`Self::teardown`]. Fails if one is doing
    /// that.
    fn take_lease(&self) -> Operation<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// Once the run has the lease, returns the reason if its faults must be undone at once.
    fn until_unsafe(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { None })
    }
    /// Verifies that the nodes which the plan may act on belong to this cluster. [`Self::teardown`]
    /// removes what it leaves behind.
    fn identify_nodes(&self) -> Operation<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// Returns the reason once the cluster has stopped responding without a fault of the run.
    /// `None`: its nodes are observed directly.
    fn until_lost(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { None })
    }
    /// `None` if chaos has started the cluster.
    fn group_journal(&self) -> Option<GroupJournal> {
        None
    }
    /// How long a new connection to a healthy broker takes, where the network makes that
    /// noticeable.
    fn connect_time(&self) -> Duration {
        Duration::ZERO
    }
    /// Called before every kill, stop and pause. Waits until the cluster can spare the node, or
    /// rejects the fault.
    fn admit_fault(&self, _: BrokerId, _: NodeAction) -> Operation<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// Whether a node that others use has a fault of the run, or is not back from one.
    fn has_unrepaired_node(&self) -> bool {
        false
    }
    /// Called while a repaired node is not serving. Returns whether the repair is repeated, so that
    /// an exit during start-up is not final.
    fn repeat_repair(&self, _: BrokerId) -> Operation<'_, bool> {
        Box::pin(async { Ok(false) })
    }
    /// Called once a repaired node is serving. Fails until the cluster confirms that.
    fn confirm_repair(&self, _: BrokerId) -> Operation<'_, ()> {
        Box::pin(async { Ok(()) })
    }
    /// Cuts the unflushed tail of each partition log of a node that is down, except in the
    /// `flushed` topics.
    fn truncate_unflushed<'a>(
        &'a self,
        _: BrokerId,
        _flushed: &'a BTreeSet<TopicName>,
    ) -> Operation<'a, Truncation> {
        Box::pin(async { Err(ClusterError::Unsupported(Capability::PowerLoss.to_string())) })
    }
    /// The proxy between the brokers; `None` without [`Capability::SlowLinks`].
    fn replication_proxy(&self) -> Option<&super::LinkProxy> {
        None
    }

    /// Limits a running node's reads and writes to this many bytes per second, or lifts the limit.
    fn limit_disk(&self, _: BrokerId, _rate: Option<u64>) -> Operation<'_, ()> {
        Box::pin(async { Err(ClusterError::Unsupported(Capability::SlowDisk.to_string())) })
    }

    /// Writes this many bytes to a node's disk, past the page cache, and removes them again.
    fn write_to_disk(&self, _: BrokerId, _bytes: u64) -> Operation<'_, ()> {
        Box::pin(async { Err(ClusterError::Unsupported(Capability::SlowDisk.to_string())) })
    }

    /// Where client containers run; `None` without [`Capability::ClientContainers`].
    fn guests(&self) -> Option<GuestHost>;
    /// The id under which it outlives this process, if it does.
    fn kept_as(&self) -> Option<&RunId>;
    /// Whether it stays in use after the run, so that every fault must be undone.
    fn outlives_run(&self) -> bool {
        self.kept_as().is_some()
    }
    /// Where to ask for Metadata now, if others can replace the brokers of [`Cluster::nodes`].
    fn current_servers(&self) -> Option<Vec<HostPort>> {
        None
    }
    /// Controller listeners that [`Cluster::nodes`] does not list, because their node IDs are
    /// unknown.
    fn other_controllers(&self) -> &[HostPort] {
        &[]
    }
    /// Whether it was attached to, so that its logs include earlier runs.
    fn is_attached(&self) -> bool;
    /// Undoes the faults of an earlier run and waits until the cluster is ready.
    fn reset<'a>(&'a self, spec: &'a ClusterConfig, options: &'a UpOptions) -> Operation<'a, ()>;
    /// The end of each node's log, if chaos has started the nodes.
    fn recent_logs(&self) -> BoxFuture<'_, Vec<(BrokerId, String)>> {
        Box::pin(async { Vec::new() })
    }
    fn collect_logs<'a>(&'a self, folder: &'a Path) -> Operation<'a, SavedLogs>;
    /// Removes what the runtime created, unless the cluster is kept. Idempotent.
    fn teardown(&self) -> Operation<'_, ()>;
}
