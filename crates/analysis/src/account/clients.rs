//! The accounts of all clients, and how those of the built-in ones are counted.

use super::{Account, States, Written, app};
use crate::count::Count;
use crate::findings::GroupFinding;
use crate::groups::model::ConsumerGroup;
use crate::{Analysis, Findings};
use chaos_model::problem::Kind;

/// In the order of [`Findings::clients`]. While the run lasts, `findings` has only its measurements.
pub(crate) fn all(analysis: &Analysis, findings: &Findings) -> Vec<Account> {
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
pub(super) fn deleted(findings: &Findings, client: &str, kind: Kind) -> u64 {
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
