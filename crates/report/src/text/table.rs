//! Aligned plain-text tables, by default at most 120 characters wide. Empty columns are omitted,
//! and long cells wrap.

use std::borrow::Cow;

use console::{Alignment, measure_text_width, pad_str};

use super::format::wrapped_strictly;
use super::style::Style;

/// The default maximum line width.
pub const WIDTH: usize = 120;

const INDENT: &str = "  ";
const GAP: usize = 2;
const COLUMN_WIDTH_MIN: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Align {
    /// For text.
    Left,
    /// For numbers.
    Right,
}

#[derive(Clone, Debug)]
pub(crate) struct Titled {
    pub(crate) title: &'static str,
    pub(crate) table: Table,
    pub(crate) notes: Vec<String>,
}

impl Titled {
    pub(crate) fn new(title: &'static str, table: Table) -> Self {
        Self {
            title,
            table,
            notes: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Plain,
    Good,
    Bad,
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    pub(crate) text: String,
    pub(crate) tone: Tone,
    /// Its level below the row that it is a part of.
    pub(crate) depth: usize,
    /// Only HTML has room for it.
    pub(crate) detail: String,
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }
}

impl Cell {
    pub(crate) fn with_tone(text: impl Into<String>, tone: Tone) -> Self {
        Self {
            tone,
            ..Self::from(text.into())
        }
    }

