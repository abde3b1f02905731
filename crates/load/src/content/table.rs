//! The rows of a CSV file: their delimiter, their quotes and their header. Pure.
//!
//! The `csv` crate is not used, because a record is the row's own text, and producers start in the
//! middle of the file.

const DELIMITERS: [u8; 4] = *b",;\t|";

/// The place in a row, as far as it decides the meaning of a delimiter or a line end.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Quoting {
    #[default]
    FieldStart,
    Plain,
    Quoted,
    AfterQuote,
}

impl Quoting {
    #[inline]
    pub(super) fn take(&mut self, byte: u8, delimiter: u8) {
        *self = match (*self, byte) {
            (Self::Quoted, b'"') => Self::AfterQuote,
            (Self::Quoted, _) | (Self::FieldStart | Self::AfterQuote, b'"') => Self::Quoted,
            _ if byte == delimiter => Self::FieldStart,
            (Self::FieldStart, b' ') => Self::FieldStart,
            _ => Self::Plain,
        };
    }
}

#[derive(Debug)]
pub(super) struct Table {
    pub(super) delimiter: u8,
    /// Empty without one.
    pub(super) header: Vec<u8>,
}

fn is_number(field: &[u8]) -> bool {
    field
        .iter()
        .find(|byte| !b"+-.$".contains(byte))
        .is_some_and(u8::is_ascii_digit)
}

impl Table {
    /// Without a header, and with the delimiter that divides most of these lines.
    pub(super) fn of(lines: &[Vec<u8>]) -> Self {
        let tables = DELIMITERS.into_iter().rev().map(|delimiter| Self {
            delimiter,
            header: Vec::new(),
        });
        let score = |table: &Self| {
            let counts = Vec::from_iter(lines.iter().map(|line| table.fields(line).len()));
            (
                counts.iter().filter(|count| **count > 1).count(),
                counts.first().copied(),
            )
        };
        tables.max_by_key(score).expect("there are delimiters")
    }

    /// Whether the row is no record. Spreadsheets write an empty row as delimiters, and joined
    /// files repeat the header.
    pub(super) fn skips(&self, row: &[u8]) -> bool {
        row == self.header
            || row
                .iter()
                .all(|byte| *byte == self.delimiter || byte.is_ascii_whitespace())
    }

    fn fields<'a>(&self, row: &'a [u8]) -> Vec<&'a [u8]> {
        let mut quoting = Quoting::default();
        let separates = |byte: &u8| {
            quoting.take(*byte, self.delimiter);
            *byte == self.delimiter && quoting != Quoting::Quoted
        };
        let unquoted = |field: &'a [u8]| {
            if let [b'"', inner @ .., b'"'] = field {
                inner
            } else {
                field
            }
        };
        row.split(separates)
            .map(|field| unquoted(field.trim_ascii()))
            .collect()
    }

    /// Whether the first row has only names: nothing that looks like a value, or that its column
    /// repeats apart from digits.
    pub(super) fn begins_with_header(&self, rows: &[Vec<u8>]) -> bool {
        let [first, rest @ ..] = rows else {
            return false;
        };
        let others = Vec::from_iter(
            rest.iter()
                .filter(|row| *row != first)
                .map(|row| self.fields(row)),
        );
        let letters = |field: &[u8]| {
            Vec::from_iter(field.iter().copied().filter(|byte| !byte.is_ascii_digit()))
        };
        let is_value = |(column, field): (usize, &&[u8])| {
            let is_repeated = others
                .iter()
                .filter_map(|row| row.get(column))
                .any(|other| letters(other) == letters(field));
            !field.is_empty()
                && (is_number(field)
                    || field.iter().any(|byte| b"@{".contains(byte))
                    || is_repeated
                    || is_id(field))
        };
        !self.fields(first).iter().enumerate().any(is_value)
    }

    /// Whether the first row is too short to be the header or a record, or is followed by the real
    /// header.
    pub(super) fn begins_with_title(&self, rows: &[Vec<u8>]) -> bool {
        let filled = |row: &Vec<u8>| {
            self.fields(row)
                .iter()
                .filter(|field| !field.is_empty())
                .count()
        };
        let [first, rest @ ..] = rows else {
            return false;
        };
        let fields = self.fields(first);
        let width = rest.iter().map(filled).max().unwrap_or(0);
        let is_text = fields.len() == 1 || self.begins_with_header(rows);
        is_text
            && !fields[0].is_empty()
            && filled(first) < width
            && (2 * filled(first) <= width || self.is_evident(rest))
    }

    /// Whether only a table is likely to have these rows: equal numbers of fields, and a header
    /// above a column of numbers.
    pub(super) fn is_evident(&self, rows: &[Vec<u8>]) -> bool {
        let fields = Vec::from_iter(rows.iter().map(|row| self.fields(row)));
        let [names, others @ ..] = &fields[..] else {
            return false;
        };
        let is_name = |name: &&[u8]| {
            name.iter().all(|byte| {
                byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-. ".contains(byte)
            })
        };
        names.len() > 1
            && others.len() > 1
            && names.iter().all(is_name)
            && others.iter().all(|row| row.len() == names.len())
            && (0..names.len()).any(|column| others.iter().all(|row| is_number(row[column])))
            && self.begins_with_header(rows)
    }
}

/// A name can have a year, but not more digits.
fn is_id(field: &[u8]) -> bool {
    field.iter().filter(|byte| byte.is_ascii_digit()).count() > 4
}
