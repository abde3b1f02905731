//! Progress of a cluster's start, for display by `ui` and `cli` only.

use std::fmt;
use std::time::Duration;

use crate::ids::BrokerId;

/// Called for each step of a start.
pub type ProgressFn = dyn Fn(Progress) + Send + Sync;

/// A step of a cluster's start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// Clusters whose owner is dead were removed first.
    Swept {
        /// Their runs.
        runs: Vec<String>,
    },
    /// Part of an orphaned cluster could not be removed.
    NotSwept {
        /// Its run.
        run: String,
        /// The error.
        message: String,
    },
    /// The image is missing locally and is being pulled.
    Pulling {
        /// Its name.
        image: String,
    },
    /// The cluster's ports on 127.0.0.1 are chosen but not yet bound.
    PortsChosen {
        /// The chosen ports.
        ports: Vec<u16>,
    },
    /// Another program bound a port first, so other ports are tried.
    PortsTaken {
        /// The error from the engine or the node.
        message: String,
    },
    /// A node's container was started.
    Started {
        /// The node.
        node: BrokerId,
    },
    /// The nodes are running, but the cluster is not ready.
    Waiting {
        /// The unmet readiness condition.
        missing: String,
    },
    /// A matching kept cluster was found.
    Attached {
        /// Its run.
        run: String,
    },
    /// The cluster is ready.
    Ready {
        /// Time since the first container was created, or since a kept cluster was found.
        after: Duration,
    },
    /// The engine created the containers, but not as requested: it ignores limits that the kernel cannot enforce.
    EngineWarning {
        /// The engine's warning.
        message: String,
    },
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Swept { runs } => write!(f, "removed orphaned resources: {}", runs.join(", ")),
            Self::NotSwept { run, message } => write!(f, "could not remove the orphaned resources of {run}: {message}"),
            Self::Pulling { image } => write!(f, "pulling {image}"),
            Self::PortsChosen { ports } => {
                write!(f, "ports {}", ports.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
            }
            Self::PortsTaken { message } => write!(f, "a port is in use, trying others ({message})"),
            Self::EngineWarning { message } => write!(f, "the container engine warns: {message}"),
            Self::Started { node } => write!(f, "node {node} started"),
            Self::Waiting { missing } => write!(f, "waiting: {missing}"),
            Self::Attached { run } => write!(f, "using the kept cluster {run}"),
            Self::Ready { after } => write!(f, "ready after {:.1} s", after.as_secs_f64()),
        }
    }
}
