//! The znodes that hold Kafka's metadata. Pure.

use std::fmt;

use crate::ids::{BrokerId, PartitionIndex, TopicName};
use crate::kafka::raft::image::{ConfigKind, ConfigResource};

/// The name under which Kafka stores the properties of all brokers.
const DEFAULT_BROKER: &str = "<default>";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ZnodePath {
    ClusterId,
    /// Ephemeral: its owner is the controller.
    Controller,
    ControllerEpoch,
    /// Ephemeral: it exists as long as the broker's session.
    Broker(BrokerId),
    /// The topic's ID and replica assignment.
    Topic(TopicName),
    /// A partition's leader and ISR.
    State(TopicName, PartitionIndex),
    Deletion(TopicName),
    Config(ConfigResource),
}

impl ZnodePath {
    /// `None` for all other znodes, including those that hold credentials.
    pub(super) fn parse(path: &str) -> Option<Self> {
        let config = |kind, name: &str| Self::Config(ConfigResource { kind, name: name.to_owned() });
        Some(match path.strip_prefix('/')?.split('/').collect::<Vec<_>>()[..] {
            ["cluster", "id"] => Self::ClusterId,
            ["controller"] => Self::Controller,
            ["controller_epoch"] => Self::ControllerEpoch,
            ["brokers", "ids", id] => Self::Broker(BrokerId(id.parse().ok()?)),
            ["brokers", "topics", topic] => Self::Topic(topic.into()),
            ["brokers", "topics", topic, "partitions", index, "state"] => Self::State(topic.into(), PartitionIndex(index.parse().ok()?)),
            ["admin", "delete_topics", topic] => Self::Deletion(topic.into()),
            ["config", "topics", topic] => config(ConfigKind::Topic, topic),
            ["config", "brokers", DEFAULT_BROKER] => config(ConfigKind::Broker, ""),
            ["config", "brokers", id] => config(ConfigKind::Broker, id),
            _ => return None,
        })
    }
}

impl fmt::Display for ZnodePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterId => f.write_str("/cluster/id"),
            Self::Controller => f.write_str("/controller"),
            Self::ControllerEpoch => f.write_str("/controller_epoch"),
            Self::Broker(id) => write!(f, "/brokers/ids/{id}"),
            Self::Topic(topic) => write!(f, "/brokers/topics/{topic}"),
            Self::State(topic, index) => write!(f, "/brokers/topics/{topic}/partitions/{index}/state"),
            Self::Deletion(topic) => write!(f, "/admin/delete_topics/{topic}"),
            Self::Config(ConfigResource { kind, name }) => {
                write!(f, "/config/{kind}s/{}", if name.is_empty() { DEFAULT_BROKER } else { name })
            }
        }
    }
}
