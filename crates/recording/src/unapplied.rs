//! The settings of new topics that the cluster did not apply. Some services accept properties and
//! assignments, and then ignore them.

use std::fmt;

use serde::{Deserialize, Serialize};

use chaos_common::digits::grouped;
use chaos_common::ids::{BrokerId, TopicName};

/// The partitions of an assignment that a message shows.
const PARTITIONS_SHOWN: usize = 6;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unapplied {
    /// Not empty.
    pub topics: Vec<TopicName>,
    pub planned: TopicSetting,
    pub found: Found,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TopicSetting {
    Property { name: String, value: String },
    Partitions(u32),
    Replication(u16),
    Assignment(Vec<Vec<BrokerId>>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Found {
    /// The same setting with another value.
    Other(TopicSetting),
    /// The topics have no such property.
    Absent,
    /// The setting may have been applied. This is why that cannot be told.
    Unknown(String),
}

impl Unapplied {
    pub fn is_certain(&self) -> bool {
        !matches!(self.found, Found::Unknown(_))
    }

    /// What happened to the setting, without the topics.
    pub fn summary(&self) -> String {
        let planned = &self.planned;
        match &self.found {
            Found::Other(actual) => {
                format!("the cluster did not apply {planned}, and uses {actual}")
            }
            Found::Absent => {
                format!("the cluster did not apply {planned}, and lists no such property")
            }
            Found::Unknown(why) => {
                format!("it is unknown whether the cluster applied {planned}: {why}")
            }
        }
    }
}

impl fmt::Display for Unapplied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.topics[..] {
            [] => {}
            [topic] => write!(f, "topic {topic}: ")?,
            [topic, others @ ..] => write!(
                f,
                "topics {topic} and {} more: ",
                grouped(others.len() as u64)
            )?,
        }
        f.write_str(&self.summary())
    }
}

impl fmt::Display for TopicSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Property { name, value } => write!(f, "{name}={}", value.escape_debug()),
            Self::Partitions(count) => write!(f, "partitions={count}"),
            Self::Replication(factor) => write!(f, "replication={factor}"),
            Self::Assignment(rows) => {
                let show = |row: &Vec<BrokerId>| {
                    format!("{:?}", Vec::from_iter(row.iter().map(|broker| broker.0)))
                };
                let shown = Vec::from_iter(rows.iter().take(PARTITIONS_SHOWN).map(show));
                write!(
                    f,
                    "assignment=[{}{}]",
                    shown.join(", "),
                    if rows.len() > PARTITIONS_SHOWN {
                        ", ..."
                    } else {
                        ""
                    }
                )
            }
        }
    }
}
