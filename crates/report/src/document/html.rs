//! Writes a document as a page with the frame and styles of a run's report. It needs no scripts.

use maud::{Markup, html};

use super::{Block, Document, ListKind, Statement};
use crate::html::frame::static_page;
use crate::html::head::{badge, warning_count};
use crate::html::inline_code::{command, list, with_code};
use crate::html::problems;
use crate::html::table::table;
use chaos_analysis::findings::Verdict;

impl Document {
    pub fn html(&self) -> String {
        let warnings = self.blocks().map(|(_, block)| match block {
            Block::List(ListKind::Warnings, items) => items.len(),
            _ => 0,
        });
        let header = html! {
            h1 { (self.name) }
            (badge(self.verdict))
            @match &self.statement {
                Some(Statement::Worst(effect)) => p class="worst" {
                    @if self.verdict == Verdict::Pass { "but " } (with_code(effect))
                },
                Some(Statement::Answer(answer)) => p class="worst" { (with_code(answer)) },
                None => {},
            }
            @if let Some(qualifier) = &self.qualifier {
                p class="qualifier" { (with_code(qualifier)) }
            }
            (warning_count(warnings.sum()))
            p class="facts" { (self.about) }
        };
        let sections = self.sections.iter().map(|section| {
            let body = html! { @for block in &section.blocks { (self.block(block)) } };
            (section.id, section.title, body)
        });
        let remark =
            html! { "Run " code { "chaos report" } " on this directory to regenerate it." };
        let title = format!("{}: {}", self.name, self.verdict.word());
        static_page(title, header, sections.collect(), Some(remark))
    }

    fn block(&self, block: &Block) -> Markup {
        match block {
            Block::Heading(text) => html! { h3 { (with_code(text)) } },
            Block::Problem(problem, chart) => {
                problems::block(problem, !self.states(problem), chart)
            }
            Block::Paragraph(text) => html! { p { (with_code(text)) } },
            Block::List(ListKind::Warnings, items) => list("warnings", items),
            Block::List(_, items) => list("lines", items),
            Block::Table(titled) => table(titled, None),
            Block::Command(line) => command(line),
            Block::Figure(figure) => figure.clone(),
        }
    }
}
