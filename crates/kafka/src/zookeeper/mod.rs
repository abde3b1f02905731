//! Reads the metadata of a cluster in ZooKeeper mode from its znodes. It never writes.
//!
//! ```text
//! follow (session, watch) -> path -> metadata (pure: the decoded znodes) -> changes (pure: the difference of two readings)
//! ```
//!
//! Results have the types of `raft::image`, so that callers treat both modes alike. A broker
//! without its ephemeral znode counts as fenced. Called by `probe`; `cluster` uses only [`status`].

mod changes;
mod follow;
mod metadata;
mod path;
#[cfg(any(test, feature = "fixtures"))]
pub(crate) mod sample;
mod status;
#[cfg(test)]
mod tests;

pub use changes::changes;
pub use follow::{ZnodeScope, follow};
pub use metadata::Metadata;
pub use status::{ServerStatus, status};

use chaos_common::ids::HostPort;

/// An ensemble, as in `zookeeper.connect`.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}{chroot}", chaos_common::digits::joined(servers, ","))]
pub struct Ensemble {
    pub servers: Vec<HostPort>,
    /// Empty, or a path such as `/kafka`.
    pub chroot: String,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("no server accepts a session: {0}")]
    Unreachable(String),
    #[error("the servers are running but have no quorum")]
    NoQuorum,
    #[error("the connection was lost")]
    Disconnected,
    #[error("/brokers/ids does not exist")]
    NoKafka,
    #[error("an ACL denies reading {0}")]
    Denied(String),
    #[error("{path} is not in Kafka's format: {reason}")]
    Malformed { path: String, reason: String },
    #[error("cannot read {path}: {reason}")]
    Failed { path: String, reason: String },
}
