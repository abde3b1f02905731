//! `chaos compare --markdown`: the overview for pull requests and CI summaries.

use super::overview::Overview;
use super::text;
use crate::analyze::compare::results::ComparisonFindings;
use crate::report::markdown::{escape, table};

/// The overview with every variant and warning; `details` appends the full tables.
pub(crate) fn render(findings: &ComparisonFindings, alerts: &[String], details: bool) -> String {
    let overview = Overview::of(findings, alerts);
    let paragraph = |text: &String| escape(text) + "\n";
    let mut blocks = vec![format!("### {}\n", escape(&overview.headline()))];
    blocks.extend(
        overview
            .alerts
            .iter()
            .map(|alert| format!("**{}**\n", escape(alert))),
    );
    blocks.extend(overview.audit().iter().map(paragraph));
    blocks.extend(table(&overview.table(usize::MAX)));
    blocks.push(paragraph(&overview.sentence));
    blocks.extend(overview.notes.iter().map(paragraph));
    blocks.extend(
        overview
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
