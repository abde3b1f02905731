//! Scheduled send times (due times) for open-loop load.
//!
//! Invariant: due times depend only on the schedule. A record's outcome never shifts the next due
//! time, and none is skipped.

use std::sync::Arc;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;

use chaos_common::ids::ProducerIndex;
use chaos_model::{RatePeriod, seconds_at_full_rate};

/// Due times of one producer, in microseconds since its group became active; never decreasing.
#[derive(Clone, Debug)]
pub struct DueTimes {
    kind: Kind,
    /// The schedule's start, offset from the group's by the producer's position in a ramp.
    start_us: u64,
    /// Relative to `start_us`.
    next_us: u64,
    /// `kind` gives the due times at the full rate, and this stretches them.
    schedule: Option<Arc<[RatePeriod]>>,
    /// The number of records that have not been passed yet.
    remaining: u64,
}

#[derive(Clone, Debug)]
enum Kind {
    /// Record `i` is due at `(phase + i) / rate`, computed from `i` so that rounding errors do not
    /// accumulate.
    Constant {
        rate_per_second: f64,
        phase: f64,
        index: u64,
    },
    /// Gaps of `-ln(u) / rate`, summed up in seconds.
    Poisson(Box<Poisson>),
}

#[derive(Clone, Debug)]
struct Poisson {
    rate_per_second: f64,
    at_seconds: f64,
    random: ChaCha12Rng,
}

impl DueTimes {
    /// Evenly spaced. The `count` producers of a group are spread evenly over one interval:
    /// producer `k` begins at `k / count` of it. Invariant: `rate_per_second` is above zero.
    pub fn constant(rate_per_second: f64, producer: ProducerIndex, count: u32) -> Self {
        debug_assert!(rate_per_second > 0.0);
        let phase = f64::from(producer.0) / f64::from(count.max(1));
        let next_us = constant_us(rate_per_second, phase, 0);
        Self {
            kind: Kind::Constant {
                rate_per_second,
                phase,
                index: 0,
            },
            start_us: 0,
            next_us,
            schedule: None,
            remaining: u64::MAX,
        }
    }

    /// Exponential gaps from a generator with this seed; the first record is due after the first
    /// gap. Invariant: `rate_per_second` is above zero.
    pub fn poisson(rate_per_second: f64, seed: [u8; 32]) -> Self {
        debug_assert!(rate_per_second > 0.0);
        let mut state = Box::new(Poisson {
            rate_per_second,
            at_seconds: 0.0,
            random: ChaCha12Rng::from_seed(seed),
        });
        let next_us = state.next_us();
        Self {
            kind: Kind::Poisson(state),
            start_us: 0,
            next_us,
            schedule: None,
            remaining: u64::MAX,
        }
    }

    /// The same schedule, delayed by `start_us`.
    pub fn starting_at(self, start_us: u64) -> Self {
        Self { start_us, ..self }
    }

    /// The same records at a rate that follows `schedule`, and at most `records` of them. Call it
    /// before the first [`Self::advance`].
    pub fn limited(self, schedule: &[RatePeriod], records: u64) -> Self {
        let mut times = Self {
            schedule: (!schedule.is_empty()).then(|| schedule.into()),
            remaining: records,
            ..self
        };
        times.set_next(times.next_us);
        times
    }

    #[inline]
    fn set_next(&mut self, at_full_rate_us: u64) {
        self.next_us = match &self.schedule {
            _ if self.remaining == 0 => u64::MAX,
            Some(schedule) => stretched_us(schedule, at_full_rate_us),
            None => at_full_rate_us,
        };
    }

    /// When the next record is due.
    #[inline]
    pub fn next_us(&self) -> u64 {
        self.start_us.saturating_add(self.next_us)
    }

    /// Advances to the next record.
    pub fn advance(&mut self) {
        let at_full_rate_us = match &mut self.kind {
            Kind::Constant {
                rate_per_second,
                phase,
                index,
            } => {
                *index += 1;
                constant_us(*rate_per_second, *phase, *index)
            }
            Kind::Poisson(state) => state.next_us(),
        };
        self.remaining = self.remaining.saturating_sub(1);
        self.set_next(at_full_rate_us);
    }

