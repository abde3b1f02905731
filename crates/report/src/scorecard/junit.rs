//! `scorecard.xml`: a JUnit suite per application. FAIL is a failure, UNKNOWN is an error, and
//! unmeasured cases are skipped.

use super::{AppScore, FaultScore, Scorecard};
use crate::junit::cases::{self, ERROR, FAILURE, SKIPPED};
use crate::problem::{Detail, block_lines};
use chaos_analysis::apps::model::Exposure;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::{Kind, Problem};

type Case = cases::Case<'static>;

impl Scorecard {
    pub fn junit(&self) -> String {
        let blocks = self.blocks();
        let mut suites: Vec<(&str, Vec<Case>)> = self
            .apps
            .iter()
            .map(|app| (app.name.as_str(), cases(app, &blocks)))
            .collect();
        suites.extend(
            self.incompleteness()
                .map(|why| ("suite", vec![("every run finished", Some((ERROR, why)))])),
        );
        cases::suites(&suites)
    }
}

fn cases(app: &AppScore, blocks: &[Problem]) -> Vec<Case> {
    let mut losses = Vec::new();
    for block in blocks
        .iter()
        .filter(|block| block.kind == Kind::Lost && block.concerns(&app.name))
    {
        losses.push(block.effect.clone());
        losses.extend(block_lines(block, Detail::FULL));
    }
    let untrusted = || Some((ERROR, app.unknown.join("\n")));
    let lost = match app.lost {
        _ if !losses.is_empty() => Some((FAILURE, losses.join("\n"))),
        _ if app.trusted_runs == 0 => untrusted(),
        None => Some((
            SKIPPED,
            match &app.to_check {
                Some(option) => format!("losses were not checked: add {option}"),
                None => "loss could not be checked".to_owned(),
            },
        )),
        Some(_) => None,
    };
    let bugs: Vec<String> = app.bugs.iter().map(|bug| bug.describe(app.runs)).collect();
    let bugs = match bugs[..] {
        [] if app.trusted_runs == 0 => untrusted(),
        [] => None,
        _ if app.fails_for_bugs => Some((FAILURE, bugs.join("\n"))),
        _ => Some((
            SKIPPED,
            format!("only --strict fails for this: {}", bugs.join("\n")),
        )),
    };
    let measured = match app.early_failure() {
        Some(failure) => Some((
            FAILURE,
            [vec![failure], app.crashes.clone()].concat().join("\n"),
        )),
        None if app.unknown.is_empty() => None,
        None => untrusted(),
    };
    let others = [
        ("no acknowledged record lost", lost),
        ("no known client bug", bugs),
        ("the application could be measured", measured),
    ];
    // Without this case, a failure that belongs to no fault would leave the file green.
    let is_covered = others
        .iter()
        .any(|(_, outcome)| matches!(outcome, Some((FAILURE, _))))
        || app
            .faults
            .iter()
            .any(|cell| cell.verdict == Some(Verdict::Fail));
    let uncovered = [&app.failures[..], &app.crashes].concat();
    let is_needed = app.verdict == Verdict::Fail && !is_covered && !uncovered.is_empty();
    let worked = is_needed.then(|| {
        (
            "the application did its work",
            Some((FAILURE, uncovered.join("\n"))),
        )
    });
    app.faults
        .iter()
        .map(|cell| fault(app, cell))
        .chain(others)
        .chain(worked)
        .collect()
}

fn fault(app: &AppScore, cell: &FaultScore) -> Case {
    let outcome = match cell.verdict {
        None if cell.exposure == Some(Exposure::DoesNotApply) => {
            Some((SKIPPED, "does not apply".to_owned()))
        }
        None => Some((SKIPPED, "not measured".to_owned())),
        Some(Verdict::Pass) => None,
        Some(Verdict::Fail | Verdict::Hang) => {
            let crashes = if cell.crashes > 0 {
                app.crashes.clone()
            } else {
                Vec::new()
            };
            Some((
                FAILURE,
                std::iter::once(cell.summary(app.trusted_runs))
                    .chain(crashes)
                    .collect::<Vec<_>>()
                    .join("\n"),
            ))
        }
        Some(Verdict::Unknown | Verdict::Interrupted) => Some((ERROR, app.unknown.join("\n"))),
    };
    (cell.fault, outcome)
}
