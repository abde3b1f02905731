//! The one line of an application's log that bears on its worst problem. Errors and warnings are a
//! problem of their own only if they belong to no other.

use super::errors::worst_of;
use super::{Kind, Problem, ProblemObservation};
use crate::Findings;
use crate::apps::model::App;
use crate::explanation::model::{LogLines, Subject};
use crate::findings::Verdict;
use crate::incident::model::Incident;
use chaos_common::digits::{counted, grouped};

/// `problems` are ranked, and have their causes.
pub(super) fn add(problems: &mut Vec<Problem>, app: &App, findings: &Findings) {
    let name = &app.name;
    let (errors, warnings): (Vec<_>, Vec<_>) = app.logged.iter().partition(|lines| lines.is_error);
    // A client logs the sends that fail, and knows nothing of an acknowledged record that is lost.
    let is_failure = |problem: &Problem| problem.kind == Kind::Failed && problem.concerns(name);
    let worst = match problems.iter().position(is_failure) {
        Some(position) => Some(&mut problems[position]),
        None => worst_of(problems, name, Kind::LoggedErrors),
    };
    let Some(worst) = worst else {
        let problem = logged(name, Kind::LoggedErrors, &errors);
        return problems.extend(problem.or_else(|| logged(name, Kind::Warnings, &warnings)));
    };
    let first_during = |all: &[&LogLines]| {
        let mut all = all.iter();
        let lines = all.find(|lines| is_during(lines, worst, &findings.incidents))?;
        // Each of them can be a record.
        let has_count = matches!(worst.kind, Kind::Lost | Kind::Failed | Kind::Shortfall);
        Some(observation(name, lines, has_count || lines.is_error))
    };
    let error = first_during(&errors).filter(|_| needs_error(worst, app, findings));
    // A client warns of what it retries, which adds nothing to a cause and its step. Without a step,
    // a warning can show what set the problem off.
    let mut steps = findings
        .incidents
        .iter()
        .filter(|incident| incident.is_step());
    let has_step = steps.any(|incident| {
        worst
            .incidents
            .iter()
            .any(|share| share.incident == incident.number)
    });
    let warning = first_during(&warnings).filter(|_| worst.cause.is_none() || !has_step);
    match (error, warning) {
        _ if worst.has_subject(&Subject::Log) => {}
        (Some(error), _) => worst.insert(0, vec![error]),
        (None, Some(warning)) => worst.insert(1, vec![warning]),
        (None, None) => {}
    }

    let mut unrelated = errors;
    unrelated.retain(|lines| {
        let mut own = problems.iter().filter(|problem| problem.concerns(name));
        let is_in_outage = app
            .outages_ms
            .iter()
            .any(|outage| lines.start_ms <= outage.end && lines.end_ms + 1_000 >= outage.start);
        !is_in_outage && !own.any(|problem| is_covered(lines, problem, &findings.incidents))
    });
    problems.extend(logged(name, Kind::LoggedErrors, &unrelated));
}

/// The errors during an explained outage matter only if they can be those of dropped records. A few
/// of those leave no shortfall that the rate would show.
fn needs_error(problem: &Problem, app: &App, findings: &Findings) -> bool {
    let mut flows = findings.flows.iter();
    let is_checked =
        flows.any(|flow| flow.verdict == Verdict::Pass && flow.apps.contains(&app.name));
    problem.kind != Kind::Outage || problem.cause.is_none() || (app.writes() && !is_checked)
}

/// The last error of an instance that stopped stands for all of its errors.
fn is_covered(lines: &LogLines, problem: &Problem, incidents: &[Incident]) -> bool {
    matches!(problem.kind, Kind::Crash | Kind::Hang | Kind::Exit)
        || is_during(lines, problem, incidents)
}

/// `all` have the most frequent first. `None` if there are none.
fn logged(app: &str, kind: Kind, all: &[&LogLines]) -> Option<Problem> {
    let first = all.first()?;
    let count = all
        .iter()
        .fold(0_u64, |sum, lines| sum.saturating_add(lines.count));
    let noun = if first.is_error { "error" } else { "warning" };
    let effect = format!("`{app}` logged at least {}", counted(count as usize, noun));
    let mut problem = Problem::of_client(kind, app, effect);
    problem.add(observation(app, first, all.len() > 1));
    Some(problem)
}

fn observation(app: &str, lines: &LogLines, has_count: bool) -> ProblemObservation {
    // The lines can differ in their numbers, so the quoted one may have occurred only once.
    let source = if has_count && lines.count > 1 {
        format!(
            "`{app}` logged at least {} lines like",
            grouped(lines.count)
        )
    } else {
        format!("`{app}` logged")
    };
    ProblemObservation::logged(Some(lines.start_ms), &source, &lines.message)
}

/// What was logged only at other times, or during other incidents, says nothing about a problem.
fn is_during(lines: &LogLines, problem: &Problem, incidents: &[Incident]) -> bool {
    if let Some(during_ms) = &problem.during_ms {
        return lines.start_ms <= during_ms.end && lines.end_ms + 1_000 >= during_ms.start;
    }
    if problem.records.is_none() || problem.incidents.is_empty() {
        return true;
    }
    incidents
        .iter()
        .filter(|incident| {
            problem
                .incidents
                .iter()
                .any(|share| share.incident == incident.number)
        })
        .any(|incident| {
            let later_faults = incidents
                .iter()
                .filter(|later| !later.steps.is_empty() && later.start_ms > incident.start_ms);
            let until_ms = later_faults
                .map(|later| later.start_ms)
                .min()
                .unwrap_or(i64::MAX);
            // The log's times are those of whole seconds.
            lines.start_ms < until_ms && lines.end_ms + 1_000 >= incident.start_ms
        })
}
