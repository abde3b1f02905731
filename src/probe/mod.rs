//! Polls the controller and each broker for its own view of the metadata during a run.
//!
//! `Prober` runs these tasks on one thread:
//!
//! - a tail of the KRaft metadata log (`kafka::raft`)
//! - `quorum`, for how far each node has fetched that log
//! - one `broker` task per broker, for its metadata and the partitions that it serves
//!
//! They update `state`, which emits events. `snapshot` compares the layers, and `cadence` sets the
//! poll interval from the result.
//!
//! In ZooKeeper mode, `zookeeper` replaces the first two tasks.
//!
//! Two parts are independent of the prober: [`BrokerProbe`] queries one broker's led partitions and
//! their offsets on demand, and [`trace`] inspects a live cluster without a run. Every request has
//! a timeout, so an unresponsive node delays nothing else. `analyze` interprets the results.

mod broker;
mod cadence;
mod cost;
mod fetch_progress;
mod leadership;
mod log;
mod metadata_diff;
mod prober;
mod quorum;
#[cfg(test)]
mod sample;
mod serving;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;
pub(crate) mod trace;
mod zookeeper;

pub(crate) use leadership::{BrokerProbe, WatchedTopic};
pub(crate) use prober::{ProbeConfig, ProbedNode, Prober, StepNudge};

/// The client ID of all probes. It distinguishes them from producers and admin clients in the
/// brokers' request logs.
pub(crate) const CLIENT_ID: &str = "chaos-probe";
