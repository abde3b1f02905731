//! The clients that make progress, but more slowly than their work arrives.

use super::{Kind, Problem};
use crate::Findings;
use crate::apps::model::App;
use crate::load_test::model::{LoadTest, is_hot_partition};
use chaos_common::digits::{grouped, moment_ms, span_us};

/// Adds the clients that cannot keep up. `problems` must already have the hangs and the failed
/// records.
pub(super) fn add(problems: &mut Vec<Problem>, findings: &Findings) {
    // A hang or failed records imply a lower rate.
    let has_failure = problems
        .iter()
        .any(|problem| matches!(problem.kind, Kind::Hang | Kind::Failed))
        || findings.errors().is_some();
    problems.extend(findings.apps.iter().filter_map(app_lag));
    for group in &findings.consumer_groups {
        let Some(effect) = group.growing_lag.clone() else {
            continue;
        };
        let mut problem = Problem::of_client(Kind::Lag, &group.name, effect);
        // The busiest partition is the first, and `owners` has an entry for each partition.
        if let Some(percent) = findings
            .load_test
            .as_ref()
            .and_then(|test| test.curves.partition_percent.first())
            && is_hot_partition(percent / 100.0, group.history.owners.len())
        {
            problem.observe(
                None,
                format!("one partition got {percent:.0} % of the records that the producers wrote"),
            );
        }
        problems.push(problem);
    }
    // A search for the limit is meant to overload the cluster.
    let load_test = findings
        .load_test
        .as_ref()
        .filter(|test| test.limit.is_none() && !has_failure);
    if let Some(effect) = load_test.and_then(LoadTest::describe_shortfall) {
        problems.push(Problem::new(Kind::Lag, Vec::new(), effect));
    }
}

fn app_lag(app: &App) -> Option<Problem> {
    let name = &app.name;
    if let Some((partition, offset)) = &app.held_offset {
        let effect = format!(
            "`{name}` held the committed offset of {partition} at {offset}, while it wrote \
             outputs for later records"
        );
        return Some(Problem::of_client(Kind::Lag, name, effect));
    }
    if !app.is_falling_behind() || app.running.is_empty() {
        return None;
    }
    let first = app.progress.iter().find(|sample| sample.at_ms >= 0)?;
    let last = app
        .progress
        .iter()
        .rfind(|sample| sample.what.input.is_some())?;
    let done = grouped(last.what.done);
    let input = grouped(last.what.input?);
    let effect = format!(
        "`{name}` fell behind its input: at {}, it had got through {done} of {input} offsets",
        moment_ms(last.at_ms)
    );
    let mut problem = Problem::of_client(Kind::Lag, name, effect);

    let elapsed_us = 1_000 * (last.at_ms - first.at_ms).unsigned_abs();
    if let Some(per_record_us) =
        elapsed_us.checked_div(last.what.done.saturating_sub(first.what.done))
        && let Some(share) = app.waited_per_second.filter(|share| *share < 1.0)
        && app.longest_outage_ms == 0
    {
        let waited = span_us((per_record_us as f64 * share).ceil() as u64);
        problem.observe(
            None,
            format!(
                "of {} per record, it waited at most {waited} for responses other than Fetch",
                span_us(per_record_us)
            ),
        );
    }
    Some(problem)
}
