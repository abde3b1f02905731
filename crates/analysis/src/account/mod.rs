//! One account for each client, in which every record has exactly one state. Problems, metrics and
//! every view read their counts of records from it.
//!
//! The best evidence decides: a read-back overrules what the program reports, and both overrule
//! what the wire suggests.

mod app;
mod shortfall;

use serde::{Deserialize, Serialize};

pub(crate) use self::shortfall::Shortfall;
use super::Analysis;
use super::count::Count;
use super::findings::{Findings, GroupFinding};
use super::groups::model::ConsumerGroup;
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

/// In the order of [`Findings::clients`]. While the run lasts, `findings` has only its measurements.
pub(super) fn all(analysis: &Analysis, findings: &Findings) -> Vec<Account> {
    let mut accounts = Vec::new();
    for group in &findings.groups {
        accounts.push(match analysis.apps.process(&group.name) {
            Some(known) => {
                let mut complete = findings.apps.iter();
                let app = complete.find(|app| app.name == known.name).unwrap_or(known);
                app::account(app, group, analysis, findings)
            }
            None => producer_account(group, analysis, findings),
        });
    }
    let groups = findings.consumer_groups.iter();
    accounts.extend(groups.filter(|group| !group.is_app).map(consumer_account));
    accounts
}

/// The records of this kind of damage that retention or a step of the plan has deleted.
fn deleted(findings: &Findings, client: &str, kind: Kind) -> u64 {
    let planned = findings.damage.iter().filter(|damage| {
        damage.is_planned && damage.kind == kind && damage.group.as_deref() == Some(client)
    });
    planned.map(|damage| damage.records).sum()
}

fn producer_account(group: &GroupFinding, analysis: &Analysis, findings: &Findings) -> Account {
    let GroupFinding { name, totals, .. } = group;
    let mut written = Written::default();
    let mut never_written = 0;
    let mut found = 0;
    if let Some(audit) = &findings.audit {
        let counts = audit.counts(Some(name));
        let is_exact = audit.is_complete(Some(name));
        let count = |at_least| Count { at_least, is_exact };
        let deleted = deleted(findings, name, Kind::Lost);
        written = Written {
            lost: count(counts.lost.saturating_sub(deleted)),
            deleted,
            duplicated: count(counts.duplicated),
            reordered: count(counts.out_of_order),
        };
        found = (counts.acknowledged + counts.indeterminate_found).saturating_sub(counts.lost);
        // A benchmark does not wait for its last records, so they have not failed. An abort purges
        // those of its transaction, and is counted as an abort.
        if audit.indeterminate_absent(Some(name)) > Some(0)
            && analysis.load_test.chosen_end_us().is_none()
            && !analysis.groups.transactions.contains_key(name)
        {
            never_written = analysis
                .audit
                .never_written(name, &analysis.deleted_topics());
        }
    }
    let failed = totals.failed + never_written;
    let with_outcome = totals.ok + totals.failed + totals.indeterminate;
    let checked = found + written.deleted + written.lost.at_least + failed;
    let records = States {
        total: totals.due.max(with_outcome),
        processed: found,
        set_aside: written.deleted,
        waiting: totals.due.saturating_sub(with_outcome),
        failed,
        lost: written.lost.at_least,
        not_checked: with_outcome.saturating_sub(checked),
    };
    Account {
        // Without all events, the audit knows records that the totals lack.
        records: (checked <= with_outcome).then_some(records),
        lost: written.lost,
        duplicated: written.duplicated,
        failed: Count::exactly(failed),
        written,
        unsent: totals.due.saturating_sub(totals.sent),
        ..Account::unknown(name)
    }
}

fn consumer_account(group: &ConsumerGroup) -> Account {
    let skipped = Count::from(group.totals.skipped);
    let output_lost = Count::from(group.output_lost);
    Account {
        lost: if output_lost.at_least > skipped.at_least {
            output_lost
        } else {
            skipped
        },
        duplicated: group.output_duplicated.into(),
        skipped,
        output_lost,
        output_duplicated: group.output_duplicated.into(),
        ..Account::unknown(&group.name)
    }
}
