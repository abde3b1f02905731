//! Replays the records of a file. Each producer repeats its own contiguous part.
//!
//! The records of a small file are decoded once, and shared. With a larger one, each producer holds
//! only a small buffer.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::console::Line;
use super::files::FileSource;
use super::json::compact;
use super::kcat::Dump;
use super::layout::Layout;
use super::scan::{ScanPosition, Scanner};
use super::{ContentError, json_problem};
use crate::id::ID_HEADER;
use chaos_kafka::wire::step_marker::STEP_HEADER;
use chaos_model::FileFormat;

/// The index holds the position of every record whose number is a multiple of this.
const INDEX_EVERY: u64 = 1_024;

/// The memory for the decoded records of one producer group.
const DECODED_BYTES_MAX: usize = 32 << 20;

/// Decoded records are fetched into the processor's cache in groups of this size, each up to
/// [`READ_AHEAD_BYTES`].
const READ_AHEAD_RECORDS: usize = 32;
const READ_AHEAD_BYTES: usize = 2_048;
const CACHE_LINE_BYTES: usize = 64;

const NOT_FROM_KCAT: &str = "this is not a record of a kcat dump";

#[derive(Clone, Debug, Default)]
pub(super) struct FileRecord {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Vec<u8>,
    pub(super) is_tombstone: bool,
    pub(super) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl FileRecord {
    /// An estimate, with the overhead of its allocations.
    fn memory_bytes(&self) -> usize {
        let headers = self
            .headers
            .iter()
            .flat_map(|(name, value)| std::iter::once(name).chain(value));
        size_of::<Self>()
            + self
                .key
                .iter()
                .chain([&self.value])
                .chain(headers)
                .map(|part| part.len() + 48)
                .sum::<usize>()
    }
}

#[derive(Debug)]
pub(super) struct Replay {
    /// All records with the CRC-32C of their values, or none if they need more than
    /// [`DECODED_BYTES_MAX`].
    pub(super) decoded: Vec<(FileRecord, u32)>,
    source: FileSource,
    pub(super) layout: Layout,
    index: Vec<ScanPosition>,
    /// At least 1.
    pub(super) records: u64,
    /// Of the text of one record.
    pub(super) bytes_max: usize,
    /// Of all values, as they are sent without a schema.
    pub(super) value_bytes: u64,
}

fn hint(format: FileFormat) -> &'static str {
    match format {
        FileFormat::Json => {
            "fix the record, or set `format = \"lines\"` to send each line as it is"
        }
        FileFormat::Kcat => {
            "use the output of `kcat -J`, or set `format = \"json\"` to send each record whole"
        }
        FileFormat::Console => {
            "remove what is not a record, dump values that span lines with `kcat -J`, or set \
                 `format = \"lines\"`"
        }
        FileFormat::Csv => "fix the row, or set `format = \"lines\"` to send each line as it is",
        FileFormat::Lines | FileFormat::Base64 => "write one value on each line",
    }
}

/// Turns `stored.value` from the file's text into the record.
fn decode(format: FileFormat, stored: &mut FileRecord) -> Result<(), String> {
    match format {
        FileFormat::Lines | FileFormat::Csv => {}
        FileFormat::Json => compact(&mut stored.value),
        FileFormat::Base64 => {
            stored.value = BASE64
                .decode(stored.value.trim_ascii())
                .map_err(|_| "the line is not Base64")?;
        }
        FileFormat::Kcat => *stored = Dump::parse(&stored.value).ok_or(NOT_FROM_KCAT)?.record()?,
        FileFormat::Console => {
            *stored = Line::parse(&stored.value)
                .ok_or("this line of a console consumer's dump has no tab after a key")?
                .record();
        }
    }
    // A dump can be of an earlier run.
    stored.headers.retain(|(name, _)| {
        ![ID_HEADER, STEP_HEADER]
            .iter()
            .any(|reserved| reserved.as_bytes() == name)
    });
    Ok(())
}

fn check_json(text: &[u8]) -> Result<(), String> {
    let text = str::from_utf8(text).map_err(|_| "the record that begins here is not UTF-8")?;
    serde_json::from_str::<serde::de::IgnoredAny>(text)
        .map(drop)
        .map_err(|error| {
            let line = if error.line() > 1 {
                format!(" on its line {}", error.line())
            } else {
                String::new()
            };
            format!(
                "the record that begins here is invalid JSON: {}{line}",
                json_problem(&error)
            )
        })
}

