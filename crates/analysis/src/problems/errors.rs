//! Errors and warnings. They are evidence for a client's worst problem, and a problem of their own
//! only if it has no other.

use std::collections::{BTreeMap, BTreeSet};

use super::{Kind, OBSERVATIONS_MAX, Problem, ProblemObservation};
use crate::apps::model::App;
use crate::errors::{ClientError, Counted};
use crate::explanation::model::LogLines;
use crate::explanation::model::{Change, ChangeKind};
use crate::findings::Findings;
use crate::incident::model::Incident;
use chaos_common::digits::{counted, grouped};

/// `problems` are ranked.
pub(super) fn add(problems: &mut Vec<Problem>, findings: &Findings) {
    let mut by_client: BTreeMap<String, Vec<ClientError>> = BTreeMap::new();
    for error in findings.main_error.all(&findings.apps) {
        by_client
            .entry(error.client.clone())
            .or_default()
            .push(error);
    }
    for (client, errors) in by_client {
        add_failures(problems, &client, errors);
    }
    for app in &findings.apps {
        add_failed_requests(problems, app);
        add_log(problems, app, Kind::LoggedErrors, &findings.incidents);
        add_log(problems, app, Kind::Warnings, &findings.incidents);
    }
    for change in retried_errors(findings) {
        match change
            .client
            .as_ref()
            .and_then(|client| worst_of(problems, client, Kind::Warnings))
        {
            Some(worst) => insert(
                worst,
                OBSERVATIONS_MAX - 1,
                vec![ProblemObservation::from_change(change)],
            ),
            None => problems.push(Problem::new(
                Kind::Warnings,
                Vec::from_iter(change.client.clone()),
                change.description.clone(),
            )),
        }
    }
}

/// The client's worst problem that is worse than this kind. Errors say more about a hang or an
/// outage than about its duplicates.
fn worst_of<'a>(problems: &'a mut [Problem], client: &str, kind: Kind) -> Option<&'a mut Problem> {
    let worse = problems.iter_mut().filter(|problem| {
        problem.kind < kind && problem.kind != Kind::Deleted && problem.concerns(client)
    });
    worse.min_by_key(|problem| {
        (
            matches!(problem.kind, Kind::Reordered | Kind::Duplicated),
            problem.kind,
        )
    })
}

/// The first new observation gets this position, and the others go to the end.
fn insert(problem: &mut Problem, position: usize, observations: Vec<ProblemObservation>) {
    let known = problem.observations.len();
    for observation in observations {
        problem.add(observation);
    }
    if problem.observations.len() > known {
        let first = problem.observations.remove(known);
        problem.observations.insert(position.min(known), first);
    }
}

fn observation(error: &ClientError) -> ProblemObservation {
    ProblemObservation {
        error: Some(error.name.clone()),
        message: error.message().map(str::to_owned),
        ..ProblemObservation::new(Some(error.first_us / 1_000), error.describe())
    }
}

/// The errors with which a client's records, commits or requests failed.
fn add_failures(problems: &mut Vec<Problem>, client: &str, mut errors: Vec<ClientError>) {
    let Some(main) = (0..errors.len())
        .max_by_key(|position| (!errors[*position].is_retry, errors[*position].count))
    else {
        return;
    };
    errors[..=main].rotate_right(1);
    let main = &errors[0];
    // Indeterminate records are a problem even if the audit has found them, or could not look for
    // them.
    let kind = if main.counted == Counted::Errors {
        Kind::Warnings
    } else {
        Kind::Failed
    };
    let mut observations = Vec::from_iter(errors.iter().map(observation));
    // Where the effect has the count of the main error, this is what remains of its observation.
    let mut first_occurrence = observations[0].clone();
    first_occurrence.text = format!("{} first occurred", main.name);
    if let Some(message) = main.message() {
        first_occurrence.text += &format!(", with the message \"{message}\"");
    }

    if let Some(failed) = problems
        .iter_mut()
        .find(|problem| problem.kind == Kind::Failed && problem.concerns(client))
    {
        if main.counted == Counted::FailedRecords && main.count == failed.proven_records() {
            let is_exact = failed.records.is_some_and(|count| count.is_exact);
            failed.effect = if is_exact {
                main.what.clone()
            } else {
                format!("at least {}", main.what)
            };
            observations[0] = first_occurrence;
        }
        lead_with(failed, observations);
    } else if let Some(worst) = worst_of(problems, client, kind.max(Kind::FailedRequests)) {
        lead_with(worst, observations);
    } else {
        observations[0] = first_occurrence;
        problems.push(Problem {
            observations,
            ..Problem::of_client(kind, client, main.what.clone())
        });
    }
}

