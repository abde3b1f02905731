//! What became of the records that an application sent without getting a response, and gave up on.

use super::errors::worst_of;
use super::shortfall::only_incident_with_outage;
use super::{Kind, Problem, ProblemObservation};
use crate::Findings;
use crate::apps::model::App;
use chaos_common::digits::counted;

pub(super) fn observe(problems: &mut [Problem], app: &App, findings: &Findings) {
    let name = &app.name;
    let failed = problems
        .iter()
        .position(|problem| problem.kind == Kind::Failed && problem.concerns(name));
    if let (Some(position), Some(text)) = (failed, app.describe_never_written()) {
        let problem = &mut problems[position];
        problem.insert(0, vec![ProblemObservation::new(None, text)]);
        if let Some(incident) = only_incident_with_outage(findings, name) {
            problem.observe_step(incident);
        }
    }

    // A process that a step kills has requests in flight too, and takes none for failed.
    let stored = app.stored_unknowingly();
    let has_errors = app.logged.iter().any(|lines| lines.is_error);
    if stored == 0 || !has_errors || !app.exits.is_empty() {
        return;
    }
    let problem = match failed {
        Some(position) => Some(&mut problems[position]),
        None => worst_of(problems, name, Kind::LoggedErrors),
    };
    if let Some(problem) = problem {
        let records = counted(stored as usize, "record");
        let text =
            format!("the topic has {records} for which `{name}` never got an acknowledgement");
        problem.insert(0, vec![ProblemObservation::new(None, text)]);
    }
}
