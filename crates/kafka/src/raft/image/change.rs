//! The effect of a metadata record on an image.

use super::{Broker, ConfigResource, Partition};
use chaos_common::ids::{BrokerId, PartitionIndex, TopicId, TopicName};

/// The effect of one record, with the state before and after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A broker registered or re-registered.
    BrokerRegistered {
        /// The previous registration, if any.
        before: Option<Broker>,
        /// The new registration.
        after: Broker,
    },
    /// A broker was fenced or unfenced, or began a controlled shutdown.
    BrokerChanged {
        /// The previous state.
        before: Broker,
        /// The new state.
        after: Broker,
    },
    /// A broker was unregistered.
    BrokerUnregistered {
        /// Its last state.
        before: Broker,
    },
    /// A topic was created. Its partitions follow.
    TopicCreated {
        /// Its name.
        topic: TopicName,
        /// Its id.
        topic_id: TopicId,
    },
    /// A topic was deleted, with its partitions and configuration.
    TopicRemoved {
        /// Its name.
        topic: TopicName,
        /// Its id.
        topic_id: TopicId,
    },
    /// A partition was created, in a new or an existing topic.
    PartitionCreated {
        /// The partition.
        key: PartitionKey,
        /// Its initial state.
        after: Partition,
    },
    /// A partition's leader, replicas or ISR have changed.
    PartitionChanged(PartitionStep),
    /// Eligible leader replicas were cleared for one topic or for all.
    ElrCleared {
        /// The partitions that had any.
        partitions: Vec<PartitionStep>,
    },
    /// A configuration property was set or removed.
    Config {
        /// The resource that it belongs to.
        resource: ConfigResource,
        /// The property name.
        key: String,
        /// The previous value, if any.
        before: Option<String>,
        /// The new value, or `None` if it was removed.
        after: Option<String>,
    },
    /// A feature level changed.
    FeatureLevel {
        /// The feature name.
        feature: String,
        /// The new level. 0 means disabled.
        level: i16,
    },
    /// A controller became active. This is the first record of its epoch.
    ControllerElected {
        /// The new active controller.
        node: BrokerId,
    },
    /// All changes since the start of the transaction were rolled back.
    TransactionAborted,
    /// The record does not affect the image.
    Nothing,
    /// The record was not applied, because it cannot be decoded or is inconsistent with earlier
    /// records.
    Refused {
        /// The decoding or replay error.
        reason: String,
    },
}

/// Identifies a partition by topic name, topic ID and index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey {
    /// Its topic.
    pub topic: TopicName,
    /// Its topic's id.
    pub topic_id: TopicId,
    /// Its index.
    pub partition: PartitionIndex,
}

/// A partition before and after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionStep {
    /// The partition.
    pub key: PartitionKey,
    /// The previous state.
    pub before: Partition,
    /// The new state.
    pub after: Partition,
}
