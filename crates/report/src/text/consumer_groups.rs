//! The tables of consumer groups and transactions.

use super::head::or_dash;
use super::table::{Table, Titled};
use chaos_analysis::Findings;
use chaos_analysis::groups::model::{ConsumerGroup, length_ms};
use chaos_causes::code;
use chaos_common::digits::{grouped, moment_ms, span_ms};
use chaos_recording::files::{cell, millis};

/// Maximum number of rebalances listed per group. `group-rebalances.csv` has them all.
const REBALANCES_MAX: usize = 40;

pub(super) fn known(count: Option<u64>) -> String {
    count.map_or("unknown".to_owned(), grouped)
}

pub(crate) fn overview(findings: &Findings) -> Table {
    let mut table = Table::new(&[
        "<Group",
        "Processed",
        "Reprocessed",
        "Skipped",
        "Unread",
        "Rebalances",
        "Revoked",
        "Pause",
    ]);
    for ConsumerGroup {
        name,
        totals,
        unread,
        ..
    } in findings
        .consumer_groups
        .iter()
        .filter(|group| !group.is_app)
    {
        let counts = [
            Some(totals.processed),
            totals.reprocessed,
            totals.skipped,
            *unread,
            Some(totals.rebalances),
            Some(totals.revoked),
        ];
        let pause =
            or_dash((totals.longest_pause_ms > 0).then(|| moment_ms(totals.longest_pause_ms)));
        table.row(
            [name.clone()]
                .into_iter()
                .chain(counts.map(known))
                .chain([pause]),
        );
    }
    table
}

/// The tables, each with its HTML ID.
pub(crate) fn tables(findings: &Findings) -> [(&'static str, Titled); 4] {
    let mut lag = Table::new(&[
        "<group",
        "max lag",
        "final",
        "max committed lag",
        "final",
        "catch-up",
        "new partition",
        "blocked",
        "failed commits",
    ]);
    let mut audit = Table::new(&[
        "<group",
        "reprocessed",
        "skipped",
        "out of order",
        "truncated",
        "two owners",
        "aborted seen",
        "unread",
    ]);
    let mut rebalances = Table::new(&[
        "<group",
        "#",
        "generation",
        "start",
        "duration",
        "<trigger",
        "revoked",
        "moved",
    ]);
    for group @ ConsumerGroup {
        name,
        totals,
        history,
        ..
    } in &findings.consumer_groups
    {
        let lags = [
            totals.max_lag,
            group.final_lag,
            totals.max_committed_lag,
            group.final_committed_lag,
        ]
        .map(known);
        let catch_up = totals.catch_up_ms.map_or("never".to_owned(), span_ms);
        let times = [
            catch_up,
            or_dash(totals.new_partition_ms.map(span_ms)),
            span_ms(totals.longest_blocked_ms),
        ];
        let times = times.map(|time| history.of_fetches(time).unwrap_or_else(|| known(None)));
        lag.row(
            [name.clone()]
                .into_iter()
                .chain(lags)
                .chain(times)
                .chain([grouped(totals.commit_failures)]),
        );
        let counts = [
            totals.reprocessed,
            totals.skipped,
            totals.out_of_order,
            totals.truncated,
            totals.two_owners,
            totals.aborted_seen,
        ];
        audit.row(
            [name.clone()]
                .into_iter()
                .chain(counts.map(known))
                .chain([known(group.unread)]),
        );
        for (source, rebalance) in history.rebalances.iter().take(REBALANCES_MAX) {
            let start = moment_ms(millis(rebalance.during.start));
            let duration = span_ms(length_ms(&rebalance.during));
            let generation = rebalance.generation.to_string();
            let trigger = code(rebalance.trigger).replace('_', " ");
            rebalances.row([
                name.clone(),
                cell(source.step),
                generation,
                start,
                duration,
                trigger,
                grouped(rebalance.revoked),
                grouped(rebalance.moved),
            ]);
        }
        if history.rebalances.len() > REBALANCES_MAX {
            rebalances.row([format!(
                "{} more in group-rebalances.csv",
                history.rebalances.len() - REBALANCES_MAX
            )]);
        }
    }
    let mut transactions = Table::new(&[
        "<group",
        "committed",
        "aborted",
        "indeterminate",
        "longest",
        "not atomic",
    ]);
    for (name, counts) in &findings.transactions {
        let rest = [
            span_ms(counts.longest_ms.cast_signed()),
            or_dash(counts.not_atomic.map(grouped)),
        ];
        transactions.row(
            [name.clone()]
                .into_iter()
                .chain([counts.committed, counts.aborted, counts.indeterminate].map(grouped))
                .chain(rest),
        );
    }
    [
        ("table-group-lag", Titled::new("Consumer group lag", lag)),
        (
            "table-group-audit",
            Titled::new("Consumer group audit", audit),
        ),
        ("table-rebalances", Titled::new("Rebalances", rebalances)),
        (
            "table-transactions",
            Titled::new("Transactions", transactions),
        ),
    ]
}