    /// Skips all records that are due at or before `at_us`, and returns their number.
    pub fn advance_past(&mut self, at_us: u64) -> u64 {
        let Some(at_us) = at_us.checked_sub(self.start_us) else {
            return 0;
        };
        let mut passed = 0;
        if let Kind::Constant {
            rate_per_second,
            phase,
            index,
        } = &mut self.kind
        {
            // Jump over all but the last few. The loop below counts those exactly.
            let seconds = seconds_at_full_rate(
                self.schedule.as_deref().unwrap_or_default(),
                at_us as f64 / 1e6,
            );
            let estimate = (seconds * *rate_per_second - *phase) as u64;
            let target = estimate
                .saturating_sub(2)
                .min(index.saturating_add(self.remaining));
            if target > *index {
                passed = target - *index;
                *index = target;
                let at_full_rate_us = constant_us(*rate_per_second, *phase, target);
                self.remaining -= passed;
                self.set_next(at_full_rate_us);
            }
        }
        while self.remaining > 0 && self.next_us <= at_us {
            passed += 1;
            self.advance();
        }
        passed
    }
}

fn constant_us(rate_per_second: f64, phase: f64, index: u64) -> u64 {
    ((phase + index as f64) / rate_per_second * 1e6).round() as u64
}

/// The inverse of [`seconds_at_full_rate`]. The Java driver does the same operations in the same
/// order.
fn stretched_us(schedule: &[RatePeriod], at_full_rate_us: u64) -> u64 {
    let length = |period: &RatePeriod| period.duration.as_micros() as f64;
    let integral = |period: &RatePeriod| (period.from + period.to) / 2.0 * length(period);
    let of_cycle: f64 = schedule.iter().map(integral).sum();
    let cycles = (at_full_rate_us as f64 / of_cycle).floor();
    let mut rest = at_full_rate_us as f64 - cycles * of_cycle;
    let mut at_us = cycles * schedule.iter().map(length).sum::<f64>();
    for period in schedule {
        if rest < integral(period) {
            let slope = (period.to - period.from) / length(period);
            let rate_then = (period.from * period.from + 2.0 * slope * rest)
                .max(0.0)
                .sqrt();
            at_us += if rest > 0.0 {
                2.0 * rest / (period.from + rate_then)
            } else {
                0.0
            };
            break;
        }
        rest -= integral(period);
        at_us += length(period);
    }
    at_us.round() as u64
}

impl Poisson {
    fn next_us(&mut self) -> u64 {
        // 53 random bits, moved from [0, 1) to (0, 1], so that the logarithm is finite.
        let uniform = ((self.random.next_u64() >> 11) + 1) as f64 / (1_u64 << 53) as f64;
        self.at_seconds += -uniform.ln() / self.rate_per_second;
        (self.at_seconds * 1e6).round() as u64
    }
}

#[cfg(test)]
mod tests {
    /// At 1,000 records/s: a ramp from nothing over 2 s, a pause of 1 s, and half the rate for 1 s.
    fn scheduled(records: u64) -> DueTimes {
        let period = |seconds, from, to| RatePeriod {
            duration: std::time::Duration::from_secs(seconds),
            from,
            to,
        };
        DueTimes::constant(1_000.0, ProducerIndex(1), 2).limited(
            &[
                period(2, 0.0, 1.0),
                period(1, 0.0, 0.0),
                period(1, 0.5, 0.5),
            ],
            records,
        )
    }

    #[test]
    fn a_schedule_gives_each_second_the_integral_of_its_rate() {
        let expected = [250, 750, 0, 500, 250, 750, 0, 500];
        let mut times = scheduled(u64::MAX);
        assert_eq!(
            [1, 2, 3, 4, 5, 6, 7, 8].map(|second| times.advance_past(second * 1_000_000)),
            expected
        );
        let mut times = scheduled(u64::MAX);
        let mut counts = [0; 8];
        while let Some(count) = counts.get_mut((times.next_us() / 1_000_000) as usize) {
            *count += 1;
            times.advance();
        }
        assert_eq!(counts, expected);
    }

