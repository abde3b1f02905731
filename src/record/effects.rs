//! The results of flows, checks and helpers. Each is recorded as pending when the load starts, and again when it is known.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ids::TopicName;
use crate::masking::Masked;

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
}

/// The topics that one application reads and writes.
#[derive(Debug)]
pub struct AppTopics<'a> {
    pub name: &'a str,
    pub inputs: BTreeSet<&'a TopicName>,
    pub outputs: &'a BTreeSet<TopicName>,
}

/// The applications whose records can reach a topic: its writers, the writers of their inputs, and so on.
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
        Self { unknown: vec![Masked::new(&why.to_string())], ..Self::default() }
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
    /// Inputs with a dead letter and no output.
    pub dead_lettered: Option<u64>,
    pub out_of_order: Option<u64>,
    /// Outputs that belong to no input.
    pub without_input: Option<u64>,
    /// Inputs without an output that were still unread: lag.
    pub unread: Option<u64>,
    /// Inputs without an output that can be either missing or lag.
    pub unconfirmed: Option<u64>,
    /// Inputs without an output from before the offset at which the application began.
    pub before_start: Option<u64>,
    /// Input records with the ID of an earlier one.
    pub repeated_inputs: Option<u64>,
    /// Input records of `poison` steps, which need no output.
    pub poison: Option<u64>,
    /// Inputs that do not meet the flow's condition and have no output, and those that have one. Both are absent without a condition.
    /// The second is also absent if it is unknown.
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

/// Records of one kind that lie close together in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowFinding {
    pub kind: FindingKind,
    pub count: u64,
    /// The timestamps of the first and last input, or output if there is no input. `None`: a command's lines have none.
    pub first_ms: Option<i64>,
    pub last_ms: Option<i64>,
    /// The timestamp of the last surplus output of duplicated inputs, unless the outputs have no time of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_ms: Option<i64>,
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
        Self { kind, name: name.to_owned(), exit_code: None, was_stopped: false, unknown, last_output: Vec::new() }
    }
}
