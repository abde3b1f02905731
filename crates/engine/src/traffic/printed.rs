//! The warnings and errors that the processes of an application have printed in the current second.

use chaos_recording::evidence::{Evidence, Observations, Source};

/// Only this many warnings are counted in a second, and after them as many errors. Counts are then
/// lower bounds.
const LINES_MAX: u32 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Printed {
    observations: Observations,
    counted: u32,
}

impl Printed {
    /// Takes what `log::warning` has found in a masked line.
    pub(crate) fn add(&mut self, warning: String, is_error: bool) {
        if self.counted < if is_error { 2 * LINES_MAX } else { LINES_MAX } {
            self.counted += 1;
            self.observations.add_warning(warning);
        }
    }

    pub(crate) fn take(&mut self, app: &str, second: i64) -> Option<Evidence> {
        self.counted = 0;
        self.observations
            .take(Source::Client(app.to_owned()), second)
    }
}
