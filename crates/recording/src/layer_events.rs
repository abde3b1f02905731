//! Observations of the cluster's metadata layers: the KRaft metadata log, each node's copy of it,
//! each broker's metadata, and each leader's readiness to serve.
//!
//! `probe` emits these values inside events, which carry the source and time. The engines report
//! the client layers (cache, route, delivery). Times are in microseconds since the start of
//! `steady`, on this program's clock unless a field says otherwise. A value that was not obtained
//! is absent, never 0.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use chaos_common::ids::{BrokerId, LeaderEpoch, PartitionIndex, TopicId, TopicName};

/// A stage on the path from a change to the first record acknowledged after it. Variants are
/// roughly in dependency order: a node may fetch a record before it is committed, and a leader may
/// serve before clients know of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Layer {
    /// The controller has detected the change and written a record.
    Detected,
    /// A majority of the controllers has the record. This requires an active controller.
    Committed,
    /// A node has fetched the record.
    Fetched,
    /// A broker's Metadata responses show the change.
    BrokerCache,
    /// The new leader accepts requests in its epoch.
    Servable,
    /// A producer's metadata cache shows the change.
    ClientCache,
    /// A producer's requests reach the new leader.
    Route,
    /// A record is acknowledged again.
    Delivery,
}

impl Layer {
    /// The name in files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Detected => "detected",
            Self::Committed => "committed",
            Self::Fetched => "fetched",
            Self::BrokerCache => "broker_cache",
            Self::Servable => "servable",
            Self::ClientCache => "client_cache",
            Self::Route => "route",
            Self::Delivery => "delivery",
        }
    }
}

/// A record of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerRecord {
    /// Its offset.
    pub offset: i64,
    /// Epoch of the active controller that wrote it.
    pub controller_epoch: LeaderEpoch,
    /// When the active controller created its batch, by the controller's clock and to the
    /// millisecond. This precedes the wait for `controller.quorum.append.linger.ms`.
    pub controller_time_us: i64,
    /// The change that it makes.
    #[serde(flatten)]
    pub change: ControllerChange,
}

/// The change that a metadata log record makes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub enum ControllerChange {
    /// A broker has registered, for the first time or again: it is fenced until it has caught up.
    BrokerRegistered(BrokerState),
    /// A broker was fenced or unfenced, or entered controlled shutdown.
    BrokerChanged(BrokerState),
    /// A broker was removed from the cluster.
    BrokerUnregistered {
        /// The broker's ID.
        broker: BrokerId,
    },
    /// A topic was created. Its partitions follow.
    #[serde(rename = "topic_made")]
    TopicCreated {
        /// Its name.
        topic: TopicName,
        /// Its id.
        topic_id: TopicId,
    },
    /// A topic is deleted.
    TopicRemoved {
        /// Its name.
        topic: TopicName,
        /// Its id.
        topic_id: TopicId,
    },
    /// A partition was created, with its topic or later.
    #[serde(rename = "partition_made")]
    PartitionCreated(PartitionState),
    /// A partition's leader, ISR or replicas have changed.
    PartitionChanged(PartitionState),
    /// A property of a topic or a broker was set or removed.
    Config {
        /// `topic` or `broker`.
        kind: String,
        /// The topic's name or the broker's ID. Empty for the cluster-wide broker default.
        name: String,
        /// The property.
        key: String,
        /// Its value; `None`: removed.
        value: Option<String>,
    },
    /// A feature's level has changed.
    FeatureLevel {
        /// The feature, such as `metadata.version`.
        feature: String,
        /// Its level.
        level: i16,
    },
    /// A controller has become the active one (the first record of its epoch).
    ControllerElected {
        /// The new active controller.
        node: BrokerId,
    },
    /// The record could not be decoded, or is inconsistent with earlier records.
    NotTakenIn {
        /// A description of the error.
        reason: String,
    },
}

/// A broker's state in the metadata log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerState {
    /// The broker's ID.
    pub broker: BrokerId,
    /// Increases with each registration.
    pub broker_epoch: i64,
    /// A fenced broker leads no partitions and is not listed to clients.
    pub is_fenced: bool,
    /// It has requested a controlled shutdown, and its leaderships are being moved away.
    pub in_controlled_shutdown: bool,
}

/// A partition's state in the metadata log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The topic.
    pub topic: TopicName,
    /// Its id.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// Its leader; `None`: it has none.
    pub leader: Option<BrokerId>,
    /// Incremented by each election.
    pub leader_epoch: LeaderEpoch,
    /// Incremented by each change.
    pub partition_epoch: i32,
    /// Its replicas, preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// In-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Eligible leader replicas (KIP-966): not in the ISR, but known to have all committed records.
    pub elr: Vec<BrokerId>,
    /// Its leader was elected although it may lack committed records, and has not recovered from
    /// that yet.
    pub is_unclean: bool,
}

/// The state of the metadata log at one offset, limited to the watched topics. Later changes follow
/// as records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerImage {
    /// The offset of the last record in the image.
    pub offset: i64,
    /// The active controller that it was read from.
    pub controller: Option<BrokerId>,
    /// Registered brokers, by id.
    pub brokers: Vec<BrokerState>,
    /// Partitions of watched topics, by topic and index.
    pub partitions: Vec<PartitionState>,
}

/// A part of a broker's Metadata response that differs from its previous one. All parts are emitted
/// for its first response, and for the first after a failure. Broker lists are sorted by ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "shows", rename_all = "snake_case")]
pub enum BrokerReport {
    /// The broker does not respond.
    Nothing {
        /// A description of the failure.
        why: String,
        /// It neither responded nor closed the connection. Stored as a preceding
        /// `RunEvent::BrokerTimedOut`.
        #[serde(skip)]
        is_timeout: bool,
    },
    /// The brokers that it lists to clients, which excludes fenced ones.
    Brokers {
        /// Their IDs, sorted.
        brokers: Vec<BrokerId>,
    },
    /// A watched topic as a whole.
    Topic {
        /// The topic.
        topic: TopicName,
        /// Its id; `None`: the broker does not know the topic.
        topic_id: Option<TopicId>,
        /// How many partitions it has; 0 if the broker does not know the topic.
        partition_count: u32,
        /// The error code of the topic, such as 3 (UNKNOWN_TOPIC_OR_PARTITION).
        error: Option<i16>,
    },
    /// A partition of a watched topic.
    Partition {
        /// The topic.
        topic: TopicName,
        /// Its id.
        topic_id: Option<TopicId>,
        /// The partition.
        partition: PartitionIndex,
        /// Its leader; `None`: the broker knows none.
        leader: Option<BrokerId>,
        /// Its leader's epoch.
        leader_epoch: Option<LeaderEpoch>,
        /// In-sync replicas.
        isr: Vec<BrokerId>,
        /// Replicas that are down.
        offline: Vec<BrokerId>,
        /// The error code of the partition, such as 5 (LEADER_NOT_AVAILABLE).
        error: Option<i16>,
    },
}

/// The probes' overhead in one second.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeSecond {
    /// The second, numbered as in [`GroupSecond`](super::event::GroupSecond).
    pub second: i64,
    /// Request counts by API name, such as `Metadata`.
    pub requests: BTreeMap<String, u64>,
    /// Bytes sent.
    pub request_bytes: u64,
    /// Bytes received.
    pub response_bytes: u64,
    /// CPU time of the probe thread. `None` if the system does not report it.
    pub cpu_us: Option<u64>,
    /// The time spent in fast polling, which a change triggers.
    pub fast_ms: u64,
    /// The difference that remained between layers, if fast polling timed out in this second.
    pub unsettled: Option<String>,
}