    /// With its depth as spaces.
    pub(crate) fn indented(&self) -> String {
        INDENT.repeat(self.depth) + &self.text
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Row {
    /// One for each column.
    pub(crate) cells: Vec<Cell>,
    pub(crate) tone: Tone,
    /// Its anchor in HTML.
    pub(crate) id: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Table {
    columns: Vec<(Cow<'static, str>, Align)>,
    rows: Vec<Row>,
    width: usize,
}

impl Table {
    /// A column whose title begins with `<` is left-aligned; the others are right-aligned.
    pub fn new(titles: &[&'static str]) -> Self {
        let column = |title: &&'static str| match title.strip_prefix('<') {
            Some(title) => (Cow::Borrowed(title), Align::Left),
            None => (Cow::Borrowed(*title), Align::Right),
        };
        Self {
            columns: titles.iter().map(column).collect(),
            rows: Vec::new(),
            width: WIDTH,
        }
    }

    pub fn within(self, width: usize) -> Self {
        Self { width, ..self }
    }

    /// Adds a right-aligned column with a computed title. Add all columns before the first row.
    pub(crate) fn column(&mut self, title: String) {
        self.columns.push((Cow::Owned(title), Align::Right));
    }

    /// The same, aligned to the left.
    pub(crate) fn text_column(&mut self, title: String) {
        self.columns.push((Cow::Owned(title), Align::Left));
    }

    /// Adds a row; missing cells are empty.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.push(Row {
            cells: cells.into_iter().map(Cell::from).collect(),
            ..Row::default()
        });
    }

    pub(crate) fn push(&mut self, mut row: Row) {
        row.cells.resize(self.columns.len(), Cell::default());
        self.rows.push(row);
    }

    /// Removes the rows with this tone and returns their number, unless they are fewer than `min`,
    /// or all.
    pub(crate) fn remove_rows(&mut self, tone: Tone, min: usize) -> usize {
        let count = self.rows.iter().filter(|row| row.tone == tone).count();
        if (min..self.rows.len()).contains(&count) {
            self.rows.extract_if(.., |row| row.tone == tone).count()
        } else {
            0
        }
    }

    pub(crate) fn columns(&self) -> &[(Cow<'static, str>, Align)] {
        &self.columns
    }

    pub(crate) fn rows(&self) -> &[Row] {
        &self.rows
    }

    pub(crate) fn used_columns(&self) -> Vec<usize> {
        (0..self.columns.len())
            .filter(|at| self.rows.iter().any(|row| !row.cells[*at].text.is_empty()))
            .collect()
    }

    /// The table's lines, header first; empty if there are no rows.
    pub fn lines(&self, style: Style) -> Vec<String> {
        self.indented_lines(INDENT.len(), style)
    }

    /// The number of its lines, if they are not indented.
    pub(crate) fn height(&self) -> usize {
        self.indented_lines(0, Style { colour: false }).len()
    }

    pub(crate) fn indented_lines(&self, indent: usize, style: Style) -> Vec<String> {
        if self.rows.is_empty() {
            return Vec::new();
        }
        let widths = self.widths(indent);
        let titles: Vec<String> = self
            .columns
            .iter()
            .map(|(title, _)| title.clone().into_owned())
            .collect();
        let mut lines = Vec::from_iter(
            self.row_lines(&titles, &widths, indent)
                .iter()
                .map(|line| style.faint(line)),
        );
        for row in &self.rows {
            let cells = Vec::from_iter(row.cells.iter().map(Cell::indented));
            lines.extend(self.row_lines(&cells, &widths, indent));
        }
        lines
    }

    /// The width of each column; `None` for an empty column, which is omitted.
    fn widths(&self, indent: usize) -> Vec<Option<usize>> {
        let width = |(at, (title, _)): (usize, &(Cow<'static, str>, Align))| {
            let widest = self
                .rows
                .iter()
                .map(|row| measure_text_width(&row.cells[at].indented()))
                .max()
                .unwrap_or(0);
            (widest > 0).then(|| widest.max(measure_text_width(title)))
        };
        let mut widths: Vec<Option<usize>> = self.columns.iter().enumerate().map(width).collect();
        let total = |widths: &[Option<usize>]| {
            widths
                .iter()
                .flatten()
                .map(|width| width + GAP)
                .sum::<usize>()
        };
        while (indent + total(&widths)).saturating_sub(GAP) > self.width {
            let left = widths
                .iter_mut()
                .zip(&self.columns)
                .filter(|(_, (_, align))| *align == Align::Left);
            match left.filter_map(|(width, _)| width.as_mut()).max() {
                Some(widest) if *widest > COLUMN_WIDTH_MIN => *widest -= 1,
                _ => break,
            }
        }
        widths
    }

    fn row_lines(&self, cells: &[String], widths: &[Option<usize>], indent: usize) -> Vec<String> {
        let mut columns = Vec::new();
        for ((cell, width), (_, align)) in cells.iter().zip(widths).zip(&self.columns) {
            let Some(width) = *width else { continue };
            let parts = if measure_text_width(cell) <= width {
                vec![cell.clone()]
            } else {
                wrapped_strictly(cell, width)
            };
            columns.push((parts, width, *align));
        }
        let height = columns
            .iter()
            .map(|(parts, ..)| parts.len())
            .max()
            .unwrap_or(1);
        let mut lines = Vec::new();
        for number in 0..height {
            let mut line = " ".repeat(indent);
            for (parts, width, align) in &columns {
                let part = parts.get(number).map_or("", String::as_str);
                let alignment = match align {
                    Align::Left => Alignment::Left,
                    Align::Right => Alignment::Right,
                };
                line += &pad_str(part, *width, alignment, None);
                line += &" ".repeat(GAP);
            }
            lines.push(line.trim_end().to_owned());
        }
        lines
    }
}

/// Appends a section, unless `body` is empty.
pub fn push_section(lines: &mut Vec<String>, title: &str, body: Vec<String>, style: Style) {
    if !body.is_empty() {
        lines.extend([String::new(), style.heading(title)]);
        lines.extend(body);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Style = Style { colour: false };

    #[test]
    fn columns_are_aligned_and_empty_ones_omitted() {
        let mut table = Table::new(&["<what", "empty", "count"]);
        table.row(["kill".to_owned(), String::new(), "7".to_owned()]);
        table.row(["start it".to_owned(), String::new(), "1,234".to_owned()]);
        assert_eq!(
            table.lines(PLAIN),
            [
                "  what      count",
                "  kill          7",
                "  start it  1,234"
            ]
        );
        assert_eq!(Table::new(&["a"]).lines(PLAIN), [""; 0]);
    }

    #[test]
    fn a_wide_character_takes_two_columns() {
        let mut table = Table::new(&["<what", "n"]);
        table.row(["注文".to_owned(), "1".to_owned()]);
        assert_eq!(table.lines(PLAIN), ["  what  n", "  注文  1"]);
    }

    #[test]
    fn a_long_cell_wraps_and_loses_nothing() {
        let mut table = Table::new(&["<what", "<why", "n"]);
        table.row(["w".repeat(200), "y".repeat(90), "123".to_owned()]);
        let lines = table.lines(PLAIN);
        assert!(
            lines.iter().all(|line| measure_text_width(line) <= WIDTH),
            "{lines:?}"
        );
        let text = lines[1..].concat();
        assert!(
            lines[1].ends_with("y  123")
                && (text.matches('w').count(), text.matches('y').count()) == (200, 90),
            "{lines:?}"
        );
    }
}
