//! The values that incidents share with damage, consumer groups and load tests. `run.json` holds
//! them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use chaos_causes::{Cause, Observed, Reason, Why};
use chaos_common::digits::{capitalize, seconds};
use chaos_common::ids::BrokerId;
use chaos_kafka::wire::error::ErrorCode;

#[derive(Clone, Debug, Serialize)]
pub struct CauseSegment {
    pub cause: Cause,
    pub layer: Option<String>,
    pub node: Option<i32>,
    pub start_ms: i64,
    pub duration_ms: i64,
}

/// The layer and node of a reason. An unknown cause has neither.
pub(crate) fn location(reason: Reason) -> (Option<String>, Option<i32>) {
    if reason.cause == Cause::Unknown {
        (None, None)
    } else {
        (
            Some(reason.layer.name().to_owned()),
            reason.node.map(|node| node.0),
        )
    }
}

/// An explanation in parts, which begin in lower case and have no full stop.
#[derive(Clone, Debug, Default)]
pub struct Parts {
    /// For a stall it lacks the length, as in "writes to orders/0 waited".
    pub(crate) effect: String,
    pub(crate) cause: Option<String>,
    /// What a broker or the client said with the cause.
    pub(crate) message: Option<String>,
    pub(crate) observations: Vec<Observation>,
}

#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// Its start, if that is known.
    pub(crate) at_ms: Option<i64>,
    pub(crate) text: String,
    pub(crate) subject: Subject,
}

/// What an observation is about. Several sources can show the same fact, and a problem states it
/// once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Subject {
    /// With its name.
    Error(String),
    /// A request had a late response, or none.
    Waiting,
    FailedConnections,
    RequestLoop,
    /// The client sent no request, or only some kinds.
    Silence,
    Replication,
    /// A line of the client's log.
    Log,
    /// Nothing was wrong with it, so only the details of an incident have it.
    Healthy,
    #[default]
    Other,
}

impl Subject {
    pub(crate) fn of_reason(why: Why) -> Self {
        let error = |code| Self::Error(ErrorCode(code).name());
        match why {
            Why::Rejected(code) | Why::Repeats(_, code) | Why::Observed(Observed::Error(code)) => {
                error(code)
            }
            Why::OutOfSequence => error(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER.0),
            Why::NoResponse(_) | Why::LateResponse(_) => Self::Waiting,
            Why::ConnectionsFailed | Why::Observed(Observed::Failed(_)) => Self::FailedConnections,
            Why::Loop(_) => Self::RequestLoop,
            _ => Self::Other,
        }
    }

    pub(crate) fn of_state(state: State) -> Self {
        match state {
            State::NotAsking => Self::Silence,
            State::WaitingForResponse => Self::Waiting,
            State::FailingToConnect => Self::FailedConnections,
            State::Unobserved | State::GettingErrors | State::NotRunning => Self::Other,
        }
    }

    pub(crate) fn of_change(change: &Change) -> Self {
        match (change.kind, &change.code) {
            (ChangeKind::Error, Some(name)) => Self::Error(name.clone()),
            (ChangeKind::Slowed, _) => Self::Waiting,
            (ChangeKind::ConnectionFailed, _) => Self::FailedConnections,
            (ChangeKind::Repeated, _) => Self::RequestLoop,
            (ChangeKind::FollowerBehind, _) => Self::Replication,
            (ChangeKind::Logged, _) => Self::Log,
            _ => Self::Other,
        }
    }
}

impl Parts {
    /// Adds an observation, and returns it as a further sentence of an explanation.
    pub(crate) fn remark(&mut self, subject: Subject, text: String) -> String {
        let sentence = format!(" {}.", capitalize(&text));
        self.observations.push(Observation {
            at_ms: None,
            text,
            subject,
        });
        sentence
    }
}

/// Lines of a log that are the same apart from their numbers and IDs.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct LogLines {
    /// A lower bound: only the first kinds of each second are counted.
    pub(crate) count: u64,
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    /// The message of the first of these lines.
    pub(crate) message: String,
    /// Whether the lines are errors rather than warnings.
    pub(crate) is_error: bool,
    /// See [`chaos_recording::evidence::log::kind`].
    #[serde(skip)]
    pub(crate) kinds: Vec<String>,
}

/// What a client was doing in a part of its stall.
#[derive(Clone, Debug, Serialize)]
pub struct WaitState {
    /// The instance, if the application has several.
    pub(crate) instance: Option<u32>,
    pub(crate) state: State,
    pub(crate) start_ms: i64,
    pub(crate) duration_ms: i64,
    pub(crate) description: String,
}

