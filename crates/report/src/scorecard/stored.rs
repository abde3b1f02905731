//! Migrates the `run.json` of releases before 3.0.0, which have no accounts. The problems of those
//! before 2.0.0 have no counts, and those before 1.2.0 have no problems at all.

use super::input::{App, Flow, RunFile};
use chaos_analysis::count::Count;
use chaos_analysis::problems::{Kind, Problem};
use chaos_common::digits::counted;
use chaos_recording::effects::FindingKind;

/// Gives each loss of a flow or an application a problem with its count.
pub(super) fn add_counts(file: &mut RunFile) {
    if file
        .problems
        .iter()
        .any(|problem| problem.records.is_some())
    {
        return;
    }
    for flow in &file.flows {
        let Some(missing @ 1..) = flow.missing else {
            continue;
        };
        let problem = counted_loss(&mut file.problems, &flow.apps, missing);
        for finding in flow
            .findings
            .iter()
            .filter(|finding| finding.records.kind == FindingKind::Missing)
        {
            if let Some(incident) = finding.incident {
                problem.attribute(incident, finding.records.count);
            }
        }
    }
    for app in &file.apps {
        let in_flows = file
            .flows
            .iter()
            .filter(|flow| flow.apps.contains(&app.name))
            .filter_map(|flow| flow.missing)
            .max();
        if let Some(lost) = app.lost.filter(|lost| *lost > in_flows.unwrap_or(0)) {
            counted_loss(&mut file.problems, std::slice::from_ref(&app.name), lost);
        }
    }
}

fn counted_loss<'a>(
    problems: &'a mut Vec<Problem>,
    clients: &[String],
    records: u64,
) -> &'a mut Problem {
    let stored = problems.iter().position(|problem| {
        problem.kind == Kind::Lost && problem.clients == clients && problem.records.is_none()
    });
    let position = stored.unwrap_or_else(|| {
        let who = if clients.is_empty() {
            "a flow".to_owned()
        } else {
            format!("`{}`", clients.join("` and `"))
        };
        problems.push(Problem::new(
            Kind::Lost,
            clients.to_vec(),
            format!("{who} lost {}", counted(records as usize, "record")),
        ));
        problems.len() - 1
    });
    problems[position].records = Some(Count::exactly(records));
    &mut problems[position]
}

/// An application's own counts are only those of its audit. Its problems also have those of its
/// flows.
pub(super) fn take_counts(app: &mut App, problems: &[Problem], flows: &[Flow]) {
    // The audit does not show what became of the records that it has read.
    if app.fetched > 0 && !flows.iter().any(|flow| flow.apps.contains(&app.name)) {
        app.lost.take_if(|lost| *lost == 0);
    }
    for kind in [Kind::Lost, Kind::Duplicated] {
        if let Some(records) = harmed_records(problems, &app.name, kind) {
            app.set_count(kind, records);
        }
    }
}

/// The records of a client that the problems of one kind have harmed. `None` if it has no such
/// problem.
///
/// Two problems can be about the same records, and one that several clients share does not say
/// whose they are.
fn harmed_records(problems: &[Problem], client: &str, kind: Kind) -> Option<Count> {
    let mut total: Option<Count> = None;
    for problem in problems
        .iter()
        .filter(|problem| problem.kind == kind && problem.concerns(client))
    {
        let Some(records) = problem.records else {
            continue;
        };
        let records = if problem.clients.len() == 1 {
            records
        } else {
            Count::UNKNOWN
        };
        total = Some(match total {
            None => records,
            Some(known) => Count::at_least(known.at_least.max(records.at_least)),
        });
    }
    total
}
