//! Resource usage of the load generator, and of third-party clients that run in separate processes.

use serde::{Deserialize, Serialize};

/// The cumulative usage of a group's client process, emitted once a second. It is not included in
/// the load generator's metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientProcess {
    /// The group.
    pub group: String,
    /// The second, numbered as in [`crate::event::GroupSecond`].
    pub second: i64,
    /// CPU time of all its threads since its start, in microseconds; in steps of 10 ms.
    pub cpu_us_total: u64,
    /// Resident memory, in bytes.
    pub rss_bytes: u64,
    /// The number of threads.
    pub threads: u64,
}

/// The load generator's own health in one second.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GeneratorSecond {
    /// The second, numbered as in [`crate::event::GroupSecond`].
    pub second: i64,
    /// Send lateness in microseconds, as a base64 V2-deflate histogram: actual minus scheduled send
    /// time, excluding sends that waited behind a blocked one.
    pub lateness: Option<String>,
    /// The exact maximum lateness, in microseconds. 0 without sends.
    #[serde(default)]
    pub lateness_max_us: u64,
    /// How late this second was reported, in microseconds. It reveals stalls of the whole process,
    /// even if no record was scheduled.
    #[serde(default)]
    #[serde(rename = "told_late_us")]
    pub reported_late_us: u64,
    /// How far the machine's wall clock has been adjusted since the start, in microseconds.
    #[serde(default)]
    pub wall_set_by_us: i64,
    /// Broker connections that have failed since the load began because the process ran out of file
    /// descriptors.
    #[serde(default)]
    pub refused_connections: u64,
    /// CPU time of this process so far, in microseconds.
    pub cpu_us_total: u64,
    /// Resident memory, in bytes.
    pub rss_bytes: u64,
    /// The number of threads.
    pub threads: u64,
}
