//! The problems of a run, the worst first. The summary, Markdown, JUnit, the page and `run.json` all render this one list.

mod apps;
mod outages;
mod records;
pub(super) mod text;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::analyze::diagnosis::Diagnosis;
use crate::analyze::findings::{Findings, Verdict};
use crate::analyze::incident::model::Incident;
use crate::analyze::incident::parts::Advice;
use crate::analyze::verdict::{Class, Damage};
use crate::digits::joined;
use crate::ordering::{CollectTree, Order};
use crate::report::text::format::moment_ms;

/// A shorter message can be that of different errors.
const QUOTATION_MIN: usize = 30;

/// The worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    EndedEarly,
    Lost,
    Reordered,
    Duplicated,
    Crash,
    Hang,
    /// An expectation, a check or a step failed.
    NotMet,
    /// The machine was overloaded, or something else was not measured.
    Unknown,
    ClientBug,
    Failed,
    LoggedErrors,
    Lag,
    Outage,
    /// Retention or a step deleted records.
    Deleted,
    /// Warnings, and errors that were retried.
    Warnings,
}

/// An entry of `problems` in `run.json`. Its texts begin in lower case, and have no full stop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Problem {
    pub(crate) kind: Kind,
    pub(crate) clients: Vec<String>,
    pub(crate) effect: String,
    /// The step during which it happened, unless the effect names it.
    pub(crate) step: Option<Observation>,
    /// The most telling first.
    pub(crate) observations: Vec<Observation>,
    /// `None` without a proof.
    pub(crate) cause: Option<String>,
    pub(crate) fixes: Vec<Advice>,
    /// The positions in the run's `reasons` that it stands for.
    pub(crate) reasons: Vec<usize>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Observation {
    pub(crate) at_ms: Option<i64>,
    pub(crate) text: String,
}

impl Problem {
    fn new(kind: Kind, clients: &[String], effect: String) -> Self {
        let (clients, observations) = (clients.to_vec(), Vec::new());
        Self { kind, clients, effect, step: None, observations, cause: None, fixes: Vec::new(), reasons: Vec::new() }
    }

    fn of(kind: Kind, client: &str, effect: String) -> Self {
        Self::new(kind, &[client.to_owned()], effect)
    }

    /// Adds an observation, unless the problem already says that.
    fn observe(&mut self, at_ms: Option<i64>, text: impl Into<String>) {
        let text: String = text.into();
        if !self.says(&text) {
            self.observations.push(Observation { at_ms, text });
        }
    }

    fn says(&self, text: &str) -> bool {
        let mut known = self.observations.iter().map(|one| &one.text).chain([&self.effect]).chain(&self.cause);
        known.any(|known| known.contains(quotation(text).unwrap_or(text)))
    }

    fn observe_step(&mut self, incident: &Incident) {
        let until = incident.end_ms.filter(|end_ms| end_ms - incident.start_ms >= 1_000).map(|ms| format!(", until {}", moment_ms(ms)));
        let step = incident.step.clone().map(|step| step + &until.unwrap_or_default());
        self.step = self.step.take().or(step.map(|text| Observation { at_ms: Some(incident.start_ms), text }));
    }

    fn shares_client(&self, other: &Self) -> bool {
        self.clients.iter().any(|client| other.clients.contains(client))
    }
}

/// The message that a text quotes. Two sources can quote the same one.
fn quotation(text: &str) -> Option<&str> {
    text.split_once(": ").map(|(_, message)| message.trim_matches(['"', '.'])).filter(|message| message.len() > QUOTATION_MIN)
}

pub(crate) fn of(findings: &Findings, diagnosis: &Diagnosis) -> Vec<Problem> {
    let mut all = records::damaged(diagnosis);
    all.extend(diagnosis.apps.iter().flat_map(|app| apps::crash(app, diagnosis).into_iter().chain(apps::bugs(app))));
    let mut errors = records::failed(diagnosis);
    for at in 0..findings.reasons.len() {
        add_reason(&mut all, &mut errors, at, findings, diagnosis);
    }
    all.extend(
        diagnosis.watch.iter().filter(|watch| watch.is_early()).map(|_| Problem::new(Kind::EndedEarly, &[], "it ended early".into())),
    );
    all.order_by_key(|problem| problem.kind);
    errors.extend(diagnosis.apps.iter().flat_map(apps::errors));
    errors.order_by_key(|problem| problem.kind);
    errors.into_iter().for_each(|problem| add_errors(&mut all, problem));
    diagnosis.apps.iter().for_each(|app| records::observe_outputs(&mut all, app, diagnosis));
    let has_failure = all.iter().any(|problem| matches!(problem.kind, Kind::Hang | Kind::Failed));
    all.extend(outages::lag(diagnosis, has_failure));
    outages::add(&mut all, findings, diagnosis);
    let warnings = diagnosis.apps.iter().filter_map(apps::warnings).chain(outages::retried_errors(diagnosis));
    warnings.for_each(|problem| add_errors(&mut all, problem));
    all.extend(apps::not_exposed(&diagnosis.apps));
    // The first problem must be a reason for the verdict.
    let decides = |problem: &Problem| problem.reasons.iter().any(|at| diagnosis.reason_codes[*at].class.verdict() == findings.verdict);
    let has_damage = findings.verdict == Verdict::Fail && diagnosis.reason_codes.iter().any(|code| matches!(code.class, Class::Damage(_)));
    all.order_by_key(|problem| (!(decides(problem) || (has_damage && problem.kind <= Kind::Duplicated)), problem.kind));
    for at in 1..all.len() {
        let (worse, [problem, ..]) = all.split_at_mut(at) else { continue };
        let worse = Vec::from_iter(worse.iter().filter(|other| problem.kind > Kind::Failed && other.shares_client(problem)));
        problem.observations.retain(|one| !(one.text.contains(": ") && worse.iter().any(|other| other.says(&one.text))));
    }
    let mut given = BTreeSet::new();
    all.iter_mut().for_each(|problem| problem.fixes.retain(|fix| given.insert((fix.setting.clone(), fix.command.clone()))));
    all
}

