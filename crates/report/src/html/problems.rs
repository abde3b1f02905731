//! The problems on a run's page, each beside the timeline of its client.

use maud::{Markup, html};

use super::chart::placeholder;
use super::inline_code::{command, with_code};
use super::sections::Input;
use super::table::more;
use super::{apps, overview};
use crate::document::{Block, ProblemBlock};
use crate::problem::{Detail, cause_sentence, instruction, shown_observations, timed_command};
use chaos_analysis::apps::model::App;
use chaos_analysis::explanation::model::Advice;
use chaos_analysis::findings::ExpectationFinding;
use chaos_analysis::problems::{Kind, Problem, ProblemObservation};
use chaos_common::digits::{capitalize, moment_ms};

/// Further ones are folded.
const OPEN_MAX: usize = 6;
const SHOWN_MAX: usize = 50;

fn app_of<'a>(problem: &Problem, input: Input<'a>) -> Option<&'a App> {
    input
        .content
        .findings
        .apps
        .iter()
        .find(|app| app.is_process() && problem.clients.first() == Some(&app.name))
}

/// Whether the worst problem has the timeline of the plan's own clients beside it.
pub(super) fn has_timeline(input: Input<'_>) -> bool {
    overview::has_load(input.content)
        && !has_latency(input)
        && input
            .problems
            .first()
            .is_some_and(|first| app_of(first, input).is_none())
}

/// Whether the worst problem is an unmet expectation on latency, and so has the chart of latency.
pub(super) fn has_latency(input: Input<'_>) -> bool {
    let mut expectations = input.content.findings.expectations.iter();
    input
        .problems
        .first()
        .is_some_and(|first| first.kind == Kind::NotMet)
        && expectations.any(ExpectationFinding::is_unmet_latency)
}

pub(super) fn first(input: Input<'_>) -> Option<Block> {
    let problem = input.problems.first()?;
    let chart = match app_of(problem, input) {
        Some(app) => apps::progress(app),
        None if has_latency(input) => overview::latency(input.content),
        None => {
            html! {
                @if has_timeline(input) { (placeholder("records", "Timeline", "seconds.csv")) }
            }
        }
    };
    Some(Block::from(ProblemBlock {
        is_stated: input.headline.states_first_problem,
        chart,
        ..ProblemBlock::new(problem.clone())
    }))
}

pub(crate) fn others(input: Input<'_>) -> Markup {
    let problems = &input.problems[..input.problems.len().min(SHOWN_MAX)];
    let numbered = |at: usize| {
        let is_first_of_client = problems[..at]
            .iter()
            .all(|earlier| earlier.clients.first() != problems[at].clients.first());
        let chart = app_of(&problems[at], input)
            .filter(|_| is_first_of_client && at < OPEN_MAX)
            .map(apps::progress);
        block(&problems[at], true, &chart.unwrap_or_default())
    };
    html! {
        @for at in 1..problems.len().min(OPEN_MAX) { (numbered(at)) }
        @if problems.len() > OPEN_MAX {
            details {
                summary {
                    (problems.len() - OPEN_MAX) " more"
                } @for at in OPEN_MAX..problems.len() { (numbered(at)) }
            }
        }
        (more(input.problems.len() - problems.len(), "problems"))
    }
}

/// Whether an application's timeline stands beside a problem.
pub(super) fn shows(app: &App, problems: &[Problem]) -> bool {
    problems
        .iter()
        .take(OPEN_MAX)
        .any(|problem| problem.clients.first() == Some(&app.name))
}

pub(crate) fn block(problem: &Problem, has_effect: bool, chart: &Markup) -> Markup {
    let shown = shown_observations(problem, Detail::BRIEF);
    let all = shown_observations(problem, Detail::FULL);
    let rows = |observations: &[ProblemObservation]| {
        html! {
            @for observation in observations {
                dt { (observation.at_ms.map(moment_ms).unwrap_or_default()) } dd { (with_code(&observation.text)) }
            }
        }
    };
    let (first_fix, other_fixes) = problem.fixes.split_at(problem.fixes.len().min(1));
    html! {
        article class="problem" {
            div class="facts" {
                @if has_effect { h3 { (with_code(&capitalize(&problem.effect))) } }
                dl {
                    (rows(&shown))
                    @if let Some(cause) = cause_sentence(problem) {
                        dt { b { "Cause" } } dd { (with_code(&cause)) }
                    }
                    @for advice in first_fix { (fix(advice)) }
                }
                @if !other_fixes.is_empty() {
                    details {
                        summary { "Other fixes" }
                        dl { @for advice in other_fixes { (fix(advice)) } }
                    }
                }
                @if all.len() > shown.len() {
                    details {
                        summary { "All observations" }
                        dl { (rows(&all[..all.len().min(SHOWN_MAX)])) }
                    }
                }
            }
            (chart)
        }
    }
}

fn fix(advice: &Advice) -> Markup {
    html! {
        dt { b { "Fix" } }
        dd class="fix" {
            (with_code(&instruction(advice))) " " span class="note" {
                (with_code(&advice.trade_off))
            }
            @if let Some(text) = timed_command(advice) { (command(&text)) }
        }
    }
}
