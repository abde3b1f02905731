//! The row types of a [`ClusterSnapshot`](super::ClusterSnapshot). The field names are a public
//! interface (docs/reference/trace.md).

use serde::Serialize;

use super::membership::{Responder, Role};
use chaos_common::ids::{BrokerId, PartitionIndex, TopicId, TopicName};
use chaos_recording::layer_events::Layer;

/// One problem of the diagnosis.
#[derive(Clone, Debug, Serialize)]
pub struct FindingRow {
    /// The machine-readable name of the cause.
    pub(crate) cause: &'static str,
    /// The layer that is stuck.
    pub(crate) layer: Option<Layer>,
    /// The affected nodes.
    pub(crate) nodes: Vec<BrokerId>,
    /// The first few affected partitions.
    pub(crate) partitions: Vec<String>,
    /// The total number of affected partitions.
    pub(crate) partition_count: usize,
    /// A description of the problem.
    pub sentence: String,
    /// Advice on what to check next.
    pub next: String,
}

/// The metadata quorum.
#[derive(Clone, Debug, Serialize)]
pub struct QuorumRow {
    /// The active controller.
    pub leader: BrokerId,
    /// Its epoch.
    pub leader_epoch: i32,
    /// First offset that is not committed.
    pub high_watermark: i64,
    /// The IDs of the voters.
    pub(crate) voters: Vec<BrokerId>,
}

/// The state of one node.
#[derive(Clone, Debug, Serialize)]
pub struct NodeRow {
    /// The node's ID.
    pub node: BrokerId,
    /// Whether it is a broker, or was one, and not only a controller.
    pub is_broker: bool,
    /// Its listener for clients.
    pub address: Option<String>,
    /// Whether it responds to Metadata. `None` if it was not queried, or another broker has its
    /// address.
    pub answers: Option<bool>,
    /// Why it does not respond, or why that is unknown.
    pub(crate) why: Option<String>,
    /// That reason in a word or two.
    pub why_short: Option<String>,
    /// The sources that list it in Metadata.
    pub listed_by: Vec<Responder>,
    /// The number of sources that responded.
    pub listed_of: usize,
    /// Whether it is fenced.
    pub fenced: Option<bool>,
    /// Whether it is in controlled shutdown, according to the metadata log. `None` if unknown.
    pub stopping: Option<bool>,
    /// Its broker epoch in the metadata log. `None` if unknown.
    pub broker_epoch: Option<i64>,
    /// Its role in the quorum.
    pub role: Option<Role>,
    /// Its end offset in the metadata log.
    pub log_end_offset: Option<i64>,
    /// The number of records that it lags behind the active controller.
    pub behind: Option<i64>,
    /// Time since its last fetch.
    pub fetched_ms_ago: Option<i64>,
    /// Time since it was last caught up.
    pub(crate) caught_up_ms_ago: Option<i64>,
    /// Whether its own requests reach the active controller.
    pub(crate) reaches_controller: Option<bool>,
    /// The number of topics that it reports.
    pub(crate) topics: Option<usize>,
    /// The number of partitions that it reports.
    pub partitions: Option<usize>,
    /// The number of partitions that it leads, according to the newest metadata.
    pub leads: usize,
    /// Whether a finding names it.
    pub is_marked: bool,
}

/// An address that no known broker advertises.
#[derive(Clone, Debug, Serialize)]
pub struct AddressRow {
    /// The address, as `host:port`.
    pub address: String,
    /// Whether it responds to Metadata.
    pub answers: bool,
    /// Why it does not respond.
    pub why: Option<String>,
}

/// A directly queried controller listener.
#[derive(Clone, Debug, Serialize)]
pub struct ControllerRow {
    /// Its address.
    pub address: String,
    /// Whether it reports being the active controller. `None` if the request failed otherwise.
    pub active: Option<bool>,
    /// Why the request failed.
    pub why: Option<String>,
}

/// The state of one partition.
#[derive(Clone, Debug, Serialize)]
pub struct PartitionRow {
    /// Its topic.
    pub topic: TopicName,
    /// Its index.
    pub partition: PartitionIndex,
    /// The states that brokers report, newest first. There are several if brokers disagree.
    pub versions: Vec<VersionRow>,
    /// Its state in the metadata log. `None` if it is absent, or the log was not read.
    pub logged: Option<LoggedRow>,
    /// Eligible leader replicas; `None`: unknown.
    pub elr: Option<Vec<BrokerId>>,
    /// The last known eligible leader replicas; `None`: unknown.
    pub(crate) last_known_elr: Option<Vec<BrokerId>>,
    /// The high watermark that the leader reports. `None` if the partition is not served, or
    /// unknown.
    pub high_watermark: Option<i64>,
    /// The error code that the leader returns.
    pub(crate) refused: Option<i16>,
    /// The name of that error.
    pub refused_name: Option<String>,
    /// Whether it is inconsistent or unhealthy.
    pub is_marked: bool,
}

/// A partition's state in the metadata log.
#[derive(Clone, Debug, Serialize)]
pub struct LoggedRow {
    /// The topic ID.
    pub(crate) topic_id: TopicId,
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The partition epoch, which increases with each change.
    pub(crate) partition_epoch: i32,
    /// Its replicas, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// In-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Whether brokers report an older state.
    pub is_newer: bool,
}

/// A partition's state as some brokers report it.
#[derive(Clone, Debug, Serialize)]
pub struct VersionRow {
    /// The sources that report this state.
    pub shown_by: Vec<Responder>,
    /// Whether they know the partition.
    pub known: bool,
    /// The topic ID.
    pub topic_id: Option<TopicId>,
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// The leader epoch.
    pub leader_epoch: Option<i32>,
    /// Its replicas, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// In-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas that are down.
    pub offline: Vec<BrokerId>,
    /// The partition's error code in the Metadata response.
    pub(crate) error: Option<i16>,
}
