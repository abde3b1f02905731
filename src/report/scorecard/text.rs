//! The scorecard for terminals and as Markdown.

use super::Scorecard;
use super::tables::LEGEND;
use crate::report::markdown::{self, escape};
use crate::report::text::format::wrapped;
use crate::report::text::style::Style;
use crate::report::text::table::{Table, WIDTH, fitted};

impl Scorecard {
    /// Lines of at most 120 columns.
    pub(crate) fn text(&self, colour: bool) -> String {
        let style = Style { colour };
        let mut lines = vec![format!("{}  {}", style.verdict(self.verdict), fitted(&self.subtitle(), WIDTH - 10))];
        if !self.apps.is_empty() {
            for titled in [self.outages(), self.totals()] {
                lines.extend([String::new(), style.heading(titled.title)]);
                lines.extend(titled.table.lines(style));
            }
        }
        let findings = self.findings();
        if !findings.is_empty() {
            lines.extend([String::new(), style.heading("Findings")]);
            lines.extend(findings.iter().flat_map(|finding| paragraph(finding)));
        }
        for warning in self.all_warnings() {
            lines.extend(paragraph(&format!("Warning: {warning}")).iter().map(|line| style.warning(line)));
        }
        if !self.apps.is_empty() {
            lines.push(String::new());
            let faults = self.faults.iter().map(|fault| format!("  {:<11}  {}", fault.name, fault.description));
            lines.extend(faults.chain(LEGEND.into_iter().flat_map(paragraph)).map(|line| style.faint(&line)));
        }
        lines.join("\n") + "\n"
    }

    /// `scorecard.md`.
    pub(crate) fn markdown(&self) -> String {
        let mut text = format!("# Scorecard: {}\n\n{}\n", self.verdict.word(), escape(&self.subtitle()));
        if !self.apps.is_empty() {
            for titled in [self.outages(), self.totals()] {
                text += &format!("\n## {}\n\n{}", titled.title, markdown_table(&titled.table));
            }
        }
        let faults: Vec<String> = self.faults.iter().map(|fault| format!("{}: {}", fault.name, fault.description)).collect();
        for (title, items) in [("Findings", self.findings()), ("Warnings", self.all_warnings()), ("Faults", faults)] {
            if !items.is_empty() {
                text += &format!("\n## {title}\n\n");
                text.extend(items.iter().map(|item| format!("- {}\n", escape(item))));
            }
        }
        text + "\n" + &LEGEND.join("\n\n") + "\n"
    }
}

fn paragraph(text: &str) -> Vec<String> {
    let lines = wrapped(text, WIDTH - 4).into_iter().enumerate();
    lines.map(|(at, line)| fitted(&format!("{}{line}", if at == 0 { "  " } else { "    " }), WIDTH)).collect()
}

/// Leaves out empty columns, as the other formats do.
fn markdown_table(table: &Table) -> String {
    let used = table.used_columns();
    let header: Vec<&str> = used.iter().map(|at| &*table.columns()[*at].0).collect();
    let rows: Vec<Vec<String>> = table.rows().iter().map(|row| used.iter().map(|at| row[*at].clone()).collect()).collect();
    markdown::table(&header, &rows)
}
