//! One account for each client, in which every record has exactly one state. Problems, metrics and
//! every view read their counts of records from it.
//!
//! The best evidence decides: a read-back overrules what the program reports, and both overrule
//! what the wire suggests.

mod app;
pub(crate) mod clients;
mod shortfall;

use serde::{Deserialize, Serialize};

use super::count::Count;
use chaos_model::problem::Kind;
use chaos_model::{GroupMetric, MetricId};

/// The records of a client by state. They are the inputs of a reader, the due records of a
/// producer, and the acknowledged ones of an application that only writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct States {
    pub(crate) total: u64,
    /// It has its output, or is in the log.
    pub(crate) processed: u64,
    /// It is a dead letter, does not meet a flow's condition, or was deleted by the plan.
    pub(crate) set_aside: u64,
    /// It lies at or after a committed offset, or its send has no outcome yet.
    pub(crate) waiting: u64,
    /// Only a built-in producer's.
    pub(crate) failed: u64,
    pub(crate) lost: u64,
    pub(crate) not_checked: u64,
}

/// An entry of `accounts` in `run.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Account {
    pub client: String,
    /// `None` if the records were not counted.
    pub(crate) records: Option<States>,
    /// By all evidence together: flows, the audit and skipped records.
    pub lost: Count,
    pub duplicated: Count,
    pub failed: Count,
    /// The option or table that would check the inputs that no flow covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_check: Option<String>,
    /// What the audit has found of the records that it wrote.
    #[serde(skip)]
    pub(crate) written: Written,
    #[serde(skip)]
    pub(crate) skipped: Count,
    /// Of a built-in group that writes what it reads.
    #[serde(skip)]
    pub(crate) output_lost: Count,
    #[serde(skip)]
    pub(crate) output_duplicated: Count,
    /// The records that were due, and that a built-in producer never sent.
    #[serde(skip)]
    pub(crate) unsent: u64,
    /// `None` if it is unknown.
    #[serde(skip)]
    pub(crate) shortfall: Option<Shortfall>,
    /// A flow shows that sends which got an error have succeeded later.
    #[serde(skip)]
    pub(crate) has_made_up_errors: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Written {
    /// Acknowledged, and neither in the log nor deleted by the plan.
    pub(crate) lost: Count,
    pub(crate) deleted: u64,
    pub(crate) duplicated: Count,
    pub(crate) reordered: Count,
}

impl Account {
    fn unknown(client: &str) -> Self {
        Self {
            client: client.to_owned(),
            records: None,
            lost: Count::UNKNOWN,
            duplicated: Count::UNKNOWN,
            failed: Count::UNKNOWN,
            to_check: None,
            written: Written::default(),
            skipped: Count::UNKNOWN,
            output_lost: Count::UNKNOWN,
            output_duplicated: Count::UNKNOWN,
            unsent: 0,
            shortfall: Some(Shortfall::default()),
            has_made_up_errors: false,
        }
    }

    /// Each way in which its records can be harmed apart from a flow, by the metric that limits it.
    pub fn harm(&self) -> [(MetricId, Count); 7] {
        [
            (Kind::Lost.metric(), self.written.lost),
            (Kind::Skipped.metric(), self.skipped),
            (MetricId::Group(GroupMetric::OutputLost), self.output_lost),
            (Kind::Failed.metric(), self.failed),
            (Kind::Reordered.metric(), self.written.reordered),
            (Kind::Duplicated.metric(), self.written.duplicated),
            (
                MetricId::Group(GroupMetric::OutputDuplicated),
                self.output_duplicated,
            ),
        ]
    }

    pub(crate) fn count(&self, metric: MetricId) -> Count {
        let mut harm = self.harm().into_iter();
        harm.find(|(known, _)| *known == metric)
            .map_or(Count::UNKNOWN, |(_, count)| count)
    }

    /// The errors in its log that confirm a shortfall.
    pub(crate) fn logged_failures(&self) -> Option<u64> {
        self.shortfall?.logged
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Shortfall {
    pub(crate) records: u64,
    pub(crate) per_second: f64,
    /// The number of errors that it logged, if that is about the shortfall up to then.
    pub(crate) logged: Option<u64>,
}
