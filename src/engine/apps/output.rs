//! Saves what a process prints, with a size limit, and masks each line before it is saved or anything is derived from it.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::clock::Moment;
use crate::cluster::guest::GuestOutput;
use crate::engine::recorder::lock;
use crate::engine::traffic::Printed;
use crate::masking::{LOG_MODE, Masked, Masker};
use crate::record::apps::QUOTED_LINES;
use crate::record::evidence::log;

/// A full file becomes `NAME.log.1` and replaces the one before, so the end of the output is always kept.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The rest of a longer line is dropped.
const LINE_BYTES_MAX: usize = 64 << 10;

const LAST_LINES: usize = 10;
const LAST_LINE_CHARS: usize = 200;

/// How common logging libraries and runtimes mark an error, those closest to the message first. A framework can print a hundred shutdown
/// lines after the cause.
const ERROR_MARKERS: [&str; 7] = ["Exception: ", "Error: ", "panic: ", "ERROR", "FATAL", "level=error", "\"level\":\"error\""];

/// Errors this close together are one series, whose first usually names the cause.
const ERROR_SERIES_GAP: Duration = Duration::from_secs(5);

/// Where a line marks an error. A marker also occurs in the source lines of a stack trace, and in lines of a lower level.
fn error_marker(line: &str) -> Option<usize> {
    ERROR_MARKERS.iter().find_map(|marker| line.find(marker)).filter(|_| log::warning(line).is_some())
}

/// An excerpt of a line. In a long line it starts at the word that contains `byte`, because a log prefix can be longer than the message.
fn excerpt(line: &Masked, byte: usize) -> Masked {
    let start = line[..byte].rfind(' ').filter(|_| line.chars().count() > LAST_LINE_CHARS).map_or(0, |space| space + 1);
    line.excerpt(start, LAST_LINE_CHARS)
}

#[derive(Debug)]
pub(in crate::engine) struct OutputLog {
    path: PathBuf,
    file: Option<File>,
    error: Option<io::Error>,
    /// This and the next are of standard output and standard error.
    maskers: [Masker; 2],
    partial: [Vec<u8>; 2],
    /// The lines that a report may quote. They are shortened only when they are read.
    last: VecDeque<Masked>,
    /// The first line of the last series of errors, and when that series ended.
    logged_error: Option<(Masked, Moment)>,
    written_at: Moment,
    /// Gets each line of an application.
    pub(in crate::engine) printed: Option<Arc<Mutex<Printed>>>,
}

impl OutputLog {
    pub(in crate::engine) fn new(path: PathBuf, masker: Masker) -> Self {
        let mut this = Self {
            path,
            file: None,
            error: None,
            maskers: [masker.clone(), masker],
            partial: Default::default(),
            last: VecDeque::new(),
            logged_error: None,
            written_at: Moment(0),
            printed: None,
        };
        this.save("");
        this
    }

