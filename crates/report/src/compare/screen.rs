//! The default output of `chaos compare`: the overview, with as many variants and warnings as fit
//! the screen.

use std::cmp::Reverse;

use console::measure_text_width;

use super::overview::Overview;
use crate::text::format::wrapped;
use crate::text::style::Style;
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

pub fn render(findings: &ComparisonFindings, colour: bool) -> String {
    let overview = Overview::of(findings);
    let style = Style { colour };
    let mut lines = opening(&overview, style);
    lines.push(String::new());
    let mut omitted = 0;
    for warning in &findings.warnings {
        let warning = wrapped(&format!("Warning: {warning}."), WIDTH);
        if lines.len() + warning.len() < HEIGHT {
            lines.extend(warning.iter().map(|line| style.warning(line)));
        } else {
            omitted += 1;
        }
    }
    let more = if omitted > 0 {
        format!(" and {}", counted(omitted, "more warning"))
    } else {
        String::new()
    };
    lines.push(style.faint(&format!("Add --details for the full tables{more}.")));
    lines.join("\n") + "\n"
}

/// Everything above the warnings.
pub(super) fn opening(overview: &Overview<'_>, style: Style) -> Vec<String> {
    let answer = wrapped(&overview.answer, WIDTH);
    let mut lines = Vec::from_iter(answer.iter().map(|line| style.heading(line)));
    let notes = joined(overview.audit().iter().chain(&overview.notes), " ");
    let notes = Vec::from_iter(wrapped(&notes, WIDTH).iter().map(|line| style.faint(line)));
    for paragraph in [table(overview, style), notes] {
        if paragraph.iter().any(|line| !line.is_empty()) {
            lines.push(String::new());
            lines.extend(paragraph);
        }
    }
    lines
}

/// The baseline and as many variants as fit, preferring those that differ most.
fn table(overview: &Overview<'_>, style: Style) -> Vec<String> {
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
            .lines(Style { colour: false })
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
    let mut lines = table_of(&shown).within(WIDTH).lines(style);
    if is_numbered && !lines.is_empty() {
        lines.extend(
            shown
                .iter()
                .flat_map(|at| wrapped(&format!("{} = {}", title(*at), variants[*at]), WIDTH)),
        );
    }
    if shown.len() < variants.len() {
        lines.push(style.faint(&format!(
            "  --details shows {}.",
            counted(variants.len() - shown.len(), "more variant")
        )));
    }
    lines
}
