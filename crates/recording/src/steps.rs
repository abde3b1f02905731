//! What each step of a run does and to what, and why the run ended early, as typed values.
//!
//! The stored format has some of them in a [`RunEvent`] before the event that they belong to.
//! `join` puts them together when it is read.

use serde::{Deserialize, Serialize};

use super::effects::{CommandResult, FlowResult, SkippedRecords, UncheckedInputs};
use super::event::Event;
use super::evidence::Evidence;
use super::load_test::LoadEvent;
use chaos_common::ids::{BrokerId, StepNumber, TopicName, TopicPartition};
use chaos_common::masking::Masked;

/// Typed details of the run, mostly of a later event. Read it through its serialised form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunEnvelope {
    #[serde(flatten)]
    pub event: RunEvent,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum RunEvent {
    /// Follows `RunStarted`.
    Criteria(Criteria),
    /// Precedes `StepRequested`.
    Step {
        step: StepNumber,
        effect: Effect,
        subject: Subject,
    },
    /// The plan's `label` of a step.
    Label {
        step: StepNumber,
        label: String,
    },
    /// The plan allows the step to change nothing.
    MayChangeNothing {
        step: StepNumber,
    },
    /// Follows `RunStarted`. A kill of these nodes begins with SIGTERM.
    Unkillable {
        nodes: Vec<BrokerId>,
    },
    /// Precedes `BrokerReport::Nothing`, if the broker neither responded nor closed the connection.
    BrokerTimedOut {
        node: BrokerId,
    },
    /// Precedes the `RunEnded` of a run that ended early.
    Stopped {
        cause: EndCause,
    },
    /// Replaces any earlier result of that name.
    Flow(Box<FlowResult>),
    /// The same, for a check or a helper.
    Command(CommandResult),
    UncheckedInputs(UncheckedInputs),
    SkippedRecords(SkippedRecords),
    /// The share of this machine's CPU time that was in use during the load.
    MachineBusy {
        percent: u64,
    },
    Load(LoadEvent),
    /// A request of one of the user's programs was denied, or a service that it depends on has
    /// exited.
    ProgramWarning {
        text: Masked,
    },
    Denied(DeniedRequests),
    /// The metadata log has these numbers of replicas and in-sync replicas for a partition that
    /// coordinators write to.
    InternalIsr {
        topic: InternalTopic,
        partition: u32,
        replicas: usize,
        isr: usize,
    },
    /// A step was not confirmed in time, and processes had waited for a CPU in this share of the
    /// last 10 s.
    CpuPressure {
        step: StepNumber,
        percent: u32,
    },
    /// In one second's sample, these partitions had a follower without all of the leader's records.
    Followers {
        samples: Vec<FollowerSample>,
    },
    Evidence(Box<Evidence>),
    /// A broker that is down has lost its whole disk, or the ends of its logs that it had not
    /// flushed.
    DataRemoved {
        node: BrokerId,
        is_whole_disk: bool,
    },
    /// A node that a step started this many seconds ago runs, and does not serve yet.
    StillStarting {
        node: BrokerId,
        seconds: u64,
    },
    /// The end of a watch.
    Watched(Watched),
}

/// The requests of one kind that the namespace has denied one of the user's programs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeniedRequests {
    /// Empty for the helpers, which share a proxy.
    pub program: String,
    /// The request, and how to allow it.
    pub what: Masked,
    pub first_us: i64,
    pub last_us: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    pub duration_ms: u64,
    /// `None`: until the first signal.
    pub planned_ms: Option<u64>,
    /// The name of a signal.
    pub ended_by: Option<String>,
}

