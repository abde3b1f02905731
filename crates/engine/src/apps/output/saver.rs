//! Masks the lines of a backlog, appends them to the log's file, and examines them for warnings and
//! errors.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use regex::bytes::Regex;

use super::backlog::{Batch, NextBatch};
use super::recent::{RecentLines, marks_error};
use crate::apps::verifiable;
use crate::traffic::Printed;
use chaos_common::clock::Moment;
use chaos_common::digits::counted;
use chaos_common::masking::{LOG_MODE, Masked, Masker, Skipped};
use chaos_recording::evidence::log;

/// A full file becomes `NAME.log.1` and replaces the one before, so the end of the output is always
/// kept.
pub(super) const FILE_BYTES_MAX: u64 = 4 << 20;

/// The rest of a longer line is not saved.
const SAVED_LINE_BYTES_MAX: usize = 64 << 10;

/// Finds the overdue lines that are worth saving. It is far quicker than masking and examining each
/// line.
static PROBLEM: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"ERR|WARN|FATAL|Exception: |Error: |panic: |fail: |level=(?:error|warn)|"level": ?(?:"error|"warn|[456]0,)"#;
    Regex::new(pattern).expect("the pattern is a constant")
});

/// Those lines may have this many bytes, and then a share of the overdue output, so that a flood of
/// errors cannot keep the saver behind.
const PROBLEM_BYTES: usize = 64 << 10;
const PROBLEM_SHARE: usize = 64;

/// The state of standard output or of standard error.
#[derive(Debug)]
struct StreamState {
    masker: Masker,
    /// What was left out since its last saved line.
    skipped: Skipped,
    entries: log::Entries,
}

#[derive(Debug)]
pub(super) struct Saver {
    path: PathBuf,
    file: Option<std::fs::File>,
    /// Nothing is written after it.
    pub(super) error: Option<io::Error>,
    streams: [StreamState; 2],
    /// Masked lines that are not in the file yet.
    unwritten: String,
    pub(super) lines_left_out: u64,
    /// How many of those the file has mentioned.
    lines_noted: u64,
    problem_bytes_left: usize,
    pub(super) recent: Arc<Mutex<RecentLines>>,
    printed: Option<Arc<Mutex<Printed>>>,
}

impl Saver {
    pub(super) fn new(path: PathBuf, masker: Masker, printed: Option<Arc<Mutex<Printed>>>) -> Self {
        let stream = |masker| StreamState {
            masker,
            skipped: Skipped::default(),
            entries: log::Entries::default(),
        };
        Self {
            path,
            file: None,
            error: None,
            streams: [stream(masker.clone()), stream(masker)],
            unwritten: String::new(),
            lines_left_out: 0,
            lines_noted: 0,
            problem_bytes_left: PROBLEM_BYTES,
            recent: Arc::default(),
            printed,
        }
    }

    pub(super) fn save(
        &mut self,
        NextBatch {
            batch,
            dropped,
            is_overdue,
        }: NextBatch,
    ) {
        for (stream, dropped) in self.streams.iter_mut().zip(dropped) {
            self.lines_left_out += dropped.lines();
            stream.skipped.append(dropped);
        }
        if is_overdue {
            self.save_problems(&batch);
        } else {
            let mut start = 0;
            for end in memchr::memchr_iter(b'\n', &batch.lines) {
                self.save_line(&batch, &batch.lines[start..end]);
                start = end + 1;
            }
        }
        self.flush();
    }

    pub(super) fn finish(&mut self) {
        self.note_lines_left_out();
        self.flush();
    }

    /// Saves the lines that look like warnings or errors, and leaves out the others.
    fn save_problems(&mut self, batch: &Batch) {
        self.problem_bytes_left =
            PROBLEM_BYTES.min(self.problem_bytes_left + batch.lines.len() / PROBLEM_SHARE);
        let mut rest = &batch.lines[..];
        while let Some(found) = PROBLEM.find(rest) {
            let start = memchr::memrchr(b'\n', &rest[..found.start()]).map_or(0, |end| end + 1);
            let Some(length) = memchr::memchr(b'\n', &rest[start..])
                .filter(|length| *length <= self.problem_bytes_left)
            else {
                break;
            };
            self.problem_bytes_left -= length;
            self.leave_out(batch, &rest[..start]);
            self.save_line(batch, &rest[start..start + length]);
            rest = &rest[start + length + 1..];
        }
        self.leave_out(batch, rest);
    }

    fn leave_out(&mut self, batch: &Batch, lines: &[u8]) {
        let skipped = &mut self.streams[batch.stream as usize].skipped;
        let before = skipped.lines();
        skipped.add(lines);
        self.lines_left_out += skipped.lines() - before;
    }

    fn save_line(&mut self, batch: &Batch, line: &[u8]) {
        self.note_lines_left_out();
        let stream = &mut self.streams[batch.stream as usize];
        if stream.skipped.lines() > 0 {
            stream.masker.skip(&std::mem::take(&mut stream.skipped));
            stream.entries = log::Entries::default();
        }
        let line = String::from_utf8_lossy(&line[..line.len().min(SAVED_LINE_BYTES_MAX)]);
        let masked = stream.masker.mask(line.trim_end_matches('\r'));
        self.unwritten.push_str(&masked);
        self.unwritten.push('\n');
        if masked.trim().is_empty() || verifiable::is_event(&line) {
            return;
        }
        if let Some(entry) = stream.entries.add(masked) {
            self.examine(batch.at, entry);
        }
    }

    fn examine(&self, at: Moment, entry: Masked) {
        let mut is_error = false;
        if let Some(warning) = log::warning(&entry) {
            is_error = marks_error(&entry, &warning);
            if let Some(printed) = &self.printed {
                printed.lock().add(warning, is_error);
            }
        }
        self.recent.lock().add(at, entry, is_error);
    }

    fn note_lines_left_out(&mut self) {
        let count = self.lines_left_out - self.lines_noted;
        if count > 0 {
            let lines = counted(count as usize, "line");
            self.unwritten.push_str(&format!(
                "chaos: left out {lines}, because the output came faster than it could be saved\n"
            ));
            self.lines_noted = self.lines_left_out;
        }
    }

    /// Creates the file, even if there is nothing to write.
    pub(super) fn flush(&mut self) {
        if self.error.is_none() && (self.file.is_none() || !self.unwritten.is_empty()) {
            self.error = self.append().err();
        }
        self.unwritten.clear();
    }

    fn append(&mut self) -> io::Result<()> {
        if let Some(file) = &self.file
            && file.metadata()?.len() + self.unwritten.len() as u64 > FILE_BYTES_MAX
        {
            self.file = None;
            std::fs::rename(&self.path, self.path.with_extension("log.1"))?;
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(
                OpenOptions::new()
                    .create(true)
                    .append(true)
                    .mode(LOG_MODE)
                    .open(&self.path)?,
            ),
        };
        file.write_all(self.unwritten.as_bytes())
    }
}
