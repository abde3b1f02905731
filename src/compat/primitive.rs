//! The public description of what a schedule fires: one call to the engine or one request to the cluster.

use std::time::Duration;

use super::action::Condition;
use super::fault::What;
use crate::ids::{BrokerId, PartitionIndex, TopicName};
use crate::model::{ClientFault, Down, Election, LimitChange, LinkAct, PropertyChange, Reassignment, Reshape, TopicSpec};

/// An action on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeAct {
    /// SIGKILL.
    Kill,
    /// SIGTERM, then SIGKILL after this grace.
    Stop(Duration),
    /// Start.
    Start,
    /// Freeze.
    Pause,
    /// Resume after a pause.
    Unpause,
    /// Disconnect from the network.
    Disconnect,
    /// Reconnect to the network.
    Connect,
    /// Change the CPU or memory limit.
    Limit(LimitChange),
    /// First start of a broker that joins.
    Add,
}

impl NodeAct {
    /// Its kind.
    #[must_use]
    pub fn what(self) -> What {
        match self {
            Self::Kill => What::Kill,
            Self::Stop(_) => What::Stop,
            Self::Start => What::Start,
            Self::Pause => What::Pause,
            Self::Unpause => What::Unpause,
            Self::Disconnect => What::Disconnect,
            Self::Connect => What::Connect,
            Self::Limit(_) => What::Limit,
            Self::Add => What::AddBroker,
        }
    }

    /// Whether it is a fault rather than a repair.
    #[must_use]
    pub fn is_fault(self) -> bool {
        matches!(self, Self::Kill | Self::Stop(_) | Self::Pause | Self::Disconnect | Self::Limit(_))
    }
}

impl From<Down> for NodeAct {
    fn from(how: Down) -> Self {
        match how {
            Down::Kill => Self::Kill,
            Down::Stop { grace } => Self::Stop(grace),
        }
    }
}

/// One call.
#[derive(Clone, Debug, PartialEq)]
pub enum Primitive {
    /// An action on one node.
    Node {
        /// The action.
        act: NodeAct,
        /// The affected node.
        node: BrokerId,
    },
    /// An action on the links from one node to others.
    NodeLink {
        /// The action.
        act: LinkAct,
        /// The sending node.
        from: BrokerId,
        /// The destinations; empty: every other node.
        to: Vec<BrokerId>,
    },
    /// A fault on the links between clients and brokers.
    ClientLink {
        /// The affected brokers.
        to: Vec<BrokerId>,
        /// Which group's clients; `None`: all.
        group: Option<String>,
        /// The fault to apply.
        fault: ClientFault,
    },
    /// Partitions are added to a topic.
    AddPartitions {
        /// The topic's name.
        topic: TopicName,
        /// The new total count.
        to: u32,
    },
    /// A topic is created.
    CreateTopic(TopicSpec),
    /// A topic is deleted.
    DeleteTopic(TopicName),
    /// A topic is deleted and created again.
    RecreateTopic {
        /// The topic's name.
        topic: TopicName,
        /// How the new topic differs from the old one.
        shape: Reshape,
    },
    /// Leaders are elected.
    ElectLeaders {
        /// The topic's name.
        topic: TopicName,
        /// The partition; `None`: all of them.
        partition: Option<PartitionIndex>,
        /// The election type.
        election: Election,
    },
    /// Partitions are reassigned.
    Reassign {
        /// The topic's name.
        topic: TopicName,
        /// The new assignment.
        to: Reassignment,
        /// Time limit for the reassignment.
        within: Duration,
    },
    /// Properties of a topic change.
    ConfigureTopic {
        /// The topic's name.
        topic: TopicName,
        /// The property changes.
        change: PropertyChange,
    },
    /// Properties of a broker change.
    ConfigureBroker {
        /// The broker to configure.
        broker: BrokerId,
        /// The property changes.
        change: PropertyChange,
    },
    /// A wait for a condition.
    Wait {
        /// The condition to wait for.
        until: Condition,
        /// Time limit for the wait.
        within: Duration,
    },
}
