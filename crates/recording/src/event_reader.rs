//! Reads `facts.jsonl`, tolerating a last line that a killed writer left incomplete.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;

use crate::error::{RecordError, Result};
use crate::event::TimedEvent;
use crate::files::{EVENTS, EVENTS_GZIP};
use crate::join::PendingDetails;

/// The decompressed text of a run's events.
#[derive(Debug)]
pub(super) enum EventText {
    Plain(File),
    Gzip(Box<MultiGzDecoder<File>>),
}

impl Read for EventText {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(file) => file.read(buffer),
            Self::Gzip(decoder) => decoder.read(buffer),
        }
    }
}

/// Opens `facts.jsonl`, or `facts.jsonl.gz` if only that exists.
pub(super) fn open_events(folder: &Path) -> Result<(PathBuf, BufReader<EventText>)> {
    let gzip = !folder.join(EVENTS).exists() && folder.join(EVENTS_GZIP).exists();
    let path = folder.join(if gzip { EVENTS_GZIP } else { EVENTS });
    let file = File::open(&path).map_err(RecordError::io("open", &path))?;
    Ok((
        path,
        BufReader::new(if gzip {
            EventText::Gzip(Box::new(MultiGzDecoder::new(file)))
        } else {
            EventText::Plain(file)
        }),
    ))
}

/// Iterates over the events of a run, in the order in which they were written.
#[derive(Debug)]
pub struct EventReader {
    path: PathBuf,
    lines: BufReader<EventText>,
    line: usize,
    cut: bool,
    details: PendingDetails,
}

impl EventReader {
    /// Opens the event stream in a run's directory.
    ///
    /// # Errors
    /// If there is no such file, or the run has a newer format.
    pub fn open(folder: &Path) -> Result<Self> {
        super::format::check_run(folder)?;
        let (path, lines) = open_events(folder)?;
        Ok(Self {
            path,
            lines,
            line: 0,
            cut: false,
            details: PendingDetails::default(),
        })
    }

    /// Whether the last line was incomplete. Valid once all events have been read.
    pub fn was_cut(&self) -> bool {
        self.cut
    }

    fn read(&mut self) -> Result<Option<TimedEvent>> {
        let mut text = Vec::new();
        match self.lines.read_until(b'\n', &mut text) {
            Ok(0) => return Ok(None),
            Ok(_) => {}
            // The last gzip member is incomplete.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                self.cut = true;
                return Ok(None);
            }
            Err(error) => return Err(RecordError::io("read", &self.path)(error)),
        }
        self.line += 1;
        match serde_json::from_slice::<TimedEvent>(&text) {
            Ok(mut timed) => {
                self.details.complete(&mut timed.event);
                Ok(Some(timed))
            }
            Err(_) if text.last() != Some(&b'\n') => {
                self.cut = true;
                Ok(None)
            }
            Err(source) => Err(RecordError::BadEvent {
                path: self.path.clone(),
                line: self.line,
                source,
            }),
        }
    }
}

impl Iterator for EventReader {
    type Item = Result<TimedEvent>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = r#"{"time_us":5,"worker":0,"fact":"phase_started","phase":"steady"}"#;

    fn read(text: &str) -> (Vec<Result<TimedEvent>>, bool) {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(EVENTS), text).unwrap();
        let mut reader = EventReader::open(folder.path()).unwrap();
        (reader.by_ref().collect(), reader.was_cut())
    }

    #[test]
    fn complete_lines_are_read_and_a_truncated_last_one_is_skipped() {
        let (events, cut) = read(&format!("{LINE}\n{LINE}\n{}", &LINE[..20]));
        assert_eq!((events.len(), cut), (2, true));
        let (events, cut) = read(&format!("{LINE}\n"));
        assert_eq!((events.len(), cut), (1, false));
    }

    #[test]
    fn compressed_events_are_readable_after_every_flush_and_when_truncated() {
        use crate::{files::Files, folder::RunFolder};
        let folder = tempfile::tempdir().unwrap();
        let mut files = Files::create(&RunFolder::exactly(folder.path()).unwrap(), true).unwrap();
        let read = || {
            let mut reader = EventReader::open(folder.path()).unwrap();
            (
                reader.by_ref().map(Result::unwrap).count(),
                reader.was_cut(),
            )
        };
        let path = folder.path().join(EVENTS_GZIP);
        let mut sizes = Vec::new();
        for total in [1_000, 2_000] {
            for _ in 0..1_000 {
                files.write(&serde_json::from_str(LINE).unwrap()).unwrap();
            }
            files.tick().unwrap();
            assert_eq!(read(), (total, false));
            sizes.push(path.metadata().unwrap().len());
        }
        assert!(
            sizes[0] < 1_000 && !folder.path().join(EVENTS).exists(),
            "{sizes:?}"
        );
        File::options()
            .write(true)
            .open(&path)
            .unwrap()
            .set_len(sizes[0] + 12)
            .unwrap();
        assert_eq!(read(), (1_000, true));
    }

    #[test]
    fn a_broken_line_in_the_middle_is_an_error_with_its_number() {
        let (events, _) = read(&format!("{LINE}\nnonsense\n{LINE}\n"));
        assert!(
            events[1]
                .as_ref()
                .unwrap_err()
                .to_string()
                .contains("line 2: invalid event")
        );
    }
}
