//! The one list of a run's problems, the worst first. The verdict, the summary, JUnit, the page,
//! the scorecard and the gate derive from it.
//!
//! ```text
//! find (harm to records, crashes, client bugs) -> verdict (judges them, and adds its other reasons) -> complete (explains and ranks)
//! ```

mod apps;
mod dropped;
mod errors;
mod instances;
mod lag;
mod latency;
mod log;
pub(crate) mod model;
mod outages;
mod oversized;
mod records;
mod shortfall;
mod unanswered;

use std::cmp::Reverse;
use std::collections::BTreeSet;

pub(crate) use self::model::Key;
pub use self::model::{Problem, ProblemObservation};
pub(crate) use self::records::uncounted;
use super::Analysis;
use super::verdict::{APP_EXITED, Class, DAMAGE_EXCEEDED, Reason};
use crate::Findings;
use chaos_common::ordering::Order;
pub use chaos_model::problem::Kind;
use chaos_recording::steps::Watched;

/// What a brief block has of a problem, beside its step.
pub const OBSERVATIONS_MAX: usize = 3;

/// The problems that the checks of the verdict judge, with their counts.
pub(super) fn find(findings: &Findings) -> Vec<Problem> {
    let mut problems = records::find(findings);
    for app in &findings.apps {
        problems.extend(instances::find(app, findings));
        problems.extend(apps::bugs(app));
    }
    problems
}

/// Adds the verdict's other reasons and the problems that do not affect it, and ranks them all.
pub(super) fn complete(
    mut problems: Vec<Problem>,
    reasons: &[Reason],
    analysis: &Analysis,
    findings: &Findings,
) -> Vec<Problem> {
    for (position, reason) in reasons.iter().enumerate() {
        add_reason(&mut problems, position, reason, findings);
    }
    let mut problems = records::explain(problems, findings);
    if findings.watch.as_ref().is_some_and(Watched::is_early) {
        problems.push(Problem::new(
            Kind::EndedEarly,
            Vec::new(),
            "it ended early".to_owned(),
        ));
    }
    problems.extend(apps::not_exposed(&findings.apps));
    shortfall::add(&mut problems, findings);
    lag::add(&mut problems, findings);
    latency::add(&mut problems, analysis, findings);
    outages::add(&mut problems, findings);
    rank(&mut problems, findings);
    errors::add(&mut problems, findings);
    dropped::explain(&mut problems, analysis, findings);
    for app in &findings.apps {
        unanswered::observe(&mut problems, app, findings);
        log::add(&mut problems, app, findings);
    }
    errors::add_retried(&mut problems, findings);
    for app in &findings.apps {
        records::observe_outputs(&mut problems, app, findings);
    }
    rank(&mut problems, findings);
    oversized::explain(&mut problems, analysis, findings);
    remove_repetitions(&mut problems);
    problems
}

/// A reason belongs to the problem that its check has judged, or else is a problem itself.
fn add_reason(problems: &mut Vec<Problem>, position: usize, reason: &Reason, findings: &Findings) {
    let class = reason.code.class;
    if let Some(judged) = reason.problem {
        problems[judged].reasons.push(position);
        if reason.code == APP_EXITED {
            problems[judged].kind = Kind::Crash;
        }
        if class == Class::NotMet || reason.code == DAMAGE_EXCEEDED {
            problems[judged].observe(None, &reason.text);
        }
        return;
    }
    let key = match class {
        Class::Hang => Key::Hang(reason.clients.clone()),
        Class::GeneratorLate => Key::GeneratorLate,
        Class::NotInjected => Key::NotInjected,
        _ => Key::Check(reason.code.name, reason.check.clone()),
    };
    if !matches!(key, Key::Check(..))
        && let Some(problem) = problems.iter_mut().find(|problem| problem.key == key)
    {
        problem.reasons.push(position);
        // A late generator has several symptoms, which say the same.
        if key != Key::GeneratorLate {
            problem.observe(None, &reason.text);
        }
        return;
    }
    let kind = match class {
        Class::Aborted | Class::Interrupted => Kind::EndedEarly,
        Class::Hang => Kind::Hang,
        Class::Damage | Class::NotMet | Class::NotInjected => Kind::NotMet,
        _ => Kind::Unknown,
    };
    // A check or an expectation concerns no client in particular.
    let clients = if kind == Kind::NotMet {
        Vec::new()
    } else {
        reason.clients.clone()
    };
    let mut problem = Problem {
        key,
        reasons: vec![position],
        ..Problem::new(kind, clients, reason.text.clone())
    };
    if kind == Kind::Hang {
        outages::describe_hang(&mut problem, findings);
    }
    problems.push(problem);
}

/// The first problem is a reason for the verdict, if there is any.
fn rank(problems: &mut [Problem], findings: &Findings) {
    problems.order_by_key(|problem| {
        let decides = problem
            .reasons
            .iter()
            .any(|position| findings.reason_codes[*position].class.verdict() == findings.verdict);
        (!decides, problem.kind, Reverse(problem.proven_records()))
    });
}

/// A client's message or event is shown only with its failed records, or else in the worst problem
/// that has it. A fix is given once, or once for each application whose own settings it changes.
fn remove_repetitions(problems: &mut [Problem]) {
    let mut given = BTreeSet::new();
    for position in 0..problems.len() {
        let (worse, [problem, milder @ ..]) = problems.split_at_mut(position) else {
            break;
        };
        if problem.kind != Kind::Failed {
            let others = worse
                .iter()
                .chain(milder.iter().filter(|other| other.kind == Kind::Failed));
            let others = Vec::from_iter(others.filter(|other| other.shares_client(problem)));
            problem.observations.retain(|observation| {
                !others.iter().any(|other| other.has_same_event(observation))
            });
        }
        problem.fixes.retain(|fix| {
            let owners = fix.mechanism.map(|_| problem.clients.clone());
            given.insert((fix.setting.clone(), fix.command.clone(), owners))
        });
    }
}
