//! Consumers that measure end-to-end latency.

use std::collections::BTreeMap;

use chaos_common::ids::TopicName;

/// A `[[consumers]]` section: clients that read whole topics without a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSpec {
    /// Also its client ID.
    pub name: String,
    pub topics: Vec<TopicName>,
    /// The number of clients among which the partitions are divided.
    pub count: u32,
    /// The number of independent sets of these clients. Each set reads every record.
    pub fan_out: u32,
    pub engine: ConsumerEngine,
    /// Reading begins once the topics hold this many records.
    pub backlog_records: Option<u64>,
    /// Under the Java consumer's names.
    pub config: BTreeMap<String, String>,
}

impl ConsumerSpec {
    /// One native client that reads from the start of the load.
    pub fn new(name: String, topics: Vec<TopicName>) -> Self {
        Self {
            name,
            topics,
            count: 1,
            fan_out: 1,
            engine: ConsumerEngine::Native,
            backlog_records: None,
            config: BTreeMap::new(),
        }
    }

    pub fn clients(&self) -> u32 {
        self.count.saturating_mul(self.fan_out)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerEngine {
    Native,
    /// `KafkaConsumer` with assigned partitions.
    Java,
    /// `KafkaShareConsumer`.
    JavaShare,
}

impl ConsumerEngine {
    pub const ALL: [Self; 3] = [Self::Native, Self::Java, Self::JavaShare];

    /// As in a plan.
    pub fn name(self) -> &'static str {
        ["native", "java", "java-share"][self as usize]
    }
}
