//! Progress of a cluster's start, for display by `ui` and `cli` only.

use std::time::Duration;

use chaos_common::digits::joined;
use chaos_common::ids::BrokerId;

/// Called for each step of a start.
pub type ProgressFn = dyn Fn(Progress) + Send + Sync;

/// A step of a cluster's start.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Progress {
    /// Clusters whose owner is dead were removed first.
    #[display("removed orphaned resources: {}", runs.join(", "))]
    Swept {
        /// Their runs.
        runs: Vec<String>,
    },
    /// Part of an orphaned cluster could not be removed.
    #[display("could not remove the orphaned resources of {run}: {message}")]
    NotSwept {
        /// Its run.
        run: String,
        /// The error.
        message: String,
    },
    /// The image is missing locally and is being pulled.
    #[display("pulling {image}")]
    Pulling {
        /// Its name.
        image: String,
    },
    /// The cluster's ports on 127.0.0.1 are chosen but not yet bound.
    #[display("ports {}", joined(ports, ", "))]
    PortsChosen {
        /// The chosen ports.
        ports: Vec<u16>,
    },
    /// Another program bound a port first, so other ports are tried.
    #[display("a port is in use, trying others ({message})")]
    PortsTaken {
        /// The error from the engine or the node.
        message: String,
    },
    /// A node's container was started.
    #[display("container {node} started")]
    Started {
        /// The node.
        node: BrokerId,
    },
    /// The nodes are running, but the cluster is not ready.
    #[display("waiting: {missing}")]
    Waiting {
        /// The unmet readiness condition.
        missing: String,
    },
    /// A matching kept cluster was found.
    #[display("using the kept cluster {run}")]
    Attached {
        /// Its run.
        run: String,
    },
    /// The cluster is ready.
    #[display("ready after {:.1} s", after.as_secs_f64())]
    Ready {
        /// Time since the first container was created, or since a kept cluster was found.
        after: Duration,
    },
    /// The engine created the containers, but not as requested: it ignores limits that the kernel
    /// cannot enforce.
    #[display("the container engine warns: {message}")]
    EngineWarning {
        /// The engine's warning.
        message: String,
    },
}
