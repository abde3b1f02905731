//! Renders the terminal's tables as HTML, with a caption, scoped headers and a row limit.

use maud::{Markup, html};

use super::inline_code::with_code;
use crate::text::table::{Align, Cell, Titled, Tone};
use chaos_common::digits::grouped;

pub(crate) const ROWS_MAX: usize = 1_000;

const CELL_MAX: usize = 500;

const INDENTS_MAX: usize = 3;

/// Renders a table, or nothing if it has no rows.
pub(crate) fn table(titled: &Titled, id: Option<&str>) -> Markup {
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
                table class="figures" id=[id] {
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
                            tr id=[&row.id] class=[(row.tone == Tone::Bad).then_some("bad")] {
                                @for (position, at) in columns.iter().enumerate() {
                                    (cell(&row.cells[*at], class(*at), position == 0))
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

fn cell(cell: &Cell, class: &str, is_first: bool) -> Markup {
    let mut class = class.to_owned();
    class += match cell.tone {
        Tone::Plain => "",
        Tone::Good => " met",
        Tone::Bad => " bad",
        Tone::Unknown => " unknown",
    };
    if cell.depth > 0 {
        class += &format!(" indent-{}", cell.depth.min(INDENTS_MAX));
    }
    let content = html! {
        (truncated(&cell.text))
        @if !cell.detail.is_empty() { span class="about-figure" { (cell.detail) } }
    };
    html! {
        @if is_first {
            th scope="row" class=(class) { (content) }
        } @else { td class=(class) { (content) } }
    }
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
    use crate::text::table::{Row, Table};

    #[test]
    fn only_the_type_of_a_cell_decides_how_it_looks() {
        let mut rows = Table::new(&["step", "<what"]);
        rows.row(["1".to_owned(), "  unknown".to_owned()]);
        for (depth, tone) in [(1, Tone::Plain), (9, Tone::Bad)] {
            let what = Cell {
                depth,
                ..Cell::with_tone("kill", tone)
            };
            rows.push(Row {
                cells: vec![Cell::default(), what],
                ..Row::default()
            });
        }
        let html = table(&Titled::new("Steps", rows), None).into_string();
        for cell in [
            "<th scope=\"row\" class=\"number\">1</th><td class=\"text\">  unknown</td>",
            "<td class=\"text indent-1\">kill</td>",
            "<td class=\"text bad indent-3\">kill</td>",
        ] {
            assert!(html.contains(cell), "{cell} is not in {html}");
        }
    }
}
