//! `hunt.html`: the findings, and a map of the APIs against the faults. It needs no scripts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use maud::{Markup, html};

use super::diagram::diagram;
use super::{Problems, command, coverage, headline, repeats, trial_folder};
use crate::html::frame::static_page;
use crate::html::head::{badge, warning_count};
use crate::html::inline_code::{self, list, with_code};
use crate::html::problems::block;
use chaos_analysis::problems::Problem;
use chaos_common::ordering::CollectTree;
use chaos_hunt::{FaultCoverage, FaultResult, Finding, Summary};

pub fn html(summary: &Summary, problems: &Problems, folder: &Path) -> String {
    let all = |findings: &[Finding]| {
        html! {
            @for (found, number) in findings.iter().zip(1..) {
                (finding(found, problems.of(found), number, folder))
            }
        }
    };
    let notes: Vec<String> = summary
        .remarks
        .iter()
        .map(|note| format!("The application {note}."))
        .collect();
    let header = html! {
        h1 { "Hunt" }
        (badge(summary.verdict))
        p class="worst" { (headline(summary)) }
        (warning_count(summary.warnings.len()))
        p class="facts" { (coverage(summary)) ". Seed " (summary.seed) "." }
    };
    let overview = html! {
        (list("lines", &summary.reasons))
        (all(&summary.findings))
        @if !summary.unconfirmed.is_empty() { h2 { "Unconfirmed" } (all(&summary.unconfirmed)) }
        (map(&summary.coverage))
    };
    let sections = vec![
        ("overview", "Overview", overview),
        ("warnings", "Warnings", list("lines", &summary.warnings)),
        ("notes", "Notes", list("lines", &notes)),
        (
            "not-judged",
            "Not judged from the wire",
            list("lines", &summary.not_judged),
        ),
    ];
    static_page(
        format!("Hunt: {}", summary.verdict.word()),
        header,
        sections,
        None,
    )
}

fn finding(finding: &Finding, problem: Option<&Problem>, number: u32, folder: &Path) -> Markup {
    html! {
        h3 { (number) ". " (finding.verdict.word()) ": " (finding.description) }
        @if let Some(problem) = problem { (block(problem, true, &html! {})) } @else {
            p { (with_code(&finding.detail)) "." }
        }
        p {
            (repeats(finding)) " See the "
            a href={
                (trial_folder(finding.trial)) "/report.html"
            } { "report of trial " (finding.trial) } "."
        }
        (inline_code::command(&command(finding, folder)))
        @if !finding.also.is_empty() {
            p { "The same symptom was also seen after:" } (list("lines", &finding.also))
        }
        div class="evidence" {
            @if !finding.evidence.sequence.is_empty() { (diagram(&finding.evidence.sequence)) }
            @if !finding.evidence.log.is_empty() {
                figure {
                    figcaption { "The application's log" } pre { (finding.evidence.log.join("\n")) }
                }
            }
        }
    }
}

pub(super) fn result_label(result: FaultResult) -> &'static str {
    match result {
        FaultResult::Broke => "broke",
        FaultResult::Unconfirmed => "unconfirmed",
        FaultResult::Slow => "slow",
        FaultResult::StoppedByDesign => "stopped",
        FaultResult::Held => "held",
        FaultResult::NeverFired => "never fired",
        FaultResult::NotTried => "not tried",
    }
}

/// A cell stands for a fault in all phases and pairs. It shows the worst result, and how many of
/// them were tried.
fn map(cells: &[FaultCoverage]) -> Markup {
    let apis: BTreeSet<&str> = cells.iter().map(|cell| cell.api.as_str()).collect_tree();
    let mut rows: BTreeMap<&str, Vec<&FaultCoverage>> = BTreeMap::new();
    for cell in cells {
        rows.entry(&cell.fault).or_default().push(cell);
    }
    html! {
        @if !cells.is_empty() {
            p class="note" {
                "Each cell shows the worst result, and how many of its phases and pairs were \
                 tried. Its tooltip lists them."
            }
            div class="scroll" tabindex="0" role="region" aria-label="APIs and faults" {
                table class="figures coverage" {
                    thead {
                        tr {
                            th scope="col" class="text" { "fault" } @for api in &apis {
                                th scope="col" class="text" { (api) }
                            }
                        }
                    }
                    tbody { @for (fault, row) in &rows { tr {
                        th scope="row" class="text" { (fault) }
                        @for api in &apis {
                            (
                                cell(
                                    &Vec::from_iter(
                                        row.iter().copied().filter(|cell| cell.api == *api)
                                    )
                                )
                            )
                        }
                    } } }
                }
            }
        }
    }
}

fn cell(cells: &[&FaultCoverage]) -> Markup {
    let Some(worst) = cells.iter().map(|cell| cell.result).min() else {
        return html! { td {} };
    };
    let tried = cells
        .iter()
        .filter(|cell| cell.result <= FaultResult::Held)
        .count();
    let details: Vec<String> = cells
        .iter()
        .map(|cell| format!("{}: {}", result_label(cell.result), cell.description))
        .collect();
    let class = match worst {
        FaultResult::Broke => "broke",
        FaultResult::Unconfirmed | FaultResult::Slow | FaultResult::StoppedByDesign => "doubtful",
        FaultResult::Held => "held",
        FaultResult::NeverFired | FaultResult::NotTried => "untried",
    };
    html! {
        td class={ "text " (class) }
        title=(details.join("\n")) {
            (result_label(worst)) @if tried > 0 && cells.len() > 1 { " " (tried) "/" (cells.len()) }
        }
    }
}
