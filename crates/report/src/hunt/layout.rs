//! The order of a hunt's parts, in every format, and its map of the APIs against the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use maud::{Markup, html};

use super::diagram::diagram;
use super::{Problems, command, coverage, headline, repeats, trial_folder};
use crate::document::{Block, Document, Emphasis, Head, Name, ProblemBlock, Section, Statement};
use crate::html::inline_code::list;
use crate::text::table::WIDTH;
use chaos_common::digits::{capitalize, counted};
use chaos_common::ordering::CollectTree;
use chaos_hunt::{FaultCoverage, FaultResult, Finding, Summary};

pub fn document(summary: &Summary, problems: &Problems, folder: &Path) -> Document {
    let reasons = summary.reasons.iter().map(|reason| capitalize(reason));
    let mut overview = vec![Block::Paragraphs(Emphasis::Plain, reasons.collect())];
    for (found, number) in summary.findings.iter().zip(1..) {
        let verdict = found.verdict.word();
        let heading = format!("{number}. {verdict}: {}", found.description);
        overview.push(Block::Headed(heading, finding(found, problems, folder)));
    }
    for found in &summary.unconfirmed {
        let heading = format!("Unconfirmed: {}", found.description);
        overview.push(Block::Headed(heading, finding(found, problems, folder)));
    }
    overview.push(Block::Figure(map(&summary.coverage)));
    let remarks = summary.remarks.iter();
    let notes = remarks.map(|note| format!("The application {note}."));
    Document {
        head: Head {
            verdict: Some(summary.verdict),
            statement: Some(Statement::Answer(headline(summary))),
            about: vec![format!("{}. Seed {}.", coverage(summary), summary.seed)],
            ..Head::new(Name::Kind("Hunt"))
        },
        sections: vec![
            Section::new("overview", "Overview", overview),
            Section::warnings(summary.warnings.clone()),
            Section::list("notes", "Notes", notes.collect()),
            Section::list(
                "not-judged",
                "Not judged from the wire",
                summary.not_judged.clone(),
            ),
        ],
        width: WIDTH,
    }
}

fn finding(finding: &Finding, problems: &Problems, folder: &Path) -> Vec<Block> {
    let problem = match problems.of(finding) {
        Some(problem) => ProblemBlock::new(problem.clone()).into(),
        None => Block::paragraph(Emphasis::Plain, format!("{}.", finding.detail)),
    };
    let mut repeats = repeats(finding);
    if !finding.also.is_empty() {
        let others = counted(finding.also.len(), "other fault");
        repeats += &format!(" The report lists {others} with this symptom.");
    }
    let evidence = html! {
        p {
            "See the "
            a href={
                (trial_folder(finding.trial)) "/report.html"
            } { "report of trial " (finding.trial) } "."
        }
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
    };
    vec![
        problem,
        Block::paragraph(Emphasis::Plain, repeats),
        Block::Command(command(finding, folder)),
        Block::Figure(evidence),
    ]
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
