//! Splits a member's output into events with times on our clock, and keeps its last lines for a
//! failure report. Pure.

use std::collections::VecDeque;

use chaos_common::clock::Moment;
use chaos_common::masking::{Masked, Masker};
use chaos_member::launch::SIGNAL_CONFIRMED;
use chaos_member::protocol::{Line, MemberEvent};

const LINE_BYTES_MAX: usize = 8 << 20;
const KEPT_LINES: usize = 10;
const KEPT_CHARS: usize = 200;

/// A secret must be whole when it is masked.
const MASKED_BYTES: usize = 8 << 10;

#[derive(Debug, Default)]
pub(super) struct OutputParser {
    line: Vec<u8>,
    last_line: Vec<u8>,
    error_line: Vec<u8>,
    errors: VecDeque<Masked>,
    masker: Masker,
    /// The smallest difference between a line's arrival and its timestamp.
    clock_offset_us: Option<i64>,
}

impl OutputParser {
    pub(super) fn new(masker: Masker) -> Self {
        Self {
            masker,
            ..Self::default()
        }
    }

    fn printable(&self, line: &[u8]) -> Masked {
        self.masker
            .clone()
            .mask(String::from_utf8_lossy(&line[..line.len().min(MASKED_BYTES)]).trim())
            .excerpt(0, KEPT_CHARS)
    }

    /// Calls `each` for every complete line. An invalid line does not affect the following ones;
    /// the first is returned as the error.
    pub(super) fn events(
        &mut self,
        now: Moment,
        bytes: &[u8],
        mut each: impl FnMut(Moment, MemberEvent),
    ) -> Result<(), String> {
        let mut result = Ok(());
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(chunk);
            let parsed = match self.line.trim_ascii() {
                _ if self.line.len() > LINE_BYTES_MAX => {
                    Err(format!("longer than {} MiB", LINE_BYTES_MAX >> 20))
                }
                text if text.is_empty() || !chunk.ends_with(b"\n") => continue,
                text => Line::parse(text),
            };
            match parsed {
                Ok(Line { event, clock_us }) => each(
                    clock_us.map_or(now, |clock_us| self.moment(now, clock_us)),
                    event,
                ),
                Err(reason) => {
                    result = result.and(Err(format!(
                        "wrote an invalid line ({}): {}",
                        self.printable(reason.as_bytes()),
                        self.printable(&self.line)
                    )));
                }
            }
            std::mem::swap(&mut self.line, &mut self.last_line);
            self.line.clear();
        }
        result
    }

    fn moment(&mut self, now: Moment, clock_us: i64) -> Moment {
        let offset_us =
            (now.0.cast_signed() - clock_us).min(self.clock_offset_us.unwrap_or(i64::MAX));
        self.clock_offset_us = Some(offset_us);
        Moment((clock_us + offset_us).max(0).unsigned_abs())
    }

    /// Takes standard error. Returns whether it confirms a signal.
    pub(super) fn errors(&mut self, bytes: &[u8]) -> bool {
        let mut is_confirmed = false;
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            // The JVM may have been stopped in the middle of a line.
            if chunk.trim_ascii_end().ends_with(SIGNAL_CONFIRMED) {
                is_confirmed = true;
                continue;
            }
            self.error_line.extend(
                chunk
                    .iter()
                    .take(MASKED_BYTES.saturating_sub(self.error_line.len())),
            );
            if chunk.ends_with(b"\n") {
                let line = std::mem::take(&mut self.error_line);
                self.errors.push_back(self.printable(&line));
                self.errors
                    .drain(..self.errors.len().saturating_sub(KEPT_LINES));
            }
        }
        is_confirmed
    }

    pub(super) fn has_partial_line(&self) -> bool {
        !self.line.trim_ascii().is_empty()
    }

    /// The end of standard output, then that of standard error.
    pub(super) fn last_lines(&self) -> Vec<Masked> {
        let lines = [self.printable(&self.last_line), self.printable(&self.line)]
            .into_iter()
            .chain(self.errors.clone());
        lines
            .chain([self.printable(&self.error_line)])
            .filter(|line| !line.is_empty())
            .collect()
    }
}
