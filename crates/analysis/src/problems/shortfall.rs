//! The problem of a steady writer that did not make up a stall.

use super::{Kind, Problem, ProblemObservation};
use crate::Findings;
use crate::account::Shortfall;
use crate::incident::model::Incident;
use chaos_common::digits::{counted, grouped};

pub(super) fn add(problems: &mut Vec<Problem>, findings: &Findings) {
    for account in &findings.accounts {
        let name = &account.client;
        let Some(Shortfall {
            records: records @ 1..,
            per_second,
            logged,
        }) = account.shortfall
        else {
            continue;
        };
        let rate = if per_second < 10.0 {
            format!("{per_second:.1}")
        } else {
            grouped(per_second.round() as u64)
        };
        let effect = format!(
            "`{name}` wrote about {} fewer than its rate of {rate}/s, and did not catch up",
            counted(records as usize, "record")
        );
        let is_failure = |problem: &Problem| problem.kind == Kind::Failed && problem.concerns(name);
        let (position, is_about_it) = if let Some(position) = problems.iter().position(is_failure) {
            problems[position].observe(None, effect);
            (position, logged.is_some())
        } else {
            problems.push(Problem::of_client(Kind::Shortfall, name, effect));
            (problems.len() - 1, true)
        };
        let problem = &mut problems[position];
        problem.estimated_records = Some(records);
        if let Some(incident) = only_incident_with_outage(findings, name)
            && is_about_it
        {
            problem.observe_step(incident);
            let outage = incident.outage_of(name);
            if let Some(first) = outage.and_then(|outage| outage.parts.observations.first()) {
                problem.add(ProblemObservation::from_observation(first));
            }
        }
    }
}

/// `None` if the client stalled in several incidents, or in none.
pub(super) fn only_incident_with_outage<'a>(
    findings: &'a Findings,
    client: &str,
) -> Option<&'a Incident> {
    let incidents = findings.incidents.iter();
    let stalling = incidents.filter(|incident| incident.outage_of(client).is_some());
    match Vec::from_iter(stalling)[..] {
        [only] => Some(only),
        _ => None,
    }
}
