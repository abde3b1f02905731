//! Writes a document as GitHub Flavored Markdown.

use super::{Block, Document};
use crate::markdown::{self, escape};
use crate::problem::block_markdown;
use chaos_common::digits::{capitalize, joined};

impl Document {
    pub fn markdown(&self) -> String {
        let verdict = self.verdict.word();
        let mut paragraphs = vec![
            format!(
                "# {}: {verdict}{}",
                self.name,
                escape(&self.after_verdict())
            ),
            escape(&self.about),
        ];
        for (section, block) in self.blocks() {
            match block {
                Block::Heading(text) => paragraphs.push(format!("## {}", escape(text))),
                Block::Problem(problem, _) => {
                    paragraphs.push(format!("## {}", escape(&capitalize(&problem.effect))));
                    paragraphs.extend(block_markdown(problem).iter().map(|lines| lines.join("\n")));
                }
                Block::Paragraph(text) => paragraphs.push(escape(text)),
                Block::List(_, items) if !items.is_empty() => {
                    paragraphs.push(format!("## {}", section.title));
                    let items = items.iter().map(|item| format!("- {}", escape(item)));
                    paragraphs.push(joined(items, "\n"));
                }
                Block::Table(titled) if !titled.table.rows().is_empty() => {
                    paragraphs.push(format!("## {}", titled.title));
                    // Empty columns are left out, as in the other formats.
                    let table = markdown::columns(&titled.table, &titled.table.used_columns());
                    paragraphs.push(table.trim_end().to_owned());
                }
                Block::Command(command) => paragraphs.push(markdown::code(command).join("\n")),
                Block::List(..) | Block::Table(_) | Block::Figure(_) => {}
            }
        }
        paragraphs.retain(|paragraph| !paragraph.is_empty());
        paragraphs.join("\n\n") + "\n"
    }
}
