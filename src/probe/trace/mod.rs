//! Finds where a live cluster is stuck. [`Tracer`] queries every layer in one round, an
//! `TraceRound` holds the responses, and [`diagnose`] interprets it.
//!
//! Only the queries use the network. Everything else is a pure function of the observation.

mod advertised;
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

pub(crate) use changes::{Change, Subject, changes};
pub(crate) use diagnose::diagnose;
pub(crate) use diagnosis::{Diagnosis, Outcome};
pub(crate) use membership::{Responder, Role};
pub(crate) use observation::{Scope, TraceRound};
pub(crate) use rows::{AddressRow, ControllerRow, LoggedRow, NodeRow, PartitionRow, VersionRow};
pub(crate) use snapshot::ClusterSnapshot;
pub(crate) use tracer::Tracer;
pub(crate) use zookeeper::ZooKeeperRow;
#[cfg(test)]
pub(crate) use {diagnosis::NoLeader, observation::FailureKind};
