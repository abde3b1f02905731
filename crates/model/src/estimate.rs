//! Estimates of step durations, based on measurements with containerised nodes.

use std::ops::Add;
use std::time::Duration;

/// From the start of a container until its broker serves.
const START: Duration = Duration::from_secs(8);
const START_MAX: Duration = Duration::from_secs(60);
/// From a topic change until it is observed.
const TOPIC_CHANGE: Duration = Duration::from_secs(1);
const TOPIC_CHANGE_MAX: Duration = Duration::from_secs(30);

/// An estimated duration with its bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// The lower bound.
    pub least: Duration,
    /// The typical duration.
    pub expected: Duration,
    /// The upper bound, after which the step fails.
    pub most: Duration,
}

impl Estimate {
    /// An exactly known duration.
    pub fn exactly(length: Duration) -> Self {
        Self {
            least: length,
            expected: length,
            most: length,
        }
    }

    pub fn between(expected: Duration, most: Duration) -> Self {
        Self {
            least: Duration::ZERO,
            expected: expected.min(most),
            most,
        }
    }

    pub fn times(self, count: u32) -> Self {
        let times = |length: Duration| length.saturating_mul(count);
        Self {
            least: times(self.least),
            expected: times(self.expected),
            most: times(self.most),
        }
    }

    /// The field-wise maximum of two estimates.
    pub fn max(self, other: Self) -> Self {
        Self {
            least: self.least.max(other.least),
            expected: self.expected.max(other.expected),
            most: self.most.max(other.most),
        }
    }
}

impl Add for Estimate {
    type Output = Self;
    fn add(self, other: Self) -> Self {
        Self {
            least: self.least.saturating_add(other.least),
            expected: self.expected.saturating_add(other.expected),
            most: self.most.saturating_add(other.most),
        }
    }
}

/// How long an action takes until it is acknowledged, when the next step may fire, and until its
/// effect is observed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StepDuration {
    pub acknowledged: Estimate,
    pub observed: Estimate,
}

impl StepDuration {
    /// Acknowledged at once, and confirmed later.
    pub fn background(expected: Duration, most: Duration) -> Self {
        Self {
            acknowledged: Estimate::default(),
            observed: Estimate::between(expected, most),
        }
    }

    pub fn start() -> Self {
        Self::background(START, START_MAX)
    }

    pub fn admin_change() -> Self {
        Self::background(TOPIC_CHANGE, TOPIC_CHANGE_MAX)
    }

    pub fn both(length: Estimate) -> Self {
        Self {
            acknowledged: length,
            observed: length,
        }
    }
}
