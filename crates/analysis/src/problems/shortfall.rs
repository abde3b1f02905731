//! The problem of a steady writer that did not make up a stall.

use super::{Kind, Problem, ProblemObservation};
use crate::Findings;
use crate::account::Shortfall;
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
        let incidents = findings.incidents.iter();
        let stalling = incidents.filter_map(|incident| Some((incident, incident.outage_of(name)?)));
        if let [(incident, outage)] = Vec::from_iter(stalling)[..]
            && is_about_it
        {
            problem.observe_step(incident);
            if let Some(first) = outage.parts.observations.first() {
                problem.add(ProblemObservation::from_observation(first));
            }
        }
    }
}
