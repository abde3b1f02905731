//! Migrates the `run.json` of releases before 2.0.0, whose problems have no counts. Those before
//! 1.2.0 have no problems at all.

use super::input::RunFile;
use crate::analyze::count::Count;
use crate::analyze::problems::{Kind, Problem};
use crate::digits::counted;
use crate::record::effects::FindingKind;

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
