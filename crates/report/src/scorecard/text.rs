//! The scorecard for terminals and as Markdown.

use super::Scorecard;
use super::tables::LEGEND;
use crate::markdown::{self, escape};
use crate::problem::{Detail, block_lines, block_markdown};
use crate::text::format::wrapped_strictly;
use crate::text::style::Style;
use crate::text::table::{WIDTH, push_section};
use chaos_common::digits::capitalize;

impl Scorecard {
    /// Lines of at most 120 columns.
    pub fn text(&self, colour: bool) -> String {
        let style = Style { colour };
        let word = self.verdict.word();
        let mut lines = wrapped_strictly(&format!("{word}{}", self.after_verdict()), WIDTH);
        lines[0] = lines[0].replacen(word, &style.verdict(self.verdict), 1);
        for block in self.blocks() {
            if Some(&block.effect) != self.worst().as_ref() {
                lines.push(String::new());
                lines.extend(
                    wrapped_strictly(&capitalize(&block.effect), WIDTH)
                        .iter()
                        .map(|line| style.heading(line)),
                );
            }
            lines.extend(block_lines(&block, Detail::BRIEF));
        }
        lines.push(String::new());
        lines.extend(wrapped_strictly(&self.subtitle(), WIDTH));
        for titled in [self.outages(), self.totals()] {
            push_section(&mut lines, titled.title, titled.table.lines(style), style);
        }
        push_section(
            &mut lines,
            "Findings",
            self.findings()
                .iter()
                .flat_map(|finding| paragraph(finding))
                .collect(),
            style,
        );
        for warning in self.all_warnings() {
            lines.extend(
                paragraph(&format!("Warning: {warning}"))
                    .iter()
                    .map(|line| style.warning(line)),
            );
        }
        if !self.apps.is_empty() {
            lines.push(String::new());
            let faults = self
                .faults
                .iter()
                .map(|fault| format!("  {:<11}  {}", fault.name, fault.description));
            lines.extend(
                faults
                    .chain(LEGEND.into_iter().flat_map(paragraph))
                    .map(|line| style.faint(&line)),
            );
        }
        lines.join("\n") + "\n"
    }

    /// `scorecard.md`.
    pub fn markdown(&self) -> String {
        let mut text = format!(
            "# Scorecard: {}{}\n\n{}\n",
            self.verdict.word(),
            escape(&self.after_verdict()),
            escape(&self.subtitle())
        );
        for block in self.blocks() {
            text += &format!("\n## {}\n", escape(&capitalize(&block.effect)));
            for lines in block_markdown(&block)
                .iter()
                .filter(|lines| !lines.is_empty())
            {
                text += &format!("\n{}\n", lines.join("\n"));
            }
        }
        if !self.apps.is_empty() {
            // Empty columns are left out, as in the other formats.
            for titled in [self.outages(), self.totals()] {
                text += &format!(
                    "\n## {}\n\n{}",
                    titled.title,
                    markdown::columns(&titled.table, &titled.table.used_columns())
                );
            }
        }
        let faults: Vec<String> = self
            .faults
            .iter()
            .map(|fault| format!("{}: {}", fault.name, fault.description))
            .collect();
        for (title, items) in [
            ("Findings", self.findings()),
            ("Warnings", self.all_warnings()),
            ("Faults", faults),
        ] {
            if !items.is_empty() {
                text += &format!("\n## {title}\n\n");
                text.extend(items.iter().map(|item| format!("- {}\n", escape(item))));
            }
        }
        text + "\n" + &LEGEND.join("\n\n") + "\n"
    }
}

fn paragraph(text: &str) -> Vec<String> {
    let lines = wrapped_strictly(text, WIDTH - 4).into_iter().enumerate();
    lines
        .map(|(at, line)| format!("{}{line}", if at == 0 { "  " } else { "    " }))
        .collect()
}
