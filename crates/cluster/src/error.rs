//! Cluster errors, with messages that say what to do next.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use chaos_common::ids::BrokerId;

/// A cluster error. It is an environment error (exit code 3) unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The cluster has no such node.
    #[error("the cluster has no node {0}")]
    NoSuchNode(BrokerId),
    /// No container engine responds.
    #[error(
        "cannot reach a container engine at {address}: {reason}\n  {}; `chaos doctor` checks the \
         other prerequisites",
        engine_hint(*is_denied)
    )]
    EngineUnreachable {
        /// The address that was tried.
        address: String,
        /// The root cause of the failure.
        reason: String,
        /// Whether this user may not use the engine.
        is_denied: bool,
    },
    /// The current Docker context cannot be resolved to an engine address.
    #[error(
        "cannot read the Docker context in {}: {reason}\n  select one with `docker context use`, \
         or set DOCKER_HOST",
        path.display()
    )]
    Context {
        /// The configuration file.
        path: PathBuf,
        /// The problem with the file.
        reason: String,
    },
    /// The engine is not on this machine.
    #[error(
        "cannot use the container engine at {address}: {reason}\n  run chaos on the engine's \
         machine, or set DOCKER_HOST to a local socket; a CI job in a container needs the \
         engine's socket and the host's network"
    )]
    RemoteEngine {
        /// The engine's address.
        address: String,
        /// Why it cannot be used.
        reason: &'static str,
    },
    /// This process does not share the engine's network, as in a container that mounts its socket.
    #[error(
        "the container engine is on another network, where the brokers are unreachable: \
         {evidence}\n  if chaos runs in a container, start that with --network host, or run chaos \
         on the engine's machine"
    )]
    OtherNetwork {
        /// What was observed, with the engine as "it".
        evidence: String,
    },
    /// Containers cannot connect to this machine.
    #[error(
        "containers cannot connect to this machine at {gateway}, which slow links between brokers \
         need\n  allow that in the firewall, such as with: sudo ufw allow from {subnet}"
    )]
    GatewayBlocked {
        /// This machine's address in the run's network.
        gateway: std::net::Ipv4Addr,
        /// The run's network.
        subnet: String,
    },
    /// The engine cannot see this process's temporary files.
    #[error(
        "Docker is a snap with its own /tmp, so it cannot see the temporary files of chaos\n  \
         mkdir -p ~/tmp && export TMPDIR=~/tmp"
    )]
    PrivateTmp,
    /// The engine returned an error.
    #[error("the container engine could not {doing}: {}", root_cause(source.as_ref()))]
    Engine {
        /// The action, worded to follow "could not".
        doing: String,
        /// The engine's error.
        source: Box<bollard::errors::Error>,
    },
    /// A request to the engine timed out.
    #[error(
        "the container engine did not {doing} within {} s; check it with `chaos doctor`",
        within.as_secs()
    )]
    EngineTooSlow {
        /// The action, worded to follow "did not".
        doing: String,
        /// The timeout.
        within: Duration,
    },
    /// The node's current state does not allow the action, or the action would change nothing.
    #[error("node {node} cannot be {action}: {because}")]
    Refused {
        /// Node ID.
        node: BrokerId,
        /// The action as a past participle, such as "killed".
        action: &'static str,
        /// Why it was rejected.
        because: String,
    },
    /// A command in a node's network namespace failed.
    #[error(
        "`{command}` failed in the network namespace of node {node} with exit code {code}: {}",
        output.trim()
    )]
    CommandFailed {
        /// Node ID.
        node: BrokerId,
        /// The shell command.
        command: String,
        /// Its exit code.
        code: i64,
        /// Its output.
        output: String,
    },
    /// No image of this Kafka version exists locally or can be pulled.
    #[error(
        "no image for Kafka {version}: neither apache/kafka:{version} nor chaos-kafka:{version} \
         exists locally, and none was pulled ({reason})\n  run `docker pull \
         apache/kafka:{version}`, after `docker login` if the registry limits pulls, or build one \
         with: chaos setup --kafka {version}"
    )]
    ImageMissing {
        /// The Kafka version.
        version: String,
        /// Why the pull failed.
        reason: String,
    },
    /// Too few free ports in the range that clusters may use.
    #[error(
        "{wanted} free ports are needed on 127.0.0.1 between {first} and {last}, but only {found} \
         are available\n  `chaos clean` removes orphaned clusters; `chaos cluster status` lists \
         running ones"
    )]
    NoFreePorts {
        /// Number of ports needed.
        wanted: usize,
        /// Number of free ports found.
        found: usize,
        /// First port of the range.
        first: u16,
        /// Last port of the range.
        last: u16,
    },
    /// The engine assigned too small a subnet to the run's network.
    #[error(
        "the container engine assigned {subnets} to the network {network}, but a cluster needs an \
         IPv4 subnet of /24 or larger\n  set `default-address-pools` in the container engine's \
         configuration"
    )]
    TooFewAddresses {
        /// Network name.
        network: String,
        /// The assigned subnets.
        subnets: String,
    },
    /// On every attempt, another program took a chosen port first.
    #[error(
        "another program took the ports chosen for the cluster {attempts} times in a row; last \
         error: {message}"
    )]
    PortsTaken {
        /// Number of attempts.
        attempts: u32,
        /// The last error from the engine or the node.
        message: String,
    },
    /// The proxy between clients and brokers could not be started.
    #[error("cannot start the proxy between clients and brokers: {source}")]
    LinkProxy {
        /// The I/O error.
        source: std::io::Error,
    },
    /// A node exited while the cluster was starting.
    #[error("node {node} exited with code {code} while the cluster was starting; its log:\n{log}")]
    NodeEnded {
        /// Node ID.
        node: BrokerId,
        /// Its exit code. 137 means the memory limit, unless chaos sent the SIGKILL.
        code: i64,
        /// An indented excerpt of its log.
        log: String,
    },
    /// The cluster did not become ready in time.
    #[error(
        "the cluster was not ready within {} s: {missing}\nnode logs:\n{log}", within.as_secs()
    )]
    NotReady {
        /// The timeout.
        within: Duration,
        /// The readiness condition that was not met.
        missing: String,
        /// Indented excerpts of the nodes' logs.
        log: String,
    },
    /// The plan sets a property that chaos needs to connect the nodes. Exit code 2.
    #[error(
        "the property `{name}` is reserved because chaos uses it to connect the nodes; remove it \
         from [cluster] config"
    )]
    ReservedProperty {
        /// Property name.
        name: String,
    },
    /// The cluster has no brokers, no controllers, or more nodes than names and ports allow. Exit
    /// code 2.
    #[error(
        "cannot start a cluster of {brokers} brokers and {controllers} controllers: use at least \
         1 of each and at most {max} nodes in total"
    )]
    BadLayout {
        /// Requested number of brokers.
        brokers: usize,
        /// Requested number of controllers.
        controllers: usize,
        /// Maximum total number of nodes.
        max: usize,
    },
    /// Resources with this run ID already exist. Exit code 2.
    #[error("a cluster for run {0} already exists; remove it with: chaos cluster down {0}")]
    RunExists(String),
    /// The run ID is not valid in a host name. Exit code 2.
    #[error(
        "`{0}` is not a valid run id: use 1 to 40 characters from a-z, 0-9 and -, beginning and \
         ending with a letter or digit"
    )]
    BadRunId(String),
    /// The cluster cannot be reused, because brokers may have been added, upgraded or moved. Exit
    /// code 2.
    #[error(
        "cluster {0} cannot be reset because brokers may have been added, upgraded or moved; use \
         a new cluster for each run"
    )]
    NotAsStarted(String),
    /// A certificate or password that the cluster needs is unavailable.
    #[error("cannot set up the cluster's {what}: {reason}")]
    Secret {
        /// The kind of secret.
        what: &'static str,
        /// Why it is unavailable.
        reason: String,
    },
    /// A secured cluster cannot be kept, because only this process has its secrets. Exit code 2.
    #[error(
        "a cluster with [cluster.security] cannot be kept: only the process that starts it has \
         its passwords and keys"
    )]
    SecuredCannotStay,
    /// A local file could not be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// Containers of a run lack labels that this version of chaos writes.
    #[error(
        "container {container} carries the label of run {run}, but its label {label} is missing \
         or unreadable; remove it with: chaos cluster down {run}"
    )]
    BadLabels {
        /// Run ID.
        run: String,
        /// Container name.
        container: String,
        /// The label that cannot be read.
        label: &'static str,
    },
    /// Some resources remained after the last attempt to remove them.
    #[error("some resources of run {run} could not be removed within {} s: {left}\n  \
             try again with: chaos cluster down {run}", within.as_secs())]
    NotRemoved {
        /// Run ID.
        run: String,
        /// The remaining resources.
        left: String,
        /// The timeout.
        within: Duration,
    },
    /// The plan needs a capability that its runtime or cluster lacks. Exit code 2.
    #[error(
        "the plan needs to {0}, which this cluster does not support; change the plan or use \
         another cluster"
    )]
    Unsupported(String),
    /// A cluster that chaos did not start cannot be reached, used or restored.
    #[error("{reason}")]
    Existing {
        /// What happened, and what to do.
        reason: String,
        /// Whether the plan or the command line must change (exit code 2).
        is_request_fault: bool,
    },
    /// This user may not act on a node of an existing cluster, or cannot run its command.
    #[error("{0}")]
    Denied(String),
    /// The plan names a Kafka image, but `--allow-exec` was not given. Exit code 2.
    #[error(
        "the plan runs the image {0} on this machine; review it with `chaos plan show`, then add \
         --allow-exec"
    )]
    ImageNotAllowed(String),
    /// An image that the plan names neither exists locally nor can be pulled.
    #[error(
        "the image {image} does not exist locally, and was not pulled ({reason})\n  check its \
         name, or run: docker pull {image}"
    )]
    OwnImageMissing {
        /// Image name.
        image: String,
        /// Why the pull failed.
        reason: String,
    },
    /// The image contains a different Kafka release than the plan states. Exit code 2.
    #[error("the image {image} {reason}; set `kafka` to the image's version")]
    WrongRelease {
        /// Image name.
        image: String,
        /// The mismatch, worded to follow the image name.
        reason: String,
    },
    /// ZooKeeper mode was requested for a version without it, for example through `--kafka`. Exit
    /// code 2.
    #[error("Kafka {0} has no ZooKeeper mode; use Kafka 3.9, or remove `metadata` from [cluster]")]
    NoZooKeeperMode(String),
}

