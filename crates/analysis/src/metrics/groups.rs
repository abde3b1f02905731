//! The metrics of consumer groups and transactions. Over several groups, counts add up and maxima
//! are the largest.

use super::Unknown;
use super::scope::{Scope, count, float};
use crate::groups::model::{ConsumerGroup, GroupTotals, Source};
use chaos_model::GroupMetric::{self, *};
use chaos_recording::apps::APP_ENGINE;
use chaos_recording::groups::TransactionCounts;

impl Scope<'_> {
    pub(super) fn of_groups(&self, metric: GroupMetric) -> Result<f64, Unknown> {
        let analysis = self.measured.analysis;
        let selection = self.selection()?;
        let values: Vec<f64> = if matches!(
            metric,
            Committed | Aborted | Indeterminate | NotAtomic | OpenMax
        ) {
            let has_planned = analysis
                .settings
                .plan
                .as_ref()
                .is_some_and(|plan| plan.has_transactional_producers());
            let groups = self
                .groups()
                .filter(|group| self.covers(group.engine == APP_ENGINE, has_planned));
            let counts = groups.filter_map(|group| analysis.groups.transactions.get(&group.name));
            counts
                .map(|counts| transaction_value(metric, counts))
                .collect::<Result<_, _>>()?
        } else {
            let has_planned = !analysis.settings.consumer_groups().is_empty();
            let named = || {
                analysis
                    .consumer_groups()
                    .iter()
                    .filter(|group| self.group.is_none_or(|name| group.name == name))
            };
            let groups = || named().filter(|group| self.covers(group.is_app, has_planned));
            let is_whole_run = self.is_whole_run()?;
            // A step's window also covers groups that the step does not concern, so that they can
            // serve as controls.
            let keep = |Source {
                            step,
                            window,
                            at_us,
                        }| {
                let step = step.or(window);
                selection.contains_outage(step, at_us)
                    || selection.contains_outage(window, at_us) && !selection.excludes(step, at_us)
            };
            let in_window = |group: &ConsumerGroup| {
                // An application's audit has no times.
                if group.is_app && is_whole_run {
                    group.totals.clone()
                } else {
                    group.history.totals(&keep)
                }
            };
            let has_output = |name| {
                analysis
                    .settings
                    .consumer_group(name)
                    .is_some_and(|spec| spec.output.is_some())
            };
            let all = groups().zip(
                self.group_totals
                    .get_or_init(|| groups().map(in_window).collect()),
            );
            let fitting = all.filter(|(group, _)| {
                !matches!(metric, OutputDuplicated | OutputLost) || has_output(&group.name)
            });
            let value = |(group, totals): (&ConsumerGroup, _)| match (
                group_value(metric, group, totals),
                analysis.apps.process(&group.name),
            ) {
                (Err(why), Some(app)) if metric == Skipped && is_whole_run => {
                    Err(Unknown::AtLeast {
                        count: self
                            .measured
                            .findings
                            .account(&app.name)
                            .map_or(0, |account| account.skipped.at_least),
                        why: why.to_string(),
                    })
                }
                (value, _) => value,
            };
            fitting.map(value).collect::<Result<_, _>>()?
        };
        let is_max = matches!(
            metric,
            RebalanceMax
                | PauseMax
                | LagMax
                | CommittedLagMax
                | CatchUpMax
                | NewPartitionMax
                | BlockedMax
                | OpenMax
        );
        values
            .into_iter()
            .reduce(|all, value| if is_max { all.max(value) } else { all + value })
            .ok_or(Unknown::NotSeen)
    }

    /// Without `group`, a metric covers the plan's own groups, and applications only if there are
    /// none.
    pub(super) fn covers(&self, is_app: bool, has_planned: bool) -> bool {
        self.group.is_some() || !(is_app && has_planned)
    }
}

fn transaction_value(metric: GroupMetric, counts: &TransactionCounts) -> Result<f64, Unknown> {
    Ok(count(match metric {
        Committed => counts.committed,
        Aborted => counts.aborted,
        Indeterminate => counts.indeterminate,
        OpenMax => counts.longest_ms,
        _ => counts.not_atomic.ok_or_else(|| {
            Unknown::NotWhole("a partition was not read, or records were deleted".to_owned())
        })?,
    }))
}

fn group_value(
    metric: GroupMetric,
    group: &ConsumerGroup,
    totals: &GroupTotals,
) -> Result<f64, Unknown> {
    if group.history.lacks_fetches
        && matches!(
            metric,
            Processed | PauseMax | Paused | PausedAtEnd | BlockedMax | CatchUpMax | NewPartitionMax
        )
    {
        return Err(Unknown::Never(
            "the proxy could not decode an application's requests",
        ));
    }
    let value = match metric {
        RebalanceMax => return Ok(float(totals.longest_rebalance_ms)),
        PauseMax => return Ok(float(totals.longest_pause_ms)),
        BlockedMax => return Ok(float(totals.longest_blocked_ms)),
        CatchUpMax => {
            return totals
                .catch_up_ms
                .map(float)
                .ok_or(Unknown::Never("the group never caught up"));
        }
        NewPartitionMax => {
            return totals.new_partition_ms.map(float).ok_or(Unknown::Never(
                "no partition was added, or one was never consumed",
            ));
        }
        Rebalances => Some(totals.rebalances),
        Revoked => Some(totals.revoked),
        Moved => Some(totals.moved),
        Paused => Some(totals.paused_partitions),
        PausedAtEnd => Some(totals.paused_at_end),
        LagMax => totals.max_lag,
        LagAtEnd => group.final_lag,
        CommittedLagMax => totals.max_committed_lag,
        CommittedLagAtEnd => group.final_committed_lag,
        CommitFailures => Some(totals.commit_failures),
        FromFollowers => totals.follower_partitions,
        Processed => Some(totals.processed),
        Reprocessed => totals.reprocessed,
        Skipped => totals.skipped,
        OutOfOrder => totals.out_of_order,
        Truncated => totals.truncated,
        TwoOwners => totals.two_owners,
        AbortedSeen => totals.aborted_seen,
        Unread => group.unread,
        GroupCommitted => Some(group.transactions.map_or(0, |counts| counts.committed)),
        GroupAborted => Some(group.transactions.map_or(0, |counts| counts.aborted)),
        OutputDuplicated => group.output_duplicated,
        OutputLost => group.output_lost,
        Committed | Aborted | Indeterminate | NotAtomic | OpenMax => None,
    };
    value.map(count).ok_or_else(|| {
        group
            .not_audited
            .clone()
            .filter(|_| metric.needs_audit())
            .map_or(Unknown::NotSeen, Unknown::NotWhole)
    })
}
