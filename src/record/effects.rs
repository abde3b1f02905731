//! The results of flows, checks and helpers. Each is recorded as pending when the load starts, and
//! again when it is known.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ids::{TopicName, TopicPartition};
use crate::masking::Masked;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FlowResult {
    pub(crate) name: String,
    /// `None`: a command prints the inputs.
    pub(crate) from: Option<TopicName>,
    /// `None`: a command prints the outputs.
    pub(crate) to: Option<TopicName>,
    pub(crate) dead_letter: Option<TopicName>,
    pub(crate) is_exactly_once: bool,
    pub(crate) keeps_order: bool,
    pub(crate) apps: Vec<String>,
    /// It has no condition, and the plan has no rule that could lose inputs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_be_filter: bool,
    /// The plan does not declare it: the IDs of the inputs before the first fault show it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_inferred: bool,
    #[serde(flatten)]
    pub(crate) outcome: FlowOutcome,
    pub(crate) took_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FlowOutcome {
    pub(crate) counts: FlowCounts,
    /// From the timestamp of an input to that of its first output.
    pub(crate) latency: Option<FlowLatency>,
    pub(crate) findings: Vec<FlowFinding>,
    /// Why the flow cannot pass. A reason can quote a command's output.
    pub(crate) unknown: Vec<Masked>,
    /// The time of the first input that was still unread. Runs before 2.0.0 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unread_from_ms: Option<i64>,
    /// The time of the last input from before the application's first offset. Runs before 3.0.0 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) before_start_until_ms: Option<i64>,
}

/// The records of a topic that an application reads, and that no flow covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UncheckedInputs {
    pub(crate) app: String,
    pub(crate) topic: TopicName,
    pub(crate) records: u64,
    /// Those at or after its committed offset.
    pub(crate) waiting: u64,
}

/// The records among offsets that an application never fetched. Markers, aborted records and
/// compacted ones have offsets too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SkippedRecords {
    pub(crate) app: String,
    pub(crate) partition: TopicPartition,
    /// The offset from which it went on.
    pub(crate) to: i64,
    pub(crate) records: u64,
    /// The range was read to its end.
    pub(crate) is_complete: bool,
}

/// The event at which missing inputs were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct LossEvent {
    pub(crate) event: LossEventKind,
    pub(crate) at_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LossEventKind {
    /// They are the last inputs that were committed when a process ended.
    Exit,
    /// The last attempt to write their outputs got an error.
    Rejection,
    /// Their outputs were last sent with `acks=1`, so a leader could acknowledge and then lose them.
    UnreplicatedWrite,
}

/// The topics that one application reads and writes.
#[derive(Debug)]
pub(crate) struct AppTopics<'a> {
    pub(crate) name: &'a str,
    pub(crate) inputs: BTreeSet<&'a TopicName>,
    pub(crate) outputs: &'a BTreeSet<TopicName>,
}

/// The applications whose records can reach a topic: its writers, the writers of their inputs, and
/// so on.
pub(crate) fn upstream_of<'a>(topic: &'a TopicName, apps: &[AppTopics<'a>]) -> BTreeSet<&'a str> {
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
    pub(crate) fn unknown(why: impl std::fmt::Display) -> Self {
        Self {
            unknown: vec![Masked::new(&why.to_string())],
            ..Self::default()
        }
    }
}

/// `None` is unknown. An input is one ID, however often the topic holds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FlowCounts {
    pub(crate) inputs: Option<u64>,
    /// The records of the sink.
    pub(crate) outputs: Option<u64>,
    /// Inputs with an output.
    pub(crate) delivered: Option<u64>,
    /// Inputs without an output that the application has already passed.
    pub(crate) missing: Option<u64>,
    /// Inputs with too many outputs, and those surplus outputs.
    pub(crate) duplicated: Option<u64>,
    pub(crate) surplus_outputs: Option<u64>,
    /// Inputs with a dead letter and no output. In an inferred flow, any other output counts as one.
    pub(crate) dead_lettered: Option<u64>,
    pub(crate) out_of_order: Option<u64>,
    /// Outputs that belong to no input.
    pub(crate) without_input: Option<u64>,
    /// Inputs without an output that still waited, in the input or in a topic such as a retry topic.
    pub(crate) unread: Option<u64>,
    /// Inputs without an output that can be either missing or lag.
    pub(crate) unconfirmed: Option<u64>,
    /// Inputs without an output from before the offset at which the application began.
    pub(crate) before_start: Option<u64>,
    /// Input records with the ID of an earlier one.
    pub(crate) repeated_inputs: Option<u64>,
    /// Input records of `poison` steps, which need no output.
    pub(crate) poison: Option<u64>,
    /// Inputs that do not meet the flow's condition and have no output, and those that have one.
    /// Both are absent without a condition. The second is also absent if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) filtered: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unexpected: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FlowLatency {
    pub(crate) p50_ms: u64,
    pub(crate) p99_ms: u64,
    pub(crate) max_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FindingKind {
    Missing,
    Unexpected,
    Duplicated,
    OutOfOrder,
    DeadLettered,
    WithoutInput,
}

impl FindingKind {
    pub(crate) fn label(self) -> &'static str {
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
pub(crate) struct FlowFinding {
    pub(crate) kind: FindingKind,
    pub(crate) count: u64,
    /// The timestamps of the first and last input, or output if there is no input. `None`: a
    /// command's lines have none.
    pub(crate) first_ms: Option<i64>,
    pub(crate) last_ms: Option<i64>,
    /// The timestamp of the last surplus output of duplicated inputs, unless the outputs have no
    /// time of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) repeated_ms: Option<i64>,
    /// `None` if nothing on the wire shows it, and in runs before 3.0.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lost_at: Option<LossEvent>,
    pub(crate) examples: Vec<Example>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Example {
    /// `None`: an output that has none.
    pub(crate) id: Option<Masked>,
    /// `TOPIC/PARTITION@OFFSET`, or `line N` of a command's output.
    pub(crate) place: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CommandKind {
    Check,
    Helper,
}

impl CommandKind {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Check => "check",
            Self::Helper => "helper",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandResult {
    pub(crate) kind: CommandKind,
    pub(crate) name: String,
    /// `None` if it did not start, or chaos killed it.
    pub(crate) exit_code: Option<i64>,
    /// chaos had sent it SIGTERM.
    pub(crate) was_stopped: bool,
    pub(crate) unknown: Option<String>,
    pub(crate) last_output: Vec<Masked>,
}

impl CommandResult {
    pub(crate) fn unknown(kind: CommandKind, name: &str, why: impl std::fmt::Display) -> Self {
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
