//! The released form of steps, targets and conditions. `step` converts it.

use std::time::Duration;

use crate::ids::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use crate::model::{ClientFault, Down, Election, LimitChange, LinkAct, PropertyChange, Reassignment, Reshape, TopicSpec};

/// One timed action.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// When it fires, counted from the end of `steady`. A step that is still running delays the next.
    pub at: Duration,
    /// What is done.
    pub action: Action,
    /// Line in the plan, from 1, for messages.
    pub line: usize,
}

/// What a step does.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// SIGKILL.
    Kill {
        /// The node to kill.
        target: Target,
    },
    /// SIGTERM, then SIGKILL after the grace.
    Stop {
        /// The node to stop.
        target: Target,
        /// Time for a controlled shutdown.
        grace: Duration,
    },
    /// Starts a node that is down.
    Start {
        /// The node to start.
        target: Target,
    },
    /// Takes a node down, waits, and starts it again.
    Restart {
        /// The node to restart.
        target: Target,
        /// How it goes down.
        how: Down,
        /// How long it stays down.
        down: Duration,
    },
    /// Freezes the node's processes: a silent failure.
    Pause {
        /// The node to pause.
        target: Target,
    },
    /// Resumes a paused node.
    Unpause {
        /// The node to resume.
        target: Target,
    },
    /// Takes the node off its network.
    Disconnect {
        /// The node to disconnect.
        target: Target,
    },
    /// Reconnects a node to its network.
    Connect {
        /// The node to reconnect.
        target: Target,
    },
    /// Limits a node's CPU or memory.
    Limit {
        /// The node to limit.
        target: Target,
        /// The new limits.
        change: LimitChange,
    },
    /// Adds a broker to the cluster: the next of [`joiners`](crate::plan::model::ClusterSpec::joiners).
    AddBroker,
    /// Restarts nodes one after the other.
    Rolling {
        /// Which nodes, in which order; empty means all brokers by id.
        brokers: Vec<BrokerId>,
        /// How each goes down.
        how: Down,
        /// How long each stays down.
        down: Duration,
        /// The condition to wait for before the next node; `None`: no wait.
        then: Option<Condition>,
        /// The step fails if the condition takes longer.
        within: Duration,
    },
    /// Adds partitions to a topic.
    AddPartitions {
        /// The topic's name.
        topic: TopicName,
        /// New total count.
        to: u32,
    },
    /// Creates a topic.
    CreateTopic {
        /// The topic's specification.
        topic: TopicSpec,
    },
    /// Deletes a topic.
    DeleteTopic {
        /// The topic's name.
        topic: TopicName,
    },
    /// Cuts or restores the links from one node to others.
    NodeLink {
        /// The single node whose outgoing packets are dropped.
        from: Target,
        /// The destinations; [`Target::All`]: every other node, including controllers.
        to: Target,
        /// The change to the links.
        act: LinkAct,
        /// Time until the links are restored; `None`: until a later step.
        lasts: Option<Duration>,
    },
    /// Injects or clears a fault on the links between clients and brokers.
    ClientLink {
        /// Which brokers; [`Target::All`]: every one.
        to: Target,
        /// Which group's clients; `None`: all.
        group: Option<String>,
        /// The fault to apply.
        fault: ClientFault,
        /// Time until the fault is cleared; `None`: until a later step.
        lasts: Option<Duration>,
    },
    /// Deletes a topic and creates one with the same name.
    RecreateTopic {
        /// The topic's name.
        topic: TopicName,
        /// How the new topic differs from the old one.
        shape: Reshape,
    },
    /// Elects leaders of a topic's partitions.
    ElectLeaders {
        /// The topic's name.
        topic: TopicName,
        /// Which partition; `None`: all of them.
        partition: Option<PartitionIndex>,
        /// The election type.
        election: Election,
    },
    /// Moves partitions of a topic to other brokers.
    Reassign {
        /// The topic's name.
        topic: TopicName,
        /// The new assignment.
        to: Reassignment,
        /// The step fails if the reassignment takes longer.
        within: Duration,
    },
    /// Changes properties of a topic.
    ConfigureTopic {
        /// The topic's name.
        topic: TopicName,
        /// The property changes.
        change: PropertyChange,
    },
    /// Changes properties of a broker while it runs.
    ConfigureBroker {
        /// The broker to configure.
        target: Target,
        /// The property changes.
        change: PropertyChange,
    },
    /// Waits for a condition or a time.
    Wait {
        /// The condition to wait for.
        until: Condition,
        /// The step fails if the wait takes longer.
        within: Duration,
    },
    /// Repeats its steps.
    Repeat {
        /// The number of rounds.
        times: u32,
        /// The steps, with `at` counted from the start of each round.
        steps: Vec<Step>,
    },
}

/// A node, by id or by a role that is resolved when the step fires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// This node.
    Node(BrokerId),
    /// Leader of a partition.
    LeaderOf(TopicPartition),
    /// The first replica in the partition's ISR that is not its leader.
    FollowerOf(TopicPartition),
    /// The active controller.
    Controller,
    /// A broker that is up, chosen by the seeded generator.
    Random,
    /// Every broker.
    All,
}

/// What `wait` and `rolling ... then` wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Every replica of every partition is in its ISR.
    IsrFull,
    /// A partition has a leader, or a specific one.
    LeaderOf {
        /// The partition to watch.
        partition: TopicPartition,
        /// The required leader; `None`: any broker.
        is: Option<BrokerId>,
    },
    /// Every live node has caught up with the metadata log.
    CaughtUp,
    /// A time has passed.
    Elapsed(Duration),
}
