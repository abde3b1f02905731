//! Consumers that measure end-to-end latency.

use crate::ids::TopicName;

/// A standalone consumer of whole topics. Despite the name, it is not a Kafka consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerGroup {
    /// Its name, and its client id.
    pub name: String,
    /// It reads all partitions of these.
    pub topics: Vec<TopicName>,
}
