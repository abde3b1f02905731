//! What can go wrong in a run. Metrics, problems, causes and comparisons all use these names.

use serde::{Deserialize, Serialize};

use super::{Fate, GroupMetric, MetricId};

/// The worst first. The names are an interface: `run.json` holds them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    EndedEarly,
    /// Also the missing outputs of a flow.
    Lost,
    /// A reader passed records over. A problem counts them as lost.
    Skipped,
    /// Sends failed, or an application dropped rejected records.
    Failed,
    Crash,
    Hang,
    /// A process ended by itself, and that does not fail the run, as when the plan restarts it.
    Exit,
    Reordered,
    Duplicated,
    /// An expectation, a check or a step failed.
    NotMet,
    /// The machine was overloaded, or something else was not measured.
    Unknown,
    ClientBug,
    /// An application's commits kept failing, or an instance got only errors.
    FailedRequests,
    /// A steady writer did not make up a stall.
    Shortfall,
    Lag,
    /// Records took much longer than before.
    Latency,
    Outage,
    /// Retention or a step deleted records.
    Deleted,
    LoggedErrors,
    /// Warnings, and errors that were retried.
    Warnings,
}

impl Kind {
    /// The metric that counts the records to which this happened.
    pub fn metric(self) -> MetricId {
        match self {
            Self::Skipped => MetricId::Group(GroupMetric::Skipped),
            Self::Failed => MetricId::Records(Fate::Failed),
            _ => MetricId::Harmed(self),
        }
    }

    /// As in "3 records were lost".
    pub fn participle(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Skipped => "skipped",
            Self::Duplicated => "duplicated",
            Self::Reordered => "reordered",
            Self::Deleted => "deleted",
            _ => "affected",
        }
    }
}
