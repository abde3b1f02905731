//! Errors that prevent a run from completing.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::cluster::ClusterError;
use crate::engine::EngineError;
use crate::kafka::admin::AdminError;
use crate::kafka::wire::error::ErrorCode;
use crate::record::error::RecordError;

/// Why a run could not be completed. Failed records, steps and expectations are results, not errors.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The cluster could not be started, used or removed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A group could not be started, or has failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The plan's topics could not be created.
    #[error("cannot create the plan's topics: {0}{hint}", hint = topics_hint(.0))]
    Topics(#[source] AdminError),
    /// Not every broker served the new topics, or dropped the deleted ones, in time.
    #[error("the brokers did not agree on the plan's topics within {} s: {problem}", within.as_secs())]
    TopicsNotAgreed {
        /// The timeout.
        within: Duration,
        /// The last unmet condition.
        problem: String,
    },
    /// The results could not be written.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The metrics address could not be bound.
    #[error(
        "cannot serve metrics at {address}: {source}\n  choose another port, such as --metrics=127.0.0.1:9465; port 0 selects a free port"
    )]
    Metrics {
        /// The requested address.
        address: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
    /// A thread or its runtime could not be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] io::Error),
    /// A task or thread panicked.
    #[error("internal error, please report it: {0}")]
    Panicked(String),
}

/// Managed services prescribe the replication factor, and say so with one of these errors.
fn topics_hint(error: &AdminError) -> &'static str {
    match error.code().map(ErrorCode::name).as_deref() {
        Some("POLICY_VIOLATION" | "INVALID_REPLICATION_FACTOR") => {
            "\n  if the cluster requires another replication factor, as Confluent Cloud does, add --set 'topic.*.replication=3'"
        }
        Some("THROTTLING_QUOTA_EXCEEDED") => "\n  use fewer partitions or an existing topic, or raise the quota controller_mutation_rate",
        Some("TOPIC_AUTHORIZATION_FAILED") => "\n  an ACL is missing: Create on topics with the prefix `chaos-`",
        _ => "",
    }
}

impl RunError {
    /// Whether the plan or an argument is at fault, as opposed to the environment (exit codes 2 and 3).
    #[must_use]
    pub fn is_request_fault(&self) -> bool {
        match self {
            Self::Cluster(error) => error.is_request_fault(),
            Self::Engine(error) => error.is_plan_fault(),
            Self::Record(RecordError::FolderInUse { .. }) => true,
            _ => false,
        }
    }
}
