//! Damage as plain values. Field names and codes are an interface: `run.json` holds them.

use serde::Serialize;

use crate::explanation::model::Advice;
use chaos_model::problem::Kind;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DamageCause {
    /// With `acks` of 0 or 1, the leader changed before its followers had the records.
    AcksBeforeReplication,
    /// With `acks=0`, the records never reached a log.
    NoAcks,
    UncleanElection,
    PowerLoss,
    DiskReplaced,
    TopicDeleted,
    Retention,
    /// The client reported records as sent that no broker acknowledged.
    DroppedByClient,
    /// The broker took a new batch for the retry of another.
    ReusedSequence,
    RetryWithoutIdempotence,
    RequestsInFlight,
    CommittedBeforeProcessing,
    OffsetReset,
    TopicRecreated,
    /// A flow's application committed inputs whose outputs no broker had acknowledged.
    CommittedBeforeAcknowledgement,
    ReplayAfterCrash,
    Unknown,
}

/// The records of one group or application that one cause has harmed in one way.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Damage {
    pub(crate) kind: Kind,
    pub(crate) cause: DamageCause,
    pub(crate) records: u64,
    /// `None`: there were too many ranges of lost records to keep them all.
    pub(crate) group: Option<String>,
    /// The partition with most of these records, if known.
    pub(crate) partition: Option<String>,
    /// The incidents that could have caused it, most likely first.
    pub(crate) incidents: Vec<u32>,
    /// Whether an expectation is about these records.
    pub(crate) is_expected: bool,
    /// Retention or a step deleted them, which is no loss.
    #[serde(skip)]
    pub(crate) is_planned: bool,
    pub(crate) explanation: String,
    /// This and `why` are the parts of the explanation. Without a cause, `why` is an observation or
    /// empty.
    #[serde(skip)]
    pub(crate) effect: String,
    #[serde(skip)]
    pub(crate) why: String,
    /// The flow that has counted these records.
    #[serde(skip)]
    pub(crate) flow: Option<String>,
    pub(crate) advice: Vec<Advice>,
}
