//! The clients whose usual record took much longer during a step, without a stall to explain that.

use super::{Kind, Problem};
use crate::incident::model::Incident;
use crate::load::{GroupLoad, has_risen, quantiles};
use crate::parts::RunPart;
use crate::{Analysis, Findings};
use chaos_common::digits::span_us;
use chaos_common::ids::StepNumber;
use chaos_recording::files::millis;

/// The median of fewer records can be that of one slow request.
const RECORDS_MIN: u64 = 100;

/// A stall that takes more than this share of a step can delay half of its records by itself.
const STALL_SHARE: i64 = 4;

/// One problem for each client, about the step that delayed most of its records.
pub(super) fn add(problems: &mut Vec<Problem>, analysis: &Analysis, findings: &Findings) {
    // An overloaded generator delays its own records.
    if findings.lateness.is_late() {
        return;
    }
    for (client, load) in analysis.loads.iter() {
        let Some((_, baseline_us)) = median(load, RunPart::Baseline) else {
            continue;
        };
        let mut slow = Vec::new();
        for incident in findings
            .incidents
            .iter()
            .filter(|incident| incident.is_step())
        {
            if let Some((records, median_us)) =
                median(load, RunPart::Step(StepNumber(incident.steps[0])))
                && records >= RECORDS_MIN
                && has_risen(median_us.cast_signed(), baseline_us.cast_signed())
                && !is_stalled(client, incident, analysis)
            {
                slow.push((records, median_us, incident));
            }
        }
        let Some((_, median_us, incident)) = slow.into_iter().max_by_key(|(records, ..)| *records)
        else {
            continue;
        };
        let effect = format!(
            "the median latency of `{client}` rose from {} to {}",
            span_us(baseline_us),
            span_us(median_us)
        );
        let mut problem = Problem::of_client(Kind::Latency, client, effect);
        problem.observe_step(incident);
        problems.push(problem);
    }
}

/// The number of acknowledged records in a part of the run, and their median latency.
fn median(load: &GroupLoad, wanted: RunPart) -> Option<(u64, u64)> {
    let (_, part) = load.parts().find(|(part, _)| *part == wanted)?;
    let latency = quantiles(part.response_ok.as_ref().or(part.service_ok.as_ref()))?;
    Some((latency.count, latency.p50_us))
}

fn is_stalled(client: &str, incident: &Incident, analysis: &Analysis) -> bool {
    let mut later = analysis.steps.steps().map(|step| millis(step.requested_us));
    let next_ms = later.find(|at_ms| *at_ms > incident.start_ms);
    let length_ms = next_ms.unwrap_or(millis(analysis.end_us())) - incident.start_ms;
    let outage = incident.outage_of(client);
    outage.is_some_and(|outage| STALL_SHARE * outage.length_ms() > length_ms)
}
