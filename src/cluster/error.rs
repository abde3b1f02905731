//! What can go wrong with a cluster, told so that a person knows what to do next.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use crate::ids::BrokerId;

/// What can go wrong with a cluster. All are the environment's fault (exit code 3) unless a variant says otherwise.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The cluster has no such node.
    #[error("the cluster has no node {0}")]
    NoSuchNode(BrokerId),
    /// No container engine answers.
    #[error(
        "cannot reach a container engine at {address}: {reason}\n  start it (systemctl start docker) or set DOCKER_HOST; `chaos doctor` \
         checks the other prerequisites"
    )]
    EngineUnreachable {
        /// Where it was looked for.
        address: String,
        /// The root of what the attempt said.
        reason: String,
    },
    /// Docker's configuration does not say where the current context's engine is.
    #[error("cannot read the Docker context in {}: {reason}\n  select one with `docker context use`, or set DOCKER_HOST", path.display())]
    Context {
        /// The file that should say it.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The engine is not on this machine.
    #[error(
        "cannot use the container engine at {address}: {reason}\n  run chaos on the engine's machine, or set DOCKER_HOST to a local socket"
    )]
    RemoteEngine {
        /// Its address.
        address: String,
        /// Why it cannot be used.
        reason: &'static str,
    },
    /// The engine answered a request with an error.
    #[error("the container engine could not {doing}: {}", root_of(source.as_ref()))]
    Engine {
        /// The request, as it reads after "could not".
        doing: String,
        /// The engine's answer.
        source: Box<bollard::errors::Error>,
    },
    /// The engine did not answer a request in time.
    #[error("the container engine did not {doing} within {} s; check it with `chaos doctor`", within.as_secs())]
    EngineTooSlow {
        /// The request, as it reads after "did not".
        doing: String,
        /// The bound that passed.
        within: Duration,
    },
    /// An action on a node that its present state does not allow, or that would change nothing.
    #[error("node {node} cannot be {action}: {because}")]
    Refused {
        /// Which node.
        node: BrokerId,
        /// What was asked, as a participle ("killed").
        action: &'static str,
        /// The reason.
        because: String,
    },
    /// A command inside a node's network failed.
    #[error("`{command}` failed in the network namespace of node {node} with exit code {code}: {}", said.trim())]
    CommandFailed {
        /// Beside which node.
        node: BrokerId,
        /// The command.
        command: String,
        /// Its exit code.
        code: i64,
        /// What it printed.
        said: String,
    },
    /// There is no image of this Kafka version and no way to get one.
    #[error(
        "no image for Kafka {version}: neither apache/kafka:{version} nor chaos-kafka:{version} exists locally, and the pull failed \
         ({reason})\n  build one with: chaos setup --kafka {version}"
    )]
    ImageMissing {
        /// Kafka's version.
        version: String,
        /// Why the pull failed.
        reason: String,
    },
    /// Too few free ports in the range that clusters may use.
    #[error(
        "{wanted} free ports are needed on 127.0.0.1 between {first} and {last}, but only {found} are available\n  `chaos clean` \
         removes orphaned clusters; `chaos cluster status` lists running ones"
    )]
    NoFreePorts {
        /// How many are needed.
        wanted: usize,
        /// How many were found.
        found: usize,
        /// First port of the range.
        first: u16,
        /// Last port of the range.
        last: u16,
    },
    /// The engine gave the run's network too few addresses.
    #[error(
        "the container engine assigned {subnets} to the network {network}, but a cluster needs an IPv4 subnet of /24 or larger\n  set \
         `default-address-pools` in the container engine's configuration"
    )]
    TooFewAddresses {
        /// The network.
        network: String,
        /// What it was given.
        subnets: String,
    },
    /// Other programs took the chosen ports each time before the engine could.
    #[error("another program took the ports chosen for the cluster {attempts} times in a row; last error: {message}")]
    PortsTaken {
        /// How often other ports were tried.
        attempts: u32,
        /// What the engine or the node said.
        message: String,
    },
    /// The relay between clients and brokers could not be started.
    #[error("cannot start the proxy between clients and brokers: {source}")]
    Relay {
        /// What the system said.
        source: std::io::Error,
    },
    /// A node ended while the cluster was starting.
    #[error("node {node} exited with code {code} while the cluster was starting; its log:\n{log}")]
    NodeEnded {
        /// Which node.
        node: BrokerId,
        /// Its exit code (137 without a SIGKILL of ours: the memory limit).
        code: i64,
        /// What its log tells, indented.
        log: String,
    },
    /// The cluster did not become ready in time.
    #[error("the cluster was not ready within {} s: {missing}\nnode logs:\n{log}", within.as_secs())]
    NotReady {
        /// The bound that passed.
        within: Duration,
        /// What was still missing.
        missing: String,
        /// What the nodes' logs tell, indented.
        log: String,
    },
    /// The plan sets a property that the cluster's own wiring depends on. The plan's fault: exit code 2.
    #[error("the property `{name}` is reserved because chaos uses it to connect the nodes; remove it from [cluster] config")]
    ReservedProperty {
        /// The property.
        name: String,
    },
    /// A cluster without brokers or controllers, or larger than the engine's names and ports allow. The plan's fault: exit code 2.
    #[error(
        "cannot start a cluster of {brokers} brokers and {controllers} controllers: use at least 1 of each and at most {max} nodes in \
         total"
    )]
    BadLayout {
        /// Brokers asked for.
        brokers: usize,
        /// Controllers asked for.
        controllers: usize,
        /// The bound on all nodes.
        max: usize,
    },
    /// Something already carries this run's id. The caller's fault: exit code 2.
    #[error("a cluster for run {0} already exists; remove it with: chaos cluster down {0}")]
    RunExists(String),
    /// A run's id that cannot be part of host names. The caller's fault: exit code 2.
    #[error("`{0}` is not a valid run id: use 1 to 40 characters from a-z, 0-9 and -, beginning and ending with a letter or digit")]
    BadRunId(String),
    /// A cluster that brokers may have joined was to serve one more run. The caller's fault: exit code 2.
    #[error("cluster {0} cannot be reset because brokers may have been added, upgraded or moved; use a new cluster for each run")]
    NotAsStarted(String),
    /// Certificates or a password that the cluster needs are not to be had.
    #[error("cannot set up the cluster's {what}: {reason}")]
    Secret {
        /// Which.
        what: &'static str,
        /// Why not.
        reason: String,
    },
    /// A cluster was to be kept whose secrets go with this process. The caller's fault: exit code 2.
    #[error("a cluster with [cluster.security] cannot be kept: only the process that starts it has its passwords and keys")]
    SecuredCannotStay,
    /// A file of this machine that the cluster needs could not be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// Which file.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// Containers of a run lack labels that this version of chaos writes.
    #[error(
        "container {container} carries the label of run {run}, but its label {label} is missing or unreadable; remove it with: chaos cluster down {run}"
    )]
    BadLabels {
        /// The run.
        run: String,
        /// Its container.
        container: String,
        /// The label that cannot be read.
        label: &'static str,
    },
    /// Something was still there after the last attempt to remove it.
    #[error("some resources of run {run} could not be removed within {} s: {left}\n  \
             try again with: chaos cluster down {run}", within.as_secs())]
    NotRemoved {
        /// The run.
        run: String,
        /// What is left.
        left: String,
        /// The bound that passed.
        within: Duration,
    },
    /// The plan needs something that its runtime or cluster cannot do. The plan's fault: exit code 2.
    #[error("the plan needs to {0}, which this cluster does not support; change the plan or use another cluster")]
    Unsupported(String),
    /// A cluster that chaos did not start cannot be reached, used or restored.
    #[error("{reason}")]
    #[non_exhaustive]
    Existing {
        /// What happened, and what to do.
        reason: String,
        /// Whether the plan or the command line must change (exit code 2).
        is_request_fault: bool,
    },
    /// The plan names a Kafka image, and the user has not allowed that. The caller's fault: exit code 2.
    #[error("the plan runs the image {0} on this machine; review it with `chaos plan show`, then add --allow-exec")]
    ImageNotAllowed(String),
    /// An image that the plan names is neither here nor available from its registry.
    #[error("the image {image} does not exist locally, and the pull failed ({reason})\n  check its name, or run: docker pull {image}")]
    OwnImageMissing {
        /// Its name.
        image: String,
        /// Why the pull failed.
        reason: String,
    },
    /// An image holds another Kafka release than the plan says. The plan's fault: exit code 2.
    #[error("the image {image} {reason}; set `kafka` to the image's version")]
    WrongRelease {
        /// Its name.
        image: String,
        /// What its nodes report, as it reads after the name.
        reason: String,
    },
    /// ZooKeeper mode was asked of a version without it, for example through `--kafka`. The caller's fault: exit code 2.
    #[error("Kafka {0} has no ZooKeeper mode; use Kafka 3.9, or remove `metadata` from [cluster]")]
    NoZooKeeperMode(String),
}