    #[test]
    fn nothing_is_due_after_the_last_record() {
        let mut times = scheduled(300);
        assert_eq!(
            [1, 2, 9].map(|second| times.advance_past(second * 1_000_000)),
            [250, 50, 0]
        );
        assert_eq!(
            (times.next_us(), scheduled(0).next_us()),
            (u64::MAX, u64::MAX)
        );
    }

    use proptest::prelude::*;

    use super::*;

    fn take(mut due: DueTimes, count: usize) -> Vec<u64> {
        (0..count)
            .map(|_| {
                let at = due.next_us();
                due.advance();
                at
            })
            .collect()
    }

    #[test]
    fn a_later_start_shifts_the_schedule_and_nothing_is_due_before_it() {
        let mut due = DueTimes::constant(2.0, ProducerIndex(1), 2).starting_at(3_000_000);
        assert_eq!(take(due.clone(), 3), [3_250_000, 3_750_000, 4_250_000]);
        assert_eq!(
            [2_999_999, 3_250_000, 4_249_999].map(|at_us| due.advance_past(at_us)),
            [0, 1, 1]
        );
        assert_eq!(due.next_us(), 4_250_000);
    }

    #[test]
    fn constant_due_times_are_exact_after_a_billion_records() {
        let mut due = DueTimes::constant(3.0, ProducerIndex(0), 1);
        assert_eq!(take(due.clone(), 4), [0, 333_333, 666_667, 1_000_000]);
        due.advance_past(999_999_999_999_999);
        assert_eq!(due.next_us(), 1_000_000_000_000_000);
    }

    #[test]
    fn producers_are_spread_over_one_interval() {
        let firsts: Vec<u64> = (0..4)
            .map(|k| DueTimes::constant(20.0, ProducerIndex(k), 4).next_us())
            .collect();
        assert_eq!(firsts, [0, 12_500, 25_000, 37_500]);
    }

    #[test]
    fn poisson_depends_on_its_seed_alone() {
        assert_eq!(
            take(DueTimes::poisson(5.0, [3; 32]), 50),
            take(DueTimes::poisson(5.0, [3; 32]), 50)
        );
        assert_ne!(
            take(DueTimes::poisson(5.0, [3; 32]), 50),
            take(DueTimes::poisson(5.0, [4; 32]), 50)
        );
    }

    proptest! {
        #[test]
        fn counting_equals_stepping(
            rate in 0.01_f64..5_000.0,
            producer in 0_u32..10,
            steps in prop::collection::vec(0_u64..700_000, 1..20)
        ) {
            for due in [
                DueTimes::constant(rate, ProducerIndex(producer), 10),
                DueTimes::poisson(rate, [9; 32]),
            ] {
                let mut counted = due.clone();
                let mut stepped = due;
                let mut at = 0;
                for step in &steps {
                    at += step;
                    let mut passed = 0;
                    while stepped.next_us() <= at {
                        passed += 1;
                        stepped.advance();
                    }
                    prop_assert_eq!(counted.advance_past(at), passed);
                    prop_assert_eq!(counted.next_us(), stepped.next_us());
                }
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20))]
        #[test]
        fn poisson_gaps_are_exponential_with_the_mean_of_their_rate(
            rate in 0.5_f64..500.0, seed: [u8; 32]
        ) {
            let due = take(DueTimes::poisson(rate, seed), 20_000);
            prop_assert!(due.windows(2).all(|pair| pair[0] <= pair[1]));
            let mean = due[due.len() - 1] as f64 / due.len() as f64 * rate / 1e6;
            prop_assert!((mean - 1.0).abs() < 0.05, "mean {}", mean);
            // In an exponential distribution, 1 - 1/e of the gaps are below the mean.
            let below = due
                .windows(2)
                .filter(|pair| ((pair[1] - pair[0]) as f64) < 1e6 / rate)
                .count() as f64
                / due.len() as f64;
            prop_assert!((below - 0.632).abs() < 0.02, "below the mean: {}", below);
        }
    }
}
