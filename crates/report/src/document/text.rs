//! Writes a document for a terminal.

use super::{Block, Document, ListKind};
use crate::problem::{Detail, block_lines};
use crate::text::format::wrapped_strictly;
use crate::text::style::Style;
use crate::text::table::{WIDTH, push_section};
use chaos_common::digits::capitalize;

impl Document {
    /// Only a command can be longer than 120 columns.
    pub fn text(&self, colour: bool) -> String {
        let style = Style { colour };
        let word = self.verdict.word();
        let mut lines = wrapped_strictly(&format!("{word}{}", self.after_verdict()), WIDTH);
        lines[0] = lines[0].replacen(word, &style.verdict(self.verdict), 1);
        let heading = |text: &str| {
            let lines = wrapped_strictly(text, WIDTH);
            Vec::from_iter(lines.iter().map(|line| style.heading(line)))
        };
        let mut follows_heading = false;
        for (section, block) in self.blocks() {
            match block {
                Block::Heading(text) => {
                    lines.push(String::new());
                    lines.extend(heading(text));
                }
                Block::Problem(problem, _) => {
                    if follows_heading {
                        lines.extend(paragraph(&capitalize(&problem.effect)));
                    } else if !self.states(problem) {
                        lines.push(String::new());
                        lines.extend(heading(&capitalize(&problem.effect)));
                    }
                    lines.extend(block_lines(problem, Detail::BRIEF));
                }
                Block::Paragraph(text) => lines.extend(paragraph(text)),
                Block::List(kind, items) => {
                    let paint = |line: String| match kind {
                        ListKind::Plain => line,
                        ListKind::Warnings => style.warning(&line),
                        ListKind::Legend => style.faint(&line),
                    };
                    let body = items.iter().flat_map(|item| paragraph(item)).map(paint);
                    push_section(&mut lines, section.title, body.collect(), style);
                }
                Block::Table(titled) => {
                    push_section(&mut lines, titled.title, titled.table.lines(style), style);
                }
                Block::Command(command) => lines.push(format!("  {command}")),
                Block::Figure(_) => {}
            }
            follows_heading = matches!(block, Block::Heading(_));
        }
        lines.push(String::new());
        lines.extend(wrapped_strictly(&self.about, WIDTH));
        lines.join("\n") + "\n"
    }
}

fn paragraph(text: &str) -> Vec<String> {
    let lines = wrapped_strictly(text, WIDTH - 4).into_iter().enumerate();
    lines
        .map(|(at, line)| format!("{}{line}", if at == 0 { "  " } else { "    " }))
        .collect()
}
