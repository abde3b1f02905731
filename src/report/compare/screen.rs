//! The default output of `chaos compare`: the overview, fitted to one screen whatever the number of
//! variants and warnings.

use std::cmp::Reverse;

use console::{measure_text_width, truncate_str};

use super::overview::Overview;
use crate::analyze::compare::results::ComparisonFindings;
use crate::digits::counted;
use crate::ordering::Order;
use crate::report::text::format::wrapped;
use crate::report::text::style::Style;

const WIDTH: usize = 100;

/// Of the screen's 30 lines, the command uses one for the report's path.
const HEIGHT: usize = 29;

/// If a variant's name is longer, columns are numbered and explained below the table.
const TITLE_MAX: usize = 18;

/// Maximum number of columns with named variants, and with numbered ones.
const COLUMNS_MAX: [usize; 2] = [10, 3];

/// At most 29 lines of 100 columns.
pub(crate) fn render(findings: &ComparisonFindings, alerts: &[String], colour: bool) -> String {
    let overview = Overview::of(findings, alerts);
    let style = Style { colour };
    let mut lines = opening(findings, &overview, style);
    lines.push(String::new());
    let mut omitted = 0;
    for warning in &overview.warnings {
        let warning = paragraph(&format!("Warning: {warning}."), 3);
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

/// Everything above the warnings; at most 27 lines.
pub(super) fn opening(
    findings: &ComparisonFindings,
    overview: &Overview<'_>,
    style: Style,
) -> Vec<String> {
    let mut lines: Vec<String> = paragraph(&overview.headline(), 2)
        .iter()
        .map(|line| style.heading(line))
        .collect();
    lines.extend(
        overview
            .alerts
            .iter()
            .flat_map(|alert| paragraph(alert, 4 / overview.alerts.len()))
            .map(|line| style.warning(&line)),
    );
    lines.extend(overview.audit());
    let table = table(findings, overview, style);
    if !table.is_empty() {
        lines.push(String::new());
        lines.extend(table);
    }
    lines.push(String::new());
    lines.extend(paragraph(&overview.sentence, 4));
    let lines_left = (HEIGHT - 2).saturating_sub(lines.len());
    lines.extend(
        paragraph(&overview.notes.join(" "), lines_left)
            .iter()
            .map(|line| style.faint(line)),
    );
    lines
}

/// The baseline and as many variants as fit, preferring those that differ most.
fn table(findings: &ComparisonFindings, overview: &Overview<'_>, style: Style) -> Vec<String> {
    let variants = &findings.variants;
    let is_numbered = variants.iter().any(|variant| {
        measure_text_width(&variant.name) > TITLE_MAX || variant.name.contains(char::is_control)
    });
    let title = |at: usize| {
        if is_numbered {
            format!("#{}", at + 1)
        } else {
            variants[at].name.clone()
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
                .flat_map(|at| paragraph(&format!("{} = {}", title(*at), variants[*at].name), 1)),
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

/// Wraps `text` into at most `height` lines, and marks what is cut off.
fn paragraph(text: &str, height: usize) -> Vec<String> {
    let mut lines = wrapped(text, WIDTH);
    if lines.len() > height {
        let rest = lines.split_off(height.saturating_sub(1));
        lines.push(rest.join(" "));
    }
    lines
        .iter()
        .map(|line| truncate_str(line, WIDTH, "...").into_owned())
        .collect()
}
