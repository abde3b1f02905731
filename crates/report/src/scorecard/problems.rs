//! The problems of a suite: those of its runs, each with the faults during which it happened.

use std::cmp::Reverse;

use serde::Serialize;

use super::input::{Run, RunFile};
use super::score::sanitize;
use super::{FAULTS, Scorecard};
use crate::problem::without_flow;
use chaos_analysis::findings::Verdict;
use chaos_analysis::problems::{Kind, Problem, ProblemObservation};
use chaos_common::digits::{grouped, joined};
use chaos_common::ordering::Order;

/// A problem of one or more runs, as the worst of them had it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct SuiteProblem {
    run: String,
    /// The number of runs in which these clients had a problem of this kind.
    runs: usize,
    faults: Vec<FaultShare>,
    #[serde(flatten)]
    pub(super) problem: Problem,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
struct FaultShare {
    fault: String,
    records: Option<u64>,
}

/// The worst first. A doubt about a run is among the scorecard's findings instead.
pub(super) fn suite_problems(runs: &[(u32, &RunFile)]) -> Vec<SuiteProblem> {
    let mut candidates = Vec::new();
    for &(number, file) in runs {
        let of_apps = file
            .problems
            .iter()
            .filter(|problem| is_of_apps(problem, file));
        candidates.extend(of_apps.map(|problem| (number, file, problem)));
    }
    candidates.order_by_key(|(_, file, problem)| {
        let is_of_reference = file
            .apps
            .iter()
            .any(|app| app.kind == "group" && problem.concerns(&app.name));
        (
            problem.reasons.is_empty(),
            is_of_reference,
            problem.kind,
            Reverse(problem.proven_records()),
            Reverse(problem.duration_ms),
        )
    });

    let mut kept: Vec<(u32, &RunFile, &Problem)> = Vec::new();
    let mut problems = Vec::new();
    for &(number, file, problem) in &candidates {
        let is_same =
            |other: &Problem| other.kind == problem.kind && other.clients == problem.clients;
        // One run can have several problems of a kind, such as lost and skipped records.
        if kept
            .iter()
            .any(|(worst_run, _, worst)| is_same(worst) && *worst_run != number)
        {
            continue;
        }
        kept.push((number, file, problem));
        problems.push(SuiteProblem {
            run: Run::folder(number),
            runs: runs
                .iter()
                .filter(|(_, file)| file.problems.iter().any(is_same))
                .count(),
            faults: faults(problem, file),
            problem: published(problem),
        });
    }
    problems
}

fn is_of_apps(problem: &Problem, file: &RunFile) -> bool {
    let mut apps = file.apps.iter().filter(|app| problem.concerns(&app.name));
    match problem.kind {
        Kind::EndedEarly | Kind::Unknown => false,
        Kind::Crash if file.is_early_exit(problem) => true,
        // An instance that the suite has added is not the application's own.
        Kind::Crash => {
            apps.any(|app| !file.crashes(app).0.is_empty() || file.crashes(app).1.is_empty())
        }
        Kind::NotMet => file.blames_client(problem),
        _ => problem.clients.is_empty() || apps.next().is_some(),
    }
}

fn faults(problem: &Problem, file: &RunFile) -> Vec<FaultShare> {
    let mut shares = Vec::new();
    for (position, fault) in FAULTS.iter().enumerate() {
        let during = Vec::from_iter(
            problem
                .incidents
                .iter()
                .filter(|share| file.fault_of_incident(share.incident) == Some(position)),
        );
        if !during.is_empty() {
            shares.push(FaultShare {
                fault: fault.name.to_owned(),
                records: during.iter().map(|share| share.records).sum(),
            });
        }
    }
    shares
}

/// Without absolute paths, and without commands, which name the suite's generated plan.
fn published(problem: &Problem) -> Problem {
    let mut problem = problem.clone();
    let observations = problem
        .step
        .iter_mut()
        .chain(&mut problem.observations)
        .map(|observation| &mut observation.text);
    for text in observations
        .chain([&mut problem.effect])
        .chain(&mut problem.cause)
        .chain(&mut problem.clients)
    {
        *text = sanitize(text);
    }
    for fix in &mut problem.fixes {
        fix.command = None;
        fix.command_seconds = None;
    }
    problem
}

impl SuiteProblem {
    /// The table has every outage, so only one with a fix needs a block. The findings have client
    /// bugs with their counts of runs.
    pub(super) fn has_block(&self) -> bool {
        match self.problem.kind {
            Kind::Outage => self.problem.fixes.iter().any(|fix| fix.mechanism.is_some()),
            Kind::ClientBug | Kind::Deleted | Kind::LoggedErrors | Kind::Warnings => false,
            _ => true,
        }
    }

    /// The problem with its faults in place of its step, and with its run if there are several.
    pub(super) fn block(&self, all_runs: usize) -> Problem {
        let mut block = self.problem.clone();
        let share = |FaultShare { fault, records }: &FaultShare| match records {
            Some(records) => format!("{} during `{fault}`", grouped(*records)),
            None => format!("during `{fault}`"),
        };
        if !self.faults.is_empty() {
            let at_ms = block
                .step
                .filter(|_| self.faults.len() == 1)
                .and_then(|step| step.at_ms);
            block.step = Some(ProblemObservation::new(
                at_ms,
                joined(self.faults.iter().map(share), ", "),
            ));
        }
        if all_runs > 1 {
            block.effect += &format!(
                " (in {} of {all_runs} runs; this is {})",
                self.runs, self.run
            );
        }
        block
    }
}

impl Scorecard {
    pub(super) fn blocks(&self) -> Vec<Problem> {
        // The first line has the effect of the first problem.
        let problems = self.problems.iter().enumerate();
        let shown = problems.filter(|(at, listed)| {
            listed.has_block() || (*at == 0 && listed.problem.kind != Kind::ClientBug)
        });
        shown
            .map(|(_, listed)| listed.block(self.runs.len()))
            .collect()
    }

    /// What follows the verdict in the first line.
    pub(super) fn worst(&self) -> Option<String> {
        let first = self.problems.first();
        match self.verdict {
            Verdict::Unknown => self
                .apps
                .iter()
                .find_map(|app| app.unknown.first().cloned())
                .or_else(|| self.incompleteness()),
            // Stored runs can have failures, and no problems.
            Verdict::Fail
                if first.is_none_or(|first| {
                    first.problem.reasons.is_empty() && first.problem.kind > Kind::ClientBug
                }) =>
            {
                let failed = self
                    .apps
                    .iter()
                    .filter(|app| app.verdict == Verdict::Fail)
                    .map(|app| format!("`{}`", app.name));
                Some(format!("{} failed", joined(failed, ", ")))
            }
            _ => first.map(|first| first.block(self.runs.len()).effect),
        }
    }

    /// What a PASS does not cover.
    pub(super) fn unchecked_losses(&self) -> Option<String> {
        let unchecked = self
            .apps
            .iter()
            .filter_map(|app| Some((app.name.as_str(), app.to_check.as_deref()?)));
        without_flow(unchecked).filter(|_| self.verdict == Verdict::Pass)
    }
}
