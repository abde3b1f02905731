//! The warnings and errors that the processes of an application have printed in the current second.

use crate::masking::Masked;
use crate::record::evidence::{Evidence, Observations, Source};

/// Recognising a warning costs more than saving its line, so only this many lines are examined in a second. After them, as many again
/// are examined among those that the caller takes for errors. Counts are then lower bounds.
const LINES_MAX: u32 = 1_000;

/// A line's level and message are at its start.
const LINE_CHARS_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(in crate::engine) struct Printed {
    observations: Observations,
    examined: u32,
}

impl Printed {
    pub(in crate::engine) fn add(&mut self, line: &Masked, is_error: bool) {
        if self.examined < if is_error { 2 * LINES_MAX } else { LINES_MAX } {
            self.examined += 1;
            self.observations.add_line(&line.excerpt(0, LINE_CHARS_MAX));
        }
    }

    pub(in crate::engine) fn take(&mut self, app: &str, second: i64) -> Option<Evidence> {
        self.examined = 0;
        self.observations.take(Source::Client(app.to_owned()), second)
    }
}
