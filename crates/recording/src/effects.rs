//! The results of flows, checks and helpers. Each is recorded as pending when the load starts, and
//! again when it is known.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use chaos_common::ids::{TopicName, TopicPartition};
use chaos_common::masking::Masked;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowResult {
    pub name: String,
    /// `None`: a command prints the inputs.
    pub from: Option<TopicName>,
    /// `None`: a command prints the outputs.
    pub to: Option<TopicName>,
    pub dead_letter: Option<TopicName>,
    pub is_exactly_once: bool,
    pub keeps_order: bool,
    pub apps: Vec<String>,
    /// It has no condition, and the plan has no rule that could lose inputs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_filter: bool,
    /// The plan does not declare it: the IDs of the inputs before the first fault show it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_inferred: bool,
    #[serde(flatten)]
    pub outcome: FlowOutcome,
    pub took_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowOutcome {
    pub counts: FlowCounts,
    /// From the timestamp of an input to that of its first output.
    pub latency: Option<FlowLatency>,
    pub findings: Vec<FlowFinding>,
    /// Why the flow cannot pass. A reason can quote a command's output.
    pub unknown: Vec<Masked>,
    /// The time of the first input that was still unread. Runs before 2.0.0 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread_from_ms: Option<i64>,
    /// The time of the last input from before the application's first offset. Runs before 3.0.0 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_start_until_ms: Option<i64>,
}

/// The records of a topic that an application reads, and that no flow covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UncheckedInputs {
    pub app: String,
    pub topic: TopicName,
    pub records: u64,
    /// Those at or after its committed offset.
    pub waiting: u64,
}

/// The records among offsets that an application never fetched. Markers, aborted records and
/// compacted ones have offsets too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedRecords {
    pub app: String,
    pub partition: TopicPartition,
    /// The offset from which it went on.
    pub to: i64,
    pub records: u64,
    /// The range was read to its end.
    pub is_complete: bool,
}

/// The event at which missing inputs were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LossEvent {
    pub event: LossEventKind,
    pub at_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LossEventKind {
    /// They are the last inputs that were committed when a process ended.
    Exit,
    /// The last attempt to write their outputs got an error.
    Rejection,
    /// Their outputs were last sent with `acks=1`, so a leader could acknowledge and then lose them.
    UnreplicatedWrite,
}

/// The topics that one application reads and writes.
#[derive(Debug)]
pub struct AppTopics<'a> {
    pub name: &'a str,
    pub inputs: BTreeSet<&'a TopicName>,
    pub outputs: &'a BTreeSet<TopicName>,
}

/// The applications whose records can reach a topic: its writers, the writers of their inputs, and
/// so on.
pub fn upstream_of<'a>(topic: &'a TopicName, apps: &[AppTopics<'a>]) -> BTreeSet<&'a str> {
    let mut upstream = BTreeSet::new();
    let mut topics = vec![topic];
    while let Some(topic) = topics.pop() {
        for app in apps {
            if app.outputs.contains(topic) && upstream.insert(app.name) {
                topics.extend(&app.inputs);
            }
        }
    }
    upstream
}

impl FlowOutcome {
    pub fn unknown(why: impl std::fmt::Display) -> Self {
        Self {
            unknown: vec![Masked::new(&why.to_string())],
            ..Self::default()
        }
    }
}

/// `None` is unknown. An input is one ID, however often the topic holds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowCounts {
    pub inputs: Option<u64>,
    /// The records of the sink.
    pub outputs: Option<u64>,
    /// Inputs with an output.
    pub delivered: Option<u64>,
    /// Inputs without an output that the application has already passed.
    pub missing: Option<u64>,
    /// Inputs with too many outputs, and those surplus outputs.
    pub duplicated: Option<u64>,
    pub surplus_outputs: Option<u64>,
    /// Inputs with a dead letter and no output. In an inferred flow, any other output counts as one.
    pub dead_lettered: Option<u64>,
    pub out_of_order: Option<u64>,
    /// Outputs that belong to no input.
    pub without_input: Option<u64>,
    /// Inputs without an output that still waited, in the input or in a topic such as a retry topic.
    pub unread: Option<u64>,
    /// Inputs without an output that can be either missing or lag.
    pub unconfirmed: Option<u64>,
    /// Inputs without an output from before the offset at which the application began.
    pub before_start: Option<u64>,
    /// Input records with the ID of an earlier one.
    pub repeated_inputs: Option<u64>,
    /// Input records of `poison` steps, which need no output.
    pub poison: Option<u64>,
    /// Inputs that do not meet the flow's condition and have no output, and those that have one.
    /// Both are absent without a condition. The second is also absent if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filtered: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unexpected: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowLatency {
    pub p50_ms: u64,
    pub p99_ms: u64,
    pub max_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    Missing,
    Unexpected,
    Duplicated,
    OutOfOrder,
    DeadLettered,
    WithoutInput,
}

impl FindingKind {
    pub fn label(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Unexpected => "unexpected",
            Self::Duplicated => "duplicated",
            Self::OutOfOrder => "out of order",
            Self::DeadLettered => "dead-lettered",
            Self::WithoutInput => "without input",
        }
    }
}

/// Records of one kind that lie close together in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowFinding {
    pub kind: FindingKind,
    pub count: u64,
    /// The timestamps of the first and last input, or output if there is no input. `None`: a
    /// command's lines have none.
    pub first_ms: Option<i64>,
    pub last_ms: Option<i64>,
    /// The timestamp of the last surplus output of duplicated inputs, unless the outputs have no
    /// time of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_ms: Option<i64>,
    /// `None` if nothing on the wire shows it, and in runs before 3.0.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_at: Option<LossEvent>,
    pub examples: Vec<Example>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Example {
    /// `None`: an output that has none.
    pub id: Option<Masked>,
    /// `TOPIC/PARTITION@OFFSET`, or `line N` of a command's output.
    pub place: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandKind {
    Check,
    Helper,
}

impl CommandKind {
    pub fn label(self) -> &'static str {
        match self {
            Self::Check => "check",
            Self::Helper => "helper",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandResult {
    pub kind: CommandKind,
    pub name: String,
    /// `None` if it did not start, or chaos killed it.
    pub exit_code: Option<i64>,
    /// chaos had sent it SIGTERM.
    pub was_stopped: bool,
    pub unknown: Option<String>,
    pub last_output: Vec<Masked>,
}

impl CommandResult {
    pub fn unknown(kind: CommandKind, name: &str, why: impl std::fmt::Display) -> Self {
        let unknown = Some(why.to_string());
        Self {
            kind,
            name: name.to_owned(),
            exit_code: None,
            was_stopped: false,
            unknown,
            last_output: Vec::new(),
        }
    }
}