fn engine_hint(is_denied: bool) -> &'static str {
    if is_denied {
        "this user may not use its socket: run `sudo usermod -aG docker $USER`, then log in again"
    } else {
        "start it (systemctl start docker) or set DOCKER_HOST"
    }
}

/// The root cause of an error. The top-level message of an HTTP client is only "client error".
pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |&error| error.source())
        .last()
        .unwrap_or(error)
        .to_string()
}

/// Whether the engine, or the permissions of its socket, deny a request.
pub(super) fn is_engine_denial(error: &bollard::errors::Error) -> bool {
    let is_denied = |cause: &(dyn Error + 'static)| {
        cause
            .downcast_ref::<io::Error>()
            .is_some_and(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
    };
    match error {
        bollard::errors::Error::DockerResponseServerError { status_code, .. } => {
            matches!(status_code, 401 | 403)
        }
        bollard::errors::Error::IOError { err } => is_denied(err),
        _ => std::iter::successors(error.source(), |&cause| cause.source()).any(is_denied),
    }
}

impl ClusterError {
    /// Whether the same request cannot succeed until the user changes something.
    pub fn is_denial(&self) -> bool {
        match self {
            Self::Denied(_) | Self::Context { .. } | Self::RemoteEngine { .. } => true,
            Self::EngineUnreachable { is_denied, .. } => *is_denied,
            Self::Engine { source, .. } => is_engine_denial(source),
            _ => false,
        }
    }

    pub(super) fn refused(
        node: BrokerId,
        action: &'static str,
        because: impl Into<String>,
    ) -> Self {
        Self::Refused {
            node,
            action,
            because: because.into(),
        }
    }

    /// An environment error on an existing cluster.
    pub fn unusable(reason: String) -> Self {
        Self::Existing {
            reason,
            is_request_fault: false,
        }
    }

    /// The plan or the command line does not fit an existing cluster.
    pub fn misuse(reason: String) -> Self {
        Self::Existing {
            reason,
            is_request_fault: true,
        }
    }

    /// Whether the request is invalid (exit code 2), as opposed to an environment error (exit code
    /// 3).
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
                | Self::Existing {
                    is_request_fault: true,
                    ..
                }
                | Self::ImageNotAllowed(_)
                | Self::WrongRelease { .. }
                | Self::NoZooKeeperMode(_)
        )
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_missing_permission_is_not_mistaken_for_a_stopped_engine() {
        for (errno, expected) in [
            (Errno::ACCESS, [true, false]),
            (Errno::CONNREFUSED, [false, true]),
        ] {
            let error = bollard::errors::Error::from(io::Error::from(errno));
            let text = ClusterError::EngineUnreachable {
                address: "unix:///engine.sock".to_owned(),
                reason: root_cause(&error),
                is_denied: is_engine_denial(&error),
            }
            .to_string();
            assert_eq!(
                ["usermod -aG docker", "start it"].map(|hint| text.contains(hint)),
                expected,
                "{text}"
            );
        }
    }
}