impl Replay {
    /// Checks every record.
    pub(super) fn open(
        path: &str,
        stated: Option<FileFormat>,
        source: FileSource,
    ) -> Result<Self, ContentError> {
        let layout = Layout::of(path, stated, &source)?;
        let format = layout.format;
        let mut index = Vec::new();
        let mut records = 0_u64;
        let mut bytes_max = 0;
        let mut value_bytes = 0;
        let mut decoded = Vec::new();
        let mut decoded_bytes = 0;
        let replay = Self {
            decoded: Vec::new(),
            source,
            layout,
            index: Vec::new(),
            records,
            bytes_max,
            value_bytes,
        };
        replay.scan(path, hint(format), |position, stored| {
            match format {
                FileFormat::Json => check_json(&stored.value)?,
                FileFormat::Kcat if stated.is_none() => {
                    _ = Dump::parse(&stored.value)
                        .filter(Dump::is_from_kcat)
                        .ok_or(NOT_FROM_KCAT)?;
                }
                _ => {}
            }
            if records.is_multiple_of(INDEX_EVERY) {
                index.push(position);
            }
            records += 1;
            bytes_max = bytes_max.max(stored.value.len());
            decode(format, stored)?;
            value_bytes += stored.value.len() as u64;
            decoded_bytes += stored.memory_bytes();
            if decoded_bytes <= DECODED_BYTES_MAX {
                decoded.push((stored.clone(), crc32c::crc32c(&stored.value)));
            } else {
                decoded = Vec::new();
            }
            Ok(())
        })?;
        if records == 0 {
            Err(ContentError::new(
                path,
                "the file has no records",
                "add at least one",
            ))
        } else {
            Ok(Self {
                decoded,
                index,
                records,
                bytes_max,
                value_bytes,
                ..replay
            })
        }
    }

    /// Calls `check` with each value that is not a tombstone.
    pub(super) fn check_values(
        &self,
        path: &str,
        hint: &'static str,
        mut check: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<(), ContentError> {
        self.scan(path, hint, |_, stored| {
            decode(self.layout.format, stored).and_then(|()| {
                if stored.is_tombstone {
                    Ok(())
                } else {
                    check(&stored.value)
                }
            })
        })
    }

    /// Calls `visit` with the text of each record. An error gets the line of its record.
    fn scan(
        &self,
        path: &str,
        hint: &'static str,
        mut visit: impl FnMut(ScanPosition, &mut FileRecord) -> Result<(), String>,
    ) -> Result<(), ContentError> {
        let mut scanner = Scanner::new(
            self.source.clone(),
            self.layout.framing.clone(),
            self.layout.start,
        );
        let mut stored = FileRecord::default();
        loop {
            let position = scanner.position;
            let found = scanner.next(&mut stored.value);
            let invalid =
                |problem| ContentError::new(format!("{path}:{}", scanner.line), problem, hint);
            if !found.map_err(invalid)? {
                return Ok(());
            }
            chaos_common::bounded::allow_record(stored.value.len());
            visit(position, &mut stored).map_err(invalid)?;
        }
    }

    /// With more producers than records, some share one.
    pub(super) fn cursor(&self, producer: u32, producers: u32) -> ReplayCursor {
        let bound = |producer: u32| {
            (u128::from(self.records) * u128::from(producer) / u128::from(producers)) as u64
        };
        ReplayCursor {
            part: bound(producer)..bound(producer + 1).max(bound(producer) + 1),
            start: None,
            scanner: None,
            left: 0,
            decoded_at: None,
        }
    }
}

#[derive(Debug)]
pub(super) struct ReplayCursor {
    part: Range<u64>,
    start: Option<ScanPosition>,
    scanner: Option<Scanner>,
    /// The number of records left in the part.
    left: u64,
    /// The position of the latest record in [`Replay::decoded`].
    pub(super) decoded_at: Option<usize>,
}

/// One record at a time would wait for the memory each time. These reads are independent, so their
/// waits overlap.
fn read_ahead(records: &[(FileRecord, u32)]) {
    let mut sum = 0;
    for (FileRecord { value, .. }, _) in records {
        for line in value[..value.len().min(READ_AHEAD_BYTES)].chunks(CACHE_LINE_BYTES) {
            sum ^= line[0];
        }
    }
    std::hint::black_box(sum);
}

impl ReplayCursor {
    /// Moves to the next record. Unless that is decoded already, it is read into `stored`.
    pub(super) fn next(&mut self, replay: &Replay, stored: &mut FileRecord) -> Result<(), String> {
        if !replay.decoded.is_empty() {
            self.left = self
                .left
                .checked_sub(1)
                .unwrap_or(self.part.end - self.part.start - 1);
            let at = (self.part.end - 1 - self.left) as usize;
            let end = self.part.end as usize;
            if at.is_multiple_of(READ_AHEAD_RECORDS) {
                read_ahead(&replay.decoded[at..end.min(at + READ_AHEAD_RECORDS)]);
            }
            self.decoded_at = Some(at);
            return Ok(());
        }
        let scanner = match &mut self.scanner {
            Some(scanner) if self.left > 0 => scanner,
            scanner => {
                let position = self
                    .start
                    .unwrap_or(replay.index[(self.part.start / INDEX_EVERY) as usize]);
                let scanner = scanner.insert(Scanner::new(
                    replay.source.clone(),
                    replay.layout.framing.clone(),
                    position,
                ));
                if self.start.is_none() {
                    for _ in 0..self.part.start % INDEX_EVERY {
                        scanner.next(&mut stored.value)?;
                    }
                }
                self.start = Some(scanner.position);
                self.left = self.part.end - self.part.start;
                scanner
            }
        };
        self.left -= 1;
        if scanner.next(&mut stored.value)? {
            decode(replay.layout.format, stored)
        } else {
            Err("the file has become shorter".to_owned())
        }
    }
}
