//! The checks that a fault met any work. A run in which it did not proves nothing about that fault.

use super::checks::reason_if;
use super::{Evidence, step_name};
use crate::Analysis;
use crate::apps::model::App;
use crate::apps::model::Exposure;
use chaos_common::clock::SECOND_US;
use chaos_common::digits::listed;
use chaos_recording::apps::AppSecond;
use chaos_recording::event::StepOutcome;
use chaos_recording::step::StepRecord;
use chaos_recording::steps::Effect;

const APIS_WITH_RECORDS: [&str; 3] = ["Produce", "Fetch", "ShareFetch"];

/// Applications have the next check. Requesters work until the end, and a run without producers
/// observes only the cluster.
pub(super) fn step_without_work(run: &Evidence<'_>, step: &StepRecord) -> Vec<String> {
    let analysis = run.analysis;
    let is_fault = analysis
        .steps
        .get(step.step)
        .is_some_and(|step| matches!(step.effect, Effect::Fault(_) | Effect::AdminChange));
    let has_only_own_load = !run.findings.groups.is_empty()
        && run.findings.requesters.is_empty()
        && !run.apps.iter().any(App::is_process);
    let is_untested = is_fault
        && step.outcome == Some(StepOutcome::Done)
        && has_only_own_load
        && !has_work_after(analysis, step.requested_us);
    reason_if(
        is_untested,
        format!(
            "{} tested nothing, because no client had work left; lengthen the load",
            step_name(run, step)
        ),
    )
}

/// A broker that gets SIGTERM can hand over its partitions, which one that crashes does not.
pub(super) fn kill_not_a_crash(run: &Evidence<'_>, step: &StepRecord) -> Vec<String> {
    let is_kill = step.action == "kill" && step.outcome == Some(StepOutcome::Done);
    reason_if(
        is_kill
            && step
                .nodes
                .iter()
                .any(|node| run.analysis.unkillable.contains(node)),
        format!(
            "{} did not test a crash, because the broker got SIGTERM first; set \
             `shareProcessNamespace: true` in its pod",
            step_name(run, step)
        ),
    )
}

fn has_work_after(analysis: &Analysis, at_us: i64) -> bool {
    let is_due = analysis
        .loads
        .iter()
        .any(|(_, load)| load.due_until_us > at_us);
    let is_waiting = analysis
        .intervals
        .intervals
        .iter()
        .any(|stall| stall.first_ok_us.is_none_or(|ok_us| ok_us > at_us));
    let is_reading = analysis
        .consumers
        .named(None)
        .any(|consumer| consumer.last_read >= Some(at_us.div_euclid(SECOND_US)));
    is_due || is_waiting || is_reading
}

/// An application that has exited or hangs was affected, and has its own reason.
pub(super) fn app_without_work(
    run: &Evidence<'_>,
    app @ App { name, counts, .. }: &App,
) -> Vec<String> {
    let Some(first_step) = run.analysis.steps.steps().next() else {
        return Vec::new();
    };
    let from_second = first_step.requested_us.div_euclid(SECOND_US);
    let is_work = |second: &AppSecond| {
        second.second >= from_second
            && APIS_WITH_RECORDS
                .iter()
                .any(|api| second.counts.requests.contains_key(*api))
    };
    let has_exited = app
        .exits
        .iter()
        .any(|exit| !exit.what.exit.is_planned && exit.at_ms.div_euclid(1_000) >= from_second);
    let is_affected = (has_exited && app.tracks_progress) || !app.stalls().is_empty();
    let had_work = app.seconds.iter().any(|second| {
        APIS_WITH_RECORDS
            .iter()
            .any(|api| second.counts.requests.contains_key(*api))
    });
    reason_if(
        counts.connections > 0 && had_work && !is_affected && !app.seconds.iter().any(is_work),
        format!(
            "`{name}` sent no Produce or Fetch request after the first step, so it is unknown \
             how it handles the faults"
        ),
    )
}

/// An application that has crashed or hangs could not meet the later faults, and has its own reason.
pub(super) fn faults_not_tested(_: &Evidence<'_>, app: &App) -> Vec<String> {
    let untested = app
        .faults
        .iter()
        .filter(|(_, exposure)| **exposure == Exposure::NotTested);
    let names = Vec::from_iter(untested.map(|(name, _)| format!("`{name}`")));
    reason_if(
        !names.is_empty() && !app.has_crashed() && app.stalls().is_empty(),
        format!(
            "`{}` was not tested by {}, during which it did none of the work that the fault is about",
            app.name,
            listed(&names)
        ),
    )
}
