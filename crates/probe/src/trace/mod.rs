//! Finds where a live cluster is stuck. [`Tracer`] queries every layer in one round, an
//! `TraceRound` holds the responses, and [`diagnose`] interprets it.
//!
//! Only the queries use the network. Everything else is a pure function of the observation.

mod advertised;
mod changes;
mod comparison;
mod diagnose;
mod diagnosis;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod hidden;
mod log;
mod membership;
mod observation;
mod requests;
mod round;
mod rows;
mod shared_topics;
mod snapshot;
#[cfg(test)]
mod tests;
mod text;
mod tracer;
mod zookeeper;

pub use changes::{Change, Subject, changes};
pub use diagnose::diagnose;
pub use diagnosis::{Diagnosis, Outcome};
pub use membership::{Responder, Role};
pub use observation::{FailureKind, Scope, TraceRound, View};
pub use rows::{AddressRow, ControllerRow, LoggedRow, NodeRow, PartitionRow, VersionRow};
pub use snapshot::ClusterSnapshot;
pub use tracer::Tracer;
pub use zookeeper::ZooKeeperRow;