/// A reason for the verdict is a problem, unless one with more details stands for it.
fn add_reason(all: &mut Vec<Problem>, errors: &mut [Problem], at: usize, findings: &Findings, diagnosis: &Diagnosis) {
    let (text, code, clients) = (&findings.reasons[at], diagnosis.reason_codes[at], &diagnosis.reason_clients[at]);
    let kind = match code.class {
        Class::Aborted | Class::Interrupted => Kind::EndedEarly,
        Class::Hang => Kind::Hang,
        Class::Damage(Damage::Crash | Damage::Exit) => Kind::Crash,
        Class::Damage(Damage::Lost | Damage::Skipped) => Kind::Lost,
        Class::Damage(Damage::ClientBug) => Kind::ClientBug,
        Class::Damage(Damage::Reordered) => Kind::Reordered,
        Class::Damage(Damage::Duplicated) => Kind::Duplicated,
        Class::NotWritten => Kind::Failed,
        Class::Damage(_) | Class::NotMet | Class::NotInjected => Kind::NotMet,
        _ => Kind::Unknown,
    };
    let is_of_class = |other: &usize| diagnosis.reason_codes[*other].class == code.class;
    let stands_for_it = |problem: &&mut Problem| match code.class {
        Class::Damage(Damage::BrokenFlow) => problem.kind <= Kind::NotMet && problem.reasons.is_empty() && problem.clients == *clients,
        Class::GeneratorLate | Class::NotInjected => problem.reasons.iter().any(is_of_class),
        Class::Hang => problem.kind == kind && problem.clients == *clients,
        Class::Damage(Damage::Exit) => false,
        _ => !matches!(kind, Kind::EndedEarly | Kind::NotMet | Kind::Unknown) && problem.kind == kind && problem.clients == *clients,
    };
    if let Some(problem) = all.iter_mut().chain(errors).find(stands_for_it) {
        if matches!(code.class, Class::NotInjected | Class::Hang) {
            problem.observe(None, text);
        }
        return problem.reasons.push(at);
    }
    // A check or an expectation concerns no client in particular.
    let clients = if kind == Kind::NotMet { &[] } else { &clients[..] };
    let mut problem = Problem { reasons: vec![at], ..Problem::new(kind, clients, text.clone()) };
    if kind == Kind::Hang {
        outages::describe_hang(&mut problem, diagnosis);
    }
    all.push(problem);
}

/// The errors of a client that has a worse problem are observations of that one.
fn add_errors(all: &mut Vec<Problem>, errors: Problem) {
    let worse = all.iter_mut().filter(|other| other.kind < errors.kind && other.shares_client(&errors));
    // They say more about a hang than about its duplicates.
    let Some(worse) = worse.min_by_key(|other| matches!(other.kind, Kind::Reordered | Kind::Duplicated)) else { return all.push(errors) };
    // Failures always keep their counts, and replace any other quotation of their messages.
    let (failures, others): (Vec<_>, Vec<_>) = errors.observations.into_iter().partition(|_| errors.kind == Kind::Failed);
    worse.observations.retain(|known| !failures.iter().any(|one| known.text.contains(quotation(&one.text).unwrap_or(&one.text))));
    let known = worse.observations.len();
    worse.observations.extend(failures);
    others.into_iter().for_each(|one| worse.observe(one.at_ms, one.text));
    // Its first error says more than the observations of its requests, and its first warning more than most of them.
    let position = if errors.kind == Kind::Warnings { text::OBSERVATIONS_MAX - 1 } else { 0 };
    if worse.observations.len() > known {
        worse.observations[known.min(position)..=known].rotate_right(1);
    }
    worse.reasons.extend(errors.reasons);
}

/// What follows the verdict in the first line, and whether that is the effect of the first problem.
pub(crate) fn worst(problems: &[Problem], diagnosis: &Diagnosis) -> Option<(String, bool)> {
    let first = problems.first()?;
    let apps = Vec::from_iter(diagnosis.apps.iter().filter(|app| app.is_process()).map(|app| &app.name));
    let clients = problems.iter().filter(|problem| problem.kind == first.kind).flat_map(|problem| &problem.clients);
    let count = clients.filter(|client| apps.contains(client)).collect_tree::<BTreeSet<_>>().len();
    let what = match first.kind {
        Kind::Lost if count > 1 => "lost records",
        Kind::Crash if count > 1 => "exited",
        Kind::Hang if count > 1 => "hang",
        _ => return Some((first.effect.clone(), true)),
    };
    Some((format!("{count} of {} applications {what}", apps.len()), false))
}

/// What a PASS does not cover, because the plan has ruled out the audit. It ends the first line.
pub(crate) fn unchecked_losses(findings: &Findings, diagnosis: &Diagnosis) -> Option<String> {
    match &diagnosis.unaudited[..] {
        _ if findings.verdict != Verdict::Pass => None,
        [] => None,
        all if all.len() == findings.groups.len() => Some("losses were not checked".to_owned()),
        some => Some(format!("losses of `{}` were not checked", joined(some, "` and `"))),
    }
}
