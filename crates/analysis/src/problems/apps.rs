//! The problems that only an application can have: crashes, client bugs, and a plan that it was not
//! exposed to.

use super::{Key, Kind, Problem, ProblemObservation};
use crate::apps::model::App;
use crate::findings::Findings;
use crate::verdict::NOT_EXPOSED;
use chaos_common::digits::{counted, listed, moment_ms};
use chaos_common::masking::Masked;
use chaos_recording::evidence::log;

/// The message of the first of its last errors, or else of its last line with an error, or else its
/// last line.
pub(super) fn last_message(logged_error: Option<&Masked>, lines: &[Masked]) -> Option<String> {
    let line = logged_error
        .or_else(|| lines.iter().rfind(|line| log::warning(line).is_some()))
        .or(lines.last())?;
    Some(log::message(line))
}

pub(super) fn crash(app: &App, findings: &Findings) -> Option<Problem> {
    let name = &app.name;
    let mut crashes = app.exits.iter().filter(|exit| exit.what.is_crash);
    let crash = crashes.next()?;
    let exit = &crash.what.exit;

    let how = match exit.code {
        Some(code) => format!("exited with code {code}"),
        None => "ended without an exit code".to_owned(),
    };
    let mut effect = format!(
        "`{name}/{}` {how} at {}",
        exit.instance,
        moment_ms(crash.at_ms)
    );
    if exit.is_restarted {
        effect += &format!(
            ", and keeps crashing: it was restarted {}",
            counted(app.restarts(), "time")
        );
    }
    let later_crashes = crashes.count();
    if later_crashes > 0 {
        effect += &format!(", and {} followed", counted(later_crashes, "more exit"));
    }

    let mut problem = Problem {
        key: Key::Crash(name.clone()),
        ..Problem::of_client(Kind::Crash, name, effect)
    };
    if let Some(message) = last_message(exit.logged_error.as_ref(), &exit.last_output) {
        problem.add(ProblemObservation::quoting(
            Some(crash.at_ms),
            &format!("apps/{name}-{}.log has", exit.instance),
            &message,
        ));
    }
    if let Some(request) = app
        .unsupported
        .first()
        .filter(|request| request.at_ms <= crash.at_ms)
    {
        problem.observe(Some(request.at_ms), request.describe(name));
    }
    if let Some(incident) = findings
        .incidents
        .iter()
        .rfind(|incident| incident.start_ms <= crash.at_ms && incident.by_client.contains_key(name))
    {
        problem.observe_step(incident);
    }
    Some(problem)
}

pub(super) fn bugs(app: &App) -> Vec<Problem> {
    let mut problems = Vec::new();
    for bug in &app.bugs {
        let effect = format!("client bug: {}", bug.evidence.trim_end_matches('.'));
        problems.push(Problem {
            key: Key::Bug(app.name.clone(), bug.bug),
            ..Problem::of_client(Kind::ClientBug, &app.name, effect)
        });
    }
    problems
}

/// The only reason for an application's verdict that the run's verdict does not have. Its cause is
/// the same for every application.
pub(super) fn not_exposed(apps: &[App]) -> Option<Problem> {
    let works = apps
        .iter()
        .filter_map(|app| Some((&app.name, app.work.as_ref()?)));
    let mut unexposed = works.filter(|(_, work)| work.reason_codes.first() == Some(&NOT_EXPOSED));
    let (name, work) = unexposed.next()?;
    let mut problem = Problem::of_client(Kind::Unknown, name, work.reasons.first()?.clone());
    problem
        .clients
        .extend(unexposed.map(|(name, _)| name.clone()));
    let others = Vec::from_iter(problem.clients[1..].iter().map(|name| format!("`{name}`")));
    if !others.is_empty() {
        problem.observe(None, format!("the same applies to {}", listed(&others)));
    }
    Some(problem)
}
