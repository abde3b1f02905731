//! Renders the terminal's tables as HTML, with a caption, scoped headers and a row limit.

use maud::{Markup, html};

use super::inline_code::with_code;
use crate::text::table::{Align, Titled};
use chaos_common::digits::grouped;

pub(crate) const ROWS_MAX: usize = 1_000;

const CELL_MAX: usize = 500;

const INDENTS_MAX: usize = 3;

#[derive(Clone, Copy)]
pub(crate) struct TableAttrs {
    pub(crate) id: Option<&'static str>,
    pub(crate) row_id: fn(&[String]) -> Option<String>,
    pub(crate) row_class: fn(&[String]) -> Option<&'static str>,
}

impl TableAttrs {
    /// No attributes, for a table that occurs more than once on a page.
    pub(crate) const NONE: Self = Self {
        id: None,
        row_id: |_| None,
        row_class: |_| None,
    };

    /// Only a table `id`.
    pub(crate) const fn with_id(id: &'static str) -> Self {
        Self {
            id: Some(id),
            ..Self::NONE
        }
    }
}

/// Renders a table, or nothing if it has no rows.
pub(crate) fn table(titled: &Titled, attrs: TableAttrs) -> Markup {
    let Titled {
        title,
        table,
        notes,
    } = titled;
    let columns = table.used_columns();
    let omitted = table.rows().len().saturating_sub(ROWS_MAX);
    let class = |at: usize| {
        if table.columns()[at].1 == Align::Left {
            "text"
        } else {
            "number"
        }
    };
    html! {
        @if !table.rows().is_empty() {
            div class="scroll" tabindex="0" role="region" aria-label=(title) {
                table class="figures" id=[attrs.id] {
                    caption { (title) }
                    thead {
                        tr {
                            @for at in &columns {
                                th scope="col" class=(class(*at)) { (table.columns()[*at].0) }
                            }
                        }
                    }
                    tbody {
                        @for row in table.rows().iter().take(ROWS_MAX) {
                            tr id=[(attrs.row_id)(row)] class=[(attrs.row_class)(row)] {
                                @for (position, at) in columns.iter().enumerate() {
                                    (cell(&row[*at], class(*at), position == 0))
                                }
                            }
                        }
                    }
                }
            }
            @for note in notes { p class="note" { (with_code(note)) } }
            (more(omitted, "rows"))
        }
    }
}

/// A note that `omitted` items are not shown; empty if that is 0.
pub(crate) fn more(omitted: usize, what: &str) -> Markup {
    html! {
        @if omitted > 0 {
            p class="note" {
                (
                    grouped(omitted as u64)
                ) " more " (what) " are not shown; see the result files in this directory."
            }
        }
    }
}

fn cell(text: &str, class: &str, is_first: bool) -> Markup {
    let shown = truncated(text.trim_start());
    let mut class = class.to_owned();
    if shown == "unknown" {
        class.push_str(" unknown");
    }
    if let Some(depth) = depth(text) {
        class.push_str(&format!(" indent-{depth}"));
    }
    html! {
        @if is_first {
            th scope="row" class=(class) { (shown) }
        } @else { td class=(class) { (shown) } }
    }
}

/// A cell's indentation level, at two spaces per level; `None` if it is not indented.
fn depth(text: &str) -> Option<usize> {
    let spaces = text.len() - text.trim_start_matches(' ').len();
    (spaces > 1).then(|| (spaces / 2).min(INDENTS_MAX))
}

/// Truncates text to `CELL_MAX` characters and marks the cut with dots.
pub(crate) fn truncated(text: &str) -> String {
    match text.char_indices().nth(CELL_MAX) {
        Some((end, _)) => format!("{} ...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::table::Table;

    #[test]
    fn only_cells_with_leading_spaces_are_indented() {
        let mut rows = Table::new(&["step", "<what"]);
        for (step, what) in [
            ("1", "rolling all"),
            ("2", "  kill 1"),
            ("12", "    wait"),
            ("3", "                    "),
        ] {
            rows.row([step.to_owned(), format!("{what}x")]);
        }
        let html = table(&Titled::new("Steps", rows), TableAttrs::NONE).into_string();
        for cell in [
            "<tr><th scope=\"row\" class=\"number\">1</th><td class=\"text\">rolling \
             allx</td></tr>",
            "<tr><th scope=\"row\" class=\"number\">2</th><td class=\"text indent-1\">kill \
             1x</td></tr>",
            "<td class=\"text indent-2\">waitx</td>",
            "<td class=\"text indent-3\">x</td>",
        ] {
            assert!(html.contains(cell), "{cell} is not in {html}");
        }
    }
}
