//! How long steps take, estimated from what nodes in containers were seen to take.

use std::ops::Add;
use std::time::Duration;

/// From the start of a container until its broker serves.
const START: Duration = Duration::from_secs(8);
/// The longest start that is waited for.
const START_MOST: Duration = Duration::from_secs(60);
/// A change of a topic, until it is observed.
const TOPIC_CHANGE: Duration = Duration::from_secs(1);
const TOPIC_CHANGE_MOST: Duration = Duration::from_secs(30);

/// A length of time that is only partly known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// It cannot be shorter.
    pub least: Duration,
    /// What it will be about.
    pub expected: Duration,
    /// It cannot be longer: then the step fails.
    pub most: Duration,
}

impl Estimate {
    /// A length that is known.
    #[must_use]
    pub fn exactly(length: Duration) -> Self {
        Self { least: length, expected: length, most: length }
    }

    pub(crate) fn between(expected: Duration, most: Duration) -> Self {
        Self { least: Duration::ZERO, expected: expected.min(most), most }
    }

    pub(crate) fn times(self, count: u32) -> Self {
        let times = |length: Duration| length.saturating_mul(count);
        Self { least: times(self.least), expected: times(self.expected), most: times(self.most) }
    }

    /// The later of both, in each of the three respects.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { least: self.least.max(other.least), expected: self.expected.max(other.expected), most: self.most.max(other.most) }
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

/// How long an action takes: until the next step may fire, and until it is seen from outside.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Length {
    pub(crate) acknowledged: Estimate,
    pub(crate) observed: Estimate,
}

impl Length {
    /// Acknowledged at once, and confirmed later.
    pub(crate) fn background(expected: Duration, most: Duration) -> Self {
        Self { acknowledged: Estimate::default(), observed: Estimate::between(expected, most) }
    }

    pub(crate) fn start() -> Self {
        Self::background(START, START_MOST)
    }

    pub(crate) fn admin_change() -> Self {
        Self::background(TOPIC_CHANGE, TOPIC_CHANGE_MOST)
    }

    pub(crate) fn both(length: Estimate) -> Self {
        Self { acknowledged: length, observed: length }
    }
}
