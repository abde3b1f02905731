//! How far an application has come, and where it has stopped.

use serde::{Deserialize, Serialize};

use crate::evidence::Stage;
use chaos_common::ids::{BrokerId, TopicPartition};

/// Offsets, summed over the partitions that an application reads. `None`: a leader did not respond.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Readable since it began to read.
    pub input: Option<u64>,
    /// Committed, or fetched where it does not commit.
    pub done: u64,
    /// Not fetched. On a partition that is stalled or behind, also fetched and not committed.
    pub unread: Option<u64>,
    /// The part of `unread` that it has not fetched. Runs before 0.3.0 lack it.
    #[serde(default)]
    pub not_fetched: Option<u64>,
    /// Fetched and not committed, if it commits as it works.
    #[serde(default)]
    pub not_committed: Option<u64>,
    /// Also `None` if it has committed nothing.
    pub committed_lag: Option<u64>,
}

/// Reading or writing that had not resumed when the grace period ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    pub symptom: StallKind,
    pub instance: Option<u32>,
    pub for_us: i64,
    pub partitions: Vec<TopicPartition>,
    /// Of those partitions. `None`: a leader did not respond.
    pub unread: Option<u64>,
    /// The part of `unread` that it has not fetched. Runs before 0.3.0 lack it.
    #[serde(default)]
    pub not_fetched: Option<u64>,
    /// The latest of each API and error, oldest first.
    pub responses: Vec<Response>,
    /// Shortly before the stall, or during it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<LastFailure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFailure {
    #[serde(flatten)]
    pub failure: Failure,
    pub node: BrokerId,
    pub ago_us: i64,
    /// The time without any request, connection or lookup, if that began with the failure.
    pub silent_us: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "failure", rename_all = "snake_case")]
pub enum Failure {
    Response { api: String, error: String },
    Connection { stage: Stage },
}

impl Stall {
    pub fn new(symptom: StallKind, instance: Option<u32>, for_us: i64) -> Self {
        Self {
            symptom,
            instance,
            for_us,
            partitions: Vec::new(),
            unread: Some(0),
            not_fetched: Some(0),
            responses: Vec::new(),
            last_failure: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StallKind {
    NeverFetched,
    /// It has fetched records that it does not commit.
    CommitsStopped,
    /// Its Fetch requests succeed, and its position stays.
    FetchesNothing,
    FetchesStopped,
    /// A batch or another request is not acknowledged.
    Unacknowledged,
    InTransaction,
    /// It gets no producer ID, cannot begin a transaction, or keeps looking for a broker.
    CannotWrite,
    Silent,
    /// It has neither read nor written since a rule fired.
    NotResumed,
}

impl StallKind {
    pub fn is_of_reads(self) -> bool {
        self <= Self::FetchesStopped
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    pub api: String,
    pub error: Option<String>,
    pub ago_us: i64,
}

/// What a process last did on the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastActivity {
    pub instance: u32,
    /// The latest of each API and error, also of the errors that are steps of the protocol.
    pub responses: Vec<Response>,
    /// The latest of each kind and broker.
    pub failures: Vec<LastFailure>,
    /// The APIs of its requests that have had no response yet.
    pub waiting: Vec<String>,
    /// Its last request, connection or lookup.
    pub attempted_ago_us: Option<i64>,
    /// When it left its group, unless it has fetched since.
    pub left_ago_us: Option<i64>,
}
