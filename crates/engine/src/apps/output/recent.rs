//! The last lines and the last error of a process, which a report may quote. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use chaos_common::clock::Moment;
use chaos_common::masking::Masked;
use chaos_recording::apps::QUOTED_LINES;
use chaos_recording::evidence::log;

const LAST_LINES: usize = 10;
const LAST_LINE_CHARS: usize = 1_000;
/// A longer line is quoted from its message on, if that can be found.
const WHOLE_LINE_CHARS: usize = 200;

/// How runtimes and logging libraries mark an error in plain text, those closest to the message
/// first. A framework can print a hundred shutdown lines after the cause.
const ERROR_MARKERS: [&str; 5] = ["Exception: ", "Error: ", "panic: ", "ERROR", "FATAL"];

/// Errors this close together are one series, whose first usually names the cause.
const ERROR_SERIES_GAP: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(crate) struct RecentLines {
    /// Each with whether it is an error. They are shortened only when they are read.
    last: VecDeque<(Masked, bool)>,
    /// The first line of the last series of errors, and when that series ended.
    logged_error: Option<(Masked, Moment)>,
}

/// Whether a line that reports a problem can explain a crash. Many a line without a level has only
/// a word such as `failed`.
pub(super) fn marks_error(line: &str, warning: &str) -> bool {
    log::has_error_level(warning) || ERROR_MARKERS.iter().any(|marker| line.contains(marker))
}

/// An excerpt of a line. Of a long one, it starts at the word that contains `byte`, or at the
/// message if the line has fields. A log's prefix can be longer than the message.
fn excerpt(line: &Masked, byte: usize) -> Masked {
    if line.chars().count() <= WHOLE_LINE_CHARS {
        return line.excerpt(0, LAST_LINE_CHARS);
    }
    if let Some(text) = log::without_fields(line) {
        return Masked::new(&text).excerpt(0, LAST_LINE_CHARS);
    }
    let start = line[..byte].rfind(' ').map_or(0, |space| space + 1);
    line.excerpt(start, LAST_LINE_CHARS)
}

impl RecentLines {
    pub(super) fn add(&mut self, at: Moment, line: Masked, is_error: bool) {
        if is_error {
            let first = match self.logged_error.take() {
                Some((first, ended_at)) if at.since(ended_at) <= ERROR_SERIES_GAP => first,
                _ => excerpt(
                    &line,
                    ERROR_MARKERS
                        .iter()
                        .find_map(|marker| line.find(marker))
                        .unwrap_or(0),
                ),
            };
            self.logged_error = Some((first, at));
        }
        if self.last.len() == LAST_LINES {
            self.last.pop_front();
        }
        self.last.push_back((line, is_error));
    }

    pub(crate) fn last_lines(&self) -> Vec<Masked> {
        self.last.iter().map(|(line, _)| excerpt(line, 0)).collect()
    }

    pub(crate) fn logged_error(&self) -> Option<(Masked, Moment)> {
        self.logged_error.clone()
    }

    /// The error that was logged just now, if a stack trace or the like has pushed it out of the
    /// lines that a report quotes.
    pub(crate) fn hidden_error(&self, now: Moment) -> Option<Masked> {
        let (error, logged_at) = self.logged_error()?;
        let is_shown = self
            .last
            .iter()
            .rev()
            .take(QUOTED_LINES)
            .any(|(_, is_error)| *is_error);
        (!is_shown && now.since(logged_at) <= ERROR_SERIES_GAP).then_some(error)
    }
}
