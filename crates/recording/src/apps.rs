//! Observations of applications, and of groups behind the protocol-aware proxy.
//!
//! An application also writes the events of a producer group, under its own name. Its reads are a
//! second group, named by [`reader_of`].

mod api_error;
mod counts;
mod progress;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub use self::api_error::ApiError;
pub use self::counts::{AppAudit, AppSecond, WireCounts};
pub use self::progress::{
    Failure, LastActivity, LastFailure, Progress, Response, Stall, StallKind,
};
use super::event::Event;
use chaos_common::ids::{
    AccessEvent, BrokerId, ClientPhase, GroupProtocol, Precondition, TopicName, TopicPartition,
};
use chaos_common::masking::Masked;

pub const APP_ENGINE: &str = "app";

/// No name in a plan can contain a slash.
const READER_SUFFIX: &str = "/fetch";

/// The group under which the outages of an application's Fetch requests are recorded.
pub fn reader_of(app: &str) -> String {
    format!("{app}{READER_SUFFIX}")
}

/// The inverse of [`reader_of`].
pub fn app_of_reader(group: &str) -> Option<&str> {
    group.strip_suffix(READER_SUFFIX)
}

/// The application or group that a recorded group belongs to.
pub fn owner_of(group: &str) -> &str {
    app_of_reader(group).unwrap_or(group)
}

/// Whether writing is a part of an application's work. What it reads back is its own state, such as
/// a changelog or a retry topic, unless it reads nothing else.
pub fn is_writer(inputs: &BTreeSet<TopicName>, outputs: &BTreeSet<TopicName>) -> bool {
    !outputs.is_subset(inputs) || (!outputs.is_empty() && inputs.is_subset(outputs))
}

