//! `facts.jsonl`: the event stream, from which all other files can be regenerated.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use crate::error::{RecordError, Result};
use crate::event::{Event, TimedEvent};
use crate::format::FORMAT;
use chaos_common::gzip;

/// The size limit: days of an ordinary run, and still small enough to read back.
const BYTES_MAX: u64 = 16 << 30;

/// A line of the file. Only `run_started`, the first, names the format.
#[derive(serde::Serialize)]
struct Line<'a> {
    #[serde(flatten)]
    stamped: &'a TimedEvent,
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<u32>,
}

/// With `gzip`, each write becomes a complete gzip member, so the file of a killed run is still
/// valid.
#[derive(Debug)]
struct Destination {
    file: File,
    gzip: bool,
}

impl Write for Destination {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        if !self.gzip {
            return self.file.write(lines);
        }
        let mut member = Vec::new();
        gzip::append_member(lines, 3, &mut member)?;
        self.file.write_all(&member)?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[derive(Debug)]
pub(super) struct EventsFile {
    path: PathBuf,
    writer: BufWriter<Destination>,
    /// A reusable buffer for the current line.
    line: Vec<u8>,
    /// Bytes left before the size limit.
    bytes_left: u64,
}

impl EventsFile {
    pub(super) fn create(path: PathBuf, gzip: bool) -> Result<Self> {
        let file = File::create(&path).map_err(RecordError::io("create", &path))?;
        Ok(Self {
            path,
            writer: BufWriter::with_capacity(256 * 1024, Destination { file, gzip }),
            line: Vec::new(),
            bytes_left: BYTES_MAX,
        })
    }

    pub(super) fn write(&mut self, timed: &TimedEvent) -> Result<()> {
        self.line.clear();
        let line = Line {
            stamped: timed,
            format: matches!(timed.event, Event::RunStarted(_)).then_some(FORMAT),
        };
        serde_json::to_writer(&mut self.line, &line).map_err(|source| RecordError::Json {
            path: self.path.clone(),
            source,
        })?;
        self.line.push(b'\n');
        self.bytes_left = self
            .bytes_left
            .checked_sub(self.line.len() as u64)
            .ok_or_else(|| RecordError::TooLong {
                path: self.path.clone(),
                bytes_max: BYTES_MAX,
            })?;
        self.writer
            .write_all(&self.line)
            .map_err(RecordError::io("write", &self.path))
    }

    pub(super) fn flush(&mut self) -> Result<()> {
        self.writer
            .flush()
            .map_err(RecordError::io("write", &self.path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_exceeds_the_size_limit_is_not_written_at_all() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("facts.jsonl");
        let mut file = EventsFile::create(path.clone(), false).unwrap();
        let event = TimedEvent {
            time_us: 1,
            worker: 0,
            event: Event::EventsLost { count: 7 },
        };
        file.bytes_left = 120;
        file.write(&event).unwrap();
        let error = std::iter::repeat_with(|| file.write(&event))
            .take(120)
            .find_map(Result::err)
            .unwrap();
        assert!(
            error.to_string().contains("reached the size limit"),
            "{error}"
        );
        file.flush().unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(
            text.len() <= 120 && text.ends_with('\n') && text.lines().count() > 1,
            "{text}"
        );
    }
}
