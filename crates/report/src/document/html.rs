//! Writes a document as a page.

use maud::{Markup, html};

use super::{Block, Document, Emphasis, LabelledRow, Statement};
use crate::html::frame::{self, Frame};
use crate::html::inline_code::{command, list, with_code};
use crate::html::table::{table, truncated};
use crate::html::{load_test, problems};
use chaos_common::digits::counted;

impl Document {
    /// A page without scripts.
    pub fn html(&self) -> String {
        let mut title = self.head.name.text().to_owned();
        title.extend(
            self.head
                .verdict
                .map(|verdict| format!(": {}", verdict.word())),
        );
        self.page(&Frame::of_stored_result(title))
    }

    pub(crate) fn page(&self, frame: &Frame<'_>) -> String {
        let sections = self.sections.iter();
        let sections = sections.map(|section| (section.id, section.title, blocks(&section.blocks)));
        frame::page(frame, &self.header(), sections.collect())
    }

    fn header(&self) -> Markup {
        let head = &self.head;
        let blocks = self.sections.iter().flat_map(|section| &section.blocks);
        let warnings: usize = blocks
            .map(|block| match block {
                Block::List(Emphasis::Warning, items) => items.len(),
                _ => 0,
            })
            .sum();
        html! {
            h1 { (head.name.text()) }
            @if let Some(verdict) = head.verdict {
                p class={ "verdict verdict-" (verdict.word().to_lowercase()) } { (verdict.word()) }
            }
            @match &head.statement {
                Some(Statement::Passed(what)) => p class="qualifier" { (what) },
                Some(statement) => p class="worst" {
                    @if head.is_pass_with_problem() { "but " } (with_code(statement.text()))
                },
                None => {},
            }
            @if let Some(qualifier) = &head.qualifier {
                p class="qualifier" { (with_code(qualifier)) }
            }
            @if warnings > 0 {
                a class="warning-count" href="#warnings" { (counted(warnings, "warning")) }
            }
            @for about in &head.about { p class="facts" { (with_code(about)) } }
        }
    }
}

fn blocks(blocks: &[Block]) -> Markup {
    html! { @for inner in blocks { (block(inner)) } }
}

fn block(block: &Block) -> Markup {
    match block {
        Block::Headed(heading, inner) => {
            let body = blocks(inner);
            html! { @if !body.0.is_empty() { h3 { (with_code(heading)) } (body) } }
        }
        Block::Group(inner) => blocks(inner),
        Block::Problem(block) => problems::block(&block.problem, !block.is_stated, &block.chart),
        Block::Limit(limit) => load_test::limit(limit),
        Block::Paragraphs(emphasis, texts) => {
            let class = (*emphasis == Emphasis::Faint).then_some("note");
            html! { @for text in texts { p class=[class] { (with_code(text)) } } }
        }
        Block::List(Emphasis::Warning, items) => list("warnings", items),
        Block::List(_, items) => list("lines", items),
        Block::Rows(rows) => html! {
            @if !rows.is_empty() { dl class="key-numbers" { @for row in rows { (tile(row)) } } }
        },
        Block::Table(titled, id) | Block::UntitledTable(titled, id) => table(titled, *id),
        Block::Command(line) => command(line),
        Block::Path(..) => Markup::default(),
        Block::Figure(figure) => figure.clone(),
    }
}

/// Each clause is one box, so that lines break between clauses and a number stays with its unit.
fn tile(row: &LabelledRow) -> Markup {
    let after = truncated(&row.text.after);
    let mut clauses = after
        .split_inclusive(", ")
        .flat_map(|part| part.split_inclusive("; "));
    let first = clauses.next().unwrap_or_default();
    html! {
        div class=[(row.emphasis == Emphasis::Alarming).then_some("alarming")] {
            dt { (row.label) }
            dd {
                (row.text.before)
                @if !row.text.figure.is_empty() { strong { (row.text.figure) } }
                (with_code(first))
                @for clause in clauses { span { (with_code(clause.trim_end())) } " " }
            }
        }
    }
}
