//! The fake cluster's ACLs, topic policy and `delete.topic.enable`. Each follows from the state, or
//! from a file that a test writes.

use std::path::PathBuf;

use kafka_protocol::messages::create_topics_request::CreatableTopic;

use super::matrix::State;

/// The ACL operations, and their bits in the authorized operations of a resource.
const OPERATIONS: [(&str, u8); 8] = [
    ("Read", 3),
    ("Write", 4),
    ("Create", 5),
    ("Delete", 6),
    ("Alter", 7),
    ("Describe", 8),
    ("DescribeConfigs", 10),
    ("AlterConfigs", 11),
];

/// What [`State::MinimalAcls`] grants.
const MINIMAL_ACLS: &str = "topic:Create topic:Describe topic:Write topic:Read topic:Delete \
                            cluster:AlterConfigs orders:Describe orders:DescribeConfigs \
                            orders:Read orders:Write";

pub(super) struct Rules {
    pub(super) state: State,
    pub(super) folder: PathBuf,
}

impl Rules {
    /// The file `acls` lists all that is granted. `resource` is `cluster`, `orders`, or one of
    /// `topic`, `group` and `transaction`, which stand for the prefix `chaos-`. No operation
    /// implies another.
    pub(super) fn allows(&self, resource: &str, operation: &str) -> bool {
        let granted = match std::fs::read_to_string(self.folder.join("acls")) {
            Ok(granted) => granted,
            Err(_) if self.state == State::MinimalAcls => MINIMAL_ACLS.to_owned(),
            Err(_) => return true,
        };
        granted
            .split_whitespace()
            .any(|acl| acl.split_once(':') == Some((resource, operation)))
    }

    pub(super) fn allows_on_topic(&self, name: &str, operation: &str) -> bool {
        self.allows(if name == "orders" { name } else { "topic" }, operation)
    }

    pub(super) fn operations_on_topic(&self, name: &str) -> i32 {
        OPERATIONS
            .iter()
            .filter(|(operation, _)| self.allows_on_topic(name, operation))
            .map(|(_, bit)| 1 << bit)
            .sum()
    }

    pub(super) fn deletes_topics(&self) -> bool {
        self.state != State::DeletionDisabled
    }

    /// The file `policy` lists further rules.
    pub(super) fn accepts(&self, topic: &CreatableTopic) -> bool {
        if self.state == State::TopicPolicy
            && (!topic.assignments.is_empty() || topic.name.contains('.'))
        {
            return false;
        }
        let rules = std::fs::read_to_string(self.folder.join("policy")).unwrap_or_default();
        rules.split_whitespace().all(|rule| match rule {
            "two-replicas" => topic.replication_factor == 2,
            "several-partitions" => topic.num_partitions > 1,
            "retention" => topic
                .configs
                .iter()
                .any(|config| config.name.as_str() == "retention.ms"),
            "short-name" => topic.name.len() <= 41,
            "suffix" => topic.name.ends_with("-t"),
            _ => unreachable!("{rule}"),
        })
    }
}
