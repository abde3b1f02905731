//! Whether each fault of a suite has tested an application.
//!
//! A fault applies if the application ever does the kind of work that the fault is about. It has
//! tested the application if that did such work during the fault.

use std::ops::RangeInclusive;

use super::model::{App, Exposure};
use crate::{Analysis, Findings};
use chaos_model::suite::{Demand, FAULTS};
use chaos_plan::command::{Origin, origin};
use chaos_recording::apps::{WireCounts, is_writer};
use chaos_recording::event::StepOutcome;
use chaos_recording::files::millis;
use chaos_recording::step::StepRecord;
use chaos_recording::steps::Effect;

/// The times of one fault, in milliseconds.
struct FaultTimes {
    /// From its first step to its last, with the waits.
    whole: RangeInclusive<i64>,
    /// From its first action to the end of its last.
    in_force: RangeInclusive<i64>,
}

impl FaultTimes {
    /// `None` if no step has changed anything.
    fn from_steps(steps: &[&StepRecord]) -> Option<Self> {
        let times = |steps: &[&StepRecord]| {
            let last = steps.last()?;
            Some(
                millis(steps.first()?.requested_us)
                    ..=millis(last.acknowledged_us.unwrap_or(last.requested_us)),
            )
        };
        let mut actions = steps.to_vec();
        actions.retain(|step| step.effect != Effect::Wait);
        actions
            .iter()
            .find(|step| step.outcome == Some(StepOutcome::Done))?;
        Some(Self {
            whole: times(steps)?,
            in_force: times(&actions)?,
        })
    }
}

impl Analysis {
    /// A fault with a failed step, or one that never began, has a reason of its own and no entry.
    pub(crate) fn add_exposures(&self, findings: &mut Findings) {
        if self
            .settings
            .plan
            .as_deref()
            .is_none_or(|plan| origin(plan) != Origin::Suite)
        {
            return;
        }
        for fault in &FAULTS {
            let Some(label) = findings.step_labels.get(fault.name) else {
                continue;
            };
            let steps = Vec::from_iter(
                self.steps
                    .steps()
                    .filter(|step| label.steps.contains(&step.step.0)),
            );
            let has_ended = |step: &&StepRecord| {
                matches!(step.outcome, Some(StepOutcome::Done | StepOutcome::NoOp))
            };
            if steps.is_empty() || !steps.iter().all(has_ended) {
                continue;
            }
            let times = FaultTimes::from_steps(&steps);
            for app in findings.apps.iter_mut().filter(|app| app.is_process()) {
                let mut flows = findings.flows.iter().filter_map(|flow| flow.to.as_ref());
                let has_flow_output = flows.any(|topic| app.outputs.contains(topic));
                let is_job = self.settings.may_be_job(&app.name);
                let exposure = match &times {
                    Some(times) => exposure(app, fault.demand(), times, has_flow_output && !is_job),
                    None => Exposure::DoesNotApply,
                };
                app.faults.insert(fault.name, exposure);
            }
        }
    }
}

fn exposure(app: &App, demand: Demand, times: &FaultTimes, has_flow_output: bool) -> Exposure {
    let FaultTimes { whole, in_force } = times;
    // With acks=0 there is no response that a fault could change.
    let writes = is_writer(&app.inputs, &app.outputs) && app.acks.iter().any(|acks| *acks != 0);
    let was_hit = happened(app, whole, |counts| counts.injected_faults > 0);
    let mut stops = app
        .exits
        .iter()
        .filter(|exit| exit.what.exit.is_planned || exit.what.is_crash);
    let stop_ms = stops
        .find(|exit| whole.contains(&exit.at_ms))
        .map(|exit| exit.at_ms);
    let had_work_at_stop =
        stop_ms.is_some_and(|stop_ms| has_worked(app, &(*whole.start()..=stop_ms)));
    let (applies, is_tested) = match demand {
        Demand::Work => (true, has_worked(app, in_force)),
        Demand::WorkAround => (true, has_worked(app, whole)),
        // The suite leaves out jobs, and applications that cannot be scaled.
        Demand::Stop => (stop_ms.is_some(), had_work_at_stop),
        Demand::StopInErrors => (stop_ms.is_some(), had_work_at_stop && (was_hit || !writes)),
        Demand::Writes => (writes, was_hit),
        Demand::FlowOutput => (writes && has_flow_output, app.was_rejected),
    };
    match (applies, is_tested) {
        (false, _) => Exposure::DoesNotApply,
        (true, false) => Exposure::NotTested,
        (true, true) => Exposure::Tested,
    }
}

/// The seconds that overlap this time.
fn seconds_of(during_ms: &RangeInclusive<i64>) -> RangeInclusive<i64> {
    during_ms.start().div_euclid(1_000)..=during_ms.end().div_euclid(1_000)
}

fn happened(
    app: &App,
    during_ms: &RangeInclusive<i64>,
    holds: impl Fn(&WireCounts) -> bool,
) -> bool {
    let seconds = seconds_of(during_ms);
    app.seconds
        .iter()
        .any(|second| seconds.contains(&second.second) && holds(&second.counts))
}

/// Work that a fault keeps it from doing counts too, so an input that waits is enough.
fn has_worked(app: &App, during_ms: &RangeInclusive<i64>) -> bool {
    let mut samples = app
        .progress
        .iter()
        .filter(|sample| seconds_of(during_ms).contains(&sample.at_ms.div_euclid(1_000)));
    let had_input = samples.any(|sample| sample.what.input > Some(sample.what.done));
    let has_tried =
        |counts: &WireCounts| counts.fetched > 0 || counts.requests.contains_key("Produce");
    had_input
        || happened(app, during_ms, has_tried)
        || app
            .outages_ms
            .iter()
            .any(|outage| outage.start <= *during_ms.end() && *during_ms.start() < outage.end)
}
