//! Finds where a live cluster is stuck. [`Tracer`] queries every layer in one round, [`Sighting`] is the resulting observation, and
//! [`diagnose`] interprets it.
//!
//! Only the queries use the network. Everything else is a pure function of the observation.

mod ask;
mod changes;
mod diagnose;
mod diagnosis;
mod hidden;
mod log;
mod picture;
mod roll;
mod round;
mod rows;
mod share;
mod sighting;
mod survey;
#[cfg(test)]
pub(crate) mod tests;
mod tracer;
mod words;
mod zookeeper;

pub use changes::{Change, Subject, changes};
pub use diagnose::diagnose;
pub use diagnosis::{Cause, Diagnosis, Finding, NoLeader, Outcome};
pub use picture::Picture;
pub use roll::{Role, Speaker};
pub use rows::{AddressRow, ControllerRow, FindingRow, LoggedRow, NodeRow, PartitionRow, QuorumRow, VersionRow};
pub use sighting::{ControllerLog, Heard, Scope, Served, Sighting, Silence, Unheard, View, Voice};
pub use tracer::Tracer;
pub(crate) use zookeeper::{Observation, Report, ZooKeeperRow};
