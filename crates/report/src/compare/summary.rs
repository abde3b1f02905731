//! Chooses what the summary of a comparison has, for the terminal or as Markdown.

use std::cmp::Reverse;

use console::measure_text_width;

use super::overview::Overview;
use super::tables::tables;
use crate::document::{Block, Document, Emphasis, Head, Name, Section, Statement};
use crate::text::style::Style;
use crate::text::table::{Table, Titled};
use chaos_analysis::compare::results::ComparisonFindings;
use chaos_common::digits::{counted, joined};
use chaos_common::ordering::Order;

const WIDTH: usize = 100;

/// Of the screen's 30 lines, the command uses one for the report's path.
const HEIGHT: usize = 29;

/// If a variant's name is longer, columns are numbered and explained below the table.
const TITLE_MAX: usize = 18;

/// Maximum number of columns with named variants, and with numbered ones.
const COLUMNS_MAX: [usize; 2] = [10, 3];

/// The overview, with as many variants and warnings as fit the screen.
pub fn screen(findings: &ComparisonFindings, colour: bool) -> String {
    let overview = Overview::of(findings);
    let opening = opening(&overview);
    let with_warnings = |warnings: &[String]| {
        let mut hint = "Add --details for the full tables".to_owned();
        let omitted = findings.warnings.len() - warnings.len();
        if omitted > 0 {
            hint += &format!(" and {}", counted(omitted, "more warning"));
        }
        let mut blocks = opening.clone();
        blocks.push(Block::Group(vec![
            Block::Paragraphs(Emphasis::Warning, warnings.to_vec()),
            Block::paragraph(Emphasis::Faint, hint + "."),
        ]));
        document(&overview, blocks, Vec::new())
    };
    let mut shown = Vec::new();
    for warning in &findings.warnings {
        shown.push(format!("Warning: {warning}."));
        if with_warnings(&shown).height() > HEIGHT {
            shown.pop();
        }
    }
    with_warnings(&shown).text(colour)
}

/// The overview, the full tables, and every warning.
pub fn details(findings: &ComparisonFindings, colour: bool) -> String {
    let overview = Overview::of(findings);
    let sections = vec![
        metrics(findings),
        Section::warnings(findings.warnings.clone()),
    ];
    document(&overview, opening(&overview), sections).text(colour)
}

/// The overview with every variant and warning, and the full tables if they are asked for.
pub fn markdown(findings: &ComparisonFindings, has_details: bool) -> String {
    let overview = Overview::of(findings);
    let blocks = vec![
        untitled(overview.table(usize::MAX)),
        Block::Paragraphs(Emphasis::Faint, overview.all_notes()),
    ];
    let mut sections = vec![Section::warnings(findings.warnings.clone())];
    if has_details {
        sections.push(metrics(findings));
    }
    document(&overview, blocks, sections).markdown()
}

fn document(overview: &Overview<'_>, first: Vec<Block>, mut sections: Vec<Section>) -> Document {
    sections.insert(0, Section::new("overview", "Overview", first));
    Document {
        head: Head {
            statement: Some(Statement::Answer(overview.answer.clone())),
            ..Head::new(Name::Kind("Comparison"))
        },
        sections,
        width: WIDTH,
    }
}

fn metrics(findings: &ComparisonFindings) -> Section {
    let blocks = tables(findings)
        .into_iter()
        .map(|titled| Block::Table(titled, None));
    Section::new("figures", "Metrics", blocks.collect())
}

fn untitled(table: Table) -> Block {
    Block::UntitledTable(Titled::new("What differs", table), None)
}

/// What a terminal has above the warnings.
fn opening(overview: &Overview<'_>) -> Vec<Block> {
    let notes = joined(overview.all_notes(), " ");
    vec![table(overview), Block::paragraph(Emphasis::Faint, notes)]
}

/// The baseline and as many variants as fit, preferring those that differ most.
fn table(overview: &Overview<'_>) -> Block {
    let variants = &overview.titles;
    let is_numbered = variants
        .iter()
        .any(|title| measure_text_width(title) > TITLE_MAX || title.contains(char::is_control));
    let title = |at: usize| {
        if is_numbered {
            format!("#{}", at + 1)
        } else {
            variants[at].clone()
        }
    };
    let table_of = |shown: &[usize]| {
        overview.table_of(
            &(0..variants.len())
                .filter(|at| shown.contains(at))
                .map(|at| (at, title(at)))
                .collect::<Vec<_>>(),
        )
    };
    let is_too_wide = |shown: &[usize]| {
        table_of(shown)
            .within(usize::MAX)
            .indented_lines(0, Style { colour: false })
            .iter()
            .any(|line| measure_text_width(line) > WIDTH)
    };
    let mut shown: Vec<usize> = (0..variants.len()).collect();
    shown.order_by_key(|at| Reverse((*at == 0, overview.differences(*at), *at)));
    shown.truncate(COLUMNS_MAX[usize::from(is_numbered)]);
    while shown.len() > 3 && is_too_wide(&shown) {
        shown.pop();
    }
    shown.sort_unstable();
    let mut blocks = vec![untitled(table_of(&shown).within(WIDTH))];
    if is_numbered {
        let names = shown
            .iter()
            .map(|at| format!("{} = {}", title(*at), variants[*at]));
        blocks.push(Block::Paragraphs(Emphasis::Plain, names.collect()));
    }
    if shown.len() < variants.len() {
        let more = counted(variants.len() - shown.len(), "more variant");
        blocks.push(Block::paragraph(
            Emphasis::Faint,
            format!("--details shows {more}."),
        ));
    }
    Block::Group(blocks)
}
