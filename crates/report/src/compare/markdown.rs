//! `chaos compare --markdown`: the overview for pull requests and CI summaries.

use super::overview::Overview;
use super::text;
use crate::markdown::{escape, table};
use chaos_analysis::compare::results::ComparisonFindings;

/// The overview with every variant and warning; `details` appends the full tables.
pub fn render(findings: &ComparisonFindings, details: bool) -> String {
    let overview = Overview::of(findings);
    let paragraph = |text: &String| escape(text) + "\n";
    let mut blocks = vec![format!("### {}\n", escape(&overview.answer))];
    blocks.extend(table(&overview.table(usize::MAX)));
    blocks.extend(overview.audit().iter().map(paragraph));
    blocks.extend(overview.notes.iter().map(paragraph));
    blocks.extend(
        findings
            .warnings
            .iter()
            .map(|warning| format!("> **Warning:** {}.\n", escape(warning))),
    );
    if details {
        for titled in text::tables(findings) {
            blocks.push(format!("#### {}\n", titled.title));
            blocks.extend(table(&titled.table));
            blocks.extend(titled.notes.iter().map(paragraph));
        }
    }
    blocks.join("\n")
}
