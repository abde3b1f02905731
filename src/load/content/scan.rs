//! Divides a file into its records: lines, or JSON values that follow each other or fill one array.

use std::io::{BufRead, BufReader, Read};

use super::files::{FileSource, Reader};
use super::json::Nesting;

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
    /// If the first of several lines is a whole array, each array is a record. Otherwise, an array at the start holds the records.
    pub(super) fn start_of(source: &FileSource) -> Self {
        let (mut lines, mut line) = (Scanner::new(source.clone(), false, Self::default()), Vec::new());
        let is_array = lines.next(&mut line) == Ok(true) && serde_json::from_slice::<Vec<serde::de::IgnoredAny>>(&line).is_ok();
        let state = if is_array && lines.next(&mut line) != Ok(false) { State::Values } else { State::Start };
        Self { state, ..Self::default() }
    }
}

#[derive(Debug)]
pub(super) struct Scanner {
    reader: BufReader<Reader>,
    is_json: bool,
    pub(super) position: ScanPosition,
    /// The line on which the last record begins, from 1.
    pub(super) line: u64,
}

impl Scanner {
    pub(super) fn new(source: FileSource, is_json: bool, position: ScanPosition) -> Self {
        let reader = BufReader::with_capacity(BUFFER_BYTES, Reader { source, offset: position.offset });
        Self { reader, is_json, position, line: 0 }
    }

    /// Replaces `record` by the next one. Returns whether there was one.
    pub(super) fn next(&mut self, record: &mut Vec<u8>) -> Result<bool, String> {
        record.clear();
        if self.is_json { self.next_value(record) } else { self.next_line(record) }
    }

    fn next_line(&mut self, record: &mut Vec<u8>) -> Result<bool, String> {
        while record.iter().all(u8::is_ascii_whitespace) {
            record.clear();
            let count =
                (&mut self.reader).take(RECORD_BYTES_MAX as u64 + 1).read_until(b'\n', record).map_err(|error| error.to_string())?;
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

    pub(super) fn peek(&mut self) -> Result<Option<u8>, String> {
        Ok(self.reader.fill_buf().map_err(|error| error.to_string())?.first().copied())
    }

    fn advance(&mut self, byte: u8) {
        self.reader.consume(1);
        self.position.offset += 1;
        self.position.lines += u64::from(byte == b'\n');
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
                (State::AfterArray, _) => return Err("there is more after the array that holds the records".to_owned()),
                (State::Start, _) => {
                    self.position.state = State::Values;
                    return Ok(true);
                }
                (State::InArray | State::Values, _) => return Ok(true),
            }
            self.advance(byte);
        }
        if self.position.state == State::InArray { Err("the array has no closing `]`".to_owned()) } else { Ok(false) }
    }

    fn next_value(&mut self, record: &mut Vec<u8>) -> Result<bool, String> {
        if !self.seek_value()? {
            return Ok(false);
        }
        let mut nesting = Nesting::default();
        while let Some(byte) = self.peek()? {
            let ends_scalar = nesting.is_outside() && !record.is_empty() && (byte.is_ascii_whitespace() || b",]".contains(&byte));
            // Leave it to the JSON parser to report a string that spans lines.
            if ends_scalar || (nesting.is_in_string && byte == b'\n') {
                break;
            }
            if record.len() == RECORD_BYTES_MAX {
                return Err(too_long());
            }
            nesting.take(byte);
            record.push(byte);
            self.advance(byte);
            if nesting.is_outside() && b"}]\"".contains(&byte) {
                break;
            }
        }
        Ok(true)
    }
}

fn too_long() -> String {
    format!("the record that begins here has no end within {} MiB", RECORD_BYTES_MAX >> 20)
}
