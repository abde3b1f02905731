//! Finds where a live cluster is stuck. [`Tracer`] queries every layer in one round, [`Sighting`] is the resulting observation, and
//! [`diagnose`] interprets it.
//!
//! Only the queries use the network. Everything else is a pure function of the observation.

mod changes;
mod comparison;
mod diagnose;
mod diagnosis;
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
pub(crate) mod tests;
mod text;
mod tracer;
mod zookeeper;

pub use changes::{Change, Subject, changes};
pub use diagnose::diagnose;
pub use diagnosis::{Cause, Diagnosis, Finding, NoLeader, Outcome};
pub use membership::{Role, Speaker};
pub use observation::{ControllerLog, Heard, Scope, Served, Sighting, Silence, Unheard, View, Voice};
pub use rows::{AddressRow, ControllerRow, FindingRow, LoggedRow, NodeRow, PartitionRow, QuorumRow, VersionRow};
pub use snapshot::Picture;
pub use tracer::Tracer;
pub(crate) use zookeeper::{Observation, TraceReport, ZooKeeperRow};
