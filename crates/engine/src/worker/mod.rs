//! Runs a plan's clients in other processes: on this machine, or in the pods of a Kubernetes Job.
//!
//! ```text
//! run -> Fleet -> Platform (local, job) -> one stream per worker -> program -> engine
//!          \-> Link: clock offset, events, outcomes, member processes
//! ```
//!
//! The coordinator keeps the steps, probes, analysis and audit. A worker receives the run's time
//! origin on its own clock, so its events need no conversion.

mod contents;
mod fleet;
mod job;
mod link;
mod local;
mod manifests;
mod members;
mod offset;
mod pod_status;
pub mod program;
mod protocol;
#[cfg(test)]
mod tests;

use std::fmt::Debug;

use futures_util::future::BoxFuture;

pub use self::fleet::Fleet;
pub use self::manifests::{JobSettings, Toleration};
use self::protocol::Connection;
use crate::share::Division;
use chaos_cluster::ClusterError;
use chaos_cluster::runtime::Operation;
use chaos_common::masking::Masked;
use chaos_kafka::net::security::ClientFiles;
use chaos_plan::Scenario;

/// `--workers` and `--on`.
#[derive(Clone, Debug)]
pub struct Workers {
    pub count: u32,
    /// `None`: local processes.
    pub job: Option<JobSettings>,
}

impl Workers {
    pub fn divide(&self, plan: &Scenario) -> Result<Division, ClusterError> {
        Division::of(plan, self.count).map_err(ClusterError::misuse)
    }
}

/// Receives each worker's stream, with the worker's number from 1.
type Connected<'a> = &'a (dyn Fn(u32, Connection) + Sync);

trait Platform: Debug + Send + Sync {
    /// Starts the workers, and returns when all are connected. It may be cancelled.
    fn start<'a>(
        &'a self,
        credentials: &'a ClientFiles,
        connected: Connected<'a>,
    ) -> Operation<'a, ()>;
    /// Whether `start` delivers the credentials to the workers. Otherwise they are sent on the
    /// stream.
    fn delivers_credentials(&self) -> bool;
    /// What happened to a worker whose stream has ended, if that is known.
    fn explain(&self, worker: u32) -> BoxFuture<'_, Option<String>>;
    fn remove(&self) -> Operation<'_, ()>;
}

/// The last error line of a process's output, or else its last line, sanitized for use in a
/// message.
fn last_line(output: &str) -> String {
    let line = output
        .lines()
        .rfind(|line| line.starts_with("error"))
        .or_else(|| output.lines().rfind(|line| !line.trim().is_empty()));
    Masked::new(line.unwrap_or_default())
        .chars()
        .filter(|char| !char.is_control())
        .take(300)
        .collect()
}
