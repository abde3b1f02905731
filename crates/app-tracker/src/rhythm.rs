//! How long an application usually takes for its next step: a commit, a Fetch request or a write.
//! Pure.

use std::time::Duration;

use super::timing::RESOLUTION;

/// With fewer intervals, the longest one may still be well below the application's own.
const SAMPLES_MIN: u32 = 8;
/// This many waits can be the rest of an interval that began before there was input.
const PARTIAL_INTERVALS: u32 = 2;
/// An interval can exceed the application's usual one by half before it is a stall: timers drift,
/// and batches vary.
const SLACK: f64 = 1.5;
/// Waits that add up to less belong to a single burst.
const REGULAR_FOR: Duration = RESOLUTION;
/// Scheduling and polling can add this to any wait.
const JITTER: Duration = RESOLUTION;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rhythm {
    /// The first wait. It counts even if it was disturbed: a slow application may never have an
    /// undisturbed one.
    first: Option<Duration>,
    samples: u32,
    total: Duration,
    /// The longest undisturbed wait and the second longest.
    top: [Duration; 2],
    /// The longest interval that its timer may have, if that began before there was input.
    longest_possible: Duration,
    /// The same, if it began before the application had joined its group. The first whole intervals
    /// overrule it.
    from_start_up: Duration,
}

impl Rhythm {
    pub(super) fn learn(&mut self, wait: Duration, is_undisturbed: bool) {
        if self.first.is_none() {
            self.first = Some(wait);
        } else if is_undisturbed {
            self.samples = self.samples.saturating_add(1);
            self.total += wait;
            self.top = [
                self.top[0].max(wait),
                self.top[1].max(wait.min(self.top[0])),
            ];
        }
    }

    pub(super) fn learn_possible(&mut self, from_first_fetch: Duration, from_start_up: Duration) {
        self.longest_possible = from_first_fetch;
        self.from_start_up = from_start_up;
    }

    pub(super) fn has_begun(&self) -> bool {
        self.first.is_some()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.samples >= SAMPLES_MIN
    }

    /// Whether the waits are regular. A single burst is not, even with one long wait.
    pub(super) fn is_regular(&self) -> bool {
        self.is_settled() && self.total.saturating_sub(self.top[0]) >= REGULAR_FOR
    }

    /// The longest wait that is not a stall. A long wait that occurred once is a stall; one that
    /// recurs is normal for the application. `assumed` is the minimum interval while there are few
    /// samples.
    pub(super) fn allowed(&self, assumed: Duration) -> Duration {
        let usual = if self.is_settled() {
            self.top[1]
        } else if self.samples < PARTIAL_INTERVALS {
            self.longest().max(self.from_start_up).max(assumed)
        } else {
            self.first.unwrap_or_default().max(self.top[0]).max(assumed)
        };
        usual.mul_f64(SLACK) + JITTER
    }

    /// The mean of the undisturbed waits, or the first wait if there is no other.
    pub(super) fn mean(&self) -> Duration {
        self.total
            .checked_div(self.samples)
            .or(self.first)
            .unwrap_or_default()
    }

    /// The longest wait that the application has ended by itself.
    pub(super) fn longest(&self) -> Duration {
        self.first
            .unwrap_or_default()
            .max(self.top[0])
            .max(self.longest_possible)
    }
}
