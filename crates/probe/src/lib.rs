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
//! a timeout, so an unresponsive node delays nothing else. `analysis` interprets the results.
//!
//! It uses `common`, `kafka`, `config` and `recording`, and knows nothing of plans or containers.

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
pub mod trace;
mod zookeeper;

pub use leadership::{BrokerProbe, WatchedTopic};
pub use prober::{ProbeConfig, ProbedNode, Prober, StepNudge};

/// The client ID of all probes. It distinguishes them from producers and admin clients in the
/// brokers' request logs.
pub(crate) const CLIENT_ID: &str = "chaos-probe";