impl Watched {
    /// A closed terminal is no request to end the watch.
    pub fn is_early(&self) -> bool {
        self.ended_by
            .as_ref()
            .is_some_and(|signal| self.planned_ms.is_some() || signal == "SIGHUP")
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InternalTopic {
    Offsets,
    Transactions,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerSample {
    pub partition: TopicPartition,
    pub leader: BrokerId,
    /// Their logs ended before the leader's, which had been read earlier.
    pub behind: Vec<BrokerId>,
}

impl InternalTopic {
    pub const ALL: [Self; 2] = [Self::Offsets, Self::Transactions];

    pub fn name(self) -> &'static str {
        match self {
            Self::Offsets => "__consumer_offsets",
            Self::Transactions => "__transaction_state",
        }
    }
}

impl RunEvent {
    pub fn into_event(self) -> Event {
        Event::Run(Box::new(RunEnvelope { event: self }))
    }

    pub fn of(event: &Event) -> Option<&Self> {
        if let Event::Run(event) = event {
            Some(&event.event)
        } else {
            None
        }
    }
}

/// What the verdict needs from the plan, besides its expectations. They hold even for a version
/// that cannot read the plan's text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Criteria {
    pub is_strict: bool,
    /// The applications that may exit.
    pub jobs: Vec<String>,
    /// A program built the plan through the library of a release before 2.0.0, so its text need not
    /// be readable.
    pub is_built_in_code: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndCause {
    Signal,
    AbortIf,
    /// An application crashed before the end of the warm-up.
    AppStart,
    /// A workload or chaos itself failed, or the results could not be written.
    #[default]
    Error,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    Fault(NodeEffect),
    Repair(NodeEffect),
    #[default]
    AdminChange,
    Wait,
    /// Only its parts have effects.
    Group,
}

/// The state in which a fault or repair leaves its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeEffect {
    Running,
    Exited,
    Paused,
    Disconnected,
    Connected,
    Unchanged,
}

impl Effect {
    pub fn on_nodes(self) -> NodeEffect {
        match self {
            Self::Fault(effect) | Self::Repair(effect) => effect,
            Self::AdminChange | Self::Wait | Self::Group => NodeEffect::Unchanged,
        }
    }
}

/// What a step acts on. Where `group` is optional, `None` means all clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Subject {
    /// The step's nodes, or else the cluster as a whole.
    #[default]
    Cluster,
    /// The links from the step's first node to the others.
    NodeLinks,
    /// The links between clients and the step's nodes.
    ClientLinks { group: Option<String> },
    /// The requests and responses of clients behind the proxy.
    Protocol { group: Option<String> },
    /// The processes of a consumer group or application: one, or any of them.
    Members { group: String, member: Option<u32> },
    Topic {
        name: TopicName,
        change: TopicChange,
    },
    /// An operation of the run's clients on a topic or group.
    Permission {
        operation: String,
        resource: String,
        name: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TopicChange {
    Create,
    Delete,
    Recreate,
    /// `from`: the partition count before, if it is known.
    Grow {
        from: Option<u32>,
        to: u32,
    },
    /// The leaders, replicas or records of its partitions.
    Partitions,
    Config,
}

impl Subject {
    pub fn of_topic(name: &TopicName, change: TopicChange) -> Self {
        Self::Topic {
            name: name.clone(),
            change,
        }
    }

    /// Whether a repair of this subject ends a fault of the other.
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::ClientLinks { group: None }, Self::ClientLinks { .. })
            | (Self::Protocol { group: None }, Self::Protocol { .. }) => true,
            _ => self == other,
        }
    }

    pub fn is_link(&self) -> bool {
        matches!(self, Self::NodeLinks | Self::ClientLinks { .. })
    }

    /// For client links and the protocol: the one group that is affected, if any. `None`: another
    /// subject.
    pub fn linked_clients(&self) -> Option<Option<&str>> {
        if let Self::ClientLinks { group } | Self::Protocol { group } = self {
            Some(group.as_deref())
        } else {
            None
        }
    }

    pub fn members(&self) -> Option<(&str, Option<u32>)> {
        if let Self::Members { group, member } = self {
            Some((group, *member))
        } else {
            None
        }
    }

    /// The group whose members, links or permission the step acts on.
    pub fn group(&self) -> Option<&str> {
        match self {
            Self::Members { group, .. } | Self::ClientLinks { group: Some(group) } => Some(group),
            Self::Permission { resource, name, .. } if resource == "group" => Some(name),
            _ => None,
        }
    }

    /// The topic whose partitions or records change.
    pub fn topic(&self) -> Option<&TopicName> {
        match self {
            Self::Topic { name, change } if *change != TopicChange::Config => Some(name),
            _ => None,
        }
    }

    /// The topic whose ACLs change.
    pub fn guarded_topic(&self) -> Option<&str> {
        match self {
            Self::Permission { resource, name, .. } if resource == "topic" => Some(name),
            _ => None,
        }
    }

    pub fn deleted_topic(&self) -> Option<&TopicName> {
        if let Self::Topic {
            name,
            change: TopicChange::Delete | TopicChange::Recreate,
        } = self
        {
            Some(name)
        } else {
            None
        }
    }
}
