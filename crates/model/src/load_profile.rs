//! How a producer group's records vary in size, key and rate, and when they end.

use std::num::NonZeroU32;
use std::time::Duration;

/// The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadProfile {
    /// Values have a uniformly distributed size, from `record.size` to this.
    pub max_size_bytes: Option<usize>,
    /// The size of a full batch after compression, as a share of its size before.
    pub compression_ratio: Option<f64>,
    /// The share of the records that have the first key.
    pub hot_key_ratio: Option<f64>,
    /// It repeats until the load ends. Empty for a constant rate.
    pub schedule: Vec<RatePeriod>,
    /// The group stops after this many records.
    pub records: Option<u64>,
    /// Each topic has this many producers, which write only to it.
    pub per_topic: Option<NonZeroU32>,
    /// The rate falls to what the applications that read its topics keep up with.
    pub has_backpressure: bool,
}

/// A time in which the rate changes linearly. Both ends are shares of the group's `rate`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RatePeriod {
    pub duration: Duration,
    pub from: f64,
    pub to: f64,
}

impl LoadProfile {
    /// The number of records that one of the group's `count` producers sends at most.
    pub fn records_of(&self, producer: u32, count: u32) -> u64 {
        let count = u64::from(count.max(1));
        self.records.map_or(u64::MAX, |all| {
            all / count + u64::from(u64::from(producer) < all % count)
        })
    }

    /// The index of the only topic of a producer. `None` if it writes to all topics in turn.
    pub fn topic_of(&self, producer: u32) -> Option<usize> {
        self.per_topic.map(|count| (producer / count) as usize)
    }

    pub fn mean_size_bytes(&self, size_bytes: usize) -> f64 {
        (size_bytes + self.max_size_bytes.unwrap_or(size_bytes)) as f64 / 2.0
    }

    /// How long the full rate would take for the records that are due within `elapsed`, in seconds.
    pub fn seconds_at_full_rate(&self, elapsed: Duration) -> f64 {
        seconds_at_full_rate(&self.schedule, elapsed.as_secs_f64())
    }
}

impl RatePeriod {
    /// The integral of the rate over the first `seconds` of the period.
    pub(crate) fn integral(self, seconds: f64) -> f64 {
        (2.0 * self.from + (self.to - self.from) * (seconds / self.duration.as_secs_f64())) / 2.0
            * seconds
    }
}

/// The integral of a repeating schedule over its first `seconds`.
pub fn seconds_at_full_rate(schedule: &[RatePeriod], seconds: f64) -> f64 {
    if schedule.is_empty() {
        return seconds;
    }
    let cycle: f64 = schedule
        .iter()
        .map(|period| period.duration.as_secs_f64())
        .sum();
    let cycles = (seconds / cycle).floor();
    let mut rest = seconds - cycles * cycle;
    let mut sum = 0.0;
    for period in schedule {
        let length = period.duration.as_secs_f64();
        sum += cycles * period.integral(length) + period.integral(rest.clamp(0.0, length));
        rest -= length;
    }
    sum
}

#[test]
fn a_record_count_is_divided_without_a_remainder() {
    let profile = LoadProfile {
        records: Some(10),
        ..LoadProfile::default()
    };
    assert_eq!(
        [0, 1, 2, 3].map(|producer| profile.records_of(producer, 4)),
        [3, 3, 2, 2]
    );
}