/// Failures have exact counts, so they replace any other observation of their errors. `failures` is
/// not empty.
fn lead_with(problem: &mut Problem, mut failures: Vec<ProblemObservation>) {
    problem
        .observations
        .retain(|known| !failures.iter().any(|failure| known.repeats(failure)));
    problem.observations.insert(0, failures.remove(0));
    problem.observations.append(&mut failures);
}

fn add_failed_requests(problems: &mut Vec<Problem>, app: &App) {
    let name = &app.name;
    let mut all = Vec::new();
    if let Some(failures) = app
        .work
        .as_ref()
        .and_then(|work| work.commit_failures.as_ref())
    {
        all.push((failures.explanation.clone(), failures.advice.clone()));
    }
    for (instance, error) in app.never_served() {
        all.push((
            format!("`{name}/{instance}` never read or wrote a record, and got the error {error}"),
            None,
        ));
    }
    for (effect, advice) in all {
        match worst_of(problems, name, Kind::FailedRequests) {
            Some(worst) => insert(worst, 0, vec![ProblemObservation::new(None, effect)]),
            None => problems.push(Problem {
                fixes: Vec::from_iter(advice),
                ..Problem::of_client(Kind::FailedRequests, name, effect)
            }),
        }
    }
}

/// `kind` selects its errors or its warnings.
fn add_log(problems: &mut Vec<Problem>, app: &App, kind: Kind, incidents: &[Incident]) {
    let name = &app.name;
    let is_error = kind == Kind::LoggedErrors;
    let mut all = Vec::from_iter(app.logged.iter().filter(|lines| lines.is_error == is_error));
    if let Some(worst) = worst_of(problems, name, kind) {
        let (related, unrelated): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|lines| is_during(lines, worst, incidents));
        // A brief block has one line of the log beside what the wire shows: its first error, or
        // else its first warning.
        let position = match is_error {
            true => 0,
            false if app.logged.iter().any(|lines| lines.is_error) => usize::MAX,
            false => OBSERVATIONS_MAX - 1,
        };
        insert(
            worst,
            position,
            related
                .into_iter()
                .map(|lines| log_observation(name, lines))
                .collect(),
        );
        all = unrelated;
    }
    if all.is_empty() {
        return;
    }
    let count = all
        .iter()
        .fold(0_u64, |sum, lines| sum.saturating_add(lines.count));
    let effect = format!(
        "`{name}` logged at least {}",
        counted(count as usize, if is_error { "error" } else { "warning" })
    );
    let observations = all
        .into_iter()
        .map(|lines| log_observation(name, lines))
        .collect();
    problems.push(Problem {
        observations,
        ..Problem::of_client(kind, name, effect)
    });
}

fn log_observation(app: &str, lines: &LogLines) -> ProblemObservation {
    // The lines can differ in their numbers, so the quoted one may have occurred only once.
    let times = if lines.count > 1 {
        format!(" at least {} lines like", grouped(lines.count))
    } else {
        String::new()
    };
    ProblemObservation::quoting(
        Some(lines.start_ms),
        &format!("`{app}` logged{times}"),
        &lines.message,
    )
}

/// Records were harmed during known incidents, and what was logged only during others says nothing
/// about them.
fn is_during(lines: &LogLines, problem: &Problem, incidents: &[Incident]) -> bool {
    if problem.records.is_none() || problem.incidents.is_empty() {
        return true;
    }
    incidents
        .iter()
        .filter(|incident| {
            problem
                .incidents
                .iter()
                .any(|share| share.incident == incident.incident)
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

/// The lasting errors of clients that did not stall.
fn retried_errors(findings: &Findings) -> Vec<&Change> {
    let mut changes = Vec::new();
    for client in findings
        .incidents
        .iter()
        .flat_map(|incident| &incident.clients)
    {
        if client.longest_outage_ms.is_none() {
            changes.extend(
                client
                    .changes
                    .iter()
                    .find(|change| change.client.is_some() && change.kind.is_problem()),
            );
        }
    }
    for change in &findings.other_changes {
        // An application's log has its own observations.
        let is_of_app = findings
            .apps
            .iter()
            .any(|app| app.is_process() && Some(&app.name) == change.client.as_ref());
        if change.kind != ChangeKind::Logged || !is_of_app {
            changes.push(change);
        }
    }
    // A change that lasts through several incidents is in each of them.
    let mut seen = BTreeSet::new();
    changes.retain(|change| seen.insert((change.start_ms, &change.description)));
    changes
}