/// What is at the root of an error: HTTP clients say no more than "client error" at the top.
pub(super) fn root_of(error: &(dyn Error + 'static)) -> String {
    let mut root = error;
    while let Some(source) = root.source() {
        root = source;
    }
    root.to_string()
}

impl ClusterError {
    /// An existing cluster or its environment does not allow it.
    pub(crate) fn unusable(reason: String) -> Self {
        Self::Existing { reason, is_request_fault: false }
    }

    /// The plan or the command line does not fit an existing cluster.
    pub(crate) fn misuse(reason: String) -> Self {
        Self::Existing { reason, is_request_fault: true }
    }

    /// Whether what was asked for can never work, as opposed to an environment that does not allow it now (exit codes 2 and 3).
    #[must_use]
    pub fn is_request_fault(&self) -> bool {
        matches!(
            self,
            Self::ReservedProperty { .. }
                | Self::BadLayout { .. }
                | Self::BadRunId(_)
                | Self::RunExists(_)
                | Self::NotAsStarted(_)
                | Self::SecuredCannotStay
                | Self::Unsupported(_)
                | Self::Existing { is_request_fault: true, .. }
                | Self::ImageNotAllowed(_)
                | Self::WrongRelease { .. }
                | Self::NoZooKeeperMode(_)
        )
    }
}
