//! Gives an application that starts slowly a longer warm-up in every trial.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The phases of the clean run, in seconds. Its recovery covers two commits at the usual interval.
pub(super) const CLEAN_PHASES: (u64, u64, u64) = (1, 1, 11);
const CLEAN_SECONDS: u64 = CLEAN_PHASES.0 + CLEAN_PHASES.1 + CLEAN_PHASES.2;

/// The extra warm-up of an application that has not begun to work in the first clean run.
const LONGEST_SECONDS: u64 = 60;

/// When the application of a trial began to work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FirstWork {
    /// This many seconds after the start of the warm-up.
    After(u64),
    /// It was still running at the end.
    NotYet,
    /// It exited or did not start, so more time would not help.
    #[default]
    Never,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct StartUp {
    /// Added to the warm-up of each trial.
    pub(super) seconds: u64,
    /// The time that the hunt had left when the clean run began.
    #[serde(skip)]
    pub(super) remaining: Duration,
}

impl StartUp {
    /// Learns from a clean run. Returns whether to repeat it: the start took more than half of it,
    /// and the hunt has the time.
    pub(super) fn needs_repeat(&mut self, first_work: FirstWork) -> bool {
        let needed = match first_work {
            FirstWork::After(seconds) if self.seconds > 0 || seconds > CLEAN_SECONDS / 2 => seconds,
            FirstWork::NotYet => LONGEST_SECONDS,
            FirstWork::After(_) | FirstWork::Never => return false,
        };
        let has_time = self.remaining > Duration::from_secs(2 * (needed + CLEAN_SECONDS));
        let is_repeated = has_time && needed > self.seconds + CLEAN_SECONDS / 2;
        if is_repeated || first_work != FirstWork::NotYet {
            self.seconds = needed;
        } else {
            // No start was seen, so a longer warm-up does not help.
            self.seconds = 0;
        }
        is_repeated
    }
}
