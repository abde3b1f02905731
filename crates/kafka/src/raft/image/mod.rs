//! The metadata image: the cluster state that results from replaying the metadata log.
//!
//! The rules are Kafka's (`MetadataDelta` and `PartitionRegistration.merge`, 4.3.0). An
//! inconsistent record, such as a change to an unknown partition, is rejected and leaves the image
//! unchanged. `ledger` tracks which records are committed.

mod change;
mod partition;
mod replay;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use change::Change;
pub use change::{PartitionKey, PartitionStep};
pub use partition::Partition;

use chaos_common::ids::{BrokerId, PartitionIndex, TopicId, TopicName};

/// The cluster state according to the metadata log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    topics: BTreeMap<TopicId, Topic>,
    /// Topic IDs by name. Invariant: it holds the same topics as `topics`.
    ids: BTreeMap<TopicName, TopicId>,
    pub(crate) brokers: BTreeMap<BrokerId, Broker>,
    features: BTreeMap<String, i16>,
    configs: BTreeMap<ConfigResource, BTreeMap<String, String>>,
    /// The image before the open transaction, if there is one.
    before_transaction: Option<Box<Self>>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Its name.
    pub name: TopicName,
    /// Its partitions, by index.
    pub partitions: BTreeMap<PartitionIndex, Partition>,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// The node ID.
    pub id: BrokerId,
    /// The broker epoch, which increases with each registration.
    pub epoch: i64,
    /// Identifies one run of the broker process.
    pub incarnation: uuid::Uuid,
    /// A fenced broker leads nothing and is not shown to clients.
    pub is_fenced: bool,
    /// It has requested a controlled shutdown, and its leaderships are being moved away.
    pub in_controlled_shutdown: bool,
    /// Its rack.
    pub rack: Option<String>,
}

/// A resource that has a configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The resource type.
    pub kind: ConfigKind,
    /// The resource name. An empty broker name means the default for all brokers.
    pub name: String,
}

/// The type of a configuration resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display(rename_all = "kebab-case")]
pub enum ConfigKind {
    /// A topic.
    Topic,
    /// A broker.
    Broker,
    /// A client metrics subscription.
    ClientMetrics,
    /// A consumer group.
    Group,
    /// Any other type, by its Kafka ID.
    #[display("resource-{_0}")]
    Other(i8),
}

impl ConfigKind {
    /// Converts Kafka's resource type ID.
    pub(crate) fn from_wire(number: i8) -> Self {
        match number {
            2 => Self::Topic,
            4 => Self::Broker,
            16 => Self::ClientMetrics,
            32 => Self::Group,
            other => Self::Other(other),
        }
    }
}

impl Image {
    /// All topics, by id.
    #[must_use]
    pub fn topics(&self) -> &BTreeMap<TopicId, Topic> {
        &self.topics
    }

    /// Looks up a topic and its ID by name.
    #[must_use]
    pub fn topic(&self, name: &TopicName) -> Option<(TopicId, &Topic)> {
        let id = *self.ids.get(name)?;
        self.topics.get(&id).map(|topic| (id, topic))
    }

    /// Registered brokers, by id.
    #[must_use]
    pub fn brokers(&self) -> &BTreeMap<BrokerId, Broker> {
        &self.brokers
    }

    /// Levels of features, such as `metadata.version`.
    #[cfg(test)]
    pub(crate) fn features(&self) -> &BTreeMap<String, i16> {
        &self.features
    }

    /// The properties that are set, by resource.
    #[cfg(test)]
    pub(crate) fn configs(&self) -> &BTreeMap<ConfigResource, BTreeMap<String, String>> {
        &self.configs
    }
}
