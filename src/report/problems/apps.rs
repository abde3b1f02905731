//! The problems that only an application can have: crashes, client bugs, failing commits, instances that never worked, and its log.

use super::{Kind, Observation, Problem};
use crate::analyze::apps::model::App;
use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::incident::parts::LogLines;
use crate::analyze::verdict::NOT_EXPOSED;
use crate::digits::{counted, grouped, listed};
use crate::masking::Masked;
use crate::record::evidence::log;
use crate::report::text::format::moment_ms;

/// The message of the first of its last errors, or else of its last line with an error, or else its last line.
pub(super) fn last_words(logged_error: Option<&Masked>, lines: &[Masked]) -> Option<String> {
    let line = logged_error.or_else(|| lines.iter().rfind(|line| log::warning(line).is_some())).or(lines.last())?;
    Some(log::message(line))
}

pub(super) fn crash(app @ App { name, .. }: &App, diagnosis: &Diagnosis) -> Option<Problem> {
    let crash = app.exits.iter().find(|exit| exit.what.is_crash)?;
    let exit = &crash.what.exit;
    let how = exit.code.map_or_else(|| "ended without an exit code".to_owned(), |code| format!("exited with code {code}"));
    let mut effect = format!("`{name}/{}` {how} at {}", exit.instance, moment_ms(crash.at_ms));
    effect.extend(exit.is_restarted.then(|| format!(", and keeps crashing: it was restarted {}", counted(app.restarts(), "time"))));
    let others = app.exits.iter().filter(|exit| exit.what.is_crash).count() - 1;
    effect.extend((others > 0).then(|| format!(", and {} followed", counted(others, "more exit"))));
    let mut problem = Problem::of(Kind::Crash, name, effect);
    if let Some(words) = last_words(exit.logged_error.as_ref(), &exit.last_output) {
        problem.observe(Some(crash.at_ms), format!("apps/{name}-{}.log has: {words}", exit.instance));
    }
    if let Some(request) = app.unsupported.first().filter(|first| first.at_ms <= crash.at_ms) {
        problem.observe(Some(request.at_ms), request.describe(name));
    }
    let stalling = diagnosis.incidents.iter().rfind(|incident| incident.start_ms <= crash.at_ms && incident.by_client.contains_key(name));
    stalling.into_iter().for_each(|incident| problem.observe_step(incident));
    Some(problem)
}

/// The only reason for an application's verdict that the run's verdict does not have. Its cause is the same for every application.
pub(super) fn not_exposed(apps: &[App]) -> Option<Problem> {
    let works = apps.iter().filter_map(|app| Some((&app.name, app.work.as_ref()?)));
    let mut all = works.filter(|(_, work)| work.reason_codes.first() == Some(&NOT_EXPOSED));
    let (name, work) = all.next()?;
    let mut problem = Problem::of(Kind::Unknown, name, work.reasons.first()?.clone());
    problem.clients.extend(all.map(|(name, _)| name.clone()));
    let others = Vec::from_iter(problem.clients[1..].iter().map(|name| format!("`{name}`")));
    if !others.is_empty() {
        problem.observe(None, format!("the same applies to {}", listed(&others)));
    }
    Some(problem)
}

pub(super) fn bugs(app: &App) -> impl Iterator<Item = Problem> {
    app.bugs.iter().map(|bug| Problem::of(Kind::ClientBug, &app.name, format!("client bug: {}", bug.evidence.trim_end_matches('.'))))
}

/// Each has its effect as its first observation too, for the case that it becomes a part of a worse problem.
pub(super) fn errors(app @ App { name, .. }: &App) -> Vec<Problem> {
    let failed = |effect: String, fixes| Problem {
        observations: vec![Observation { at_ms: None, text: effect.clone() }],
        fixes,
        ..Problem::of(Kind::Failed, name, effect)
    };
    let commits = app.work.as_ref().and_then(|work| work.commit_failures.as_ref());
    let mut all = Vec::from_iter(commits.map(|failures| failed(failures.explanation.clone(), Vec::from_iter(failures.advice.clone()))));
    for (instance, error) in app.never_served() {
        all.push(failed(format!("`{name}/{instance}` never read or wrote a record, and got the error {error}"), Vec::new()));
    }
    all.extend(logged(app, Kind::LoggedErrors, "error"));
    all
}

pub(super) fn warnings(app: &App) -> Option<Problem> {
    logged(app, Kind::Warnings, "warning")
}

fn logged(app @ App { name, .. }: &App, kind: Kind, noun: &str) -> Option<Problem> {
    let own = Vec::from_iter(app.logged.iter().filter(|lines| lines.is_error == (kind == Kind::LoggedErrors)));
    let count = own.iter().map(|lines| lines.count).reduce(u64::saturating_add)?;
    let observation = |LogLines { count, start_ms, message, .. }: &LogLines| {
        let times = if *count > 1 { format!(" at least {} times", grouped(*count)) } else { String::new() };
        Observation { at_ms: Some(*start_ms), text: format!("`{name}` logged{times}: {message}") }
    };
    let effect = format!("`{}` logged at least {}", app.name, counted(count as usize, noun));
    Some(Problem { observations: own.into_iter().map(observation).collect(), ..Problem::of(kind, name, effect) })
}
