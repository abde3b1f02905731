//! A history's file: gzip, with a line `[TIME, INPUT]` or `[TIME, INPUT, EDITS]` for each input.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;

use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use flate2::{Compression, GzBuilder, GzHeader};
use serde::Deserialize;

use super::changes::{Edit, Tables};
use crate::Input;

/// Bounds the memory for reading a damaged file.
const LINE_BYTES_MAX: u64 = 256 << 20;

/// A field of the gzip header: its ID, its length, and a 0 that becomes 1 once the file is
/// complete. A reader then need not go through a file to find that its end is missing.
const INCOMPLETE: &[u8] = b"CH\x01\x00\x00";

/// The position of that last byte, after the fixed header and the length of all fields.
const COMPLETE_AT: u64 = 10 + 2 + 4;

pub struct Writer {
    lines: BufWriter<GzEncoder<File>>,
    tables: Tables,
}

impl Writer {
    pub fn new(file: File) -> Self {
        let compressed = GzBuilder::new()
            .extra(INCOMPLETE)
            .write(file, Compression::default());
        Self {
            lines: BufWriter::with_capacity(64 << 10, compressed),
            tables: Tables::default(),
        }
    }

    pub fn write(&mut self, at_us: u64, mut input: Input) -> io::Result<()> {
        let edits = self.tables.pack(&mut input)?;
        if edits.is_empty() {
            serde_json::to_writer(&mut self.lines, &(at_us, input))?;
        } else {
            serde_json::to_writer(&mut self.lines, &(at_us, input, edits))?;
        }
        self.lines.write_all(b"\n")
    }

    /// The size of the file, without what is still buffered.
    pub fn bytes(&self) -> io::Result<u64> {
        Ok(self.lines.get_ref().get_ref().metadata()?.len())
    }

    pub fn finish(self, is_complete: bool) -> io::Result<()> {
        let file = self.lines.into_inner()?.finish()?;
        file.write_all_at(&[u8::from(is_complete)], COMPLETE_AT)
    }
}

#[derive(Deserialize)]
struct Line(u64, Input, #[serde(default)] Vec<Vec<Edit>>);

pub(super) struct Reader<R> {
    lines: BufReader<GzDecoder<R>>,
    line: Vec<u8>,
    tables: Tables,
}

impl<R: Read> Reader<R> {
    pub(super) fn new(file: R) -> Self {
        Self {
            lines: BufReader::new(GzDecoder::new(file)),
            line: Vec::new(),
            tables: Tables::default(),
        }
    }

    /// Histories before 2.0.0 do not say this.
    pub(super) fn is_known_incomplete(&self) -> bool {
        self.lines.get_ref().header().and_then(GzHeader::extra) == Some(INCOMPLETE)
    }

    pub(super) fn read(&mut self) -> io::Result<Option<(u64, Input)>> {
        self.line.clear();
        let mut limited = self.lines.by_ref().take(LINE_BYTES_MAX);
        match limited.read_until(b'\n', &mut self.line) {
            Ok(0) => Ok(None),
            Ok(_) => {
                let Line(at_us, mut input, edits) = serde_json::from_slice(&self.line)?;
                self.tables.unpack(&mut input, edits)?;
                Ok(Some((at_us, input)))
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(error) => Err(error),
        }
    }
}
