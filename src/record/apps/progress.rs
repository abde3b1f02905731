//! How far an application has come, and where it has stopped.

use serde::{Deserialize, Serialize};

use crate::ids::{BrokerId, TopicPartition};
use crate::record::evidence::Stage;

/// Offsets, summed over the partitions that an application reads. `None`: a leader did not respond.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// Readable since it began to read.
    pub(crate) input: Option<u64>,
    /// Committed, or fetched where it does not commit.
    pub(crate) done: u64,
    /// Not fetched. On a partition that is stalled or behind, also fetched and not committed.
    pub(crate) unread: Option<u64>,
    /// The part of `unread` that it has not fetched. Runs before 0.3.0 lack it.
    #[serde(default)]
    pub(crate) not_fetched: Option<u64>,
    /// Fetched and not committed, if it commits as it works.
    #[serde(default)]
    pub(crate) not_committed: Option<u64>,
    /// Also `None` if it has committed nothing.
    pub(crate) committed_lag: Option<u64>,
}

/// Reading or writing that had not resumed when the grace period ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stall {
    pub(crate) symptom: StallKind,
    pub(crate) instance: Option<u32>,
    pub(crate) for_us: i64,
    pub(crate) partitions: Vec<TopicPartition>,
    /// Of those partitions. `None`: a leader did not respond.
    pub(crate) unread: Option<u64>,
    /// The part of `unread` that it has not fetched. Runs before 0.3.0 lack it.
    #[serde(default)]
    pub(crate) not_fetched: Option<u64>,
    /// The latest of each API and error, oldest first.
    pub(crate) responses: Vec<Response>,
    /// Shortly before the stall, or during it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_failure: Option<LastFailure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastFailure {
    #[serde(flatten)]
    pub(crate) failure: Failure,
    pub(crate) node: BrokerId,
    pub(crate) ago_us: i64,
    /// The time without any request, connection or lookup, if that began with the failure.
    pub(crate) silent_us: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "failure", rename_all = "snake_case")]
pub(crate) enum Failure {
    Response { api: String, error: String },
    Connection { stage: Stage },
}

impl Stall {
    pub(crate) fn new(symptom: StallKind, instance: Option<u32>, for_us: i64) -> Self {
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
pub(crate) enum StallKind {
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
    pub(crate) fn is_of_reads(self) -> bool {
        self <= Self::FetchesStopped
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Response {
    pub(crate) api: String,
    pub(crate) error: Option<String>,
    pub(crate) ago_us: i64,
}
