//! The znodes that hold Kafka's metadata. Pure.

use crate::raft::image::{ConfigKind, ConfigResource};
use chaos_common::ids::{BrokerId, PartitionIndex, TopicName};

/// The name under which Kafka stores the properties of all brokers.
const DEFAULT_BROKER: &str = "<default>";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(super) enum ZnodePath {
    #[display("/cluster/id")]
    ClusterId,
    /// Ephemeral: its owner is the controller.
    #[display("/controller")]
    Controller,
    #[display("/controller_epoch")]
    ControllerEpoch,
    /// Ephemeral: it exists as long as the broker's session.
    #[display("/brokers/ids/{_0}")]
    Broker(BrokerId),
    /// The topic's ID and replica assignment.
    #[display("/brokers/topics/{_0}")]
    Topic(TopicName),
    /// A partition's leader and ISR.
    #[display("/brokers/topics/{_0}/partitions/{_1}/state")]
    State(TopicName, PartitionIndex),
    #[display("/admin/delete_topics/{_0}")]
    Deletion(TopicName),
    #[display(
        "/config/{}s/{}", _0.kind, if _0.name.is_empty() { DEFAULT_BROKER } else { &_0.name }
    )]
    Config(ConfigResource),
}

impl ZnodePath {
    /// `None` for all other znodes, including those that hold credentials.
    pub(super) fn parse(path: &str) -> Option<Self> {
        let config = |kind, name: &str| {
            Self::Config(ConfigResource {
                kind,
                name: name.to_owned(),
            })
        };
        Some(
            match path.strip_prefix('/')?.split('/').collect::<Vec<_>>()[..] {
                ["cluster", "id"] => Self::ClusterId,
                ["controller"] => Self::Controller,
                ["controller_epoch"] => Self::ControllerEpoch,
                ["brokers", "ids", id] => Self::Broker(BrokerId(id.parse().ok()?)),
                ["brokers", "topics", topic] => Self::Topic(topic.into()),
                ["brokers", "topics", topic, "partitions", index, "state"] => {
                    Self::State(topic.into(), PartitionIndex(index.parse().ok()?))
                }
                ["admin", "delete_topics", topic] => Self::Deletion(topic.into()),
                ["config", "topics", topic] => config(ConfigKind::Topic, topic),
                ["config", "brokers", DEFAULT_BROKER] => config(ConfigKind::Broker, ""),
                ["config", "brokers", id] => config(ConfigKind::Broker, id),
                _ => return None,
            },
        )
    }
}
