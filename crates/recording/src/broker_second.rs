//! Per-second metrics of one node, from the container engine and from the node's own responses.
//!
//! Totals are stored as read, and `files::brokers` computes the differences. A value that was not
//! available in time is `None`.

use serde::{Deserialize, Serialize};

use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicName};

/// A node at the end of a second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerSecond {
    /// The second, numbered as in [`GroupSecond`](super::event::GroupSecond).
    pub second: i64,
    /// The node's ID.
    pub node: BrokerId,
    /// `running`, `paused`, `disconnected`, `exited`, `not-started` or `absent`, as the container
    /// engine reports it.
    pub state: Option<String>,
    /// Its resource usage. `None` for a node that is down.
    pub usage: Option<Usage>,
    /// The partitions that it reports leading. `None` if it is not a broker or did not respond.
    pub led: Option<LedPartitions>,
}

/// A reading of a node's resource usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// When it was read, in microseconds since the start of `steady`.
    pub read_at_us: i64,
    /// CPU time since the node was started.
    pub cpu_us_total: Option<u64>,
    /// Memory in use.
    pub memory_bytes: Option<u64>,
    /// Bytes received since the cluster was created.
    pub rx_bytes_total: Option<u64>,
    /// Bytes sent since the cluster was created.
    pub tx_bytes_total: Option<u64>,
}

impl Usage {
    /// The CPU time and the elapsed time since an earlier reading, in microseconds. `None` if
    /// either lacks the total, the total was reset, or no time has passed.
    pub fn cpu_since(&self, before: &Self) -> Option<(u64, u64)> {
        let used_us = self.cpu_us_total?.checked_sub(before.cpu_us_total?)?;
        let passed_us = u64::try_from(self.read_at_us.checked_sub(before.read_at_us)?)
            .ok()
            .filter(|passed| *passed > 0)?;
        Some((used_us, passed_us))
    }
}

/// The partitions of the watched topics that a broker leads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedPartitions {
    /// The number of partitions that it leads.
    pub leaders: u64,
    /// How many of those are under-replicated.
    pub under_replicated: u64,
    /// The offsets of those that are probed.
    pub probed: Vec<LogEnd>,
}

/// A partition's end offsets, as its leader reports them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEnd {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The leader epoch.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The number of replicas, if it was recorded.
    #[serde(default)]
    pub replicas: Option<u32>,
    /// First offset that consumers cannot read yet.
    pub high_watermark: Option<i64>,
    /// First offset that does not exist yet.
    pub log_end_offset: Option<i64>,
}
