//! The errors of records and requests. They are evidence for a client's worst problem, and a problem
//! of their own only if it has no other.

use std::collections::{BTreeMap, BTreeSet};

use super::{Kind, OBSERVATIONS_MAX, Problem, ProblemObservation};
use crate::Findings;
use crate::apps::model::App;
use crate::errors::{ClientError, Counted};
use crate::explanation::model::{Change, ChangeKind, Subject};
use chaos_kafka::wire::names::error_named;

/// `problems` are ranked.
pub(super) fn add(problems: &mut Vec<Problem>, findings: &Findings) {
    let mut by_client: BTreeMap<String, Vec<ClientError>> = BTreeMap::new();
    // A run that ends in its warm-up closes its producers at once.
    let has_begun = findings.ended_ms.is_none_or(|ended_ms| ended_ms >= 0);
    let mut all = findings.main_error.all(&findings.apps);
    all.retain(|error| has_begun || error.counted != Counted::IndeterminateRecords);
    for error in all {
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
    }
}

/// The lasting errors of clients that did not stall.
pub(super) fn add_retried(problems: &mut Vec<Problem>, findings: &Findings) {
    for change in retried_errors(findings) {
        match change
            .client
            .as_ref()
            .and_then(|client| worst_of(problems, client, Kind::Warnings))
        {
            // A cause says more than an error that the client got over.
            Some(worst) if worst.cause.is_some() => {}
            Some(worst) => worst.insert(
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
pub(super) fn worst_of<'a>(
    problems: &'a mut [Problem],
    client: &str,
    kind: Kind,
) -> Option<&'a mut Problem> {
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

fn observation(error: &ClientError) -> ProblemObservation {
    let text = match message(error) {
        Some(_) => error.describe(),
        None => error.what.clone(),
    };
    let subject = Subject::Error(error.name.clone());
    ProblemObservation {
        message: message(error).map(str::to_owned),
        ..ProblemObservation::about(subject, Some(error.first_us / 1_000), text)
    }
}

/// Kafka's own text for a retriable error only says its name again.
fn message(error: &ClientError) -> Option<&str> {
    let code = error_named(&error.name).filter(|code| code.is_retriable());
    let usual = code.map(|code| code.default_message().trim_end_matches('.'));
    error.message().filter(|message| Some(*message) != usual)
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
    if let Some(message) = message(main) {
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
            Some(worst) => worst.insert(0, vec![ProblemObservation::new(None, effect)]),
            None => problems.push(Problem {
                fixes: Vec::from_iter(advice),
                ..Problem::of_client(Kind::FailedRequests, name, effect)
            }),
        }
    }
}

fn retried_errors(findings: &Findings) -> Vec<&Change> {
    let mut changes = Vec::new();
    for client in findings
        .incidents
        .iter()
        .flat_map(|incident| &incident.unstalled)
    {
        let mut of_client = client.changes.iter();
        changes
            .extend(of_client.find(|change| change.client.is_some() && change.kind.is_problem()));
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
