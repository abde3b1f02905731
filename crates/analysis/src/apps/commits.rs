//! The longest time in which an application's commits failed. It can keep fetching and processing
//! meanwhile, so that is no outage.

use std::collections::BTreeMap;
use std::ops::Range;

use super::model::{App, CommitFailures};
use crate::Analysis;
use crate::explanation::phrases::clause;
use crate::incident::advice::{Case, Proven};
use chaos_common::clock::SECOND_US;
use chaos_recording::apps::AppSecond;
use chaos_recording::steps::InternalTopic;

/// A coordinator that moves fails commits for less.
const FAILING_SECONDS_MIN: i64 = 10;

/// From the first to the last second with a failure, of the longest series without a successful
/// commit.
fn longest_series(seconds: &[AppSecond]) -> Option<Range<i64>> {
    let mut has_succeeded: BTreeMap<i64, bool> = BTreeMap::new();
    for second in seconds
        .iter()
        .filter(|second| second.counts.commits + second.counts.failed_commits > 0)
    {
        *has_succeeded.entry(second.second).or_default() |= second.counts.commits > 0;
    }
    let seconds = Vec::from_iter(has_succeeded);
    let series = seconds
        .split(|(_, has_succeeded)| *has_succeeded)
        .filter_map(|failed| Some(failed.first()?.0..failed.last()?.0 + 1));
    series
        .max_by_key(|during| during.end - during.start)
        .filter(|during| during.end - during.start >= FAILING_SECONDS_MIN)
}

pub(super) fn failures(analysis: &Analysis, app: &App) -> Option<CommitFailures> {
    let Range { start, end } = longest_series(&app.seconds)?;
    let group = app.group()?.id.as_ref()?;
    let periods =
        analysis
            .layers
            .coordinator_blocks(InternalTopic::Offsets, group, &analysis.settings);
    let reason = periods
        .iter()
        .find(|(during, _)| during.contains(&(start.midpoint(end) * SECOND_US)))
        .map(|(_, reason)| *reason);
    let meanwhile = reason
        .and_then(|reason| clause(reason, &app.name))
        .map(|clause| format!("; {clause}"))
        .unwrap_or_default();
    Some(CommitFailures {
        start_ms: start * 1_000,
        duration_ms: (end - start) * 1_000,
        explanation: format!(
            "every commit of `{}` failed from {start} s to {end} s{meanwhile}",
            app.name
        ),
        advice: reason.and_then(|_| {
            Case::new(analysis, &app.name, vec![Proven::OffsetsReplicas])
                .advice()
                .pop()
        }),
    })
}
