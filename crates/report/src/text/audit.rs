//! The audit tables: topic contents after the load, compared with the outcomes that producers saw.

use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::audit::{findings::LostFinding, remarks};
use chaos_common::digits::{grouped, moment_ms};
use chaos_recording::files::cell;

pub(crate) fn audit(findings: &Findings) -> Titled {
    let mut table = Table::new(&COLUMNS);
    let Some(audit) = &findings.audit else {
        return Titled::new(TITLE, table);
    };
    for group in &audit.groups {
        // The last count has no column. It gets a remark if it is not 0.
        table.row(
            [group.name.clone()]
                .into_iter()
                .chain(group.counts.in_order().into_iter().take(SHOWN).map(grouped)),
        );
    }
    Titled {
        notes: remarks(audit),
        ..Titled::new(TITLE, table)
    }
}

const COLUMNS: [&str; SHOWN + 1] = [
    "<group",
    "acknowledged",
    "found",
    "lost",
    "duplicated",
    "reordered",
    "failed",
    "in log",
    "indeterminate",
    "in log",
];
/// How many of a group's counts have a column.
const SHOWN: usize = 9;

const TITLE: &str = "Audit: topic contents compared with producer outcomes";

/// The ranges of acknowledged records that are missing from the log.
pub(crate) fn lost(findings: &Findings) -> Titled {
    let mut table = Table::new(&[
        "<partition",
        "lost",
        "producers",
        "<due",
        "#",
        "elected",
        "leader",
        "epoch",
        "truncated at",
        "<explanation",
    ]);
    let lost = findings.audit.as_ref().map_or(&[][..], |audit| &audit.lost);
    for range in lost {
        table.row([
            format!("{}/{}", range.topic, range.partition),
            grouped(range.records),
            grouped(range.producers),
            due(range),
            cell(range.step),
            range.elected_ms.map_or_else(String::new, moment_ms),
            cell(range.leader),
            cell(range.leader_epoch),
            cell(range.truncated_at),
            // For a truncation after a clean leader change, the other columns are explanation
            // enough.
            if range.truncated_at.is_none() || range.is_unclean == Some(true) {
                range.in_words.clone()
            } else {
                String::new()
            },
        ]);
    }
    let unlisted = findings
        .audit
        .as_ref()
        .map_or(0, |audit| audit.lost_unlisted);
    let note = (unlisted > 0).then(|| {
        format!(
            "lost records not listed because there are too many ranges: {}",
            grouped(unlisted)
        )
    });
    Titled {
        notes: Vec::from_iter(note),
        ..Titled::new("Lost records: acknowledged but not in the log", table)
    }
}

fn due(range: &LostFinding) -> String {
    match (range.due_after_ms, range.due_before_ms) {
        (Some(after), Some(before)) => format!("{} to {}", moment_ms(after), moment_ms(before)),
        (Some(after), None) => format!("after {}", moment_ms(after)),
        (None, Some(before)) => format!("before {}", moment_ms(before)),
        (None, None) => String::new(),
    }
}