    /// Calls `on_line` for each complete line of standard output.
    pub(in crate::engine) fn write(&mut self, at: Moment, chunk: &GuestOutput, mut on_line: impl FnMut(&str)) {
        self.written_at = at;
        let (stream, bytes) = match chunk {
            GuestOutput::Out(bytes) => (0, bytes),
            GuestOutput::Err(bytes) => (1, bytes),
        };
        let mut text = String::new();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let partial = &mut self.partial[stream];
            partial.extend_from_slice(&part[..part.len().min(LINE_BYTES_MAX - partial.len())]);
            if part.ends_with(b"\n") {
                let bytes = std::mem::take(partial);
                let line = String::from_utf8_lossy(&bytes);
                if stream == 0 {
                    on_line(&line);
                }
                self.process_line(stream, &line, &mut text);
            }
        }
        self.save(&text);
    }

    /// Adds a line of chaos's own.
    pub(in crate::engine) fn note(&mut self, line: &str) {
        let mut text = String::new();
        self.process_line(1, line, &mut text);
        self.save(&text);
    }

    pub(in crate::engine) fn last_lines(&self) -> Vec<Masked> {
        self.last.iter().map(|line| line.excerpt(0, LAST_LINE_CHARS)).collect()
    }

    pub(in crate::engine) fn logged_error(&self) -> Option<(Masked, Moment)> {
        self.logged_error.clone()
    }

    /// The error that was logged just now, if a stack trace or the like has pushed it out of the lines that a report quotes.
    pub(in crate::engine) fn hidden_error(&self, now: Moment) -> Option<Masked> {
        let is_shown = self.last_lines().iter().rev().take(QUOTED_LINES).any(|line| error_marker(line).is_some());
        self.logged_error().filter(|(_, at)| !is_shown && now.since(*at) <= ERROR_SERIES_GAP).map(|(line, _)| line)
    }

    /// Returns the last lines.
    pub(in crate::engine) fn finish(mut self) -> Vec<Masked> {
        let mut text = String::new();
        for (stream, partial) in std::mem::take(&mut self.partial).iter().enumerate().filter(|(_, partial)| !partial.is_empty()) {
            self.process_line(stream, &String::from_utf8_lossy(partial), &mut text);
        }
        self.save(&text);
        let incomplete = self.error.as_ref().map(|error| Masked::new(&format!("chaos: the saved output is incomplete: {error}")));
        self.last_lines().into_iter().chain(incomplete).collect()
    }

    /// Appends the masked line to `to_save`.
    fn process_line(&mut self, stream: usize, line: &str, to_save: &mut String) {
        let line = line.trim_end_matches(['\r', '\n']);
        let masked = self.maskers[stream].mask(line);
        to_save.push_str(&masked);
        to_save.push('\n');
        if !masked.trim().is_empty() && !super::verifiable::is_event(line) {
            let mark = error_marker(&masked);
            if let Some(printed) = &self.printed {
                lock(printed).add(&masked, mark.is_some());
            }
            if let Some(mark) = mark {
                let first = self.logged_error.take().filter(|(_, at)| self.written_at.since(*at) <= ERROR_SERIES_GAP).map(|(line, _)| line);
                self.logged_error = Some((first.unwrap_or_else(|| excerpt(&masked, mark)), self.written_at));
            }
            self.last.push_back(masked);
            self.last.drain(..self.last.len().saturating_sub(LAST_LINES));
        }
    }

    fn save(&mut self, text: &str) {
        if self.error.is_none() {
            self.error = self.append(text).err();
        }
    }

    fn append(&mut self, text: &str) -> io::Result<()> {
        if self.file.as_ref().map(File::metadata).transpose()?.is_some_and(|file| file.len() + text.len() as u64 > FILE_BYTES_MAX) {
            self.file = None;
            std::fs::rename(&self.path, self.path.with_extension("log.1"))?;
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(OpenOptions::new().create(true).append(true).mode(LOG_MODE).open(&self.path)?),
        };
        file.write_all(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn the_first_line_of_the_last_series_of_errors_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let mut output = OutputLog::new(folder.path().join("app-0.log"), Masker::default());
        for (second, line) in [(1, "ERROR at start-up\n"), (20, "ERROR fenced\n"), (21, "state is ERROR\n"), (40, "INFO closed\n")] {
            output.write(Moment(second * 1_000_000), &GuestOutput::Err(line.into()), |_| {});
        }
        assert_eq!(output.logged_error(), Some(("ERROR fenced".into(), Moment(21_000_000))));
        let long = format!("{} ERROR due to a.FencedException: old epoch\n", "é".repeat(300));
        output.write(Moment(60_000_000), &GuestOutput::Err(long.into()), |_| {});
        assert_eq!(output.logged_error().unwrap().0, "a.FencedException: old epoch");
    }

    #[test]
    fn a_recent_error_is_quoted_in_place_of_the_end_of_its_stack_trace() {
        let folder = tempfile::tempdir().unwrap();
        let hidden = |text: &'static str, second: u64| {
            let mut output = OutputLog::new(folder.path().join("app-0.log"), Masker::default());
            output.write(Moment(0), &GuestOutput::Err(text.into()), |_| {});
            output.hidden_error(Moment(second * 1_000_000))
        };
        let node = "TypeError: no group\n    at run (a.js:1)\n  code: 22\n}\n";
        assert_eq!([hidden(node, 1), hidden(node, 60)], [Some("TypeError: no group".into()), None]);
        assert_eq!(hidden("ERROR retrying\nTraceback\n  File a.py\n    run()\nKeyError: 1\n", 1), None);
        let source = "INFO state ERROR ended\n    if code == UNKNOWN_SERVER_ERROR:\nKeyError: 1\nINFO a\nINFO b\nINFO c\n";
        assert_eq!(hidden(source, 1), Some("KeyError: 1".into()));
    }

    #[test]
    fn warnings_become_evidence_without_secrets_and_a_flood_hides_no_error() {
        let folder = tempfile::tempdir().unwrap();
        let mut output = OutputLog::new(folder.path().join("app-0.log"), Masker::new(["hunter2"]));
        let printed = Arc::clone(output.printed.insert(Arc::default()));
        let mut second = |text: String| {
            output.write(Moment(0), &GuestOutput::Out(text.into()), |_| {});
            let observations = lock(&printed).take("app", 0).into_iter().flat_map(|evidence| evidence.observations);
            Vec::from_iter(observations.map(|one| (one.count, one.text)))
        };
        assert_eq!(second(format!("{}ERROR fenced\n", "INFO sent\n".repeat(5_000))), [(1, "ERROR fenced".into())]);
        assert_eq!(second("WARN tried hunter2\n".repeat(5_000)), [(1_000, "WARN tried ********".into())]);
        assert_eq!(second("INFO sent\n".to_owned()), []);
    }

    #[test]
    fn the_file_of_an_application_is_masked_across_chunks_and_lines() {
        let folder = tempfile::tempdir().unwrap();
        let (path, printed) = (folder.path().join("app-0.log"), Arc::default());
        let mut output = OutputLog::new(path.clone(), Masker::default());
        output.printed = Some(Arc::clone(&printed));
        for chunk in ["ERROR password=made-", "up\nProperty: db.password\n", "Value: made-up\n"] {
            output.write(Moment(0), &GuestOutput::Err(chunk.into()), |_| {});
            output.write(Moment(0), &GuestOutput::Out("tick\n".into()), |_| {});
        }
        let derived = format!("{:?} {:?} {:?}", lock(&printed).take("app", 0), output.logged_error(), output.finish());
        assert!(derived.contains("ERROR password") && !derived.contains("made"), "{derived}");
        let saved = "tick\nERROR password=********\nProperty: db.password\ntick\nValue: ********\ntick\n";
        assert_eq!(std::fs::read_to_string(path).unwrap(), saved);
    }

    #[test]
    fn output_is_bounded_masked_private_and_keeps_its_end() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("app-0.log");
        let mut output = OutputLog::new(path.clone(), Masker::new(["hunter2"]));
        let mut lines = 0;
        let noise = GuestOutput::Out(format!("{}\n", "x".repeat(100_000)).into());
        (0..200).for_each(|_| output.write(Moment(0), &noise, |_| lines += 1));
        for chunk in ["\x1b[31mpassword hun", "ter2\x07\r\nno line end"] {
            output.write(Moment(0), &GuestOutput::Err(chunk.into()), |_| lines += 1);
        }
        let last = output.finish();
        assert_eq!((lines, last.len(), &last[8..]), (200, 10, &["password ********".into(), "no line end".into()][..]));
        assert!(std::fs::read_to_string(&path).unwrap().ends_with("password ********\nno line end\n"));
        let sizes: Vec<u64> = std::fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).collect();
        assert!(sizes.len() == 2 && sizes.iter().all(|size| *size <= FILE_BYTES_MAX), "{sizes:?}");
        for file in [path.with_extension("log.1"), path] {
            assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
        }
    }
}