/// An observation of one application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AppEnvelope {
    pub app: String,
    #[serde(flatten)]
    pub event: AppEvent,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum AppEvent {
    /// Always the first event.
    Started {
        kind: AppKind,
        /// Whether the events from `Input` on are recorded. They are not in runs of 0.1.0.
        #[serde(default)]
        tracks_progress: bool,
        /// Whether the events from `History` on are recorded. They are not in runs before 0.3.0.
        #[serde(default)]
        has_history: bool,
    },
    Process {
        instance: u32,
        state: ProcessState,
    },
    Exit(Exit),
    Client(Client),
    /// The `acks` of its Produce requests, when it first uses a value.
    Acks {
        acks: i16,
    },
    /// A Metadata response had no partitions for this topic.
    UnknownTopic {
        topic: TopicName,
    },
    /// The first request that names a topic, and the first that writes to it.
    Topic {
        topic: TopicName,
        #[serde(default, skip_serializing_if = "is_default")]
        is_output: bool,
    },
    Capped(Capped),
    /// A Produce or Fetch request had a version that the proxy only forwards.
    NotDecoded {
        api: String,
        version: i16,
    },
    /// The proxy closed a connection.
    Violation {
        instance: u32,
        detail: String,
    },
    Second(Box<AppSecond>),
    /// A Produce request went to another broker than the leader that the instance had been given.
    Misrouted {
        instance: u32,
        partition: TopicPartition,
        node: BrokerId,
        leader: BrokerId,
        known_for_us: i64,
    },
    /// Ended now. The consumer protocol has no duration on the wire.
    Rebalance {
        instance: u32,
        took_us: i64,
    },
    /// A member has received its assignment again without a rebalance, as when it replaces a static
    /// member.
    Rejoined,
    /// It has joined a second group. Only the generations of the first are recorded.
    SecondGroup,
    /// It uses a group again that had seemed to be replaced.
    GroupResumed {
        group: String,
    },
    /// A new process commits a topic under another group ID than the processes before it.
    GroupReplaced {
        from: String,
        to: String,
    },
    /// Protocol faults were applied from now on for this long.
    Injected {
        for_us: i64,
        /// The error that the fault put into a response.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<i16>,
    },
    /// The fault `reject` has hit an output. The processes that run now may stop working, or exit.
    RejectedForGood,
    /// The fetch position or the committed offset has changed.
    Offsets {
        partition: TopicPartition,
        position: Option<i64>,
        committed: Option<i64>,
    },
    Resumed(Resumed),
    /// Its processes no longer have their private resolver files.
    ResolverLost,
    Audit(AppAudit),
    /// The proxy's version of an event that the group's engine also reports.
    Observed {
        observed: Box<Event>,
    },
    /// A topic that it has subscribed to or fetched from, once that topic exists.
    Input {
        topic: TopicName,
    },
    /// The group that its `group.*` metrics describe, whenever more is known of it.
    Group(GroupUse),
    Progress(Progress),
    /// A request has been without a response for this long, and has now ended or outlasted the run.
    Unanswered {
        instance: u32,
        api: String,
        node: BrokerId,
        for_us: i64,
        /// The response came in the end.
        #[serde(default, skip_serializing_if = "is_default")]
        is_late: bool,
    },
    /// An instance lost its connection to its transaction coordinator this long ago, and has
    /// reached one again now or not at all.
    CoordinatorLost {
        node: BrokerId,
        for_us: i64,
    },
    /// A transaction that took unusually long has ended now, or outlasted the run.
    LongTransaction {
        for_us: i64,
    },
    /// Acknowledged records of transactions that did not commit, and of those whose commit got no
    /// response.
    Uncommitted {
        records: u64,
        #[serde(default)]
        unknown: u64,
    },
    /// The run was extended until now for this long, because the application had not recovered.
    Grace {
        for_us: i64,
    },
    Stall(Box<Stall>),
    /// A writer is about to exit with 0, and has written nothing since its last error or lost
    /// connection.
    GaveUp {
        instance: u32,
    },
    /// An instance is about to exit with 0, and has been served no Produce or Fetch request since
    /// this failure.
    ExitedAfter {
        instance: u32,
        last: LastFailure,
    },
    /// What an instance had printed before it was stopped.
    LastOutput {
        instance: u32,
        lines: Vec<Masked>,
        /// The first line of the last series of errors.
        error: Option<Masked>,
        /// When that series ended. Runs up to 2.0.0 have only an error that did not precede a stall.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error_ago_us: Option<i64>,
    },
    /// Once for each process: when it is signalled, when it exits, or when the load ends.
    LastActivity(Box<LastActivity>),
    /// The first request of this kind from one of its clients.
    ClientWork {
        client: Client,
        work: ClientWork,
    },
    /// A commit moved the group's offset back, and the records were fetched again or the offset
    /// stayed there.
    CommitRewound {
        instance: u32,
        partition: TopicPartition,
        from: i64,
        to: i64,
    },
    /// A Fetch request jumped over offsets that were neither committed nor ever fetched.
    Jumped {
        instance: u32,
        partition: TopicPartition,
        from: i64,
        to: i64,
    },
    /// Records were rejected now with a retriable error, and never sent again.
    NotResent {
        instance: u32,
        records: u64,
        error: String,
    },
    /// An instance fetched these offsets after its last commit of a rebalance, and they are now
    /// fetched again.
    Refetched {
        instance: u32,
        partition: TopicPartition,
        from: i64,
        to: i64,
    },
    /// At the start of the run, and at its end.
    Rule {
        name: String,
        description: String,
        fired: u64,
    },
    Fired(Firing),
    /// An action on a process or on the cluster did not take place.
    RuleFailed {
        rule: String,
        why: String,
    },
    /// The application has worked again since the last firing.
    Recovered,
    /// Its processes keep exiting, although the faults are over.
    CrashLoop,
    Point(Point),
    Exchange(Exchange),
    /// The following events were derived from the first inputs of its history, up to this number.
    History {
        inputs: u64,
    },
    /// Its history ends before the run does.
    HistoryCutOff {
        why: String,
    },
    Resources {
        instance: u32,
        used: Resources,
    },
    /// The process got its stop signal this long ago, and now gets SIGKILL.
    GraceExpired {
        instance: u32,
        grace_us: i64,
        /// The end of the run stopped it, and not a step or a rule.
        is_at_end: bool,
    },
    /// The problem has lasted this long and is over, or with 0, has just failed a request or a
    /// connection.
    Problem {
        instance: u32,
        node: BrokerId,
        problem: ConnectionProblem,
        for_us: i64,
    },
    /// The application never fetched these offsets.
    Skipped {
        partition: TopicPartition,
        from: i64,
        to: i64,
        reason: SkipReason,
        /// It had asked for the latest offset, and went on from there.
        #[serde(default, skip_serializing_if = "is_default")]
        is_to_end: bool,
        /// It had no valid offset to go on from.
        #[serde(default, skip_serializing_if = "is_default")]
        is_reset: bool,
    },
    /// A Metadata response has shown a process more partitions than it knew.
    PartitionCount {
        topic: TopicName,
        count: u32,
    },
    /// An instance has committed offsets although one of its writes had been unacknowledged for
    /// this long.
    CommittedUnacknowledged {
        instance: u32,
        for_us: i64,
    },
    /// A broker has throttled a request of this API, and reads no other from that connection for
    /// this long. Only before 1.1.0.
    Throttled {
        api: i16,
        node: BrokerId,
        for_us: i64,
    },
    /// `instance` is `None` for a name, and before a group's client has identified itself.
    Access {
        instance: Option<u32>,
        node: BrokerId,
        what: AccessEvent,
    },
    /// An instance gave up a request after this many attempts in this time, each of which followed
    /// the last failure at once.
    RetriedWithoutBackoff {
        instance: u32,
        api: String,
        error: String,
        attempts: u32,
        for_us: i64,
    },
    /// It has connected to the bootstrap address of this broker. Repetitions within a second are
    /// left out.
    Bootstrapped {
        node: BrokerId,
    },
    /// The run ended while work was pending and its allowance had not run out.
    Undecided,
    /// Its committed offset stays here, while its outputs show that it processes the later records.
    OffsetHeld {
        partition: TopicPartition,
        offset: i64,
    },
    /// When it first uses one.
    TransactionalId {
        id: String,
    },
    /// The process of an open transaction ended this long ago, and neither a successor nor the
    /// timeout has ended that transaction.
    TransactionLeftOpen {
        instance: u32,
        id: String,
        partitions: Vec<TopicPartition>,
        for_us: i64,
    },
    /// The run waits no longer, and an open transaction has hidden these offsets from the
    /// application since before the planned end.
    BehindTransaction {
        partition: TopicPartition,
        offsets: u64,
        for_us: i64,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConnectionProblem {
    /// The broker supports the versions from `lowest` to `highest`.
    UnsupportedVersion {
        api: i16,
        version: i16,
        lowest: i16,
        highest: i16,
    },
    /// Between the proxy and the broker.
    Tls(String),
    /// With the error code.
    Sasl(i16),
    /// It has sent no Produce or Fetch request since a busy connection began to authenticate again.
    Reauthentication,
    /// The brokers have moved, and it has not connected to a new address.
    NewAddress,
    /// It has connected to a new address, but sent its group's coordinator no request since.
    NewCoordinatorAddress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SkipReason {
    /// Retention or DeleteRecords had removed them.
    Deleted,
    Jump,
    /// It began to read a topic that was created again after its start.
    TopicRecreated,
}

/// What the processes of one instance use together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// Since their start.
    pub cpu_us: u64,
    /// The time in which their current threads were runnable, and waited for a CPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_wait_us: Option<u64>,
    pub rss_bytes: u64,
    pub threads: u64,
    /// `None`: they belong to another user.
    pub open_files: Option<u64>,
    /// They have a file open for writing, or a TCP socket that does not lead to the proxy. Only the
    /// first run of a hunt looks for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_outside_state: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firing {
    pub rule: String,
    pub instance: u32,
    pub node: BrokerId,
    /// No event is dated before the start of the load. This one happened this much earlier.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier_us: i64,
}

/// A request at which a rule could fire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    pub api: String,
    pub phase: ClientPhase,
    pub nth: u64,
    /// The rule from which the application was recovering.
    pub after: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preconditions: Vec<Precondition>,
    /// How long a Produce or JoinGroup request allows the broker to wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// A request near a firing. It has had its response now, or lost its connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange {
    pub instance: u32,
    pub node: BrokerId,
    pub api: String,
    pub took_us: i64,
    #[serde(rename = "is_answered")]
    pub has_response: bool,
    pub error: Option<String>,
    /// See [`Firing::earlier_us`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier_us: i64,
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl AppEvent {
    pub fn of(self, app: &str) -> Event {
        Event::App(Box::new(AppEnvelope {
            app: app.to_owned(),
            event: self,
        }))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AppKind {
    #[default]
    Process,
    /// A producer or consumer group with `observe = "wire"`.
    Group,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    Running,
    Paused,
    /// A step or the end of the run has sent SIGTERM or SIGKILL.
    Stopping,
    Exited,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    pub instance: u32,
    /// 128 plus the signal number if a signal ended the process. `None`: it did not start, or the
    /// code is unknown.
    pub code: Option<i64>,
    pub is_planned: bool,
    /// The plan's `restart` has started the next process.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_restarted: bool,
    pub last_output: Vec<Masked>,
    /// The first of the errors that it logged just before, unless its last lines show one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logged_error: Option<Masked>,
}

/// A verdict quotes this many of an exit's last lines.
pub const QUOTED_LINES: usize = 3;

impl Exit {
    pub fn is_crash(&self) -> bool {
        !self.is_planned && !self.is_restarted && self.code != Some(0)
    }

    /// It has ended for good, by itself and without an error.
    pub fn is_done(&self) -> bool {
        !self.is_planned && !self.is_restarted && self.code == Some(0)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Client {
    /// From ApiVersions; older clients do not send it.
    pub software: Option<String>,
    pub version: Option<String>,
    pub client_id: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientWork {
    Writes,
    /// It fetches, or is a member of a group.
    Reads,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Capped {
    pub api: String,
    pub broker_version: i16,
    pub offered_version: i16,
}

/// The first Fetch request of a new process for a partition that an earlier one had read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resumed {
    pub instance: u32,
    pub partition: TopicPartition,
    pub offset: i64,
    pub previous_position: i64,
    pub committed: Option<i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupUse {
    /// `None`: it assigns partitions to itself and commits nothing.
    pub id: Option<String>,
    /// `None`: it has not joined the group.
    pub protocol: Option<GroupProtocol>,
    pub is_static: bool,
    pub reads_committed: bool,
    pub session_timeout_ms: Option<u64>,
    /// The one that it prefers, in a classic group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignor: Option<String>,
}