/// What a client was doing. If several states apply to a second, the one that is declared last
/// wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// It had no errors and no late response, and does not report its requests.
    Unobserved,
    NotAsking,
    WaitingForResponse,
    GettingErrors,
    FailingToConnect,
    NotRunning,
}

pub(crate) fn cause_ms(breakdown: &[CauseSegment], cause: Cause) -> i64 {
    breakdown
        .iter()
        .filter(|part| part.cause == cause)
        .map(|part| part.duration_ms)
        .sum()
}

/// The part of an outage that a report gives for these causes. It is the whole length if the others
/// have less than 2 % of it.
pub fn stated_ms(breakdown: &[CauseSegment], causes: &[Cause]) -> i64 {
    let whole_ms: i64 = breakdown.iter().map(|part| part.duration_ms).sum();
    let others_ms: i64 = breakdown
        .iter()
        .filter(|part| !causes.contains(&part.cause))
        .map(|part| part.duration_ms)
        .sum();
    if 50 * others_ms < whole_ms {
        whole_ms
    } else {
        whole_ms - others_ms
    }
}

/// Something that was different during an incident than in the healthy time before it.
#[derive(Clone, Debug, Serialize)]
pub struct Change {
    pub kind: ChangeKind,
    /// The name of the error or property, or the stage at which connections failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The producer group, consumer, consumer group or application that saw it. `None`: the
    /// cluster.
    pub client: Option<String>,
    pub nodes: Vec<i32>,
    pub start_ms: i64,
    pub end_ms: i64,
    /// What happened, without its times.
    pub description: String,
}

/// Of changes that match a stall equally well, an earlier kind comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    Error,
    Throttled,
    ConnectionFailed,
    BufferFull,
    Config,
    Exited,
    Node,
    Leader,
    Isr,
    FollowerBehind,
    Refetched,
    Logged,
    Member,
    Slowed,
    RecordsFailed,
    Repeated,
    Cpu,
    Stopped,
    Late,
}

impl ChangeKind {
    /// Whether it is a problem for a client by itself.
    pub(crate) fn is_problem(self) -> bool {
        self <= Self::BufferFull || self == Self::Refetched
    }
}

impl Change {
    pub(crate) fn in_cluster(
        kind: ChangeKind,
        nodes: &[BrokerId],
        during_ms: Range<i64>,
        description: String,
    ) -> Self {
        let nodes = nodes.iter().map(|node| node.0).collect();
        Self {
            kind,
            code: None,
            client: None,
            nodes,
            start_ms: during_ms.start,
            end_ms: during_ms.end,
            description,
        }
    }

    /// `3.0 to 12.0 s`, or `at 3.0 s`.
    pub fn time(&self) -> String {
        let start = seconds(self.start_ms * 1_000);
        let end = seconds(self.end_ms * 1_000);
        if start == end {
            format!("at {start} s")
        } else {
            format!("{start} to {end} s")
        }
    }
}

/// The ways in which a client's own settings cause harm, each named after the setting that stops
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mechanism {
    /// It gives up before a failover ends.
    Retries,
    /// It does not wait for replicas.
    Acks,
    /// It retries without idempotence.
    Idempotence,
    /// It finds new partitions late, or never.
    MetadataRefresh,
    /// It starts at the end of a log.
    OffsetReset,
    /// After a crash, it waits for its former member.
    SessionTimeout,
    /// It waits on a frozen broker or a dead connection.
    RequestTimeout,
    /// It knows one bootstrap address.
    BootstrapServers,
    /// It commits before its outputs are acknowledged.
    CommitOrder,
    /// It stops after a temporary error.
    ErrorHandling,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Advice {
    /// `None` unless it is for an application's own settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mechanism: Option<Mechanism>,
    /// This and `place` are `None` unless it names the settings of the application's library.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub library: Option<String>,
    /// Where in the program the lines go.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// The text to type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
    /// The options to delete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    pub setting: String,
    /// Its value in this run; `None`: unknown.
    pub value: Option<String>,
    /// The value to try; `None` if only the direction is known.
    #[serde(default)]
    pub new_value: Option<String>,
    /// The settings that must change with it, such as `acks=all`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub along: Vec<String>,
    pub change: String,
    pub trade_off: String,
    /// A shell command that measures the change. `None` if the plan cannot vary the setting.
    pub command: Option<String>,
    /// About how long the command takes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_seconds: Option<u64>,
}
