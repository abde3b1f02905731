//! Divides a file into its records: lines, rows of a table, or JSON values that follow each other
//! or fill one array.

use std::io::{BufRead, BufReader, Read};
use std::sync::Arc;

use super::files::{FileSource, Reader};
use super::json::Nesting;
use super::table::{Quoting, Table};

pub(super) const RECORD_BYTES_MAX: usize = 16 << 20;

/// Thousands of producers have one buffer each.
const BUFFER_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ScanPosition {
    offset: u64,
    /// The number of line ends before it.
    lines: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Start,
    Values,
    InArray,
    AfterArray,
}

impl ScanPosition {
    /// The start of a file in which an array is a record, and does not hold the records.
    pub(super) fn outside_array() -> Self {
        Self {
            state: State::Values,
            ..Self::default()
        }
    }
}

/// What makes one record.
#[derive(Clone, Debug)]
pub(super) enum Unit {
    Line,
    Row(Arc<Table>),
    Json,
}

#[derive(Clone, Debug)]
pub(super) struct Framing {
    /// The last byte of a line.
    pub(super) line_end: u8,
    pub(super) unit: Unit,
}

#[derive(Debug)]
pub(super) struct Scanner {
    reader: BufReader<Reader>,
    framing: Framing,
    pub(super) position: ScanPosition,
    /// The line on which the last record begins, from 1.
    pub(super) line: u64,
}

impl Scanner {
    pub(super) fn new(source: FileSource, framing: Framing, position: ScanPosition) -> Self {
        let reader = BufReader::with_capacity(
            BUFFER_BYTES,
            Reader {
                source,
                offset: position.offset,
            },
        );
        Self {
            reader,
            framing,
            position,
            line: 0,
        }
    }

    /// Replaces `record` by the next one. Returns whether there was one.
    pub(super) fn next(&mut self, record: &mut Vec<u8>) -> Result<bool, String> {
        record.clear();
        match &self.framing.unit {
            Unit::Line => self.next_line(record),
            Unit::Row(table) => self.next_row(&Arc::clone(table), record),
            Unit::Json => self.next_value(record),
        }
    }

    /// Outside quotes, either kind of line end ends a row: Excel for Mac writes one between rows,
    /// and the other within fields.
    fn next_row(&mut self, table: &Table, record: &mut Vec<u8>) -> Result<bool, String> {
        while self.peek()?.is_some() {
            self.line = self.position.lines + 1;
            let mut quoting = Quoting::default();
            while let Some(byte) = self.peek()? {
                self.advance(byte);
                quoting.take(byte, table.delimiter);
                if quoting != Quoting::Quoted && matches!(byte, b'\r' | b'\n') {
                    break;
                }
                if record.len() == RECORD_BYTES_MAX {
                    return Err(too_long());
                }
                record.push(byte);
            }
            if quoting == Quoting::Quoted {
                return Err(
                    "the row that begins here has a field without its closing quote".to_owned(),
                );
            }
            if !table.skips(record) {
                return Ok(true);
            }
            record.clear();
        }
        Ok(false)
    }

    fn next_line(&mut self, record: &mut Vec<u8>) -> Result<bool, String> {
        while record.iter().all(u8::is_ascii_whitespace) {
            record.clear();
            let count = (&mut self.reader)
                .take(RECORD_BYTES_MAX as u64 + 1)
                .read_until(self.framing.line_end, record)
                .map_err(|error| error.to_string())?;
            self.position.offset += count as u64;
            self.position.lines += 1;
            self.line = self.position.lines;
            match count {
                0 => return Ok(false),
                1..=RECORD_BYTES_MAX => {}
                _ => return Err(too_long()),
            }
        }
        for end in [b'\n', b'\r'] {
            record.pop_if(|last| *last == end);
        }
        Ok(true)
    }

    fn peek(&mut self) -> Result<Option<u8>, String> {
        Ok(self
            .reader
            .fill_buf()
            .map_err(|error| error.to_string())?
            .first()
            .copied())
    }

    fn advance(&mut self, byte: u8) {
        self.reader.consume(1);
        self.position.offset += 1;
        self.position.lines += u64::from(byte == self.framing.line_end);
    }

    /// Skips what separates values. Returns whether one follows.
    fn seek_value(&mut self) -> Result<bool, String> {
        while let Some(byte) = self.peek()? {
            self.line = self.position.lines + 1;
            match (self.position.state, byte) {
                _ if byte.is_ascii_whitespace() => {}
                (State::Start, b'[') => self.position.state = State::InArray,
                (State::InArray, b']') => self.position.state = State::AfterArray,
                (State::InArray | State::Values, b',') => {}
                (State::AfterArray, _) => {
                    return Err("there is more after the array that holds the records".to_owned());
                }
                (State::Start, _) => {
                    self.position.state = State::Values;
                    return Ok(true);
                }
                (State::InArray | State::Values, _) => return Ok(true),
            }
            self.advance(byte);
        }
        if self.position.state == State::InArray {
            Err("the array has no closing `]`".to_owned())
        } else {
            Ok(false)
        }
    }

    fn next_value(&mut self, record: &mut Vec<u8>) -> Result<bool, String> {
        if !self.seek_value()? {
            return Ok(false);
        }
        let mut nesting = Nesting::default();
        let mut has_ended = false;
        while !has_ended
            && let buffer @ [_, ..] = self.reader.fill_buf().map_err(|error| error.to_string())?
        {
            let mut taken = 0;
            for &byte in buffer {
                let is_line_end = byte == self.framing.line_end;
                let ends_scalar = nesting.is_outside()
                    && record.len() + taken > 0
                    && (byte.is_ascii_whitespace() || b",]".contains(&byte));
                // Leave it to the JSON parser to report a string that spans lines.
                has_ended = ends_scalar || (is_line_end && nesting.is_in_string);
                if !has_ended {
                    nesting.take(byte);
                    taken += 1;
                    self.position.lines += u64::from(is_line_end);
                    has_ended = nesting.is_outside() && b"}]\"".contains(&byte);
                }
                if has_ended {
                    break;
                }
            }
            if record.len() + taken > RECORD_BYTES_MAX {
                return Err(too_long());
            }
            record.extend_from_slice(&buffer[..taken]);
            self.reader.consume(taken);
            self.position.offset += taken as u64;
        }
        Ok(true)
    }
}

fn too_long() -> String {
    format!(
        "the record that begins here has no end within {} MiB",
        RECORD_BYTES_MAX >> 20
    )
}
