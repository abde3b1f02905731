//! Replays the records of a file. Each producer repeats its own contiguous part, and holds only a small buffer.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::avro::{self, Encoder};
use super::files::FileSource;
use super::scan::{ScanPosition, Scanner, compact};
use super::{ContentError, json_problem, kcat};
use crate::kafka::wire::step_marker::STEP_HEADER;
use crate::load::id::ID_HEADER;
use crate::model::FileFormat;

/// The index holds the position of every record whose number is a multiple of this.
const INDEX_EVERY: u64 = 1_024;

#[derive(Debug, Default)]
pub(super) struct FileRecord {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Vec<u8>,
    pub(super) is_tombstone: bool,
    pub(super) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

#[derive(Debug)]
pub(super) struct Replay {
    source: FileSource,
    format: FileFormat,
    index: Vec<ScanPosition>,
    /// At least 1.
    pub(super) records: u64,
}

impl FileFormat {
    fn is_json(self) -> bool {
        matches!(self, Self::Json | Self::Kcat)
    }

    fn hint(self) -> &'static str {
        match self {
            Self::Json => "fix the record, or set `format = \"lines\"` to send each line as it is",
            Self::Kcat => "every record needs `topic`, `offset` and `payload`, as `kcat -J` prints them",
            Self::Lines | Self::Base64 => "write one value on each line",
        }
    }
}

fn detect(path: &str, source: &FileSource) -> FileFormat {
    let first = |is_json| {
        let mut record = Vec::new();
        Scanner::new(source.clone(), is_json, ScanPosition::default()).next(&mut record).map_or(Vec::new(), |_| record)
    };
    let has_json_name = [".json", ".jsonl", ".ndjson"].iter().any(|ending| path.to_ascii_lowercase().ends_with(ending));
    // An array on one line can be longer than any record.
    let is_array = Scanner::new(source.clone(), true, ScanPosition::default()).peek() == Ok(Some(b'['));
    if !has_json_name && !is_array && !matches!(first(false).trim_ascii_start().first(), Some(b'{' | b'[')) {
        return FileFormat::Lines;
    }
    if kcat::read(&first(true)).is_some() { FileFormat::Kcat } else { FileFormat::Json }
}

/// Turns `stored.value` from the file's text into the record.
fn decode(format: FileFormat, stored: &mut FileRecord) -> Result<(), String> {
    match format {
        FileFormat::Lines => {}
        FileFormat::Json => compact(&mut stored.value),
        FileFormat::Base64 => stored.value = BASE64.decode(stored.value.trim_ascii()).map_err(|_| "the line is not Base64")?,
        FileFormat::Kcat => {
            *stored = kcat::read(&stored.value).ok_or("this is not a record of a kcat dump")?;
            // The dump can be of an earlier run.
            stored.headers.retain(|(name, _)| ![ID_HEADER, STEP_HEADER].iter().any(|own| own.as_bytes() == name));
        }
    }
    Ok(())
}

fn check_json(text: &[u8]) -> Result<(), String> {
    let text = str::from_utf8(text).map_err(|_| "the record that begins here is not UTF-8")?;
    serde_json::from_str::<serde::de::IgnoredAny>(text).map(drop).map_err(|error| {
        let line = if error.line() > 1 { format!(" on its line {}", error.line()) } else { String::new() };
        format!("the record that begins here is invalid JSON: {}{line}", json_problem(&error))
    })
}

impl Replay {
    /// Checks every record.
    pub(super) fn open(path: &str, format: Option<FileFormat>, source: FileSource, avro: Option<&Encoder>) -> Result<Self, ContentError> {
        let format = format.unwrap_or_else(|| detect(path, &source));
        let mut scanner = Scanner::new(source.clone(), format.is_json(), ScanPosition::default());
        let mut replay = Self { source, format, index: Vec::new(), records: 0 };
        let mut stored = FileRecord::default();
        loop {
            let position = scanner.position;
            let found = scanner.next(&mut stored.value);
            let invalid = |hint| move |problem| ContentError::new(format!("{path}:{}", scanner.line), problem, hint);
            if !found.map_err(invalid(format.hint()))? {
                break;
            }
            let checked = if format == FileFormat::Json { check_json(&stored.value) } else { Ok(()) };
            checked.and_then(|()| decode(format, &mut stored)).map_err(invalid(format.hint()))?;
            if let Some(avro) = avro.filter(|_| !stored.is_tombstone) {
                avro.encode(&stored.value, 0, &mut Vec::new()).map_err(invalid(avro::HINT))?;
            }
            replay.index.extend(replay.records.is_multiple_of(INDEX_EVERY).then_some(position));
            replay.records += 1;
        }
        if replay.records == 0 { Err(ContentError::new(path, "the file has no records", "add at least one")) } else { Ok(replay) }
    }

    /// With more producers than records, some share one.
    pub(super) fn cursor(&self, producer: u32, producers: u32) -> ReplayCursor {
        let bound = |producer: u32| (u128::from(self.records) * u128::from(producer) / u128::from(producers)) as u64;
        ReplayCursor { part: bound(producer)..bound(producer + 1).max(bound(producer) + 1), start: None, scanner: None, left: 0 }
    }
}

#[derive(Debug)]
pub(super) struct ReplayCursor {
    part: Range<u64>,
    start: Option<ScanPosition>,
    scanner: Option<Scanner>,
    /// The number of records left in the part.
    left: u64,
}

impl ReplayCursor {
    pub(super) fn next(&mut self, replay: &Replay, stored: &mut FileRecord) -> Result<(), String> {
        let scanner = match &mut self.scanner {
            Some(scanner) if self.left > 0 => scanner,
            scanner => {
                let position = self.start.unwrap_or(replay.index[(self.part.start / INDEX_EVERY) as usize]);
                let scanner = scanner.insert(Scanner::new(replay.source.clone(), replay.format.is_json(), position));
                for _ in (0..self.part.start % INDEX_EVERY).filter(|_| self.start.is_none()) {
                    scanner.next(&mut stored.value)?;
                }
                (self.start, self.left) = (Some(scanner.position), self.part.end - self.part.start);
                scanner
            }
        };
        self.left -= 1;
        if scanner.next(&mut stored.value)? { decode(replay.format, stored) } else { Err("the file has become shorter".to_owned()) }
    }
}
