//! The problems of an application as a whole: client bugs, and a plan that it was not exposed to.

use super::{Key, Kind, Problem};
use crate::apps::model::App;
use crate::verdict::NOT_EXPOSED;
use chaos_common::digits::listed;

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
